//! The errors of sending a snapshot to another site, and of importing it there.

use std::io;
use std::path::{Path, PathBuf};

use tidewire_store::StoreError;

/// Why a step of an upload failed. Nothing is lost: the step can be repeated.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum UploadError {
    #[error("cannot {doing} {}: {source}", path.display())]
    Io { path: PathBuf, doing: &'static str, source: io::Error },
    #[error("the disk of {} is almost full; uploads continue when it has space", dir.display())]
    DiskFull { dir: PathBuf },
    #[error(
        "{} belongs to a cluster, whose recorders read the bus: take `hand_over` from the bridge",
        dir.display()
    )]
    Replicated { dir: PathBuf },
    #[error("no recorder or server takes them into {}: is one running, and is its disk full? For a cluster, leave out `hand_over`", dir.display())]
    NotTaken { dir: PathBuf },
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl UploadError {
    /// Returns a function for `map_err`. `doing` is the verb of the message, such as "read".
    pub(super) fn io(path: &Path, doing: &'static str) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self::Io { path, doing, source }
    }
}

/// Whether reading the same samples again would fail again, so that waiting for them would block an
/// upload for good.
pub(super) fn is_permanent(error: &StoreError) -> bool {
    matches!(error, StoreError::Damaged { .. } | StoreError::Away { .. })
}
