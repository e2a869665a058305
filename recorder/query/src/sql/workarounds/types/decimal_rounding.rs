//! Corrects `round` and `trunc` of decimals.
//!
//! DataFusion takes the scale of `round(price, 1)` from a literal. While its own cast hides that
//! literal, it compares the result at another scale. `trunc` computes in floats, so
//! `trunc(0.29, 2)` is 0.28.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray};
use datafusion::arrow::compute::binary;
use datafusion::arrow::datatypes::{DataType, Decimal128Type, Float64Type, Int64Type};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result};
use datafusion::functions::math::round::RoundFunc;
use datafusion::functions::math::trunc::TruncFunc;
use datafusion::logical_expr::simplify::SimplifyContext;
use datafusion::logical_expr::{Expr, ExprSchemable, cast, lit};
use datafusion::optimizer::simplify_expressions::ExprSimplifier;
use tidewire_table::Decimal;

use crate::sql::kernel::{CallTypes, Kernel};
use crate::sql::workarounds::inspect::calls;

/// The result is the nearest float, since `trunc` has that type.
pub(super) static TRUNCATE: Kernel =
    Kernel::new("decimal_trunc", "a decimal and an integer", call_types, truncate);

/// Gives `round` a literal that needs no cast, and replaces `trunc` by our own function.
pub(super) fn correct(mut expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    let Expr::ScalarFunction(call) = &mut expr else { return Transformed::no(expr) };
    let is_round = calls::<RoundFunc>(call);
    let is_decimal =
        |value: &Expr| matches!(value.get_type(schema), Ok(DataType::Decimal128(_, 0..)));
    if !(is_round || calls::<TruncFunc>(call)) || !call.args.first().is_some_and(is_decimal) {
        return Transformed::no(expr);
    }

    match &mut call.args[..] {
        [_, digits] if is_round => match constant_digits(digits) {
            Some(constant) => {
                *digits = constant;
                Transformed::yes(expr)
            }
            None => Transformed::no(expr),
        },
        [value] if !is_round => Transformed::yes(TRUNCATE.call([value.clone(), lit(0_i64)])),
        [value, digits] => Transformed::yes(TRUNCATE.call([value.clone(), digits.clone()])),
        _ => Transformed::no(expr),
    }
}

/// The number of digits as a literal of the type that `round` takes.
fn constant_digits(digits: &Expr) -> Option<Expr> {
    if digits.any_column_refs() {
        return None;
    }
    let simplifier = ExprSimplifier::new(SimplifyContext::default());
    let constant = simplifier.simplify(cast(digits.clone(), DataType::Int32)).ok()?;
    constant.as_literal().is_some().then_some(constant)
}

fn call_types(types: &[DataType]) -> Option<CallTypes> {
    let [value @ DataType::Decimal128(_, 0..), digits] = types else { return None };
    let is_valid = digits.is_integer() || digits.is_null();
    is_valid.then(|| CallTypes::new([value.clone(), DataType::Int64], DataType::Float64))
}

fn truncate(arrays: &[ArrayRef], _: &DataType) -> Result<ArrayRef> {
    let values = arrays[0].as_primitive::<Decimal128Type>();
    let scale = values.scale().unsigned_abs();
    let digits = arrays[1].as_primitive::<Int64Type>();
    let truncated = binary::<_, _, _, Float64Type>(values, digits, |units, digits| {
        let dropped_digits =
            i64::from(scale).saturating_sub(digits).clamp(0, Decimal::MAX_DIGITS.into());
        let remainder = units % 10_i128.pow(dropped_digits as u32);
        Decimal { units: units - remainder, scale }.to_f64()
    });
    Ok(Arc::new(truncated?))
}
