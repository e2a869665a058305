//! Sorts the rows of a batch.

use hashbrown::HashMap;

use super::{Run, Span};
use crate::cells::Cells;
use crate::events::arrival;
use crate::pending::PendingColumn;
use crate::schema::shared_fields;

impl Run {
    /// Sorts rows by series and time. Of rows that share both, the later value of each field
    /// counts; `fields` has the field of each column.
    pub(crate) fn sorted(
        series: &[u32],
        times: Vec<i64>,
        columns: Vec<PendingColumn>,
        fields: impl FnOnce() -> Vec<u32>,
    ) -> Self {
        Self::sorted_by(series, times, columns, fields, |_| ())
    }

    /// The same for an event table: only rows that also share their arrival number are merged.
    pub(crate) fn sorted_events(
        series: &[u32],
        times: Vec<i64>,
        mut columns: Vec<PendingColumn>,
        fields: impl FnOnce() -> Vec<u32>,
    ) -> Self {
        let arrivals = columns.iter_mut().find(|pending| pending.column.is_arrival());
        let mut numbers = arrivals.map(|pending| pending.dense().clone());
        if let Some(numbers) = &mut numbers {
            numbers.fill_to(times.len());
        }
        Self::sorted_by(series, times, columns, fields, |row| arrival(numbers.as_ref(), row))
    }

    fn sorted_by<T: Ord>(
        series: &[u32],
        times: Vec<i64>,
        columns: Vec<PendingColumn>,
        fields: impl FnOnce() -> Vec<u32>,
        tie_breaker: impl Fn(usize) -> T,
    ) -> Self {
        let row_count = times.len();
        let key = |row: u32| (series[row as usize], times[row as usize], tie_breaker(row as usize));
        if (1..row_count as u32).all(|row| key(row - 1) < key(row)) {
            let columns =
                columns.into_iter().map(|column| (column.number, column.into_dense(row_count)));
            return Self {
                spans: spans(series.iter().copied()),
                times,
                columns: columns.collect(),
            };
        }
        // Most often the rows of each series are in order already.
        let mut order = by_series(series);
        if !order.is_sorted_by(|a, b| key(*a) <= key(*b)) {
            order.sort_unstable_by_key(|row| (key(*row), *row));
        }
        let has_ties = order.windows(2).any(|pair| key(pair[0]) == key(pair[1]));
        let columns = if has_ties {
            let merge = RowMerge::new(row_count, order.chunk_by(|a, b| key(*a) == key(*b)));
            order.dedup_by_key(|row| key(*row));
            merge.apply(columns, &fields())
        } else {
            let columns = columns.into_iter();
            columns
                .map(|column| (column.number, column.into_dense(row_count).gather(&order)))
                .collect()
        };
        Self {
            spans: spans(order.iter().map(|row| series[*row as usize])),
            times: order.iter().map(|row| times[*row as usize]).collect(),
            columns,
        }
    }
}

/// Merges the rows of a batch that have the same key. It visits each value once, and none of the gaps.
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

    fn apply(&self, columns: Vec<PendingColumn>, fields: &[u32]) -> Vec<(u32, Cells)> {
        let newest_rows = self.newest_rows_of_shared_fields(&columns, fields);
        let mut merged = Vec::with_capacity(columns.len());
        let mut cell_of_target = vec![None; self.target_count];
        for column in columns {
            let newest =
                fields.get(column.number as usize).and_then(|field| newest_rows.get(field));
            cell_of_target.fill(None);
            for entry in column.entries() {
                let target = self.targets[entry.row];
                // A newer value of the field in another column replaces this one.
                if newest.is_none_or(|newest| newest[target] == entry.row) {
                    cell_of_target[target] = Some(entry.cell as u32);
                }
            }
            merged.push((column.number, column.into_picked(&cell_of_target)));
        }
        merged
    }

    /// For each field with several columns, the last row of the batch that gives a value to each row of the run.
    fn newest_rows_of_shared_fields(
        &self,
        columns: &[PendingColumn],
        fields: &[u32],
    ) -> HashMap<u32, Vec<usize>> {
        let mut by_field = HashMap::new();
        for indices in shared_fields(columns.iter().map(|column| column.number), fields) {
            let mut newest = vec![0; self.target_count];
            for entry in indices.iter().flat_map(|index| columns[*index].entries()) {
                let target = self.targets[entry.row];
                newest[target] = newest[target].max(entry.row);
            }
            by_field.insert(fields[columns[indices[0]].number as usize], newest);
        }
        by_field
    }
}

/// The spans of sorted rows, given the series of each.
fn spans(series_of_rows: impl Iterator<Item = u32>) -> Vec<Span> {
    let mut spans: Vec<Span> = Vec::new();
    for (row, series) in (0..).zip(series_of_rows) {
        match spans.last_mut() {
            Some(span) if span.series == series => span.end = row + 1,
            _ => spans.push(Span { series, start: row, end: row + 1 }),
        }
    }
    spans
}

/// The row indices, stably sorted by series.
fn by_series(series: &[u32]) -> Vec<u32> {
    let least = series.iter().copied().min().unwrap_or(0);
    let range = series.iter().copied().max().unwrap_or(0) - least;
    let rows = 0..series.len() as u32;
    if range as usize > 4 * series.len() {
        let keys = rows.zip(series).map(|(row, series)| u64::from(*series) << 32 | u64::from(row));
        let mut keys: Vec<u64> = keys.collect();
        keys.sort_unstable();
        return keys.into_iter().map(|key| key as u32).collect();
    }
    // The series numbers are dense, so a counting sort is enough.
    let mut next = vec![0; range as usize + 2];
    series.iter().for_each(|series| next[(series - least) as usize + 1] += 1);
    let mut before = 0;
    for place in &mut next {
        before += *place;
        *place = before;
    }
    let mut order = vec![0; series.len()];
    for (row, series) in rows.zip(series) {
        let place: &mut u32 = &mut next[(series - least) as usize];
        order[*place as usize] = row;
        *place += 1;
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
