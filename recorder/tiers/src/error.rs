//! What can go wrong.

use std::io;
use std::path::{Path, PathBuf};

use tidewire_store::StoreError;
use tidewire_table::TableError;

/// Why something stays where it is, or cannot be fetched.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TierError {
    /// Nobody can keep objects there.
    #[error("`{address}` is no place for objects: {what}")]
    Address {
        /// What was given, without a password.
        address: String,
        /// What is wrong with it.
        what: String,
    },
    /// The environment says nobody who may use the bucket.
    #[error(
        "{address} needs credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_SKIP_SIGNATURE=true for a bucket that is open to all"
    )]
    Credentials {
        /// The bucket.
        address: String,
    },
    /// An object cannot be written, read or removed.
    #[error("cannot {doing} {object}: {what}")]
    Object {
        /// What was tried: `read`, `write`, `list` or `remove`.
        doing: &'static str,
        /// Its address.
        object: String,
        /// Why not.
        what: String,
    },
    /// An object does not have what was written.
    #[error("{object} is damaged: {what}; restore it from a copy")]
    Damaged {
        /// Its address.
        object: String,
        /// What is wrong.
        what: String,
    },
    /// What was written does not give the same rows or samples again. They stay in the recording.
    #[error("{object} does not give back what was written: everything stays in the recording")]
    Differs {
        /// Its address.
        object: String,
    },
    /// A volume's files do not become its own.
    #[error(
        "some files stay half in the volume up to {until}: look for damage with `tidewire verify`"
    )]
    Unready {
        /// Where it ends, in UTC.
        until: String,
    },
    /// A file of rows cannot be read.
    #[error(transparent)]
    Rows(#[from] TableError),
    /// Rows or samples cannot be written as Parquet.
    #[error("Parquet refuses: {0}")]
    Parquet(String),
    /// The recording refuses.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A file of the recording beside its blocks.
    #[error("cannot {doing} {path}: {source}")]
    Io {
        /// What was tried.
        doing: &'static str,
        /// The file.
        path: PathBuf,
        /// Why not.
        source: io::Error,
    },
    /// Somebody has ended it in the middle. It goes on when it is started again.
    #[error("it was ended; it goes on when it is started again")]
    Ended,
}

impl TierError {
    /// Whether an object is certain to be missing or damaged. After other errors it may be whole: archived, or out of reach.
    pub fn is_loss(&self) -> bool {
        match self {
            Self::Object { what, .. } => what == crate::place::NOT_THERE,
            other => matches!(other, Self::Damaged { .. }),
        }
    }

    pub(crate) fn io(doing: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io { doing, path: path.to_owned(), source }
    }
}
