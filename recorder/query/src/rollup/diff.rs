//! Recomputes some windows of one rollup, and writes those that differ from the stored ones.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::{ControlFlow, Range};

use tidewire_influxql::{Scan, SourceError, Table, Value};
use tidewire_store::rollups::Ranges;
use tidewire_store::{Batch, TableName};

use super::series::tagged;
use super::window::{QualityFields, Row, Window, columns, is_same, window_at};
use crate::source::Catalog;

/// The inputs, all from one snapshot.
pub(super) struct RollupDiff<'a> {
    pub(super) rows: &'a dyn Table,
    pub(super) catalog: &'a Catalog,
    pub(super) target: &'a TableName,
    pub(super) every: i64,
    pub(super) times: Range<i64>,
    /// Windows whose rows may have expired: late rows are added to them, and nothing is removed.
    pub(super) expired: Ranges,
    /// A window is stored in parts that begin at these times, since its rows have other owners from there on.
    pub(super) cuts: &'a BTreeSet<i64>,
}

#[derive(Default)]
pub(super) struct DiffResult {
    /// Rows of each window, by its start.
    pub(super) counts: BTreeMap<i64, u64>,
    pub(super) inexact: Vec<Range<i64>>,
    /// Stored windows with values that their rows lack, each with its series' tags. Overwriting does not clear these.
    pub(super) stale: Vec<(i64, Vec<(String, String)>)>,
}

/// Receives the batch after each series. Returns `false` to abort.
pub(super) type Flush<'a> = dyn FnMut(&mut Batch) -> Result<bool, SourceError> + 'a;

impl RollupDiff<'_> {
    /// `None` if `flush` has aborted.
    pub(super) fn build(
        &self,
        batch: &mut Batch,
        flush: &mut Flush<'_>,
    ) -> Result<Option<DiffResult>, SourceError> {
        let (rows, times) = (self.rows, self.times.start..=self.times.end - 1);
        let rollup = self.catalog.rollup(self.target).series(0)?;
        rows.prepare(&times)?;
        let mut names = rows.tags().to_vec();
        names.extend(
            rollup.iter().flat_map(|it| it.tags()).filter(|it| !rows.tags().contains(it)).cloned(),
        );
        let mut series: BTreeMap<Vec<String>, [Option<usize>; 2]> = BTreeMap::new();
        for (tags, number) in tagged(rows, rows.alive(), &names) {
            series.entry(tags).or_default()[0] = Some(number);
        }
        let (columns, mut places) = (columns(rows.fields()), Vec::new());
        if let Some(rollup) = rollup.as_deref() {
            rollup.prepare(&times)?;
            for (tags, number) in tagged(rollup, rollup.alive(), &names) {
                series.entry(tags).or_default()[1] = Some(number);
            }
            let all: HashMap<&str, usize> = columns.iter().map(String::as_str).zip(0..).collect();
            let fields = rollup.fields().iter().enumerate();
            places.extend(fields.filter_map(|(at, field)| Some((at, *all.get(&*field.name)?))));
        }
        let qualities = QualityFields::of_each(rows.fields());
        let mut found = DiffResult::default();
        for (tags, [of_rows, of_rollup]) in series {
            let mut old = match rollup.as_deref().zip(of_rollup) {
                Some((rollup, series)) => self.stored(rollup, series, &places, columns.len())?,
                None => BTreeMap::new(),
            };
            let new = of_rows
                .map(|series| self.computed(series, &old, &qualities, &mut found))
                .transpose()?;
            self.catalog.diagnostics.check()?;
            if let Some(damage) = self.catalog.diagnostics.damaged().pop() {
                return Err(damage.into());
            }
            let tags = names.iter().map(String::as_str).zip(tags.iter().map(String::as_str));
            let tags = tags.filter(|(_, value)| !value.is_empty());
            let mut stale = Vec::new();
            for (start, row) in new.unwrap_or_default() {
                let old = old.remove(&start).unwrap_or_default();
                let pairs = || old.iter().zip(&row);
                if pairs().any(|(old, new)| new.is_null() && !old.is_null()) {
                    stale.push(start);
                }
                if old.is_empty() || pairs().any(|(old, new)| !new.is_null() && !is_same(old, new))
                {
                    let rows = batch.rows(self.target);
                    let series = rows.series(tags.clone());
                    columns.iter().zip(&row).for_each(|(name, value)| set(rows, name, value));
                    rows.end(series, start);
                }
            }
            let stale =
                stale.into_iter().chain(old.into_keys()).filter(|start| !self.is_expired(*start));
            let owned =
                || tags.clone().map(|(tag, value)| (tag.to_owned(), value.to_owned())).collect();
            found.stale.extend(stale.map(|start| (start, owned())));
            if !flush(batch)? {
                return Ok(None);
            }
        }
        Ok(Some(found))
    }

    fn is_expired(&self, time: i64) -> bool {
        self.expired.overlaps(&window_at(time, self.every))
    }

    /// The times of the raw rows that share a row of the rollup with this one: a window, or a part of it. Stored parts stay apart
    /// when a drain brings them together, since their raw rows may have expired.
    fn part_at(&self, time: i64, stored: &BTreeMap<i64, Row>) -> Range<i64> {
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
        let times = self.times.start..=self.times.end - 1;
        Scan { series, fields, times, newest_first: false, enough: None, sketches: false }
    }

    /// The stored windows of a series. `places` maps the rollup's fields to the columns of a [`Row`].
    fn stored(
        &self,
        rollup: &dyn Table,
        series: usize,
        places: &[(usize, usize)],
        width: usize,
    ) -> Result<BTreeMap<i64, Row>, SourceError> {
        let (fields, mut all): (Vec<usize>, _) =
            (places.iter().map(|it| it.0).collect(), BTreeMap::new());
        rollup.scan(&self.scan(&[series], &fields), &mut |_, chunk| {
            for (at, time) in chunk.times.iter().enumerate() {
                let row = all.entry(*time).or_insert_with(|| vec![Value::Null; width]);
                places
                    .iter()
                    .zip(chunk.columns)
                    .for_each(|((_, to), column)| row[*to] = column.get(at));
            }
            ControlFlow::Continue(())
        })?;
        Ok(all)
    }

    /// The windows of a series as computed from its raw rows.
    fn computed(
        &self,
        series: usize,
        old: &BTreeMap<i64, Row>,
        qualities: &[QualityFields],
        found: &mut DiffResult,
    ) -> Result<Vec<(i64, Row)>, SourceError> {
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
                    windows.push(self.finish(ended, found));
                }
                let OpenWindow { kept, known, late, .. } =
                    open.get_or_insert_with(|| self.open(start, old));
                let rest = &chunk.times[from..];
                let mut count = rest.partition_point(|time| *time < part.end).max(1);
                let is_known = kept.as_ref().is_some_and(|kept| kept.may_have(time - start));
                if let Some(kept) = kept {
                    count = rest[..count]
                        .iter()
                        .take_while(|time| kept.may_have(**time - start) == is_known)
                        .count();
                }
                if is_known { known } else { late }.push(
                    start,
                    chunk,
                    from..from + count,
                    qualities,
                );
                from += count;
            }
            ControlFlow::Continue(())
        })?;
        windows.extend(open.map(|last| self.finish(last, found)));
        Ok(windows)
    }

    fn open(&self, start: i64, old: &BTreeMap<i64, Row>) -> OpenWindow {
        let fields = self.rows.fields().len();
        let stored = if self.is_expired(start) { old.get(&start) } else { None };
        OpenWindow {
            start,
            kept: stored.map(|row| Window::of(start, self.every, row)),
            known: Window::new(if stored.is_some() { fields } else { 0 }, self.every),
            late: Window::new(fields, self.every),
        }
    }

    fn finish(&self, window: OpenWindow, found: &mut DiffResult) -> (i64, Row) {
        let OpenWindow { start, kept, known, late } = window;
        let whole = window_at(start, self.every);
        *found.counts.entry(whole.start).or_default() += known.rows + late.rows;
        let window = match kept {
            Some(kept) => kept.updated(known, late),
            None => late,
        };
        let (row, is_exact) = window.finish();
        found.inexact.extend((!is_exact).then_some(whole));
        (start, row)
    }
}

/// The window whose rows are being read.
struct OpenWindow {
    start: i64,
    /// The stored aggregates, if rows have expired.
    kept: Option<Window>,
    /// The rows at times that `kept` may have, and all others.
    known: Window,
    late: Window,
}

fn set(rows: &mut tidewire_store::Rows, name: &str, value: &Value) {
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
