//! A time that is written as a number, before its unit is known.
//!
//! It is kept in fixed point, because a double would round `1650000000.123456789`.

use crate::epoch::{self, SECOND};
use crate::number::{self, all_digits};

/// Every 64-bit integer fits this many digits, and a count of seconds stays far from overflowing
/// an `i128` of nanoseconds.
const MAX_DIGITS: usize = 20;
const MAX_MAGNITUDE: f64 = 1e20;

/// Further decimal places are cut off.
const PLACES: usize = 9;

/// A number of units of time, exact where it has no exponent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Count {
    pub whole: i128,
    /// The fraction has the same sign as the number.
    billionths: i64,
}

impl Count {
    /// Parses a number with this `decimal` sign.
    pub fn parse(cell: &str, decimal: char) -> Option<Self> {
        let cell = cell.trim();
        if let Ok(whole) = cell.parse::<i64>() {
            return Some(Self { whole: whole.into(), billionths: 0 });
        }
        if let Some(count) = Self::parse_digits(cell, decimal) {
            return Some(count);
        }

        // Exponents and separators of thousands take the way through a double.
        let value = number::value(cell, decimal).filter(|value| value.abs() < MAX_MAGNITUDE)?;
        Some(Self { whole: value.trunc() as i128, billionths: (value.fract() * 1e9) as i64 })
    }

    /// Parses a number with either decimal sign.
    pub fn parse_any(cell: &str) -> Option<Self> {
        Self::parse(cell, '.').or_else(|| Self::parse(cell, ','))
    }

    /// Parses `-12.5` and the like exactly.
    fn parse_digits(cell: &str, decimal: char) -> Option<Self> {
        let (sign, unsigned) = match cell.strip_prefix('-') {
            Some(unsigned) => (-1, unsigned),
            None => (1, cell),
        };
        let (whole, fraction) = unsigned.split_once(decimal).unwrap_or((unsigned, ""));
        let is_digits = |text: &str| text.len() <= MAX_DIGITS && all_digits(text);
        if whole.len() + fraction.len() == 0 || !is_digits(whole) || !is_digits(fraction) {
            return None;
        }

        let whole: i128 = if whole.is_empty() { 0 } else { whole.parse().ok()? };
        let fraction = &fraction[..fraction.len().min(PLACES)];
        let scale = 10_i64.pow((PLACES - fraction.len()) as u32);
        let billionths = fraction.parse::<i64>().unwrap_or(0) * scale;
        Some(Self { whole: i128::from(sign) * whole, billionths: sign * billionths })
    }

    pub fn has_fraction(self) -> bool {
        self.billionths % SECOND != 0
    }

    /// The time if this counts `unit` nanoseconds. A unit above a second could overflow.
    pub fn nanoseconds(self, unit: i64) -> i128 {
        self.whole * i128::from(unit) + i128::from(self.billionths * unit / SECOND)
    }

    /// The unit, in nanoseconds, in which this is a plausible time since 1970.
    pub fn plausible_unit(self) -> Option<i64> {
        epoch::unit_of(i64::try_from(self.whole).ok()?)
    }
}
