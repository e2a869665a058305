//! Keeps the *extras* of an MCAP file that is imported: its attachments, its metadata, and the
//! descriptions of its channels. They go to an MCAP file without messages inside the recording,
//! from which an export restores them.

use std::fs;
use std::io::{self, BufWriter};
use std::path::{Path, PathBuf};

use mcap::{Channel, McapResult, WriteOptions};

use super::{ExtraRecord, McapWriter, add_schema};
use crate::messages::channel::GENERATED_KEYS;
use crate::messages::conversion::is_cdr;
use crate::messages::identity::FileIdentity;
use crate::{Draft, FilesError};

/// The metadata in which rosbag2 lists a file's topics and counts. It would be wrong for an export.
const ROSBAG2_METADATA: &str = "rosbag2";

pub struct ExtrasWriter {
    path: PathBuf,
    /// Most files have no extras, so this begins with the first one.
    output: Option<(McapWriter, Draft)>,
}

impl ExtrasWriter {
    pub fn new(recording: &Path, identity: FileIdentity) -> Self {
        Self { path: super::extras_path(recording, &identity), output: None }
    }

    pub fn is_empty(&self) -> bool {
        self.output.is_none()
    }

    pub fn add(&mut self, extra: &ExtraRecord<'_>) -> Result<(), FilesError> {
        if matches!(extra, ExtraRecord::Metadata(metadata) if metadata.name == ROSBAG2_METADATA) {
            return Ok(());
        }
        self.write(|writer| extra.write(writer))
    }

    /// Keeps a channel, unless an export can describe it from its topic alone.
    pub fn add_channel(&mut self, channel: &Channel<'_>) -> Result<(), FilesError> {
        let has_only_generated_keys =
            channel.metadata.keys().all(|key| GENERATED_KEYS.contains(&key.as_str()));
        if is_cdr(&channel.message_encoding) && has_only_generated_keys {
            return Ok(());
        }
        self.write(|writer| {
            let schema = add_schema(writer, channel)?;
            let Channel { id, topic, message_encoding, metadata, .. } = channel;
            // The ID must stay, since an export looks the channel up by it.
            writer.add_channel_with_id(*id, schema, topic, message_encoding, metadata)?;
            Ok(())
        })
    }

    /// Puts the extras into the recording atomically.
    pub fn finish(self) -> Result<(), FilesError> {
        let Some((mut writer, draft)) = self.output else { return Ok(()) };
        writer.finish().map_err(FilesError::write(&self.path))?;
        drop(writer);
        publish(draft, &self.path).map_err(FilesError::io("write", &self.path))
    }

    /// Runs `write` on the output file, which is created on first use.
    fn write(
        &mut self,
        write: impl FnOnce(&mut McapWriter) -> McapResult<()>,
    ) -> Result<(), FilesError> {
        let (writer, _) = match &mut self.output {
            Some(output) => output,
            vacant => vacant.insert(begin(&self.path).map_err(FilesError::write(&self.path))?),
        };
        write(writer).map_err(FilesError::write(&self.path))
    }
}

fn begin(path: &Path) -> McapResult<(McapWriter, Draft)> {
    if let Some(folder) = path.parent() {
        tidewire_log::output::create_dir_all(folder)?;
    }
    let draft = Draft::new(path)?;
    let writer = WriteOptions::new().create(BufWriter::new(draft.file().try_clone()?))?;
    Ok((writer, draft))
}

/// Gives the draft its name, unless an earlier import has kept more.
fn publish(draft: Draft, path: &Path) -> io::Result<()> {
    // An unfinished copy of a file has the identity of the whole file, but only some of its extras.
    let kept_bytes = fs::metadata(path).map_or(0, |kept| kept.len());
    if draft.file().metadata()?.len() < kept_bytes {
        return Ok(());
    }
    draft.finish()
}
