//! Converts imported messages to payloads, the CDR bytes that a recording stores, and back again
//! for an export. `channel_type` chooses the conversion for a channel.

use bytes::Bytes;
use tidewire_idl::{CdrError, Encoding, Extensibility};

use super::ZSTD_MAGIC;
use super::json::{self, JsonTranscoder};
use super::protobuf::ProtobufTranscoder;

/// A recording holds no larger sample.
const MAX_MESSAGE_BYTES: usize = 256 << 20;

/// Every payload begins with an encapsulation header of this size.
pub const CDR_HEADER_BYTES: usize = 4;

/// How messages become payloads.
pub enum PayloadConversion {
    /// They are CDR already.
    Cdr,
    /// They are wrapped as the only member of a struct.
    Bytes,
    Protobuf(Box<ProtobufTranscoder>),
    Json(Box<JsonTranscoder>),
}

/// Why a message is left out.
#[derive(Debug, thiserror::Error)]
pub enum MessageError {
    #[error("its time is after the year 2262")]
    TimeOutOfRange,
    #[error("it is too large")]
    TooLarge,
    #[error("it has more than 256 MiB")]
    ExpandsTooFar,
    #[error("it cannot be decompressed: {0}")]
    Decompression(std::io::Error),
    #[error("it is not JSON")]
    NotJson,
    #[error("it does not fit its schema")]
    SchemaMismatch,
    #[error("it is not a `{type_name}`")]
    NotProtobuf { type_name: String },
    #[error(transparent)]
    Encoding(#[from] CdrError),
}

impl PayloadConversion {
    pub fn payload(&self, data: Bytes) -> Result<Bytes, MessageError> {
        match self {
            Self::Cdr => decompress_if_needed(data),
            Self::Bytes => {
                let length = u32::try_from(data.len()).map_err(|_| MessageError::TooLarge)?;
                let header = Encoding::default().header(Extensibility::Final);
                Ok([&header[..], &length.to_le_bytes(), &data].concat().into())
            }
            Self::Protobuf(transcoder) => transcoder.payload(data),
            Self::Json(transcoder) => transcoder.payload(&data),
        }
    }

    /// Returns how an export gets the original messages back, if it has to and can.
    pub fn inverse(&self) -> Option<OriginalMessage> {
        match self {
            Self::Bytes => Some(OriginalMessage::Bytes),
            Self::Json(_) => Some(OriginalMessage::Json),
            Self::Cdr | Self::Protobuf(_) => None,
        }
    }
}

/// Where a payload holds the message that it was converted from.
#[derive(Clone, Copy)]
pub enum OriginalMessage {
    Bytes,
    Json,
}

impl OriginalMessage {
    pub fn extract(self, payload: &[u8]) -> Option<&[u8]> {
        match self {
            // The bytes follow their length.
            Self::Bytes => payload.get(CDR_HEADER_BYTES + size_of::<u32>()..),
            Self::Json => json::original_text(payload),
        }
    }
}

pub fn is_cdr(message_encoding: &str) -> bool {
    message_encoding.eq_ignore_ascii_case("cdr")
}

/// ROS 2 can compress single messages. A plain payload begins with 0, so it never looks like zstd.
pub fn decompress_if_needed(data: Bytes) -> Result<Bytes, MessageError> {
    if !data.starts_with(&ZSTD_MAGIC) {
        return Ok(data);
    }
    let capacity = zstd::bulk::Decompressor::upper_bound(&data)
        .filter(|size| *size <= MAX_MESSAGE_BYTES)
        .ok_or(MessageError::ExpandsTooFar)?;
    let plain = zstd::bulk::decompress(&data, capacity).map_err(MessageError::Decompression)?;
    Ok(plain.into())
}
