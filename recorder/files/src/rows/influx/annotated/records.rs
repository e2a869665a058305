//! Splits annotated CSV into records. Unlike those of other CSV files, they differ in length from
//! table to table.

use std::borrow::Cow;
use std::fs::File;
use std::io::{Cursor, Read, Take};
use std::path::Path;

use tidewire_text::{Stream, unpack};

use crate::rows::RowsError;

const MAX_RECORD_BYTES: u64 = 16 << 20;
const MAX_CELLS: usize = 4096;
/// The separator is looked for in so many bytes.
const DETECTION_BYTES: u64 = 4 << 10;

pub struct CsvRecords<'a> {
    path: &'a Path,
    reader: csv::Reader<Take<Box<dyn Read>>>,
    record: csv::StringRecord,
    separator: u8,
}

impl<'a> CsvRecords<'a> {
    pub fn open(path: &'a Path, options: &tidewire_csv::Options) -> Result<Self, RowsError> {
        let file = File::open(path).map_err(RowsError::io("open", path))?;
        let encoding = (!options.encoding.is_empty()).then_some(&*options.encoding);
        let text = Stream::new(unpack(file).map_err(RowsError::io("read", path))?, encoding);
        let mut text = text.map_err(|error| RowsError::file(path, error))?;

        let mut head = Vec::new();
        let read = text.by_ref().take(DETECTION_BYTES).read_to_end(&mut head);
        read.map_err(RowsError::io("read", path))?;
        let separator = match options.separator.as_bytes() {
            b"tab" | b"\\t" => b'\t',
            [given] => *given,
            _ => detect_separator(&head),
        };

        let text: Box<dyn Read> = Box::new(Cursor::new(head).chain(text));
        let reader = csv::ReaderBuilder::new()
            .has_headers(false)
            .flexible(true)
            .delimiter(separator)
            // With CRLF as the terminator, the reader's line numbers would lag.
            .terminator(csv::Terminator::Any(b'\n'))
            .from_reader(text.take(0));
        Ok(Self { path, reader, record: csv::StringRecord::new(), separator })
    }

    /// Reads the next record that has any text, and returns the number of its first line.
    pub fn advance(&mut self) -> Result<Option<u64>, RowsError> {
        loop {
            let start_line = self.reader.position().line();
            if !self.read_record(start_line)? {
                return Ok(None);
            }
            let text = self.record.as_slice();
            let names_separator = start_line == 1 && text.starts_with("sep=");
            if text.trim().is_empty() || names_separator {
                continue;
            }

            // The reader may have skipped empty lines, so this counts back from the record's end.
            let record_lines = 1 + text.bytes().filter(|byte| *byte == b'\n').count() as u64;
            let first_line = self.reader.position().line().saturating_sub(record_lines);
            return Ok(Some(first_line.max(start_line)));
        }
    }

    /// Returns `false` at the end of the file.
    fn read_record(&mut self, line: u64) -> Result<bool, RowsError> {
        // The CSV reader has no limit of its own, so its input gets a new one for each record.
        self.reader.get_mut().set_limit(MAX_RECORD_BYTES);
        let result = self.reader.read_record(&mut self.record);
        if self.reader.get_ref().limit() == 0 {
            let what = "the row is longer than 16 MiB: is a quote not closed?";
            return Err(RowsError::at_line(self.path, line, what));
        }

        let has_record = result.map_err(|error| RowsError::at_line(self.path, line, error))?;
        if has_record && self.record.len() > MAX_CELLS {
            return Err(RowsError::at_line(self.path, line, "the row has more than 4,096 cells"));
        }
        Ok(has_record)
    }

    pub fn cells(&self) -> Vec<Cow<'_, str>> {
        let mut cells = Vec::with_capacity(self.record.len());
        for (index, mut cell) in self.record.iter().enumerate() {
            // Only the line feed ends a record, so the last cell has the CR of a CRLF.
            if index + 1 == self.record.len() {
                cell = cell.strip_suffix('\r').unwrap_or(cell);
            }
            // InfluxDB writes a line feed in a string as CRLF, and reads it back as a line feed.
            cells.push(if cell.contains('\r') {
                cell.replace("\r\n", "\n").into()
            } else {
                cell.into()
            });
        }
        cells
    }

    /// The record as text, without quotes.
    pub fn text(&self) -> String {
        self.cells().join(&char::from(self.separator).to_string())
    }
}

/// Returns the separator that a first line such as `sep=;` names, or else the first one outside of
/// comments.
fn detect_separator(head: &[u8]) -> u8 {
    if let [b's', b'e', b'p', b'=', named, ..] = head {
        return *named;
    }
    let lines = head.split(|byte| *byte == b'\n').filter(|line| !line.starts_with(b"# "));
    lines.flatten().copied().find(|byte| b",;\t".contains(byte)).unwrap_or(b',')
}
