//! A fast parser for ISO 8601 timestamps: `2026-05-01T12:00:00.25Z`, `2026-05-01 14:00:00+02:00`.
//!
//! It knows only the common spellings. The JSON and CSV readers fall back on a complete parser for
//! others.

use jiff::civil::Date;

/// One second in nanoseconds.
const SECOND: i64 = 1_000_000_000;

const DATE_BYTES: usize = "YYYY-MM-DD".len();

/// Parses timestamps. It caches the date, since most are of the same day as the previous one.
#[derive(Debug)]
pub struct Clock {
    cached_date: [u8; DATE_BYTES],
    /// The start of `cached_date`, in seconds since the Unix epoch.
    cached_midnight: i64,
}

impl Default for Clock {
    fn default() -> Self {
        Self { cached_date: *b"1970-01-01", cached_midnight: 0 }
    }
}

impl Clock {
    /// Returns nanoseconds since the Unix epoch, and whether the text has a zone; without one it is
    /// read as UTC. Returns `None` if the text is not a timestamp in this format.
    pub fn read(&mut self, text: &[u8]) -> Option<(i64, bool)> {
        let (date, time_of_day) = text.split_first_chunk()?;
        let midnight = self.midnight(date)?;
        if time_of_day.is_empty() {
            return Some((midnight.checked_mul(SECOND)?, false));
        }

        let (seconds, rest) = split_time_of_day(time_of_day)?;
        let (nanoseconds, zone) = split_fraction(rest)?;
        let utc_seconds = midnight + seconds - zone_offset(zone)?;
        let time = utc_seconds.checked_mul(SECOND)?.checked_add(nanoseconds)?;
        Some((time, !zone.is_empty()))
    }

    /// The start of a day, in seconds since the Unix epoch.
    #[inline]
    fn midnight(&mut self, date: &[u8; DATE_BYTES]) -> Option<i64> {
        if self.cached_date != *date {
            let is_yyyy_mm_dd = date[0].is_ascii_digit() && date[4] == b'-' && date[7] == b'-';
            if !is_yyyy_mm_dd {
                return None;
            }
            let parsed: Date = std::str::from_utf8(date).ok()?.parse().ok()?;
            self.cached_midnight = parsed.duration_since(Date::constant(1970, 1, 1)).as_secs();
            self.cached_date = *date;
        }
        Some(self.cached_midnight)
    }
}

/// Parses `THH:MM` or `THH:MM:SS`. Returns the seconds since midnight and the remaining text.
#[inline]
fn split_time_of_day(text: &[u8]) -> Option<(i64, &[u8])> {
    let [b'T' | b't' | b' ', h1, h2, b':', m1, m2, rest @ ..] = text else { return None };
    let seconds = to_seconds([*h1, *h2], [*m1, *m2])?;
    match rest {
        [b':', s1, s2, rest @ ..] => Some((seconds + two_digits([*s1, *s2], 59)?, rest)),
        _ => Some((seconds, rest)),
    }
}

/// Parses an optional fraction of a second. Returns its nanoseconds and the remaining text.
#[inline]
fn split_fraction(text: &[u8]) -> Option<(i64, &[u8])> {
    let [b'.', after_point @ ..] = text else { return Some((0, text)) };
    let digit_count = after_point.iter().take_while(|byte| byte.is_ascii_digit()).count();
    if !matches!(digit_count, 1..=9) {
        return None;
    }
    let (digits, rest) = after_point.split_at(digit_count);
    let fraction = digits.iter().fold(0, |number, digit| 10 * number + i64::from(digit - b'0'));
    Some((fraction * 10i64.pow(9 - digit_count as u32), rest))
}

/// Parses nothing, `Z` or `±HH:MM` into seconds ahead of UTC.
#[inline]
fn zone_offset(zone: &[u8]) -> Option<i64> {
    match zone {
        [] | [b'Z' | b'z'] => Some(0),
        [sign @ (b'+' | b'-'), h1, h2, b':', m1, m2] => {
            let seconds = to_seconds([*h1, *h2], [*m1, *m2])?;
            Some(if *sign == b'-' { -seconds } else { seconds })
        }
        _ => None,
    }
}

#[inline]
fn to_seconds(hours: [u8; 2], minutes: [u8; 2]) -> Option<i64> {
    Some(3600 * two_digits(hours, 23)? + 60 * two_digits(minutes, 59)?)
}

/// Parses two digits whose value must not exceed `max`.
#[inline]
fn two_digits([tens, ones]: [u8; 2], max: i64) -> Option<i64> {
    let tens = tens.wrapping_sub(b'0');
    let ones = ones.wrapping_sub(b'0');
    let number = 10 * i64::from(tens) + i64::from(ones);
    (tens < 10 && ones < 10 && number <= max).then_some(number)
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use rand::{Rng, SeedableRng, rngs::StdRng};

    use super::*;

    #[test]
    fn times_are_those_of_the_library() {
        let (mut rng, mut clock) = (StdRng::seed_from_u64(3), Clock::default());
        for _ in 0..20_000 {
            let time = Timestamp::from_nanosecond(i128::from(rng.random::<i64>())).unwrap();
            let text = time.to_string();
            let expected = i64::try_from(time.as_nanosecond()).unwrap();
            assert_eq!(clock.read(text.as_bytes()), Some((expected, true)), "{text}");
        }
        for (text, expected) in [
            ("2026-05-01T12:00:00Z", Some((1_777_636_800, true))),
            ("2026-05-01 14:00:00+02:00", Some((1_777_636_800, true))),
            ("2026-05-01 09:30:00-02:30", Some((1_777_636_800, true))),
            ("2026-05-01 12:00:00", Some((1_777_636_800, false))),
            ("2024-02-29 00:00:00", Some((1_709_164_800, false))),
            ("2023-02-29 00:00:00", None),
            ("2026-05-01 24:00:00", None),
            ("2026-05-01 12:60:00", None),
            ("2026-05-01 12:00", Some((1_777_636_800, false))),
            ("2026-05-01T12:00Z", Some((1_777_636_800, true))),
            ("2026-05-01", Some((1_777_593_600, false))),
            ("2026-05-01 ", None),
            ("2026-05-01 12", None),
            ("2026-05-01 12:0", None),
            ("2026-05-01 12:00:00 UTC", None),
            ("2026-05-01T12:00:00.Z", None),
            ("2026/05/01 12:00:00", None),
            ("9999-05-01 12:00:00", None),
            ("noon", None),
        ] {
            let expected = expected.map(|(seconds, zone)| (seconds * SECOND, zone));
            assert_eq!(clock.read(text.as_bytes()), expected, "{text}");
        }
    }
}
