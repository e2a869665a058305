//! The headers of *parameters*: the members of a mutable type, each sent with its id and length.
//!
//! ```text
//! XCDR1, short     u16 flags and id    u16 length
//! XCDR1, extended  u16 PID_EXTENDED    u16 8    u32 flags and id    u32 length
//! XCDR2            u32 must-understand (1 bit), length code (3), id (28)    [u32 length]
//! ```
//!
//! An XCDR1 list ends with [`PID_LIST_END`]; an XCDR2 list begins with its length in bytes.

use super::enumerated::{bitmask_bytes, enum_bytes};
use crate::descriptor::{Definition, TypeRef};

/// A member id has 28 bits.
pub(crate) const MEMBER_ID_MASK: u32 = 0x0fff_ffff;
/// The id of a mutable union's discriminator (XTypes 1.3, 7.4.3.5.3).
pub(super) const DISCRIMINATOR_ID: u32 = 0;

// The first 16 bits of an XCDR1 header.
pub(super) const PID_MASK: u16 = 0x3fff;
pub(super) const PID_EXTENDED: u16 = 0x3f01;
pub(super) const PID_LIST_END: u16 = 0x3f02;
pub(super) const PID_MUST_UNDERSTAND: u16 = 0x4000;
/// Marks a parameter that belongs to a vendor's implementation and is no member.
pub(super) const PID_IMPLEMENTATION: u16 = 0x8000;

// The extension of an XCDR1 header: its size, and the flags beside its id.
pub(super) const EXTENSION_BYTES: u16 = 8;
pub(super) const EXTENDED_MUST_UNDERSTAND: u32 = 1 << 30;
pub(super) const EXTENDED_IMPLEMENTATION: u32 = 1 << 31;

// An XCDR2 header.
pub(super) const XCDR2_MUST_UNDERSTAND: u32 = 1 << 31;
pub(super) const LENGTH_CODE_SHIFT: u32 = 28;

// The length codes (XTypes 1.3, 7.4.3.4.2). Codes 0 to 3 stand for 1, 2, 4 and 8 bytes.
/// A length follows the header.
pub(super) const EXPLICIT_LENGTH: u8 = 4;
/// The value's own first word counts the bytes after it.
pub(super) const COUNTS_BYTES: u8 = 5;
/// The value's own first word counts elements of 4 bytes.
pub(super) const COUNTS_4_BYTES: u8 = 6;
/// The value's own first word counts elements of 8 bytes.
const COUNTS_8_BYTES: u8 = 7;

/// The length code of a value of 1, 2, 4 or 8 bytes.
pub(super) const fn length_code_of_size(bytes: usize) -> u8 {
    bytes.trailing_zeros() as u8
}

/// The length code of a mutable type's member under XCDR2, chosen as Cyclone DDS chooses it.
pub(crate) fn length_code<'a>(
    ty: &TypeRef,
    definition_of: &dyn Fn(&str) -> Option<&'a Definition>,
) -> u8 {
    match ty {
        TypeRef::Primitive(primitive) => length_code_of_size(primitive.size()),
        TypeRef::String { .. } | TypeRef::WString { .. } => COUNTS_BYTES,
        TypeRef::Named(name) => match definition_of(name) {
            Some(Definition::Enum { bit_bound, .. }) => length_code_of_size(enum_bytes(*bit_bound)),
            Some(Definition::Bitmask { bit_bound, .. }) => {
                length_code_of_size(bitmask_bytes(*bit_bound))
            }
            _ => EXPLICIT_LENGTH,
        },
        TypeRef::Sequence { element, .. } => match **element {
            TypeRef::Primitive(primitive) => match primitive.size() {
                1 => COUNTS_BYTES,
                4 => COUNTS_4_BYTES,
                8 => COUNTS_8_BYTES,
                _ => EXPLICIT_LENGTH,
            },
            // Other collections begin with a delimiter, which is their length in bytes.
            _ => COUNTS_BYTES,
        },
        TypeRef::Array { element, .. } => match **element {
            TypeRef::Primitive(_) => EXPLICIT_LENGTH,
            _ => COUNTS_BYTES,
        },
    }
}
