//! Errors in importing tabular files.

use std::fmt::Display;
use std::path::{Path, PathBuf};

use tidewire_csv::CsvError;
use tidewire_store::StoreError;

/// Why a file's rows cannot be imported.
#[derive(Debug, thiserror::Error)]
pub enum RowsError {
    /// An I/O error.
    #[error("cannot {doing} {}: {source}", path.display())]
    Io { doing: &'static str, path: PathBuf, source: std::io::Error },
    /// The file is not a table, or needs an option to be read.
    #[error("{}: {what}", path.display())]
    File { path: PathBuf, what: String },
    /// The file's text is not a table, or is ambiguous.
    #[error(transparent)]
    Text(#[from] CsvError),
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl RowsError {
    pub(crate) fn io(doing: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> Self {
        move |source| Self::Io { doing, path: path.to_owned(), source }
    }

    pub(crate) fn file(path: &Path, what: impl Display) -> Self {
        Self::File { path: path.to_owned(), what: what.to_string() }
    }

    pub(crate) fn at_line(path: &Path, line: u64, what: impl Display) -> Self {
        Self::file(path, format!("line {line}: {what}"))
    }

    pub(crate) fn unreadable(path: &Path, cause: impl Display) -> Self {
        Self::file(path, format!("it cannot be read: {cause}"))
    }
}

/// Why reading a file stops.
#[derive(Debug)]
pub(super) enum ReadAbort {
    /// Time goes backwards in a series: to detect rows of equal times, the import must restart and
    /// remember all times.
    TimeWentBack,
    /// The search for tags has seen enough rows.
    Surveyed,
    Failed(RowsError),
}

impl<E: Into<RowsError>> From<E> for ReadAbort {
    fn from(error: E) -> Self {
        Self::Failed(error.into())
    }
}
