//! Rejected rows, with their lines and the reasons.

use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::RowsError;

const MAX_LISTED_REJECTS: usize = 10;

/// A row that was not imported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rejected {
    /// Its line or row number, from 1.
    pub line: u64,
    pub reason: String,
}

/// A CSV file with all rows that were rejected: `file`, `line`, `reason` and `text`.
#[derive(Debug)]
pub struct Rejects {
    path: PathBuf,
    out: csv::Writer<File>,
}

impl Rejects {
    /// Creates the file.
    ///
    /// # Errors
    /// An I/O error.
    pub fn create(path: &Path) -> Result<Self, RowsError> {
        let mut out =
            csv::Writer::from_writer(File::create(path).map_err(RowsError::io("write", path))?);
        let head = out.write_record(["file", "line", "reason", "text"]);
        head.map_err(|error| RowsError::io("write", path)(error.into()))?;
        Ok(Self { path: path.to_owned(), out })
    }

    /// Adds the rows of another such file.
    #[doc(hidden)]
    pub fn append(&mut self, other: impl Read) -> Result<(), RowsError> {
        for record in csv::Reader::from_reader(other).byte_records() {
            let written = record.and_then(|record| self.out.write_byte_record(&record));
            written.map_err(|error| RowsError::io("write", &self.path)(error.into()))?;
        }
        self.flush()
    }

    fn put(&mut self, file: &Path, rejected: &Rejected, text: &str) -> Result<(), RowsError> {
        let (file, line) = (file.to_string_lossy(), rejected.line.to_string());
        let written = self.out.write_record([&file, &*line, &rejected.reason, text]);
        written.map_err(|error| RowsError::io("write", &self.path)(error.into()))
    }

    pub(super) fn flush(&mut self) -> Result<(), RowsError> {
        self.out.flush().map_err(RowsError::io("write", &self.path))
    }
}

/// The rejected rows of one file.
#[derive(Debug)]
pub(super) struct RejectLog<'a> {
    path: &'a Path,
    all: Option<&'a mut Rejects>,
    pub count: u64,
    /// How many were already written before the import restarted.
    written: u64,
    /// The first ones.
    pub first: Vec<Rejected>,
}

impl<'a> RejectLog<'a> {
    pub fn new(path: &'a Path, all: Option<&'a mut Rejects>) -> Self {
        Self { path, all, count: 0, written: 0, first: Vec::new() }
    }

    /// Restarts with the same rows.
    pub fn restart(&mut self) {
        (self.written, self.count) = (self.written.max(self.count), 0);
        self.first.clear();
    }

    pub fn put(&mut self, line: u64, reason: String, text: &str) -> Result<(), RowsError> {
        self.count += 1;
        let rejected = Rejected { line, reason };
        if let Some(all) = self.all.as_mut().filter(|_| self.count > self.written) {
            all.put(self.path, &rejected, text)?;
        }
        if self.first.len() < MAX_LISTED_REJECTS {
            self.first.push(rejected);
        }
        Ok(())
    }

    /// Flushes the rejects file.
    pub fn end(&mut self) -> Result<(), RowsError> {
        self.all.as_mut().map_or(Ok(()), |all| all.flush())
    }
}
