//! The errors of a recording. Each names the place and a remedy.
//!
//! ```
//! use tidewire_store::{StoreError, StoreReader};
//!
//! let empty = tempfile::tempdir()?;
//! let error = StoreReader::open(empty.path()).err().expect("an empty folder is no recording");
//! assert!(matches!(error, StoreError::NotARecording { .. }));
//! assert!(error.to_string().contains("tidewire.json"));
//! # Ok::<(), std::io::Error>(())
//! ```

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::layout::MANIFEST;

/// An error suggests at most this many of the recordings in a folder, so that it stays readable.
const MAX_SUGGESTED_RECORDINGS: usize = 5;

/// Why an operation on a recording has failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StoreError {
    /// The folder holds no manifest.
    #[error(
        "{}: not a recording: {}", dir.display(), explain_folder(dir)
    )]
    NotARecording { dir: PathBuf },
    /// A new recording would mix with files of something else.
    #[error(
        "{}: the folder has files but no tidewire.json, so it is not a recording; give an empty \
         or a new folder", dir.display()
    )]
    NotEmpty { dir: PathBuf },
    /// A newer release wrote the recording: its format is `found`, and this program reads up to
    /// `supported`.
    #[error(
        "{}: the recording has format version {found}, this program reads up to {supported}; \
         open it with the Tidewire that wrote it, or a newer one", dir.display()
    )]
    NewerVersion { dir: PathBuf, found: u64, supported: u64 },
    /// The manifest cannot be understood.
    #[error("{}: {what}; restore the file from a copy of the recording", path.display())]
    Manifest { path: PathBuf, what: String },
    /// Another process writes this recording. `pid` is from its lock file.
    #[error(
        "{}: process {pid} is recording into it; stop that one first or choose another folder \
         (reading needs no lock)", dir.display()
    )]
    Locked { dir: PathBuf, pid: String },
    /// A file system operation failed. `doing` is its verb.
    #[error("{}: cannot {doing}: {source}{}", path.display(), permission_remedy(.path, .doing, .source))]
    Io { path: PathBuf, doing: &'static str, source: io::Error },
    /// The disk is full, or `free` bytes are less than the `reserve` of
    /// `StoreOptions::min_free_bytes`. Nothing acknowledged is lost, and recording resumes when
    /// space is free.
    #[error(
        "{}: the disk is full ({free} bytes free, {reserve} kept in reserve): new samples are \
         refused, acknowledged ones are safe; free some space, and recording resumes by itself",
        path.display()
    )]
    DiskFull { path: PathBuf, free: u64, reserve: u64 },
    /// Writes to the disk fail. The store retries until they succeed.
    #[error(
        "{}: {what}: new samples are refused until a retry succeeds, acknowledged ones are safe; \
         check the disk (`dmesg`) and its permissions", path.display()
    )]
    Refusing { path: PathBuf, what: String },
    /// Stored bytes are corrupt, at a byte `offset` of the file.
    #[error(
        "{}, offset {offset}: {what}; run `tidewire verify` for the whole list and restore the \
         file from a copy", file.display()
    )]
    Damaged { file: PathBuf, offset: u64, what: String },
    /// An LMDB operation failed, on the index or on an LMDB environment of format 1.
    #[error("{}: {doing}: {source}; run `tidewire verify`", dir.display())]
    #[doc(alias = "Lmdb")]
    Shard { dir: PathBuf, doing: &'static str, source: heed::Error },
    /// The recording has no such topic. `known` lists those that it has.
    #[error("no topic {topic:?} in the recording; it has: {known}")]
    UnknownTopic { topic: String, known: String },
    /// This store did not hand out the [`crate::TopicId`].
    #[error("topic id {0} is not registered in this store; register the topic first")]
    UnknownTopicId(u32),
    /// A payload exceeds the format's limit.
    #[error("a payload of {bytes} bytes is beyond the limit of {max}; split the sample")]
    TooLarge { bytes: usize, max: usize },
    /// An option or argument is invalid.
    #[error("store option {option}: {what}")]
    Option { option: &'static str, what: String },
    /// Backpressure: rows arrive faster than the disk takes them.
    #[error("{}: the disk is behind: send the rows again in a moment", dir.display())]
    Busy { dir: PathBuf },
    /// A [replicated](crate::replication) write could not be committed, as without a quorum.
    #[error(
        "{what}; it may have been applied: retry in a moment, where points with a time and requests with an \
         Idempotency-Key count once"
    )]
    #[doc(alias = "NoQuorum")]
    Alone { what: String },
    /// Data from `first` to `last`, in ns since the Unix epoch, is offloaded, and no
    /// [`RemoteVolumes`](crate::volumes::RemoteVolumes) is set.
    #[error(
        "rows and samples from {} to {} are on other recorders of the cluster: {what}",
        whole_second(*first), whole_second(*last)
    )]
    #[doc(alias = "Offloaded")]
    Away { first: i64, last: i64, what: String },
    /// Data from `first` to `last` is in offloaded volumes that are unavailable now.
    #[error(
        "rows and samples from {} to {} are unavailable now: {what}",
        whole_second(*first), whole_second(*last)
    )]
    #[doc(alias = "VolumeUnavailable")]
    Unlent { first: i64, last: i64, what: String },
    /// A group of a sharded cluster cannot be reached.
    #[error("group {group} of the cluster is unavailable: {what}")]
    GroupUnavailable { group: String, what: String },
    /// A correction of history was refused, because its result would be wrong.
    #[error("{what}, so nothing is changed; {remedy}")]
    Uncorrectable { what: String, remedy: String },
    /// The store was used after it had closed.
    #[error("the store is closed; open it again to resume recording")]
    Closed,
}

impl StoreError {
    /// Whether the cause is that a file does not exist.
    pub(crate) fn is_not_found(&self) -> bool {
        matches!(self, Self::Io { source, .. } if source.kind() == io::ErrorKind::NotFound)
    }

    /// Returns a function for `map_err` that adds the path and the verb to a system error.
    pub(crate) fn io(path: &Path, doing: &'static str) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self::Io { path, doing, source }
    }

    /// Returns a function for `map_err` that adds the folder and the operation to an LMDB error.
    pub(crate) fn lmdb(
        dir: &Path,
        doing: &'static str,
    ) -> impl FnOnce(heed::Error) -> Self + use<> {
        let dir = dir.to_owned();
        move |source| Self::Shard { dir, doing, source }
    }

    /// The offset and the description of damage. Any other error is reported at offset 0.
    pub(crate) fn into_damage(self) -> (u64, String) {
        match self {
            Self::Damaged { offset, what, .. } => (offset, what),
            other => (0, other.to_string()),
        }
    }

    pub(crate) fn uncorrectable(what: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self::Uncorrectable { what: what.into(), remedy: remedy.into() }
    }

    pub(crate) fn damaged(file: &Path, offset: u64, what: impl ToString) -> Self {
        Self::Damaged { file: file.to_owned(), offset, what: what.to_string() }
    }
}

/// The end of an I/O error's message. It is empty unless a permission was denied, which usually
/// means that another user owns the recording.
fn permission_remedy(path: &Path, doing: &str, source: &io::Error) -> String {
    if source.kind() != io::ErrorKind::PermissionDenied {
        return String::new();
    }

    let nearest_accessible = path.ancestors().find_map(|path| fs::metadata(path).ok());
    let owner = match nearest_accessible {
        Some(meta) => format!("it belongs to user id {}: ", meta.uid()),
        None => String::new(),
    };
    let was_reading = ["read", "open", "list"].contains(&doing);
    if !was_reading {
        return format!("; {owner}record into a folder of your own");
    }

    let recording = path.ancestors().skip(1).find(|dir| dir.join(MANIFEST).exists());
    let recording = recording.or(path.parent()).unwrap_or(path);
    format!(
        "; {owner}read it as that user, or let others read it: `chmod -R a+rX {}`",
        recording.display()
    )
}

/// Rounds a time in ns since the Unix epoch down, for a message.
fn whole_second(ns: i64) -> jiff::Timestamp {
    jiff::Timestamp::from_second(ns.div_euclid(1_000_000_000)).unwrap_or_default()
}

/// Why a folder is not a recording, and which of its subfolders are.
fn explain_folder(dir: &Path) -> String {
    if !dir.exists() {
        return "there is no such folder; `tidewire record -d` writes one".into();
    }

    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let recordings = entries.map(|entry| entry.path()).filter(|path| path.join(MANIFEST).exists());
    let mut names: Vec<String> = recordings.map(|path| format!("`{}`", path.display())).collect();
    names.sort();
    names.truncate(MAX_SUGGESTED_RECORDINGS);
    if names.is_empty() {
        return format!(
            "there is no {MANIFEST} in it; give the folder that `tidewire record -d` wrote"
        );
    }
    format!("give one of those in it: {}", names.join(", "))
}
