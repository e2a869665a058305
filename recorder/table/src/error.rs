//! The errors of reading a part file.

use std::io;
use std::path::{Path, PathBuf};

/// A part file could not be read.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TableError {
    #[error("{}: cannot be read: {source}", path.display())]
    Io { path: PathBuf, source: io::Error },
    /// The stored bytes are corrupt.
    #[error(
        "{}, offset {offset}: {what}; run `tidewire verify` for the whole list and restore the \
         file from a copy", path.display()
    )]
    Damaged {
        path: PathBuf,
        /// The byte offset of the damage.
        offset: u64,
        what: String,
    },
}

impl TableError {
    /// Adds the path to an I/O error, for use with `map_err`.
    pub(crate) fn io(path: &Path) -> impl FnOnce(io::Error) -> Self {
        |source| Self::Io { path: path.to_owned(), source }
    }

    pub(crate) fn damaged(path: &Path, offset: u64, what: &str) -> Self {
        Self::Damaged { path: path.to_owned(), offset, what: what.to_owned() }
    }
}
