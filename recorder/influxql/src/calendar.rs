//! Time buckets by the wall clock of a time zone, for InfluxQL, Flux and SQL. Times are nanoseconds
//! since the Unix epoch.
//!
//! A *local* time is what the zone's clocks show, written as if it were UTC.

use jiff::civil::DateTime;
use jiff::tz::{AmbiguousOffset, Offset, TimeZone};
use jiff::{Span, Timestamp};

const SECOND: i64 = 1_000_000_000;

/// Buckets up to this length keep it when the clocks change, so a repeated hour has buckets of its
/// own. Longer ones begin at the same local times on every day.
pub const MAX_FIXED_LENGTH: i64 = 3600 * SECOND;

/// The length of a bucket. It is positive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Length {
    Nanoseconds(i64),
    Months(i32),
}

/// Tumbling buckets.
///
/// ```
/// use tidewire_influxql::calendar::{Buckets, Length};
///
/// const HOUR: i64 = 3_600_000_000_000;
/// let berlin = jiff::tz::TimeZone::get("Europe/Berlin")?;
/// let shifts = Buckets::new(Length::Nanoseconds(8 * HOUR), 6 * HOUR, Some(berlin));
/// // The night in which summer time ended in 2025.
/// let (start, end) = shifts.around(1_761_436_800_000_000_000);
/// assert_eq!(end - start, 9 * HOUR);
/// # Ok::<(), jiff::Error>(())
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Buckets {
    length: Length,
    origin: i64,
    zone: Option<TimeZone>,
}

impl Buckets {
    /// One of the buckets begins at the local time `origin`. Without a zone, that is UTC.
    pub fn new(length: Length, origin: i64, zone: Option<TimeZone>) -> Self {
        // UTC has no clock changes, so it takes the fast path without a zone.
        let zone = zone.filter(|zone| *zone != TimeZone::UTC);

        Self { length, origin, zone }
    }

    /// The bucket that contains a time: its inclusive start and exclusive end. Both saturate at the
    /// limits of `i64`.
    #[inline]
    pub fn around(&self, time: i64) -> (i64, i64) {
        match &self.zone {
            None => self.around_local(time),
            Some(zone) => self.around_in(zone, time),
        }
    }

    fn around_in(&self, zone: &TimeZone, time: i64) -> (i64, i64) {
        let local_bucket = self.around_local(to_local(zone, time).min(i64::MAX - 1));
        if let Length::Nanoseconds(length @ ..=MAX_FIXED_LENGTH) = self.length {
            return fixed_length_bucket(zone, time, local_bucket, length);
        }

        let (local_start, mut local_end) = local_bucket;
        let mut start = to_utc(zone, local_start);
        let mut end = to_utc(zone, local_end);
        // A bucket that begins in a repeated hour has also the second pass through all of that
        // hour. So `time` can belong to a later bucket than its local time suggests.
        while end <= time && local_end < i64::MAX {
            local_end = self.around_local(local_end).1;
            start = end;
            end = to_utc(zone, local_end);
        }
        (start, end)
    }

    /// The bucket that contains a local time, with its bounds in local time.
    #[inline]
    fn around_local(&self, time: i64) -> (i64, i64) {
        match self.length {
            Length::Nanoseconds(length) => {
                let since_start =
                    (time.rem_euclid(length) - self.origin.rem_euclid(length)).rem_euclid(length);
                (time.saturating_sub(since_start), time.saturating_add(length - since_start))
            }
            Length::Months(length) => self.months_around(length.into(), time),
        }
    }

    fn months_around(&self, length: i64, time: i64) -> (i64, i64) {
        let origin = civil(self.origin);
        let elapsed_months = month_number(civil(time)) - month_number(origin);
        let mut months = elapsed_months.div_euclid(length) * length;
        // The origin may lie later in its month than `time` does in its own.
        if add_months(origin, months) > time {
            months -= length;
        }
        (add_months(origin, months), add_months(origin, months + length))
    }
}

/// Converts the local bounds of the short bucket around `time` to instants. Both take the
/// zone's offset at `time`, so that the bucket keeps its `length`.
fn fixed_length_bucket(
    zone: &TimeZone,
    time: i64,
    (local_start, local_end): (i64, i64),
    length: i64,
) -> (i64, i64) {
    let offset = to_local(zone, time) - time;
    let to_instant =
        |local: i64| if is_limit(local) { local } else { local.saturating_sub(offset) };
    let mut start = to_instant(local_start);
    let mut end = to_instant(local_end);

    // A clock change that is no multiple of the length ends a bucket, because the later
    // ones are aligned differently.
    let is_misaligned = |bound| (offset_at(zone, bound) - offset_at(zone, time)) % length != 0;
    if is_misaligned(start)
        && let Some(change) = clock_change_at_or_before(zone, time)
    {
        start = change;
    }
    if is_misaligned(end)
        && let Some(change) = clock_change_after(zone, time)
    {
        end = change;
    }
    (start, end)
}

fn clock_change_at_or_before(zone: &TimeZone, time: i64) -> Option<i64> {
    let just_after = timestamp(time).checked_add(jiff::SignedDuration::from_nanos(1)).ok()?;
    let change = zone.preceding(just_after).next()?;
    Some(nanoseconds(change.timestamp()))
}

fn clock_change_after(zone: &TimeZone, time: i64) -> Option<i64> {
    let change = zone.following(timestamp(time)).next()?;
    Some(nanoseconds(change.timestamp()))
}

/// How many nanoseconds the zone's clocks are ahead of UTC at an instant.
fn offset_at(zone: &TimeZone, time: i64) -> i64 {
    i64::from(zone.to_offset(timestamp(time)).seconds()) * SECOND
}

/// Numbers the months consecutively across years.
fn month_number(date: DateTime) -> i64 {
    i64::from(date.year()) * 12 + i64::from(date.month())
}

/// The local time some months after `origin`. It saturates at the limits of `i64`.
fn add_months(origin: DateTime, months: i64) -> i64 {
    let date = Span::new().try_months(months).and_then(|span| origin.checked_add(span));
    match date.and_then(|date| Offset::UTC.to_timestamp(date)) {
        Ok(time) => nanoseconds(time),
        Err(_) if months < 0 => i64::MIN,
        Err(_) => i64::MAX,
    }
}

/// The local time at an instant.
pub fn to_local(zone: &TimeZone, time: i64) -> i64 {
    time.saturating_add(offset_at(zone, time))
}

/// The first instant at which the clocks show a local time, or skip it.
pub fn to_utc(zone: &TimeZone, local: i64) -> i64 {
    if is_limit(local) {
        return local;
    }
    let instant_with = |offset: Offset| local.saturating_sub(i64::from(offset.seconds()) * SECOND);
    match zone.to_ambiguous_timestamp(civil(local)).offset() {
        AmbiguousOffset::Unambiguous { offset } | AmbiguousOffset::Fold { before: offset, .. } => {
            instant_with(offset)
        }
        AmbiguousOffset::Gap { before, after } => {
            // The clocks skip this time. With the later offset, it falls shortly before the change.
            clock_change_after(zone, instant_with(after)).unwrap_or(instant_with(before))
        }
    }
}

/// Whether a bound has saturated.
fn is_limit(time: i64) -> bool {
    time == i64::MIN || time == i64::MAX
}

fn timestamp(time: i64) -> Timestamp {
    // Every `i64` is a valid timestamp.
    Timestamp::from_nanosecond(time.into()).unwrap_or_default()
}

fn civil(local: i64) -> DateTime {
    Offset::UTC.to_datetime(timestamp(local))
}

fn nanoseconds(time: Timestamp) -> i64 {
    time.as_nanosecond().clamp(i64::MIN.into(), i64::MAX.into()) as i64
}

#[cfg(test)]
mod tests {
    use super::*;

    const MINUTE: i64 = 60 * SECOND;

    fn time(text: &str) -> i64 {
        nanoseconds(text.parse().unwrap())
    }

    #[test]
    fn buckets_cover_all_time_once() {
        let minutes = [7, 30, 45, 60, 90, 120, 480, 1440, 10_080];
        let lengths = minutes.map(|it| Length::Nanoseconds(it * MINUTE));
        for zone in
            ["UTC", "Europe/Berlin", "America/Santiago", "Australia/Lord_Howe", "Asia/Kathmandu"]
        {
            for length in lengths.into_iter().chain([Length::Months(1), Length::Months(3)]) {
                for origin in [0, 150 * MINUTE, time("2000-01-31T06:00:00Z")] {
                    let buckets = Buckets::new(length, origin, Some(TimeZone::get(zone).unwrap()));
                    for day in ["03-29", "04-05", "09-06", "10-04", "10-25"] {
                        let from = time(&format!("2025-{day}T00:00:00Z"));
                        let mut before = buckets.around(from);
                        for at in (1..600).map(|step| from + step * 5 * MINUTE) {
                            let (start, end) = buckets.around(at);
                            let is_next = start == before.1 || buckets.around(before.1).1 == start;
                            assert!(start <= at && at < end, "{zone} {length:?} {origin} {at}");
                            assert!(
                                before == (start, end) || is_next,
                                "{zone} {length:?} {origin} {at}"
                            );
                            assert_eq!(buckets.around(start), (start, end));
                            assert_eq!(buckets.around(end - 1), (start, end));
                            before = (start, end);
                        }
                    }
                    for at in [i64::MIN, i64::MAX - 1] {
                        let (start, end) = buckets.around(at);
                        assert!(start <= at && at < end, "{zone} {length:?} {origin} {at}");
                    }
                }
            }
        }
    }

    #[test]
    fn buckets_begin_by_the_wall_clock() {
        let hours = |count: i64| Length::Nanoseconds(count * 60 * MINUTE);
        for (length, origin, at, start, end) in [
            (hours(24), 0, "03-30T12:00", "03-29T23:00", "03-30T22:00"),
            (hours(8), 360, "03-30T02:00", "03-29T21:00", "03-30T04:00"),
            (hours(8), 360, "10-26T04:30", "10-25T20:00", "10-26T05:00"),
            (hours(1), 0, "10-26T01:30", "10-26T01:00", "10-26T02:00"),
            (hours(1), 30, "03-30T00:45", "03-30T00:30", "03-30T01:30"),
            (hours(1), 30, "10-26T01:15", "10-26T00:30", "10-26T01:30"),
            // 02:30 is skipped in March and repeated in October.
            (hours(24), 150, "03-30T01:00", "03-30T01:00", "03-31T00:30"),
            (hours(24), 150, "10-26T01:10", "10-26T00:30", "10-27T01:30"),
            (Length::Months(1), 0, "10-31T22:59", "09-30T22:00", "10-31T23:00"),
        ] {
            let berlin = TimeZone::get("Europe/Berlin").unwrap();
            let utc = |text| time(&format!("2025-{text}:00Z"));
            let buckets = Buckets::new(length, origin * MINUTE, Some(berlin));
            assert_eq!(buckets.around(utc(at)), (utc(start), utc(end)), "{length:?} {origin} {at}");
        }
    }
}
