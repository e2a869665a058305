//! Arithmetic on *spans*, which are durations and intervals.
//!
//! A duration is a number of nanoseconds. An interval has months, days and nanoseconds as separate
//! parts. Where a length is needed, a day has 24 hours and a month 30 days.

use datafusion::arrow::array::{ArrayRef, AsArray, IntervalMonthDayNanoArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{
    DataType, DurationNanosecondType, IntervalMonthDayNano as Interval, IntervalMonthDayNanoType,
    IntervalUnit, TimeUnit,
};
use datafusion::arrow::error::ArrowError;
use datafusion::common::{DataFusionError, Result, exec_datafusion_err};

use crate::sql::SECOND;

pub const DURATION: DataType = DataType::Duration(TimeUnit::Nanosecond);
pub const INTERVAL: DataType = DataType::Interval(IntervalUnit::MonthDayNano);

/// The type of lengths and sums, which may exceed 64 bits.
pub const WIDE: DataType = DataType::Decimal128(38, 0);

pub const DAY: i64 = 86_400 * SECOND;
const MONTH: i64 = 30 * DAY;

/// [`DURATION`] or [`INTERVAL`] for a span of any unit.
pub fn span_type(ty: &DataType) -> Option<DataType> {
    match ty {
        DataType::Duration(_) => Some(DURATION),
        DataType::Interval(_) => Some(INTERVAL),
        _ => None,
    }
}

pub fn out_of_range() -> DataFusionError {
    exec_datafusion_err!(
        "a duration or an interval is out of range: without days and months it ends at 292 years\n  \
         hint: extract(epoch FROM …) gives seconds to compute with"
    )
}

/// The length in ns.
pub fn length(interval: Interval) -> i128 {
    let months = i128::from(interval.months) * i128::from(MONTH);
    let days = i128::from(interval.days) * i128::from(DAY);
    months + days + i128::from(interval.nanoseconds)
}

/// An array of spans as intervals. A duration gets whole days, as the difference of two timestamps
/// has them in PostgreSQL.
pub fn intervals(spans: &ArrayRef) -> Result<IntervalMonthDayNanoArray> {
    if !matches!(spans.data_type(), DataType::Duration(_)) {
        return Ok(cast(spans, &INTERVAL)?.as_primitive().clone());
    }
    let durations = cast(spans, &DURATION)?;
    let durations = durations.as_primitive::<DurationNanosecondType>();
    Ok(durations
        .unary::<_, IntervalMonthDayNanoType>(|ns| Interval::new(0, (ns / DAY) as i32, ns % DAY)))
}

/// Passes an error through one of Arrow's kernels without a change of its text.
pub fn in_kernel(error: DataFusionError) -> ArrowError {
    ArrowError::ExternalError(Box::new(error))
}

/// A span is multiplied by `times` and divided by `by`. Integers keep every nanosecond.
#[derive(Clone, Copy)]
pub enum Factor {
    Integers { times: i64, by: i64 },
    Floats { times: f64, by: f64 },
}

impl Factor {
    /// The product, rounded to the nearest integer.
    fn apply(self, value: i128) -> Result<i128> {
        match self {
            Self::Integers { by: 0, .. } | Self::Floats { by: 0.0, .. } => {
                Err(exec_datafusion_err!("division by zero"))
            }
            Self::Integers { times, by } => {
                let product = value.checked_mul(times.into()).ok_or_else(out_of_range)?;
                let by = i128::from(by);
                // This is ±1 if the remainder is at least half the divisor, and otherwise 0.
                let rounding = product % by * 2 / by;
                Ok(product / by + rounding)
            }
            Self::Floats { times, by } => {
                let product = (value as f64 * times / by).round();
                // NaN fails this comparison, too.
                if product.abs() < i128::MAX as f64 {
                    Ok(product as i128)
                } else {
                    Err(out_of_range())
                }
            }
        }
    }

    pub fn of_duration(self, nanoseconds: i128) -> Result<i64> {
        narrow(self.apply(nanoseconds)?)
    }

    pub fn of_interval(self, interval: Interval) -> Result<Interval> {
        self.of_parts(interval.months.into(), interval.days.into(), interval.nanoseconds.into())
    }

    /// Scales the parts of an interval. The fraction of a month becomes days, and that of a day
    /// becomes time. Nothing is carried the other way.
    pub fn of_parts(self, months: i128, days: i128, nanoseconds: i128) -> Result<Interval> {
        // Months and days are scaled in microseconds. In nanoseconds, the error of a float could
        // leave the product just short of a whole day.
        const MICROSECOND: i128 = 1000;
        const DAY_US: i128 = DAY as i128 / MICROSECOND;
        const MONTH_US: i128 = MONTH as i128 / MICROSECOND;
        let months_us = self.apply(months.checked_mul(MONTH_US).ok_or_else(out_of_range)?)?;
        let days_us = self.apply(days.checked_mul(DAY_US).ok_or_else(out_of_range)?)?;

        let day_fractions_us = months_us % DAY_US + days_us % DAY_US;
        let whole_days =
            months_us % MONTH_US / DAY_US + days_us / DAY_US + day_fractions_us / DAY_US;
        let time = self.apply(nanoseconds)?.saturating_add(day_fractions_us % DAY_US * MICROSECOND);
        Ok(Interval::new(narrow(months_us / MONTH_US)?, narrow(whole_days)?, narrow(time)?))
    }
}

/// Converts to a smaller integer, or fails with [`out_of_range`].
pub fn narrow<T: TryFrom<i128>>(value: i128) -> Result<T> {
    T::try_from(value).map_err(|_| out_of_range())
}
