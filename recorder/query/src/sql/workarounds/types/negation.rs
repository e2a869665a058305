//! Replaces the unary minus by a product with -1, or for an unsigned integer casts its operand.
//! DataFusion's negation has these faults:
//!
//! - It cannot negate a decimal that is NULL, which also stands for an unknown bound. So it fails
//!   to plan a window in order of `-price`.
//! - It refuses an unsigned integer, such as a rank.
//! - It cannot negate the unknown bounds of a computed value, so it rejects its own plan for
//!   `ORDER BY -abs(x)`.
//! - It flips the sign of NaN, which is then less than any number.
//! - It simplifies `n & -n` as if the minus inverted the bits.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::logical_expr::{Expr, ExprSchemable, cast, lit};

pub(super) fn correct(expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    let Expr::Negative(value) = &expr else { return Transformed::no(expr) };
    match value.get_type(schema) {
        Ok(value_type @ DataType::Decimal128(..)) => {
            let minus_one = lit(ScalarValue::Decimal128(Some(-1), 1, 0));
            // A product of decimals has a wider type, which the cast undoes.
            Transformed::yes(cast((**value).clone() * minus_one, value_type))
        }
        Ok(value_type) if value_type.is_unsigned_integer() => {
            Transformed::yes(Expr::Negative(Box::new(cast((**value).clone(), DataType::Int64))))
        }
        Ok(value_type) if needs_product(value, &value_type) => {
            match ScalarValue::new_negative_one(&value_type) {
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
