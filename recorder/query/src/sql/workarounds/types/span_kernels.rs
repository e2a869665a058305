//! The functions that take *spans* (durations and intervals) apart into numbers, and build them
//! from sums of those numbers. With them, a plan can add up spans without overflow.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, DurationNanosecondArray, IntervalMonthDayNanoArray,
};
use datafusion::arrow::compute::binary;
use datafusion::arrow::datatypes::{DataType, Decimal128Type, Int64Type, IntervalMonthDayNanoType};
use datafusion::common::Result;

use crate::sql::kernel::{CallTypes, Kernel};
use crate::sql::temporal::span::{DURATION, Factor, INTERVAL, WIDE};

// The positions of an interval's fields. They appear in plans that other recorders run.
pub(super) const MONTHS: i64 = 0;
pub(super) const DAYS: i64 = 1;
pub(super) const NANOSECONDS: i64 = 2;

/// `interval_field(interval, position)` is its [`MONTHS`], [`DAYS`] or [`NANOSECONDS`].
pub(super) static FIELD: Kernel =
    Kernel::new("interval_field", "an interval and a position", field_types, field);

/// `span_total(divisor, nanoseconds)` is a duration, and
/// `span_total(divisor, months, days, nanoseconds)` an interval. The divisor is 1 for a sum, and
/// the count for a mean.
pub(super) static TOTAL: Kernel =
    Kernel::new("span_total", "a count, and one or three sums", total_types, total);

fn field_types(types: &[DataType]) -> Option<CallTypes> {
    (types == [INTERVAL, DataType::Int64]).then(|| CallTypes::new(types, DataType::Int64))
}

fn field(arrays: &[ArrayRef], _: &DataType) -> Result<ArrayRef> {
    let intervals = arrays[0].as_primitive::<IntervalMonthDayNanoType>();
    let positions = arrays[1].as_primitive::<Int64Type>();
    let fields =
        binary::<_, _, _, Int64Type>(intervals, positions, |interval, position| match position {
            MONTHS => interval.months.into(),
            DAYS => interval.days.into(),
            _ => interval.nanoseconds,
        });
    Ok(Arc::new(fields?))
}

fn total_types(types: &[DataType]) -> Option<CallTypes> {
    if types == [DataType::Int64, WIDE] {
        return Some(CallTypes::new(types, DURATION));
    }
    (types == [DataType::Int64, WIDE, WIDE, WIDE]).then(|| CallTypes::new(types, INTERVAL))
}

fn total(arrays: &[ArrayRef], result: &DataType) -> Result<ArrayRef> {
    let sums = |argument: usize| arrays[argument].as_primitive::<Decimal128Type>();
    let divisors = arrays[0].as_primitive::<Int64Type>();
    let factor_at = |row: usize| {
        // The sums of a row are all NULL or none, so the first tells.
        let has_value = divisors.is_valid(row) && arrays[1].is_valid(row);
        has_value.then(|| Factor::Integers { times: 1, by: divisors.value(row) })
    };

    if *result == DURATION {
        let nanoseconds = sums(1);
        let totals = (0..divisors.len()).map(|row| {
            let Some(factor) = factor_at(row) else { return Ok(None) };
            factor.of_duration(nanoseconds.value(row)).map(Some)
        });
        return Ok(Arc::new(totals.collect::<Result<DurationNanosecondArray>>()?));
    }

    let [months, days, nanoseconds] = [1, 2, 3].map(sums);
    let totals = (0..divisors.len()).map(|row| {
        let Some(factor) = factor_at(row) else { return Ok(None) };
        factor.of_parts(months.value(row), days.value(row), nanoseconds.value(row)).map(Some)
    });
    Ok(Arc::new(totals.collect::<Result<IntervalMonthDayNanoArray>>()?))
}
