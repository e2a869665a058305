//! Recomputes some windows of one rollup, and writes those that differ from the stored ones.
//!
//! It goes series by series. A window is normally computed from its raw rows alone. If some of
//! those may have expired, the stored window is kept, and only *late* rows are added to it: those
//! at times that it does not have yet.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::{ControlFlow, Range, RangeInclusive};

use tidewire_influxql::{Chunk, Scan, SourceError, Table, Value};
use tidewire_store::rollups::Ranges;
use tidewire_store::{Batch, TableName};

use super::reader::tagged;
use super::window::{QualityFields, RollupRow, WindowAggregates, columns, is_same, window_at};
use crate::source::Catalog;

/// The inputs, all from one snapshot.
pub(super) struct RollupDiff<'a> {
    /// The raw rows.
    pub(super) rows: &'a dyn Table,
    pub(super) catalog: &'a Catalog,
    /// The rollup's table.
    pub(super) target: &'a TableName,
    /// The length of a window in ns.
    pub(super) every: i64,
    pub(super) times: Range<i64>,
    /// Windows whose rows may have expired: late rows are added to them, and nothing is removed.
    pub(super) expired: Ranges,
    /// A window is stored in parts that begin at these times, since its rows have other owners from
    /// there on.
    pub(super) cuts: &'a BTreeSet<i64>,
}

#[derive(Default)]
pub(super) struct DiffResult {
    /// The number of raw rows in each window, by its start.
    pub(super) counts: BTreeMap<i64, u64>,
    /// The windows that cannot stand for their rows, for example because of a NaN.
    pub(super) inexact: Vec<Range<i64>>,
    pub(super) stale: Vec<StaleWindow>,
}

/// A stored window with values that its rows no longer have. Overwriting does not clear these.
pub(super) struct StaleWindow {
    pub(super) start: i64,
    /// The name and value of each tag of its series.
    pub(super) tags: Vec<(String, String)>,
}

/// The numbers of one series among the raw rows and in the rollup. Either may lack it.
#[derive(Default)]
struct SeriesPair {
    raw: Option<usize>,
    stored: Option<usize>,
}

/// Maps the fields of the rollup's table to the columns of a [`RollupRow`].
#[derive(Default)]
struct StoredFields {
    fields: Vec<usize>,
    /// The column of each of `fields`.
    columns: Vec<usize>,
    row_width: usize,
}

impl StoredFields {
    fn new(rollup: &dyn Table, column_names: &[String]) -> Self {
        let by_name: HashMap<&str, usize> =
            column_names.iter().map(String::as_str).zip(0..).collect();
        let numbered = rollup.fields().iter().enumerate();
        let (fields, columns) = numbered
            .filter_map(|(index, field)| Some((index, *by_name.get(&*field.name)?)))
            .unzip();
        Self { fields, columns, row_width: column_names.len() }
    }
}

/// Receives the batch after each series. Returns `false` to abort.
pub(super) type Flush<'a> = dyn FnMut(&mut Batch) -> Result<bool, SourceError> + 'a;

impl RollupDiff<'_> {
    /// Adds the windows that have changed to `batch`. Returns `None` if `flush` has aborted.
    pub(super) fn build(
        &self,
        batch: &mut Batch,
        flush: &mut Flush<'_>,
    ) -> Result<Option<DiffResult>, SourceError> {
        let rollup = self.catalog.rollup(self.target).series(0)?;
        let rollup = rollup.as_deref().map(|table| table as &dyn Table);
        let tag_names = self.tag_names(rollup);
        let series = self.pair_series(rollup, &tag_names)?;
        let columns = columns(self.rows.fields());
        let stored_fields =
            rollup.map(|rollup| StoredFields::new(rollup, &columns)).unwrap_or_default();
        let qualities = QualityFields::of_each(self.rows.fields());

        let mut result = DiffResult::default();
        for (tag_values, pair) in series {
            let old = match rollup.zip(pair.stored) {
                Some((rollup, series)) => self.read_stored(rollup, series, &stored_fields)?,
                None => BTreeMap::new(),
            };
            let new = match pair.raw {
                Some(series) => self.compute(series, &old, &qualities, &mut result)?,
                None => Vec::new(),
            };

            // The readers skip damaged data, but a window must not be built from what is left.
            self.catalog.diagnostics.check()?;
            if let Some(damage) = self.catalog.diagnostics.damaged().pop() {
                return Err(damage.into());
            }

            let tags = tag_names
                .iter()
                .zip(&tag_values)
                .map(|(name, value)| (name.as_str(), value.as_str()))
                .filter(|(_, value)| !value.is_empty());
            for start in self.write_changes(old, new, tags.clone(), &columns, batch) {
                let tags = tags.clone().map(|(name, value)| (name.to_owned(), value.to_owned()));
                result.stale.push(StaleWindow { start, tags: tags.collect() });
            }
            if !flush(batch)? {
                return Ok(None);
            }
        }
        Ok(Some(result))
    }

    /// The tags of the raw rows, followed by those that only the rollup has.
    fn tag_names(&self, rollup: Option<&dyn Table>) -> Vec<String> {
        let raw = self.rows.tags();
        let stored = rollup.map(Table::tags).unwrap_or_default();
        raw.iter().chain(stored.iter().filter(|tag| !raw.contains(tag))).cloned().collect()
    }

    /// Prepares both tables for reading, and matches their series by the values of their tags.
    fn pair_series(
        &self,
        rollup: Option<&dyn Table>,
        tag_names: &[String],
    ) -> Result<BTreeMap<Vec<String>, SeriesPair>, SourceError> {
        let mut pairs: BTreeMap<_, SeriesPair> = BTreeMap::new();
        self.rows.prepare(&self.inclusive_times())?;
        for (tags, number) in tagged(self.rows, self.rows.alive(), tag_names) {
            pairs.entry(tags).or_default().raw = Some(number);
        }
        if let Some(rollup) = rollup {
            rollup.prepare(&self.inclusive_times())?;
            for (tags, number) in tagged(rollup, rollup.alive(), tag_names) {
                pairs.entry(tags).or_default().stored = Some(number);
            }
        }
        Ok(pairs)
    }

    /// Adds the windows of a series that differ to `batch`. Returns the starts of the stale ones.
    fn write_changes<'t>(
        &self,
        mut old: BTreeMap<i64, RollupRow>,
        new: Vec<(i64, RollupRow)>,
        tags: impl Iterator<Item = (&'t str, &'t str)> + Clone,
        columns: &[String],
        batch: &mut Batch,
    ) -> Vec<i64> {
        let mut stale = Vec::new();
        for (start, new_row) in new {
            let old_row = old.remove(&start).unwrap_or_default();
            let cells = || old_row.iter().zip(&new_row);
            if cells().any(|(old, new)| new.is_null() && !old.is_null()) {
                stale.push(start);
            }
            if old_row.is_empty() || cells().any(|(old, new)| !new.is_null() && !is_same(old, new))
            {
                let rows = batch.rows(self.target);
                let series = rows.series(tags.clone());
                for (name, value) in columns.iter().zip(&new_row) {
                    set_cell(rows, name, value);
                }
                rows.end(series, start);
            }
        }

        // The other stored windows have no rows any more. That is expected where rows have expired.
        stale.extend(old.into_keys());
        stale.retain(|start| !self.is_expired(*start));
        stale
    }

    fn inclusive_times(&self) -> RangeInclusive<i64> {
        self.times.start..=self.times.end - 1
    }

    fn is_expired(&self, time: i64) -> bool {
        self.expired.overlaps(&window_at(time, self.every))
    }

    /// The times of the raw rows that share a row of the rollup with this one: a window, or a part
    /// of it. Stored parts stay apart when draining a replica group brings them together, since
    /// their raw rows may have expired.
    fn part_at(&self, time: i64, stored: &BTreeMap<i64, RollupRow>) -> Range<i64> {
        let mut part = window_at(time, self.every);
        let stored_starts = stored.range(part.clone()).map(|(start, _)| start);
        for &cut in self.cuts.range(part.clone()).chain(stored_starts) {
            if cut <= time {
                part.start = part.start.max(cut);
            } else {
                part.end = part.end.min(cut);
            }
        }
        part
    }

    fn scan<'s>(&self, series: &'s [usize], fields: &'s [usize]) -> Scan<'s> {
        let times = self.inclusive_times();
        Scan { series, fields, times, newest_first: false, enough: None, sketches: false }
    }

    /// The stored windows of a series, by their start.
    fn read_stored(
        &self,
        rollup: &dyn Table,
        series: usize,
        stored: &StoredFields,
    ) -> Result<BTreeMap<i64, RollupRow>, SourceError> {
        let mut windows = BTreeMap::new();
        rollup.scan(&self.scan(&[series], &stored.fields), &mut |_, chunk| {
            for (index, start) in chunk.times.iter().enumerate() {
                let row =
                    windows.entry(*start).or_insert_with(|| vec![Value::Null; stored.row_width]);
                for (column, cells) in stored.columns.iter().zip(chunk.columns) {
                    row[*column] = cells.get(index);
                }
            }
            ControlFlow::Continue(())
        })?;
        Ok(windows)
    }

    /// The windows of a series as computed from its raw rows.
    fn compute(
        &self,
        series: usize,
        old: &BTreeMap<i64, RollupRow>,
        qualities: &[QualityFields],
        result: &mut DiffResult,
    ) -> Result<Vec<(i64, RollupRow)>, SourceError> {
        let fields: Vec<usize> = (0..self.rows.fields().len()).collect();
        let mut windows = Vec::new();
        let mut open: Option<OpenWindow> = None;
        let mut part = 0..0;
        self.rows.scan(&self.scan(&[series], &fields), &mut |_, chunk| {
            let mut from = 0;
            while let Some(time) = chunk.times.get(from) {
                if !part.contains(time) {
                    part = self.part_at(*time, old);
                }
                let start = part.start;
                if let Some(ended) = open.take_if(|window| window.start != start) {
                    windows.push(self.close_window(ended, result));
                }

                let window = open.get_or_insert_with(|| self.open_window(start, old));
                let in_part = chunk.times[from..].partition_point(|time| *time < part.end).max(1);
                from += window.push(chunk, from..from + in_part, qualities);
            }
            ControlFlow::Continue(())
        })?;
        if let Some(last) = open {
            windows.push(self.close_window(last, result));
        }
        Ok(windows)
    }

    fn open_window(&self, start: i64, old: &BTreeMap<i64, RollupRow>) -> OpenWindow {
        let fields = self.rows.fields().len();
        let stored = if self.is_expired(start) { old.get(&start) } else { None };
        OpenWindow {
            start,
            kept: stored.map(|row| WindowAggregates::from_row(start, self.every, row)),
            known: WindowAggregates::new(if stored.is_some() { fields } else { 0 }, self.every),
            late: WindowAggregates::new(fields, self.every),
        }
    }

    fn close_window(&self, window: OpenWindow, result: &mut DiffResult) -> (i64, RollupRow) {
        let OpenWindow { start, kept, known, late } = window;
        let whole = window_at(start, self.every);
        *result.counts.entry(whole.start).or_default() += known.rows + late.rows;

        let window = match kept {
            Some(kept) => kept.updated(known, late),
            None => late,
        };
        let (row, is_exact) = window.finish();
        if !is_exact {
            result.inexact.push(whole);
        }
        (start, row)
    }
}

/// The window whose rows are being read.
struct OpenWindow {
    start: i64,
    /// The stored aggregates, if rows have expired.
    kept: Option<WindowAggregates>,
    /// The rows at times that `kept` may have.
    known: WindowAggregates,
    /// All other rows.
    late: WindowAggregates,
}

impl OpenWindow {
    /// Adds the leading `rows` that are either all known or all late. Returns their number.
    fn push(
        &mut self,
        chunk: &Chunk<'_>,
        rows: Range<usize>,
        qualities: &[QualityFields],
    ) -> usize {
        let times = &chunk.times[rows.clone()];
        let (aggregates, count) = match &self.kept {
            None => (&mut self.late, times.len()),
            Some(kept) => {
                let is_known = |time: i64| kept.may_have(time - self.start);
                let first_is_known = is_known(times[0]);
                let count =
                    times.iter().take_while(|time| is_known(**time) == first_is_known).count();
                let aggregates = if first_is_known { &mut self.known } else { &mut self.late };
                (aggregates, count)
            }
        };
        aggregates.push(self.start, chunk, rows.start..rows.start + count, qualities);
        count
    }
}

fn set_cell(rows: &mut tidewire_store::Rows, name: &str, value: &Value) {
    let value = match value {
        Value::Float(value) => tidewire_store::Value::Float(*value),
        Value::Integer(value) => tidewire_store::Value::Integer(*value),
        Value::Unsigned(value) => tidewire_store::Value::Unsigned(*value),
        Value::Boolean(value) => tidewire_store::Value::Boolean(*value),
        Value::Text(value) => tidewire_store::Value::Text(value),
        Value::Null | Value::Time(_) => return,
    };
    let column = rows.column(name, value.kind());
    rows.set(column, value);
}
