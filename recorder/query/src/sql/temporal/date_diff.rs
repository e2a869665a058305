//! `date_diff('day', start, end)`, as in DuckDB: how many borders of a unit lie between two times.
//!
//! From 23:59 to 00:01 is thus one day. The borders are those on the clock of the times' zone, or
//! of UTC if their zones differ.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray, Int64Array, Int64Builder};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Int64Type, TimeUnit};
use datafusion::common::{Result, plan_err};
use jiff::tz::TimeZone;
use tidewire_influxql::calendar::to_local;

use super::clock::{self, civil, is_date, is_timestamp, timestamp_type, zone_name};
use super::span::{DAY, narrow};
use crate::source::time_type;
use crate::sql::SECOND;
use crate::sql::kernel::{CallTypes, Kernel};

pub(super) static DATE_DIFF: Kernel = Kernel::new(
    "date_diff",
    "a unit and two timestamps, dates or times of day: date_diff('minute', start, end)",
    types,
    compute,
);

fn types(types: &[DataType]) -> Option<CallTypes> {
    let [unit, start, end] = types else { return None };
    if !unit.is_string() && !unit.is_null() {
        return None;
    }
    let common = common_type(start, end);
    let fits = |ty: &DataType| {
        let is_of_kind = if is_time_of_day(&common) {
            is_time_of_day(ty)
        } else {
            is_timestamp(ty) || is_date(ty)
        };
        is_of_kind || ty.is_string() || ty.is_null()
    };
    let is_valid = fits(start) && fits(end);
    is_valid.then(|| CallTypes::new([DataType::Utf8, common.clone(), common], DataType::Int64))
}

/// The type to which both times are cast.
fn common_type(start: &DataType, end: &DataType) -> DataType {
    if is_time_of_day(start) || is_time_of_day(end) {
        return DataType::Time64(TimeUnit::Nanosecond);
    }
    match (zone_name(start), zone_name(end)) {
        (Some(one), Some(other)) if one != other => time_type(),
        (one, other) => timestamp_type(one.or(other)),
    }
}

fn is_time_of_day(ty: &DataType) -> bool {
    matches!(ty, DataType::Time32(_) | DataType::Time64(_))
}

fn compute(arrays: &[ArrayRef], _: &DataType) -> Result<ArrayRef> {
    let zone = clock::zone_of(arrays[1].data_type())?;
    let starts = nanoseconds(&arrays[1])?;
    let ends = nanoseconds(&arrays[2])?;
    let mut differences = Int64Builder::with_capacity(starts.len());

    // The unit is nearly always the same for all rows, so it is parsed only when it changes.
    let mut unit_name = "day";
    let mut unit = DiffUnit::Days(1);
    for ((name, start), end) in arrays[0].as_string::<i32>().iter().zip(&starts).zip(&ends) {
        let (Some(name), Some(start), Some(end)) = (name, start, end) else {
            differences.append_null();
            continue;
        };
        if name != unit_name {
            unit = DiffUnit::named(name)?;
            unit_name = name;
        }
        differences.append_value(unit.borders_between(&zone, start, end)?);
    }
    Ok(Arc::new(differences.finish()))
}

fn nanoseconds(times: &ArrayRef) -> Result<Int64Array> {
    Ok(cast(times, &DataType::Int64)?.as_primitive::<Int64Type>().clone())
}

#[derive(Clone, Copy)]
enum DiffUnit {
    Nanoseconds(i64),
    Days(i64),
    Months(i64),
    IsoYear,
}

impl DiffUnit {
    fn named(name: &str) -> Result<Self> {
        Ok(match name.to_lowercase().as_str() {
            "nanosecond" | "nanoseconds" | "ns" => Self::Nanoseconds(1),
            "microsecond" | "microseconds" | "us" | "usec" | "usecs" => Self::Nanoseconds(1000),
            "millisecond" | "milliseconds" | "ms" | "msec" | "msecs" => {
                Self::Nanoseconds(1_000_000)
            }
            "second" | "seconds" | "s" | "sec" | "secs" | "epoch" => Self::Nanoseconds(SECOND),
            "minute" | "minutes" | "m" | "min" | "mins" => Self::Nanoseconds(60 * SECOND),
            "hour" | "hours" | "h" | "hr" | "hrs" => Self::Nanoseconds(3600 * SECOND),
            "day" | "days" | "d" => Self::Days(1),
            "week" | "weeks" | "w" => Self::Days(7),
            "month" | "months" | "mon" | "mons" => Self::Months(1),
            "quarter" | "quarters" => Self::Months(3),
            "year" | "years" | "y" | "yr" | "yrs" => Self::Months(12),
            "decade" | "decades" => Self::Months(120),
            "century" | "centuries" => Self::Months(1200),
            "millennium" | "millennia" => Self::Months(12_000),
            "isoyear" => Self::IsoYear,
            _ => {
                return plan_err!(
                    "date_diff has no unit '{name}'\n  hint: use year, quarter, month, week, day, hour, minute, second, \
                     millisecond, microsecond or nanosecond"
                );
            }
        })
    }

    fn borders_between(self, zone: &TimeZone, start: i64, end: i64) -> Result<i64> {
        let local_start = to_local(zone, start);
        let local_end = to_local(zone, end);
        Ok(match self {
            Self::Nanoseconds(length) => {
                // Hours begin where the local clock says, but one that it skips has not passed.
                let into_unit = i128::from(local_start.rem_euclid(length));
                let elapsed = i128::from(end) - i128::from(start);
                narrow((into_unit + elapsed).div_euclid(length.into()))?
            }
            // DuckDB counts whole weeks between the dates, not Mondays.
            Self::Days(days) => (local_end.div_euclid(DAY) - local_start.div_euclid(DAY)) / days,
            Self::Months(months) => {
                month_number(local_end) / months - month_number(local_start) / months
            }
            Self::IsoYear => iso_year(local_end) - iso_year(local_start),
        })
    }
}

fn month_number(clock: i64) -> i64 {
    let date = civil(clock);
    i64::from(date.year()) * 12 + i64::from(date.month()) - 1
}

fn iso_year(clock: i64) -> i64 {
    civil(clock).date().iso_week_date().year().into()
}
