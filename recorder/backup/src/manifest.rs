//! The manifest of a backup, which is stored as JSON.
//!
//! It lists the files of a recording. Their content is in *chunks*, which are named by their
//! SHA-256 and shared among all backups of a repository.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidewire_store::identity::RecordingIdentity;
use tidewire_store::volumes::Item;

use crate::BackupError;

/// The version of manifests and chunks.
pub const FORMAT: u32 = 1;

/// The version of a manifest with groups, which an earlier release would take for an empty one.
pub const FORMAT_WITH_GROUPS: u32 = 2;

/// Bytes of each chunk of a file but the last.
pub const CHUNK_BYTES: u64 = 8 << 20;

/// One backup, as its manifest describes it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Backup {
    pub(crate) format: u32,
    /// When the backup began, in UTC: `20261226T183000.123Z`. Ids always ascend, so this is a later
    /// time if the clock was behind the previous id.
    pub id: String,
    /// What the clock said then, in seconds since the Unix epoch. Earlier releases do not note it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) clock: Option<i64>,
    /// The folder of the recording.
    pub source: String,
    /// The machine that has made it. Earlier releases do not note it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) host: Option<String>,
    /// Whose backup it is. Earlier releases do not note it, so it is read from their files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) recording: Option<RecordingIdentity>,
    /// The id of the backup from which its folder was made.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) restored_from: Option<String>,
    /// The damage that the recording had. Those files are backed up as they were.
    pub damage: Vec<String>,
    pub(crate) files: Vec<File>,
    /// Volumes that were in a tier or on other recorders.
    pub(crate) volumes: Vec<Volume>,
    /// The share of each group of a sharded cluster, in place of files and volumes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) groups: BTreeMap<String, Backup>,
}

/// Old data that was not in the recording's folder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Volume {
    pub id: u64,
    /// Each file, with the store's description of what is in it.
    pub files: Vec<(Item, File)>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct File {
    /// The file's path inside the recording.
    pub name: String,
    pub bytes: u64,
    /// Identifies the version of an immutable file, so that the next backup need not read it. It is
    /// empty for other files.
    pub version: String,
    /// The SHA-256 of each chunk, in hexadecimal.
    pub chunks: Vec<String>,
}

impl Backup {
    pub(crate) fn empty(format: u32, id: String, source: String) -> Self {
        Self {
            format,
            id,
            clock: Some(jiff::Timestamp::now().as_second()),
            source,
            host: None,
            recording: None,
            restored_from: None,
            damage: Vec::new(),
            files: Vec::new(),
            volumes: Vec::new(),
            groups: BTreeMap::new(),
        }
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

    /// The size of all files.
    pub fn bytes(&self) -> u64 {
        self.all_files().map(|file| file.bytes).sum()
    }

    /// Every file, including those of volumes and of groups.
    pub(crate) fn all_files(&self) -> impl Iterator<Item = &File> {
        [self].into_iter().chain(self.groups.values()).flat_map(Self::files_without_groups)
    }

    fn files_without_groups(&self) -> impl Iterator<Item = &File> {
        let remote = self.volumes.iter().flat_map(|volume| &volume.files);
        self.files.iter().chain(remote.map(|(_, file)| file))
    }
}

impl File {
    /// The name and the length of each chunk.
    pub fn chunks_with_lengths(&self) -> impl Iterator<Item = (&str, u64)> {
        let lengths =
            (0..).map(|index| self.bytes.saturating_sub(index * CHUNK_BYTES).min(CHUNK_BYTES));
        self.chunks.iter().map(String::as_str).zip(lengths)
    }
}
