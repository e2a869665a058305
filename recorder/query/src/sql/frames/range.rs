//! The key of a `RANGE` frame with an offset, as integers that ascend within a partition.
//!
//! For `ORDER BY time RANGE INTERVAL '1 hour' PRECEDING`, each row's time is its *position*, and
//! its frame starts at the position of that time minus an hour. Mapping all types, directions and
//! NULLs to `i128` lets one search find the frames of any key.

use datafusion::arrow::array::{Array, ArrayRef, RecordBatch};
use datafusion::arrow::compute::{CastOptions, cast_with_options};
use datafusion::arrow::datatypes::{DataType, IntervalMonthDayNano, TimeUnit};
use datafusion::common::{Result, ScalarValue, plan_err};
use datafusion::logical_expr::WindowFrameBound;
use datafusion::physical_expr::PhysicalSortExpr;
use jiff::tz::TimeZone;
use jiff::{Span, Timestamp};

use crate::sql::SECOND;
use crate::sql::aggregates::{float_ordinal, floats, ordinals};
use crate::sql::temporal::clock::zone_of;

/// What a bound adds to the value of the current row.
pub(super) enum BoundOffset {
    /// This offset has the unit of [`RangeKey::integers`].
    Integer(i128),
    Float(f64),
    /// An interval with months or days, whose length depends on the date and the zone.
    Calendar {
        months: i64,
        days: i64,
        nanoseconds: i128,
        zone: TimeZone,
    },
}

impl BoundOffset {
    pub const NONE: Self = Self::Integer(0);
}

/// The one `ORDER BY` key of such a frame.
pub(super) struct RangeKey {
    key: PhysicalSortExpr,
    /// The type that values and offsets are converted to.
    ty: DataType,
}

impl RangeKey {
    pub fn new(key: PhysicalSortExpr, ty: &DataType) -> Result<Self> {
        use DataType::{Date32, Date64, Decimal32, Decimal64, Decimal128, Decimal256};
        let ty = match ty {
            DataType::Dictionary(_, values) => return Self::new(key, values),
            Decimal32(_, scale) | Decimal64(_, scale) | Decimal256(_, scale) => {
                Decimal128(38, *scale)
            }
            Date32 | Date64 => DataType::Timestamp(TimeUnit::Millisecond, None),
            _ if ty.is_numeric() || matches!(ty, DataType::Timestamp(..)) => ty.clone(),
            _ => {
                return plan_err!(
                    "RANGE with an offset needs ORDER BY a number or a time: write ROWS or GROUPS for other keys"
                );
            }
        };
        Ok(Self { key, ty })
    }

    pub fn offset(&self, bound: &WindowFrameBound) -> Result<BoundOffset> {
        let (value, is_following) = match bound {
            WindowFrameBound::CurrentRow => return Ok(BoundOffset::NONE),
            WindowFrameBound::Preceding(value) => (value, false),
            WindowFrameBound::Following(value) => (value, true),
        };
        // In a descending order, the following rows have smaller values.
        let sign: i64 = if is_following == self.key.options.descending { -1 } else { 1 };
        if let ScalarValue::IntervalMonthDayNano(Some(interval)) = value {
            return self.interval(*interval, sign);
        }
        let value = value.cast_to(&self.ty)?.to_array()?;
        Ok(if self.ty.is_floating() {
            BoundOffset::Float(floats(&value)?.value(0) * sign as f64)
        } else {
            BoundOffset::Integer(self.integers(&value)?[0] * i128::from(sign))
        })
    }

    fn interval(&self, interval: IntervalMonthDayNano, sign: i64) -> Result<BoundOffset> {
        let nanoseconds = i128::from(interval.nanoseconds) * i128::from(sign);
        if interval.months == 0 && interval.days == 0 {
            return Ok(BoundOffset::Integer(nanoseconds));
        }
        Ok(BoundOffset::Calendar {
            months: i64::from(interval.months) * sign,
            days: i64::from(interval.days) * sign,
            nanoseconds,
            zone: zone_of(&self.ty)?,
        })
    }

    /// The key of each row, for [`Self::positions`].
    pub fn evaluate(&self, batch: &RecordBatch) -> Result<ArrayRef> {
        let values = self.key.expr.evaluate(batch)?.into_array(batch.num_rows())?;
        let strict = CastOptions { safe: false, ..CastOptions::default() };
        Ok(cast_with_options(&values, &self.ty, &strict)?)
    }

    /// Where each value lies in the order of the rows once the offset is added. A NULL stays among
    /// the NULLs.
    pub fn positions(&self, values: &ArrayRef, offset: &BoundOffset) -> Result<Vec<i128>> {
        let mut positions = self.shifted(values, offset)?;
        if self.key.options.descending {
            positions.iter_mut().for_each(|position| *position = -*position);
        }
        if let Some(nulls) = values.nulls() {
            let null = if self.key.options.nulls_first { i128::MIN } else { i128::MAX };
            for row in (!nulls.inner()).set_indices() {
                positions[row] = null;
            }
        }
        Ok(positions)
    }

    /// Adds the offset to each value, and returns integers that sort as the sums do.
    fn shifted(&self, values: &ArrayRef, offset: &BoundOffset) -> Result<Vec<i128>> {
        if self.ty.is_floating() {
            let shifted = |value: &f64| match offset {
                BoundOffset::Float(offset) if value.is_finite() => float_ordinal(value + offset),
                _ => float_ordinal(*value),
            };
            return Ok(floats(values)?.values().iter().map(shifted).collect());
        }

        let mut integers = self.integers(values)?;
        match offset {
            BoundOffset::Integer(0) | BoundOffset::Float(_) => {}
            BoundOffset::Integer(offset) => {
                for value in &mut integers {
                    *value = value.saturating_add(*offset).clamp(-FARTHEST, FARTHEST);
                }
            }
            BoundOffset::Calendar { months, days, nanoseconds, zone } => {
                let beyond = if *months < 0 || *days < 0 { -FARTHEST } else { FARTHEST };
                for time in &mut integers {
                    let shifted = add_days(*time, *months, *days, zone);
                    *time = shifted.map_or(beyond, |time| time + nanoseconds);
                }
            }
        }
        Ok(integers)
    }

    /// Integers, the units of decimals, or times in nanoseconds.
    fn integers(&self, values: &ArrayRef) -> Result<Vec<i128>> {
        let mut integers = ordinals(values)?.unwrap_or_default();
        let unit = match self.ty {
            DataType::Timestamp(TimeUnit::Second, _) => SECOND,
            DataType::Timestamp(TimeUnit::Millisecond, _) => 1_000_000,
            DataType::Timestamp(TimeUnit::Microsecond, _) => 1_000,
            _ => return Ok(integers),
        };
        integers.iter_mut().for_each(|time| *time *= i128::from(unit));
        Ok(integers)
    }
}

/// A position beyond all values, but before the NULLs.
const FARTHEST: i128 = i128::MAX - 1;

/// Adds months and then days on the local clock. It fails beyond the year 9999.
fn add_days(time: i128, months: i64, days: i64, zone: &TimeZone) -> Result<i128, jiff::Error> {
    let start = Timestamp::from_nanosecond(time)?.to_zoned(zone.clone());
    let in_month = start.checked_add(Span::new().try_months(months)?)?;
    let on_day = in_month.checked_add(Span::new().try_days(days)?)?;
    Ok(on_day.timestamp().as_nanosecond())
}
