//! Which times are plausible. Readers of all formats use this where a number may be a time.
//!
//! ```
//! use tidewire_csv::epoch::unit_of;
//!
//! assert_eq!(unit_of(1_767_258_000), Some(1_000_000_000));
//! assert_eq!(unit_of(1_767_258_000_020_000), Some(1_000));
//! // A trade id, and placeholders for "no time".
//! assert_eq!([4_400_000_000, 0, i64::from(i32::MAX), i64::MAX].map(unit_of), [None; 4]);
//! ```

use std::sync::LazyLock;

pub use crate::time::spread::Spread;

// Times and durations in this crate are in nanoseconds.
pub(crate) const SECOND: i64 = 1_000_000_000;
pub(crate) const DAY: i128 = 86_400 * SECOND as i128;
/// The mean Gregorian year.
pub(crate) const YEAR: i128 = 31_556_952 * SECOND as i128;

/// Seconds, milliseconds, microseconds and nanoseconds, in nanoseconds.
pub(crate) const UNITS: [i64; 4] = [SECOND, 1_000_000, 1_000, 1];

/// 3 March 1973. Smaller counts are taken as times since a start.
pub(crate) const EARLIEST: i128 = 100_000_000 * SECOND as i128;

/// The present, but 2026 at least: a device without a clock starts in 1970.
pub(crate) fn now() -> i128 {
    const YEAR_2026: i128 = (2026 - 1970) * YEAR;
    static NOW: LazyLock<i128> =
        LazyLock::new(|| jiff::Timestamp::now().as_nanosecond().max(YEAR_2026));
    *NOW
}

/// The end of the plausible times.
pub(crate) fn latest() -> i128 {
    now() + 20 * YEAR
}

/// Whether a time, in ns since 1970, lies between March 1973 and 20 years from now.
pub fn is_plausible(time_ns: i64) -> bool {
    (EARLIEST..latest()).contains(&i128::from(time_ns))
}

/// The unit, in nanoseconds, in which a count since 1970 is a plausible time. There is at most one.
pub fn unit_of(count: i64) -> Option<i64> {
    if is_sentinel(count.into()) {
        return None;
    }
    UNITS.into_iter().find(|unit| count.checked_mul(*unit).is_some_and(is_plausible))
}

/// Whether a count is a limit of an integer type, which programs write for "no time".
pub(crate) fn is_sentinel(count: i128) -> bool {
    const LIMITS: [i128; 6] = [
        i32::MIN as i128,
        i32::MAX as i128,
        u32::MAX as i128,
        i64::MIN as i128,
        i64::MAX as i128,
        u64::MAX as i128,
    ];
    LIMITS.contains(&count)
}

/// Formats a time for a message, however far away it is.
pub(crate) fn display_time(time_ns: i128) -> String {
    /// This far from 1970 is well within the years that jiff can represent.
    const PRINTABLE: i128 = 7_000 * YEAR;
    if time_ns.abs() < PRINTABLE {
        jiff::Timestamp::from_nanosecond(time_ns).unwrap_or_default().to_string()
    } else {
        format!("the year {}", 1970 + time_ns / YEAR)
    }
}
