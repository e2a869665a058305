//! Reads a table row by row, where an invalid row costs only itself.
//!
//! A [`Reading`] infers the format from a file or from the beginning of a stream. The caller then
//! passes it the cells of each row, in file order, because earlier rows disambiguate the times of
//! later ones. [`Table`] is the strict counterpart, which refuses a file with an invalid row.
//!
//! There are two kinds of indices here: a *cell* counts all cells of a row, and a *column* counts
//! only [`Reading::columns`], which leave out the time.

use std::collections::HashMap;
use std::io::{BufReader, Read};
use std::path::Path;

use csv::StringRecord;
use jiff::tz::TimeZone;

use crate::inference::{Inference, ScanMode};
use crate::layout::Layout;
use crate::options::normal;
use crate::records::Records;
use crate::source::{DecodedText, Dialect, Source};
use crate::time::{TimeColumns, TimeFormat, TimeParser, zones};
use crate::{Column, CsvError, Options, Row, Table, fast_path};

/// What messages call a table that comes from no file.
const STREAM_NAME: &str = "table";

/// Parses the rows of a table, one by one.
///
/// ```
/// use tidewire_csv::{Cell, Options, Reading};
///
/// let mut reading = Reading::find(b"time,level\n2026-05-01T12:00:00Z,1.5\n", &Options::default())?;
/// let row = reading.row(3, &["2026-05-01T12:00:10Z", "1.25"]).unwrap().expect("no header");
/// assert_eq!(row.cells, [Cell::Number(1.25)]);
/// let wrong = reading.row(4, &["2026-05-01T12:00:20Z", "low"]).unwrap_err();
/// assert!(wrong.what.contains("`low` in column `level` is not a number"), "{}", wrong.what);
/// # Ok::<(), tidewire_csv::CsvError>(())
/// ```
#[derive(Clone, Debug)]
pub struct Reading {
    table: Table,
    time_parser: TimeParser,
    /// The last line that [`Self::time_of_line`] has parsed, and its time.
    parsed_line: Option<(u64, i64)>,
}

/// Why a row is invalid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowError {
    /// The index of the invalid cell, from 0.
    pub cell: usize,
    /// What is wrong with it, and what to do.
    pub what: String,
    /// Whether the line could be a footer, such as `end of file`: an error only if rows follow.
    pub is_below: bool,
}

/// The time format of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Times {
    /// ISO 8601. Times without a zone are UTC.
    Iso,
    /// Counts since 1970, in units of this many nanoseconds.
    Since(i64),
    /// Any other format, or a time in several cells.
    Other,
}

impl Reading {
    fn new(table: Table) -> Self {
        Self { table, time_parser: TimeParser::default(), parsed_line: None }
    }

    /// Infers the format from the beginning of a table, which must end with a complete row. Invalid
    /// rows are ignored here.
    ///
    /// # Errors
    /// [`CsvError`] names the line, the value and the option that resolves it. More rows may
    /// resolve it, too.
    pub fn find(text: &[u8], options: &Options) -> Result<Self, CsvError> {
        let path = Path::new(STREAM_NAME);
        if let Some(table) = fast_path::read(path, text, options) {
            return Ok(Self::new(table));
        }

        let source = Source::memory(path, text, options.encoding());
        let mut table = Table::scan(source, options, ScanMode::Head)?;
        // The caller supplies the rows, so the copy of the text is not needed any more.
        table.source = Source::empty(path);
        Ok(Self::new(table))
    }

    /// Infers the format from all valid rows of a file; [`Self::row`] reports the invalid ones.
    ///
    /// # Errors
    /// [`CsvError`] names the line, the value and the option that resolves it.
    pub fn open(path: &Path, options: &Options) -> Result<Self, CsvError> {
        Self::open_with_header(path, options, None)
    }

    /// Works like [`Self::open`], and takes the names of the columns from a line, counted from 1.
    ///
    /// # Errors
    /// Those of [`Self::open`], or that line has no names.
    pub fn open_with_header(
        path: &Path,
        options: &Options,
        header_line: Option<u64>,
    ) -> Result<Self, CsvError> {
        let mut source = Source::file(path, options.encoding())?;
        source.header_line = header_line;
        Table::scan(source, options, ScanMode::Lenient).map(Self::new)
    }

    /// Infers the time format from the first rows of a file that is not text. `path` is for
    /// messages.
    ///
    /// # Errors
    /// [`CsvError`] names the line, the value and the option that resolves it.
    pub fn of_cells(
        path: &Path,
        names: &[String],
        rows: Vec<Vec<String>>,
        options: &Options,
    ) -> Result<Self, CsvError> {
        let dialect = Dialect { separator: b',', has_comments: false, skipped_lines: 0 };
        let layout = Layout::new(dialect, names.to_vec(), rows);
        let mut inference = Inference::new(path, &layout, options, ScanMode::Head)?;
        for (line, row) in (1..).zip(&layout.rows) {
            inference.add_row(line, &StringRecord::from(row.clone()))?;
        }
        inference.finish(Source::empty(path)).map(Self::new)
    }

    /// The lines of the file that may be rows, for [`Self::row`].
    ///
    /// # Errors
    /// The file cannot be read any more.
    pub fn lines(&self) -> Result<Lines, CsvError> {
        Ok(Lines(self.table.source.records(&self.table.dialect)?))
    }

    /// The detected format, for people: each property, and the evidence for it.
    pub fn facts(&self) -> &[(&'static str, String)] {
        self.table.facts()
    }

    /// Ambiguities, and what is skipped.
    pub fn guesses(&self) -> &[String] {
        self.table.guesses()
    }

    /// What was in doubt about the times of the rows that have been read so far.
    pub fn notes(&self) -> Vec<String> {
        self.time_parser.notes()
    }

    /// For a historian's export in long form, the index of the column that names each row's series.
    pub fn series_column(&self) -> Option<usize> {
        let series_cell = self.table.long_form?.series_cell;
        self.columns().iter().position(|column| column.cell_index == series_cell)
    }

    /// The column names without their units, unless only the units distinguish two of them.
    pub fn names(&self) -> Vec<&str> {
        let mut stem_counts: HashMap<&str, usize> = HashMap::new();
        for column in self.columns() {
            *stem_counts.entry(column.stem()).or_default() += 1;
        }
        let names = self.columns().iter().map(|column| {
            let stem = column.stem();
            if stem_counts[stem] == 1 { stem } else { column.name.as_str() }
        });
        names.collect()
    }

    /// The columns of values, in the order of their cells.
    pub fn columns(&self) -> &[Column] {
        &self.table.columns
    }

    /// Finds a column by its exact name, or else by its name without case and punctuation, or
    /// without its unit, or by the number of its cell from 1.
    pub fn column(&self, name: &str) -> Option<usize> {
        let name = name.trim();
        let normalized = normal(name);
        let find = |matches: &dyn Fn(&Column) -> bool| self.columns().iter().position(matches);
        find(&|column| column.name == name)
            .or_else(|| {
                find(&|column| !normalized.is_empty() && normal(&column.name) == normalized)
            })
            .or_else(|| find(&|column| column.stem() == name))
            .or_else(|| find(&|column| name.parse() == Ok(column.cell_index + 1)))
    }

    /// Takes a column as text, whatever it holds.
    pub fn take_as_text(&mut self, column: usize) {
        self.table.take_as_text(column);
    }

    /// Takes a column as text that names the series of a row. The hour that comes twice when summer
    /// time ends is resolved for each series.
    pub fn take_as_tag(&mut self, column: usize) {
        self.take_as_text(column);
        if let Some(cell) = self.columns().get(column).map(Column::place) {
            self.take_cell_as_tag(cell);
        }
    }

    /// Declares that a cell names the series of a row, for callers that use only [`Self::time`].
    pub fn take_cell_as_tag(&mut self, cell: usize) {
        if !self.table.time_spec.series_cells.contains(&cell) {
            self.table.time_spec.series_cells.push(cell);
        }
    }

    /// Whether a time that the caller has parsed as [`Self::times`] says is plausible. If not,
    /// [`Self::row`] reads the row in another unit or rejects it.
    #[inline]
    pub fn accepts(&self, time_ns: i64) -> bool {
        self.table.time_spec.accepts(time_ns.into())
    }

    /// The delimiter.
    pub fn separator(&self) -> u8 {
        self.table.dialect.separator
    }

    /// How many lines precede the first row.
    pub fn skip(&self) -> u64 {
        self.table.dialect.skipped_lines
    }

    /// How many cells a row has.
    pub fn width(&self) -> usize {
        self.table.width
    }

    /// The index of the time cell and its format, for callers that parse simple times themselves.
    pub fn times(&self) -> (usize, Times) {
        let spec = &self.table.time_spec;
        let TimeColumns::One(cell) = spec.columns else {
            return (spec.columns.first_index(), Times::Other);
        };
        let times = match spec.format {
            TimeFormat::Since1970(unit) => Times::Since(unit),
            TimeFormat::Iso if spec.zone == TimeZone::UTC && spec.zone_cell.is_none() => Times::Iso,
            _ => Times::Other,
        };
        (cell, times)
    }

    /// The decimal sign, if an option or a cell determines it.
    pub fn decimal(&self) -> Option<char> {
        self.table.decimal
    }

    /// The indices of the cells that make up the time.
    pub fn time_cells(&self) -> Vec<usize> {
        self.table.time_spec.columns.indices()
    }

    /// The index of the cell with each row's zone. It stays a value, but [`Self::time`] needs it.
    pub fn zone_cell(&self) -> Option<usize> {
        self.table.time_spec.zone_cell
    }

    /// The zone of a further column of times: the one in its name, or else that of the rows' times.
    pub fn zone_of(&self, column: &Column) -> TimeZone {
        let in_name = zones::mention(&column.name).and_then(zones::ZoneMention::zone);
        in_name.unwrap_or_else(|| self.table.time_spec.zone.clone())
    }

    /// Parses only the time of the next row. `cell_at` returns the row's cells by index.
    ///
    /// # Errors
    /// The time is invalid.
    pub fn time<'r>(
        &mut self,
        cell_at: impl Fn(usize) -> Option<&'r str>,
    ) -> Result<i64, RowError> {
        self.parse_time(&cell_at)
    }

    /// Works like [`Self::time`], for a caller that may then pass the same line to [`Self::row`].
    /// The row counts only once in the order of the times.
    pub fn time_of_line<'r>(
        &mut self,
        line: u64,
        cell_at: impl Fn(usize) -> Option<&'r str>,
    ) -> Option<i64> {
        let time = self.parse_time(&cell_at).ok()?;
        self.parsed_line = Some((line, time));
        Some(time)
    }

    /// Parses the cells of a row that starts at `line`. `None` for a comment or a repeated header.
    ///
    /// # Errors
    /// The row is invalid. The next one may be valid.
    pub fn row(&mut self, line: u64, cells: &[&str]) -> Result<Option<Row>, RowError> {
        let cell_at = |index: usize| cells.get(index).copied();
        let is_comment = self.table.dialect.has_comments
            && cells.first().is_some_and(|cell| cell.starts_with('#'));
        let Some(last_filled) = cells.iter().rposition(|cell| !cell.trim().is_empty()) else {
            return Ok(None);
        };
        if is_comment || self.table.header_lines.contains(&cell_at) {
            return Ok(None);
        }

        if cells.len() < self.table.required_cells || last_filled >= self.table.width {
            let what = format!("{} cells, where the table has {}", cells.len(), self.table.width);
            return Err(RowError { cell: last_filled, what, is_below: self.may_be_footer(cells) });
        }
        let time_ns = match self.parsed_line {
            Some((parsed_line, time)) if parsed_line == line => time,
            _ => self
                .parse_time(&cell_at)
                .map_err(|error| RowError { is_below: self.may_be_footer(cells), ..error })?,
        };

        let mut values = Vec::with_capacity(self.table.columns.len());
        for column in &self.table.columns {
            let text = cell_at(column.cell_index).unwrap_or_default();
            values.push(column.parse_checked(text, &self.table.missing)?);
        }
        Ok(Some(Row { line, time_ns, cells: values }))
    }

    fn parse_time<'r>(
        &mut self,
        cell_at: &dyn Fn(usize) -> Option<&'r str>,
    ) -> Result<i64, RowError> {
        let spec = &self.table.time_spec;
        let text = spec.columns.text(cell_at);
        self.time_parser.parse_next(spec, &text, cell_at).map_err(|error| {
            let what = if text.is_empty() {
                "no time in this row".to_owned()
            } else {
                format!("`{text}` {error}")
            };
            RowError { cell: spec.columns.first_index(), what, is_below: false }
        })
    }

    /// Whether an invalid line looks like text below the table, rather than like a damaged row.
    fn may_be_footer(&self, cells: &[&str]) -> bool {
        let table = &self.table;
        if cells.len() < table.required_cells
            || !table.time_spec.columns.has_digits(&|index| cells.get(index).copied())
        {
            return true;
        }
        // A legend fills one cell, whatever numbers it has.
        let filled_cells = cells.iter().filter(|cell| !cell.trim().is_empty()).count();
        filled_cells == 1 && table.required_cells > 2
    }
}

/// The lines of a file, split into cells.
pub struct Lines(Records<BufReader<DecodedText>>);

impl Lines {
    /// The number of the next non-empty line, from 1, and its cells.
    ///
    /// # Errors
    /// What follows cannot be read.
    pub fn read(&mut self) -> Result<Option<(u64, Vec<&str>)>, CsvError> {
        Ok(self.0.next()?.map(|(line, row)| (line, row.iter().collect())))
    }
}

/// The text of a table as UTF-8, in which every line ends in `\n`, whatever its encoding and its
/// line ends.
///
/// # Errors
/// It is not text, or has another encoding than `options` say.
pub fn text(bytes: &[u8], options: &Options) -> Result<Vec<u8>, CsvError> {
    let path = Path::new(STREAM_NAME);
    let mut text = Vec::new();
    let mut stream = Source::memory(path, bytes, options.encoding()).text()?;
    stream.read_to_end(&mut text).map_err(|error| CsvError::io(path, error))?;
    Ok(text)
}
