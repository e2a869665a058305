//! Reads the records of any MCAP stream one by one. Unlike the `mcap` crate's reader of messages, it also yields attachments and metadata.

use std::io::{ErrorKind, Read};

use mcap::read::{ChannelAccumulator, parse_record};
use mcap::records::{Record, op};
use mcap::sans_io::{LinearReadEvent, LinearReader, LinearReaderOptions};
use mcap::{McapError, McapResult};

use super::chunks::Message;

/// A record may be longer than its file when decompressed. One that exceeds both this and the file has a damaged
/// length.
const MAX_RECORD_BYTES: u64 = 512 << 20;

pub enum Content {
    Message(Message),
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
    /// The summary only repeats the schemas and channels.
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

    /// `None` at the end of the file. Nothing can be read after an error.
    pub fn read(&mut self) -> McapResult<Option<Content>> {
        while let Some(event) = self.reader.next_event() {
            let (opcode, body) = match event? {
                LinearReadEvent::Record { opcode, data } => (opcode, data),
                LinearReadEvent::ReadRequest(bytes) => {
                    self.fill(bytes)?;
                    continue;
                }
            };
            match opcode {
                op::MESSAGE | op::SCHEMA | op::CHANNEL => {}
                op::ATTACHMENT | op::METADATA => {
                    return Ok(Some(Content::Extra { opcode, body: body.to_vec() }));
                }
                _ => {
                    self.is_in_summary |= opcode == op::DATA_END;
                    continue;
                }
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
                    return Ok(Some(Content::Message(Message {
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
