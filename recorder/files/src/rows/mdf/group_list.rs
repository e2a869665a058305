//! Finds the channel groups of an MDF file, and pairs each with its records.
//!
//! A *data group* (DG block) has one stream of records, and one or more *channel groups* (CG
//! blocks) that describe them. With several, each record begins with the ID of its channel group. A
//! channel group with records of variable length is no table: it holds the strings or bytes of
//! another.

use std::collections::HashMap;
use std::fs::File;
use std::rc::Rc;

use super::block::{BlockField, BlockReader, MetadataBlock};
use super::channel::{MdfChannel, ValueLocation};
use super::channel_list::{self, ChannelList};
use super::conversion_block::ConversionCache;
use super::data::DataStream;
use super::error::MdfError;
use super::group::{ChannelGroup, SignalData};
use super::sort::{self, RecordLength};

const DG_CHANNEL_GROUPS_LINK: usize = 1;
const DG_DATA_LINK: usize = 2;
const DG_RECORD_ID_BYTES: BlockField = BlockField { offset: 0, bytes: 1 };

const CG_CHANNELS_LINK: usize = 1;
const CG_NAME_LINK: usize = 2;
const CG_RECORD_ID: BlockField = BlockField { offset: 0, bytes: 8 };
const CG_RECORD_COUNT: BlockField = BlockField { offset: 8, bytes: 8 };
const CG_FLAGS: BlockField = BlockField { offset: 16, bytes: 2 };
const CG_VALUE_BYTES: BlockField = BlockField { offset: 24, bytes: 4 };
const CG_INVALIDATION_BYTES: BlockField = BlockField { offset: 28, bytes: 4 };
const CG_FLAG_VARIABLE_LENGTH: u64 = 1;

/// The finalisation steps that a logger has left undone when it was switched off.
#[derive(Clone, Copy, Default)]
pub struct UnfinishedSteps {
    lacks_record_counts: bool,
    lacks_last_block_length: bool,
    lacks_signal_offsets: bool,
}

impl UnfinishedSteps {
    pub fn from_flags(flags: u64) -> Self {
        Self {
            lacks_record_counts: flags & 1 != 0,
            lacks_last_block_length: flags & (1 << 2) != 0,
            lacks_signal_offsets: flags & (1 << 6) != 0,
        }
    }
}

struct DataGroupMetadata {
    block: MetadataBlock,
    channel_groups: Vec<ChannelGroupMetadata>,
}

struct ChannelGroupMetadata {
    block: MetadataBlock,
    channels: ChannelList,
}

/// Returns the channel groups of all data groups from `link` on, in the order of the file.
pub fn read(
    blocks: &BlockReader,
    link: u64,
    unfinished: UnfinishedSteps,
) -> Result<Vec<ChannelGroup>, MdfError> {
    let file = Rc::new(blocks.file.try_clone()?);
    let mut groups = Vec::new();
    // All metadata are read first, since a data block without a length ends at the next known
    // block.
    for data_group in read_metadata(blocks, link)? {
        let mut records = DataGroupRecords::open(blocks, &file, &data_group, unfinished)?;
        for metadata in data_group.channel_groups {
            groups.extend(records.take_group(metadata)?);
        }
    }
    Ok(groups)
}

fn read_metadata(blocks: &BlockReader, link: u64) -> Result<Vec<DataGroupMetadata>, MdfError> {
    let mut conversions = ConversionCache::default();
    let mut data_groups = Vec::new();
    for data_group in blocks.list(link, b"DG")? {
        let mut channel_groups = Vec::new();
        for block in blocks.list(data_group.link(DG_CHANNEL_GROUPS_LINK), b"CG")? {
            let value_bytes = block.number(CG_VALUE_BYTES)?;
            let first_channel = block.link(CG_CHANNELS_LINK);
            let channels =
                channel_list::read(blocks, &mut conversions, first_channel, value_bytes)?;
            channel_groups.push(ChannelGroupMetadata { block, channels });
        }
        data_groups.push(DataGroupMetadata { block: data_group, channel_groups });
    }
    Ok(data_groups)
}

fn record_length(channel_group: &MetadataBlock) -> Result<RecordLength, MdfError> {
    let is_variable = channel_group.number(CG_FLAGS)? & CG_FLAG_VARIABLE_LENGTH != 0;
    let bytes =
        channel_group.number(CG_VALUE_BYTES)? + channel_group.number(CG_INVALIDATION_BYTES)?;
    Ok(if is_variable { RecordLength::Variable } else { RecordLength::Fixed(bytes) })
}

/// The records of one data group, separated by ID, until their channel groups take them.
struct DataGroupRecords<'a> {
    blocks: &'a BlockReader,
    file: &'a Rc<File>,
    unfinished: UnfinishedSteps,
    ids_by_block_offset: HashMap<u64, u64>,
    lengths: HashMap<u64, RecordLength>,
    streams: HashMap<u64, DataStream>,
    /// Damage to the shared stream is reported once, with the first channel group.
    damage: Option<MdfError>,
}

impl<'a> DataGroupRecords<'a> {
    fn open(
        blocks: &'a BlockReader,
        file: &'a Rc<File>,
        data_group: &DataGroupMetadata,
        unfinished: UnfinishedSteps,
    ) -> Result<Self, MdfError> {
        let link = data_group.block.link(DG_DATA_LINK);
        let mut data = DataStream::open(blocks, file, link, unfinished.lacks_last_block_length);

        let mut ids_by_block_offset = HashMap::new();
        let mut lengths = HashMap::new();
        for ChannelGroupMetadata { block, .. } in &data_group.channel_groups {
            let id = block.number(CG_RECORD_ID)?;
            ids_by_block_offset.insert(block.offset, id);
            lengths.insert(id, record_length(block)?);
        }

        let id_bytes = data_group.block.number(DG_RECORD_ID_BYTES)?;
        let mut streams = HashMap::new();
        let mut damage = None;
        match &data_group.channel_groups[..] {
            [] => {}
            [only] if id_bytes == 0 => {
                damage = data.damage.take();
                streams.insert(ids_by_block_offset[&only.block.offset], data);
            }
            _ if matches!(id_bytes, 1 | 2 | 4 | 8) => {
                streams = sort::by_group(&mut data, id_bytes, &lengths)?;
                damage = data.damage;
            }
            _ => return Err(MdfError::IndistinctGroups { offset: data_group.block.offset }),
        }
        Ok(Self { blocks, file, unfinished, ids_by_block_offset, lengths, streams, damage })
    }

    /// Returns `None` for a channel group that is no table, or whose records another one has taken.
    fn take_group(
        &mut self,
        metadata: ChannelGroupMetadata,
    ) -> Result<Option<ChannelGroup>, MdfError> {
        let ChannelGroupMetadata { block, channels } = metadata;
        let id = self.ids_by_block_offset[&block.offset];
        let RecordLength::Fixed(record_bytes) = self.lengths[&id] else { return Ok(None) };
        let Some(records) = self.streams.remove(&id) else { return Ok(None) };
        let signal_data = self.take_all_signal_data(&channels.readable);

        let present = records.len().checked_div(record_bytes).unwrap_or(0);
        let declared = if self.unfinished.lacks_record_counts {
            present
        } else {
            block.number(CG_RECORD_COUNT)?
        };
        let mut damage = self.damage.take();
        if record_bytes > 0 && present < declared {
            damage.get_or_insert(MdfError::MissingRecords { present, declared });
        }

        Ok(Some(ChannelGroup {
            name: self.blocks.text(block.link(CG_NAME_LINK))?,
            channels: channels.readable,
            left_out: channels.left_out,
            records,
            record_count: present.min(declared),
            damage,
            record_bytes,
            value_bytes: block.number(CG_VALUE_BYTES)? as usize,
            signal_data,
        }))
    }

    fn take_all_signal_data(&mut self, channels: &[MdfChannel]) -> HashMap<u64, SignalData> {
        let mut by_link = HashMap::new();
        for channel in channels {
            if let ValueLocation::SignalData { link } = channel.location {
                by_link.entry(link).or_insert_with(|| self.take_signal_data(link));
            }
        }
        by_link
    }

    /// The link leads either to a channel group of variable length, or to data blocks of its own.
    fn take_signal_data(&mut self, link: u64) -> SignalData {
        if let Some(id) = self.ids_by_block_offset.get(&link)
            && let Some(stream) = self.streams.remove(id)
        {
            let next_offset = self.unfinished.lacks_signal_offsets.then_some(0);
            return SignalData { stream, next_offset };
        }
        let stream = DataStream::open(self.blocks, self.file, link, false);
        SignalData { stream, next_offset: None }
    }
}
