//! Validates the lengths in Arrow files: the reader allocates as much as they say, and a failure aborts the process.

use std::io::{Read, Seek, SeekFrom};

use arrow::error::ArrowError;
use arrow_ipc::Message;

/// After decompression.
const MAX_BUFFER_BYTES: u64 = 4 << 30;

const CONTINUATION_MARKER: [u8; 4] = [0xff; 4];

fn invalid() -> ArrowError {
    ArrowError::ParseError("a length in it is damaged".to_owned())
}

/// As [`check`], of a file that lists its messages at its end.
pub fn check_file(file: &mut (impl Read + Seek)) -> Result<(), ArrowError> {
    let (end, mut length) = (file.seek(SeekFrom::End(-10))?, [0; 4]);
    file.read_exact(&mut length)?;
    let length = u32::from_le_bytes(length);
    file.seek(SeekFrom::Start(end.checked_sub(length.into()).ok_or_else(invalid)?))?;
    let mut footer = vec![0; length as usize];
    file.read_exact(&mut footer)?;
    let footer = arrow_ipc::root_as_footer(&footer).map_err(|_| invalid())?;
    for block in footer.recordBatches().into_iter().chain(footer.dictionaries()).flatten() {
        let lengths = [block.offset(), block.metaDataLength().into(), block.bodyLength()];
        if lengths.into_iter().any(|length| length as u64 > end) {
            return Err(invalid());
        }
        // Like the reader, this tolerates a message that runs on into its body.
        let (at, about, mut bytes) = (lengths[0] as u64, lengths[1] as u64, Vec::new());
        file.seek(SeekFrom::Start(at))?;
        for more in [about, lengths[2] as u64] {
            file.by_ref().take(more).read_to_end(&mut bytes)?;
            let head = if bytes.starts_with(&CONTINUATION_MARKER) { 8 } else { 4 };
            if let Ok(message) = arrow_ipc::root_as_message(bytes.get(head..).unwrap_or_default()) {
                check_parts(file, &message, at + about)?;
                break;
            }
        }
    }
    Ok(file.rewind()?)
}

/// Checks the messages from an offset on, and rewinds the file.
pub fn check(file: &mut (impl Read + Seek), mut at: u64) -> Result<(), ArrowError> {
    let end = file.seek(SeekFrom::End(0))?;
    let mut word = [0; 8];
    loop {
        file.seek(SeekFrom::Start(at))?;
        let whole = file.read_exact(&mut word).is_ok();
        // Before Arrow 0.15 there was no marker before the length.
        let head = if word[..4] == CONTINUATION_MARKER { 8 } else { 4 };
        let length = u64::from(u32::from_le_bytes([0, 1, 2, 3].map(|byte| word[head - 4 + byte])));
        if !whole || length == 0 {
            break;
        }
        at = file.seek(SeekFrom::Start(at + head as u64))?;
        if length > end {
            return Err(invalid());
        }
        let mut about = vec![0; length as usize];
        if file.read_exact(&mut about).is_err() {
            break;
        }
        let Ok(message) = arrow_ipc::root_as_message(&about) else { break };
        let body = u64::try_from(message.bodyLength()).map_err(|_| invalid())?;
        if body > end {
            return Err(invalid());
        }
        at += length;
        check_parts(file, &message, at)?;
        at += body;
    }
    file.seek(SeekFrom::Start(0))?;
    Ok(())
}

/// Checks the compressed buffers of a message whose body begins at an offset. Each declares its decompressed length.
fn check_parts(
    file: &mut (impl Read + Seek),
    message: &Message<'_>,
    at: u64,
) -> Result<(), ArrowError> {
    let mut word = [0; 8];
    let batch = message.header_as_record_batch();
    let batch = batch.or_else(|| message.header_as_dictionary_batch()?.data());
    let compressed = batch.filter(|it| it.compression().is_some()).and_then(|it| it.buffers());
    for part in compressed.into_iter().flatten().filter(|part| part.length() > 0) {
        let offset = u64::try_from(part.offset()).map_err(|_| invalid())?;
        file.seek(SeekFrom::Start(at.saturating_add(offset)))?;
        if file.read_exact(&mut word).is_ok() && i64::from_le_bytes(word) > MAX_BUFFER_BYTES as i64
        {
            return Err(invalid());
        }
    }
    Ok(())
}
