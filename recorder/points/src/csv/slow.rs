//! The slow path of CSV: reads any row with the complete parser of `tidewire_csv`, and explains its
//! errors.
//!
//! A *shape* is the row builder's index for the measurement. The *place* of a column is the index
//! of its cell in a row.

use tidewire_csv::{Cell, Column, RowError};
use tidewire_table::{Decimal, MAX_TAGS, Rows, SeriesRefusal, Value};

use super::CsvReader;
use super::cells::{self, RawCell, RowEnd};
use super::layout::{CellRole, Layout};
use super::options::as_parameters;
use super::row::{PendingRow, RowRejection};
use crate::PointError;
use crate::number::Literal;
use crate::position::Position;
use crate::report::TOO_OLD;
use crate::retry::MAX_RESCANS;

/// A quote that stays open for longer counts as never closed.
const MAX_QUOTED_BYTES: usize = 1 << 20;

/// Why a row is rejected.
struct InvalidRow {
    /// Where in the row the error is.
    offset: usize,
    column_name: Option<String>,
    reason: String,
    /// Whether the line could be a footer, which is an error only if rows follow.
    may_be_footer: bool,
}

impl InvalidRow {
    fn new(offset: usize, reason: impl Into<String>) -> Self {
        Self { offset, column_name: None, reason: reason.into(), may_be_footer: false }
    }

    fn from_parser(error: RowError, layout: &Layout, cells: &[RawCell<'_>]) -> Self {
        let column = layout.reading.columns().iter().find(|column| column.place() == error.cell);
        Self {
            offset: cell_offset(cells, error.cell),
            column_name: column.map(|column| column.name.clone()),
            reason: error.what,
            may_be_footer: error.is_below,
        }
    }

    /// Locates the error in the table, where `row` begins at the line `line_number`.
    fn into_point_error(self, row: &[u8], line_number: u64) -> PointError {
        let row_start = Position { line: line_number, column: 1 };
        let Position { line, column } = row_start.after(&row[..self.offset]);
        PointError {
            line: Some(line),
            column: Some(column),
            member: self.column_name,
            ..PointError::new(as_parameters(&self.reason))
        }
    }
}

impl CsvReader<'_> {
    /// Reads the row that `bytes` begin with and returns its length with the line feed; `None` if
    /// it is incomplete.
    pub(super) fn read_slow(
        &mut self,
        layout: &mut Layout,
        shape: usize,
        bytes: &[u8],
        is_last: bool,
    ) -> Option<usize> {
        // After too many fruitless searches for a closing quote, only the first line is searched.
        // So the work stays linear, however many quotes are never closed.
        let first_line_feed = memchr::memchr(b'\n', bytes);
        let searched = match first_line_feed {
            Some(end) if self.unclosed_quote_bytes > MAX_RESCANS * bytes.len() => &bytes[..=end],
            _ => bytes,
        };
        let row_end = cells::find_row_end(searched, layout.separator);
        let row = match row_end {
            RowEnd::LineFeed(end) => &bytes[..end],
            RowEnd::Unterminated if is_last => bytes,
            RowEnd::InsideQuotes if is_last || bytes.len() > MAX_QUOTED_BYTES => {
                // Only the first line is rejected, so that the lines below it can still be rows.
                self.unclosed_quote_bytes += bytes.len();
                &bytes[..first_line_feed.unwrap_or(bytes.len())]
            }
            RowEnd::Unterminated | RowEnd::InsideQuotes => {
                self.retries.record_incomplete(bytes.len());
                return None;
            }
        };
        self.retries.reset();

        if row_end == RowEnd::InsideQuotes {
            let reason = "a quote that opens here is never closed; close it or remove it";
            self.refuse(row, InvalidRow::new(0, reason));
        } else if let Err(error) = self.add_row(layout, shape, row) {
            self.refuse(row, error);
        }

        self.line_number += 1 + memchr::memchr_iter(b'\n', row).count() as u64;
        // The last row may lack its line feed.
        Some((row.len() + 1).min(bytes.len()))
    }

    fn refuse(&mut self, row: &[u8], error: InvalidRow) {
        if error.may_be_footer {
            self.footer.hold_line(|| error.into_point_error(row, self.line_number));
        } else {
            self.footer.refuse_held_lines(&mut self.builder.report);
            self.builder.report.refuse_point(|| error.into_point_error(row, self.line_number));
        }
    }

    fn add_row(&mut self, layout: &mut Layout, shape: usize, row: &[u8]) -> Result<(), InvalidRow> {
        let row = row.strip_suffix(b"\r").unwrap_or(row);
        let text = std::str::from_utf8(row).map_err(|error| {
            let reason = "this is not UTF-8: name the encoding, such as `encoding=windows-1252`";
            InvalidRow::new(error.valid_up_to(), reason)
        })?;

        let cells = cells::split(text, layout.separator, layout.roles.len());
        let cell_texts: Vec<&str> = cells.iter().map(|cell| &*cell.text).collect();
        let parsed = match layout.reading.row(self.line_number, &cell_texts) {
            Ok(Some(parsed)) => parsed,
            // The line has no data, as a comment or a blank line.
            Ok(None) => return Ok(()),
            Err(error) => return Err(InvalidRow::from_parser(error, layout, &cells)),
        };

        let value_count = self.set_values(layout, shape, &cells, &parsed.cells)?;
        self.commit(layout, shape, &cells, PendingRow { time: parsed.time_ns, value_count })?;
        self.footer.refuse_held_lines(&mut self.builder.report);
        Ok(())
    }

    /// Begins a row, sets its fields and collects its tags. `values` has one entry for each column.
    /// Returns how many fields have a value.
    fn set_values(
        &mut self,
        layout: &Layout,
        shape: usize,
        cells: &[RawCell<'_>],
        values: &[Cell],
    ) -> Result<usize, InvalidRow> {
        self.builder.begin_point();
        self.tag_key.clear();
        let mut row = self.builder.row(shape);
        let mut value_count = 0;
        for (column, value) in layout.reading.columns().iter().zip(values) {
            let text = cells.get(column.place()).map_or("", |cell| cell.text.trim());
            let field = match layout.roles[column.place()] {
                CellRole::Field { field, .. } => field,
                CellRole::Tag => {
                    self.tag_key.push(text.as_bytes());
                    continue;
                }
                CellRole::Skipped | CellRole::Time => continue,
            };

            let shape_field = layout.shape_fields[field];
            match value {
                Cell::Number(number) if !number.is_finite() => continue,
                Cell::Number(_) if let Some(decimal_column) = layout.decimal_columns[field] => {
                    let offset = cell_offset(cells, column.place());
                    if let Err(error) = set_decimal(row.rows, decimal_column, column, text, offset)
                    {
                        row.rows.cancel();
                        return Err(error);
                    }
                }
                Cell::Number(number) => row.set_number(shape_field, exact_literal(*number, text)),
                Cell::Flag(flag) => row.set(shape_field, Value::Boolean(*flag)),
                Cell::Text(text) if text.is_empty() => continue,
                Cell::Text(text) => row.set(shape_field, Value::Text(text)),
            }
            value_count += 1;
        }
        Ok(value_count)
    }

    /// Accepts a row whose values are set, or rolls them back.
    fn commit(
        &mut self,
        layout: &Layout,
        shape: usize,
        cells: &[RawCell<'_>],
        row: PendingRow,
    ) -> Result<(), InvalidRow> {
        let builder = &mut self.builder;
        let cache = builder.heads.cache.read();
        let committed = row.commit(builder, &cache, shape, &layout.tag_names, &self.tag_key);
        drop(cache);
        let Err(rejection) = committed else { return Ok(()) };

        builder.roll_back(shape);
        // Decimals were set without the builder's knowledge.
        builder.row(shape).rows.cancel();
        Err(match rejection {
            RowRejection::TooOld => {
                let (time_cell, _) = layout.reading.times();
                InvalidRow::new(cell_offset(cells, time_cell), TOO_OLD)
            }
            RowRejection::TooManySeries => {
                InvalidRow::new(0, SeriesRefusal::TooManySeries.to_string())
            }
            RowRejection::Tags => {
                InvalidRow::new(0, format!("at most {MAX_TAGS} different tags in a measurement"))
            }
        })
    }
}

/// Returns where a cell begins in its row, or 0 if the row lacks it.
fn cell_offset(cells: &[RawCell<'_>], place: usize) -> usize {
    cells.get(place).map_or(0, |cell| cell.offset)
}

/// Stores the number `text` with all its digits. `offset` is that of its cell, for errors.
fn set_decimal(
    rows: &mut Rows,
    decimal_column: usize,
    column: &Column,
    text: &str,
    offset: usize,
) -> Result<(), InvalidRow> {
    let invalid = |reason: String| InvalidRow {
        column_name: Some(column.name.clone()),
        ..InvalidRow::new(offset, reason)
    };
    let Some(decimal) = column.exact(text) else {
        return Err(invalid(format!("a decimal has at most {} digits", Decimal::MAX_DIGITS)));
    };
    rows.set_decimal(decimal_column, decimal).map_err(|error| invalid(error.to_string()))
}

/// Parses the text of a number again, since the float `parsed` may have rounded a large integer.
fn exact_literal(parsed: f64, text: &str) -> Literal {
    if let Ok(whole) = text.parse() {
        Literal::Whole(whole)
    } else if let Ok(negative @ ..0) = text.parse() {
        Literal::Negative(negative)
    } else {
        Literal::Float(parsed)
    }
}
