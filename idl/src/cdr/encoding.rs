//! The encapsulation header that begins every payload (RTPS 2.5, 10.2; DDS-XTypes 1.3, table 60).
//!
//! Its first two bytes identify the XCDR version, the framing of the topic type and the byte order.
//! The other two are options, whose lowest bits count the bytes of padding after the sample.

use super::error::{CdrError, CdrErrorKind};
use crate::descriptor::Extensibility;

pub(super) const HEADER_BYTES: usize = 4;

// The identifiers for big endian. `PL` is a parameter list, and `D` has a delimiter.
const CDR: u8 = 0x00;
const PL_CDR: u8 = 0x02;
const CDR2: u8 = 0x06;
const D_CDR2: u8 = 0x08;
const PL_CDR2: u8 = 0x0a;
/// This bit of an identifier is set for little endian.
const LITTLE_ENDIAN: u8 = 1;
const PADDING_MASK: u8 = 0b11;

/// The XCDR version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Default)]
pub enum Representation {
    /// XCDR version 1: plain CDR with 8-byte alignment, parameter lists for mutable types.
    #[default]
    Xcdr1,
    /// XCDR version 2: alignment of at most 4, delimiter headers.
    Xcdr2,
}

impl Representation {
    /// A value is aligned to its size, but to no more than this.
    #[inline]
    pub(super) const fn max_alignment(self) -> usize {
        match self {
            Self::Xcdr1 => 8,
            Self::Xcdr2 => 4,
        }
    }
}

/// Byte order of a payload's body.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Default)]
pub enum Endian {
    /// Least significant byte first.
    #[default]
    Little,
    /// Most significant byte first.
    Big,
}

/// How a payload is encoded. The default is what every DDS vendor reads: XCDR1, little endian.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Default)]
pub struct Encoding {
    pub representation: Representation,
    pub endian: Endian,
}

impl Encoding {
    /// XCDR1 little endian: the default.
    pub const XCDR1: Self = Self { representation: Representation::Xcdr1, endian: Endian::Little };
    /// XCDR2 little endian.
    pub const XCDR2: Self = Self { representation: Representation::Xcdr2, endian: Endian::Little };

    /// The same XCDR version, big endian.
    pub const fn big_endian(self) -> Self {
        Self { endian: Endian::Big, ..self }
    }

    /// The 4 bytes before the body: identifier (big endian) and options (zero).
    pub const fn header(self, extensibility: Extensibility) -> [u8; 4] {
        let kind = match (self.representation, extensibility) {
            (Representation::Xcdr1, Extensibility::Mutable) => PL_CDR,
            (Representation::Xcdr1, _) => CDR,
            (Representation::Xcdr2, Extensibility::Final) => CDR2,
            (Representation::Xcdr2, Extensibility::Appendable) => D_CDR2,
            (Representation::Xcdr2, Extensibility::Mutable) => PL_CDR2,
        };
        match self.endian {
            Endian::Little => [0, kind | LITTLE_ENDIAN, 0, 0],
            Endian::Big => [0, kind, 0, 0],
        }
    }

    /// Reads a payload's header: the encoding and how many bytes of padding end the payload.
    pub fn of(payload: &[u8]) -> Result<(Self, usize), CdrError> {
        let Some(header) = payload.first_chunk::<HEADER_BYTES>() else {
            let left = payload.len();
            return Err(CdrError::new(0, CdrErrorKind::TooShort { needed: HEADER_BYTES, left }));
        };

        let representation = match [header[0], header[1] & !LITTLE_ENDIAN] {
            [0, CDR | PL_CDR] => Representation::Xcdr1,
            [0, CDR2 | D_CDR2 | PL_CDR2] => Representation::Xcdr2,
            _ => {
                let id = u16::from_be_bytes([header[0], header[1]]);
                return Err(CdrError::new(0, CdrErrorKind::Encapsulation { id }));
            }
        };
        let endian = if header[1] & LITTLE_ENDIAN != 0 { Endian::Little } else { Endian::Big };
        let padding = usize::from(header[3] & PADDING_MASK);
        Ok((Self { representation, endian }, padding))
    }
}

/// Whether an encapsulation identifier names a parameter list (PL_CDR, PL_CDR2).
#[cfg(test)]
pub(crate) const fn is_parameter_list(id: u8) -> bool {
    matches!(id & !1, 0x02 | 0x0a)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn header_round_trips() {
        for representation in [Representation::Xcdr1, Representation::Xcdr2] {
            for endian in [Endian::Little, Endian::Big] {
                for ext in [Extensibility::Final, Extensibility::Appendable, Extensibility::Mutable]
                {
                    let encoding = Encoding { representation, endian };
                    let header = encoding.header(ext);
                    assert_eq!(Encoding::of(&header).unwrap(), (encoding, 0));
                    assert_eq!(is_parameter_list(header[1]), ext == Extensibility::Mutable);
                }
            }
        }
    }

    #[test]
    fn foreign_encapsulations_are_refused_by_name() {
        let error = Encoding::of(&[0, 4, 0, 0]).unwrap_err();
        assert!(error.to_string().contains("0x0004"), "{error}");
        assert!(Encoding::of(&[0, 1]).is_err());
    }
}
