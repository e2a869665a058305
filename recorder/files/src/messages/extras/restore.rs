//! Copies the *extras* of imported files into an export: the attachments, metadata and channel
//! descriptions that each import has kept in an MCAP file inside the recording.
//!
//! Damage to such a file never fails the export. It becomes a note.

use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::io::{BufReader, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use mcap::read::ChannelAccumulator;
use mcap::{Channel, McapResult};
use sha2::{Digest, Sha256};
use tidewire_idl::Guid;

use super::{ExtraRecord, McapWriter};
use crate::messages::identity::FileIdentity;
use crate::messages::records::{McapItem, RecordReader};
use crate::messages::register::writer_origin;

pub struct ExtrasReader {
    recording: PathBuf,
    /// The channels of each imported file whose extras were copied, by its identity.
    files: HashMap<FileIdentity, ChannelAccumulator<'static>>,
    /// The hashes of the copied records. Every file of a split recording may have the same
    /// attachment.
    copied: HashSet<[u8; 32]>,
    /// What could not be read, as notes for the user.
    pub damage: Vec<String>,
}

impl ExtrasReader {
    pub fn new(recording: &Path) -> Self {
        Self {
            recording: recording.to_owned(),
            files: HashMap::new(),
            copied: HashSet::new(),
            damage: Vec::new(),
        }
    }

    /// Copies the attachments and metadata of the file that a writer was imported from, unless that
    /// is done already. Returns the writer's channel, if the import has kept it.
    pub fn restore(
        &mut self,
        writer: Guid,
        output: &mut McapWriter,
    ) -> McapResult<Option<Arc<Channel<'static>>>> {
        let (identity, channel_id) = writer_origin(writer);
        if !self.files.contains_key(&identity) {
            let channels = self.copy(&super::extras_path(&self.recording, &identity), output)?;
            self.files.insert(identity, channels);
        }
        Ok(self.files[&identity].get(channel_id))
    }

    /// Copies the attachments and metadata at `path`, and returns the channels there. It fails only
    /// if the output does.
    fn copy(
        &mut self,
        path: &Path,
        output: &mut McapWriter,
    ) -> McapResult<ChannelAccumulator<'static>> {
        let file = match File::open(path) {
            Ok(file) => file,
            Err(error) => {
                // An import without extras leaves no file.
                if error.kind() != ErrorKind::NotFound {
                    self.note_damage(path, &error);
                }
                return Ok(ChannelAccumulator::default());
            }
        };

        let mut records = RecordReader::new(BufReader::new(file), 0);
        loop {
            match records.read() {
                Ok(Some(McapItem::Extra { opcode, body })) => {
                    let is_new = self.copied.insert(Sha256::digest(&body).into());
                    if !is_new {
                        continue;
                    }
                    match ExtraRecord::parse(opcode, &body) {
                        Ok(extra) => extra.write(output)?,
                        Err(error) => self.note_damage(path, &error),
                    }
                }
                Ok(Some(McapItem::Message(_))) => {}
                Ok(None) => break,
                Err(error) => {
                    self.note_damage(path, &error);
                    break;
                }
            }
        }
        Ok(records.into_channels())
    }

    fn note_damage(&mut self, path: &Path, error: &dyn std::error::Error) {
        self.damage.push(format!(
            "{}: {error}; attachments, metadata or encodings of an imported file are missing: \
             import that file again",
            path.display()
        ));
    }
}
