//! An MDF *channel*, one measured signal, and how its raw value is decoded from a record.
//!
//! A *record* has one sample of all channels of a group: first their values, packed at any bit
//! position, and then *invalidation bits*, which mark missing values.

use std::rc::Rc;

use arrow::datatypes::{ArrowPrimitiveType, Float16Type};
use tidewire_text::hex;

use super::block::until_zero;
use super::conversion::{ChannelValue, ValueConversion};

type Float16 = <Float16Type as ArrowPrimitiveType>::Native;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum RawType {
    Unsigned,
    Integer,
    Float,
    Latin1,
    Utf8,
    Utf16,
    Bytes,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ValueLocation {
    InRecord,
    /// Nothing is stored: the value is the number of the record.
    RecordIndex,
    /// The value is in the data behind `link`, at an offset that the record holds.
    SignalData {
        link: u64,
    },
    /// The value is in the record, and its length in the channel with this `block_offset`.
    InRecordWithLength {
        length_channel: u64,
    },
}

#[derive(Clone)]
pub struct MdfChannel {
    pub block_offset: u64,
    pub name: String,
    pub unit: String,
    /// This channel has the times of its group.
    pub is_time: bool,
    pub conversion: Rc<ValueConversion>,

    pub location: ValueLocation,
    pub raw_type: RawType,
    pub is_big_endian: bool,
    pub byte_offset: usize,
    pub bit_offset: usize,
    /// For a number in the record, this is 1 to 64.
    pub bit_count: usize,

    pub is_never_valid: bool,
    pub invalidation_bit: Option<usize>,
}

impl MdfChannel {
    fn end_offset(&self) -> usize {
        self.byte_offset + (self.bit_offset + self.bit_count).div_ceil(8)
    }

    /// Whether the channel lies within records that have so many bytes of values.
    pub fn fits(&self, value_bytes: u64) -> bool {
        self.location == ValueLocation::RecordIndex
            || (self.bit_offset < 8 && self.end_offset() as u64 <= value_bytes)
    }

    pub fn is_valid(&self, invalidation_bytes: &[u8]) -> bool {
        if self.is_never_valid {
            return false;
        }
        let Some(bit) = self.invalidation_bit else { return true };
        invalidation_bytes.get(bit / 8).is_none_or(|byte| byte & (1 << (bit % 8)) == 0)
    }

    /// The channel must [fit](Self::fits) the record.
    pub fn bytes_in<'r>(&self, record: &'r [u8]) -> &'r [u8] {
        &record[self.byte_offset..self.end_offset()]
    }

    /// Returns the value that the channel's bytes hold, before the conversion.
    pub fn decode(&self, bytes: &[u8]) -> ChannelValue {
        match self.raw_type {
            RawType::Unsigned => {
                ChannelValue::Unsigned(self.left_aligned(bytes) >> (64 - self.bit_count))
            }
            RawType::Integer => {
                ChannelValue::Integer(self.left_aligned(bytes) as i64 >> (64 - self.bit_count))
            }
            RawType::Float => ChannelValue::Float(self.decode_float(bytes)),
            RawType::Latin1 => {
                let text: String = until_zero(bytes).iter().copied().map(char::from).collect();
                ChannelValue::Text(text.into())
            }
            RawType::Utf8 => ChannelValue::Text(String::from_utf8_lossy(until_zero(bytes)).into()),
            RawType::Utf16 => ChannelValue::Text(self.decode_utf16(bytes).into()),
            RawType::Bytes => ChannelValue::Text(hex(bytes).into()),
        }
    }

    /// Moves a number's bits to the top of 64, so that a shift to the right extends its sign.
    #[inline]
    fn left_aligned(&self, bytes: &[u8]) -> u64 {
        // With a bit offset, 64 bits span nine bytes.
        let append = |bits: u128, byte: &u8| bits << 8 | u128::from(*byte);
        let bits = if self.is_big_endian {
            bytes.iter().fold(0, append)
        } else {
            bytes.iter().rev().fold(0, append)
        };
        ((bits >> self.bit_offset) as u64) << (64 - self.bit_count)
    }

    fn decode_float(&self, bytes: &[u8]) -> f64 {
        let bits = self.left_aligned(bytes);
        match self.bit_count {
            16 => Float16::from_bits((bits >> 48) as u16).to_f64(),
            32 => f32::from_bits((bits >> 32) as u32).into(),
            _ => f64::from_bits(bits),
        }
    }

    fn decode_utf16(&self, bytes: &[u8]) -> String {
        let (pairs, _) = bytes.as_chunks();
        let units: Vec<u16> = pairs
            .iter()
            .map(|pair| u16::from_le_bytes(*pair))
            .map(|unit| if self.is_big_endian { unit.swap_bytes() } else { unit })
            .take_while(|unit| *unit != 0)
            .collect();
        String::from_utf16_lossy(&units)
    }
}
