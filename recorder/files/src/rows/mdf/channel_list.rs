//! Reads the channels of an MDF group from their CN blocks.
//!
//! A channel may have a *composition*: further CN blocks if it is a structure, or a CA block if it
//! is an array. Both are flattened into channels of one value, such as `left.x` and `map[2][0]`.

use super::block::{BlockField, BlockReader, MetadataBlock};
use super::channel::{MdfChannel, RawType, ValueLocation};
use super::conversion_block::ConversionCache;
use super::error::MdfError;

/// Reading recurses once for each level of structures.
const MAX_STRUCTURE_DEPTH: usize = 16;
/// Each element of an array becomes a column, with all its indices in its name.
const MAX_ARRAY_ELEMENTS: u64 = 1024;
const MAX_ARRAY_DIMENSIONS: usize = 16;

/// The layout of a CN block.
mod cn {
    use super::BlockField;

    pub const COMPOSITION_LINK: usize = 1;
    pub const NAME_LINK: usize = 2;
    pub const CONVERSION_LINK: usize = 4;
    pub const DATA_LINK: usize = 5;
    pub const UNIT_LINK: usize = 6;

    pub const CHANNEL_TYPE: BlockField = BlockField { offset: 0, bytes: 1 };
    pub const SYNC_TYPE: BlockField = BlockField { offset: 1, bytes: 1 };
    pub const DATA_TYPE: BlockField = BlockField { offset: 2, bytes: 1 };
    pub const BIT_OFFSET: BlockField = BlockField { offset: 3, bytes: 1 };
    pub const BYTE_OFFSET: BlockField = BlockField { offset: 4, bytes: 4 };
    pub const BIT_COUNT: BlockField = BlockField { offset: 8, bytes: 4 };
    pub const FLAGS: BlockField = BlockField { offset: 12, bytes: 4 };
    pub const INVALIDATION_BIT: BlockField = BlockField { offset: 16, bytes: 4 };

    // These are the channel types. A master is the axis of its group, usually the time.
    pub const FIXED_LENGTH: u64 = 0;
    pub const VARIABLE_LENGTH: u64 = 1;
    pub const MASTER: u64 = 2;
    pub const VIRTUAL_MASTER: u64 = 3;
    pub const SYNCHRONIZATION: u64 = 4;
    pub const MAXIMUM_LENGTH: u64 = 5;
    pub const VIRTUAL_DATA: u64 = 6;

    pub const SYNC_TYPE_TIME: u64 = 1;
    pub const BIG_ENDIAN_DATA_TYPES: [u64; 4] = [1, 3, 5, 9];
    pub const FLAG_ALL_INVALID: u64 = 1 << 0;
    pub const FLAG_HAS_INVALIDATION_BIT: u64 = 1 << 1;
}

/// The layout of a CA block.
mod ca {
    use super::BlockField;

    pub const COMPOSITION_LINK: usize = 0;

    pub const STORAGE: BlockField = BlockField { offset: 1, bytes: 1 };
    pub const DIMENSION_COUNT: BlockField = BlockField { offset: 2, bytes: 2 };
    pub const FLAGS: BlockField = BlockField { offset: 4, bytes: 4 };
    pub const BYTE_STEP: BlockField = BlockField { offset: 8, bytes: 4 };
    pub const INVALIDATION_BIT_STEP: BlockField = BlockField { offset: 12, bytes: 4 };
    pub const DIMENSION_SIZES: BlockField = BlockField { offset: 16, bytes: 8 };

    pub const STORAGE_IN_ONE_RECORD: u64 = 0;
    pub const FLAG_DYNAMIC_SIZE: u64 = 1 << 0;
    pub const FLAG_COLUMN_MAJOR: u64 = 1 << 6;
}

#[derive(Default)]
pub struct ChannelList {
    pub readable: Vec<MdfChannel>,
    /// The names of the others, each with the reason.
    pub left_out: Vec<String>,
}

#[derive(Debug, thiserror::Error)]
enum ChannelError {
    #[error("its kind is newer than MDF 4.2")]
    UnknownKind,
    #[error("pictures or sound")]
    Media,
    #[error("complex numbers, or of an unknown type")]
    UnknownType,
    #[error("an array of more than 1,024 values")]
    LargeArray,
    #[error("an array that is nested, changes its size or lies in several groups")]
    IrregularArray,
    #[error("it lies outside of its records")]
    OutsideRecord,
    /// Only this fails the import. For the other reasons, the channel is left out.
    #[error(transparent)]
    Damaged(#[from] MdfError),
}

/// Reads the channels from `link` on, for records with so many `value_bytes`.
pub fn read(
    blocks: &BlockReader,
    conversions: &mut ConversionCache,
    link: u64,
    value_bytes: u64,
) -> Result<ChannelList, MdfError> {
    let mut reader =
        ChannelReader { blocks, conversions, value_bytes, list: ChannelList::default() };
    reader.add_list(link, 0)?;
    Ok(reader.list)
}

struct ChannelReader<'a> {
    blocks: &'a BlockReader,
    conversions: &'a mut ConversionCache,
    value_bytes: u64,
    list: ChannelList,
}

impl ChannelReader<'_> {
    fn add_list(&mut self, link: u64, depth: usize) -> Result<(), MdfError> {
        if depth > MAX_STRUCTURE_DEPTH {
            return Err(MdfError::RecursiveStructure { offset: link });
        }
        for block in self.blocks.list(link, b"CN")? {
            let name = self.blocks.text(block.link(cn::NAME_LINK))?;
            let composition = block.link(cn::COMPOSITION_LINK);
            if composition != 0 && self.blocks.has_kind(composition, b"CN")? {
                let first_member = self.list.readable.len();
                self.add_list(composition, depth + 1)?;
                qualify_members(&name, &mut self.list.readable[first_member..]);
                continue;
            }
            match self.read_scalar_or_array(&block, &name) {
                Ok(channels) => self.list.readable.extend(channels),
                Err(ChannelError::Damaged(error)) => return Err(error),
                Err(why) => self.list.left_out.push(format!("`{name}` ({why})")),
            }
        }
        Ok(())
    }

    fn read_scalar_or_array(
        &mut self,
        block: &MetadataBlock,
        name: &str,
    ) -> Result<Vec<MdfChannel>, ChannelError> {
        let channel = self.read_channel(block, name)?;
        let channels = match block.link(cn::COMPOSITION_LINK) {
            0 => vec![channel],
            array => array_elements(&channel, &self.blocks.block(array, b"CA")?)?,
        };
        if !channels.iter().all(|channel| channel.fits(self.value_bytes)) {
            return Err(ChannelError::OutsideRecord);
        }
        Ok(channels)
    }

    fn read_channel(
        &mut self,
        block: &MetadataBlock,
        name: &str,
    ) -> Result<MdfChannel, ChannelError> {
        let channel_type = block.number(cn::CHANNEL_TYPE)?;
        let data_type = block.number(cn::DATA_TYPE)?;
        let flags = block.number(cn::FLAGS)?;
        let bit_count = block.number(cn::BIT_COUNT)? as usize;

        let link = block.link(cn::DATA_LINK);
        let location = match channel_type {
            cn::FIXED_LENGTH | cn::MASTER | cn::SYNCHRONIZATION => ValueLocation::InRecord,
            cn::VIRTUAL_MASTER | cn::VIRTUAL_DATA => ValueLocation::RecordIndex,
            cn::VARIABLE_LENGTH => ValueLocation::SignalData { link },
            cn::MAXIMUM_LENGTH => ValueLocation::InRecordWithLength { length_channel: link },
            _ => return Err(ChannelError::UnknownKind),
        };
        let raw_type = raw_type(data_type, bit_count, location)?;

        let conversion = self.conversions.get(self.blocks, block.link(cn::CONVERSION_LINK))?;
        let unit = self.blocks.text(block.link(cn::UNIT_LINK))?;
        let is_master = matches!(channel_type, cn::MASTER | cn::VIRTUAL_MASTER);
        let invalidation_bit = block.number(cn::INVALIDATION_BIT)? as usize;
        Ok(MdfChannel {
            block_offset: block.offset,
            name: name.to_owned(),
            unit: if unit.is_empty() { conversion.unit.clone() } else { unit },
            is_time: is_master && block.number(cn::SYNC_TYPE)? == cn::SYNC_TYPE_TIME,
            conversion,
            location,
            raw_type,
            is_big_endian: cn::BIG_ENDIAN_DATA_TYPES.contains(&data_type),
            byte_offset: block.number(cn::BYTE_OFFSET)? as usize,
            bit_offset: block.number(cn::BIT_OFFSET)? as usize,
            bit_count,
            is_never_valid: flags & cn::FLAG_ALL_INVALID != 0,
            invalidation_bit: (flags & cn::FLAG_HAS_INVALIDATION_BIT != 0)
                .then_some(invalidation_bit),
        })
    }
}

fn qualify_members(structure: &str, members: &mut [MdfChannel]) {
    let prefix = format!("{structure}.");
    for member in members {
        // Loggers already prefix the structure's name.
        if !member.name.starts_with(&prefix) {
            member.name.insert_str(0, &prefix);
        }
    }
}

/// Interprets the code of a data type. Numbers and UTF-16 have one for each byte order.
fn raw_type(
    data_type: u64,
    bit_count: usize,
    location: ValueLocation,
) -> Result<RawType, ChannelError> {
    if location == ValueLocation::RecordIndex {
        return Ok(RawType::Unsigned);
    }
    let is_in_record = !matches!(location, ValueLocation::SignalData { .. });
    let may_be_number = is_in_record && (1..=64).contains(&bit_count);
    match data_type {
        0 | 1 if may_be_number => Ok(RawType::Unsigned),
        2 | 3 if may_be_number => Ok(RawType::Integer),
        4 | 5 if may_be_number && matches!(bit_count, 16 | 32 | 64) => Ok(RawType::Float),
        6 => Ok(RawType::Latin1),
        7 => Ok(RawType::Utf8),
        8 | 9 => Ok(RawType::Utf16),
        // These are the remaining integers, byte arrays, and the dates and times of CANopen.
        0..=3 | 10 | 13 | 14 => Ok(RawType::Bytes),
        11 | 12 => Err(ChannelError::Media),
        _ => Err(ChannelError::UnknownType),
    }
}

/// Makes a channel for each element of an array, in the order in which they are stored.
fn array_elements(
    first: &MdfChannel,
    array: &MetadataBlock,
) -> Result<Vec<MdfChannel>, ChannelError> {
    let flags = array.number(ca::FLAGS)?;
    let byte_step = array.number(ca::BYTE_STEP)? as usize;
    let sizes = (0..array.number(ca::DIMENSION_COUNT)?)
        .map(|dimension| array.number(ca::DIMENSION_SIZES.element(dimension)))
        .collect::<Result<Vec<_>, _>>()?;

    let count = sizes.iter().copied().try_fold(1, u64::checked_mul).unwrap_or(u64::MAX);
    if count > MAX_ARRAY_ELEMENTS || sizes.len() > MAX_ARRAY_DIMENSIONS {
        return Err(ChannelError::LargeArray);
    }
    let is_regular = array.number(ca::STORAGE)? == ca::STORAGE_IN_ONE_RECORD
        && array.link(ca::COMPOSITION_LINK) == 0
        && flags & ca::FLAG_DYNAMIC_SIZE == 0
        && byte_step > 0;
    if !is_regular {
        return Err(ChannelError::IrregularArray);
    }

    let is_column_major = flags & ca::FLAG_COLUMN_MAJOR != 0;
    let bit_step = array.number(ca::INVALIDATION_BIT_STEP)? as usize;
    let elements = (0..count as usize).map(|position| MdfChannel {
        name: format!("{}{}", first.name, subscripts(position as u64, &sizes, is_column_major)),
        byte_offset: first.byte_offset + position * byte_step,
        invalidation_bit: first.invalidation_bit.map(|bit| bit + position * bit_step),
        ..first.clone()
    });
    Ok(elements.collect())
}

/// Spells the indices of the element at a position in storage, such as `[2][0]`.
fn subscripts(mut position: u64, sizes: &[u64], is_column_major: bool) -> String {
    let mut indices = vec![0; sizes.len()];
    // The dimension that varies fastest is split off first.
    for step in 0..sizes.len() {
        let dimension = if is_column_major { step } else { sizes.len() - 1 - step };
        indices[dimension] = position % sizes[dimension];
        position /= sizes[dimension];
    }
    indices.iter().map(|index| format!("[{index}]")).collect()
}
