//! Gives the operands of `+` and `-` types in which nothing of a time is lost.
//!
//! In DataFusion a date plus hours is a date, a timestamp in seconds drops the fraction of the
//! other operand, a date is subtracted from a local time in UTC, and a time of day plus an interval
//! is an interval.
//!
//! This decides the type of a result, so it runs while the statement is planned. A time of day gets
//! a function of our own for adding a *span* (a duration or an interval). Other operands are only
//! cast, and DataFusion then plans the operator as usual.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray};
use datafusion::arrow::compute::binary;
use datafusion::arrow::datatypes::{DataType, Time64NanosecondType, TimeUnit};
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawBinaryExpr};
use datafusion::logical_expr::{Expr, ExprSchemable, cast};
use datafusion::sql::sqlparser::ast::BinaryOperator;

use crate::source::time_type;
use crate::sql::kernel::{CallTypes, Kernel};
use crate::sql::temporal::clock::{CLOCK_TIME, is_date, is_timestamp, timestamp_type, zone_name};
use crate::sql::temporal::span::{self, DAY, DURATION, INTERVAL, span_type};
use crate::sql::temporal::{constant_interval, negated};

const TIME_OF_DAY: DataType = DataType::Time64(TimeUnit::Nanosecond);

pub(super) static ADD_TO_TIME_OF_DAY: Kernel =
    Kernel::new("time_of_day_add", "a time of day and a span", call_types, add).written_as("+");

#[derive(Debug)]
pub(super) struct TimeArithmetic;

impl ExprPlanner for TimeArithmetic {
    fn plan_binary_op(
        &self,
        expr: RawBinaryExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawBinaryExpr>> {
        if !matches!(expr.op, BinaryOperator::Plus | BinaryOperator::Minus) {
            return Ok(PlannerResult::Original(expr));
        }
        // In a long sum the left operand is deep, so its type is asked for last.
        let temporal_type =
            |operand: &Expr| operand.get_type(schema).ok().filter(DataType::is_temporal);
        let Some(right_type) = temporal_type(&expr.right) else {
            return Ok(PlannerResult::Original(expr));
        };
        let Some(left_type) = temporal_type(&expr.left) else {
            return Ok(PlannerResult::Original(expr));
        };

        let RawBinaryExpr { op, left, right } = expr;
        let is_sum = op == BinaryOperator::Plus;
        if ADD_TO_TIME_OF_DAY.accepts(&[left_type.clone(), right_type.clone()]) {
            let span = if is_sum { right } else { negated(right) };
            return Ok(PlannerResult::Planned(ADD_TO_TIME_OF_DAY.call([left, span])));
        }
        if is_sum && ADD_TO_TIME_OF_DAY.accepts(&[right_type.clone(), left_type.clone()]) {
            return Ok(PlannerResult::Planned(ADD_TO_TIME_OF_DAY.call([right, left])));
        }

        let new_left_type = operand_type(&left_type, &right, &right_type);
        let new_right_type = operand_type(&right_type, &left, &left_type);
        let left = if new_left_type == left_type { left } else { cast(left, new_left_type) };
        let right = if new_right_type == right_type { right } else { cast(right, new_right_type) };
        Ok(PlannerResult::Original(RawBinaryExpr { op, left, right }))
    }
}

/// The type to which an operand of `own_type` is cast before it meets the `other` one.
fn operand_type(own_type: &DataType, other: &Expr, other_type: &DataType) -> DataType {
    // In UTC, DataFusion's own choice is right.
    if *other_type == time_type() && (*own_type == CLOCK_TIME || *own_type == DataType::Date32) {
        return own_type.clone();
    }
    if is_timestamp(own_type) || (is_date(own_type) && is_timestamp(other_type)) {
        // This type has nanoseconds. An operand without a zone is read in that of the other.
        return timestamp_type(zone_name(own_type).or(zone_name(other_type)));
    }
    if is_date(own_type) && span_type(other_type).is_some() {
        // A date stays one beside constant days and months, where it has the value of PostgreSQL's
        // timestamp.
        let has_whole_days =
            constant_interval(other).is_some_and(|interval| interval.nanoseconds == 0);
        return if has_whole_days { own_type.clone() } else { CLOCK_TIME };
    }
    match (own_type, other_type) {
        (DataType::Duration(_), DataType::Interval(_)) => INTERVAL,
        (DataType::Duration(_), _) => DURATION,
        _ => own_type.clone(),
    }
}

fn call_types(types: &[DataType]) -> Option<CallTypes> {
    let [DataType::Time32(_) | DataType::Time64(_), span] = types else { return None };
    Some(CallTypes::new([TIME_OF_DAY, span_type(span)?], TIME_OF_DAY))
}

/// The sum wraps around at midnight.
fn add(arrays: &[ArrayRef], _: &DataType) -> Result<ArrayRef> {
    let times = arrays[0].as_primitive::<Time64NanosecondType>();
    let sums = binary::<_, _, _, Time64NanosecondType>(
        times,
        &span::intervals(&arrays[1])?,
        |time, interval| (time % DAY + interval.nanoseconds % DAY).rem_euclid(DAY),
    );
    Ok(Arc::new(sums?))
}
