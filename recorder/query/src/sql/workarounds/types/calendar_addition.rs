//! Adds days and months to timestamps, and negates durations.
//!
//! DataFusion fails where a sum falls into an hour that the clocks skip or repeat. It also assumes
//! that a sum keeps the order of the times, although a month after 23:00 on 30 January is later
//! than a month after 01:00 on the 31st.
//!
//! So such a sum becomes a call of our own function, which follows the calendar of the time's zone.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, TimestampNanosecondArray};
use datafusion::arrow::compute::try_binary;
use datafusion::arrow::datatypes::{DataType, IntervalMonthDayNanoType, TimestampNanosecondType};
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::{BinaryExpr, Expr, ExprSchemable, Operator};

use crate::sql::kernel::{CallTypes, Kernel};
use crate::sql::temporal::clock::{self, is_local, is_timestamp, timestamp_type, zone_name};
use crate::sql::temporal::span::{DURATION, INTERVAL, in_kernel, span_type};
use crate::sql::temporal::{constant_interval, negated};

pub(super) static ADD: Kernel =
    Kernel::new("calendar_add", "a timestamp and an interval", call_types, add);

pub(super) fn correct(expr: Expr, schema: &DFSchema) -> Transformed<Expr> {
    let corrected = match &expr {
        Expr::BinaryExpr(BinaryExpr { left, op, right }) => match op {
            Operator::Plus if needs_calendar(left, right, schema) => {
                ADD.call([(**left).clone(), (**right).clone()])
            }
            Operator::Plus if needs_calendar(right, left, schema) => {
                ADD.call([(**right).clone(), (**left).clone()])
            }
            Operator::Minus if needs_calendar(left, right, schema) => {
                ADD.call([(**left).clone(), negated((**right).clone())])
            }
            _ => return Transformed::no(expr),
        },
        Expr::Negative(value) if is_duration(value, schema) => negated((**value).clone()),
        _ => return Transformed::no(expr),
    };
    Transformed::yes(corrected)
}

fn is_duration(expr: &Expr, schema: &DFSchema) -> bool {
    expr.get_type(schema).is_ok_and(|ty| span_type(&ty) == Some(DURATION))
}

/// Whether the operands are a timestamp, and an interval whose length may depend on the date.
fn needs_calendar(time: &Expr, interval: &Expr, schema: &DFSchema) -> bool {
    // In a long sum the left operand is deep, so its type is asked for last.
    let is_number = |operand: &Expr| {
        !matches!(operand, Expr::BinaryExpr(_))
            && operand.get_type(schema).is_ok_and(|ty| ty.is_numeric())
    };
    if is_number(time) || is_number(interval) || interval.get_type(schema).ok() != Some(INTERVAL) {
        return false;
    }
    let Some(ty) = time.get_type(schema).ok().filter(is_timestamp) else { return false };

    // Months differ in length everywhere, but days only outside UTC.
    constant_interval(interval)
        .is_none_or(|constant| constant.months != 0 || (constant.days != 0 && is_local(&ty)))
}

fn call_types(types: &[DataType]) -> Option<CallTypes> {
    let [time @ DataType::Timestamp(..), DataType::Interval(_)] = types else { return None };
    let time = timestamp_type(zone_name(time));
    Some(CallTypes::new([time.clone(), INTERVAL], time))
}

fn add(arrays: &[ArrayRef], result: &DataType) -> Result<ArrayRef> {
    let zone = clock::zone_of(result)?;
    let times = arrays[0].as_primitive::<TimestampNanosecondType>();
    let intervals = arrays[1].as_primitive::<IntervalMonthDayNanoType>();
    let sums: TimestampNanosecondArray = try_binary(times, intervals, |time, interval| {
        clock::add(&zone, time, interval).map_err(in_kernel)
    })?;
    Ok(Arc::new(sums.with_data_type(result.clone())))
}
