//! Converts between instants and the clock of a time zone, and tells their Arrow types apart.
//!
//! An *instant* is a point in time, and its type is a timestamp with a zone. A *clock time* is what
//! a wall clock shows, and its type has no zone. Both count nanoseconds from 1970, a clock time as
//! if it were in UTC. Around a change of daylight saving, a clock time has no instant, or two.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, IntervalMonthDayNano, TimeUnit};
use datafusion::common::{DataFusionError, Result, exec_datafusion_err, plan_datafusion_err};
use datafusion::logical_expr::{Cast, Expr};
use jiff::civil::DateTime;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};
use jiff::{Span, Timestamp};
use tidewire_influxql::calendar::to_local;

use crate::sql::zone;

pub const CLOCK_TIME: DataType = DataType::Timestamp(TimeUnit::Nanosecond, None);

/// The type of timestamps in nanoseconds.
pub fn timestamp_type(zone: Option<&Arc<str>>) -> DataType {
    DataType::Timestamp(TimeUnit::Nanosecond, zone.cloned())
}

/// The zone of an instant.
pub fn zone_name(ty: &DataType) -> Option<&Arc<str>> {
    match ty {
        DataType::Timestamp(_, zone) => zone.as_ref(),
        _ => None,
    }
}

/// Whether values are instants that are shown in another zone than UTC.
pub fn is_local(ty: &DataType) -> bool {
    zone_name(ty).is_some_and(|name| !matches!(&**name, "UTC" | "+00:00"))
}

pub fn is_date(ty: &DataType) -> bool {
    matches!(ty, DataType::Date32 | DataType::Date64)
}

pub fn is_timestamp(ty: &DataType) -> bool {
    matches!(ty, DataType::Timestamp(..))
}

/// Whether values are dates or timestamps without a zone.
pub fn is_clock_time(ty: &DataType) -> bool {
    is_date(ty) || matches!(ty, DataType::Timestamp(_, None))
}

/// Whether a cast is `CAST(time AT TIME ZONE '…' AS TIMESTAMP)`, whose value is not that of `time`.
pub fn reads_local_clock(cast: &Cast) -> bool {
    let is_from_local =
        matches!(&*cast.expr, Expr::Cast(inner) if is_local(inner.field.data_type()));
    is_from_local && matches!(cast.field.data_type(), DataType::Timestamp(_, None))
}

/// The zone whose clock shows values of a type. That of UTC never changes, so it also serves for
/// clock times.
pub fn zone_of(ty: &DataType) -> Result<TimeZone> {
    let Some(name) = zone_name(ty) else { return Ok(TimeZone::UTC) };
    zone::named(name).ok_or_else(|| plan_datafusion_err!("there is no time zone '{name}'"))
}

fn out_of_range() -> DataFusionError {
    exec_datafusion_err!("a time is out of range: timestamps reach from 1678 to 2261")
}

/// The date and time of day of a clock time.
pub fn civil(clock: i64) -> DateTime {
    // Every `i64` is a valid timestamp.
    Offset::UTC.to_datetime(Timestamp::from_nanosecond(clock.into()).unwrap_or_default())
}

/// Whether the clock of a zone shows a time exactly once.
pub fn is_unambiguous(zone: &TimeZone, clock: i64) -> bool {
    !zone.to_ambiguous_timestamp(civil(clock)).is_ambiguous()
}

/// The instant of a clock time. As in PostgreSQL, a skipped time has the offset before the change,
/// and a repeated one that after it.
pub fn instant(zone: &TimeZone, clock: DateTime) -> Result<i64> {
    let (AmbiguousOffset::Unambiguous { offset }
    | AmbiguousOffset::Gap { before: offset, .. }
    | AmbiguousOffset::Fold { after: offset, .. }) = zone.to_ambiguous_timestamp(clock).offset();
    let instant = offset.to_timestamp(clock).map_err(|_| out_of_range())?;
    i64::try_from(instant.as_nanosecond()).map_err(|_| out_of_range())
}

/// Adds an interval to an instant. Months and days move the date and keep the time on the clock.
/// The rest of the interval is elapsed time.
pub fn add(zone: &TimeZone, mut time: i64, interval: IntervalMonthDayNano) -> Result<i64> {
    if interval.months != 0 {
        time = move_date(zone, time, Span::new().try_months(interval.months))?;
    }
    if interval.days != 0 {
        time = move_date(zone, time, Span::new().try_days(interval.days))?;
    }
    time.checked_add(interval.nanoseconds).ok_or_else(out_of_range)
}

fn move_date(zone: &TimeZone, time: i64, step: Result<Span, jiff::Error>) -> Result<i64> {
    let moved = step.and_then(|step| civil(to_local(zone, time)).checked_add(step));
    instant(zone, moved.map_err(|_| out_of_range())?)
}
