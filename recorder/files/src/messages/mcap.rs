//! Imports an MCAP file: its messages, and its *extras*, which are attachments and metadata.
//!
//! The parallel reader in `chunks` goes as far as it can, and the sequential one in `records` reads
//! the rest. Damage ends the import with a note, and what came before it stays imported.

use std::fs::File;
use std::io::{BufReader, Cursor, ErrorKind, Read, Seek, SeekFrom};
use std::path::Path;
use std::sync::Arc;

use jiff::Timestamp;
use mcap::Channel;
use mcap::records::op;
use tidewire_text::unpack;

use super::channel::{CHANNEL_QOS_KEY, QOS_KEY};
use super::chunks::{self, DecompressedChunk, RecordLocation};
use super::extras::{ExtraError, ExtraRecord, ExtrasWriter, MAX_EXTRA_BYTES};
use super::identity::{identify, identify_packed};
use super::importer::{FileMessages, MessageImporter, MessageTimes};
use super::records::{McapItem, McapMessage, RecordReader};
use super::register::{ChannelInfo, FileIdentities};
use super::schema::EmbeddedSchema;
use crate::FilesError;

const READ_BUFFER_BYTES: usize = 1 << 20;

/// Reads a file, which `is_packed` if it is compressed as a whole.
pub fn read(
    path: &Path,
    is_packed: bool,
    importer: &mut MessageImporter<'_>,
) -> Result<(), FilesError> {
    let mut file = File::open(path).map_err(FilesError::io("open", path))?;
    let length = file.metadata().map_err(FilesError::io("read", path))?.len();

    let raw_identity = identify(path, &file, importer.recording())?;
    let identities = if is_packed {
        FileIdentities {
            current: identify_packed(path, importer.recording())?,
            legacy: Some(raw_identity),
        }
    } else {
        FileIdentities { current: raw_identity, legacy: None }
    };
    let extras = ExtrasWriter::new(importer.recording(), identities.current);
    let messages = importer.begin_file(path, identities);
    let mut import = McapImport { messages, extras, used_channels: Vec::new() };

    let unread: Box<dyn Read> = if is_packed {
        // The parallel reader needs random access.
        unpack(file).map_err(FilesError::io("read", path))?
    } else {
        let remainder = chunks::read(&file, |chunk, messages| import.add_chunk(chunk, messages))?;
        for location in &remainder.extras {
            match read_extra(&file, location) {
                Ok(body) => import.add_extra(location.opcode, &body)?,
                Err(error) => import.note_lost_extra(location.opcode, &error),
            }
        }
        file.seek(SeekFrom::Start(remainder.offset)).map_err(FilesError::io("read", path))?;
        Box::new(Cursor::new(remainder.preamble).chain(file))
    };
    import.add_records(RecordReader::new(
        BufReader::with_capacity(READ_BUFFER_BYTES, unread),
        length,
    ))?;
    import.finish()
}

struct McapImport<'i, 'a> {
    messages: FileMessages<'i, 'a>,
    extras: ExtrasWriter,
    /// The channels that have messages.
    used_channels: Vec<Arc<Channel<'static>>>,
}

impl McapImport<'_, '_> {
    fn add_records(&mut self, mut records: RecordReader<impl Read>) -> Result<(), FilesError> {
        loop {
            match records.read() {
                Ok(Some(McapItem::Message(message))) => self.add_message(message)?,
                Ok(Some(McapItem::Extra { opcode, body })) => self.add_extra(opcode, &body)?,
                Ok(None) => return Ok(()),
                Err(error) => {
                    self.messages.note_unreadable_rest(error);
                    return Ok(());
                }
            }
        }
    }

    fn add_chunk(
        &mut self,
        chunk: DecompressedChunk,
        messages: Vec<McapMessage>,
    ) -> Result<(), FilesError> {
        if !chunk.is_intact
            && let (Some(first), Some(last)) = (messages.first(), messages.last())
        {
            let time = |ns: u64| Timestamp::from_nanosecond(ns.into()).unwrap_or_default();
            self.messages.note(format!(
                "a checksum is wrong: of {} messages from {} to {} some may have changed",
                messages.len(),
                time(first.log_time),
                time(last.log_time),
            ));
        }

        // Between `enter` and `leave` the store knows that payloads are slices of these frames, so
        // large ones stay compressed as they are.
        if let Some(frames) = chunk.zstd_frames {
            self.messages.loader().enter(frames, chunk.plain)?;
        }
        for message in messages {
            self.add_message(message)?;
        }
        Ok(self.messages.loader().leave()?)
    }

    fn add_message(&mut self, message: McapMessage) -> Result<(), FilesError> {
        let times = signed_times(&message);
        let McapMessage { channel, data, .. } = message;
        self.messages.add(channel.id, times, data, || {
            // This runs once for each channel, at its first message.
            self.used_channels.push(channel.clone());
            describe_channel(&channel)
        })
    }

    fn add_extra(&mut self, opcode: u8, body: &[u8]) -> Result<(), FilesError> {
        match ExtraRecord::parse(opcode, body) {
            Ok(extra) => self.extras.add(&extra)?,
            Err(error) => self.note_lost_extra(opcode, &error),
        }
        Ok(())
    }

    fn note_lost_extra(&mut self, opcode: u8, error: &ExtraError) {
        let what = if opcode == op::ATTACHMENT { "an attachment" } else { "a metadata record" };
        self.messages.note(format!("{what} is not imported: {error}"));
    }

    fn finish(mut self) -> Result<(), FilesError> {
        // An export finds the extras of a file through its messages.
        let has_messages = !self.used_channels.is_empty();
        if !has_messages && !self.extras.is_empty() {
            self.messages
                .note("its attachments and metadata are not imported, since it has no messages");
        }
        self.messages.finish();

        for channel in &self.used_channels {
            self.extras.add_channel(channel)?;
        }
        if has_messages { self.extras.finish() } else { Ok(()) }
    }
}

fn read_extra(file: &File, location: &RecordLocation) -> Result<Vec<u8>, ExtraError> {
    location.read_body(file, MAX_EXTRA_BYTES).map_err(|error| match error.kind() {
        ErrorKind::FileTooLarge => ExtraError::TooLarge,
        _ => ExtraError::Incomplete,
    })
}

/// Returns `None` if a time is too late for the signed nanoseconds of a recording.
fn signed_times(message: &McapMessage) -> Option<MessageTimes> {
    Some(MessageTimes {
        published: message.publish_time.try_into().ok()?,
        logged: message.log_time.try_into().ok()?,
    })
}

pub fn describe_channel<'a>(channel: &'a Channel<'_>) -> ChannelInfo<'a> {
    let schema = channel.schema.as_ref().map(|schema| EmbeddedSchema {
        name: &schema.name,
        encoding: &schema.encoding,
        data: &schema.data,
    });
    // The channel's own QoS is more exact than the list for its whole topic.
    let qos = channel.metadata.get(CHANNEL_QOS_KEY).or_else(|| channel.metadata.get(QOS_KEY));
    ChannelInfo {
        topic: &channel.topic,
        type_name: schema.map_or("", |schema| schema.name),
        encoding: &channel.message_encoding,
        schema,
        metadata: Some(&channel.metadata),
        qos: qos.map(String::as_str),
    }
}
