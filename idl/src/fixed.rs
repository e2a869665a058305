//! `fixed<digits, scale>`: exact decimals (OMG IDL 4.2, 7.4.1.4.4.4.3.4).
//!
//! On the wire it is packed decimal (CORBA 3.4, part 2, 9.3.2.8): a half-octet for each digit, the
//! most significant first, and one for the sign, 0xc or 0xd. An even number of digits begins with a
//! zero. It has no alignment and no byte order.
//!
//! A descriptor has it as a final struct of those octets, named `fixed<10,2>`. Code that only moves
//! or compresses samples therefore needs no case for it.
//!
//! ```
//! use tidewire_idl::{Encoding, TypeRegistry, Value, decode, encode};
//!
//! let mut types = TypeRegistry::new();
//! types.add_str("t.idl", "struct Trade { fixed<6,2> price; };")?;
//! let trade = types.get("Trade").expect("just defined");
//! let value = Value::from_json(&trade, &serde_json::json!({ "price": "-1234.5" }))?;
//! let payload = encode(&trade, &value, Encoding::default())?;
//! assert_eq!(payload[4..], [0x01, 0x23, 0x45, 0x0d]);
//! assert_eq!(decode(&trade, &payload)?.to_string(), "price: -1234.50");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

use std::fmt;

use tidewire_text::Decimal;

use crate::cdr::{CdrError, CdrErrorKind, Reader, Writer};
use crate::descriptor::{Definition, Member, Primitive, TypeRef};

const PLUS: u8 = 0xc;
const MINUS: u8 = 0xd;

/// A decimal of up to this many digits survives being a double.
const MAX_FLOAT_DIGITS: usize = f64::DIGITS as usize;

/// An error quotes no more than this of a text that is no number.
const MAX_QUOTED_CHARS: usize = 48;

/// The type `fixed<digits, scale>`. It is displayed as descriptors name it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct FixedType {
    digits: u8,
    scale: u8,
}

impl FixedType {
    /// The most digits that IDL allows.
    pub const MAX_DIGITS: u8 = 31;

    /// `None` unless it has 1 to 31 digits, of which `scale` follow the decimal point.
    pub const fn new(digits: u8, scale: u8) -> Option<Self> {
        match digits {
            1..=Self::MAX_DIGITS if scale <= digits => Some(Self { digits, scale }),
            _ => None,
        }
    }

    /// The type that a name in a descriptor stands for, if it is one of these.
    pub fn named(name: &str) -> Option<Self> {
        let (digits, scale) = name.strip_prefix("fixed<")?.strip_suffix('>')?.split_once(',')?;
        Self::new(digits.parse().ok()?, scale.parse().ok()?)
    }

    /// The total number of digits.
    pub const fn digits(self) -> u8 {
        self.digits
    }

    /// The number of digits after the decimal point.
    pub const fn scale(self) -> u8 {
        self.scale
    }

    /// Bytes on the wire.
    pub const fn size(self) -> usize {
        self.digits as usize / 2 + 1
    }

    pub(crate) fn definition(self) -> Definition {
        let element = Box::new(TypeRef::Primitive(Primitive::Octet));
        let octets = TypeRef::Array { element, dims: vec![self.size() as u32] };
        Definition::structure(vec![Member::new(0, "packed_decimal", octets)])
    }

    /// The number with this type's scale. `None` if it would be rounded, or is too large.
    pub(crate) fn fit(self, number: Decimal) -> Option<Decimal> {
        number.with_scale(self.scale).filter(|number| number.fits(self.digits))
    }

    /// The values of this type, for error messages.
    pub(crate) fn expected(self) -> String {
        let scale = self.scale;
        let whole = self.digits - scale;
        format!("a `{self}`, with at most {whole} digits before the point and {scale} after it")
    }

    /// The value that a text stands for.
    pub(crate) fn parse(self, text: &str) -> Result<Decimal, CdrError> {
        Decimal::parse(text).and_then(|number| self.fit(number)).ok_or_else(|| {
            let found = text.chars().take(MAX_QUOTED_CHARS).collect();
            CdrError::of_value(CdrErrorKind::Mismatch { expected: self.expected(), found })
        })
    }

    /// The shortest decimal of a float. With many digits it may have been rounded already, and is
    /// refused.
    pub(crate) fn of_float(self, number: f64) -> Result<Decimal, CdrError> {
        let text = number.to_string();
        let significant_digits = text.replace(['-', '.'], "").trim_matches('0').len();
        if significant_digits > MAX_FLOAT_DIGITS {
            let expected =
                format!("a string for a `{self}` of more than {MAX_FLOAT_DIGITS} digits");
            let found = format!("the float {number:?}");
            return Err(CdrError::of_value(CdrErrorKind::Mismatch { expected, found }));
        }
        self.parse(&text)
    }

    /// The number in [`size`](Self::size) octets. `None` if they are no packed decimal of this
    /// type.
    pub fn unpack(self, octets: &[u8]) -> Option<Decimal> {
        if octets.len() != self.size() {
            return None;
        }
        let (last, leading) = octets.split_last()?;

        let mut magnitude = 0;
        for octet in leading {
            magnitude = append_digit(magnitude, octet >> 4)?;
            magnitude = append_digit(magnitude, octet & 0xf)?;
        }
        magnitude = append_digit(magnitude, last >> 4)?;

        let units = match last & 0xf {
            PLUS => magnitude,
            MINUS => -magnitude,
            _ => return None,
        };
        let number = Decimal { units, scale: self.scale };
        number.fits(self.digits).then_some(number)
    }

    pub(crate) fn read(self, reader: &mut Reader<'_>) -> Result<Decimal, CdrError> {
        let start = *reader;
        let octets = reader.take(self.size())?;
        self.unpack(octets).ok_or_else(|| {
            let expected = format!("the packed decimal of a `{self}`");
            let found = format!("0x{}", tidewire_text::hex(octets));
            start.error(CdrErrorKind::Mismatch { expected, found })
        })
    }

    /// Writes a number that fits. Its `units` are its digits as an integer, without the point.
    pub(crate) fn write(self, units: i128, writer: &mut Writer<'_>) {
        let mut octets = [0; Self::MAX_DIGITS as usize / 2 + 1];
        let octets = &mut octets[..self.size()];
        let mut rest = units.unsigned_abs();
        let sign = if units < 0 { MINUS } else { PLUS };
        for (index_from_end, octet) in octets.iter_mut().rev().enumerate() {
            let low = if index_from_end == 0 { sign } else { pop_digit(&mut rest) };
            let high = pop_digit(&mut rest);
            *octet = high << 4 | low;
        }
        writer.array_u8(octets);
    }
}

/// `None` for a half-octet that is no decimal digit.
#[inline]
fn append_digit(number: i128, digit: u8) -> Option<i128> {
    (digit < 10).then(|| number * 10 + i128::from(digit))
}

/// Removes a number's last decimal digit, and returns it.
#[inline]
fn pop_digit(number: &mut u128) -> u8 {
    let digit = (*number % 10) as u8;
    *number /= 10;
    digit
}

impl fmt::Display for FixedType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "fixed<{},{}>", self.digits, self.scale)
    }
}
