//! The *hand-over*: a bridge passes the live samples of other sites to the process that writes its
//! recording, and learns when they are on disk.
//!
//! The bridge puts a round of samples into the file `uploads/live`. That process stores them, syncs,
//! and removes the file, which is the acknowledgement. The bridge's log has the samples until then,
//! so the file itself is never synced.
//!
//! ```text
//! magic │ frame: topic as JSON │ frame: samples, as in a chunk │ frame: the next topic …
//! ```

use std::collections::HashSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use tidewire_bus::origin::RecordingMark;
use tidewire_idl::{InstanceState, Sample, TypeSupport};
use tidewire_log::files::{OsFiles, if_exists, make_root};
use tidewire_store::{Store, StoreError, TableName};
use tidewire_types::line::{Field, Row};

use super::chunk::{self, ChunkError};
use super::error::UploadError;
use super::inbox;
use super::received::{ReceivedSamples, ReceivedTopic};
use crate::rows::append_rows;

const MAGIC: &[u8; 8] = b"TWLIVE1\n";

/// A larger round is handed over in parts.
const FILE_BYTES: usize = 8 << 20;

/// How often the bridge looks whether the file is gone, and the recorder whether there is another.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The recorder polls that quickly for so long after a file.
const ACTIVE_TIME: Duration = Duration::from_secs(3);

/// How long the bridge waits before it reports that nobody takes the file.
const TIMEOUT: Duration = Duration::from_secs(10);
const TIMEOUT_AT_STOP: Duration = Duration::from_secs(2);

#[derive(Serialize, Deserialize)]
struct BatchHeader {
    topic: ReceivedTopic,
    may_have: bool,
}

fn path(recording: &Path) -> PathBuf {
    inbox::folder(recording).join("live")
}

/// The bridge's end.
pub struct HandOver<'a> {
    recording: PathBuf,
    /// The batches that are not in a file yet.
    pending: Vec<u8>,
    is_stopping: &'a (dyn Fn() -> bool + Sync),
}

impl<'a> HandOver<'a> {
    /// Also returns the mark by which the recorder knows the bridge's writers on the bus. The
    /// recording need not exist yet.
    ///
    /// # Errors
    /// Its folder cannot be made.
    pub fn open(
        recording: &Path,
        is_stopping: &'a (dyn Fn() -> bool + Sync),
    ) -> Result<(Self, RecordingMark), UploadError> {
        let folder = inbox::folder(recording);
        make_root(&OsFiles, &folder).map_err(UploadError::io(&folder, "create"))?;
        remove_if_spoilt(&path(recording))?;
        let mark =
            RecordingMark::of_folder(recording).map_err(UploadError::io(recording, "read"))?;
        Ok((Self { recording: recording.to_owned(), pending: Vec::new(), is_stopping }, mark))
    }

    /// Works like [`ReceivedSamples::append`].
    ///
    /// # Errors
    /// Those of [`Self::sync`].
    pub fn append(
        &mut self,
        topic: ReceivedTopic,
        samples: &[Sample],
        may_have: bool,
    ) -> Result<(), UploadError> {
        // A batch that the recorder cannot read would hold up all sites for good.
        let mut readable = samples.to_vec();
        readable.retain(|sample| sample.info.point.len() <= chunk::MAX_NAME_BYTES);
        let (name, start) = (topic.name.clone(), self.pending.len());
        chunk::put_frames(&mut self.pending, &BatchHeader { topic, may_have }, &readable);
        if chunk::take_frames(&mut &self.pending[start..]).is_err() {
            self.pending.truncate(start);
            readable.clear();
        }
        if readable.len() < samples.len() {
            let lost = samples.len() - readable.len();
            tracing::warn!(
                "{lost} samples of topic {name:?} are not recorded: their size, that of their type or the name of their collection point is beyond the limit"
            );
        }
        if self.pending.len() >= FILE_BYTES { self.sync() } else { Ok(()) }
    }

    /// Forgets the samples of a round that has failed, since they are passed again.
    pub fn abort(&mut self) {
        self.pending.clear();
    }

    /// Returns once the recording has all samples on disk.
    ///
    /// # Errors
    /// It has not taken them in time. The round has to begin again.
    pub fn sync(&mut self) -> Result<(), UploadError> {
        let batches = std::mem::take(&mut self.pending);
        if batches.is_empty() {
            return Ok(());
        }

        // IMPORTANT: an earlier file must be gone first. The recorder may be storing it just now,
        // and would then remove the new one unread.
        self.await_removal()?;
        let path = path(&self.recording);
        let draft = path.with_extension("tmp");
        fs::write(&draft, [MAGIC, &batches[..]].concat())
            .and_then(|()| fs::rename(&draft, &path))
            .map_err(UploadError::io(&path, "write"))?;
        self.await_removal()
    }

    fn await_removal(&self) -> Result<(), UploadError> {
        let path = path(&self.recording);
        let begun = Instant::now();
        while path.try_exists().map_err(UploadError::io(&path, "read"))? {
            if begun.elapsed() > if (self.is_stopping)() { TIMEOUT_AT_STOP } else { TIMEOUT } {
                return Err(UploadError::NotTaken { dir: self.recording.clone() });
            }
            std::thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }
}

/// A power cut may have spoilt the file, whose samples the bridge's log still has.
fn remove_if_spoilt(path: &Path) -> Result<(), UploadError> {
    let bytes = if_exists(fs::read(path)).map_err(UploadError::io(path, "read"))?;
    if bytes.is_some_and(|bytes| decode(&bytes).is_err()) {
        fs::remove_file(path).map_err(UploadError::io(path, "remove"))?;
    }
    Ok(())
}

/// The end of the process that writes the recording.
#[derive(Default)]
pub(super) struct HandOverImporter {
    received: ReceivedSamples,
    /// The topics that have had rows.
    tables: HashSet<String>,
    last_file: Option<Instant>,
}

impl HandOverImporter {
    pub fn is_active(&self) -> bool {
        self.last_file.is_some_and(|time| time.elapsed() < ACTIVE_TIME)
    }

    /// Stores the samples that the bridge has handed over, if there are any.
    pub fn import(&mut self, store: &Store) -> Result<(), UploadError> {
        let path = path(store.dir());
        let Some(bytes) = if_exists(fs::read(&path)).map_err(UploadError::io(&path, "read"))?
        else {
            return Ok(());
        };
        if store.is_replicated() {
            return Err(UploadError::Replicated { dir: store.dir().to_owned() });
        }

        // IMPORTANT: a file that cannot be read stays, since its removal would acknowledge it.
        let batches = decode(&bytes)
            .map_err(|error| UploadError::io(&path, "read")(io::Error::other(error)))?;
        for (BatchHeader { topic, may_have }, samples) in batches {
            if topic.type_name == Row::TYPE_NAME {
                self.append_rows(store, &topic.name, samples)?;
            } else if topic.type_name != Field::TYPE_NAME || !self.tables.contains(&topic.name) {
                // Single fields beside rows only repeat them.
                self.received.append(store, &topic, samples, may_have)?;
            }
        }
        self.received.sync(store)?;

        if let Err(error) = fs::remove_file(&path) {
            // The file is read again, and its samples are duplicates then.
            self.received = ReceivedSamples::default();
            return Err(UploadError::io(&path, "remove")(error));
        }
        self.last_file = Some(Instant::now());
        Ok(())
    }

    /// Samples of line protocol become rows, as in a recorder. A repeated row overwrites itself.
    fn append_rows(
        &mut self,
        store: &Store,
        topic: &str,
        samples: Vec<Sample>,
    ) -> Result<(), StoreError> {
        self.tables.insert(topic.to_owned());
        store.note_arrival(topic, &samples);
        let alive = samples.into_iter().filter(|sample| sample.info.state == InstanceState::Alive);
        let rows: Vec<_> = alive.map(|sample| (0, sample)).collect();
        let problems = append_rows(store, &[TableName::new(topic)], &rows)?;
        if let Some(problem) = problems.first() {
            tracing::warn!(rows = problems.len(), "{problem}");
        }
        Ok(())
    }
}

fn decode(bytes: &[u8]) -> Result<Vec<(BatchHeader, Vec<Sample>)>, ChunkError> {
    let mut rest = bytes.strip_prefix(MAGIC).ok_or(ChunkError::Magic)?;
    let mut batches = Vec::new();
    while !rest.is_empty() {
        let (header, samples) = chunk::take_frames(&mut rest)?;
        batches.push((serde_json::from_slice(header)?, chunk::parse_samples(samples)?));
    }
    Ok(batches)
}

#[cfg(test)]
mod tests {
    use tidewire_store::StoreOptions;

    use super::*;

    #[test]
    fn a_spoilt_file_is_not_acknowledged_and_goes_when_the_bridge_starts() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(dir.path(), StoreOptions::default()).unwrap();
        HandOver::open(dir.path(), &|| false).unwrap();
        fs::write(path(dir.path()), [&MAGIC[..], &[1, 2, 3]].concat()).unwrap();

        assert!(HandOverImporter::default().import(&store).is_err());
        assert!(path(dir.path()).exists());
        HandOver::open(dir.path(), &|| false).unwrap();
        assert!(!path(dir.path()).exists());
    }
}
