//! Tables without times, such as a list of devices.

use std::io::{BufRead, BufReader};
use std::path::Path;

use crate::layout::SEPARATORS;
use crate::source::{Dialect, Source};
use crate::{CsvError, Options, number};

/// A small table: a header, and rows of cells as they are written.
///
/// ```
/// use tidewire_csv::{Options, Sheet};
///
/// let text = "\u{feff}pump;site;capacity\r\n7;Oslo;12,5\r\n8;Bergen;\r\n";
/// let sheet = Sheet::parse("pumps.csv".as_ref(), text.as_bytes(), &Options::default())?;
/// assert_eq!(sheet.names, ["pump", "site", "capacity"]);
/// assert_eq!(sheet.rows[0], ["7", "Oslo", "12,5"]);
/// assert_eq!(sheet.number("12,5"), Some(12.5));
/// # Ok::<(), tidewire_csv::CsvError>(())
/// ```
#[derive(Clone, Debug)]
pub struct Sheet {
    /// The cells of the header.
    pub names: Vec<String>,
    /// A cell for each name.
    pub rows: Vec<Vec<String>>,
    decimal: char,
}

impl Sheet {
    /// Reads a file.
    ///
    /// # Errors
    /// [`CsvError`] names the line and what to do.
    pub fn open(path: &Path, options: &Options) -> Result<Self, CsvError> {
        Self::read(&Source::file(path, options.encoding())?, options)
    }

    /// Reads text; `path` is for messages only.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub fn parse(path: &Path, text: &[u8], options: &Options) -> Result<Self, CsvError> {
        Self::read(&Source::memory(path, text, options.encoding()), options)
    }

    fn read(source: &Source, options: &Options) -> Result<Self, CsvError> {
        let dialect = dialect(source, options.separator()?)?;
        let mut records = source.records(&dialect)?;
        let cell = |cell: &str| cell.trim().to_owned();
        let Some((_, header)) = records.next()? else {
            return Err(CsvError::at(&source.path, 1, "the file is empty"));
        };
        let names: Vec<String> = header.iter().map(cell).collect();
        let mut rows = Vec::new();
        while let Some((line, record)) = records.next()? {
            let mut row: Vec<String> = record.iter().map(cell).collect();
            if row.iter().skip(names.len()).any(|cell| !cell.is_empty()) {
                let what = format!("{} cells below a header of {}", row.len(), names.len());
                return Err(CsvError::at(&source.path, line, what));
            }
            row.resize(names.len(), String::new());
            rows.push(row);
        }
        // With a semicolon as delimiter, the comma is the decimal sign if some number has one.
        let has = |shape| rows.iter().flatten().any(|cell| number::shape(cell) == Some(shape));
        let is_comma = has(number::Shape::Comma)
            || has(number::Shape::EitherComma) && !has(number::Shape::Point);
        let usual = if dialect.separator == b';' && is_comma { ',' } else { '.' };
        Ok(Self { names, rows, decimal: options.decimal()?.unwrap_or(usual) })
    }

    /// The number in a cell, if it is one.
    pub fn number(&self, cell: &str) -> Option<f64> {
        // `1.5` has one meaning, whatever the file's sign is.
        number::value(cell, self.decimal).or_else(|| cell.trim().parse().ok())
    }
}

/// The separator that makes most cells of the header.
fn dialect(source: &Source, given: Option<u8>) -> Result<Dialect, CsvError> {
    let dialect = |separator, skip| Dialect { separator, comments: false, skip };
    // A spreadsheet's `sep=` line names the delimiter.
    let mut line = String::new();
    let read = BufReader::new(source.text()?).read_line(&mut line);
    read.map_err(|error| CsvError::io(&source.path, error))?;
    if let Some(separator) = line.trim_end_matches('\n').strip_prefix("sep=") {
        return Ok(dialect(given.or(separator.bytes().next()).unwrap_or(b'\t'), 1));
    }
    let mut best = (0, dialect(given.unwrap_or(b','), 0));
    for separator in SEPARATORS.into_iter().filter(|_| given.is_none()) {
        let one = dialect(separator, 0);
        let width = source.records(&one)?.next()?.map_or(0, |(_, record)| record.len());
        if width > best.0 {
            best = (width, one);
        }
    }
    Ok(best.1)
}
