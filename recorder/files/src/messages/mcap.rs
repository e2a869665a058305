//! The messages of an MCAP file.

use std::fs::File;
use std::io::{BufReader, Cursor, Read, Seek, SeekFrom};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use jiff::Timestamp;
use mcap::Channel;
use mcap::records::op;
use tidewire_text::unpack;

use super::channel::{CHANNEL_QOS, QOS};
use super::chunks::{self, Chunk, Message, RecordPlace};
use super::extras::{Extra, ExtraError, ExtrasWriter, MAX_EXTRA_BYTES};
use super::identity::{identity, of_packed};
use super::importer::{ChannelInfo, Importer, Messages};
use super::records::{Content, RecordReader};
use super::schema::Schema;
use crate::FilesError;

/// The import of one file.
struct McapImport<'i, 'a> {
    messages: Messages<'i, 'a>,
    extras: ExtrasWriter,
    /// The channels that have messages.
    channels: Vec<Arc<Channel<'static>>>,
}

/// Reads a file that may be compressed as a whole.
pub fn read(path: &Path, is_packed: bool, importer: &mut Importer<'_>) -> Result<(), FilesError> {
    let mut file = File::open(path).map_err(FilesError::io("open", path))?;
    let length = file.metadata().map_err(FilesError::io("read", path))?.len();
    let own = identity(path, &file, importer.recording())?;
    let plain = is_packed.then(|| of_packed(path, importer.recording())).transpose()?;
    let extras = ExtrasWriter::new(importer.recording(), plain.unwrap_or(own));
    let mut messages = importer.file(plain.unwrap_or(own), path);
    messages.former = is_packed.then_some(own);
    let mut import = McapImport { messages, extras, channels: Vec::new() };
    let source: Box<dyn Read> = if is_packed {
        unpack(file).map_err(FilesError::io("read", path))?
    } else {
        let rest = chunks::read(&file, |chunk| import.take_chunk(chunk))?;
        for place in &rest.extras {
            match read_body(&file, place) {
                Ok(body) => import.take_extra(place.opcode, &body)?,
                Err(error) => import.leave_out(place.opcode, &error),
            }
        }
        file.seek(SeekFrom::Start(rest.offset)).map_err(FilesError::io("read", path))?;
        Box::new(Cursor::new(rest.before).chain(file))
    };
    import.take_records(RecordReader::new(BufReader::with_capacity(1 << 20, source), length))?;
    import.end()
}

impl McapImport<'_, '_> {
    fn take_records(&mut self, mut records: RecordReader<impl Read>) -> Result<(), FilesError> {
        loop {
            match records.read() {
                Ok(Some(Content::Message(message))) => self.take_message(message)?,
                Ok(Some(Content::Extra { opcode, body })) => self.take_extra(opcode, &body)?,
                Ok(None) => return Ok(()),
                Err(error) => {
                    self.messages.ends_early(&error);
                    return Ok(());
                }
            }
        }
    }

    /// Imports a chunk's messages. Large payloads stay compressed as they are.
    fn take_chunk(&mut self, chunk: Chunk) -> Result<(), FilesError> {
        if !chunk.is_sound
            && let (Some(first), Some(last)) = (chunk.messages.first(), chunk.messages.last())
        {
            let time = |ns: u64| Timestamp::from_nanosecond(ns.into()).unwrap_or_default();
            self.messages.lacks(format!(
                "a checksum is wrong: of {} messages from {} to {} some may have changed",
                chunk.messages.len(),
                time(first.log_time),
                time(last.log_time),
            ));
        }
        if let Some(compressed) = chunk.compressed {
            self.messages.load().enter(compressed, chunk.plain)?;
        }
        for message in chunk.messages {
            self.take_message(message)?;
        }
        Ok(self.messages.load().leave()?)
    }

    fn take_message(&mut self, message: Message) -> Result<(), FilesError> {
        let Message { channel, log_time, publish_time, data } = message;
        self.messages.take(channel.id, times(publish_time, log_time), data, || {
            self.channels.push(channel.clone());
            about(&channel)
        })
    }

    fn take_extra(&mut self, opcode: u8, body: &[u8]) -> Result<(), FilesError> {
        match Extra::parse(opcode, body) {
            Ok(extra) => self.extras.add(&extra)?,
            Err(error) => self.leave_out(opcode, &error),
        }
        Ok(())
    }

    fn leave_out(&mut self, opcode: u8, error: &ExtraError) {
        let what = if opcode == op::ATTACHMENT { "an attachment" } else { "a metadata record" };
        self.messages.lacks(format!("{what} is not imported: {error}"));
    }

    fn end(mut self) -> Result<(), FilesError> {
        // An export finds the extras of a file through its messages.
        let has_messages = !self.channels.is_empty();
        if !has_messages && !self.extras.is_empty() {
            let what = "its attachments and metadata are not imported, since it has no messages";
            self.messages.lacks(what.to_owned());
        }
        self.messages.end();
        for channel in &self.channels {
            self.extras.add_channel(channel)?;
        }
        if has_messages { self.extras.finish() } else { Ok(()) }
    }
}

fn read_body(file: &File, place: &RecordPlace) -> Result<Vec<u8>, ExtraError> {
    if place.length > MAX_EXTRA_BYTES {
        return Err(ExtraError::TooLarge);
    }
    let mut body = vec![0; place.length as usize];
    file.read_exact_at(&mut body, place.start).map_err(|_| ExtraError::Incomplete)?;
    Ok(body)
}

/// A message's source and reception times.
fn times(publish: u64, log: u64) -> Option<(i64, i64)> {
    i64::try_from(publish).ok().zip(log.try_into().ok())
}

pub fn about<'a>(channel: &'a Channel<'_>) -> ChannelInfo<'a> {
    let schema = channel.schema.as_ref();
    ChannelInfo {
        topic: &channel.topic,
        type_name: schema.map_or("", |schema| &schema.name),
        encoding: &channel.message_encoding,
        schema: schema.map(|schema| Schema {
            name: &schema.name,
            encoding: &schema.encoding,
            data: &schema.data,
        }),
        metadata: Some(&channel.metadata),
        qos: [CHANNEL_QOS, QOS]
            .iter()
            .find_map(|key| channel.metadata.get(*key))
            .map(String::as_str),
    }
}
