//! `fixed<digits, scale>` in generated code.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use tidewire_text::Decimal;

use super::CdrType;
use super::big_array::Element;
use crate::cdr::{CdrError, Reader, Writer};
use crate::fixed::FixedType;

/// An exact decimal of `DIGITS` digits, `SCALE` of them after the point. serde has it as a string.
///
/// ```
/// use tidewire_idl::Fixed;
///
/// let price: Fixed<6, 2> = "12.5".parse()?;
/// assert_eq!((price.units(), price.to_string()), (1250, "12.50".to_owned()));
/// assert!("12.505".parse::<Fixed<6, 2>>().is_err() && Fixed::<6, 2>::from_units(1_000_000).is_none());
/// # Ok::<(), tidewire_idl::CdrError>(())
/// ```
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Fixed<const DIGITS: u8, const SCALE: u8>(i128);

impl<const DIGITS: u8, const SCALE: u8> Fixed<DIGITS, SCALE> {
    const TYPE: FixedType =
        FixedType::new(DIGITS, SCALE).expect("1 to 31 digits, the scale among them");

    /// The number `units` × 10^-`SCALE`. `None` if it has too many digits.
    pub const fn from_units(units: i128) -> Option<Self> {
        let number = Decimal { units, scale: SCALE };
        if number.fits(Self::TYPE.digits()) { Some(Self(units)) } else { None }
    }

    /// The digits as an integer.
    pub const fn units(self) -> i128 {
        self.0
    }

    /// The nearest `f64`.
    pub fn to_f64(self) -> f64 {
        Decimal::from(self).to_f64()
    }
}

impl<const DIGITS: u8, const SCALE: u8> From<Fixed<DIGITS, SCALE>> for Decimal {
    fn from(number: Fixed<DIGITS, SCALE>) -> Self {
        Self { units: number.0, scale: SCALE }
    }
}

impl<const DIGITS: u8, const SCALE: u8> FromStr for Fixed<DIGITS, SCALE> {
    type Err = CdrError;

    fn from_str(text: &str) -> Result<Self, CdrError> {
        Self::TYPE.parse(text).map(|number| Self(number.units))
    }
}

impl<const DIGITS: u8, const SCALE: u8> fmt::Display for Fixed<DIGITS, SCALE> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&Decimal::from(*self), f)
    }
}

impl<const DIGITS: u8, const SCALE: u8> fmt::Debug for Fixed<DIGITS, SCALE> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl<const DIGITS: u8, const SCALE: u8> CdrType for Fixed<DIGITS, SCALE> {
    const MIN_SIZE: usize = Self::TYPE.size();

    fn write(&self, writer: &mut Writer<'_>) {
        Self::TYPE.write(self.0, writer);
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, CdrError> {
        Self::TYPE.read(reader).map(|number| Self(number.units))
    }
}

impl<const DIGITS: u8, const SCALE: u8> Serialize for Fixed<DIGITS, SCALE> {
    fn serialize<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        s.collect_str(self)
    }
}

impl<'de, const DIGITS: u8, const SCALE: u8> Deserialize<'de> for Fixed<DIGITS, SCALE> {
    fn deserialize<D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        String::deserialize(d)?.parse().map_err(serde::de::Error::custom)
    }
}

impl<const DIGITS: u8, const SCALE: u8> Element for Fixed<DIGITS, SCALE> {
    fn save<S: Serializer>(&self, s: S) -> Result<S::Ok, S::Error> {
        self.serialize(s)
    }

    fn load<'de, D: Deserializer<'de>>(d: D) -> Result<Self, D::Error> {
        Self::deserialize(d)
    }
}
