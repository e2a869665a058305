//! Corrects `extract` and `date_part` of *spans*: durations and intervals.
//!
//! DataFusion returns all hours, minutes or seconds of a duration, not those beyond the next larger
//! unit. It drops the fraction of a second from 2³¹ ns on, and its `epoch` counts 360 days for a
//! year.

use std::sync::Arc;

use datafusion::arrow::array::ArrayRef;
use datafusion::arrow::compute::kernels::cast_utils::IntervalUnit;
use datafusion::arrow::datatypes::{DataType, Float64Type};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result};
use datafusion::functions::datetime::date_part::DatePartFunc;
use datafusion::logical_expr::{Expr, ExprSchemable, cast, lit};

use super::casts::exact_cast;
use super::span_kernels::{FIELD, NANOSECONDS};
use crate::sql::SECOND;
use crate::sql::kernel::{CallTypes, Kernel};
use crate::sql::temporal::literals::text_of;
use crate::sql::temporal::span::{self, DAY, DURATION, INTERVAL, span_type};
use crate::sql::workarounds::inspect::calls;

/// `extract(epoch FROM interval)`: its whole length in seconds.
pub(super) static SECONDS: Kernel =
    Kernel::new("interval_seconds", "an interval", call_types, seconds);

pub(super) fn correct(mut expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    if let Expr::ScalarFunction(call) = &mut expr
        && calls::<DatePartFunc>(call)
        && let [part, value] = &mut call.args[..]
        && let Ok(ty) = value.get_type(schema)
        && let Some(kind) = span_type(&ty)
    {
        let span = std::mem::take(value);
        let part = text_of(part).unwrap_or_default().trim_matches(['\'', '"']);
        if let Some((unit, result)) = fraction_unit(part) {
            let nanoseconds = FIELD.call([exact_cast(span, &ty, &INTERVAL), lit(NANOSECONDS)]);
            // As in PostgreSQL, these parts include the seconds of the minute.
            let within_minute = nanoseconds % lit(60 * SECOND);
            return Transformed::yes(cast(within_minute / lit(unit), result));
        }
        if !part.eq_ignore_ascii_case("epoch") {
            // DataFusion gets the other parts right for an interval.
            *value = exact_cast(span, &ty, &INTERVAL);
            return Transformed::yes(expr);
        }

        // Only `epoch` is left.
        if kind == INTERVAL {
            return Transformed::yes(SECONDS.call([span]));
        }
        let nanoseconds = cast(exact_cast(span, &ty, &DURATION), DataType::Int64);
        return Transformed::yes(cast(nanoseconds, DataType::Float64) / lit(SECOND as f64));
    }
    Transformed::no(expr)
}

/// The length in ns of a part that is shorter than a second, and the type that DataFusion has for
/// it.
fn fraction_unit(part: &str) -> Option<(i64, DataType)> {
    match part.parse::<IntervalUnit>().ok()? {
        IntervalUnit::Millisecond => Some((1_000_000, DataType::Int32)),
        IntervalUnit::Microsecond => Some((1000, DataType::Int32)),
        IntervalUnit::Nanosecond => Some((1, DataType::Int64)),
        _ => None,
    }
}

fn call_types(types: &[DataType]) -> Option<CallTypes> {
    matches!(types, [DataType::Interval(_)]).then(|| CallTypes::new([INTERVAL], DataType::Float64))
}

fn seconds(arrays: &[ArrayRef], _: &DataType) -> Result<ArrayRef> {
    // A year has 365.25 days, which is this much more than its 12 months of 30 days.
    const YEAR_EXCESS: i128 = DAY as i128 * 21 / 4;
    let seconds = span::intervals(&arrays[0])?.unary::<_, Float64Type>(|interval| {
        let length = span::length(interval) + i128::from(interval.months / 12) * YEAR_EXCESS;
        length as f64 / SECOND as f64
    });
    Ok(Arc::new(seconds))
}
