//! Reads the records of any MCAP stream one by one. Unlike the `mcap` crate's reader of messages,
//! it also yields attachments and metadata.

use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use bytes::Bytes;
use mcap::read::{ChannelAccumulator, parse_record};
use mcap::records::{Record, op};
use mcap::sans_io::{LinearReadEvent, LinearReader, LinearReaderOptions};
use mcap::{Channel, McapError, McapResult};

/// Every record begins with an opcode and the length of its body.
pub const RECORD_HEADER_BYTES: usize = 9;

/// A record may be longer than its file when decompressed. One that exceeds both this and the file
/// has a damaged length.
const MAX_RECORD_BYTES: u64 = 512 << 20;

/// The beginning of a record, for code that steps through a file by offsets.
pub struct RecordHeader {
    pub opcode: u8,
    pub body_bytes: u64,
}

impl RecordHeader {
    #[inline]
    pub fn parse(bytes: [u8; RECORD_HEADER_BYTES]) -> Self {
        let [opcode, length @ ..] = bytes;
        Self { opcode, body_bytes: u64::from_le_bytes(length) }
    }

    pub fn read_at(file: &File, offset: u64) -> io::Result<Self> {
        let mut bytes = [0; RECORD_HEADER_BYTES];
        file.read_exact_at(&mut bytes, offset)?;
        Ok(Self::parse(bytes))
    }
}

/// A message, whose times are in ns since the Unix epoch.
pub struct McapMessage {
    pub channel: Arc<Channel<'static>>,
    pub log_time: u64,
    pub publish_time: u64,
    pub data: Bytes,
}

pub enum McapItem {
    Message(McapMessage),
    /// An attachment or metadata, not yet parsed.
    Extra {
        opcode: u8,
        body: Vec<u8>,
    },
}

pub struct RecordReader<R> {
    source: R,
    reader: LinearReader,
    channels: ChannelAccumulator<'static>,
    /// The summary, which follows the data, only repeats the schemas and channels.
    is_in_summary: bool,
}

impl<R: Read> RecordReader<R> {
    pub fn new(source: R, file_bytes: u64) -> Self {
        let longest = usize::try_from(file_bytes.max(MAX_RECORD_BYTES)).unwrap_or(usize::MAX);
        let options = LinearReaderOptions::default()
            .with_record_length_limit(longest)
            .with_validate_chunk_crcs(true);
        Self {
            source,
            reader: LinearReader::new_with_options(options),
            channels: ChannelAccumulator::default(),
            is_in_summary: false,
        }
    }

    /// Returns the next item, or `None` at the end of the file. Nothing can be read after an error.
    pub fn read(&mut self) -> McapResult<Option<McapItem>> {
        while let Some(event) = self.reader.next_event() {
            let (opcode, body) = match event? {
                LinearReadEvent::Record { opcode, data } => (opcode, data),
                LinearReadEvent::ReadRequest(bytes) => {
                    self.fill(bytes)?;
                    continue;
                }
            };

            // Only messages, schemas and channels are parsed here.
            match opcode {
                op::MESSAGE | op::SCHEMA | op::CHANNEL => {}
                op::ATTACHMENT | op::METADATA => {
                    return Ok(Some(McapItem::Extra { opcode, body: body.to_vec() }));
                }
                op::DATA_END => {
                    self.is_in_summary = true;
                    continue;
                }
                _ => continue,
            }

            match parse_record(opcode, body)? {
                Record::Schema { header, data } if !self.is_in_summary => {
                    self.channels.add_schema_from_slice(header, &data)?;
                }
                Record::Channel(channel) if !self.is_in_summary => {
                    self.channels.add_channel(channel)?;
                }
                Record::Message { header, data } => {
                    let Some(channel) = self.channels.get(header.channel_id) else {
                        return Err(McapError::UnknownChannel(header.sequence, header.channel_id));
                    };
                    return Ok(Some(McapItem::Message(McapMessage {
                        channel,
                        log_time: header.log_time,
                        publish_time: header.publish_time,
                        data: data.into_owned().into(),
                    })));
                }
                _ => {}
            }
        }
        Ok(None)
    }

    /// The channels that were defined so far.
    pub fn into_channels(self) -> ChannelAccumulator<'static> {
        self.channels
    }

    /// Gives up to so many bytes to the parser, which does no I/O itself.
    fn fill(&mut self, bytes: usize) -> McapResult<()> {
        loop {
            match self.source.read(self.reader.insert(bytes)) {
                Ok(read) => {
                    self.reader.notify_read(read);
                    return Ok(());
                }
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
}
