//! A channel: the position of its value in a record, and its encoding (CN blocks).

use std::rc::Rc;

use tidewire_text::hex;

use super::block::{Block, Blocks, FormatError, number};
use super::conversion::{Cell, Conversion, Conversions};

const MAX_DEPTH: usize = 16;
const MAX_ARRAY_COLUMNS: u64 = 1024;

#[derive(Clone, Copy, PartialEq, Eq)]
enum DataType {
    Unsigned,
    Integer,
    Float,
    Latin1,
    Utf8,
    Utf16,
    Bytes,
}

/// Where a channel's value is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Place {
    Record,
    /// It is the number of the record.
    Count,
    /// In the signal data behind this link, at an offset that the record holds.
    Apart(u64),
    /// In the record, with its length in the channel whose block is at this offset.
    Measured(u64),
}

#[derive(Clone)]
pub struct Channel {
    /// The offset of its block.
    pub at: u64,
    pub name: String,
    pub unit: String,
    pub place: Place,
    /// The sync type of a master channel: 1 is time.
    pub master: Option<u64>,
    pub conversion: Rc<Conversion>,
    data_type: DataType,
    is_big_endian: bool,
    byte: usize,
    bit: usize,
    bits: usize,
    is_never_valid: bool,
    /// The position of its invalidation bit.
    invalid: Option<usize>,
}

pub struct Channels<'a> {
    pub blocks: &'a Blocks,
    pub conversions: &'a mut Conversions,
    /// Bytes of values in a record.
    pub record: u64,
    pub all: Vec<Channel>,
    /// Those that cannot be read, each with the reason.
    pub left_out: Vec<String>,
}

impl Channels<'_> {
    /// Adds a list of channels: for a structure its members, for an array its elements.
    pub fn add(&mut self, link: u64, depth: usize) -> Result<(), FormatError> {
        if depth > MAX_DEPTH {
            return Err(FormatError(format!("its structures are recursive at byte {link}")));
        }
        for block in self.blocks.list(link, b"CN")? {
            let (name, parts) = (self.blocks.text(block.link(2))?, block.link(1));
            if parts != 0 && self.blocks.head(parts)?.kind == *b"CN" {
                let first = self.all.len();
                self.add(parts, depth + 1)?;
                // Loggers already prefix the structure's name.
                let prefix = format!("{name}.");
                for member in
                    self.all[first..].iter_mut().filter(|it| !it.name.starts_with(&prefix))
                {
                    member.name.insert_str(0, &prefix);
                }
                continue;
            }
            let channels = match self.channel(&block, &name)? {
                Ok(channel) if parts != 0 => elements(&channel, &self.blocks.block(parts, b"CA")?)?,
                one => one.map(|channel| vec![channel]),
            };
            match channels {
                Ok(channels) if channels.iter().all(|it| it.fits(self.record)) => {
                    self.all.extend(channels);
                }
                Ok(_) => self.left_out.push(format!("`{name}` (it lies outside of its records)")),
                Err(why) => self.left_out.push(format!("`{name}` ({why})")),
            }
        }
        Ok(())
    }

    fn channel(
        &mut self,
        block: &Block,
        name: &str,
    ) -> Result<Result<Channel, &'static str>, FormatError> {
        let (role, written, flags) =
            (block.number(0, 1)?, block.number(2, 1)?, block.number(12, 4)?);
        let (bit, bits) = (block.number(3, 1)? as usize, block.number(8, 4)? as usize);
        let place = match role {
            1 => Place::Apart(block.link(5)),
            3 | 6 => Place::Count,
            5 => Place::Measured(block.link(5)),
            0 | 2 | 4 => Place::Record,
            _ => return Ok(Err("its kind is newer than MDF 4.2")),
        };
        let data_type = match written {
            _ if place == Place::Count => DataType::Unsigned,
            0 | 1 if (1..=64).contains(&bits) && role != 1 => DataType::Unsigned,
            2 | 3 if (1..=64).contains(&bits) && role != 1 => DataType::Integer,
            4 | 5 if matches!(bits, 16 | 32 | 64) && role != 1 => DataType::Float,
            6 => DataType::Latin1,
            7 => DataType::Utf8,
            8 | 9 => DataType::Utf16,
            0..=3 | 10 | 13 | 14 => DataType::Bytes,
            11 | 12 => return Ok(Err("pictures or sound")),
            _ => return Ok(Err("complex numbers, or of an unknown type")),
        };
        let conversion = self.conversions.get(self.blocks, block.link(4), 0)?;
        let unit = self.blocks.text(block.link(6))?;
        Ok(Ok(Channel {
            at: block.at,
            name: name.to_owned(),
            unit: if unit.is_empty() { conversion.unit.clone() } else { unit },
            place,
            master: matches!(role, 2 | 3).then_some(block.number(1, 1)?),
            conversion,
            data_type,
            is_big_endian: matches!(written, 1 | 3 | 5 | 9),
            byte: block.number(4, 4)? as usize,
            bit,
            bits,
            is_never_valid: flags & 1 != 0,
            invalid: (flags & 2 != 0).then_some(block.number(16, 4)? as usize),
        }))
    }
}

/// A channel for each element of an array, called `map[2][0]`.
fn elements(
    first: &Channel,
    array: &Block,
) -> Result<Result<Vec<Channel>, &'static str>, FormatError> {
    let (flags, step) = (array.number(4, 4)?, array.number(8, 4)? as usize);
    let size = |dimension| array.number(16 + 8 * dimension as usize, 8);
    let sizes = (0..array.number(2, 2)?).map(size).collect::<Result<Vec<_>, _>>()?;
    let count = sizes.iter().try_fold(1_u64, |count, size| count.checked_mul(*size));
    let Some(count) = count.filter(|count| *count <= MAX_ARRAY_COLUMNS && sizes.len() <= MAX_DEPTH)
    else {
        return Ok(Err("an array of more than 1,024 values"));
    };
    if array.number(1, 1)? != 0 || array.link(0) != 0 || flags & 1 != 0 || step == 0 {
        return Ok(Err("an array that is nested, changes its size or lies in several groups"));
    }
    let (is_by_column, invalid_step) = (flags & 1 << 6 != 0, array.number(12, 4)? as usize);
    let element = |at: usize| {
        let (mut rest, mut indices) = (at as u64, vec![0; sizes.len()]);
        for turn in 0..sizes.len() {
            let dimension = if is_by_column { turn } else { sizes.len() - 1 - turn };
            (indices[dimension], rest) = (rest % sizes[dimension], rest / sizes[dimension]);
        }
        let indices: String = indices.iter().map(|place| format!("[{place}]")).collect();
        Channel {
            name: format!("{}{indices}", first.name),
            byte: first.byte + at * step,
            invalid: first.invalid.map(|bit| bit + at * invalid_step),
            ..first.clone()
        }
    };
    Ok(Ok((0..count as usize).map(element).collect()))
}

impl Channel {
    fn len(&self) -> usize {
        (self.bit + self.bits).div_ceil(8)
    }

    fn fits(&self, record: u64) -> bool {
        self.place == Place::Count || self.bit < 8 && (self.byte + self.len()) as u64 <= record
    }

    /// Whether it has a value in a record with these invalidation bytes.
    pub fn is_valid(&self, marks: &[u8]) -> bool {
        let is_set = |bit: usize| marks.get(bit / 8).is_some_and(|byte| byte >> (bit % 8) & 1 != 0);
        !self.is_never_valid && !self.invalid.is_some_and(is_set)
    }

    /// Its bytes in a record.
    pub fn bytes<'r>(&self, record: &'r [u8]) -> &'r [u8] {
        &record[self.byte..self.byte + self.len()]
    }

    /// The value that such bytes hold, before the conversion.
    pub fn stored(&self, bytes: &[u8]) -> Cell {
        let whole = || {
            let add = |all: u128, byte: &u8| all << 8 | u128::from(*byte);
            let all = match self.is_big_endian {
                true => bytes.iter().fold(0, add),
                false => bytes.iter().rev().fold(0, add),
            };
            // At the top of 64 bits, so that a shift to the right extends its sign.
            ((all >> self.bit) as u64) << (64 - self.bits)
        };
        let until_zero = || bytes.split(|byte| *byte == 0).next().unwrap_or_default();
        let text: String = match self.data_type {
            DataType::Unsigned => return Cell::Unsigned(whole() >> (64 - self.bits)),
            DataType::Integer => return Cell::Integer(whole() as i64 >> (64 - self.bits)),
            DataType::Float => {
                return Cell::Float(match self.bits {
                    16 => half((whole() >> 48) as u16),
                    32 => f32::from_bits((whole() >> 32) as u32).into(),
                    _ => f64::from_bits(whole()),
                });
            }
            DataType::Latin1 => until_zero().iter().map(|byte| char::from(*byte)).collect(),
            DataType::Utf8 => String::from_utf8_lossy(until_zero()).into_owned(),
            DataType::Utf16 => {
                let units = bytes.chunks_exact(2).map(|unit| number(unit) as u16);
                let units = units.map(|it| if self.is_big_endian { it.swap_bytes() } else { it });
                String::from_utf16_lossy(&units.take_while(|unit| *unit != 0).collect::<Vec<_>>())
            }
            DataType::Bytes => hex(bytes),
        };
        Cell::Text(text.into())
    }
}

fn half(bits: u16) -> f64 {
    <arrow::datatypes::Float16Type as arrow::datatypes::ArrowPrimitiveType>::Native::from_bits(bits)
        .to_f64()
}
