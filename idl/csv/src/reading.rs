//! Streamed tables: the format is inferred from their beginning, and then applied row by row.

use std::borrow::Cow;
use std::collections::HashMap;
use std::io::{BufReader, Read};
use std::path::Path;

use csv::StringRecord;
use jiff::tz::TimeZone;
use tidewire_text::Decimal;

use crate::cell::{CellKind, sort};
use crate::inference::{Inference, Scan, no_number};
use crate::layout::Layout;
use crate::options::normal;
use crate::source::{Dialect, Records, Source, Text};
use crate::time::{Format, TimeColumns, TimeParser, TimeSpec, zones};
use crate::{Cell, Column, CsvError, Kind, Options, Row, Table, fast_path, number};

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
    /// In another way, or in two cells.
    Other,
}

impl Reading {
    /// Infers the format from the beginning of a table, which must end with a complete row. Invalid
    /// rows are ignored here.
    ///
    /// # Errors
    /// [`CsvError`] names the line, the value and the option that resolves it. More rows may
    /// resolve it, too.
    pub fn find(text: &[u8], options: &Options) -> Result<Self, CsvError> {
        let path = Path::new("table");
        let mut table = match fast_path::read(path, text, options) {
            Some(table) => table,
            None => {
                Table::read(Source::memory(path, text, options.encoding()), options, Scan::Head)?
            }
        };
        table.source = Source::memory(path, b"", None);
        Ok(Self { table, time_parser: TimeParser::default() })
    }

    /// Infers the format from all valid rows of a file; [`Self::row`] reports the invalid ones.
    ///
    /// # Errors
    /// [`CsvError`] names the line, the value and the option that resolves it.
    pub fn open(path: &Path, options: &Options) -> Result<Self, CsvError> {
        let table = Table::read(Source::file(path, options.encoding())?, options, Scan::Lenient)?;
        Ok(Self { table, time_parser: TimeParser::default() })
    }

    /// Infers the time format from the first rows of a file that is not text. `path` is for messages.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub fn of_cells(
        path: &Path,
        names: &[String],
        rows: Vec<Vec<String>>,
        options: &Options,
    ) -> Result<Self, CsvError> {
        let layout = Layout {
            dialect: Dialect { separator: b',', comments: false, skip: 0 },
            names: names.to_vec(),
            units: Vec::new(),
            header: None,
            titles: Vec::new(),
            preamble: Vec::new(),
            rows,
        };
        let mut inference = Inference::new(path, &layout, options, Scan::Head)?;
        for (line, row) in (1..).zip(&layout.rows) {
            inference.take(line, &StringRecord::from(row.clone()))?;
        }
        let table = inference.finish(Source::memory(path, b"", None))?;
        Ok(Self { table, time_parser: TimeParser::default() })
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
        let series = self.table.long_form?.series;
        self.columns().iter().position(|column| column.at == series)
    }

    /// The column names without their units, unless only the units distinguish two of them.
    pub fn names(&self) -> Vec<&str> {
        let names: Vec<&str> = self.columns().iter().map(Column::stem).collect();
        let mut counts: HashMap<&str, usize> = HashMap::new();
        for name in &names {
            *counts.entry(name).or_default() += 1;
        }
        let is_unique = |name: &&str| counts[name] == 1;
        let own = names.iter().zip(self.columns());
        own.map(|(name, column)| if is_unique(name) { *name } else { &*column.name }).collect()
    }

    /// The columns of values, in the order of their cells.
    pub fn columns(&self) -> &[Column] {
        &self.table.columns
    }

    /// The index among these columns of the one with this name, ignoring case and punctuation, or
    /// with this cell number from 1.
    pub fn column(&self, name: &str) -> Option<usize> {
        let (name, plain) = (name.trim(), normal(name));
        let find = |is_it: &dyn Fn(&Column) -> bool| self.columns().iter().position(is_it);
        find(&|column| column.name == name)
            .or_else(|| find(&|column| !plain.is_empty() && normal(&column.name) == plain))
            .or_else(|| find(&|column| column.stem() == name))
            .or_else(|| find(&|column| name.parse() == Ok(column.at + 1)))
    }

    /// Takes a column as text, whatever it holds.
    pub fn take_as_text(&mut self, column: usize) {
        self.table.take_as_text(column);
    }

    /// Takes a column as text that names the series of a row. The hour that comes twice when summer time ends is
    /// resolved for each series.
    pub fn take_as_tag(&mut self, column: usize) {
        self.take_as_text(column);
        if let Some(at) = self.columns().get(column).map(Column::place) {
            self.take_cell_as_tag(at);
        }
    }

    /// The same by the index of its cell, for [`Self::time`].
    pub fn take_cell_as_tag(&mut self, cell: usize) {
        if !self.table.clock.series.contains(&cell) {
            self.table.clock.series.push(cell);
        }
    }

    /// Whether a time that the caller has parsed as [`Self::times`] says is plausible. If not, [`Self::row`] reads
    /// the row in another unit or rejects it.
    #[inline]
    pub fn accepts(&self, time_ns: i64) -> bool {
        self.table.clock.accepts(time_ns.into())
    }

    /// The delimiter.
    pub fn separator(&self) -> u8 {
        self.table.dialect.separator
    }

    /// How many lines precede the first row.
    pub fn skip(&self) -> u64 {
        self.table.dialect.skip
    }

    /// How many cells a row has.
    pub fn width(&self) -> usize {
        self.table.width
    }

    /// The index of the time cell, and the time format.
    pub fn times(&self) -> (usize, Times) {
        let clock = &self.table.clock;
        match (&clock.place, &clock.format) {
            (TimeColumns::One(at), Format::Since(unit)) => (*at, Times::Since(*unit)),
            (TimeColumns::One(at), Format::Iso)
                if clock.zone == TimeZone::UTC && clock.zone_cell.is_none() =>
            {
                (*at, Times::Iso)
            }
            (place, _) => (place.columns()[0], Times::Other),
        }
    }

    /// The decimal sign, if an option or a cell determines it.
    pub fn decimal(&self) -> Option<char> {
        self.table.decimal
    }

    /// The indices of the cells that make up the time.
    pub fn time_cells(&self) -> Vec<usize> {
        self.table.clock.place.columns()
    }

    /// The index of the cell with each row's zone. It stays a value, but [`Self::time`] needs it.
    pub fn zone_cell(&self) -> Option<usize> {
        self.table.clock.zone_cell
    }

    /// The zone of a further column of times: the one in its name, or else that of the rows' times.
    pub fn zone_of(&self, column: &Column) -> TimeZone {
        let own = zones::mention(&column.name).and_then(zones::Mention::zone);
        own.unwrap_or_else(|| self.table.clock.zone.clone())
    }

    /// Parses only the time of the next row.
    ///
    /// # Errors
    /// The time is invalid.
    pub fn time<'r>(&mut self, cell: impl Fn(usize) -> Option<&'r str>) -> Result<i64, RowError> {
        let text = self.table.clock.place.text(&cell);
        parse_time(&self.table.clock, &mut self.time_parser, &text, &cell)
    }

    /// Parses the cells of a row that starts at `line`. `None` for a comment or a repeated header.
    ///
    /// # Errors
    /// The row is invalid. The next one may be valid.
    pub fn row(&mut self, line: u64, cells: &[&str]) -> Result<Option<Row>, RowError> {
        let Self { table, time_parser } = self;
        let is_comment =
            table.dialect.comments && cells.first().is_some_and(|c| c.starts_with('#'));
        if is_comment || cells.iter().all(|cell| cell.trim().is_empty()) {
            return Ok(None);
        }
        let cell = |at: usize| cells.get(at).copied();
        if table.heading.has(&cell) {
            return Ok(None);
        }
        let time = table.clock.place.text(&cell);
        let filled = cells.iter().rposition(|cell| !cell.trim().is_empty()).map_or(0, |at| at + 1);
        let is_narrow = cells.len() < table.named;
        // A legend fills one cell, whatever numbers it has.
        let is_alone = || cells.iter().filter(|cell| !cell.trim().is_empty()).count() == 1;
        let is_below =
            || is_narrow || !table.clock.place.has_digits(&cell) || is_alone() && table.named > 2;
        if is_narrow || filled > table.width {
            let what = format!("{} cells, where the table has {}", cells.len(), table.width);
            return Err(RowError { cell: filled.max(1) - 1, what, is_below: is_below() });
        }
        let time_ns = parse_time(&table.clock, time_parser, &time, &cell)
            .map_err(|row_error| RowError { is_below: is_below(), ..row_error })?;
        let cells = table.columns.iter().map(|column| {
            let text = cells.get(column.at).copied().unwrap_or_default();
            column.checked(text, &table.missing)
        });
        Ok(Some(Row { line, time_ns, cells: cells.collect::<Result<_, _>>()? }))
    }
}

/// Parses the text of a row's time cells.
fn parse_time<'r>(
    clock: &TimeSpec,
    time_parser: &mut TimeParser,
    text: &str,
    cell: &dyn Fn(usize) -> Option<&'r str>,
) -> Result<i64, RowError> {
    time_parser.step(clock, text, cell).map_err(|why| {
        let what = match text.is_empty() {
            true => "no time in this row".to_owned(),
            false => format!("`{text}` {why}"),
        };
        RowError { cell: clock.place.columns()[0], what, is_below: false }
    })
}

/// The lines of a file, split into cells.
pub struct Lines(Records<BufReader<Text>>);

impl Lines {
    /// The number of the next non-empty line, from 1, and its cells.
    ///
    /// # Errors
    /// What follows cannot be read.
    pub fn read(&mut self) -> Result<Option<(u64, Vec<&str>)>, CsvError> {
        Ok(self.0.next()?.map(|(line, row)| (line, row.iter().collect())))
    }
}

/// The text of a table as UTF-8, in which every line ends in `\n`, whatever its encoding and its line ends.
///
/// # Errors
/// It is not text, or has another encoding than `options` say.
pub fn text(bytes: &[u8], options: &Options) -> Result<Vec<u8>, CsvError> {
    let path = Path::new("table");
    let mut text = Vec::new();
    let mut stream = Source::memory(path, bytes, options.encoding()).text()?;
    stream.read_to_end(&mut text).map_err(|error| CsvError::io(path, error))?;
    Ok(text)
}

impl Column {
    /// The index of its cell in a row, from 0.
    pub fn place(&self) -> usize {
        self.at
    }

    /// Its name without the unit: `Level` of `Level [m]`.
    pub fn stem(&self) -> &str {
        let name = self.name.trim();
        let Some(unit) = &self.unit else { return name };
        let inner =
            name.strip_suffix([']', ')']).and_then(|name| name.trim_end().strip_suffix(&**unit));
        let stem =
            inner.and_then(|name| name.trim_end().strip_suffix(['[', '('])).map(str::trim_end);
        stem.filter(|stem| !stem.is_empty()).unwrap_or(name)
    }

    /// Whether no cell had a value so far: then each cell's type is inferred by itself.
    pub fn is_empty(&self) -> bool {
        self.is_empty
    }

    /// Whether each of its values so far [looks like a time](crate::is_iso_time), and no option has asked for strings.
    pub fn holds_times(&self) -> bool {
        self.holds_times
    }

    /// Whether each of its numbers has a unit suffix.
    pub fn is_measured(&self) -> bool {
        self.behind.is_some()
    }

    /// Whether words may stand among its numbers, as the states in a historian's export do. They are [`Cell::Text`].
    pub fn has_states(&self) -> bool {
        self.has_states && self.kind == Kind::Number
    }

    /// The first of its numbers that has more digits than a double keeps, unless all are [`Self::whole`].
    pub fn rounded(&self) -> Option<&str> {
        self.rounded.as_deref().filter(|_| self.kind == Kind::Number)
    }

    /// A number of this column with all its digits. `None` if it is no number, or has more than 38.
    pub fn exact(&self, text: &str) -> Option<Decimal> {
        let text = self.plain(text).trim();
        // A boolean among numbers counts as one.
        if let CellKind::Flag(flag) = sort(text, &[]) {
            return Some(Decimal { units: flag.into(), scale: 0 });
        }
        number::value(text, self.decimal)?;
        Decimal::parse(&number::plain(text, self.decimal))
    }

    /// Parses a single text, if it is of the column's type.
    pub fn read(&self, text: &str) -> Option<Cell> {
        self.checked(text, &[]).ok()
    }

    /// The value of a cell, which must be of the column's kind.
    fn checked(&self, text: &str, missing: &[String]) -> Result<Cell, RowError> {
        let text = self.plain(text);
        let sort = match self.kind {
            Kind::Text => return Ok(self.cell(text, missing)),
            _ => sort(text, missing),
        };
        Ok(match (sort, self.kind) {
            (CellKind::Flag(flag), _) if self.is_empty => Cell::Flag(flag),
            (CellKind::Text, _) if self.is_empty || self.has_states => {
                Cell::Text(text.trim().to_owned())
            }
            (CellKind::Text, _) | (CellKind::Number(_), Kind::Flag) => {
                let what = match self.kind {
                    Kind::Flag => Cow::Borrowed("expected true or false"),
                    _ => no_number(text.trim(), &self.name).into(),
                };
                return Err(RowError { cell: self.at, what: what.into(), is_below: false });
            }
            (CellKind::Number(_), _) => {
                if let Some(number) = number::value(text, self.decimal) {
                    return Ok(Cell::Number(number));
                }
                // `inf` and the like.
                if number::shape(text).is_none() {
                    return Ok(self.cell(text, missing));
                }
                let what = format!(
                    "`{}` in column `{}` has a different decimal sign from the preceding rows; see `--decimal`",
                    text.trim(),
                    self.name
                );
                return Err(RowError { cell: self.at, what, is_below: false });
            }
            _ => self.cell(text, missing),
        })
    }
}
