//! Reads the records of an MDF *channel group*: channels that are measured together.
//!
//! Records have a fixed length. Values of variable length, such as strings, lie in separate *signal
//! data*, and the record has their offsets.

use std::collections::HashMap;

use super::block::little_endian;
use super::channel::{MdfChannel, ValueLocation};
use super::conversion::ChannelValue;
use super::data::{DataStream, LENGTH_PREFIX_BYTES};
use super::error::MdfError;

pub struct ChannelGroup {
    pub name: String,
    pub channels: Vec<MdfChannel>,
    /// Channels that cannot be read, each with the reason.
    pub left_out: Vec<String>,

    pub records: DataStream,
    /// The number of records that can be read.
    pub record_count: u64,
    /// Why there are fewer than there should be.
    pub damage: Option<MdfError>,
    pub record_bytes: u64,
    /// So many bytes of a record are values. The rest are invalidation bits.
    pub value_bytes: usize,
    /// The key is the link in [`ValueLocation::SignalData`].
    pub signal_data: HashMap<u64, SignalData>,
}

/// A buffer for one record at a time.
#[derive(Default)]
pub struct LoadedRecord {
    index: u64,
    bytes: Vec<u8>,
}

/// Variable-length values, each prefixed with its length.
pub struct SignalData {
    pub stream: DataStream,
    /// The offset of the next value, if the records of an unfinished file do not hold it. Each
    /// value must then be read once, and in order.
    pub next_offset: Option<u64>,
}

impl ChannelGroup {
    pub fn time_channel(&self) -> Option<usize> {
        self.channels.iter().position(|channel| channel.is_time)
    }

    pub fn load(&mut self, index: u64, record: &mut LoadedRecord) -> Result<(), MdfError> {
        record.index = index;
        self.records.read(index * self.record_bytes, self.record_bytes, &mut record.bytes)
    }

    /// Returns a channel's physical value in a record of this group.
    pub fn value(
        &mut self,
        channel: usize,
        record: &LoadedRecord,
    ) -> Result<ChannelValue, MdfError> {
        let channel = &self.channels[channel];
        let raw = match channel.location {
            ValueLocation::RecordIndex => ChannelValue::Unsigned(record.index),
            ValueLocation::InRecord => channel.decode(channel.bytes_in(&record.bytes)),
            ValueLocation::InRecordWithLength { length_channel } => {
                let bytes = channel.bytes_in(&record.bytes);
                let length = self.stated_length(length_channel, record).unwrap_or(bytes.len());
                channel.decode(&bytes[..length.min(bytes.len())])
            }
            ValueLocation::SignalData { link } => match self.signal_data.get_mut(&link) {
                Some(data) => channel.decode(&data.read(channel.bytes_in(&record.bytes))?),
                None => ChannelValue::Missing,
            },
        };

        // Even an invalid value is read first, so that signal data advance past it.
        let is_valid = channel.is_valid(&record.bytes[self.value_bytes..]);
        Ok(if is_valid { channel.conversion.apply(raw) } else { ChannelValue::Missing })
    }

    /// Returns the raw number in the channel whose block is at an offset.
    fn stated_length(&self, block_offset: u64, record: &LoadedRecord) -> Option<usize> {
        let channel = self.channels.iter().find(|channel| {
            channel.block_offset == block_offset && channel.location == ValueLocation::InRecord
        })?;
        let length = channel.decode(channel.bytes_in(&record.bytes)).number()?;
        Some(length as usize)
    }
}

impl SignalData {
    fn read(&mut self, offset_in_record: &[u8]) -> Result<Vec<u8>, MdfError> {
        let offset = self.next_offset.unwrap_or_else(|| little_endian(offset_in_record));
        let mut bytes = Vec::new();
        let length = self.stream.read_length_prefix(offset, &mut bytes)?;
        let start = offset + LENGTH_PREFIX_BYTES;
        self.stream.read(start, length, &mut bytes)?;
        if let Some(next_offset) = &mut self.next_offset {
            *next_offset = start + length;
        }
        Ok(bytes)
    }
}
