//! Sorts the rows of a batch into runs, and merges those that have the same key.
//!
//! The *key* of a row is its series and time, and in an event table also its arrival number. The
//! result is one run, unless the rows are *sparse*: they each have so few of many columns that one
//! run would be mostly NULLs. Such rows are cut into short runs, called *slices*.
//!
//! A field that was written with several kinds of values has a column for each. `field_of_columns`
//! gives the field of each column number.

use hashbrown::HashMap;

use super::sparse::{MAX_DENSE_COLUMNS, PlacedValue, Slices, is_sparse};
use super::{Run, spans};
use crate::cells::Cells;
use crate::events::arrival;
use crate::pending::PendingCells;
use crate::schema::shared_fields;

/// A counting sort needs a counter for each series number from the lowest to the highest. With more
/// than this for each row, the rows are sorted by comparison.
const MAX_COUNTERS_PER_ROW: usize = 4;

/// One run, or the slices of sparse rows.
pub(crate) type SortedRuns = Box<dyn Iterator<Item = Run>>;

/// Rows in order of arrival.
pub(crate) struct UnsortedRows {
    pub series: Vec<u32>,
    pub times: Vec<i64>,
    /// Columns by number, ascending.
    pub columns: Vec<(u32, PendingCells)>,
}

impl UnsortedRows {
    /// Sorts the rows. Where several have one key, the latest value of each field wins.
    ///
    /// For an event table, `arrival_index` is the index of the arrival numbers in `columns`.
    pub fn sorted(
        mut self,
        arrival_index: Option<usize>,
        field_of_columns: impl FnOnce() -> Vec<u32>,
    ) -> SortedRuns {
        let Some(index) = arrival_index else { return self.sorted_by(field_of_columns, |_| ()) };
        let (_, arrivals) = &mut self.columns[index];
        let mut numbers = arrivals.make_dense().clone();
        numbers.fill_to(self.times.len());
        self.sorted_by(field_of_columns, |row| arrival(Some(&numbers), row))
    }

    /// Whether its values would be sparse in so many rows.
    fn is_sparse_in(&self, rows: usize) -> bool {
        // Each column has a value, so a few rows are as dense as a few columns are.
        if self.columns.len().min(rows) <= MAX_DENSE_COLUMNS {
            return false;
        }
        let values = self.columns.iter().map(|(_, cells)| cells.value_count()).sum();
        is_sparse(rows, self.columns.len(), values)
    }

    /// Sorts by series, time and `tie_breaker`, with as little work as the rows allow.
    fn sorted_by<T: Ord>(
        self,
        field_of_columns: impl FnOnce() -> Vec<u32>,
        tie_breaker: impl Fn(usize) -> T,
    ) -> SortedRuns {
        let row_count = self.times.len();
        let series = &self.series[..];
        let times = &self.times[..];
        let key = |row: u32| (series[row as usize], times[row as usize], tie_breaker(row as usize));
        if (1..row_count as u32).all(|row| key(row - 1) < key(row)) {
            return self.into_runs_as_they_are();
        }

        // Most often the rows of each series are in order already.
        let mut order = by_series(series);
        if !order.is_sorted_by(|a, b| key(*a) <= key(*b)) {
            order.sort_unstable_by_key(|row| (key(*row), *row));
        }
        let has_ties = order.windows(2).any(|pair| key(pair[0]) == key(pair[1]));
        if !has_ties && !self.is_sparse_in(row_count) {
            return Box::new(std::iter::once(self.into_reordered(&order)));
        }

        let merge = RowMerge::new(row_count, order.chunk_by(|a, b| key(*a) == key(*b)));
        // The first row of each key supplies the series and the time of the merged row.
        order.dedup_by_key(|row| key(*row));
        let series = order.iter().map(|row| series[*row as usize]);
        let times = order.iter().map(|row| times[*row as usize]).collect();
        if self.is_sparse_in(order.len()) {
            let values = merge.place(&self.columns, &field_of_columns());
            return Box::new(Slices::new(series.collect(), times, self.columns, values));
        }
        let columns = merge.apply(self.columns, &field_of_columns());
        Box::new(std::iter::once(Run { spans: spans(series), times, columns }))
    }

    /// Makes runs of rows whose keys already ascend strictly.
    fn into_runs_as_they_are(self) -> SortedRuns {
        let row_count = self.times.len();
        if self.is_sparse_in(row_count) {
            return Box::new(Slices::in_order(self.series, self.times, self.columns));
        }
        let columns = self.columns.into_iter();
        let columns = columns.map(|(number, cells)| (number, cells.into_dense(row_count)));
        let spans = spans(self.series.into_iter());
        Box::new(std::iter::once(Run { spans, times: self.times, columns: columns.collect() }))
    }

    /// Makes a run of rows with distinct keys. `order` has their indices, sorted by key.
    fn into_reordered(self, order: &[u32]) -> Run {
        let columns = self.columns.into_iter();
        let columns =
            columns.map(|(number, cells)| (number, cells.into_dense(order.len()).gather(order)));
        Run {
            spans: spans(order.iter().map(|row| self.series[*row as usize])),
            times: order.iter().map(|row| self.times[*row as usize]).collect(),
            columns: columns.collect(),
        }
    }
}

/// Merges the rows of a batch that have the same key. It visits each value once, and none of the
/// gaps.
struct RowMerge {
    /// For each row of the batch, the row of the run that it goes into.
    targets: Vec<usize>,
    target_count: usize,
}

impl RowMerge {
    /// Each group becomes one row of the run.
    fn new<'a>(row_count: usize, groups: impl Iterator<Item = &'a [u32]>) -> Self {
        let mut targets = vec![0; row_count];
        let mut target_count = 0;
        for group in groups {
            for row in group {
                targets[*row as usize] = target_count;
            }
            target_count += 1;
        }
        Self { targets, target_count }
    }

    /// Builds the merged columns, with a cell for each target row.
    fn apply(
        &self,
        columns: Vec<(u32, PendingCells)>,
        field_of_columns: &[u32],
    ) -> Vec<(u32, Cells)> {
        let shared = SharedFields::new(self, &columns, field_of_columns);
        let mut merged = Vec::with_capacity(columns.len());
        let mut cell_of_target = vec![None; self.target_count];
        let mut is_in_place = false;
        let mut is_like_previous = false;
        let mut columns = columns.into_iter();
        while let Some((number, cells)) = columns.next() {
            if !is_like_previous {
                cell_of_target.fill(None);
                self.for_each_value(number, &cells, &shared, |target, cell| {
                    // The values come oldest first, so the newest one stays.
                    cell_of_target[target] = Some(cell as u32);
                });
                is_in_place = cells.are_all_cells(&cell_of_target);
            }

            // Where a field has several columns, the rows of one do not tell which values it keeps.
            is_like_previous = shared.newest_rows.is_empty()
                && columns.as_slice().first().is_some_and(|(_, next)| next.has_same_rows(&cells));

            let cells = if is_in_place {
                cells.into_stored()
            } else {
                cells.stored().pick(&cell_of_target)
            };
            merged.push((number, cells));
        }
        merged
    }

    /// Where the values go, without filling the gaps between them. A value comes after those that
    /// it replaces.
    fn place(&self, columns: &[(u32, PendingCells)], field_of_columns: &[u32]) -> Vec<PlacedValue> {
        let shared = SharedFields::new(self, columns, field_of_columns);
        let mut values = Vec::new();
        for (column, (number, cells)) in (0..).zip(columns) {
            self.for_each_value(*number, cells, &shared, |target, cell| {
                values.push(PlacedValue { row: target as u32, column, cell: cell as u32 });
            });
        }
        values
    }

    /// Passes the target row and the cell of each value, oldest first, unless another column has a
    /// newer value of its field.
    #[inline]
    fn for_each_value(
        &self,
        number: u32,
        cells: &PendingCells,
        shared: &SharedFields<'_>,
        mut visit: impl FnMut(usize, usize),
    ) {
        let newest_rows = shared.newest_rows_of(number);
        for position in cells.positions() {
            let target = self.targets[position.row];
            if newest_rows.is_none_or(|newest| newest[&target] == position.row) {
                visit(target, position.cell);
            }
        }
    }
}

/// The fields that have several columns, such as one of integers and one of floats.
struct SharedFields<'a> {
    /// The field of each column.
    field_of_columns: &'a [u32],
    /// For each such field and each target row in which it has a value, the last row of the batch
    /// that gives it one.
    newest_rows: HashMap<u32, HashMap<usize, usize>>,
}

impl<'a> SharedFields<'a> {
    fn new(merge: &RowMerge, columns: &[(u32, PendingCells)], field_of_columns: &'a [u32]) -> Self {
        let mut newest_rows = HashMap::new();
        for indices in shared_fields(columns.iter().map(|(number, _)| *number), field_of_columns) {
            let mut newest = HashMap::new();
            for position in indices.iter().flat_map(|index| columns[*index].1.positions()) {
                let row = newest.entry(merge.targets[position.row]).or_insert(0);
                *row = position.row.max(*row);
            }
            let (first_column, _) = columns[indices[0]];
            newest_rows.insert(field_of_columns[first_column as usize], newest);
        }
        Self { field_of_columns, newest_rows }
    }

    fn newest_rows_of(&self, column: u32) -> Option<&HashMap<usize, usize>> {
        self.newest_rows.get(self.field_of_columns.get(column as usize)?)
    }
}

/// The row indices, stably sorted by series.
fn by_series(series: &[u32]) -> Vec<u32> {
    let lowest = series.iter().copied().min().unwrap_or(0);
    let highest = series.iter().copied().max().unwrap_or(0);
    let range = (highest - lowest) as usize;
    if range > MAX_COUNTERS_PER_ROW * series.len() {
        comparison_sort(series)
    } else {
        counting_sort(series, lowest, range)
    }
}

fn comparison_sort(series: &[u32]) -> Vec<u32> {
    // One integer has the series in its high half and the row in its low half.
    let rows = 0..series.len() as u32;
    let mut keys: Vec<u64> =
        rows.zip(series).map(|(row, series)| (u64::from(*series) << 32) | u64::from(row)).collect();
    keys.sort_unstable();
    keys.into_iter().map(|key| key as u32).collect()
}

/// Sorts rows whose series numbers are all within `lowest..=lowest + range`.
fn counting_sort(series: &[u32], lowest: u32, range: usize) -> Vec<u32> {
    // Each series is counted one slot later, so that the running sums say where it starts.
    let mut next_positions = vec![0u32; range + 2];
    for number in series {
        next_positions[(number - lowest) as usize + 1] += 1;
    }
    let mut sum = 0;
    for position in &mut next_positions {
        sum += *position;
        *position = sum;
    }

    let mut order = vec![0; series.len()];
    for (row, number) in (0..series.len() as u32).zip(series) {
        let position = &mut next_positions[(number - lowest) as usize];
        order[*position as usize] = row;
        *position += 1;
    }
    order
}

#[cfg(test)]
mod tests {
    use super::by_series;

    #[test]
    fn rows_of_a_series_stay_as_they_came() {
        for most in [1, 3, 50, 1_000_000, u32::MAX] {
            let series: Vec<u32> =
                (0..500u32).map(|i| i.wrapping_mul(2_654_435_761) % most).collect();
            let mut sorted: Vec<u32> = (0..500).collect();
            sorted.sort_by_key(|row| series[*row as usize]);
            assert_eq!(by_series(&series), sorted, "{most}");
        }
        assert!(by_series(&[]).is_empty());
    }
}
