//! Reads and writes the Protocol Buffers wire format, without a schema and without copying.
//!
//! A message is a sequence of fields. Each begins with a *key*, `field number << 3 | wire type`,
//! and the wire type says how the value after it is encoded. Keys, lengths and most integers are
//! *varints*: seven bits in each byte, lowest first, with the top bit set in all bytes but the
//! last.

use std::fmt;

// These are the wire types.
pub const VARINT: u8 = 0;
pub const FIXED64: u8 = 1;
pub const DELIMITED: u8 = 2;
const GROUP_START: u8 = 3;
const GROUP_END: u8 = 4;
const FIXED32: u8 = 5;

// Protocol Buffers set these limits.
const MAX_MESSAGE_BYTES: u64 = i32::MAX as u64;
const MAX_FIELD_NUMBER: u64 = (1 << 29) - 1;
const MAX_VARINT_BYTES: usize = 10;

/// This bounds the memory for skipping nested groups.
const MAX_GROUP_DEPTH: usize = 100;

/// The key of a field with a number below 16, which takes one byte.
pub const fn short_key(field: u32, wire_type: u8) -> u8 {
    (field as u8) << 3 | wire_type
}

#[inline]
fn wire_type(key: u64) -> u8 {
    (key & 7) as u8
}

/// A cursor in an encoded message.
#[derive(Clone, Copy, Debug)]
pub struct Wire<'b> {
    pub bytes: &'b [u8],
    pub offset: usize,
}

/// A field's value, by wire type.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum WireValue<'b> {
    Varint(u64),
    Fixed64(u64),
    Fixed32(u32),
    /// A string, a message, or packed numbers.
    Bytes(&'b [u8]),
    /// A deprecated group, which is skipped.
    Group,
}

/// Why bytes are not a valid message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Broken {
    /// The message needs at least this many bytes.
    Short(usize),
    /// A key, a varint or a length is invalid, whatever follows.
    Invalid,
}

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Short(_) => "the message ends in the middle of a field",
            Self::Invalid => "this is not a Protocol Buffers message",
        })
    }
}

impl<'b> Wire<'b> {
    pub fn new(bytes: &'b [u8]) -> Self {
        Self { bytes, offset: 0 }
    }

    #[inline]
    pub fn is_at_end(&self) -> bool {
        self.offset == self.bytes.len()
    }

    /// The bytes that have not been read yet.
    #[inline]
    pub fn rest(&self) -> &'b [u8] {
        &self.bytes[self.offset..]
    }

    /// Reads a field and returns its number and value, or `None` at the end of the message.
    #[inline]
    pub fn next(&mut self) -> Result<Option<(u32, WireValue<'b>)>, Broken> {
        if self.is_at_end() {
            return Ok(None);
        }

        let key = self.varint()?;
        let field = match key >> 3 {
            field @ 1..=MAX_FIELD_NUMBER => field as u32,
            _ => return Err(Broken::Invalid),
        };
        let value = match wire_type(key) {
            VARINT => WireValue::Varint(self.varint()?),
            FIXED64 => WireValue::Fixed64(u64::from_le_bytes(self.fixed()?)),
            DELIMITED => WireValue::Bytes(self.delimited()?),
            FIXED32 => WireValue::Fixed32(u32::from_le_bytes(self.fixed()?)),
            GROUP_START => {
                self.skip_group(field)?;
                WireValue::Group
            }
            _ => return Err(Broken::Invalid),
        };
        Ok(Some((field, value)))
    }

    #[inline]
    pub fn varint(&mut self) -> Result<u64, Broken> {
        let Some(first) = self.bytes.get(self.offset) else {
            return Err(Broken::Short(self.offset + 1));
        };
        if *first < 0x80 {
            self.offset += 1;
            return Ok(u64::from(*first));
        }
        self.long_varint()
    }

    fn long_varint(&mut self) -> Result<u64, Broken> {
        let mut number = 0;
        for (index, byte) in self.rest().iter().take(MAX_VARINT_BYTES).enumerate() {
            number |= u64::from(byte & 0x7f) << (7 * index);
            if *byte < 0x80 {
                self.offset += index + 1;
                return Ok(number);
            }
        }
        let is_short = self.rest().len() < MAX_VARINT_BYTES;
        Err(if is_short { Broken::Short(self.bytes.len() + 1) } else { Broken::Invalid })
    }

    #[inline]
    fn fixed<const N: usize>(&mut self) -> Result<[u8; N], Broken> {
        let bytes = self.rest().first_chunk().ok_or(Broken::Short(self.offset + N))?;
        self.offset += N;
        Ok(*bytes)
    }

    /// Reads a length, and returns that many bytes.
    #[inline]
    pub fn delimited(&mut self) -> Result<&'b [u8], Broken> {
        let len = self.varint()?;
        if len > MAX_MESSAGE_BYTES {
            return Err(Broken::Invalid);
        }
        let end = self.offset + len as usize;
        let bytes = self.bytes.get(self.offset..end).ok_or(Broken::Short(end))?;
        self.offset = end;
        Ok(bytes)
    }

    /// Skips the fields of a group.
    fn skip_group(&mut self, field: u32) -> Result<(), Broken> {
        let mut open_groups = vec![field];
        while let Some(innermost) = open_groups.last() {
            let key = self.varint()?;
            let field = u32::try_from(key >> 3).map_err(|_| Broken::Invalid)?;
            match wire_type(key) {
                VARINT => {
                    self.varint()?;
                }
                FIXED64 => {
                    self.fixed::<8>()?;
                }
                DELIMITED => {
                    self.delimited()?;
                }
                FIXED32 => {
                    self.fixed::<4>()?;
                }
                GROUP_START if open_groups.len() < MAX_GROUP_DEPTH => open_groups.push(field),
                GROUP_END if field == *innermost => {
                    open_groups.pop();
                }
                _ => return Err(Broken::Invalid),
            }
        }
        Ok(())
    }
}

pub fn put_varint(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

/// Writes a length-delimited field.
pub fn put_bytes(out: &mut Vec<u8>, field: u32, bytes: &[u8]) {
    put_varint(out, u64::from(field << 3 | u32::from(DELIMITED)));
    put_varint(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all(bytes: &[u8]) -> Result<Vec<(u32, WireValue<'_>)>, Broken> {
        let (mut wire, mut fields) = (Wire::new(bytes), Vec::new());
        while let Some(field) = wire.next()? {
            fields.push(field);
        }
        Ok(fields)
    }

    #[test]
    fn fields_are_those_of_the_encoding_guide() {
        assert_eq!(all(&[0x08, 0x96, 0x01]), Ok(vec![(1, WireValue::Varint(150))]));
        assert_eq!(all(b"\x12\x07testing"), Ok(vec![(2, WireValue::Bytes(b"testing"))]));
        let most = [[0x08].as_slice(), &[0xff; 9], &[0x01]].concat();
        assert_eq!(all(&most), Ok(vec![(1, WireValue::Varint(u64::MAX))]));
        assert_eq!(all(&[0x0d, 1, 0, 0, 0]), Ok(vec![(1, WireValue::Fixed32(1))]));
        // A group that contains a group and a string.
        let group = [0x0b, 0x13, 0x08, 0x05, 0x14, 0x1a, 0x01, b'x', 0x0c, 0x10, 0x07];
        assert_eq!(all(&group), Ok(vec![(1, WireValue::Group), (2, WireValue::Varint(7))]));
    }

    #[test]
    fn truncated_input_is_distinguished_from_invalid_input() {
        assert_eq!(all(&[0x12, 0x07, b't']), Err(Broken::Short(9)));
        assert_eq!(all(&[0x08]), Err(Broken::Short(2)));
        assert_eq!(all(&[0x08, 0x80]), Err(Broken::Short(3)));
        assert_eq!(all(&[0x09, 0]), Err(Broken::Short(9)));
        for invalid in [&[0x00, 0x00][..], &[0x0f], &[0x0c], &[0x0b, 0x14], &[0xff; 11]] {
            assert_eq!(all(invalid), Err(Broken::Invalid), "{invalid:x?}");
        }
        assert_eq!(all(b"\x12\xff\xff\xff\xff\xff\x01"), Err(Broken::Invalid));
    }
}
