//! A CSV file that has been scanned once: everything that is needed to read its rows, but no row.
//!
//! The layout (delimiter, header, first row) is detected from the beginning of the file. The types
//! of the columns and the format of the times are then inferred from all rows.

use std::borrow::Cow;
use std::io::Read;
use std::path::Path;

use crate::historian::LongForm;
use crate::inference::{Inference, ScanMode};
use crate::layout::{self, HeaderLines, Layout};
use crate::rows::Rows;
use crate::source::{DecodedText, Dialect, Source};
use crate::time::TimeSpec;
use crate::{Column, CsvError, Kind, Options};

/// How much of a file its layout is detected from.
const HEAD_BYTES: u64 = 256 * 1024;

/// A table: its columns, and rows that are read from the file on demand.
#[derive(Clone, Debug)]
pub struct Table {
    pub(crate) source: Source,
    pub(crate) dialect: Dialect,
    pub(crate) time_spec: TimeSpec,
    /// The user's own markers of a missing value.
    pub(crate) missing: Vec<String>,
    pub(crate) columns: Vec<Column>,
    /// Lines that repeat these are skipped.
    pub(crate) header_lines: HeaderLines,
    /// This is set for a historian's export that has a row for each value of each series.
    pub(crate) long_form: Option<LongForm>,
    /// How many cells a full row has.
    pub(crate) width: usize,
    /// A row with fewer cells is invalid.
    pub(crate) required_cells: usize,
    /// The decimal sign, if it is known.
    pub(crate) decimal: Option<char>,
    /// The first line that is out of time order.
    pub(crate) first_unordered_line: Option<u64>,
    pub(crate) row_count: u64,
    pub(crate) span: (i64, i64),
    pub(crate) facts: Vec<(&'static str, String)>,
    pub(crate) guesses: Vec<String>,
}

impl Table {
    /// Scans the file at `path` once, to infer its columns and its time format.
    ///
    /// # Errors
    /// [`CsvError`] names the line, the value and the option that resolves it.
    pub fn open(path: &Path, options: &Options) -> Result<Self, CsvError> {
        Self::scan(Source::file(path, options.encoding())?, options, ScanMode::Strict)
    }

    /// Reads text; `path` is for messages only.
    ///
    /// # Errors
    /// [`CsvError`] names the line, the value and the option that resolves it.
    pub fn parse(path: &Path, text: &[u8], options: &Options) -> Result<Self, CsvError> {
        Self::scan(Source::memory(path, text, options.encoding()), options, ScanMode::Strict)
    }

    pub(crate) fn scan(
        source: Source,
        options: &Options,
        mode: ScanMode,
    ) -> Result<Self, CsvError> {
        let text = source.text()?;
        let encoding = text.encoding();
        let layout = detect_layout(&source, text, options)?;

        let mut records = source.records(&layout.dialect)?;
        let mut inference = Inference::new(&source.path, &layout, options, mode)?;
        loop {
            match records.next() {
                Ok(Some((line, row))) => inference.add_row(line, row)?,
                Ok(None) => break,
                // The beginning of a stream may end in the middle of something that the rest
                // completes.
                Err(_) if mode == ScanMode::Head && inference.has_rows() => break,
                Err(error) => return Err(error),
            }
        }

        let mut table = inference.finish(source.clone())?;
        table.facts.insert(0, ("encoding", encoding.to_owned()));
        Ok(table)
    }

    /// The columns of values, in the order of the file. Those that hold the time are not among
    /// them.
    pub fn columns(&self) -> &[Column] {
        &self.columns
    }

    /// Takes a column as text, whatever it holds.
    pub fn take_as_text(&mut self, column: usize) {
        if let Some(column) = self.columns.get_mut(column) {
            column.kind = Kind::Text;
        }
    }

    /// How many rows there are.
    pub fn count(&self) -> u64 {
        self.row_count
    }

    /// The earliest and the latest time, in ns since 1970.
    pub fn span(&self) -> (i64, i64) {
        self.span
    }

    /// The detected format, for people: each property, and the evidence for it.
    pub fn facts(&self) -> &[(&'static str, String)] {
        &self.facts
    }

    /// Ambiguities, and what is skipped.
    pub fn guesses(&self) -> &[String] {
        &self.guesses
    }

    /// The rows, in the order of their times.
    ///
    /// # Errors
    /// The file cannot be read any more.
    pub fn rows(&self) -> Result<Rows<'_>, CsvError> {
        Rows::new(self)
    }
}

/// Detects the layout from the whole lines among the first [`HEAD_BYTES`] of `text`.
fn detect_layout(
    source: &Source,
    text: DecodedText,
    options: &Options,
) -> Result<Layout, CsvError> {
    let path = &source.path;
    let mut head = Vec::new();
    text.take(HEAD_BYTES).read_to_end(&mut head).map_err(|error| CsvError::io(path, error))?;
    let is_cut = head.len() as u64 == HEAD_BYTES;
    if is_cut && let Some(last_line_end) = head.iter().rposition(|byte| *byte == b'\n') {
        head.truncate(last_line_end + 1);
    }
    // The strict check is much faster, and fails only where a line was cut within a character.
    let head = str::from_utf8(&head).map_or_else(|_| String::from_utf8_lossy(&head), Cow::from);

    if let Some(layout) = layout::detect_regular(path, &head, options, source.header_line) {
        return Ok(layout);
    }
    let layout = layout::detect(path, &head, options, source.header_line);
    // If the line that was cut off took half of the bytes, it is the likelier cause of a failure.
    let has_lost_long_line = is_cut && head.len() as u64 <= HEAD_BYTES / 2;
    if layout.is_err() && has_lost_long_line {
        let what = "this line is too long: the header and the first row must fit 256 KiB";
        return Err(CsvError::at(path, head.lines().count() as u64 + 1, what));
    }
    layout
}
