//! Copies the extras of imported files into an export.

use std::collections::{HashMap, HashSet};
use std::fs::File;
use std::io::{BufReader, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use mcap::read::ChannelAccumulator;
use mcap::{Channel, McapResult};
use sha2::{Digest, Sha256};
use tidewire_idl::Guid;

use super::{Extra, McapWriter};
use crate::messages::records::{Content, RecordReader};

pub struct ExtrasReader {
    recording: PathBuf,
    /// The channels of each imported file whose extras were copied, by its identity.
    files: HashMap<[u8; 12], ChannelAccumulator<'static>>,
    /// The hashes of the copied records. Every file of a split recording may have the same attachment.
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

    /// Copies the attachments and metadata of the file that a writer was imported from, unless that is done already. Returns the
    /// writer's channel, if the import has kept it.
    pub fn restore(
        &mut self,
        writer: Guid,
        output: &mut McapWriter,
    ) -> McapResult<Option<Arc<Channel<'static>>>> {
        let [identity @ .., _, high, low, _] = writer.0;
        if !self.files.contains_key(&identity) {
            let channels = self.copy(&super::path(&self.recording, &identity), output)?;
            self.files.insert(identity, channels);
        }
        Ok(self.files[&identity].get(u16::from_be_bytes([high, low])))
    }

    /// Fails only if the output does.
    fn copy(
        &mut self,
        path: &Path,
        output: &mut McapWriter,
    ) -> McapResult<ChannelAccumulator<'static>> {
        let file = match File::open(path) {
            Ok(file) => file,
            Err(error) => {
                if error.kind() != ErrorKind::NotFound {
                    self.report(path, &error);
                }
                return Ok(ChannelAccumulator::default());
            }
        };
        let mut records = RecordReader::new(BufReader::new(file), 0);
        loop {
            match records.read() {
                Ok(Some(Content::Extra { opcode, body })) => {
                    if !self.copied.insert(Sha256::digest(&body).into()) {
                        continue;
                    }
                    match Extra::parse(opcode, &body) {
                        Ok(extra) => extra.write(output)?,
                        Err(error) => self.report(path, &error),
                    }
                }
                Ok(Some(Content::Message(_))) => {}
                Ok(None) => break,
                Err(error) => {
                    self.report(path, &error);
                    break;
                }
            }
        }
        Ok(records.into_channels())
    }

    fn report(&mut self, path: &Path, error: &dyn std::error::Error) {
        self.damage.push(format!(
            "{}: {error}; attachments, metadata or encodings of an imported file are missing: import that file again",
            path.display()
        ));
    }
}
