//! Errors of backup and restore.

use std::io;
use std::path::{Path, PathBuf};

use tidewire_store::StoreError;
use tidewire_tiers::TierError;

/// Why a backup was not made, or not restored.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BackupError {
    /// The recording cannot be read or written.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The repository cannot be read or written.
    #[error(transparent)]
    Place(#[from] TierError),
    /// A file cannot be read or written.
    #[error("{}: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
    /// An object of the repository is not as it was written.
    #[error(
        "{object} is damaged: {what}; restore an earlier backup, and remove this object before the next one"
    )]
    Damaged {
        /// The object's address.
        object: String,
        what: String,
    },
    /// Old data that is not in the recording's folder cannot be read.
    #[error("cannot read volume {volume}, which is in a tier or on other recorders: {what}")]
    Volume { volume: u64, what: String },
    /// No recorder of a group sends its files.
    #[error(
        "group {group} is unavailable ({what}); retry when it runs, or back up each of the others with --own-group"
    )]
    Group { group: String, what: String },
    /// The shard map kept changing.
    #[error(
        "rows are moving between groups: retry when `tidewire cluster status` shows that the drain is done"
    )]
    Moving,
    /// A backup or a prune has hung for so long that the other may have run meanwhile.
    #[error("it has hung for so long that a backup and a prune may have overlapped; run it again")]
    Stalled,
    /// The backup has no such group.
    #[error("it has no group `{group}`; its groups: {known}")]
    NoGroup { group: String, known: String },
    /// There is no such backup.
    #[error("{place} has no backup{}", id_and_hint(place, id.as_deref()))]
    NotFound {
        /// The repository's address.
        place: String,
        /// The backup that was asked for, unless that was the latest.
        id: Option<String>,
    },
    /// It is unclear whose backup is meant.
    #[error("{place} has backups of several recordings; choose one of their latest:\n  {}", latest.join("\n  "))]
    SeveralRecordings {
        /// The repository's address.
        place: String,
        /// The latest backup of each.
        latest: Vec<String>,
    },
    /// A restore would mix with other files.
    #[error("{}: the folder is not empty; restore into a new or empty one", .0.display())]
    NotEmpty(PathBuf),
    /// A backup would be lost with its recording.
    #[error(
        "{0} is inside the recording: choose a location outside it, preferably on another disk"
    )]
    Inside(String),
}

impl BackupError {
    /// Adds the path to an I/O error, for use with `map_err`.
    pub(crate) fn io(path: &Path) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self::Io { path, source }
    }
}

/// The end of the message for a missing backup, if a particular one was asked for.
fn id_and_hint(place: &str, id: Option<&str>) -> String {
    match id {
        Some(id) => format!(" {id}: `tidewire restore --repository {place} --list` shows them"),
        None => String::new(),
    }
}
