//! The errors of importing a file of any format, and of reading and writing files of messages.
//! Tabular files have their own, [`RowsError`].

use std::fmt::Display;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use tidewire_csv::CsvError;
use tidewire_store::StoreError;

use crate::rows::RowsError;

/// Why a file, a member of an archive or a sheet was not imported.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ImportError {
    #[error(transparent)]
    Rows(#[from] RowsError),
    #[error(transparent)]
    Messages(#[from] FilesError),
    /// It has no rows and no messages.
    #[error("{}: nothing to import: {what}", path.display())]
    Nothing { path: PathBuf, what: String },
    /// It expands beyond a limit.
    #[error("{}: {what}", path.display())]
    TooLarge { path: PathBuf, what: String },
    #[error(
        "{}: this is no table, and a cluster imports no messages: run `tidewire import` into \
         another folder, and `tidewire replay` that to its recorders",
        path.display()
    )]
    MessagesInCluster { path: PathBuf },
}

impl ImportError {
    /// Whether the error comes from the recording, so that the next file would fail, too.
    pub fn is_of_recording(&self) -> bool {
        matches!(self, Self::Rows(RowsError::Store(_)) | Self::Messages(FilesError::Store(_)))
    }

    /// The message with its cause.
    pub fn text(&self) -> String {
        match (self, std::error::Error::source(self)) {
            (Self::Messages(_), Some(cause)) => format!("{self}: {cause}"),
            _ => self.to_string(),
        }
    }

    pub(crate) fn nothing(name: &Path, what: impl Into<String>) -> Self {
        Self::Nothing { path: name.to_owned(), what: what.into() }
    }

    /// Converts an error of extraction, whose text already says what is wrong with the file.
    pub(crate) fn unreadable(name: &Path) -> impl FnOnce(io::Error) -> Self {
        move |error| match error.kind() {
            ErrorKind::FileTooLarge => {
                Self::TooLarge { path: name.to_owned(), what: error.to_string() }
            }
            _ => RowsError::file(name, error.to_string()).into(),
        }
    }

    /// Replaces the path of a temporary `file` by the `name` that the user knows.
    pub(crate) fn renamed(mut self, file: &Path, name: &Path) -> Self {
        if let Some(path) = self.read_path_mut()
            && path == file
        {
            name.clone_into(path);
        }
        self
    }

    /// The path in the errors that the readers raise, which know only where a file really is.
    fn read_path_mut(&mut self) -> Option<&mut PathBuf> {
        match self {
            Self::Rows(
                RowsError::Io { path, .. }
                | RowsError::File { path, .. }
                | RowsError::Text(CsvError::File { path, .. } | CsvError::Place { path, .. }),
            )
            | Self::Messages(
                FilesError::Io { path, .. }
                | FilesError::Unknown { path, .. }
                | FilesError::Sqlite { path, .. },
            ) => Some(path),
            _ => None,
        }
    }
}

/// Why a file of messages cannot be imported or exported.
#[derive(Debug, thiserror::Error)]
pub enum FilesError {
    /// An I/O error.
    #[error("cannot {doing} {path}")]
    Io { doing: &'static str, path: PathBuf, source: std::io::Error },
    /// The file's format is not supported.
    #[error("{path}: {what}")]
    Unknown {
        path: PathBuf,
        /// What it is, and a remedy.
        what: String,
    },
    /// MCAP cannot be written.
    #[error("cannot write {path}")]
    Write { path: PathBuf, source: mcap::McapError },
    /// It is not a ROS 2 bag, or it is damaged.
    #[error("cannot read {path} as a ROS 2 bag")]
    Sqlite { path: PathBuf, source: rusqlite::Error },
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl FilesError {
    pub(crate) fn io(doing: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> Self {
        move |source| Self::Io { doing, path: path.to_owned(), source }
    }

    pub(crate) fn unknown(path: &Path, what: impl Display) -> Self {
        Self::Unknown { path: path.to_owned(), what: what.to_string() }
    }

    pub(crate) fn write(path: &Path) -> impl FnOnce(mcap::McapError) -> Self {
        move |source| Self::Write { path: path.to_owned(), source }
    }
}
