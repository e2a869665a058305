//! Formats the cells of a sheet as CSV.

use std::collections::BTreeMap;
use std::io::{self, Write};

use calamine::{DataRef, ExcelDateTime};
use jiff::SignedDuration;
use jiff::civil::{DateTime, date};
use tidewire_csv::{is_time_of_day, normal};

use super::damaged;
use crate::rows::{Imported, Settings};

/// Row and column, from 0.
type Position = (u32, u32);

pub struct Cell<'a> {
    pub at: Position,
    pub value: &'a DataRef<'a>,
    /// It is a formula that no spreadsheet has calculated. The program that wrote it may have supplied the result.
    pub is_uncalculated: bool,
}

const DAY_MILLIS: i64 = 86_400_000;

/// How the CSV text of a sheet is read, and what it lacks.
#[derive(Debug)]
pub struct SheetText {
    sheet: String,
    /// Some number has a decimal sign, so that the sign need not be detected.
    has_fractions: bool,
    /// Columns of strings such as `007`, by number from 1.
    codes: Vec<String>,
    notes: Vec<String>,
}

impl SheetText {
    /// The settings with which the text is read.
    pub fn settings(&self, settings: &Settings) -> Settings {
        let mut settings = settings.clone();
        let reading = &mut settings.options.reading;
        (reading.separator, reading.encoding) = (",".to_owned(), String::new());
        if self.has_fractions && reading.decimal.is_empty() {
            reading.decimal = ".".to_owned();
        }
        reading.text.extend(self.codes.iter().cloned());
        settings
    }

    /// Makes the result of importing the text that of the sheet.
    pub fn amend(&self, imported: &mut Imported) {
        let is_of_text =
            |name| matches!(name, "format" | "encoding" | "separator" | "decimal sign");
        imported.facts.retain(|(name, _)| !is_of_text(*name));
        let format = crate::rows::Kind::Xlsx.name().to_owned();
        imported.facts.splice(0..0, [("format", format), ("sheet", self.sheet.clone())]);
        imported.notes.extend(self.notes.iter().cloned());
    }
}

/// What the first pass over a sheet finds.
pub struct Layout {
    is_1904: bool,
    has_comma: bool,
    has_fractions: bool,
    /// Those with any value. The others are left out.
    columns: BTreeMap<u32, Column>,
    errors: Count,
    uncalculated: Count,
    notes: Vec<String>,
}

#[derive(Default)]
struct Column {
    has_numbers: bool,
    has_codes: bool,
    /// Some date cell is after the epoch's first day.
    has_dates: bool,
    /// Some date cell is not at midnight.
    has_times: bool,
    /// The last few strings above its first date or time. One of them is its name.
    headings: Vec<String>,
    /// The least and the greatest of its dates and times, in milliseconds.
    span: Option<(i64, i64)>,
    /// Some cell has a format for elapsed time, such as `[h]:mm`.
    has_elapsed: bool,
    is_durations: bool,
    /// The uncalculated formulas that have 0 for a result, and whether any has another.
    zeros: Count,
    has_results: bool,
}

impl Column {
    fn look_at_text(&mut self, text: &str) {
        /// A name and a unit.
        const MAX_HEADINGS: usize = 2;
        const MAX_HEADING_BYTES: usize = 200;
        self.has_codes |=
            text.len() > 2 && text.starts_with('0') && text.bytes().all(|it| it.is_ascii_digit());
        if self.span.is_none() && text.len() <= MAX_HEADING_BYTES {
            self.headings.insert(0, text.to_owned());
            self.headings.truncate(MAX_HEADINGS);
        }
    }

    /// Whether its name, or the option `time`, makes it the time of day. `number` counts the columns from 1.
    fn is_named_clock(&self, number: usize, time: &[String]) -> bool {
        let is_named = |name: &String| {
            is_time_of_day(name) || time.iter().any(|it| normal(it) == normal(name))
        };
        self.headings.is_empty()
            || self.headings.iter().any(is_named)
            || time.contains(&number.to_string())
    }
}

/// How many cells, and the first.
#[derive(Clone, Copy, Default)]
struct Count(u64, Option<Position>);

impl Count {
    fn add(&mut self, at: Position) {
        *self = Self(self.0 + 1, self.1.or(Some(at)));
    }

    fn merge(self, other: Self) -> Self {
        Self(self.0 + other.0, self.1.into_iter().chain(other.1).min())
    }

    fn note(&self, content: &str, what: &str) -> Option<String> {
        let (row, column) = self.1?;
        let mut letters = String::new();
        for column in std::iter::successors(Some(column), |column| (column / 26).checked_sub(1)) {
            letters.insert(0, char::from(b'A' + (column % 26) as u8));
        }
        let cells = if self.0 == 1 { "1 cell".to_owned() } else { format!("{} cells", self.0) };
        Some(format!("{content} in {cells}, first in {letters}{}: {what}", u64::from(row) + 1))
    }
}

impl Layout {
    pub fn new(is_1904: bool, options: &tidewire_csv::Options) -> Self {
        Self {
            is_1904,
            has_comma: matches!(&*options.decimal, "," | "comma"),
            has_fractions: false,
            columns: BTreeMap::new(),
            errors: Count::default(),
            uncalculated: Count::default(),
            notes: Vec::new(),
        }
    }

    pub fn look(&mut self, &Cell { at, value, is_uncalculated }: &Cell<'_>) {
        let column = self.columns.entry(at.1).or_default();
        if is_uncalculated && is_zero(value) {
            return column.zeros.add(at);
        }
        column.has_results |= is_uncalculated && *value != DataRef::Empty;
        match value {
            DataRef::Float(number) => {
                column.has_numbers = true;
                self.has_fractions |= number.fract() != 0.0;
            }
            DataRef::DateTime(time) => {
                column.has_dates |= !time.is_duration() && millis(time) > DAY_MILLIS;
                column.has_times |= millis(time) % DAY_MILLIS != 0;
                column.has_elapsed |= time.is_duration();
                let (least, greatest) = column.span.unwrap_or((i64::MAX, i64::MIN));
                column.span = Some((least.min(millis(time)), greatest.max(millis(time))));
            }
            DataRef::String(text) => column.look_at_text(text),
            DataRef::SharedString(text) => column.look_at_text(text),
            DataRef::Error(_) => self.errors.add(at),
            DataRef::Empty => self.uncalculated.add(at),
            _ => {}
        }
    }

    /// Tells durations from times of day, after the first pass. `time` are the columns that the user names for the time.
    pub fn find_durations(&mut self, time: &[String]) {
        let mut follows_date = false;
        for (number, column) in (1..).zip(self.columns.values_mut()) {
            let (least, greatest) = column.span.unwrap_or_default();
            let may_be_clock = follows_date && least >= 0 && greatest <= DAY_MILLIS;
            let is_clock = may_be_clock && column.is_named_clock(number, time);
            // A format without brackets hides the whole days of a duration.
            let exceeds_day =
                least < DAY_MILLIS && (DAY_MILLIS + 1..365 * DAY_MILLIS).contains(&greatest);
            column.is_durations =
                exceeds_day || column.has_elapsed && !column.has_dates && !is_clock;
            if column.is_durations && may_be_clock && time.is_empty() {
                self.notes.push(format!(
                    "column {number} is read as durations in seconds; `--time {},{number}` takes it as the time of day",
                    number - 1
                ));
            }
            follows_date = column.has_dates && !column.has_times;
        }
    }

    /// The zeros of uncalculated formulas, in the columns that have other results or in those that have none.
    fn zeros(&self, has_results: bool) -> Count {
        let columns = self.columns.values().filter(|column| column.has_results == has_results);
        columns.map(|column| column.zeros).fold(Count::default(), Count::merge)
    }

    pub fn writer<'a>(&'a self, to: &'a mut dyn Write) -> Writer<'a> {
        let columns = self.columns.iter().map(|(at, column)| (*at, column)).collect();
        Writer { layout: self, columns, to, row: 0, cells: 0, has_values: false }
    }

    pub fn describe(&self, sheet: &str) -> SheetText {
        let codes = (1..).zip(self.columns.values());
        let codes = codes.filter(|(_, column)| column.has_codes && !column.has_numbers);
        let notes = [
            self.errors.note("no value", "errors such as #DIV/0! are imported as NULL"),
            self.zeros(true).note("0", "these formulas may never have been calculated; recalculate the workbook and save it"),
            self.uncalculated.merge(self.zeros(false)).note("no value",
                "the workbook has no results for these formulas; open it in a spreadsheet, recalculate and save it",
            ),
        ];
        SheetText {
            sheet: sheet.to_owned(),
            has_fractions: self.has_fractions,
            codes: codes.map(|(number, _): (usize, _)| number.to_string()).collect(),
            notes: notes.into_iter().flatten().chain(self.notes.clone()).collect(),
        }
    }
}

/// The second pass over a sheet.
pub struct Writer<'a> {
    layout: &'a Layout,
    columns: Vec<(u32, &'a Column)>,
    to: &'a mut dyn Write,
    row: u32,
    /// Written of this row.
    cells: usize,
    /// A cell so far was not a string, so the header has ended.
    has_values: bool,
}

impl Writer<'_> {
    pub fn put(&mut self, cell: &Cell<'_>) -> io::Result<()> {
        let Cell { at: (row, column), value, is_uncalculated } = *cell;
        let at = self.columns.partition_point(|(own, _)| *own < column);
        if (row, at) < (self.row, self.cells) || at == self.columns.len() {
            return Err(damaged(format!("the cells of row {} are not in order", row + 1)));
        }
        while self.row < row {
            self.end()?;
        }
        self.pad(at + 1)?;
        self.has_values |= !matches!(value, DataRef::String(_) | DataRef::SharedString(_));
        match value {
            _ if is_uncalculated && !self.columns[at].1.has_results => Ok(()),
            DataRef::Int(number) => write!(self.to, "{number}"),
            DataRef::Float(number) => self.number(*number),
            DataRef::Bool(flag) => write!(self.to, "{flag}"),
            DataRef::DateTime(time) => self.time(time, at),
            DataRef::SharedString(text) => self.text(text),
            DataRef::String(text) | DataRef::DateTimeIso(text) | DataRef::DurationIso(text) => {
                self.text(text)
            }
            DataRef::Error(_) | DataRef::Empty => Ok(()),
        }
    }

    /// Ends the row.
    pub fn end(&mut self) -> io::Result<()> {
        if self.cells > 0 {
            self.pad(self.columns.len())?;
        }
        (self.row, self.cells) = (self.row + 1, 0);
        self.to.write_all(b"\n")
    }

    /// Writes the separators for a row of so many cells.
    fn pad(&mut self, cells: usize) -> io::Result<()> {
        let missing = cells.saturating_sub(self.cells.max(1));
        self.cells = cells;
        (0..missing).try_for_each(|_| self.to.write_all(b","))
    }

    fn text(&mut self, text: &str) -> io::Result<()> {
        let text = text.trim().replace('"', "\"\"");
        // A wrapped header would shift the line numbers against the rows.
        let text = if self.has_values { text } else { text.replace(['\r', '\n'], " ") };
        write!(self.to, "\"{text}\"")
    }

    fn number(&mut self, number: f64) -> io::Result<()> {
        let text = match number == 0.0 || (1e-7..1e19).contains(&number.abs()) {
            true => number.to_string(),
            false => format!("{number:e}"),
        };
        match self.layout.has_comma {
            true => self.text(&text.replace('.', ",")),
            false => self.to.write_all(text.as_bytes()),
        }
    }

    /// A date, a time of day or both, alike for the whole column; or a duration in seconds.
    fn time(&mut self, time: &ExcelDateTime, at: usize) -> io::Result<()> {
        let (column, millis) = (self.columns[at].1, millis(time));
        if column.is_durations || time.is_duration() && column.has_dates {
            return self.number(millis as f64 / 1e3);
        }
        if !column.has_dates && millis == DAY_MILLIS {
            return self.to.write_all(b"24:00:00");
        }
        let Some(civil) = civil(millis, self.layout.is_1904) else {
            return self.number(time.as_f64());
        };
        match (column.has_dates, column.has_times) {
            (true, true) => write!(self.to, "{} {}", civil.date(), civil.time()),
            (true, false) => write!(self.to, "{}", civil.date()),
            (false, _) => write!(self.to, "{}", civil.time()),
        }
    }
}

fn is_zero(value: &DataRef<'_>) -> bool {
    match value {
        DataRef::Int(number) => *number == 0,
        DataRef::Float(number) => *number == 0.0,
        DataRef::DateTime(time) => millis(time) == 0,
        _ => false,
    }
}

/// Excel counts days in a double, and shows at most milliseconds.
fn millis(time: &ExcelDateTime) -> i64 {
    (time.as_f64() * DAY_MILLIS as f64).round() as i64
}

fn civil(millis: i64, is_1904: bool) -> Option<DateTime> {
    let epoch = match is_1904 {
        true => date(1904, 1, 1),
        // Excel counts 29 February 1900, which did not exist.
        false if millis < 60 * DAY_MILLIS => date(1899, 12, 31),
        false => date(1899, 12, 30),
    };
    DateTime::from(epoch).checked_add(SignedDuration::from_millis(millis)).ok()
}
