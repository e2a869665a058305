//! Rows that each have few of many columns, as from devices that report only the signals that have
//! changed.
//!
//! A [`Run`] has a cell for each of its rows and columns, so one run of such rows would be almost
//! all NULLs, and its size would grow with the square of the values. They are therefore kept as
//! *slices*: short runs of consecutive rows, each with only the columns that it needs. Batches,
//! merges and the readers of blocks all cut them in the same way.

use std::collections::BTreeMap;
use std::ops::Range;

use super::{Run, Span, UnsortedRows, push_span, spans};
use crate::events::is_arrival_column;
use crate::pending::{PendingCells, ValuePosition};

/// Rows are sparse if one run of them would have more cells than this for each value. A row's time
/// counts as a value.
pub const MAX_CELLS_PER_VALUE: usize = 32;

/// Rows of up to so many columns are never sparse.
pub const MAX_DENSE_COLUMNS: usize = MAX_CELLS_PER_VALUE;

/// A slice ends at half the limit, so that rows are cut only if that saves at least half of their
/// memory.
const SLICE_CELLS_PER_VALUE: usize = MAX_CELLS_PER_VALUE / 2;

/// Whether so many rows, columns and values should be cut into slices.
pub fn is_sparse(rows: usize, columns: usize, values: usize) -> bool {
    rows * columns > MAX_CELLS_PER_VALUE * (values + rows)
}

/// Whether a run has about as many NULLs as a slice, or more.
pub fn is_slice(run: &Run) -> bool {
    let cells_per_value = SLICE_CELLS_PER_VALUE / 2;
    run.columns.len() > cells_per_value
        && run.len() * run.columns.len()
            > cells_per_value * (run.value_count(0..run.len()) + run.len())
}

/// Collects the values of runs, series after series, and none of their NULLs.
#[derive(Debug, Default)]
pub struct SparseRows {
    /// Unlike those of a run, these spans keep the order in which their series were added.
    spans: Vec<Span>,
    times: Vec<i64>,
    columns: BTreeMap<u32, PendingCells>,
}

impl SparseRows {
    pub fn len(&self) -> usize {
        self.times.len()
    }

    pub fn is_empty(&self) -> bool {
        self.times.is_empty()
    }

    pub fn spans(&self) -> &[Span] {
        &self.spans
    }

    pub fn times(&self) -> &[i64] {
        &self.times
    }

    pub fn columns(&self) -> &BTreeMap<u32, PendingCells> {
        &self.columns
    }

    /// Appends some rows of a run. Their series is the last one, or a new one.
    pub fn append(&mut self, series: u32, run: &Run, rows: Range<usize>) {
        if rows.is_empty() {
            return;
        }
        let start = self.len();
        self.times.extend_from_slice(&run.times[rows.clone()]);
        let end = self.len() as u32;
        push_span(&mut self.spans, Span { series, start: start as u32, end });

        for (number, cells) in &run.columns {
            if cells.value_count(rows.clone()) > 0 {
                let column =
                    self.columns.entry(*number).or_insert_with(|| PendingCells::new(cells.kind()));
                column.append(start, cells, rows.clone());
            }
        }
    }

    /// Sorts each series by time and merges rows as a batch does. `field_of_columns` has the field
    /// of each column.
    ///
    /// The series keep the order in which they were added, even within a run. A valid run has them
    /// by number, so the caller must apply [`Run::ordered`].
    pub fn into_merged(self, field_of_columns: &[u32]) -> impl Iterator<Item = Run> + use<> {
        let arrival_index =
            self.columns.keys().position(|number| is_arrival_column(*number, field_of_columns));

        // While the rows are sorted, the position of a series stands for its number.
        let positions = (0..).zip(&self.spans);
        let series = positions.flat_map(|(position, span)| span.rows().map(move |_| position));
        let rows = UnsortedRows {
            series: series.collect(),
            times: self.times,
            columns: self.columns.into_iter().collect(),
        };
        let spans = self.spans;
        rows.sorted(arrival_index, || field_of_columns.to_vec()).map(move |mut run| {
            for span in &mut run.spans {
                span.series = spans[span.series as usize].series;
            }
            run
        })
    }
}

/// The row that a value goes into, and where the value is now. Values sort by that row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PlacedValue {
    pub row: u32,
    /// The index of the value's column in [`Slices::columns`].
    pub column: u32,
    /// The index of the value among the stored cells of that column.
    pub cell: u32,
}

/// Cuts sorted rows into runs, one at a time.
pub struct Slices {
    /// The series of each row.
    series: Vec<u32>,
    times: Vec<i64>,
    columns: Vec<(u32, PendingCells)>,
    /// The values that no slice has taken yet ascend by row.
    values: Vec<PlacedValue>,
    /// The first row of the next slice.
    next_row: usize,
    /// The index in `values` of the next slice's first value.
    next_value: usize,
    /// For each column, whether the slice that is being measured has it.
    is_used: Vec<bool>,
}

impl Slices {
    /// Prepares to cut rows with these `values`. If several are for one row and column, the one
    /// with the highest cell wins.
    pub fn new(
        series: Vec<u32>,
        times: Vec<i64>,
        columns: Vec<(u32, PendingCells)>,
        mut values: Vec<PlacedValue>,
    ) -> Self {
        values.sort_unstable();
        let is_used = vec![false; columns.len()];
        Self { series, times, columns, values, next_row: 0, next_value: 0, is_used }
    }

    /// Prepares to cut columns whose values are in the right rows already.
    pub fn in_order(series: Vec<u32>, times: Vec<i64>, columns: Vec<(u32, PendingCells)>) -> Self {
        let mut values = Vec::new();
        for (column, (_, cells)) in (0..).zip(&columns) {
            for ValuePosition { row, cell } in cells.positions() {
                values.push(PlacedValue { row: row as u32, column, cell: cell as u32 });
            }
        }
        Self::new(series, times, columns, values)
    }

    /// Advances past the next slice: as many rows as are dense enough together.
    fn advance(&mut self) {
        let first_row = self.next_row;
        let first_value = self.next_value;
        let mut column_count = 0;
        while self.next_row < self.times.len() {
            let rest = &self.values[self.next_value..];
            let count = rest.iter().take_while(|value| value.row as usize == self.next_row).count();
            let row_values = &rest[..count];
            let columns =
                row_values.chunk_by(|a, b| a.column == b.column).map(|same| same[0].column);
            let new_columns = columns.filter(|column| !self.is_used[*column as usize]).count();

            let row_count = self.next_row + 1 - first_row;
            let value_count = self.next_value + count - first_value;
            // One row alone is always dense enough.
            let cell_count = row_count * (column_count + new_columns);
            if cell_count > SLICE_CELLS_PER_VALUE * (value_count + row_count) {
                break;
            }

            for value in row_values {
                self.is_used[value.column as usize] = true;
            }
            column_count += new_columns;
            self.next_row += 1;
            self.next_value += count;
        }
    }
}

impl Iterator for Slices {
    type Item = Run;

    fn next(&mut self) -> Option<Run> {
        let first_row = self.next_row;
        let first_value = self.next_value;
        self.advance();
        let rows = first_row..self.next_row;
        if rows.is_empty() {
            return None;
        }

        // Within a column the highest cell comes last, and so replaces others of its row.
        let values = &mut self.values[first_value..self.next_value];
        values.sort_unstable_by_key(|value| (value.column, value.cell));
        let mut columns = Vec::new();
        let mut cell_of_row = vec![None; rows.len()];
        for column_values in values.chunk_by(|a, b| a.column == b.column) {
            let index = column_values[0].column as usize;
            // The next slice begins without columns.
            self.is_used[index] = false;
            cell_of_row.fill(None);
            for value in column_values {
                cell_of_row[value.row as usize - first_row] = Some(value.cell);
            }
            let (number, cells) = &self.columns[index];
            columns.push((*number, cells.stored().pick(&cell_of_row)));
        }
        let spans = spans(self.series[rows.clone()].iter().copied());
        Some(Run { spans, times: self.times[rows].to_vec(), columns })
    }
}
