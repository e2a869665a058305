//! Spans of time as DDS counts them: whole nanoseconds, or infinite.
//!
//! ```
//! use tidewire_qos::Duration;
//! assert_eq!(Duration::from_millis(1_500).to_string(), "1500ms");
//! assert_eq!("infinite".parse(), Ok(Duration::INFINITE));
//! assert!(Duration::from_secs(3600) < Duration::INFINITE);
//! assert_eq!(Duration::INFINITE.to_std(), None);
//! ```

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tidewire_text::duration::parse_duration;

/// `Duration_t` (DDS 1.4, 2.3.2). It is never negative here, since every policy that carries one
/// forbids that.
///
/// Durations are ordered by length, with [`Duration::INFINITE`] last. They are printed, parsed and
/// stored in JSON exactly, as `"250ms"`, `"10s"`, `"7ns"` or `"infinite"`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct Duration(u64);

pub(crate) const NANOS_PER_SECOND: u64 = 1_000_000_000;

impl Duration {
    pub const ZERO: Self = Self(0);
    /// `DURATION_INFINITE`.
    pub const INFINITE: Self = Self(u64::MAX);
    /// The longest finite duration.
    pub const MAX: Self = Self(u64::MAX - 1);

    /// The result is always finite: this and the coarser units saturate at [`Duration::MAX`].
    pub const fn from_nanos(nanos: u64) -> Self {
        if nanos == Self::INFINITE.0 { Self::MAX } else { Self(nanos) }
    }

    pub const fn from_micros(micros: u64) -> Self {
        Self::from_nanos(micros.saturating_mul(1_000))
    }

    pub const fn from_millis(millis: u64) -> Self {
        Self::from_nanos(millis.saturating_mul(1_000_000))
    }

    pub const fn from_secs(secs: u64) -> Self {
        Self::from_nanos(secs.saturating_mul(NANOS_PER_SECOND))
    }

    /// The two halves of `Duration_t`: `sec` and `nanosec`. The standard's infinite pair
    /// (`0x7fffffff`, `0xffffffff` or `0x7fffffff`) becomes [`Duration::INFINITE`]; negative
    /// seconds become zero.
    pub fn from_parts(sec: i32, nanosec: u32) -> Self {
        if sec == i32::MAX && nanosec >= i32::MAX as u32 {
            return Self::INFINITE;
        }
        match u64::try_from(sec) {
            Ok(sec) => Self::from_nanos(sec * NANOS_PER_SECOND + u64::from(nanosec)),
            Err(_) => Self::ZERO,
        }
    }

    /// `sec` and `nanosec` as `Duration_t` carries them. Past 68 years, they say infinite.
    pub fn to_parts(self) -> (i32, u32) {
        match i32::try_from(self.0 / NANOS_PER_SECOND) {
            Ok(sec) if self != Self::INFINITE => (sec, (self.0 % NANOS_PER_SECOND) as u32),
            _ => (i32::MAX, u32::MAX),
        }
    }

    pub const fn is_infinite(self) -> bool {
        self.0 == u64::MAX
    }

    pub const fn is_zero(self) -> bool {
        self.0 == 0
    }

    /// Nanoseconds, `None` if infinite.
    pub const fn nanos(self) -> Option<u64> {
        if self.is_infinite() { None } else { Some(self.0) }
    }

    /// The standard library's type, `None` if infinite.
    pub const fn to_std(self) -> Option<std::time::Duration> {
        match self.nanos() {
            Some(nanos) => Some(std::time::Duration::from_nanos(nanos)),
            None => None,
        }
    }
}

impl From<std::time::Duration> for Duration {
    fn from(value: std::time::Duration) -> Self {
        u64::try_from(value.as_nanos()).map_or(Self::MAX, Self::from_nanos)
    }
}

impl fmt::Display for Duration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(nanos) = self.nanos() else { return f.pad("infinite") };
        // The largest unit that loses nothing is taken.
        for (unit_nanos, unit) in [(NANOS_PER_SECOND, "s"), (1_000_000, "ms"), (1_000, "us")] {
            if nanos.is_multiple_of(unit_nanos) {
                return f.pad(&format!("{}{unit}", nanos / unit_nanos));
            }
        }
        f.pad(&format!("{nanos}ns"))
    }
}

/// The error of [`Duration::from_str`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "`{0}` is not a duration: write a number and a unit (`250ms`, `1.5s`, `2m`, `1h`) or `infinite`"
)]
pub struct ParseDurationError(pub String);

impl FromStr for Duration {
    type Err = ParseDurationError;

    /// A number and a unit, such as `250ms` or `2w`, or `infinite`/`inf`.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let trimmed = text.trim();
        if matches!(trimmed, "infinite" | "inf" | "INFINITE") {
            return Ok(Self::INFINITE);
        }
        let nanos =
            parse_duration(trimmed).and_then(|parsed| u64::try_from(parsed.as_nanos()).ok());
        nanos.map(Self::from_nanos).ok_or_else(|| ParseDurationError(text.to_owned()))
    }
}

impl Serialize for Duration {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Duration {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prints_exactly_what_it_parses() {
        for nanos in [
            0,
            1,
            999,
            1_000,
            1_500_000,
            2 * NANOS_PER_SECOND,
            90 * NANOS_PER_SECOND + 1,
            u64::MAX - 1,
        ] {
            let duration = Duration::from_nanos(nanos);
            assert_eq!(duration.to_string().parse(), Ok(duration));
        }
        assert_eq!("1.5s".parse(), Ok(Duration::from_millis(1500)));
        assert_eq!("2m".parse(), Ok(Duration::from_secs(120)));
        assert_eq!("2w".parse(), Ok(Duration::from_secs(14 * 86_400)));
        assert!("-1s".parse::<Duration>().is_err());
        assert!("10".parse::<Duration>().is_err());
        assert!("10 parsecs".parse::<Duration>().is_err());
    }

    #[test]
    fn parts_round_trip_and_saturate() {
        assert_eq!(Duration::from_parts(i32::MAX, u32::MAX), Duration::INFINITE);
        assert_eq!(Duration::from_parts(i32::MAX, i32::MAX as u32), Duration::INFINITE);
        assert_eq!(Duration::from_parts(-1, 0), Duration::ZERO);
        assert_eq!(Duration::from_parts(1, 5).to_parts(), (1, 5));
        assert_eq!(Duration::MAX.to_parts(), (i32::MAX, u32::MAX));
    }
}
