//! Validates the lengths in Arrow IPC data before Arrow's reader sees them. That reader allocates
//! as much as they say, and a failed allocation aborts the process. Other damage is left for it to
//! find.
//!
//! A *message* is a prefix with the length of its metadata, that metadata, and a body of buffers. A
//! stream is a sequence of messages. A file also has a footer that lists them as *blocks*.

use std::io::{Read, Seek, SeekFrom};

use arrow::error::ArrowError;
use arrow_ipc::{Block, Message};

/// This limits the size of a buffer after decompression.
const MAX_BUFFER_BYTES: i64 = 4 << 30;

const CONTINUATION_MARKER: [u8; 4] = [0xff; 4];

/// A file ends with the length of its footer (4 bytes) and `ARROW1`.
const TRAILER_BYTES: i64 = 10;

/// Checks the messages that a file's footer lists, and rewinds the file.
pub fn check_file(file: &mut (impl Read + Seek)) -> Result<(), ArrowError> {
    let footer_end = file.seek(SeekFrom::End(-TRAILER_BYTES))?;
    let footer_bytes = u32::from_le_bytes(read_array(file)?);
    let footer_start = footer_end.checked_sub(footer_bytes.into()).ok_or_else(damaged_length)?;

    file.seek(SeekFrom::Start(footer_start))?;
    let mut footer = vec![0; footer_bytes as usize];
    file.read_exact(&mut footer)?;
    let footer = arrow_ipc::root_as_footer(&footer).map_err(|_| damaged_length())?;

    for block in footer.recordBatches().into_iter().chain(footer.dictionaries()).flatten() {
        check_block(file, block, footer_end)?;
    }
    Ok(file.rewind()?)
}

fn check_block(file: &mut (impl Read + Seek), block: &Block, limit: u64) -> Result<(), ArrowError> {
    let offset = bounded(block.offset(), limit)?;
    let metadata_bytes = bounded(block.metaDataLength().into(), limit)?;
    let body_bytes = bounded(block.bodyLength(), limit)?;

    // Like the reader, this tolerates metadata that runs on into the body. The body is read only
    // then.
    file.seek(SeekFrom::Start(offset))?;
    let mut bytes = Vec::new();
    for more in [metadata_bytes, body_bytes] {
        file.by_ref().take(more).read_to_end(&mut bytes)?;
        let metadata = bytes.get(prefix_bytes(&bytes)..).unwrap_or_default();
        if let Ok(message) = arrow_ipc::root_as_message(metadata) {
            return check_buffers(file, &message, offset + metadata_bytes);
        }
    }
    Ok(())
}

/// Checks the messages of a stream as far as they can be parsed, and rewinds it.
pub fn check_stream(stream: &mut (impl Read + Seek)) -> Result<(), ArrowError> {
    let stream_bytes = stream.seek(SeekFrom::End(0))?;
    let mut offset = 0;
    loop {
        stream.seek(SeekFrom::Start(offset))?;
        let Ok(start) = read_array::<8>(stream) else { break };
        let prefix = &start[..prefix_bytes(&start)];
        let declared = prefix.last_chunk().copied().map_or(0, u32::from_le_bytes);
        let metadata_bytes = bounded(declared.into(), stream_bytes)?;
        // A length of 0 ends the stream.
        if metadata_bytes == 0 {
            break;
        }

        let metadata_offset = stream.seek(SeekFrom::Start(offset + prefix.len() as u64))?;
        let mut metadata = vec![0; metadata_bytes as usize];
        if stream.read_exact(&mut metadata).is_err() {
            break;
        }
        let Ok(message) = arrow_ipc::root_as_message(&metadata) else { break };

        let body_bytes = bounded(message.bodyLength(), stream_bytes)?;
        let body_offset = metadata_offset + metadata_bytes;
        check_buffers(stream, &message, body_offset)?;
        offset = body_offset + body_bytes;
    }
    Ok(stream.rewind()?)
}

/// Checks the compressed buffers of a message. Each begins with its decompressed length.
fn check_buffers(
    file: &mut (impl Read + Seek),
    message: &Message<'_>,
    body_offset: u64,
) -> Result<(), ArrowError> {
    let batch =
        message.header_as_record_batch().or_else(|| message.header_as_dictionary_batch()?.data());
    let Some(batch) = batch.filter(|batch| batch.compression().is_some()) else { return Ok(()) };

    for buffer in batch.buffers().into_iter().flatten().filter(|buffer| buffer.length() > 0) {
        let offset = u64::try_from(buffer.offset()).map_err(|_| damaged_length())?;
        file.seek(SeekFrom::Start(body_offset.saturating_add(offset)))?;
        if read_array(file).is_ok_and(|length| i64::from_le_bytes(length) > MAX_BUFFER_BYTES) {
            return Err(damaged_length());
        }
    }
    Ok(())
}

/// Before Arrow 0.15 there was no marker before the length.
fn prefix_bytes(message: &[u8]) -> usize {
    if message.starts_with(&CONTINUATION_MARKER) { 8 } else { 4 }
}

fn bounded(length: i64, limit: u64) -> Result<u64, ArrowError> {
    match u64::try_from(length) {
        Ok(length) if length <= limit => Ok(length),
        _ => Err(damaged_length()),
    }
}

fn read_array<const N: usize>(file: &mut impl Read) -> std::io::Result<[u8; N]> {
    let mut bytes = [0; N];
    file.read_exact(&mut bytes)?;
    Ok(bytes)
}

fn damaged_length() -> ArrowError {
    ArrowError::ParseError("a length in it is damaged".to_owned())
}
