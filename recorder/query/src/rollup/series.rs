//! Reads a table by series, with rollups in place of rows that have expired or are many.

use std::collections::HashMap;
use std::ops::{ControlFlow, Range, RangeInclusive};
use std::sync::{Arc, OnceLock};

use tidewire_influxql::{
    Cells, Chunk, Column, Field, Piece, Scan, Sketch, SourceError, Summary, Table, Take, TakePiece,
    Value,
};
use tidewire_store::rollups::{Coverage, Ranges};

use super::choice::{add_clean, coverage, for_expired};
use super::window::window_at;
use crate::source::{Catalog, Diagnostics, TableSource};

/// The parts of a summary, in order. The last three are needed only for expired rows.
pub(super) const PARTS: [&str; 7] = ["count", "sum", "min", "max", "first", "last", "sketch"];

/// Parts without the last three.
const BASIC_PARTS: usize = 4;

type Parts = [Option<usize>; PARTS.len()];

/// How many windows are sampled to decide whether a rollup fits.
const SAMPLED_WINDOWS: i64 = 16;

pub(crate) struct WithRollups {
    pub(super) rows: Box<dyn Table + Send>,
    /// Longest windows first.
    pub(super) rollups: Vec<RollupReader>,
    series: OnceLock<SeriesIndex>,
    pub(super) diagnostics: Arc<Diagnostics>,
}

pub(super) struct RollupReader {
    pub(super) coverage: Coverage,
    table: Box<dyn Table + Send>,
    parts: Vec<Parts>,
}

/// One row of a rollup.
pub(super) struct StoredWindow {
    /// The times of its raw rows: a window, or a part of one within which the owners of the rows changed.
    pub(super) times: Range<i64>,
    /// The time at which it counts in a scan.
    pub(super) counts_at: i64,
    /// One for each field.
    pub(super) summaries: Vec<Summary>,
}

/// Maps the series of the raw rows to those of the rollups.
#[derive(Default)]
pub(super) struct SeriesIndex {
    /// The tags of series that only rollups still have. They are numbered after the others.
    expired: Vec<Vec<String>>,
    /// For each rollup, its numbers of the series.
    pub(super) own: Vec<HashMap<usize, usize>>,
}

/// For each field of the raw rows, the indices of its parts among the fields of a rollup.
fn find_parts(of_rows: &[Field], of_rollup: &[Field]) -> Vec<Parts> {
    let places: HashMap<&str, usize> =
        of_rollup.iter().enumerate().map(|(at, field)| (&*field.name, at)).collect();
    let parts_of = |field: &Field| {
        PARTS.map(|part| places.get(format!("{part}_{}", field.name).as_str()).copied())
    };
    of_rows.iter().map(parts_of).collect()
}

impl WithRollups {
    /// Opens a table for reading by series, as [`TableSource::series`] does, together with its rollups.
    pub(crate) fn open(
        source: &dyn TableSource,
        catalog: &Catalog,
        memory: usize,
    ) -> Result<Option<Box<dyn Table + Send>>, SourceError> {
        if let Some(table) = source.series_with_rollups(memory) {
            return Ok(Some(table));
        }
        let Some(rows) = source.series(memory)? else { return Ok(None) };
        let mut rollups = Vec::new();
        for coverage in coverage(source, catalog)? {
            let Some(table) = catalog.rollup(&coverage.table).series(memory)? else { continue };
            let parts = find_parts(rows.fields(), table.fields());
            rollups.push(RollupReader { coverage, table, parts });
        }
        if rollups.is_empty() {
            return Ok(Some(rows));
        }
        let diagnostics = catalog.diagnostics.clone();
        Ok(Some(Box::new(Self { rows, rollups, series: OnceLock::new(), diagnostics })))
    }

    pub(super) fn known(&self) -> &SeriesIndex {
        self.series.get_or_init(SeriesIndex::default)
    }

    pub(super) fn coverage(&self) -> Vec<&Coverage> {
        self.rollups.iter().map(|one| &one.coverage).collect()
    }

    /// For each rollup, whether its windows mostly fit into those of a query.
    fn fitting(
        &self,
        times: &RangeInclusive<i64>,
        together: &dyn Fn(&RangeInclusive<i64>) -> bool,
    ) -> Vec<bool> {
        let fits = |Coverage { every, clean, kept, .. }: &Coverage| {
            let has = clean.union(kept).within(&Ranges::from(times.clone()).outward(*every));
            let Some(range) = has.hull() else { return false };
            // An unbounded range has no first window.
            let first = range.start.max(i64::MIN / 2).div_euclid(*every) * every;
            let windows =
                (0..SAMPLED_WINDOWS).map(|at| first.saturating_add(at.saturating_mul(*every)));
            let windows = windows.take_while(|start| *start < range.end);
            let fits = windows.map(|start| together(&(start..=start.saturating_add(every - 1))));
            let fits: Vec<bool> = fits.collect();
            2 * fits.iter().filter(|fits| **fits).count() > fits.len()
        };
        self.coverage().into_iter().map(fits).collect()
    }

    /// Reads the windows of a series from a rollup that fits. `Break` means that the consumer is done.
    fn scan_windows(
        &self,
        (at, range): (usize, Range<i64>),
        series: usize,
        scan: &Scan<'_>,
        together: &dyn Fn(&RangeInclusive<i64>) -> bool,
        take: &mut TakePiece<'_>,
    ) -> Result<ControlFlow<()>, SourceError> {
        let Some(number) = self.known().own.get(at).and_then(|own| own.get(&series)) else {
            return Ok(ControlFlow::Continue(()));
        };
        let one = &self.rollups[at];
        for stored in one.windows(*number, scan, &range, BASIC_PARTS)? {
            let StoredWindow { times: Range { start: time, end }, counts_at, summaries: known } =
                stored;
            // The window may straddle two groups.
            let fits = together(&(time..=end - 1));
            if fits && take(series, Piece::Summaries(&known)).is_continue() {
                continue;
            }
            // The consumer needs the raw rows, if they still exist.
            if one.coverage.clean.overlaps(&(time..end)) {
                if self.scan_rows(series, time..=end - 1, scan, together, take)?.is_break() {
                    return Ok(ControlFlow::Break(()));
                }
            } else if fits || take(series, Piece::Summaries(&known)).is_break() {
                let _ = extremes(series, counts_at, &known, take);
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}

impl RollupReader {
    /// The rows of a series within some whole windows, with the first `wanted` [`PARTS`] of the fields of a scan.
    pub(super) fn windows(
        &self,
        series: usize,
        scan: &Scan<'_>,
        windows: &Range<i64>,
        wanted: usize,
    ) -> Result<Vec<StoredWindow>, SourceError> {
        let last_time = *scan.times.end();
        let mut parts: Vec<Parts> = scan.fields.iter().map(|field| self.parts[*field]).collect();
        parts.iter_mut().for_each(|parts| parts[wanted..].fill(None));
        let wanted: Vec<usize> = parts.iter().flatten().flatten().copied().collect();
        let series = [series];
        let scan = Scan {
            series: &series,
            fields: &wanted,
            times: windows.start..=windows.end - 1,
            newest_first: false,
            enough: None,
            sketches: false,
        };
        let mut found: Vec<StoredWindow> = Vec::new();
        self.table.scan(&scan, &mut |_, chunk| {
            for (row, time) in chunk.times.iter().enumerate() {
                // A window counts as a whole if it begins in the scan, even if a part of it begins later.
                let counts_at = last_time.min(*time);
                let mut columns = chunk.columns.iter();
                let mut next = |part: &Option<usize>| {
                    part.and_then(|_| columns.next()).map_or(Value::Null, |own| own.get(row))
                };
                let summary = |parts: &Parts| {
                    let [count, sum, min, max, first, last, sketch] =
                        parts.each_ref().map(&mut next);
                    Summary {
                        count: count.as_f64().unwrap_or_default() as u64,
                        sum,
                        sketch: sketch_of(&sketch, &min, &max),
                        min: (counts_at, min),
                        max: (counts_at, max),
                        first: (counts_at, first),
                        last: (counts_at, last),
                    }
                };
                if let Some(before) = found.last_mut() {
                    before.times.end = before.times.end.min(*time);
                }
                found.push(StoredWindow {
                    times: *time..window_at(*time, self.coverage.every).end,
                    counts_at,
                    summaries: parts.iter().map(summary).collect(),
                });
            }
            ControlFlow::Continue(())
        })?;
        Ok(found)
    }
}

pub(super) fn sketch_of(text: &Value, min: &Value, max: &Value) -> Option<Sketch> {
    let (Value::Text(text), Some(min), Some(max)) = (text, min.as_f64(), max.as_f64()) else {
        return None;
    };
    let mut sketch = Sketch::default();
    sketch.merge_text(text, min, max).then_some(sketch)
}

/// Emits two rows in place of a window's: its minimum and its maximum.
pub(super) fn extremes(
    series: usize,
    time: i64,
    known: &[Summary],
    take: &mut TakePiece<'_>,
) -> ControlFlow<()> {
    enum Pair {
        Float([f64; 2]),
        Integer([i64; 2]),
        Unsigned([u64; 2]),
        Nothing,
    }
    let pair = |known: &Summary| match (&known.min.1, &known.max.1) {
        (Value::Float(min), Value::Float(max)) => Pair::Float([*min, *max]),
        (Value::Integer(min), Value::Integer(max)) => Pair::Integer([*min, *max]),
        (Value::Unsigned(min), Value::Unsigned(max)) => Pair::Unsigned([*min, *max]),
        _ => Pair::Nothing,
    };
    let pairs: Vec<Pair> = known.iter().map(pair).collect();
    fn cells(pair: &Pair) -> Cells<'_> {
        match pair {
            Pair::Float(pair) => Cells::Float(pair),
            Pair::Integer(pair) => Cells::Integer(pair),
            Pair::Unsigned(pair) => Cells::Unsigned(pair),
            Pair::Nothing => Cells::Nothing,
        }
    }
    let columns: Vec<Column<'_>> =
        pairs.iter().map(|pair| Column { cells: cells(pair), valid: None }).collect();
    take(series, Piece::Rows(&Chunk { times: &[time, time + 1], columns: &columns }))
}

/// Series of a table with their tags, in the order of these names.
pub(super) fn tagged<'t>(
    table: &'t dyn Table,
    series: Vec<usize>,
    names: &[String],
) -> impl Iterator<Item = (Vec<String>, usize)> + 't {
    let place = |name| table.tags().iter().position(|own| own == name);
    let places: Vec<Option<usize>> = names.iter().map(place).collect();
    series.into_iter().map(move |series| {
        let tag = |place: &Option<usize>| place.map_or("", |tag| table.tag(series, tag)).to_owned();
        (places.iter().map(tag).collect(), series)
    })
}

impl Table for WithRollups {
    fn tags(&self) -> &[String] {
        self.rows.tags()
    }

    fn fields(&self) -> &[Field] {
        self.rows.fields()
    }

    fn prepare(&self, times: &RangeInclusive<i64>) -> Result<(), SourceError> {
        self.rows.prepare(times)?;
        if self.series.get().is_some() {
            return Ok(());
        }
        let (names, mut known) = (self.rows.tags(), SeriesIndex::default());
        let all = self.rows.series();
        let mut numbers: HashMap<Vec<String>, usize> =
            tagged(&*self.rows, (0..all).collect(), names).collect();
        for one in &self.rollups {
            one.table.prepare(times)?;
            let mut own = HashMap::new();
            for (tags, series) in tagged(&*one.table, one.table.alive(), names) {
                let number = *numbers.entry(tags).or_insert_with_key(|tags| {
                    known.expired.push(tags.clone());
                    all + known.expired.len() - 1
                });
                own.insert(number, series);
            }
            known.own.push(own);
        }
        self.series.get_or_init(|| known);
        Ok(())
    }

    fn series(&self) -> usize {
        self.rows.series() + self.known().expired.len()
    }

    fn alive(&self) -> Vec<usize> {
        let mut alive = self.rows.alive();
        alive.extend(self.known().own.iter().flat_map(HashMap::keys));
        alive.sort_unstable();
        alive.dedup();
        alive
    }

    fn tag(&self, series: usize, tag: usize) -> &str {
        match series.checked_sub(self.rows.series()) {
            Some(expired) => &self.known().expired[expired][tag],
            None => self.rows.tag(series, tag),
        }
    }

    fn series_with(&self, tag: usize, value: &str) -> Option<Vec<usize>> {
        let expired = &self.known().expired;
        let mut found = self.rows.series_with(tag, value)?;
        let others = expired.iter().enumerate().filter(|(_, tags)| tags[tag] == value);
        found.extend(others.map(|(at, _)| self.rows.series() + at));
        Some(found)
    }

    fn scan(&self, scan: &Scan<'_>, take: &mut Take<'_>) -> Result<(), SourceError> {
        let there = scan.series.partition_point(|series| *series < self.rows.series());
        self.rows.scan(&Scan { series: &scan.series[..there], ..scan.clone() }, take)
    }

    fn miss(&self, scan: &Scan<'_>) -> Result<(), SourceError> {
        self.warn_of_expired(scan)
    }

    fn scan_summed(
        &self,
        scan: &Scan<'_>,
        together: &dyn Fn(&RangeInclusive<i64>) -> bool,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        let (all, fits) = (self.coverage(), self.fitting(&scan.times, together));
        if !fits.contains(&true) {
            return self.scan_remaining(scan, together, take);
        }
        let mut chosen = for_expired(&all, &fits, &scan.times, &self.diagnostics);
        add_clean(&all, &fits, &scan.times, &mut chosen);
        let rows =
            Ranges::from(scan.times.clone()).minus(&chosen.iter().flat_map(Ranges::iter).collect());
        let rollups =
            chosen.iter().enumerate().flat_map(|(at, it)| it.iter().map(move |it| (Some(at), it)));
        let mut parts: Vec<_> = rows.iter().map(|times| (None, times)).chain(rollups).collect();
        parts.sort_by_key(|(_, times)| times.start);
        for &series in scan.series {
            for (rollup, range) in &parts {
                let last = if range.end == i64::MAX { range.end } else { range.end - 1 };
                let times = range.start..=last.min(*scan.times.end());
                let flow = match *rollup {
                    None => self.scan_rows(series, times, scan, together, take)?,
                    Some(at) if fits[at] => {
                        self.scan_windows((at, range.clone()), series, scan, together, take)?
                    }
                    Some(at) => {
                        let scan = Scan { times, ..scan.clone() };
                        let lost = self.lost(series, &scan, &[(at, range.clone())])?;
                        self.scan_around(series, lost, &scan, together, take)?
                    }
                };
                if flow.is_break() {
                    break;
                }
            }
        }
        Ok(())
    }
}
