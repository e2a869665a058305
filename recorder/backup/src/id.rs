//! The ids of backups, such as `20261226T183000.123Z`. They are times in UTC, and sort in the order
//! in which the backups began.

use jiff::civil::DateTime;
use jiff::tz::Offset;
use jiff::{SignedDuration, Timestamp};

/// An id that sorts after all `earlier` ones. It is the time `now`, unless one of them has that
/// time or a later one. Then the clock is or was wrong, and the id is up to a second after the
/// latest.
pub fn after(earlier: &[String], now: Timestamp) -> String {
    let latest = earlier.iter().filter_map(|id| time_of(id)).max();
    // The step varies, so that backups that run at the same time get different names.
    let step = SignedDuration::from_millis(1 + i64::from(now.subsec_millisecond()));
    let begun = match latest {
        Some(latest) if latest.as_millisecond() >= now.as_millisecond() => {
            latest.checked_add(step).unwrap_or(now)
        }
        _ => now,
    };
    begun.strftime("%Y%m%dT%H%M%S%.3fZ").to_string()
}

/// The time in an id, or `None` if the text is no id.
pub fn time_of(id: &str) -> Option<Timestamp> {
    let clock: DateTime = id.strip_suffix('Z')?.parse().ok()?;
    Offset::UTC.to_timestamp(clock).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_the_time_unless_that_would_sort_before_an_earlier_backup() {
        let now: Timestamp = "2026-12-26T18:30:00.123456Z".parse().unwrap();
        let next = |earlier: &str| after(&["notes".to_owned(), earlier.to_owned()], now);
        assert_eq!(next("20261226T183000.122Z"), "20261226T183000.123Z");
        assert_eq!(next("20261226T183000.123Z"), "20261226T183000.247Z");
        assert_eq!(next("20271231T235959.999Z"), "20280101T000000.123Z");
    }
}
