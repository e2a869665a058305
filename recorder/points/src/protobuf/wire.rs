//! The Protocol Buffers wire format.

use std::fmt;

const MAX_MESSAGE_BYTES: u64 = i32::MAX as u64;
const MAX_GROUP_DEPTH: usize = 100;

/// The fields of a message.
#[derive(Clone, Copy, Debug)]
pub struct Wire<'b> {
    pub bytes: &'b [u8],
    pub at: usize,
}

/// A field's value, by wire type.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Value<'b> {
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
    /// An invalid key.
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
        Self { bytes, at: 0 }
    }

    /// The next field and its number; `None` at the end.
    #[inline]
    pub fn next(&mut self) -> Result<Option<(u32, Value<'b>)>, Broken> {
        if self.at == self.bytes.len() {
            return Ok(None);
        }
        let key = self.varint()?;
        let field = u32::try_from(key >> 3).ok().filter(|field| (1..1 << 29).contains(field));
        let field = field.ok_or(Broken::Invalid)?;
        let value = match key & 7 {
            0 => Value::Varint(self.varint()?),
            1 => Value::Fixed64(u64::from_le_bytes(self.fixed()?)),
            2 => Value::Bytes(self.delimited()?),
            5 => Value::Fixed32(u32::from_le_bytes(self.fixed()?)),
            3 => self.group(field).map(|()| Value::Group)?,
            _ => return Err(Broken::Invalid),
        };
        Ok(Some((field, value)))
    }

    #[inline]
    pub fn varint(&mut self) -> Result<u64, Broken> {
        let Some(first) = self.bytes.get(self.at) else { return Err(Broken::Short(self.at + 1)) };
        if *first < 0x80 {
            self.at += 1;
            return Ok(u64::from(*first));
        }
        self.long_varint()
    }

    fn long_varint(&mut self) -> Result<u64, Broken> {
        let mut number = 0;
        for (index, byte) in self.bytes[self.at..].iter().take(10).enumerate() {
            number |= u64::from(byte & 0x7f) << (7 * index);
            if *byte < 0x80 {
                self.at += index + 1;
                return Ok(number);
            }
        }
        let is_short = self.bytes.len() - self.at < 10;
        Err(if is_short { Broken::Short(self.bytes.len() + 1) } else { Broken::Invalid })
    }

    #[inline]
    fn fixed<const N: usize>(&mut self) -> Result<[u8; N], Broken> {
        let bytes = self.bytes[self.at..].first_chunk().ok_or(Broken::Short(self.at + N))?;
        self.at += N;
        Ok(*bytes)
    }

    #[inline]
    pub fn delimited(&mut self) -> Result<&'b [u8], Broken> {
        let len = self.varint()?;
        if len > MAX_MESSAGE_BYTES {
            return Err(Broken::Invalid);
        }
        let end = self.at + len as usize;
        let bytes = self.bytes.get(self.at..end).ok_or(Broken::Short(end))?;
        self.at = end;
        Ok(bytes)
    }

    /// Skips the fields of a group.
    fn group(&mut self, field: u32) -> Result<(), Broken> {
        let mut open = vec![field];
        while let Some(last) = open.last() {
            let key = self.varint()?;
            let field = u32::try_from(key >> 3).map_err(|_| Broken::Invalid)?;
            match key & 7 {
                0 => drop(self.varint()?),
                1 => drop(self.fixed::<8>()?),
                2 => drop(self.delimited()?),
                5 => drop(self.fixed::<4>()?),
                3 if open.len() < MAX_GROUP_DEPTH => open.push(field),
                4 if field == *last => drop(open.pop()),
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
    put_varint(out, u64::from(field << 3 | 2));
    put_varint(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all(bytes: &[u8]) -> Result<Vec<(u32, Value<'_>)>, Broken> {
        let (mut wire, mut fields) = (Wire::new(bytes), Vec::new());
        while let Some(field) = wire.next()? {
            fields.push(field);
        }
        Ok(fields)
    }

    #[test]
    fn fields_are_those_of_the_encoding_guide() {
        assert_eq!(all(&[0x08, 0x96, 0x01]), Ok(vec![(1, Value::Varint(150))]));
        assert_eq!(all(b"\x12\x07testing"), Ok(vec![(2, Value::Bytes(b"testing"))]));
        let most = [[0x08].as_slice(), &[0xff; 9], &[0x01]].concat();
        assert_eq!(all(&most), Ok(vec![(1, Value::Varint(u64::MAX))]));
        assert_eq!(all(&[0x0d, 1, 0, 0, 0]), Ok(vec![(1, Value::Fixed32(1))]));
        // A group that contains a group and a string.
        let group = [0x0b, 0x13, 0x08, 0x05, 0x14, 0x1a, 0x01, b'x', 0x0c, 0x10, 0x07];
        assert_eq!(all(&group), Ok(vec![(1, Value::Group), (2, Value::Varint(7))]));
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
