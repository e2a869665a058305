//! The messages of an MCAP file.

use std::fs::File;
use std::io::{BufReader, Cursor, Read, Seek, SeekFrom};
use std::path::Path;

use jiff::Timestamp;
use mcap::Channel;
use mcap::io::MessageReader;
use mcap::sans_io::LinearReaderOptions;
use tidewire_text::unpack;

use super::chunks::{self, Chunk};
use super::export::{CHANNEL_QOS, QOS};
use super::identity::{identity, of_packed};
use super::importer::{ChannelInfo, Importer, Messages};
use super::schema::Schema;
use crate::FilesError;

/// A record may be longer than its file when decompressed. One that exceeds both this and the file has a damaged
/// length.
const MAX_RECORD_BYTES: u64 = 512 << 20;

/// Reads a file that may be compressed as a whole.
pub fn read(path: &Path, is_packed: bool, importer: &mut Importer<'_>) -> Result<(), FilesError> {
    let mut file = File::open(path).map_err(FilesError::io("open", path))?;
    let length = file.metadata().map_err(FilesError::io("read", path))?.len();
    let own = identity(path, &file, importer.recording())?;
    let plain = is_packed.then(|| of_packed(path, importer.recording())).transpose()?;
    let mut messages = importer.file(plain.unwrap_or(own), path);
    messages.former = is_packed.then_some(own);
    let source: Box<dyn Read> = if is_packed {
        unpack(file).map_err(FilesError::io("read", path))?
    } else {
        let rest = chunks::read(&file, |chunk| take(chunk, &mut messages))?;
        for what in rest.beside {
            messages.lacks(format!("{what} is not imported: a recording has no place for it"));
        }
        file.seek(SeekFrom::Start(rest.offset)).map_err(FilesError::io("read", path))?;
        Box::new(Cursor::new(rest.before).chain(file))
    };
    let longest = usize::try_from(length.max(MAX_RECORD_BYTES)).unwrap_or(usize::MAX);
    let options = LinearReaderOptions::default()
        .with_record_length_limit(longest)
        .with_validate_chunk_crcs(true);
    let source = BufReader::with_capacity(1 << 20, source);
    for message in MessageReader::new_with_options(source, options) {
        let message = match message {
            Ok(message) => message,
            Err(error) => {
                messages.ends_early(&error);
                break;
            }
        };
        let times = times(message.publish_time, message.log_time);
        let about = || about(&message.channel);
        messages.take(message.channel.id, times, message.data.into_owned().into(), about)?;
    }
    messages.end();
    Ok(())
}

/// Imports a chunk's messages. Large payloads stay compressed as they are.
fn take(chunk: Chunk, messages: &mut Messages<'_, '_>) -> Result<(), FilesError> {
    if !chunk.is_sound
        && let (Some(first), Some(last)) = (chunk.messages.first(), chunk.messages.last())
    {
        let time = |ns: u64| Timestamp::from_nanosecond(ns.into()).unwrap_or_default();
        messages.lacks(format!(
            "a checksum is wrong: of {} messages from {} to {} some may have changed",
            chunk.messages.len(),
            time(first.log_time),
            time(last.log_time),
        ));
    }
    if let Some(compressed) = chunk.compressed {
        messages.load().enter(compressed, chunk.plain)?;
    }
    for message in chunk.messages {
        let times = times(message.publish_time, message.log_time);
        messages.take(message.channel.id, times, message.data, || about(&message.channel))?;
    }
    Ok(messages.load().leave()?)
}

/// A message's source and reception times.
fn times(publish: u64, log: u64) -> Option<(i64, i64)> {
    i64::try_from(publish).ok().zip(log.try_into().ok())
}

fn about<'a>(channel: &'a Channel<'_>) -> ChannelInfo<'a> {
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
