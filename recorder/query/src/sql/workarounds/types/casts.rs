//! Casts that DataFusion computes wrongly, or removes from a comparison although they change the
//! value.
//!
//! - It turns `CAST(price AS BIGINT) = 10` into `price = 10`, and likewise between the units of
//!   timestamps. As a function, the cast stays.
//! - A local time that is cast to `TIMESTAMP` shows the clock of UTC.
//! - A clock time that a zone skips or repeats cannot be cast to that zone.
//! - A float is scaled in binary, so 1.005 becomes the decimal 1.00.
//! - The text of a time with an offset becomes its date in UTC, not the date that is written.
//! - A column of texts cannot have the short forms of times.
//! - `'5'` as an interval is 5 months, and a duration as an interval has no days.
//!
//! A *local time* is a timestamp in a zone other than UTC, and a *clock time* is a date or a
//! timestamp without a zone. This file finds such casts in a plan, and replaces them by calls of
//! the functions in `cast_kernels`.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::functions::core::arrow_cast::ArrowCastFunc;
use datafusion::logical_expr::{Expr, ExprSchemable, cast, lit};

use super::cast_kernels::{CAST, OnFailure, TRY_CAST};
use crate::sql::temporal::clock::{CLOCK_TIME, is_clock_time, is_local, is_timestamp};
use crate::sql::temporal::literals::{is_clock_text, text_of};
use crate::sql::temporal::span::INTERVAL;
use crate::sql::temporal::time_text::date_of;
use crate::sql::workarounds::inspect::calls;

pub(super) fn correct(expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    let (value, on_failure) = match &expr {
        Expr::Cast(cast) => (&*cast.expr, OnFailure::Error),
        Expr::TryCast(cast) => (&*cast.expr, OnFailure::Null),
        Expr::ScalarFunction(call) if calls::<ArrowCastFunc>(call) && !call.args.is_empty() => {
            (&call.args[0], OnFailure::Error)
        }
        _ => return Transformed::no(expr),
    };
    let (Ok(from), Ok(to)) = (value.get_type(schema), expr.get_type(schema)) else {
        return Transformed::no(expr);
    };

    // Here the clock of UTC, which DataFusion's cast gives, is the right one.
    if to == CLOCK_TIME && is_placed_clock_time(value, schema) {
        return Transformed::no(expr);
    }
    match replacement(value, &from, &to, on_failure) {
        Some(call) => Transformed::yes(call),
        None => Transformed::no(expr),
    }
}

/// A cast that has PostgreSQL's result.
pub(super) fn exact_cast(value: Expr, from: &DataType, to: &DataType) -> Expr {
    if from == to {
        return value;
    }
    replacement(&value, from, to, OnFailure::Error).unwrap_or_else(|| cast(value, to.clone()))
}

/// Whether an expression is `TIMESTAMP '…' AT TIME ZONE '…'`. We show it in that zone, but in
/// PostgreSQL its clock is that of UTC.
pub(super) fn is_placed_clock_time(expr: &Expr, schema: &DFSchema) -> bool {
    let Some([value, _]) = CAST.arguments_of(expr) else { return false };
    let is_from_clock = matches!(value.get_type(schema), Ok(DataType::Timestamp(_, None)));
    is_from_clock && expr.get_type(schema).is_ok_and(|ty| is_local(&ty))
}

/// The call that replaces a cast, or `None` if DataFusion's cast is right.
fn replacement(
    value: &Expr,
    from: &DataType,
    to: &DataType,
    on_failure: OnFailure,
) -> Option<Expr> {
    let value = if is_local(to) && is_clock_text(value) {
        cast(value.clone(), CLOCK_TIME)
    } else if is_faulty(from, to, on_failure) || misreads_text(value, from, to) {
        value.clone()
    } else {
        return None;
    };
    let kernel = if on_failure == OnFailure::Null { &TRY_CAST } else { &CAST };
    Some(kernel.call([value, lit(ScalarValue::try_from(to).ok()?)]))
}

/// Whether Arrow may take the wrong day from a text, or not know its form. A literal that becomes a
/// timestamp is completed already.
fn misreads_text(value: &Expr, from: &DataType, to: &DataType) -> bool {
    match (from, to) {
        (DataType::List(from), DataType::List(to)) => {
            from.data_type().is_string() && *to.data_type() == DataType::Date32
        }
        (_, DataType::Date32) if from.is_string() => {
            text_of(value).is_none_or(|text| date_of(text).is_some())
        }
        _ => from.is_string() && is_timestamp(to) && value.as_literal().is_none(),
    }
}

/// Whether an expression casts to a date, as coercion does with a text that stands beside one.
pub(super) fn is_cast_to_date(expr: &Expr) -> bool {
    matches!(expr, Expr::Cast(cast) if *cast.field.data_type() == DataType::Date32)
}

/// Whether a cast between two types has one of the faults in the module's list, for any value.
fn is_faulty(from: &DataType, to: &DataType, on_failure: OnFailure) -> bool {
    use DataType::{Decimal128, Duration, Float32, Float64, Timestamp};
    match (from, to) {
        _ if from == to => false,
        _ if is_clock_time(from) && is_local(to) => true,
        (Timestamp(..), Timestamp(_, None)) if is_local(from) => true,
        (Timestamp(from_unit, _), Timestamp(to_unit, _)) => from_unit != to_unit,
        (Float32 | Float64, Decimal128(_, 0..)) => true,
        (Decimal128(_, from_scale), Decimal128(_, to_scale)) if to_scale < from_scale => true,
        (Decimal128(..), _) if to.is_integer() || is_timestamp(to) => true,
        (Duration(_), _) => *to == INTERVAL,
        _ if from.is_string() => *to == INTERVAL,
        // Without the cast, a value that does not fit would be compared in place of NULL.
        _ => {
            on_failure == OnFailure::Null
                && from.is_numeric()
                && to.is_numeric()
                && !to.is_floating()
        }
    }
}
