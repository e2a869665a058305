//! Enumerations and bitmasks: integers on the wire, whose width follows from `@bit_bound`.
//!
//! An enumeration's `literals` are names with their numbers; a bitmask's `flags` are names with
//! their bit positions.

use super::error::CdrError;
use super::read::Reader;
use crate::value::Value;

/// Bytes of an enumeration on the wire (XTypes 1.3, 7.2.2.4.1.2).
pub(crate) const fn enum_bytes(bit_bound: u16) -> usize {
    match bit_bound {
        0..=8 => 1,
        9..=16 => 2,
        _ => 4,
    }
}

/// Bytes of a bitmask on the wire (XTypes 1.3, 7.2.2.4.1.2).
pub(crate) const fn bitmask_bytes(bit_bound: u16) -> usize {
    match bit_bound {
        0..=8 => 1,
        9..=16 => 2,
        17..=32 => 4,
        _ => 8,
    }
}

pub(crate) fn read_enum(bytes: usize, reader: &mut Reader<'_>) -> Result<i32, CdrError> {
    Ok(match bytes {
        1 => i32::from(reader.i8()?),
        2 => i32::from(reader.i16()?),
        _ => reader.i32()?,
    })
}

pub(crate) fn read_bitmask(bytes: usize, reader: &mut Reader<'_>) -> Result<u64, CdrError> {
    Ok(match bytes {
        1 => u64::from(reader.u8()?),
        2 => u64::from(reader.u16()?),
        4 => u64::from(reader.u32()?),
        _ => reader.u64()?,
    })
}

pub(crate) fn enum_name(value: i32, literals: &[(String, i32)]) -> Option<&str> {
    literals.iter().find(|(_, number)| *number == value).map(|(name, _)| name.as_str())
}

/// The literal with this number. An unknown number gets its decimal text as name.
pub(crate) fn enum_value(value: i32, literals: &[(String, i32)]) -> Value {
    let name = enum_name(value, literals).map_or_else(|| value.to_string(), str::to_owned);
    Value::Enum { value, name }
}

/// A bitmask with the names of the flags that are set in it.
pub(crate) fn bitmask_value(value: u64, flags: &[(String, u16)]) -> Value {
    let set_flags = flags.iter().filter(|(_, position)| is_set(value, *position));
    Value::Bitmask { value, flags: set_flags.map(|(name, _)| name.clone()).collect() }
}

fn is_set(bits: u64, position: u16) -> bool {
    bits.checked_shr(u32::from(position)).is_some_and(|shifted| shifted & 1 == 1)
}
