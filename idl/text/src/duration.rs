//! Durations: parsing them from options, files and queries, converting them to the nanoseconds of
//! timestamps, and the delays between retries.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

// These are in nanoseconds.
const SECOND: u64 = 1_000_000_000;
const DAY: u64 = 86_400 * SECOND;

/// Parses a number and a unit: `5ns`, `10us`, `250ms`, `1.5s`, `2m`, `1h`, `30d`, `2w`, `1y` (365
/// days).
///
/// ```
/// use std::time::Duration;
/// use tidewire_text::duration::parse_duration;
///
/// assert_eq!(parse_duration("1.5s"), Some(Duration::from_millis(1500)));
/// assert_eq!(parse_duration("5"), None);
/// ```
pub fn parse_duration(text: &str) -> Option<Duration> {
    let text = text.trim();
    let (number, unit) = text.split_at(text.find(char::is_alphabetic)?);
    let unit_nanos = match unit {
        "ns" => 1,
        "us" | "µs" => 1_000,
        "ms" => 1_000_000,
        "s" => SECOND,
        "m" | "min" => 60 * SECOND,
        "h" => 3_600 * SECOND,
        "d" => DAY,
        "w" => 7 * DAY,
        "y" => 365 * DAY,
        _ => return None,
    };

    // An integer does not go through a float, which would round a long one.
    let number = number.trim();
    let nanos = match number.parse::<u64>() {
        Ok(integer) => u128::from(integer) * u128::from(unit_nanos),
        Err(_) => {
            let number = number.parse().ok().filter(|number: &f64| *number >= 0.0)?;
            (number * unit_nanos as f64).round() as u128
        }
    };
    (nanos <= Duration::MAX.as_nanos()).then(|| Duration::from_nanos_u128(nanos))
}

/// Adds up the terms of a duration in a query language, such as `1h30m`. The units differ between
/// languages, so `add` gets the sum so far, a count and its unit, and may refuse them.
pub fn sum_terms<T: Default>(text: &str, add: impl Fn(T, i64, &str) -> Option<T>) -> Option<T> {
    if text.is_empty() {
        return None;
    }
    let mut rest = text;
    let mut sum = T::default();
    while !rest.is_empty() {
        let count_end = rest.find(|c: char| !c.is_ascii_digit())?;
        let count: i64 = rest[..count_end].parse().ok()?;
        rest = &rest[count_end..];

        let unit_end = rest.find(|c: char| c.is_ascii_digit()).unwrap_or(rest.len());
        sum = add(sum, count, &rest[..unit_end])?;
        rest = &rest[unit_end..];
    }
    Some(sum)
}

/// A duration in the unit of timestamps. It saturates at 292 years.
#[inline]
pub fn saturating_nanos(duration: Duration) -> i64 {
    i64::try_from(duration.as_nanos()).unwrap_or(i64::MAX)
}

/// The system clock in ns since the Unix epoch; 0 before it.
pub fn system_time_ns() -> i64 {
    saturating_nanos(SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default())
}

/// Exponential backoff: the delay doubles with each retry, up to a maximum.
///
/// ```
/// use std::time::Duration;
/// use tidewire_text::duration::Backoff;
///
/// let backoff = Backoff { initial: Duration::from_secs(1), max: Duration::from_secs(5) };
/// assert_eq!([0, 1, 2, 3, u32::MAX].map(|retry| backoff.delay(retry).as_secs()), [1, 2, 4, 5, 5]);
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    /// The delay before the first retry.
    pub initial: Duration,
    /// The longest delay.
    pub max: Duration,
}

impl Backoff {
    /// The delay before retry number `retry`, counted from 0.
    pub fn delay(&self, retry: u32) -> Duration {
        let factor = 1u32.checked_shl(retry).unwrap_or(u32::MAX);
        self.initial.saturating_mul(factor).min(self.max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_are_exact_and_fractions_are_rounded() {
        for (text, nanos) in [
            ("18446744073709551614ns", u128::from(u64::MAX - 1)),
            ("10 µs", 10_000),
            ("0.1s", 100_000_000),
            (" 1.5min ", 90 * u128::from(SECOND)),
            ("2w", 14 * u128::from(DAY)),
            ("1000y", 365_000 * u128::from(DAY)),
        ] {
            assert_eq!(parse_duration(text).map(|parsed| parsed.as_nanos()), Some(nanos), "{text}");
        }
        for wrong in ["", "s", "10", "-1s", "1e3s", "infs", "1 parsec", "1h30m", "999999999999y"] {
            assert_eq!(parse_duration(wrong), None, "{wrong}");
        }
    }
}
