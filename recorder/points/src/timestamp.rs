//! A fast parser for ISO 8601 timestamps: `2026-05-01T12:00:00.25Z`, `2026-05-01 14:00:00+02:00`.

use jiff::civil::Date;

const SECOND: i64 = 1_000_000_000;

/// Caches the date, since most timestamps are of the same day as the previous one.
#[derive(Debug)]
pub struct Clock {
    /// A date as text, and its start in seconds since the Unix epoch.
    day: ([u8; 10], i64),
}

impl Default for Clock {
    fn default() -> Self {
        Self { day: (*b"1970-01-01", 0) }
    }
}

impl Clock {
    /// Nanoseconds since the Unix epoch, and whether the text has a zone; without one it is read as UTC. `None` if the
    /// text is not a timestamp in this format.
    pub fn read(&mut self, text: &[u8]) -> Option<(i64, bool)> {
        let (day, time) = text.split_first_chunk::<10>()?;
        let begin = self.begin(day)?;
        let Some(([b'T' | b't' | b' ', hour @ .., b':', m1, m2], rest)) =
            time.split_first_chunk::<6>()
        else {
            return time.is_empty().then_some((begin.checked_mul(SECOND)?, false));
        };
        let (second, rest) = match rest {
            [b':', s1, s2, rest @ ..] => (two([*s1, *s2], 59)?, rest),
            _ => (0, rest),
        };
        let seconds = begin + 3600 * two(*hour, 23)? + 60 * two([*m1, *m2], 59)? + second;
        let (nanoseconds, zone) = match rest {
            [b'.', rest @ ..] => {
                let len = rest.iter().position(|byte| !byte.is_ascii_digit());
                let (digits, zone) = rest.split_at(len.unwrap_or(rest.len()));
                if !matches!(digits.len(), 1..=9) {
                    return None;
                }
                let number = digits.iter().fold(0, |all, digit| 10 * all + i64::from(digit - b'0'));
                (number * 10i64.pow(9 - digits.len() as u32), zone)
            }
            zone => (0, zone),
        };
        let offset = match zone {
            [] | [b'Z' | b'z'] => 0,
            [sign @ (b'+' | b'-'), h1, h2, b':', m1, m2] => {
                let seconds = 3600 * two([*h1, *h2], 23)? + 60 * two([*m1, *m2], 59)?;
                if *sign == b'-' { -seconds } else { seconds }
            }
            _ => return None,
        };
        let time = (seconds - offset).checked_mul(SECOND)?.checked_add(nanoseconds)?;
        Some((time, !zone.is_empty()))
    }

    /// The start of a day, in seconds since the Unix epoch.
    #[inline]
    fn begin(&mut self, day: &[u8; 10]) -> Option<i64> {
        if self.day.0 != *day {
            let text = std::str::from_utf8(day).ok()?;
            let is_usual = day[0].is_ascii_digit() && day[4] == b'-' && day[7] == b'-';
            let date: Date = text.parse().ok().filter(|_| is_usual)?;
            let since = date.duration_since(Date::constant(1970, 1, 1));
            self.day = (*day, since.as_secs());
        }
        Some(self.day.1)
    }
}

/// Parses two digits.
#[inline]
fn two([tens, ones]: [u8; 2], max: i64) -> Option<i64> {
    let (tens, ones) = (tens.wrapping_sub(b'0'), ones.wrapping_sub(b'0'));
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
