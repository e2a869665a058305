//! The repository that holds backups, and the reading and writing of its objects.
//!
//! `chunks/` has the content of files, in pieces named by their SHA-256. `backups/` has a manifest
//! for each backup, which lists its chunks. A *prune* removes the chunks that no manifest lists, so
//! committing a backup has to guard against one.

use std::collections::HashSet;

use sha2::{Digest, Sha256};
use tidewire_store::checkpoint::{Companion, RELEASED_COMPANIONS};
use tidewire_store::json;
use tidewire_tiers::ObjectStorage;

use crate::lock::LockHolder;
use crate::manifest::{FORMAT, FORMAT_WITH_GROUPS};
use crate::{Backup, BackupError, id};

const BACKUPS: &str = "backups";
pub const CHUNKS: &str = "chunks";

/// A folder or a bucket with backups.
#[derive(Debug)]
pub struct Repository {
    pub(crate) storage: ObjectStorage,
    /// The files of other crates that a backup of a folder includes.
    pub(crate) companions: Vec<Companion>,
}

/// The progress of a backup or a restore.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// Bytes that are done.
    pub done: u64,
    /// Bytes in all, as far as they are known.
    pub total: u64,
}

/// The name of the chunk with these bytes.
pub fn digest(bytes: &[u8]) -> String {
    tidewire_text::hex(&Sha256::digest(bytes))
}

pub fn chunk_object(name: &str) -> String {
    format!("{CHUNKS}/{name}")
}

pub fn manifest_name(id: &str) -> String {
    format!("{BACKUPS}/{id}.json")
}

impl Repository {
    /// Opens a folder, or `s3://bucket/prefix` with the credentials of the environment.
    ///
    /// # Errors
    /// The address is neither, or there are no credentials.
    pub fn open(address: &str) -> Result<Self, BackupError> {
        Ok(Self {
            storage: ObjectStorage::open(address)?,
            companions: RELEASED_COMPANIONS.to_vec(),
        })
    }

    /// Names the files of other crates for [`Self::back_up`], in place of those of version 0.1.
    pub fn with_companions(self, companions: Vec<Companion>) -> Self {
        Self { companions, ..self }
    }

    pub fn address(&self) -> &str {
        self.storage.address()
    }

    /// The names of its backups, the oldest first.
    ///
    /// # Errors
    /// The repository cannot be read.
    pub fn ids(&self) -> Result<Vec<String>, BackupError> {
        let objects = self.storage.list(BACKUPS)?;
        let mut ids: Vec<_> = objects
            .iter()
            .filter_map(|(name, _)| name.strip_suffix(".json"))
            .map(str::to_owned)
            .collect();
        ids.sort();
        Ok(ids)
    }

    /// The name of a backup that begins now.
    pub(crate) fn next_id(&self) -> Result<String, BackupError> {
        Ok(id::after(&self.ids()?, jiff::Timestamp::now()))
    }

    /// One backup by its name, or the latest.
    ///
    /// # Errors
    /// There is none, or its manifest is damaged.
    pub fn find(&self, id: Option<&str>) -> Result<Backup, BackupError> {
        let ids = self.ids()?;
        let found = match id {
            Some(wanted) => ids.iter().find(|known| *known == wanted),
            None => ids.last(),
        };
        match found {
            Some(found) => self.read(found),
            None => Err(BackupError::NotFound {
                place: self.address().to_owned(),
                id: id.map(str::to_owned),
            }),
        }
    }

    /// Reads the backup with a name that [`Self::ids`] has given.
    ///
    /// # Errors
    /// The manifest is damaged.
    pub fn read(&self, id: &str) -> Result<Backup, BackupError> {
        let name = manifest_name(id);
        let damaged = |what| BackupError::Damaged { object: self.storage.of(&name), what };
        let mut backup: Backup = json::decode(&self.storage.get(&name)?).map_err(damaged)?;
        let version = backup.format;
        if ![FORMAT, FORMAT_WITH_GROUPS].contains(&version) {
            return Err(damaged(format!("its version {version} was written by a newer Tidewire")));
        }
        if backup.recording.is_none() {
            backup.recording = self.identity_in_files(&backup);
        }
        Ok(backup)
    }

    /// Runs a backup while no prune does.
    pub(crate) fn between_prunes<T>(
        &self,
        progress: &mut dyn FnMut(Progress),
        back_up: impl FnOnce(&mut dyn FnMut(Progress)) -> Result<T, BackupError>,
    ) -> Result<T, BackupError> {
        self.locked(LockHolder::Backup, |_| {
            self.await_unlocked(LockHolder::Prune, &mut || progress(Progress::default()))?;
            back_up(progress)
        })
    }

    /// Writes the manifest, and reads it back.
    pub(crate) fn commit(&self, backup: &Backup) -> Result<(), BackupError> {
        self.require_chunks(backup)?;
        let name = manifest_name(&backup.id);
        self.storage.put(&name, json::encode(backup).into())?;
        // A prune that begins from now on sees the manifest, but one may have run since the first
        // check.
        if let Err(error) = self.require_chunks(backup) {
            self.storage.remove(&name)?;
            return Err(error);
        }
        self.read(&backup.id).map(drop)
    }

    /// Fails unless all chunks of a backup are still there. A prune takes a backup that hangs for
    /// one that has died, and removes its chunks.
    fn require_chunks(&self, backup: &Backup) -> Result<(), BackupError> {
        self.await_unlocked(LockHolder::Prune, &mut || {})?;
        let stored = self.storage.list(CHUNKS)?;
        let stored: HashSet<&String> = stored.iter().map(|(name, _)| name).collect();
        let chunks = backup.all_files().flat_map(|file| &file.chunks);
        // The listings of some object stores lag behind their writes, so only a read proves a loss.
        for unlisted in chunks.filter(|chunk| !stored.contains(chunk)) {
            self.read_chunk(unlisted).map_err(|_| BackupError::Stalled)?;
        }
        Ok(())
    }

    /// Writes a chunk, and reads it back.
    pub(crate) fn put_chunk(&self, name: &str, bytes: Vec<u8>) -> Result<(), BackupError> {
        self.storage.put(&chunk_object(name), bytes.into())?;
        self.read_chunk(name).map(drop)
    }

    /// Reads a chunk, and verifies its SHA-256 against its name.
    pub(crate) fn read_chunk(&self, name: &str) -> Result<impl AsRef<[u8]> + use<>, BackupError> {
        let object = chunk_object(name);
        let bytes = self.storage.get(&object)?;
        if digest(&bytes) != name {
            return Err(BackupError::Damaged {
                object: self.storage.of(&object),
                what: "its SHA-256 is wrong".into(),
            });
        }
        Ok(bytes)
    }
}
