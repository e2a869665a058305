//! The format of `learned.bin`, in which a live detector keeps what it has learned.
//!
//! The file has a magic number, the CRC-32 of the rest in little endian, and one postcard record
//! for each input: an [`InputHeader`], and the bytes that the input's detector has saved.

use serde::{Deserialize, Serialize};

use super::subscription::Positions;
use crate::error::{DecodeError, EncodeError};

/// The last byte is the version of the format.
const MAGIC: &[u8; 8] = b"TWSTATE1";
const CHECKSUM_BYTES: usize = 4;

#[derive(Serialize, Deserialize)]
pub(super) struct InputHeader {
    pub topic: String,
    /// Stands for the fields, settings and model. The state fits only an input with the same one.
    pub fingerprint: String,
    /// How far each writer of the topic had been read.
    pub positions: Positions,
}

pub(super) struct SavedInput {
    pub header: InputHeader,
    pub learned: Vec<u8>,
}

#[derive(Debug, thiserror::Error)]
pub(super) enum LearnedFileError {
    #[error("not the state of this version's detector")]
    UnknownFormat,
    #[error("damaged: the checksum is wrong")]
    WrongChecksum,
    #[error("damaged: {0}")]
    BadRecord(DecodeError),
}

/// Builds the file in memory.
pub(super) struct LearnedFileBuilder {
    bytes: Vec<u8>,
}

impl LearnedFileBuilder {
    pub fn new() -> Self {
        Self { bytes: [&MAGIC[..], &[0; CHECKSUM_BYTES]].concat() }
    }

    pub fn size(&self) -> usize {
        self.bytes.len()
    }

    pub fn append(&mut self, input: &SavedInput) -> Result<(), EncodeError> {
        // A length followed by the bytes is how postcard writes a slice, so it is read as one.
        self.bytes.extend(postcard::to_vec(&(&input.header, input.learned.len()))?);
        self.bytes.extend_from_slice(&input.learned);
        Ok(())
    }

    /// Fills in the checksum, and returns the file's content.
    pub fn finish(mut self) -> Vec<u8> {
        let (head, body) = self.bytes.split_at_mut(MAGIC.len() + CHECKSUM_BYTES);
        head[MAGIC.len()..].copy_from_slice(&crc32fast::hash(body).to_le_bytes());
        self.bytes
    }
}

/// Reads the file's content. An empty one has no inputs.
pub(super) fn decode(bytes: &[u8]) -> Result<Vec<SavedInput>, LearnedFileError> {
    if bytes.is_empty() {
        return Ok(Vec::new());
    }
    let after_magic = bytes.strip_prefix(MAGIC).ok_or(LearnedFileError::UnknownFormat)?;
    let (checksum, mut body) =
        after_magic.split_first_chunk().ok_or(LearnedFileError::UnknownFormat)?;
    if u32::from_le_bytes(*checksum) != crc32fast::hash(body) {
        return Err(LearnedFileError::WrongChecksum);
    }

    let mut inputs = Vec::new();
    while !body.is_empty() {
        let record = postcard::take_from_bytes::<(InputHeader, &[u8])>(body);
        let ((header, learned), rest) = record.map_err(LearnedFileError::BadRecord)?;
        inputs.push(SavedInput { header, learned: learned.to_vec() });
        body = rest;
    }
    Ok(inputs)
}
