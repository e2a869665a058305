//! Exact decimal numbers, for values such as prices that a double would round.
//!
//! ```
//! use tidewire_text::Decimal;
//!
//! let price = Decimal::parse("-1234.50").expect("a number");
//! assert_eq!((price.units, price.scale), (-123_450, 2));
//! assert_eq!(price.with_scale(4).expect("it fits").to_string(), "-1234.5000");
//! assert_eq!(price.with_scale(0), None, "nothing is rounded");
//! ```

use std::fmt;

/// The number `units` × 10^-`scale`. Equality compares both, so 1.5 differs from 1.50.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Decimal {
    /// The digits as an integer.
    pub units: i128,
    /// How many of them follow the decimal point.
    pub scale: u8,
}

impl Decimal {
    /// The most digits, and the largest scale: those of Arrow's `Decimal128`.
    pub const MAX_DIGITS: u8 = 38;

    /// Reads `-12.50`, `.5` or `1.25e3`, and keeps trailing zeros. `None` if it is no number or has
    /// too many digits.
    pub fn parse(text: &str) -> Option<Self> {
        let (number, exponent) = match text.split_once(['e', 'E']) {
            Some((number, exponent)) => (number, exponent.parse::<i16>().ok()?),
            None => (text, 0),
        };
        let digits = number.strip_prefix(['-', '+']).unwrap_or(number);
        let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
        if whole.is_empty() && fraction.is_empty() {
            return None;
        }

        let mut units = 0i128;
        for byte in whole.bytes().chain(fraction.bytes()) {
            let digit = char::from(byte).to_digit(10)?;
            units = units.checked_mul(10)?.checked_add(digit.into())?;
        }

        let scale = i32::try_from(fraction.len()).ok()?.checked_sub(exponent.into())?;
        // A scale cannot be negative, so `1e3` is stored as 1000.
        if scale < 0 {
            units = units.checked_mul(10i128.checked_pow(scale.unsigned_abs())?)?;
        }
        let units = if number.starts_with('-') { -units } else { units };
        Self::checked(units, u8::try_from(scale.max(0)).ok()?)
    }

    /// The number, unless its digits or its scale exceed [`Self::MAX_DIGITS`].
    fn checked(units: i128, scale: u8) -> Option<Self> {
        let decimal = Self { units, scale };
        (decimal.fits(Self::MAX_DIGITS) && scale <= Self::MAX_DIGITS).then_some(decimal)
    }

    /// The same number with another scale. `None` if that would round it, or take too many digits.
    pub fn with_scale(self, scale: u8) -> Option<Self> {
        let factor = 10i128.checked_pow(scale.abs_diff(self.scale).into())?;
        if scale >= self.scale {
            Self::checked(self.units.checked_mul(factor)?, scale)
        } else if self.units % factor == 0 {
            Self::checked(self.units / factor, scale)
        } else {
            None
        }
    }

    /// The shortest decimal that reads back as this float.
    pub fn from_f64(number: f64) -> Option<Self> {
        Self::parse(&format!("{number:e}"))
    }

    /// The nearest number with a scale; a tie is rounded away from zero. `None` if it takes too
    /// many digits.
    pub fn rounded(self, scale: u8) -> Option<Self> {
        if scale >= self.scale {
            return self.with_scale(scale);
        }
        let divisor = 10i128.checked_pow((self.scale - scale).into())?;
        let remainder = self.units % divisor;
        // This is 0 below half the divisor. From there on it is 1, with the sign of the number.
        let carry = remainder / (divisor / 2);
        Some(Self { units: self.units / divisor + carry, scale })
    }

    /// The same number without zeros at the end of its fraction.
    pub fn trimmed(mut self) -> Self {
        while self.scale > 0 && self.units % 10 == 0 {
            self.units /= 10;
            self.scale -= 1;
        }
        self
    }

    /// The precision that SQL needs for this number, which is never less than its scale.
    pub fn digits(self) -> u8 {
        let significant = self.units.unsigned_abs().checked_ilog10().map_or(0, |log| log + 1);
        (significant as u8).max(self.scale)
    }

    /// Whether `units` has at most this many digits.
    pub const fn fits(self, digits: u8) -> bool {
        match 10u128.checked_pow(digits as u32) {
            Some(limit) => self.units.unsigned_abs() < limit,
            None => true,
        }
    }

    /// The nearest `f64`.
    pub fn to_f64(self) -> f64 {
        /// The largest power of ten that fits a `u64`. A double keeps it exactly.
        const MAX_EXACT_SCALE: u8 = 19;
        // Both operands are exact, so the quotient is rounded once.
        if self.units.unsigned_abs() < 1 << f64::MANTISSA_DIGITS && self.scale <= MAX_EXACT_SCALE {
            return self.units as i64 as f64 / 10u64.pow(self.scale.into()) as f64;
        }
        self.to_string().parse().unwrap_or(f64::NAN)
    }
}

impl fmt::Display for Decimal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scale = usize::from(self.scale);
        // The padding leaves at least one digit before the point.
        let mut text = format!("{:0width$}", self.units.unsigned_abs(), width = scale + 1);
        if scale > 0 {
            text.insert(text.len() - scale, '.');
        }
        f.pad_integral(self.units >= 0, "", &text)
    }
}

#[cfg(test)]
mod tests {
    use super::Decimal;

    #[test]
    fn ties_are_rounded_away_from_zero() {
        let rounded = |text| Decimal::parse(text).unwrap().rounded(1).unwrap().to_string();
        assert_eq!(["0.25", "-0.25", "0.249", "2"].map(rounded), ["0.3", "-0.3", "0.2", "2.0"]);
    }

    #[test]
    fn numbers_keep_their_digits() {
        let most = "9".repeat(38);
        for (text, shown) in [
            ("-0.050", "-0.050"),
            ("+.5", "0.5"),
            ("7.", "7"),
            ("-0", "0"),
            ("1.25E+3", "1250"),
            ("125e-4", "0.0125"),
            (&most, &most),
        ] {
            let decimal = Decimal::parse(text).unwrap();
            assert_eq!(decimal.to_string(), shown);
            assert_eq!(decimal.to_f64(), text.parse::<f64>().unwrap());
        }
        for text in ["", ".", "-", "1,5", "1.2.3", "--1", "1e", "NaN", " 1", "1e38", "1e-39", "٣"]
        {
            assert_eq!(Decimal::parse(text), None, "{text}");
        }
    }
}
