//! Splits text into rows of cells with the `csv` crate, and adds what that lacks: the line on which
//! each row starts, a limit on the size of a row, and an error for a quote that never closes.

use std::io::{self, Read};
use std::path::{Path, PathBuf};

use csv::StringRecord;

use crate::CsvError;
use crate::source::Dialect;

/// A longer row is an error: a small compressed file can hold an endless one.
const MAX_ROW_BYTES: u64 = 16 << 20;

/// Rows with their lines. Rows without any value are left out.
pub(crate) struct Records<R> {
    /// The limit of the `Take` is renewed for each row.
    reader: csv::Reader<io::Take<R>>,
    record: StringRecord,
    path: PathBuf,
    /// How many lines of the file precede the reader's text.
    skipped_lines: u64,
    /// The line of the last row, if it may have a quote that never closes.
    open_quote_line: Option<u64>,
}

impl<R: Read> Records<R> {
    /// `text` begins below the lines that the dialect skips, and each of its lines ends in `\n`.
    pub fn new(path: &Path, text: R, dialect: &Dialect) -> Self {
        let reader = csv::ReaderBuilder::new()
            .delimiter(dialect.separator)
            .comment(dialect.has_comments.then_some(b'#'))
            .has_headers(false)
            .flexible(true)
            .from_reader(text.take(0));
        Self {
            reader,
            record: StringRecord::new(),
            path: path.to_owned(),
            skipped_lines: dialect.skipped_lines,
            open_quote_line: None,
        }
    }

    /// How many bytes have been read.
    pub fn position(&self) -> u64 {
        self.reader.position().byte()
    }

    /// The next row and the line that it starts on.
    pub fn next(&mut self) -> Result<Option<(u64, &StringRecord)>, CsvError> {
        while self.read_record()? {
            if self.record.iter().all(|cell| cell.trim().is_empty()) {
                continue;
            }
            let line = self.record_start_line();

            // An open quote takes the file's last line end into its cell. That line end has then
            // been subtracted twice from `line`.
            let last_cell = self.record.iter().next_back();
            let may_be_open = last_cell.is_some_and(|cell| cell.ends_with('\n'));
            self.open_quote_line = may_be_open.then_some(line + 1);
            return Ok(Some((line, &self.record)));
        }

        if let Some(line) = self.open_quote_line {
            let what = "a quote that opens here is never closed; close it or remove it";
            return Err(CsvError::at(&self.path, line, what));
        }
        Ok(None)
    }

    /// Fills `self.record`, and returns `false` at the end of the text.
    fn read_record(&mut self) -> Result<bool, CsvError> {
        let line = self.reader_line();
        self.reader.get_mut().set_limit(MAX_ROW_BYTES);
        let has_record =
            self.reader.read_record(&mut self.record).map_err(|error| match error.into_kind() {
                csv::ErrorKind::Io(error) => CsvError::io(&self.path, error),
                other => CsvError::at(&self.path, self.skipped_lines + 1, format!("{other:?}")),
            })?;
        if self.reader.get_ref().limit() == 0 {
            let what = "this row has 16 MiB or more; if a quote opens here and is never closed, \
                        close it or remove it";
            return Err(CsvError::at(&self.path, line, what));
        }
        Ok(has_record)
    }

    /// The line of the file that the reader has reached.
    fn reader_line(&self) -> u64 {
        self.skipped_lines + self.reader.position().line()
    }

    /// Counts back from the end of the record. The position that the `csv` crate gives a record is
    /// of no use, because it precedes the empty lines above the record.
    fn record_start_line(&self) -> u64 {
        let inner_breaks = self.record.as_slice().bytes().filter(|byte| *byte == b'\n').count();
        let line = self.reader_line().saturating_sub(inner_breaks as u64 + 1);
        line.max(self.skipped_lines + 1)
    }
}
