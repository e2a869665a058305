//! Negates numbers.
//!
//! DataFusion cannot negate a decimal that is NULL, which also stands for an unknown bound. So it fails to plan a window in order of
//! `-price`. It refuses to negate an unsigned integer, such as a rank.
//!
//! Nor can it negate the unknown bounds of a computed value, so it rejects its own plan for `ORDER BY -abs(x)`. It flips the sign of NaN,
//! which is then less than any number. And it simplifies `n & -n` as if the minus inverted the bits.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::logical_expr::{Expr, ExprSchemable, cast, lit};

pub(super) fn correct(expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    let Expr::Negative(value) = &expr else { return Transformed::no(expr) };
    match value.get_type(schema) {
        Ok(own_type @ DataType::Decimal128(..)) => {
            let minus_one = lit(ScalarValue::Decimal128(Some(-1), 1, 0));
            Transformed::yes(cast((**value).clone() * minus_one, own_type))
        }
        Ok(own_type) if own_type.is_unsigned_integer() => {
            Transformed::yes(Expr::Negative(Box::new(cast((**value).clone(), DataType::Int64))))
        }
        Ok(own_type) if needs_product(value, &own_type) => {
            match ScalarValue::new_negative_one(&own_type) {
                Ok(minus_one) => Transformed::yes((**value).clone() * lit(minus_one)),
                Err(_) => Transformed::no(expr),
            }
        }
        _ => Transformed::no(expr),
    }
}

fn needs_product(value: &Expr, ty: &DataType) -> bool {
    value.as_literal().is_none() && (ty.is_floating() || ty.is_signed_integer())
}
