//! Keeps the extras of a file that is imported.

use std::fs;
use std::io::{self, BufWriter};
use std::path::{Path, PathBuf};

use mcap::{Channel, McapResult, WriteOptions};

use super::{Extra, McapWriter, add_schema};
use crate::messages::channel::GENERATED_KEYS;
use crate::{Draft, FilesError};

/// The metadata in which rosbag2 lists a file's topics and counts. It would be wrong for an export.
const ROSBAG2_METADATA: &str = "rosbag2";

pub struct ExtrasWriter {
    path: PathBuf,
    /// Most files have no extras, so this begins with the first one.
    output: Option<(McapWriter, Draft)>,
}

impl ExtrasWriter {
    pub fn new(recording: &Path, identity: [u8; 12]) -> Self {
        Self { path: super::path(recording, &identity), output: None }
    }

    pub fn is_empty(&self) -> bool {
        self.output.is_none()
    }

    pub fn add(&mut self, extra: &Extra<'_>) -> Result<(), FilesError> {
        if matches!(extra, Extra::Metadata(metadata) if metadata.name == ROSBAG2_METADATA) {
            return Ok(());
        }
        self.write(|writer| extra.write(writer))
    }

    /// Keeps a channel, unless an export can describe it from its topic alone.
    pub fn add_channel(&mut self, channel: &Channel<'_>) -> Result<(), FilesError> {
        let is_cdr = channel.message_encoding.eq_ignore_ascii_case("cdr");
        if is_cdr && channel.metadata.keys().all(|key| GENERATED_KEYS.contains(&key.as_str())) {
            return Ok(());
        }
        self.write(|writer| {
            let schema = add_schema(writer, channel)?;
            let Channel { id, topic, message_encoding, metadata, .. } = channel;
            writer.add_channel_with_id(*id, schema, topic, message_encoding, metadata).map(drop)
        })
    }

    /// Puts the extras into the recording atomically.
    pub fn finish(self) -> Result<(), FilesError> {
        let Some((mut writer, draft)) = self.output else { return Ok(()) };
        writer.finish().map_err(FilesError::write(&self.path))?;
        drop(writer);
        publish(draft, &self.path).map_err(FilesError::io("write", &self.path))
    }

    fn write(
        &mut self,
        write: impl FnOnce(&mut McapWriter) -> McapResult<()>,
    ) -> Result<(), FilesError> {
        let (writer, _) = match &mut self.output {
            Some(output) => output,
            none => none.insert(begin(&self.path).map_err(FilesError::write(&self.path))?),
        };
        write(writer).map_err(FilesError::write(&self.path))
    }
}

fn begin(path: &Path) -> McapResult<(McapWriter, Draft)> {
    if let Some(folder) = path.parent() {
        fs::create_dir_all(folder)?;
    }
    let draft = Draft::new(path)?;
    let writer = WriteOptions::new().create(BufWriter::new(draft.file().try_clone()?))?;
    Ok((writer, draft))
}

fn publish(draft: Draft, path: &Path) -> io::Result<()> {
    // An unfinished copy of a file has the identity of the whole file, but only some of its extras.
    let kept_bytes = fs::metadata(path).map_or(0, |kept| kept.len());
    if draft.file().metadata()?.len() < kept_bytes {
        return Ok(());
    }
    draft.finish()
}
