//! Calendar durations and time windows.

use jiff::civil::{Date, DateTime};
use jiff::tz::{Offset, TimeZone};
use jiff::{Span, Timestamp};
use tidewire_influxql::calendar::{MAX_FIXED_LENGTH, to_local, to_utc};
use tidewire_text::duration::sum_terms;

const SECOND: i64 = 1_000_000_000;
const DAY: i64 = 24 * 3600 * SECOND;

/// A duration. Months have no fixed length.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Duration {
    pub months: i64,
    pub ns: i64,
}

impl Duration {
    /// `inf`
    pub const FOREVER: Self = Self { months: 0, ns: i64::MAX };

    /// Parses `1h30m`. `None` if it is invalid or overflows.
    pub fn parse(text: &str) -> Option<Self> {
        sum_terms(text, |sum: Self, count, unit| sum.plus(count, unit))
    }

    /// Adds a count of a unit.
    pub fn plus(self, count: i64, unit: &str) -> Option<Self> {
        let (months, ns) = match unit {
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
        // 8,000 years of months cover all timestamps.
        let months = self.months.checked_add(count.checked_mul(months)?);
        let months = months.filter(|months| months.abs() < 100_000)?;
        Some(Self { months, ns: self.ns.checked_add(count.checked_mul(ns)?)? })
    }

    pub fn negated(self) -> Self {
        Self { months: -self.months, ns: self.ns.saturating_neg() }
    }

    /// Adds this duration to a time in nanoseconds since the Unix epoch.
    pub fn after(self, time: i64) -> i64 {
        let time = match self.months {
            0 => time,
            months => {
                let moved = utc(time).checked_add(Span::new().months(months));
                moved.ok().and_then(since_1970).unwrap_or(if months < 0 {
                    i64::MIN
                } else {
                    i64::MAX
                })
            }
        };
        time.saturating_add(self.ns)
    }
}

fn utc(time: i64) -> DateTime {
    // Every `i64` is a valid timestamp.
    let time = Timestamp::from_nanosecond(i128::from(time)).unwrap_or_default();
    Offset::UTC.to_datetime(time)
}

fn since_1970(time: DateTime) -> Option<i64> {
    let time = TimeZone::UTC.to_timestamp(time).ok()?;
    i64::try_from(time.as_nanosecond()).ok()
}

/// Tumbling or overlapping time windows.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Windows {
    every: Duration,
    period: Duration,
    offset: i64,
    /// If given, the windows are in its local time.
    zone: Option<TimeZone>,
}

impl Windows {
    /// `None` if they would have no length, or mix months with days.
    pub fn new(every: Duration, period: Duration, offset: Duration) -> Option<Self> {
        let length = |of: Duration| of.months > 0 && of.ns == 0 || of.months == 0 && of.ns > 0;
        let ok = length(every) && length(period) && offset.months == 0;
        ok.then_some(Self { every, period, offset: offset.ns, zone: None })
    }

    /// Aligns the windows to the clocks of a zone. Short ones keep their length, and are aligned as at `now`.
    pub fn in_zone(self, zone: &TimeZone, now: i64) -> Self {
        let is_short = |it: Duration| it.months == 0 && it.ns <= MAX_FIXED_LENGTH;
        if zone.to_fixed_offset().is_ok() || is_short(self.every) && is_short(self.period) {
            let offset = self.offset.saturating_sub(to_local(zone, now) - now);
            return Self { offset, ..self };
        }
        Self { zone: Some(zone.clone()), ..self }
    }

    /// All time is one window.
    pub fn is_one(&self) -> bool {
        self.every == Duration::FOREVER
    }

    /// Length and offset in nanoseconds, if the windows are tumbling and of fixed length.
    pub fn plain(&self) -> Option<(i64, i64)> {
        let is_plain = self.every == self.period
            && self.every.months == 0
            && !self.is_one()
            && self.zone.is_none();
        is_plain.then_some((self.every.ns, self.offset))
    }

    /// The number of the last window that begins at a time or before.
    pub fn last(&self, time: i64) -> i64 {
        let Some(zone) = &self.zone else { return self.last_local(time) };
        let mut number = self.last_local(to_local(zone, time));
        // In the second pass through a repeated hour, later windows have begun already.
        if to_utc(zone, to_local(zone, time)) < time {
            let change = zone
                .preceding(Timestamp::from_nanosecond(i128::from(time) + 1).unwrap_or_default())
                .next();
            let before =
                change.and_then(|it| i64::try_from(it.timestamp().as_nanosecond() - 1).ok());
            number = before.map_or(number, |before| self.last_local(to_local(zone, before)));
        }
        number
    }

    fn last_local(&self, time: i64) -> i64 {
        let time = time.saturating_sub(self.offset);
        match self.every.months {
            0 => time.div_euclid(self.every.ns),
            every => {
                let time = utc(time);
                let months = (i64::from(time.year()) - 1970) * 12 + i64::from(time.month()) - 1;
                months.div_euclid(every)
            }
        }
    }

    /// The inclusive start and the exclusive end of a window.
    pub fn bounds(&self, number: i64) -> (i64, i64) {
        let start = match self.every.months {
            0 => number.saturating_mul(self.every.ns),
            every => month(number.saturating_mul(every)),
        };
        let end = match (self.every.months, self.period.months) {
            (every @ 1.., more @ 1..) => month(number.saturating_mul(every).saturating_add(more)),
            _ => self.period.after(start),
        };
        let instant = |local: i64| {
            let local = local.saturating_add(self.offset);
            self.zone.as_ref().map_or(local, |zone| to_utc(zone, local))
        };
        (instant(start), instant(end))
    }
}

/// The start of a month, counted from January 1970.
fn month(number: i64) -> i64 {
    let year = i16::try_from(1970 + number.div_euclid(12)).ok();
    let month = number.rem_euclid(12) as i8 + 1;
    let date = year.and_then(|year| Date::new(year, month, 1).ok());
    let time = date.and_then(|date| since_1970(date.to_datetime(jiff::civil::Time::midnight())));
    time.unwrap_or(if number < 0 { i64::MIN } else { i64::MAX })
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
                let last = windows.last(at);
                let (start, end) = windows.bounds(last);
                assert!(start <= at && at < end, "{at}: {start} {end}");
                assert!(windows.bounds(last + 1).0 > at);
            }
        }
        let quarters = Windows::new(quarter, quarter, Duration::default()).unwrap();
        let bounds = quarters.bounds(quarters.last(time("2024-05-05T05:05:05Z")));
        assert_eq!(bounds, (time("2024-04-01T00:00:00Z"), time("2024-07-01T00:00:00Z")));
        for (every, period) in [(Duration::default(), hour), (hour, hour.negated())] {
            assert_eq!(Windows::new(every, period, Duration::default()), None);
        }
    }
}
