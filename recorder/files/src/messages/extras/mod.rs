//! *Extras* are what an MCAP file has beside its messages: attachments, metadata, and the encodings
//! and metadata of its channels.
//!
//! An import keeps them in the recording as an MCAP file without messages, named after the identity
//! (a hash) of the imported file. The GUID of an imported sample's writer is that identity and the
//! number of its channel, so an export finds the extras of each sample.

mod keep;
mod restore;

use std::fs::File;
use std::io::BufWriter;
use std::path::{Path, PathBuf};

use mcap::records::{Metadata, Record};
use mcap::{Attachment, Channel, McapError, McapResult, parse_record};
use tidewire_text::hex;

use crate::companions::EXTRAS_FOLDER;

pub use keep::ExtrasWriter;
pub use restore::ExtrasReader;

/// An attachment is held in memory, so it has the limit of a message.
pub const MAX_EXTRA_BYTES: u64 = 256 << 20;

pub type McapWriter = mcap::Writer<BufWriter<File>>;

pub enum ExtraRecord<'a> {
    Attachment(Attachment<'a>),
    Metadata(Metadata),
}

/// Why an attachment or metadata is left out.
#[derive(Debug, thiserror::Error)]
pub enum ExtraError {
    #[error("it has more than 256 MiB")]
    TooLarge,
    #[error("it is incomplete")]
    Incomplete,
    #[error(transparent)]
    Damaged(#[from] McapError),
}

impl<'a> ExtraRecord<'a> {
    pub fn parse(opcode: u8, body: &'a [u8]) -> Result<Self, ExtraError> {
        if body.len() as u64 > MAX_EXTRA_BYTES {
            return Err(ExtraError::TooLarge);
        }
        // The parser panics if an attachment ends before its checksum.
        match crate::catch_panic(|| parse_record(opcode, body)).transpose()? {
            Some(Record::Attachment { header, data, .. }) => Ok(Self::Attachment(Attachment {
                log_time: header.log_time,
                create_time: header.create_time,
                name: header.name,
                media_type: header.media_type,
                data,
            })),
            Some(Record::Metadata(metadata)) => Ok(Self::Metadata(metadata)),
            _ => Err(ExtraError::Incomplete),
        }
    }

    fn write(&self, writer: &mut McapWriter) -> McapResult<()> {
        match self {
            Self::Attachment(attachment) => writer.attach(attachment),
            Self::Metadata(metadata) => writer.write_metadata(metadata),
        }
    }
}

/// Whether any import has kept extras in a recording.
pub fn exist_in(recording: &Path) -> bool {
    recording.join(EXTRAS_FOLDER).is_dir()
}

/// Adds the schema of a channel and returns its ID, which is 0 if there is none.
pub fn add_schema(writer: &mut McapWriter, channel: &Channel<'_>) -> McapResult<u16> {
    let Some(schema) = &channel.schema else { return Ok(0) };
    writer.add_schema(&schema.name, &schema.encoding, &schema.data)
}

fn extras_path(recording: &Path, identity: &[u8]) -> PathBuf {
    recording.join(EXTRAS_FOLDER).join(format!("{}.mcap", hex(identity)))
}
