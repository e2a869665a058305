//! Converts rows of tables back to samples.
//!
//! A table is sorted by series, but a replay runs by time. So rows are read window by window: a `window` has all rows
//! of a time range, sorted by time. Its length adapts to the density of the rows.

mod window;

use std::ops::RangeInclusive;

use tidewire_store::{StoreError, StoreReader, TableName, TableView, Tables};
use tidewire_table::{Layer, TableError};

use window::ScanState;
pub(crate) use window::Window;

/// Blocks that span several windows are decoded for each, so small windows would be slow.
const MAX_WINDOW_ROWS: usize = 1 << 17;

/// Short, so that playing starts quickly.
const FIRST_WINDOW_NS: i64 = 1_000_000_000;

/// Reads the rows of some tables, each with its track, in order of time.
pub(crate) struct Windows {
    tables: Tables,
    tracks: Vec<(usize, TableName)>,
    /// What is still to be read.
    left: Option<RangeInclusive<i64>>,
    width: i64,
    notes: ScanState,
}

impl Windows {
    /// All rows between two times, or those of some collection points.
    pub fn new(
        reader: &StoreReader,
        tracks: Vec<(usize, TableName)>,
        points: Option<Vec<String>>,
        times: RangeInclusive<i64>,
    ) -> Self {
        let left = Some(times).filter(|times| !times.is_empty() && !tracks.is_empty());
        let notes = ScanState::new(points);
        Self { tables: reader.tables(), tracks, left, width: FIRST_WINDOW_NS, notes }
    }

    fn read(&mut self, left: RangeInclusive<i64>) -> Window {
        let (start, end) = left.into_inner();
        let (mut last, mut most) = (start.saturating_add(self.width - 1).min(end), MAX_WINDOW_ROWS);
        loop {
            let mut window = Window::new(start..=last, most);
            for (track, name) in &self.tracks {
                if !window.add(&self.tables, *track, name, &mut self.notes) {
                    break;
                }
            }
            if window.is_full() {
                // Retry with about a quarter of what was read. Rows of one timestamp cannot be divided.
                let (min, max) = window.bounds();
                let part = i64::try_from(max.abs_diff(min) / 4).unwrap_or(i64::MAX);
                (last, most) = (min + part, if part == 0 { usize::MAX } else { MAX_WINDOW_ROWS });
                self.width = part.max(1);
                continue;
            }
            if window.len() < MAX_WINDOW_ROWS / 4 {
                self.width = self.width.saturating_mul(2);
            }
            self.left = (last < end).then(|| last + 1..=end);
            return window.sorted(std::mem::take(&mut self.notes.damaged));
        }
    }
}

impl Iterator for Windows {
    type Item = Window;

    fn next(&mut self) -> Option<Window> {
        let left = self.left.take()?;
        Some(self.read(left))
    }
}

/// A table's first and last time; `None` if it has no rows.
pub(crate) fn bounds(view: &TableView) -> Option<(i64, i64)> {
    let bounds = |layer: &Layer| -> Vec<(i64, i64)> {
        match layer {
            Layer::Run(run) => run.times().into_iter().collect(),
            Layer::Part(part) => (0..part.blocks()).map(|block| part.block_times(block)).collect(),
        }
    };
    let all = view.layers().iter().flat_map(bounds);
    all.reduce(|(first, last), (min, max)| (first.min(min), last.max(max)))
}

fn failed(error: TableError) -> StoreError {
    match error {
        TableError::Io { path, source } => StoreError::Io { path, doing: "read", source },
        TableError::Damaged { path, offset, what } => {
            StoreError::Damaged { file: path, offset, what }
        }
        other => StoreError::Option { option: "tables", what: other.to_string() },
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
        let (mut windows, mut all) = (0, Vec::new());
        let tracks = vec![(3, TableName::new("t"))];
        for window in Windows::new(reader, tracks, None, times) {
            windows += 1;
            all.extend(window.into_items().map(|item| {
                let (track, sample) = item.unwrap();
                assert_eq!(track, 3);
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
