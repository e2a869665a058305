//! Reads the chunks of an `.rrd` file. A *chunk* is an Arrow batch with some rows of one entity.
//!
//! The file is a sequence of messages with their lengths. They are split here because Rerun's own
//! reader allocates as much as a damaged length says, which would abort the process.

use std::fs::File;
use std::io::Cursor;
use std::os::unix::fs::FileExt;
use std::path::Path;

use arrow::array::RecordBatch;
use re_log_encoding::external::lz4_flex;
use re_log_encoding::{
    Decodable, MessageHeader, MessageKind, StreamFooter, StreamHeader, ToApplication,
};
use re_protos::common::v1alpha1::{Compression, StoreKind};
use re_protos::log_msg::v1alpha1::ArrowMsg;

use crate::catch_panic;
use crate::rows::RowsError;
use crate::rows::arrow::lengths;
use crate::rows::error::ReadAbort;

/// LZ4 expands a byte to at most so many.
const MAX_LZ4_RATIO: usize = 255;

/// The errors of several libraries end up here, and are only shown.
type RrdError = Box<dyn std::error::Error>;

/// Visits the data chunks, but not the viewer's blueprint. Returns why the rest of the file cannot
/// be read, if so.
pub fn visit_chunks(
    path: &Path,
    visit: &mut dyn FnMut(&RecordBatch) -> Result<(), ReadAbort>,
) -> Result<Option<RrdError>, ReadAbort> {
    let file = File::open(path).map_err(RowsError::io("open", path))?;
    let length = file.metadata().map_err(RowsError::io("read", path))?.len();
    let mut reader = RrdReader { file, offset: 0, length };
    loop {
        let chunk = catch_panic(|| reader.next_message()?.map(decode).transpose());
        match chunk.unwrap_or_else(|| Err("its data is malformed".into())) {
            // These entities hold Rerun's properties of the recording itself.
            Ok(Some(chunk)) if entity(&chunk).starts_with("/__") => {}
            Ok(Some(chunk)) => visit(&chunk)?,
            Ok(None) => return Ok(None),
            Err(error) => return Ok(Some(error)),
        }
    }
}

pub fn entity(chunk: &RecordBatch) -> &str {
    chunk.schema_ref().metadata().get("rerun:entity_path").map_or("", String::as_str)
}

struct RrdReader {
    file: File,
    offset: u64,
    length: u64,
}

impl RrdReader {
    fn read_bytes(&mut self, count: u64) -> Result<Vec<u8>, RrdError> {
        if count > self.length - self.offset {
            return Err("it ends within a chunk".into());
        }
        let mut bytes = vec![0; count as usize];
        self.file.read_exact_at(&mut bytes, self.offset)?;
        self.offset += count;
        Ok(bytes)
    }

    /// Returns the next message that holds a chunk of recorded data.
    fn next_message(&mut self) -> Result<Option<ArrowMsg>, RrdError> {
        while self.offset < self.length {
            // Several recordings may follow each other, so either kind of header may come next.
            // That of a stream is the shorter one.
            let mut header = self.read_bytes(StreamHeader::ENCODED_SIZE_BYTES as u64)?;
            if header.starts_with(b"RRF") {
                StreamHeader::from_rrd_bytes(&header)?.to_version_and_options()?;
                continue;
            }
            let missing = MessageHeader::ENCODED_SIZE_BYTES - header.len();
            header.extend(self.read_bytes(missing as u64)?);

            let MessageHeader { kind, len } = MessageHeader::from_rrd_bytes(&header)?;
            let body = self.read_bytes(len)?;
            if kind == MessageKind::End && len > 0 {
                self.read_bytes(StreamFooter::ENCODED_SIZE_BYTES as u64)?;
            } else if kind == MessageKind::ArrowMsg {
                let message = ArrowMsg::from_rrd_bytes(&body)?;
                if message.store_id.as_ref().is_some_and(|id| id.kind() == StoreKind::Recording) {
                    return Ok(Some(message));
                }
            }
        }
        Ok(None)
    }
}

/// Validates the lengths in a chunk, and then migrates it to the current Rerun format.
fn decode(mut message: ArrowMsg) -> Result<RecordBatch, RrdError> {
    if message.compression() == Compression::Lz4 {
        let declared_size = usize::try_from(message.uncompressed_size)?;
        let size = declared_size.min(message.payload.len() * MAX_LZ4_RATIO);
        message.payload = lz4_flex::block::decompress(&message.payload, size)?.into();
        message.set_compression(Compression::None);
    }
    lengths::check_stream(&mut Cursor::new(&message.payload))?;
    Ok(message.to_application(())?.batch.clone())
}
