//! The type of a column of exact decimals.
//!
//! Arrow describes it by precision and scale. [`Digits`] counts both sides of the decimal point
//! instead, so that two types are joined by taking the larger count on each side.

use datafusion::arrow::datatypes::DataType;
use tidewire_idl::FixedType;
use tidewire_text::Decimal;

/// The most digits before and after the decimal point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Digits {
    whole: u8,
    scale: u8,
}

impl From<FixedType> for Digits {
    fn from(fixed: FixedType) -> Self {
        Self { whole: fixed.digits() - fixed.scale(), scale: fixed.scale() }
    }
}

impl Digits {
    /// Enough digits for any integer of 64 bits.
    pub(crate) const INTEGER: Self = Self { whole: 20, scale: 0 };

    /// Returns `None` unless the type is a `Decimal128` with a scale from 0 to its precision.
    pub(crate) fn of(ty: &DataType) -> Option<Self> {
        let DataType::Decimal128(precision, scale) = *ty else { return None };
        let scale = u8::try_from(scale).ok()?;
        Some(Self { whole: precision.checked_sub(scale)?, scale })
    }

    pub(crate) fn data_type(self) -> DataType {
        DataType::Decimal128(self.whole + self.scale, self.scale as i8)
    }

    /// The type that has the values of both, if there is one.
    pub(crate) fn union(self, other: Self) -> Option<Self> {
        let whole = self.whole.max(other.whole);
        let scale = self.scale.max(other.scale);
        (whole + scale <= Decimal::MAX_DIGITS).then_some(Self { whole, scale })
    }

    /// Converts a number to units of the column's last digit. `None` if it does not fit exactly.
    pub(super) fn units(self, number: Decimal) -> Option<i128> {
        let number =
            if number.scale == self.scale { number } else { number.with_scale(self.scale)? };
        number.fits(self.whole + self.scale).then_some(number.units)
    }
}
