//! Tables without times, such as a list of devices.
//!
//! Little is inferred here: the first line is the header, and all rows are kept in memory as text.

use std::io::{BufRead, BufReader};
use std::path::Path;

use crate::layout::SEPARATORS;
use crate::number::{self, NumberShape};
use crate::source::{Dialect, Source};
use crate::{CsvError, Options};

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
    /// Each row has a cell for each name.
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
    /// [`CsvError`] names the line and what to do.
    pub fn parse(path: &Path, text: &[u8], options: &Options) -> Result<Self, CsvError> {
        Self::read(&Source::memory(path, text, options.encoding()), options)
    }

    fn read(source: &Source, options: &Options) -> Result<Self, CsvError> {
        let dialect = detect_dialect(source, options.separator()?)?;
        let mut records = source.records(&dialect)?;
        let Some((_, header)) = records.next()? else {
            return Err(CsvError::at(&source.path, 1, "the file is empty"));
        };
        let names = trimmed_cells(header);

        let mut rows = Vec::new();
        while let Some((line, record)) = records.next()? {
            let mut row = trimmed_cells(record);
            if row.iter().skip(names.len()).any(|cell| !cell.is_empty()) {
                let what = format!("{} cells below a header of {}", row.len(), names.len());
                return Err(CsvError::at(&source.path, line, what));
            }
            row.resize(names.len(), String::new());
            rows.push(row);
        }

        let decimal = match options.decimal()? {
            Some(given) => given,
            None if dialect.separator == b';' && has_decimal_commas(&rows) => ',',
            None => '.',
        };
        Ok(Self { names, rows, decimal })
    }

    /// The number in a cell, if it is one.
    pub fn number(&self, cell: &str) -> Option<f64> {
        // `1.5` has one meaning, whatever the file's sign is.
        number::value(cell, self.decimal).or_else(|| cell.trim().parse().ok())
    }
}

fn trimmed_cells(record: &csv::StringRecord) -> Vec<String> {
    record.iter().map(|cell| cell.trim().to_owned()).collect()
}

/// Whether a number needs a decimal comma, or allows one (`1,234`) while none needs a point.
fn has_decimal_commas(rows: &[Vec<String>]) -> bool {
    let has = |shape| rows.iter().flatten().any(|cell| number::shape(cell) == Some(shape));
    has(NumberShape::Comma) || (has(NumberShape::EitherComma) && !has(NumberShape::Point))
}

/// Takes the delimiter that is `given`, or else the one that the file names, or else the one that
/// splits the header into most cells.
fn detect_dialect(source: &Source, given: Option<u8>) -> Result<Dialect, CsvError> {
    let dialect_with = |separator| Dialect { separator, has_comments: false, skipped_lines: 0 };

    // A spreadsheet's `sep=` line names the delimiter.
    let mut first_line = String::new();
    BufReader::new(source.text()?)
        .read_line(&mut first_line)
        .map_err(|error| CsvError::io(&source.path, error))?;
    if let Some(declared) = first_line.trim_end_matches('\n').strip_prefix("sep=") {
        let separator = given.or(declared.bytes().next()).unwrap_or(b'\t');
        return Ok(Dialect { skipped_lines: 1, ..dialect_with(separator) });
    }
    if let Some(separator) = given {
        return Ok(dialect_with(separator));
    }

    let mut best = dialect_with(b',');
    let mut best_width = 0;
    for dialect in SEPARATORS.map(dialect_with) {
        let width = source.records(&dialect)?.next()?.map_or(0, |(_, header)| header.len());
        if width > best_width {
            best = dialect;
            best_width = width;
        }
    }
    Ok(best)
}
