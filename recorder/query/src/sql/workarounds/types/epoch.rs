//! `extract(epoch FROM time)` is the float that is nearest to the time.
//!
//! DataFusion rounds the nanoseconds to a float before it divides them. A time that ends in `.25`
//! then ends in `.2499998`, and its milliseconds are one too few once they are cast to an integer.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray};
use datafusion::arrow::datatypes::{DataType, Float64Type, TimeUnit, TimestampNanosecondType};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result};
use datafusion::functions::datetime::date_part::DatePartFunc;
use datafusion::logical_expr::{Expr, ExprSchemable};

use crate::sql::SECOND;
use crate::sql::kernel::{CallTypes, Kernel};
use crate::sql::temporal::clock::{is_timestamp, timestamp_type, zone_name};
use crate::sql::temporal::literals::text_of;
use crate::sql::workarounds::inspect::calls;

pub(super) static SECONDS: Kernel =
    Kernel::new("epoch_seconds", "a timestamp", call_types, seconds);

/// A float holds each integer up to this one.
const MAX_EXACT_INTEGER: u64 = 1 << 53;

pub(super) fn correct(expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    if let Expr::ScalarFunction(call) = &expr
        && calls::<DatePartFunc>(call)
        && let [part, time] = &call.args[..]
        && text_of(part).is_some_and(is_epoch)
        && matches!(time.get_type(schema), Ok(DataType::Timestamp(TimeUnit::Nanosecond, _)))
    {
        return Transformed::yes(SECONDS.call([time.clone()]));
    }
    Transformed::no(expr)
}

fn is_epoch(part: &str) -> bool {
    part.trim_matches(['\'', '"']).eq_ignore_ascii_case("epoch")
}

fn call_types(types: &[DataType]) -> Option<CallTypes> {
    let [time] = types else { return None };
    is_timestamp(time).then(|| CallTypes::new([timestamp_type(zone_name(time))], DataType::Float64))
}

fn seconds(arrays: &[ArrayRef], _: &DataType) -> Result<ArrayRef> {
    let times = arrays[0].as_primitive::<TimestampNanosecondType>();
    Ok(Arc::new(times.unary::<_, Float64Type>(nearest_seconds)))
}

fn nearest_seconds(nanoseconds: i64) -> f64 {
    if nanoseconds.unsigned_abs() <= MAX_EXACT_INTEGER {
        return nanoseconds as f64 / SECOND as f64;
    }
    // The whole seconds and the remaining nanoseconds are each small enough to be exact.
    let fraction = (nanoseconds % SECOND) as f64 / SECOND as f64;
    (nanoseconds / SECOND) as f64 + fraction
}
