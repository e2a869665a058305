//! The errors that stop the reading of a whole file. Each says where, what, and how to go on.

use std::path::{Path, PathBuf};

use tidewire_text::TextError;

/// Why a file cannot be read as a table.
#[derive(Debug, thiserror::Error)]
pub enum CsvError {
    /// The system cannot read the file.
    #[error("{}: {source}", path.display())]
    File {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// The file is invalid at this line.
    #[error("{}:{line}: {what}", path.display())]
    Place {
        path: PathBuf,
        /// The line number, from 1.
        line: u64,
        /// What is wrong and what to do.
        what: String,
    },
    /// An option has an invalid value.
    #[error("option `{option}` is `{value}`: {remedy}")]
    Option {
        /// The option's name, as launch files write it.
        option: &'static str,
        value: String,
        remedy: String,
    },
}

impl CsvError {
    pub(crate) fn at(path: &Path, line: u64, what: impl Into<String>) -> Self {
        Self::Place { path: path.to_owned(), line, what: what.into() }
    }

    /// Converts an error of decoding the text.
    pub(crate) fn text(path: &Path, error: TextError) -> Self {
        match error {
            TextError::Io(source) => Self::File { path: path.to_owned(), source },
            TextError::UnknownEncoding { label } => {
                let remedy = "use a name such as utf-8, utf-16le, windows-1252 or shift_jis";
                Self::Option { option: "encoding", value: label, remedy: remedy.into() }
            }
            TextError::NotUtf8 { line, column, byte } => {
                let what = format!(
                    "byte 0x{byte:02x}, number {column} of the line, is not UTF-8; name the file's \
                     encoding with `--encoding`, for example windows-1252 for a file from Windows \
                     in Western Europe"
                );
                Self::at(path, line as u64, what)
            }
            TextError::Malformed { .. } => Self::at(path, 1, format!("{error}; see `--encoding`")),
        }
    }

    /// Converts an error of reading. The decoder is a `Read`, so its errors arrive wrapped in one.
    pub(crate) fn io(path: &Path, source: std::io::Error) -> Self {
        match source.downcast::<TextError>() {
            Ok(error) => Self::text(path, error),
            Err(source) => Self::File { path: path.to_owned(), source },
        }
    }
}

/// A [`CsvError::Place`] from code that does not know the file's path. Problems sort by line.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LineProblem {
    pub line: u64,
    /// What is wrong and what to do.
    pub what: String,
}

impl LineProblem {
    pub fn in_file(&self, path: &Path) -> CsvError {
        CsvError::at(path, self.line, &self.what)
    }
}

/// A count with its noun: `1 row`, `2 rows`.
pub(crate) fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
