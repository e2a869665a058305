//! Converts rows of tables back to samples.
//!
//! A table is sorted by series, but a replay runs by time. So rows are read window by window: a
//! `window` has all rows of a time range in memory, and sorts them. This file chooses the ranges.
//! Their width adapts to the density of the rows: it doubles after a sparse window, and a window
//! that overflows is read again with a narrower range.

mod series;
mod window;

use std::ops::RangeInclusive;

use tidewire_store::{StoreError, StoreReader, TableName, TableView, Tables};
use tidewire_table::Layer;

pub(crate) use window::RowWindow;
use window::ScanState;

/// Blocks that span several windows are decoded for each, so small windows would be slow.
const MAX_WINDOW_ROWS: usize = 1 << 17;

/// After a window with fewer rows, the next one is twice as wide.
const SPARSE_WINDOW_ROWS: usize = MAX_WINDOW_ROWS / 4;

/// The first window is short, so that playing starts quickly.
const FIRST_WINDOW_NS: i64 = 1_000_000_000;

/// A table to read.
pub(crate) struct TableSource {
    /// The caller's number for the table, which comes back with each of its samples.
    pub index: usize,
    pub name: TableName,
}

/// Reads the rows of some tables in order of time.
pub(crate) struct RowWindows {
    tables: Tables,
    sources: Vec<TableSource>,
    /// The times that are still to be read, or `None` at the end.
    remaining: Option<RangeInclusive<i64>>,
    /// The width of the next window.
    width_ns: i64,
    scan: ScanState,
}

impl RowWindows {
    /// Prepares to read all rows in a range of times, or only those of some collection points.
    pub fn new(
        reader: &StoreReader,
        sources: Vec<TableSource>,
        points: Option<Vec<String>>,
        times: RangeInclusive<i64>,
    ) -> Self {
        let remaining = if times.is_empty() || sources.is_empty() { None } else { Some(times) };
        Self {
            tables: reader.tables(),
            sources,
            remaining,
            width_ns: FIRST_WINDOW_NS,
            scan: ScanState::new(points),
        }
    }

    /// Reads a window from `start` that has all rows of its range, and ends no later than `end`.
    fn read_complete(&mut self, start: i64, end: i64) -> RowWindow {
        let last = start.saturating_add(self.width_ns - 1).min(end);
        let mut window = RowWindow::new(start..=last, Some(MAX_WINDOW_ROWS));
        loop {
            window.read(&self.tables, &self.sources, &mut self.scan);
            if !window.has_overflowed() {
                return window;
            }

            // The next attempt takes the first quarter of the times that were seen.
            let (earliest, latest) = window.time_bounds();
            let quarter = i64::try_from(latest.abs_diff(earliest) / 4).unwrap_or(i64::MAX);
            // Rows of one timestamp cannot be divided, so their window has no limit.
            let max_rows = if quarter == 0 { None } else { Some(MAX_WINDOW_ROWS) };
            window = RowWindow::new(start..=earliest + quarter, max_rows);
            self.width_ns = quarter.max(1);
        }
    }
}

impl Iterator for RowWindows {
    type Item = RowWindow;

    fn next(&mut self) -> Option<RowWindow> {
        let (start, end) = self.remaining.take()?.into_inner();
        let window = self.read_complete(start, end);

        if window.len() < SPARSE_WINDOW_ROWS {
            self.width_ns = self.width_ns.saturating_mul(2);
        }
        if window.end() < end {
            self.remaining = Some(window.end() + 1..=end);
        }
        Some(window.finish(std::mem::take(&mut self.scan.damaged)))
    }
}

/// A view of what is intact of a table in a range of times. Every error goes to `on_damage`.
pub(crate) fn readable_view(
    tables: &Tables,
    name: &TableName,
    times: &RangeInclusive<i64>,
    on_damage: &mut dyn FnMut(StoreError),
) -> Option<TableView> {
    match tables.view_past_damage(name, times, on_damage) {
        Ok(view) => view,
        Err(error) => {
            on_damage(error);
            None
        }
    }
}

/// A table's first and last time, or `None` if it has no rows.
pub(crate) fn time_bounds(view: &TableView) -> Option<(i64, i64)> {
    view.layers()
        .iter()
        .flat_map(layer_bounds)
        .reduce(|(first, last), (min, max)| (first.min(min), last.max(max)))
}

/// The first and last time of a run in memory, or of each block of a part on disk.
fn layer_bounds(layer: &Layer) -> Vec<(i64, i64)> {
    match layer {
        Layer::Run(run) => run.times().into_iter().collect(),
        Layer::Part(part) => (0..part.blocks()).map(|block| part.block_times(block)).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidewire_idl::Sample;
    use tidewire_store::{Store, Value};
    use tidewire_types::line::RowRef;

    fn store(dir: &std::path::Path, rows: impl Iterator<Item = (String, i64)>) -> StoreReader {
        let store = Store::open(dir, Default::default()).unwrap();
        let mut batch = store.batch();
        let table = batch.rows(&TableName::new("t"));
        let column = table.column("v", tidewire_store::Kind::Integer);
        for (host, time) in rows {
            let series = table.series([("host", host.as_str())]);
            table.set(column, Value::Integer(time));
            table.end(series, time);
        }
        store.write(batch).unwrap();
        store.close().unwrap();
        StoreReader::open(dir).unwrap()
    }

    fn samples(reader: &StoreReader, times: RangeInclusive<i64>) -> (usize, Vec<Sample>) {
        let mut windows = 0;
        let mut all = Vec::new();
        let sources = vec![TableSource { index: 3, name: TableName::new("t") }];
        for window in RowWindows::new(reader, sources, None, times) {
            windows += 1;
            all.extend(window.into_items().map(|item| {
                let (source, sample) = item.unwrap();
                assert_eq!(source, 3);
                sample
            }));
        }
        (windows, all)
    }

    #[test]
    fn many_series_come_in_order_of_time_and_in_parts() {
        let dir = tempfile::tempdir().unwrap();
        let each = 2 * MAX_WINDOW_ROWS / 50;
        let rows = (0..50)
            .flat_map(|host| (0..each).map(move |i| (format!("h{host}"), i as i64 * 1_000 + host)));
        // Gaps of years before and after, up to both limits of the time range.
        let ends = [i64::MIN, 0, 40 << 55, i64::MAX].map(|time| ("end".to_owned(), time));
        let reader = store(dir.path(), rows.chain(ends));
        let (windows, all) = samples(&reader, i64::MIN..=i64::MAX);
        assert_eq!(all.len(), 50 * each + 4);
        assert!(all.is_sorted_by_key(|sample| sample.info.source_time));
        assert!((3..500).contains(&windows), "{windows}");
        let row = RowRef::decode(&all[5].payload).unwrap();
        assert_eq!((&*row.tags, row.key_hash()), ("host=h3", all[5].info.key));

        let (_, some) = samples(&reader, 1_000..=1_010);
        let times: Vec<i64> = some.iter().map(|sample| sample.info.source_time).collect();
        assert_eq!(times, (1_000..=1_010).collect::<Vec<_>>());
        assert!(samples(&reader, RangeInclusive::new(5, 4)).1.is_empty());
    }

    #[test]
    fn more_rows_of_one_time_than_a_window_has_come_together() {
        let dir = tempfile::tempdir().unwrap();
        let reader = store(dir.path(), (0..=MAX_WINDOW_ROWS).map(|host| (format!("h{host}"), 7)));
        assert_eq!(samples(&reader, 0..=100).1.len(), MAX_WINDOW_ROWS + 1);
    }
}
