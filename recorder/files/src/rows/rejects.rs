//! Collects the rows that an import rejects: the first few for its report, and all of them in a CSV
//! file if the user asks for one.

use std::fmt::Display;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::RowsError;

const MAX_LISTED_REJECTS: usize = 10;

/// A row that was not imported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rejected {
    /// The number of the line or row, counted from 1.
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
        let file = File::create(path).map_err(RowsError::io("write", path))?;
        let mut rejects = Self { path: path.to_owned(), out: csv::Writer::from_writer(file) };
        rejects.write(["file", "line", "reason", "text"])?;
        Ok(rejects)
    }

    /// Adds the rows of another such file.
    #[doc(hidden)]
    pub fn append(&mut self, other: impl Read) -> Result<(), RowsError> {
        for record in csv::Reader::from_reader(other).byte_records() {
            let written = record.and_then(|record| self.out.write_byte_record(&record));
            written.map_err(|error| self.write_error(error))?;
        }
        self.flush()
    }

    fn write(&mut self, cells: [&str; 4]) -> Result<(), RowsError> {
        self.out.write_record(cells).map_err(|error| self.write_error(error))
    }

    fn write_error(&self, error: csv::Error) -> RowsError {
        RowsError::io("write", &self.path)(error.into())
    }

    pub(super) fn flush(&mut self) -> Result<(), RowsError> {
        let flushed = self.out.flush();
        flushed
            .and_then(|()| tidewire_log::output::sync(&self.path))
            .map_err(RowsError::io("write", &self.path))
    }
}

/// The rejected rows of one file.
#[derive(Debug)]
pub(super) struct RejectLog<'a> {
    file_name: &'a Path,
    output: Option<&'a mut Rejects>,
    pub count: u64,
    /// So many are in the output already, and must not be written twice.
    written_before_restart: u64,
    /// The first ones, which the report lists.
    pub listed: Vec<Rejected>,
}

impl<'a> RejectLog<'a> {
    pub fn new(file_name: &'a Path, output: Option<&'a mut Rejects>) -> Self {
        Self { file_name, output, count: 0, written_before_restart: 0, listed: Vec::new() }
    }

    /// Prepares for reading the file again, which will reject the same rows in the same order.
    pub fn restart(&mut self) {
        self.written_before_restart = self.written_before_restart.max(self.count);
        self.count = 0;
        self.listed.clear();
    }

    /// `text` is the row as the file has it, and is empty for binary formats.
    pub fn add(&mut self, line: u64, reason: String, text: &str) -> Result<(), RowsError> {
        self.count += 1;
        if let Some(output) = &mut self.output
            && self.count > self.written_before_restart
        {
            output.write([&self.file_name.to_string_lossy(), &line.to_string(), &reason, text])?;
        }
        if self.listed.len() < MAX_LISTED_REJECTS {
            self.listed.push(Rejected { line, reason });
        }
        Ok(())
    }

    /// Counts all that follows some damage as one rejected row.
    pub fn add_unreadable_rest(&mut self, line: u64, cause: impl Display) -> Result<(), RowsError> {
        self.add(line, format!("the file cannot be read past this position: {cause}"), "")
    }

    pub fn flush(&mut self) -> Result<(), RowsError> {
        match &mut self.output {
            Some(output) => output.flush(),
            None => Ok(()),
        }
    }
}
