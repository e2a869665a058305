//! Errors of tiered storage.

use std::io;
use std::path::{Path, PathBuf};

use tidewire_store::StoreError;
use tidewire_table::TableError;

use crate::format::{rows, samples};

/// Why data cannot be moved or fetched.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TierError {
    /// The address is not that of a supported object store.
    #[error("`{address}` is not an object store: {what}")]
    Address {
        /// What was given, without a password.
        address: String,
        what: String,
    },
    /// The environment has no credentials for the bucket.
    #[error(
        "{address} needs credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_SKIP_SIGNATURE=true for a public bucket"
    )]
    Credentials { address: String },
    /// An object cannot be written, read or removed.
    #[error("cannot {doing} {object}: {what}")]
    Object {
        /// What was tried: `read`, `write`, `list` or `remove`.
        doing: &'static str,
        /// The object's address.
        object: String,
        what: String,
    },
    /// An object differs from what was written.
    #[error("{object} is damaged: {what}; restore it from a copy")]
    Damaged {
        /// The object's address.
        object: String,
        what: String,
    },
    /// An object does not read back as the same rows or samples. They stay in the recording.
    #[error("{object} does not read back as it was written: everything stays in the recording")]
    Differs {
        /// The object's address.
        object: String,
    },
    /// Some files still straddle the boundary of the volume.
    #[error(
        "some files stay half in the volume up to {until}: look for damage with `tidewire verify`"
    )]
    Unready {
        /// The day on which the volume ends, in UTC.
        until: String,
    },
    /// A file of rows cannot be read.
    #[error(transparent)]
    Rows(#[from] TableError),
    /// Rows or samples cannot be written as Parquet.
    #[error("Parquet error: {0}")]
    Parquet(String),
    #[error(transparent)]
    Store(#[from] StoreError),
    /// An I/O error on one of the tier's own files in the recording.
    #[error("cannot {doing} {path}: {source}")]
    Io { doing: &'static str, path: PathBuf, source: io::Error },
    /// The move was cancelled. It resumes when it is started again.
    #[error("it was cancelled; it resumes when it is started again")]
    Ended,
}

impl TierError {
    /// Whether an object is surely missing or damaged. After other errors it may be intact:
    /// archived, or unreachable.
    pub fn is_loss(&self) -> bool {
        match self {
            // This variant is public and has only a text, so both sides share one constant.
            Self::Object { what, .. } => what == crate::storage::NOT_FOUND,
            Self::Damaged { .. } => true,
            _ => false,
        }
    }

    /// Adds the action and the path to an I/O error, for use with `map_err`.
    pub(crate) fn io(doing: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io { doing, path: path.to_owned(), source }
    }
}

impl From<rows::RowsError> for TierError {
    fn from(error: rows::RowsError) -> Self {
        match error {
            rows::RowsError::Table(error) => Self::Rows(error),
            rows::RowsError::Parquet(error) => Self::Parquet(error.to_string()),
        }
    }
}

impl From<samples::SamplesError> for TierError {
    fn from(error: samples::SamplesError) -> Self {
        match error {
            samples::SamplesError::Store(error) => Self::Store(error),
            samples::SamplesError::Parquet(error) => Self::Parquet(error.to_string()),
        }
    }
}
