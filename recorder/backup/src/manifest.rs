//! The manifest of a backup.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidewire_store::volumes::Item;

use crate::BackupError;

/// The version of manifests and chunks.
pub const FORMAT: u32 = 1;

/// The version of a manifest with groups, which an earlier release would take for an empty one.
pub const FORMAT_WITH_GROUPS: u32 = 2;

/// Bytes of each chunk of a file but the last.
pub const CHUNK_BYTES: u64 = 8 << 20;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backup {
    pub(crate) format: u32,
    /// When it began, in UTC: `20261226T183000.123Z`. It is later if the clock was behind the backup before.
    pub id: String,
    /// What the clock said then, in seconds since the Unix epoch. Earlier releases do not note it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) clock: Option<i64>,
    /// The folder of the recording.
    pub source: String,
    /// The damage that the recording had. Those files are backed up as they were.
    pub damage: Vec<String>,
    pub(crate) files: Vec<File>,
    /// Volumes that were in a tier or on other recorders.
    pub(crate) volumes: Vec<Volume>,
    /// The share of each group of a sharded cluster, in place of files and volumes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) groups: BTreeMap<String, Backup>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Volume {
    pub id: u64,
    pub files: Vec<(Item, File)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct File {
    /// Its path inside the recording.
    pub name: String,
    pub bytes: u64,
    /// Identifies the version of an immutable file, so that the next backup need not read it. Empty for other files.
    pub version: String,
    /// The SHA-256 of each chunk, in hexadecimal.
    pub chunks: Vec<String>,
}

impl Backup {
    pub(crate) fn empty(format: u32, id: String, source: String) -> Self {
        let (damage, files, volumes, groups) = Default::default();
        let clock = Some(jiff::Timestamp::now().as_second());
        Self { format, id, clock, source, damage, files, volumes, groups }
    }

    /// The names of its groups. Only the backup of a sharded cluster has any.
    pub fn groups(&self) -> impl Iterator<Item = &str> {
        self.groups.keys().map(String::as_str)
    }

    /// The share of one group, as a backup of its own.
    ///
    /// # Errors
    /// It has no such group.
    pub fn group(&self, name: &str) -> Result<&Self, BackupError> {
        self.groups.get(name).ok_or_else(|| {
            let known = self.groups().collect::<Vec<_>>().join(", ");
            let known = if known.is_empty() { "none".to_owned() } else { known };
            BackupError::NoGroup { group: name.to_owned(), known }
        })
    }

    /// Bytes of all its files.
    pub fn bytes(&self) -> u64 {
        self.all_files().map(|file| file.bytes).sum()
    }

    pub(crate) fn all_files(&self) -> impl Iterator<Item = &File> {
        [self].into_iter().chain(self.groups.values()).flat_map(Self::own_files)
    }

    fn own_files(&self) -> impl Iterator<Item = &File> {
        let remote = self.volumes.iter().flat_map(|volume| &volume.files);
        self.files.iter().chain(remote.map(|(_, file)| file))
    }
}

impl File {
    /// Its chunks with their lengths.
    pub fn pieces(&self) -> impl Iterator<Item = (&str, u64)> {
        let lengths = (0..).map(|at| self.bytes.saturating_sub(at * CHUNK_BYTES).min(CHUNK_BYTES));
        self.chunks.iter().map(String::as_str).zip(lengths)
    }
}
