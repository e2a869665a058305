//! The second pass over a sheet, which writes its cells as CSV, guided by the profile of the first.
//!
//! Even an empty row gets a line, so that line numbers in messages are the sheet's row numbers.

use std::io::{self, Write};
use std::ops::Range;

use calamine::{DataRef, ExcelDateTime};

use super::cell::{CellPosition, DAY_MILLIS, SheetCell, civil_time, millis};
use super::damaged;
use super::profile::{ColumnProfile, SheetProfile};

/// Numbers of other magnitudes are written with an exponent.
const PLAIN_MAGNITUDES: Range<f64> = 1e-7..1e19;

pub struct SheetWriter<'a> {
    /// The columns of the text, each with its position in the sheet, ascending.
    columns: Vec<(u32, &'a ColumnProfile)>,
    counts_from_1904: bool,
    /// The text will be read with `--decimal ,`, so numbers have to be written that way.
    has_decimal_comma: bool,
    out: &'a mut dyn Write,
    row: u32,
    cells_in_row: usize,
    /// All cells so far were strings.
    is_in_header: bool,
}

impl<'a> SheetWriter<'a> {
    pub fn new(
        profile: &'a SheetProfile,
        counts_from_1904: bool,
        options: &tidewire_csv::Options,
        out: &'a mut dyn Write,
    ) -> Self {
        Self {
            columns: profile.columns.iter().map(|(position, column)| (*position, column)).collect(),
            counts_from_1904,
            has_decimal_comma: matches!(&*options.decimal, "," | "comma"),
            out,
            row: 0,
            cells_in_row: 0,
            is_in_header: true,
        }
    }

    /// Cells must come row by row, and from left to right.
    pub fn write_cell(&mut self, cell: &SheetCell<'_>) -> io::Result<()> {
        let column = self.move_to(cell.position)?;
        self.is_in_header &= matches!(cell.value, DataRef::String(_) | DataRef::SharedString(_));
        // If all such formulas of a column have 0, that is only a placeholder.
        if cell.is_uncalculated && !column.has_formula_results {
            return Ok(());
        }

        match cell.value {
            DataRef::Int(number) => write!(self.out, "{number}"),
            DataRef::Float(number) => self.write_number(*number),
            DataRef::Bool(flag) => write!(self.out, "{flag}"),
            DataRef::DateTime(time) => self.write_time(time, column),
            DataRef::SharedString(text) => self.write_text(text),
            DataRef::String(text) | DataRef::DateTimeIso(text) | DataRef::DurationIso(text) => {
                self.write_text(text)
            }
            DataRef::Error(_) | DataRef::Empty => Ok(()),
        }
    }

    pub fn end_row(&mut self) -> io::Result<()> {
        if self.cells_in_row > 0 {
            self.extend_row_to(self.columns.len())?;
        }
        self.row += 1;
        self.cells_in_row = 0;
        self.out.write_all(b"\n")
    }

    /// Writes the line ends and the separators before a cell, and returns its column.
    fn move_to(&mut self, position: CellPosition) -> io::Result<&'a ColumnProfile> {
        let CellPosition { row, column } = position;
        let index = self.columns.partition_point(|(other, _)| *other < column);
        let goes_back = (row, index) < (self.row, self.cells_in_row);
        if goes_back || index == self.columns.len() {
            return Err(damaged(format!("the cells of row {} are not in order", row + 1)));
        }

        while self.row < row {
            self.end_row()?;
        }
        self.extend_row_to(index + 1)?;
        let (_, profile) = self.columns[index];
        Ok(profile)
    }

    fn extend_row_to(&mut self, cells: usize) -> io::Result<()> {
        // The first cell has no separator before it.
        for _ in self.cells_in_row.max(1)..cells {
            self.out.write_all(b",")?;
        }
        self.cells_in_row = cells;
        Ok(())
    }

    fn write_text(&mut self, text: &str) -> io::Result<()> {
        let mut text = text.trim().replace('"', "\"\"");
        // A wrapped header would shift the line numbers against the rows.
        if self.is_in_header {
            text = text.replace(['\r', '\n'], " ");
        }
        write!(self.out, "\"{text}\"")
    }

    fn write_number(&mut self, number: f64) -> io::Result<()> {
        let is_plain = number == 0.0 || PLAIN_MAGNITUDES.contains(&number.abs());
        let text = if is_plain { number.to_string() } else { format!("{number:e}") };
        if self.has_decimal_comma {
            self.write_text(&text.replace('.', ","))
        } else {
            self.out.write_all(text.as_bytes())
        }
    }

    /// Writes a date, a time of day or both, alike for the whole column; or a duration in seconds.
    fn write_time(&mut self, time: &ExcelDateTime, column: &ColumnProfile) -> io::Result<()> {
        let millis = millis(time);
        if column.holds_durations || (time.is_duration() && column.has_dates) {
            return self.write_number(millis as f64 / 1e3);
        }
        // As `00:00:00`, the end of a day would move to its beginning.
        if !column.has_dates && millis == DAY_MILLIS {
            return self.out.write_all(b"24:00:00");
        }

        let Some(civil) = civil_time(millis, self.counts_from_1904) else {
            return self.write_number(time.as_f64());
        };
        if !column.has_dates {
            write!(self.out, "{}", civil.time())
        } else if column.has_times {
            write!(self.out, "{} {}", civil.date(), civil.time())
        } else {
            write!(self.out, "{}", civil.date())
        }
    }
}
