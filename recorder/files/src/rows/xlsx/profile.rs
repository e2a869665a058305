//! The first pass over a sheet, which learns what each column holds, so that the second pass can
//! write all its cells alike.
//!
//! Two things show only in a whole column: whether `1:30` is a time of day or a duration, and
//! whether the 0 of an *uncalculated* formula, which no spreadsheet has evaluated, is a result or a
//! placeholder.

use std::collections::BTreeMap;

use calamine::{DataRef, ExcelDateTime};
use tidewire_csv::{is_time_of_day, normal};

use super::SheetText;
use super::cell::{CellPosition, DAY_MILLIS, SheetCell, millis};
use crate::report::count_with_noun;

/// A header may have a row of names and a row of units.
const MAX_HEADINGS: usize = 2;
const MAX_HEADING_BYTES: usize = 200;

#[derive(Default)]
pub struct SheetProfile {
    /// The columns with any value, by their positions in the sheet. The others are left out of the
    /// text.
    pub columns: BTreeMap<u32, ColumnProfile>,
    has_fractions: bool,
    errors: CellCount,
    formulas_without_result: CellCount,
    duration_notes: Vec<String>,
}

#[derive(Default)]
pub struct ColumnProfile {
    has_numbers: bool,
    /// Some string is a code such as `007`.
    has_codes: bool,
    /// The last few strings above its first date or time. One of them is its name.
    headings: Vec<String>,

    /// Some date cell is after the epoch's first day.
    pub has_dates: bool,
    /// Some date cell is not at midnight.
    pub has_times: bool,
    /// The least and the greatest of its dates and times, in milliseconds.
    span: Option<(i64, i64)>,
    /// Some cell has a format for elapsed time, such as `[h]:mm`.
    has_elapsed: bool,
    /// [`SheetProfile::find_durations`] decides this.
    pub holds_durations: bool,

    /// The uncalculated formulas that have 0 for a result.
    formula_zeros: CellCount,
    /// Some uncalculated formula has another result, so the zeros may be real, too.
    pub has_formula_results: bool,
}

impl SheetProfile {
    pub fn observe(&mut self, cell: &SheetCell<'_>) {
        let column = self.columns.entry(cell.position.column).or_default();
        if cell.is_uncalculated {
            if cell.is_zero() {
                column.formula_zeros.add(cell.position);
                return;
            }
            column.has_formula_results |= *cell.value != DataRef::Empty;
        }

        match cell.value {
            DataRef::Float(number) => {
                column.has_numbers = true;
                self.has_fractions |= number.fract() != 0.0;
            }
            DataRef::DateTime(time) => column.observe_time(time),
            DataRef::String(text) => column.observe_text(text),
            DataRef::SharedString(text) => column.observe_text(text),
            DataRef::Error(_) => self.errors.add(cell.position),
            // An empty cell is visited only if it has a formula.
            DataRef::Empty => self.formulas_without_result.add(cell.position),
            _ => {}
        }
    }

    /// Tells durations from times of day, once all cells are observed. `time_option` has the
    /// columns that the user names with `--time`.
    pub fn find_durations(&mut self, time_option: &[String]) {
        let mut follows_date = false;
        for (number, column) in (1..).zip(self.columns.values_mut()) {
            let (least, greatest) = column.span.unwrap_or_default();
            let may_be_clock = follows_date && least >= 0 && greatest <= DAY_MILLIS;
            let is_clock = may_be_clock && column.is_named_clock(number, time_option);
            // A format without brackets hides the whole days of a duration.
            let exceeds_day =
                least < DAY_MILLIS && (DAY_MILLIS + 1..365 * DAY_MILLIS).contains(&greatest);
            column.holds_durations =
                exceeds_day || (column.has_elapsed && !column.has_dates && !is_clock);

            if column.holds_durations && may_be_clock && time_option.is_empty() {
                self.duration_notes.push(format!(
                    "column {number} is read as durations in seconds; `--time {},{number}` takes \
                     it as the time of day",
                    number - 1
                ));
            }
            follows_date = column.has_dates && !column.has_times;
        }
    }

    pub fn describe(&self, sheet: &str) -> SheetText {
        let code_columns = (1..)
            .zip(self.columns.values())
            .filter(|(_, column)| column.has_codes && !column.has_numbers)
            .map(|(number, _)| number)
            .collect();
        SheetText {
            sheet: sheet.to_owned(),
            has_fractions: self.has_fractions,
            code_columns,
            notes: self.notes(),
        }
    }

    fn notes(&self) -> Vec<String> {
        let mut doubtful_zeros = CellCount::default();
        let mut missing_results = self.formulas_without_result;
        for column in self.columns.values() {
            if column.has_formula_results {
                doubtful_zeros.merge(column.formula_zeros);
            } else {
                missing_results.merge(column.formula_zeros);
            }
        }

        let mut notes = Vec::new();
        notes.extend(self.errors.note("no value", "errors such as #DIV/0! are imported as NULL"));
        notes.extend(doubtful_zeros.note(
            "0",
            "these formulas may never have been calculated; recalculate the workbook and save it",
        ));
        notes.extend(missing_results.note(
            "no value",
            "the workbook has no results for these formulas; open it in a spreadsheet, \
             recalculate and save it",
        ));
        notes.extend_from_slice(&self.duration_notes);
        notes
    }
}

impl ColumnProfile {
    fn observe_time(&mut self, time: &ExcelDateTime) {
        let millis = millis(time);
        self.has_dates |= !time.is_duration() && millis > DAY_MILLIS;
        self.has_times |= millis % DAY_MILLIS != 0;
        self.has_elapsed |= time.is_duration();
        let (least, greatest) = self.span.unwrap_or((millis, millis));
        self.span = Some((least.min(millis), greatest.max(millis)));
    }

    fn observe_text(&mut self, text: &str) {
        self.has_codes |= text.len() > 2
            && text.starts_with('0')
            && text.bytes().all(|byte| byte.is_ascii_digit());
        if self.span.is_none() && text.len() <= MAX_HEADING_BYTES {
            self.headings.insert(0, text.to_owned());
            self.headings.truncate(MAX_HEADINGS);
        }
    }

    /// Whether the column's name, or `--time`, makes it the time of day. Without a name it counts
    /// as that, too. `number` counts the columns from 1.
    fn is_named_clock(&self, number: usize, time_option: &[String]) -> bool {
        if self.headings.is_empty() || time_option.contains(&number.to_string()) {
            return true;
        }
        self.headings.iter().any(|heading| {
            is_time_of_day(heading)
                || time_option.iter().any(|name| normal(name) == normal(heading))
        })
    }
}

/// Counts the cells with some problem, and remembers the first.
#[derive(Clone, Copy, Default)]
struct CellCount {
    count: u64,
    first: Option<CellPosition>,
}

impl CellCount {
    fn add(&mut self, position: CellPosition) {
        self.count += 1;
        self.first.get_or_insert(position);
    }

    fn merge(&mut self, other: Self) {
        self.count += other.count;
        self.first = [self.first, other.first].into_iter().flatten().min();
    }

    fn note(&self, content: &str, explanation: &str) -> Option<String> {
        let first = self.first?;
        let cells = count_with_noun(self.count, "cell");
        Some(format!("{content} in {cells}, first in {first}: {explanation}"))
    }
}
