//! What can go wrong with a recording, where, and what to do about it.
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

/// An operation on a recording failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum StoreError {
    /// The folder holds no manifest.
    #[error(
        "{}: not a recording: {}", dir.display(), what_it_is(dir)
    )]
    NotARecording {
        /// The folder that was given.
        dir: PathBuf,
    },
    /// A new recording would mix with files of something else.
    #[error(
        "{}: the folder has files but no tidewire.json, so it is not a recording; give an empty \
         or a new folder", dir.display()
    )]
    NotEmpty {
        /// The folder that was given.
        dir: PathBuf,
    },
    /// Written by a newer Tidewire.
    #[error(
        "{}: the recording has format version {found}, this program reads up to {supported}; \
         open it with the Tidewire that wrote it, or a newer one", dir.display()
    )]
    NewerVersion {
        /// The recording.
        dir: PathBuf,
        /// Version in the manifest.
        found: u64,
        /// Highest version this program reads.
        supported: u64,
    },
    /// The manifest cannot be understood.
    #[error("{}: {what}; restore the file from a copy of the recording", path.display())]
    Manifest {
        /// The manifest.
        path: PathBuf,
        /// What is wrong in it.
        what: String,
    },
    /// Another process writes this recording.
    #[error(
        "{}: process {pid} is recording into it; stop that one first or choose another folder \
         (reading needs no lock)", dir.display()
    )]
    Locked {
        /// The recording.
        dir: PathBuf,
        /// Who holds the lock, as far as its lock file says.
        pid: String,
    },
    /// The file system refused.
    #[error("{}: cannot {doing}: {source}{}", path.display(), remedy(.path, .doing, .source))]
    Io {
        /// The file or folder.
        path: PathBuf,
        /// What was tried.
        doing: &'static str,
        /// The system's answer.
        source: io::Error,
    },
    /// The disk is full or down to its reserve. Nothing acknowledged is lost; recording resumes by
    /// itself when there is room.
    #[error(
        "{}: the disk is full ({free} bytes free, {reserve} kept in reserve): new samples are \
         refused, acknowledged ones are safe; make room and recording goes on by itself",
        path.display()
    )]
    DiskFull {
        /// The file that could not grow, or the recording.
        path: PathBuf,
        /// Bytes free for this user.
        free: u64,
        /// `StoreOptions::min_free_bytes`.
        reserve: u64,
    },
    /// The disk does not take what is written; it is tried again until it does.
    #[error(
        "{}: {what}: new samples are refused until a retry succeeds, acknowledged ones are safe; \
         check the disk (`dmesg`) and its permissions", path.display()
    )]
    Refusing {
        /// The file or shard that failed.
        path: PathBuf,
        /// What failed.
        what: String,
    },
    /// Stored bytes are not what was written.
    #[error(
        "{}, offset {offset}: {what}; run `tidewire verify` for the whole list and restore the \
         file from a copy", file.display()
    )]
    Damaged {
        /// The damaged file.
        file: PathBuf,
        /// Where in it, in bytes.
        offset: u64,
        /// What is wrong there.
        what: String,
    },
    /// LMDB refused.
    #[error("{}: {doing}: {source}; run `tidewire verify`", dir.display())]
    Shard {
        /// The shard's folder.
        dir: PathBuf,
        /// What was tried.
        doing: &'static str,
        /// LMDB's answer.
        source: heed::Error,
    },
    /// No such topic in the recording.
    #[error("no topic {topic:?} in the recording; it has: {known}")]
    UnknownTopic {
        /// The name asked for.
        topic: String,
        /// The names there are.
        known: String,
    },
    /// A [`crate::TopicId`] that this store did not hand out.
    #[error("topic id {0} is not registered in this store; register the topic first")]
    UnknownTopicId(u32),
    /// A payload beyond the format's limit.
    #[error("a payload of {bytes} bytes is beyond the limit of {max}; split the sample")]
    TooLarge {
        /// Its size.
        bytes: usize,
        /// The limit.
        max: usize,
    },
    /// An option that cannot work.
    #[error("store option {option}: {what}")]
    Option {
        /// Which.
        option: &'static str,
        /// Why not, and what would do.
        what: String,
    },
    /// Rows come faster than the disk takes them.
    #[error("{}: the disk is behind: send the rows again in a moment", dir.display())]
    Busy {
        /// The recording.
        dir: PathBuf,
    },
    /// Others have to agree on what is written ([`crate::agree`]), and cannot now.
    #[error(
        "{what}; it may be done all the same: send it again in a moment, where points with a time and requests with an \
         Idempotency-Key count once"
    )]
    Alone {
        /// Why.
        what: String,
    },
    /// Old rows or samples that only other recorders of a cluster have.
    #[error("rows and samples from {} to {} are on other recorders of the cluster: {what}", time(*first), time(*last))]
    Away {
        /// The first time, in ns since the Unix epoch.
        first: i64,
        /// The last time.
        last: i64,
        /// Who has them.
        what: String,
    },
    /// The same while none of those recorders lends them.
    #[error("rows and samples from {} to {} cannot be had now: {what}", time(*first), time(*last))]
    Unlent {
        /// The first time, in ns since the Unix epoch.
        first: i64,
        /// The last time.
        last: i64,
        /// Why not.
        what: String,
    },
    /// The store was closed.
    #[error("the store is closed; open it again to go on recording")]
    Closed,
}

/// What helps where the system does not let this user: most often the recording is somebody else's.
fn remedy(path: &Path, doing: &str, source: &io::Error) -> String {
    if source.kind() != io::ErrorKind::PermissionDenied {
        return String::new();
    }
    let owner = path.ancestors().find_map(|path| fs::metadata(path).ok()).map(|meta| meta.uid());
    let owner = owner.map_or_else(String::new, |uid| format!("it belongs to user id {uid}: "));
    if !["read", "open", "list"].contains(&doing) {
        return format!("; {owner}record into a folder of your own");
    }
    let inside = path.ancestors().skip(1);
    let recording = inside.clone().find(|dir| dir.join(MANIFEST).exists());
    let recording = recording.or_else(|| inside.clone().next()).unwrap_or(path);
    format!(
        "; {owner}read it as that user, or let others read it: `chmod -R a+rX {}`",
        recording.display()
    )
}

/// RFC 3339, to the second.
fn time(ns: i64) -> jiff::Timestamp {
    jiff::Timestamp::from_second(ns.div_euclid(1_000_000_000)).unwrap_or_default()
}

impl StoreError {
    /// Wraps a system error with the path and the verb.
    pub(crate) fn io(path: &Path, doing: &'static str) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self::Io { path, doing, source }
    }

    pub(crate) fn shard(
        dir: &Path,
        doing: &'static str,
    ) -> impl FnOnce(heed::Error) -> Self + use<> {
        let dir = dir.to_owned();
        move |source| Self::Shard { dir, doing, source }
    }

    pub(crate) fn damaged(file: &Path, offset: u64, what: impl Into<String>) -> Self {
        Self::Damaged { file: file.to_owned(), offset, what: what.into() }
    }
}

/// Why a folder is no recording, and which one is.
fn what_it_is(dir: &Path) -> String {
    if !dir.exists() {
        return "there is no such folder; `tidewire record -o` writes one".into();
    }
    let inside = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let recordings = inside.map(|entry| entry.path()).filter(|path| path.join(MANIFEST).exists());
    let mut names: Vec<String> = recordings.map(|path| format!("`{}`", path.display())).collect();
    names.sort();
    names.truncate(5);
    if names.is_empty() {
        return format!(
            "there is no {MANIFEST} in it; give the folder that `tidewire record -o` wrote"
        );
    }
    format!("give one of those in it: {}", names.join(", "))
}
