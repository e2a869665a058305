//! Thins a table with local dates to the rows that can change what its beginning has shown.
//!
//! Only a late row may show whether `01.05.` is in May, but parsing each row for that costs twice
//! as much as reading it. A row tells nothing new if its cells are written as those of the
//! beginning are, and its time follows that of the row before on the same day.

use std::iter::repeat_n;
use std::ops::Range;

use memchr::memchr_iter;
use tidewire_csv::{Kind, Reading};

use super::fast::is_missing;
use super::layout::{CellRole, Layout};

/// The first step back in time gets a note. Some are only apparent, as from `9:59` to `10:00`.
const MAX_STEPS_BACK: usize = 100;

/// Times that are further apart may be outliers, and the numbers of rows decide which ones are.
const MAX_SPAN_NS: u64 = 10 * 365 * 86_400 * 1_000_000_000;

/// A longer number may have more digits than a float keeps.
const MAX_NUMBER_BYTES: usize = 15;

pub struct Excerpt {
    /// The rows that are left out are empty lines here, so that notes name the right lines.
    pub text: Vec<u8>,
    beginning_end: usize,
    /// Where in the table the last row of `text` ends.
    copied_end: usize,
}

impl Excerpt {
    /// Returns `None` if a row is unlike those that `layout` was detected from, which end at
    /// `beginning_end`.
    pub fn new(
        layout: &Layout,
        table: &[u8],
        first_row: usize,
        beginning_end: usize,
    ) -> Option<Self> {
        let rows = str::from_utf8(&table[first_row..]).ok().filter(|rows| !rows.contains('"'))?;
        let mut checker = RowChecker::new(layout)?;
        let text = table[..beginning_end].to_vec();
        let mut excerpt = Self { text, beginning_end, copied_end: beginning_end };

        let mut previous = WrittenTime::default();
        let mut previous_start = first_row;
        let mut steps_back = 0;
        let mut end = first_row;
        for line in rows.split_inclusive('\n') {
            let start = end;
            end += line.len();
            let row = line.trim_end_matches(['\r', '\n']);
            if row.is_empty() {
                continue;
            }

            let time = checker.check_cells(row.as_bytes())?;
            if time.date != previous.date {
                checker.check_date(row, time.date)?;
                excerpt.keep(table, previous_start..end);
            } else if time.clock < previous.clock && steps_back < MAX_STEPS_BACK {
                steps_back += 1;
                excerpt.keep(table, previous_start..end);
            }
            previous = time;
            previous_start = start;
        }
        // The first row always differs from the empty time, unless it has no date.
        checker.first_time.map(|_| excerpt)
    }

    pub fn has_later_rows(&self) -> bool {
        self.copied_end > self.beginning_end
    }

    fn keep(&mut self, table: &[u8], rows: Range<usize>) {
        if rows.end <= self.copied_end {
            return;
        }
        let start = rows.start.max(self.copied_end);
        let left_out = memchr_iter(b'\n', &table[self.copied_end..start]).count();
        self.text.extend(repeat_n(b'\n', left_out));
        self.text.extend_from_slice(&table[start..rows.end]);
        self.copied_end = rows.end;
    }
}

#[derive(Clone, Copy, Default)]
struct WrittenTime<'r> {
    date: &'r [u8],
    clock: &'r [u8],
}

/// Checks that rows are like those of the beginning. Its methods return `None` if one is not.
struct RowChecker<'l> {
    layout: &'l Layout,
    date_cell: usize,
    /// The cell with the time of day, unless that is behind the date.
    clock_cell: Option<usize>,
    /// The decimal sign that the beginning has proved.
    decimal: Option<char>,
    /// A copy, since parsing a time changes it.
    reading: Reading,
    first_time: Option<i64>,
}

impl<'l> RowChecker<'l> {
    fn new(layout: &'l Layout) -> Option<Self> {
        let reading = layout.reading.clone();
        let (date_cell, clock_cell) = match reading.time_cells()[..] {
            [date] => (date, None),
            [date, clock] => (date, Some(clock)),
            _ => return None,
        };
        let decimal = reading.decimal();
        Some(Self { layout, date_cell, clock_cell, decimal, reading, first_time: None })
    }

    fn check_cells<'r>(&self, row: &'r [u8]) -> Option<WrittenTime<'r>> {
        let mut time = WrittenTime::default();
        let mut cells = row.split(|byte| *byte == self.layout.separator);
        for (index, role) in self.layout.roles.iter().enumerate() {
            let cell = cells.next()?.trim_ascii();
            if index == self.date_cell {
                let date_len = cell.iter().position(|byte| matches!(byte, b' ' | b'T'));
                let (date, clock) = cell.split_at(date_len.unwrap_or(cell.len()));
                time.date = date;
                if self.clock_cell.is_none() {
                    time.clock = clock;
                }
            } else if Some(index) == self.clock_cell {
                time.clock = cell;
            } else if !self.fits(*role, cell) {
                return None;
            }
        }
        cells.next().is_none().then_some(time)
    }

    /// Whether a cell only confirms the type of its column.
    fn fits(&self, role: CellRole, cell: &[u8]) -> bool {
        let Some(first) = cell.first() else { return true };
        match role {
            CellRole::Tag => true,
            CellRole::Field { kind: Some(Kind::Number), .. } => {
                is_plain_number(cell, self.decimal) || is_missing(cell)
            }
            CellRole::Field { kind: Some(Kind::Text), .. } => {
                first.is_ascii_alphabetic() || !first.is_ascii()
            }
            CellRole::Field { kind: Some(Kind::Flag), .. } => {
                cell.eq_ignore_ascii_case(b"true") || cell.eq_ignore_ascii_case(b"false")
            }
            CellRole::Field { kind: None, .. } | CellRole::Time | CellRole::Skipped => false,
        }
    }

    /// Checks the first row of a day. Its `date` must be a whole one, such as `1.5.26`.
    fn check_date(&mut self, row: &str, date: &[u8]) -> Option<()> {
        let marks = date.iter().filter(|byte| matches!(byte, b'.' | b'/' | b'-')).count();
        let separator = char::from(self.layout.separator);
        let time = self.reading.time(|index| row.split(separator).nth(index)).ok()?;
        let first_time = *self.first_time.get_or_insert(time);
        (marks == 2 && time.abs_diff(first_time) <= MAX_SPAN_NS).then_some(())
    }
}

/// Whether a cell has only a minus, a few digits without leading zeros, and the `decimal` sign.
fn is_plain_number(cell: &[u8], decimal: Option<char>) -> bool {
    let unsigned = cell.strip_prefix(b"-").unwrap_or(cell);
    let digits = unsigned.iter().take_while(|byte| byte.is_ascii_digit()).count();
    let is_plain = match unsigned.split_at(digits) {
        ([] | [b'0', _, ..], _) => false,
        (_, []) => true,
        (_, [sign, fraction @ ..]) => {
            Some(char::from(*sign)) == decimal && fraction.iter().all(u8::is_ascii_digit)
        }
    };
    is_plain && unsigned.len() <= MAX_NUMBER_BYTES
}
