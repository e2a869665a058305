//! The formats that a time column may have, and the evidence that the rows give for each.
//!
//! The first rows suggest the formats. The format detector then runs a [`FormatCandidate`] for each
//! of them over all rows.

use super::columns::TimeColumns;
use super::datetime::{self, DateOrder, WrittenDate};
use super::error::TimeError;
use super::format::{ParsedTime, TICK_EPOCHS, TimeFormat, parse_ticks};
use super::parser::TimeParser;
use super::spec::TimeSpec;
use super::timeline::Timeline;
use crate::epoch::{DAY, SECOND, YEAR, now};
use crate::error::LineProblem;
use crate::layout::Layout;
use crate::number;
use crate::options::normal;

/// The days 20,000 to 80,000 of a spreadsheet, as times since 1970.
const SPREADSHEET_TIMES: std::ops::Range<i128> = (-15 * YEAR - YEAR / 4)..(149 * YEAR);

/// The formats of a time that is anything but a single column of numbers.
pub(super) fn text_formats(layout: &Layout, columns: &TimeColumns) -> Vec<TimeFormat> {
    let has_open_order =
        |cell| matches!(datetime::date_of(cell), Some(WrittenDate::Numbers { .. }));
    match columns {
        TimeColumns::SecondsAndFraction { .. } => vec![TimeFormat::Since1970(SECOND)],
        TimeColumns::Calendar(calendar) if !calendar.starts_with_whole_date() => {
            vec![TimeFormat::Iso]
        }
        _ if layout.cells(columns.first_index()).any(has_open_order) => {
            DateOrder::ALL.map(TimeFormat::Ordered).to_vec()
        }
        _ => vec![TimeFormat::Iso],
    }
}

/// The formats in which a column of numbers may hold dates, rather than counts since 1970. The
/// first one that fits will be taken.
pub(super) fn numeric_date_formats(
    layout: &Layout,
    column: usize,
    decimal: char,
) -> Vec<TimeFormat> {
    let name = normal(&layout.label(column));
    let is_called_date = name.contains("date") || name.contains("datum");
    let cells: Vec<&str> = layout.cells(column).collect();

    let mut formats = vec![TimeFormat::Digits];
    if (is_called_date || name.contains("doy")) && cells.iter().copied().all(is_year_and_day) {
        formats.push(TimeFormat::Pattern("%Y%j".into()));
    }
    for year in TICK_EPOCHS {
        if cells.iter().any(|cell| parse_ticks(cell, year).is_some()) {
            formats.push(TimeFormat::Ticks(year));
        }
    }
    if is_called_date || are_days_with_whole_seconds(&cells, decimal) {
        formats.push(TimeFormat::SpreadsheetDays);
    }
    formats
}

/// Whether a cell looks like `2026123`.
fn is_year_and_day(cell: &str) -> bool {
    cell.len() == 7 && (cell.starts_with("19") || cell.starts_with("20"))
}

/// Whether there are long numbers such as `44658.5000115741`, and all make whole seconds as days.
fn are_days_with_whole_seconds(cells: &[&str], decimal: char) -> bool {
    let has_whole_seconds = |cell: &&str| {
        let seconds = number::value(cell, decimal).unwrap_or(f64::NAN) * 86_400.0;
        (seconds - seconds.round()).abs() < 0.001
    };
    cells.iter().any(|cell| cell.len() > 12) && cells.iter().all(has_whole_seconds)
}

/// One format, and what it has made of the rows so far.
#[derive(Clone, Debug)]
pub(super) struct FormatCandidate {
    pub spec: TimeSpec,
    pub parser: TimeParser,
    pub timeline: Timeline,
    /// The time of the current row in this format.
    pub current: Result<i64, TimeError>,
    pub failed_rows: u64,
    pub first_failure: Option<LineProblem>,
    /// How many rows are more than half a day from the one before. A date that is read in the
    /// wrong order leaps at midnight.
    leaps: u64,
}

impl FormatCandidate {
    pub fn new(layout: &Layout, mut spec: TimeSpec) -> Self {
        // The direction matters only for the hour that comes twice.
        spec.is_descending = spec.may_change_offset() && is_descending(layout, &spec);
        Self {
            spec,
            parser: TimeParser::default(),
            timeline: Timeline::default(),
            current: Ok(0),
            failed_rows: 0,
            first_failure: None,
            leaps: 0,
        }
    }

    /// Counts a row that this format has read, and returns the step from the previous one.
    pub fn add_time(&mut self, line: u64, time: i64) -> Option<i128> {
        let step = self.timeline.step_to(time.into());
        if step.is_some_and(|step| step.abs() > DAY / 2) {
            self.leaps += 1;
        }
        self.timeline.add(line, time.into());
        step
    }

    /// Counts a row that this format cannot read.
    pub fn add_failure(&mut self, line: u64, text: &str, column: &str, error: TimeError) {
        self.failed_rows += 1;
        if self.first_failure.is_none() {
            let what = format!("`{text}` in column `{column}` {error}");
            self.first_failure = Some(LineProblem { line, what });
        }
    }

    /// Whether a column of numbers with this many `rows` holds dates in this format.
    pub fn fits_numbers(&self, rows: u64) -> bool {
        if self.failed_rows * 2 >= rows {
            return false;
        }
        if self.spec.format != TimeFormat::SpreadsheetDays {
            return true;
        }
        // Any small number is some day of a spreadsheet, so the days must be usual ones.
        let spread = &self.timeline.spread;
        let (first, last) = spread.span_without(&spread.rejected_counts());
        SPREADSHEET_TIMES.contains(&first) && SPREADSHEET_TIMES.contains(&last)
    }

    /// Whether this order of day, month and year casts doubt on the `usual` one.
    pub fn is_likelier_than(&self, usual: &Self) -> bool {
        if self.leaps < usual.leaps {
            return true;
        }

        // Without fewer leaps, only the year can claim to be first, and not with future dates.
        let next_year = now() + YEAR;
        let (first, last) = self.timeline.spread.span();
        if self.spec.format != TimeFormat::Ordered(DateOrder::YearMonthDay) || last > next_year {
            return false;
        }

        // The order that keeps the rows closer together wins.
        let (usual_first, usual_last) = usual.timeline.spread.span();
        let shorter_by = (usual_last - usual_first) - (last - first);
        if shorter_by.abs() > DAY {
            return shorter_by > 0;
        }

        // The rows are of a single day, so only its distance from the present is a clue.
        usual_last > next_year || last - usual_last > 10 * YEAR
    }
}

/// Whether local time falls more often than it rises in the first rows.
fn is_descending(layout: &Layout, spec: &TimeSpec) -> bool {
    let texts = spec.columns.texts(layout);
    let parsed = texts.iter().filter_map(|text| spec.format.parse(text, spec.decimal));
    let times: Vec<_> = parsed.filter_map(ParsedTime::civil).collect();

    let rises = times.windows(2).filter(|pair| pair[0] < pair[1]).count();
    let falls = times.windows(2).filter(|pair| pair[0] > pair[1]).count();
    falls > rises
}
