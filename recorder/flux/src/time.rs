//! Calendar durations, time ranges and the arithmetic of time windows.
//!
//! Times are nanoseconds since the Unix epoch, and saturate at the ends of `i64`. A *local* time is
//! the reading of a zone's clocks, counted as if it were UTC.

use jiff::civil::{Date, DateTime};
use jiff::tz::{Offset, TimeZone};
use jiff::{Span, Timestamp};
use tidewire_influxql::calendar::{MAX_FIXED_LENGTH, to_local, to_utc};
use tidewire_text::duration::sum_terms;

pub(crate) const SECOND: i64 = 1_000_000_000;
pub(crate) const DAY: i64 = 24 * 3600 * SECOND;

/// A duration has fewer months than this. These 8,000 years cover all timestamps.
const MAX_MONTHS: i64 = 100_000;

/// Parses a time with a zone, such as `2026-05-01T12:00:00Z`, if an `i64` can hold it.
pub(crate) fn parse_time(text: &str) -> Option<i64> {
    let time: Timestamp = text.parse().ok()?;
    i64::try_from(time.as_nanosecond()).ok()
}

/// The times from `start` up to, but not including, `stop`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimeRange {
    pub start: i64,
    pub stop: i64,
}

impl TimeRange {
    pub const ALL: Self = Self { start: i64::MIN, stop: i64::MAX };

    pub fn intersection(self, other: Self) -> Self {
        Self { start: self.start.max(other.start), stop: self.stop.min(other.stop) }
    }
}

/// A duration. Its months are counted separately, since they have no fixed length.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Duration {
    pub months: i64,
    pub ns: i64,
}

impl Duration {
    /// The value of Flux's `inf`.
    pub const FOREVER: Self = Self { months: 0, ns: i64::MAX };

    /// Parses `1h30m`. `None` if it is invalid or overflows.
    pub fn parse(text: &str) -> Option<Self> {
        sum_terms(text, |sum: Self, count, unit| sum.plus(count, unit))
    }

    /// Adds a count of a unit.
    pub fn plus(self, count: i64, unit: &str) -> Option<Self> {
        let (unit_months, unit_ns) = match unit {
            "ns" => (0, 1),
            "us" | "µs" | "μs" => (0, 1000),
            "ms" => (0, 1_000_000),
            "s" => (0, SECOND),
            "m" => (0, 60 * SECOND),
            "h" => (0, 3600 * SECOND),
            "d" => (0, DAY),
            "w" => (0, 7 * DAY),
            "mo" => (1, 0),
            "y" => (12, 0),
            _ => return None,
        };
        let months = self.months.checked_add(count.checked_mul(unit_months)?)?;
        if months.abs() >= MAX_MONTHS {
            return None;
        }
        let ns = self.ns.checked_add(count.checked_mul(unit_ns)?)?;
        Some(Self { months, ns })
    }

    pub fn negated(self) -> Self {
        Self { months: -self.months, ns: self.ns.saturating_neg() }
    }

    /// Adds this duration to a time in nanoseconds since the Unix epoch.
    pub fn after(self, time: i64) -> i64 {
        add_months(time, self.months).saturating_add(self.ns)
    }

    /// Whether it is positive, and does not mix months with other units.
    fn is_window_length(self) -> bool {
        (self.months > 0 && self.ns == 0) || (self.months == 0 && self.ns > 0)
    }
}

fn add_months(time: i64, months: i64) -> i64 {
    if months == 0 {
        return time;
    }
    let saturated = if months < 0 { i64::MIN } else { i64::MAX };
    match to_datetime(time).checked_add(Span::new().months(months)) {
        Ok(moved) => to_nanoseconds(moved).unwrap_or(saturated),
        Err(_) => saturated,
    }
}

fn to_datetime(time: i64) -> DateTime {
    // Every `i64` is a valid timestamp.
    let time = Timestamp::from_nanosecond(i128::from(time)).unwrap_or_default();
    Offset::UTC.to_datetime(time)
}

fn to_nanoseconds(time: DateTime) -> Option<i64> {
    let time = TimeZone::UTC.to_timestamp(time).ok()?;
    i64::try_from(time.as_nanosecond()).ok()
}

/// An endless sequence of time windows. Window number `n` begins at `n * every + offset` after the
/// epoch, and lasts for `period`. So windows may overlap or leave gaps.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Windows {
    every: Duration,
    period: Duration,
    offset: i64,
    /// If given, the windows are in its local time.
    zone: Option<TimeZone>,
}

/// Windows that follow each other without gaps and have a fixed length, in nanoseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FixedGrid {
    pub every: i64,
    pub offset: i64,
}

impl Windows {
    /// `None` if they would have no length, or mix months with days.
    pub fn new(every: Duration, period: Duration, offset: Duration) -> Option<Self> {
        let is_valid = every.is_window_length() && period.is_window_length() && offset.months == 0;
        is_valid.then_some(Self { every, period, offset: offset.ns, zone: None })
    }

    /// Aligns the windows to the clocks of a zone. Short ones keep their length, and are aligned as
    /// at `now`.
    pub fn in_zone(self, zone: &TimeZone, now: i64) -> Self {
        let is_short = |duration: Duration| duration.months == 0 && duration.ns <= MAX_FIXED_LENGTH;
        if zone.to_fixed_offset().is_ok() || (is_short(self.every) && is_short(self.period)) {
            let zone_offset = to_local(zone, now) - now;
            let offset = self.offset.saturating_sub(zone_offset);
            return Self { offset, ..self };
        }
        Self { zone: Some(zone.clone()), ..self }
    }

    /// Whether all time is one window.
    pub fn is_single(&self) -> bool {
        self.every == Duration::FOREVER
    }

    /// Returns the windows as a fixed grid, if they are one. Only those are pushed down to
    /// InfluxQL.
    pub fn fixed_grid(&self) -> Option<FixedGrid> {
        let is_fixed = self.every == self.period
            && self.every.months == 0
            && !self.is_single()
            && self.zone.is_none();
        is_fixed.then_some(FixedGrid { every: self.every.ns, offset: self.offset })
    }

    /// The number of the last window that begins at a time or before.
    pub fn last_begun(&self, time: i64) -> i64 {
        let Some(zone) = &self.zone else { return self.last_begun_local(time) };
        let local = to_local(zone, time);

        // When clocks are set back, an hour repeats. In its second pass, all windows up to the
        // change of clocks have begun already.
        let is_second_pass = to_utc(zone, local) < time;
        if is_second_pass && let Some(before_change) = just_before_clock_change(zone, time) {
            return self.last_begun_local(to_local(zone, before_change));
        }
        self.last_begun_local(local)
    }

    fn last_begun_local(&self, time: i64) -> i64 {
        let time = time.saturating_sub(self.offset);
        match self.every.months {
            0 => time.div_euclid(self.every.ns),
            every => {
                let time = to_datetime(time);
                let months = (i64::from(time.year()) - 1970) * 12 + i64::from(time.month()) - 1;
                months.div_euclid(every)
            }
        }
    }

    /// The inclusive start and the exclusive end of a window.
    pub fn bounds(&self, number: i64) -> TimeRange {
        let start = match self.every.months {
            0 => number.saturating_mul(self.every.ns),
            every => month_start(number.saturating_mul(every)),
        };
        let end = match (self.every.months, self.period.months) {
            (every @ 1.., period @ 1..) => {
                month_start(number.saturating_mul(every).saturating_add(period))
            }
            _ => self.period.after(start),
        };
        let to_instant = |local: i64| {
            let local = local.saturating_add(self.offset);
            self.zone.as_ref().map_or(local, |zone| to_utc(zone, local))
        };
        TimeRange { start: to_instant(start), stop: to_instant(end) }
    }
}

/// The start of a month, counted from January 1970.
fn month_start(number: i64) -> i64 {
    checked_month_start(number).unwrap_or(if number < 0 { i64::MIN } else { i64::MAX })
}

fn checked_month_start(number: i64) -> Option<i64> {
    let year = i16::try_from(1970 + number.div_euclid(12)).ok()?;
    let month = number.rem_euclid(12) as i8 + 1;
    let date = Date::new(year, month, 1).ok()?;
    to_nanoseconds(date.to_datetime(jiff::civil::Time::midnight()))
}

/// The last nanosecond before the latest change of a zone's clocks up to `time`.
fn just_before_clock_change(zone: &TimeZone, time: i64) -> Option<i64> {
    // `preceding` excludes its argument, but a change at `time` itself counts.
    let just_after = Timestamp::from_nanosecond(i128::from(time) + 1).unwrap_or_default();
    let change = zone.preceding(just_after).next()?;
    i64::try_from(change.timestamp().as_nanosecond() - 1).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn time(text: &str) -> i64 {
        i64::try_from(text.parse::<Timestamp>().unwrap().as_nanosecond()).unwrap()
    }

    #[test]
    fn durations_add_up() {
        let is = |text, months, ns| {
            assert_eq!(Duration::parse(text), Some(Duration { months, ns }), "{text}");
        };
        is("1h30m", 0, 5400 * SECOND);
        is("1y2mo3ns", 14, 3);
        is("7µs", 0, 7000);
        for invalid in ["", "h", "1", "1x", "1h3", "99999999999w", "99999999y"] {
            assert_eq!(Duration::parse(invalid), None, "{invalid}");
        }
        let month = Duration { months: -1, ns: 0 };
        assert_eq!(month.after(time("2024-03-31T01:00:00Z")), time("2024-02-29T01:00:00Z"));
        assert_eq!(Duration { months: -99_999, ns: 0 }.after(0), i64::MIN);
    }

    #[test]
    fn a_window_has_what_is_between_its_bounds() {
        let hour = Duration { months: 0, ns: 3600 * SECOND };
        let quarter = Duration { months: 3, ns: 0 };
        let day = Duration { months: 0, ns: DAY };
        for (every, period, offset) in
            [(hour, hour, 0), (hour, day, 7), (quarter, quarter, 0), (quarter, quarter, -2 * DAY)]
        {
            let windows = Windows::new(every, period, Duration { months: 0, ns: offset }).unwrap();
            for at in ["1969-12-31T23:59:59.5Z", "1970-01-01T00:00:00Z", "2024-06-30T22:00:00Z"] {
                let at = time(at);
                let last = windows.last_begun(at);
                let TimeRange { start, stop: end } = windows.bounds(last);
                assert!(start <= at && at < end, "{at}: {start} {end}");
                assert!(windows.bounds(last + 1).start > at);
            }
        }
        let quarters = Windows::new(quarter, quarter, Duration::default()).unwrap();
        let bounds = quarters.bounds(quarters.last_begun(time("2024-05-05T05:05:05Z")));
        assert_eq!(
            (bounds.start, bounds.stop),
            (time("2024-04-01T00:00:00Z"), time("2024-07-01T00:00:00Z"))
        );
        for (every, period) in [(Duration::default(), hour), (hour, hour.negated())] {
            assert_eq!(Windows::new(every, period, Duration::default()), None);
        }
    }
}
