//! Reads a table by series, with rollups in place of rows that have expired or are many.
//!
//! This is InfluxQL's path. A rollup *fits* a query if most of its windows lie within single
//! windows of the query. Its windows are then passed on as summaries, even where the raw rows still
//! exist. Other rollups are used only where rows have expired: see `expired`.
//!
//! A consumer answers a summary with `Break` to ask for its rows, and rows with `Break` to end the
//! series.

use std::collections::HashMap;
use std::ops::{ControlFlow, Range, RangeInclusive};
use std::sync::{Arc, OnceLock};

use tidewire_influxql::{Field, Piece, Scan, SourceError, Table, Take, TakePiece};
use tidewire_store::rollups::{Coverage, Ranges};

use super::choice::{add_clean, coverage, for_expired, union_of};
use super::reader::{RollupReader, StoredWindow, SummaryDetail, emit_extremes, tagged};
use crate::source::{Catalog, Diagnostics, IsInOneWindow, TableSource};

/// How many windows are sampled to decide whether a rollup fits.
const SAMPLED_WINDOWS: i64 = 16;

/// A table together with its rollups.
pub(crate) struct WithRollups {
    pub(super) rows: Box<dyn Table + Send>,
    /// The rollup with the longest windows comes first.
    pub(super) rollups: Vec<RollupReader>,
    series: OnceLock<RollupSeriesIndex>,
    pub(super) diagnostics: Arc<Diagnostics>,
}

/// Maps the series of the raw rows to those of the rollups.
#[derive(Default)]
struct RollupSeriesIndex {
    /// The tags of series that only rollups still have. They are numbered after the others.
    expired: Vec<Vec<String>>,
    /// For each rollup, a map from the number of a series to its number in that rollup.
    in_rollups: Vec<HashMap<usize, usize>>,
}

/// A time range that is read from one rollup.
#[derive(Clone)]
pub(super) struct RollupRange {
    /// An index into [`WithRollups::rollups`].
    pub rollup: usize,
    pub times: Range<i64>,
}

impl RollupRange {
    /// Lists the ranges of a choice, which has some times for each rollup.
    pub fn list(chosen: &[Ranges]) -> impl Iterator<Item = Self> {
        chosen
            .iter()
            .enumerate()
            .flat_map(|(rollup, ranges)| ranges.iter().map(move |times| Self { rollup, times }))
    }
}

/// A time range of a scan, and the rollup that it is read from unless that is the raw rows.
struct ScanSegment {
    rollup: Option<usize>,
    times: Range<i64>,
}

impl WithRollups {
    /// Opens a table for reading by series, as [`TableSource::series`] does, together with its
    /// rollups.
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
            rollups.push(RollupReader::new(coverage, table, rows.fields()));
        }
        if rollups.is_empty() {
            return Ok(Some(rows));
        }
        let diagnostics = catalog.diagnostics.clone();
        Ok(Some(Box::new(Self { rows, rollups, series: OnceLock::new(), diagnostics })))
    }

    fn series_index(&self) -> &RollupSeriesIndex {
        self.series.get_or_init(RollupSeriesIndex::default)
    }

    /// The number that a series has in one rollup, if that has any of its windows.
    pub(super) fn series_in_rollup(&self, rollup: usize, series: usize) -> Option<usize> {
        self.series_index().in_rollups.get(rollup)?.get(&series).copied()
    }

    /// Keeps the series that the raw rows have. `series` must ascend.
    pub(super) fn raw_series<'s>(&self, series: &'s [usize]) -> &'s [usize] {
        &series[..series.partition_point(|series| *series < self.rows.series())]
    }

    pub(super) fn coverage(&self) -> Vec<&Coverage> {
        self.rollups.iter().map(|rollup| &rollup.coverage).collect()
    }

    /// Divides a time range among the rollups and the raw rows, in order of time.
    fn segments(&self, fits: &[bool], times: &RangeInclusive<i64>) -> Vec<ScanSegment> {
        let coverage = self.coverage();
        let mut chosen = for_expired(&coverage, fits, times, &self.diagnostics);
        add_clean(&coverage, fits, times, &mut chosen);

        let raw = Ranges::from(times.clone()).minus(&union_of(&chosen));
        let mut segments: Vec<_> =
            raw.iter().map(|times| ScanSegment { rollup: None, times }).collect();
        for RollupRange { rollup, times } in RollupRange::list(&chosen) {
            segments.push(ScanSegment { rollup: Some(rollup), times });
        }
        segments.sort_by_key(|segment| segment.times.start);
        segments
    }

    /// Reads the windows of a series from a rollup that fits. `Break` means that the consumer is
    /// done.
    fn scan_fitting_rollup(
        &self,
        range: &RollupRange,
        series: usize,
        scan: &Scan<'_>,
        is_in_one_window: &IsInOneWindow<'_>,
        take: &mut TakePiece<'_>,
    ) -> Result<ControlFlow<()>, SourceError> {
        let Some(number) = self.series_in_rollup(range.rollup, series) else {
            return Ok(ControlFlow::Continue(()));
        };
        let rollup = &self.rollups[range.rollup];
        for window in rollup.windows(number, scan, &range.times, SummaryDetail::Basic)? {
            let StoredWindow { times, counts_at, summaries } = window;
            let inclusive = times.start..=times.end - 1;
            // The window may straddle two groups.
            let fits = is_in_one_window(&inclusive);
            if fits && take(series, Piece::Summaries(&summaries)).is_continue() {
                continue;
            }

            // The consumer needs the raw rows, if they still exist.
            if rollup.coverage.clean.overlaps(&times) {
                if self.scan_rows(series, inclusive, scan, is_in_one_window, take)?.is_break() {
                    return Ok(ControlFlow::Break(()));
                }
                continue;
            }

            // They have expired, so even a window that does not fit is offered as a whole.
            if !fits && take(series, Piece::Summaries(&summaries)).is_continue() {
                continue;
            }
            emit_extremes(series, counts_at, &summaries, take);
        }
        Ok(ControlFlow::Continue(()))
    }
}

/// Whether most of a rollup's first windows in a time range lie within single windows of a query.
fn mostly_fits(
    Coverage { every, clean, kept, .. }: &Coverage,
    times: &RangeInclusive<i64>,
    is_in_one_window: &IsInOneWindow<'_>,
) -> bool {
    let usable = clean.union(kept).within(&Ranges::from(times.clone()).outward(*every));
    let Some(range) = usable.hull() else { return false };
    // An unbounded range has no first window.
    let first = range.start.max(i64::MIN / 2).div_euclid(*every) * every;

    let starts = (0..SAMPLED_WINDOWS)
        .map(|index| first.saturating_add(index.saturating_mul(*every)))
        .take_while(|start| *start < range.end);
    let fitting = starts
        .clone()
        .filter(|&start| is_in_one_window(&(start..=start.saturating_add(every - 1))));
    2 * fitting.count() > starts.count()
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

        // Each table numbers its series on its own, so they are matched by their tags.
        let tag_names = self.rows.tags();
        let mut index = RollupSeriesIndex::default();
        let raw_count = self.rows.series();
        let mut numbers: HashMap<Vec<String>, usize> =
            tagged(&*self.rows, (0..raw_count).collect(), tag_names).collect();
        for rollup in &self.rollups {
            rollup.table.prepare(times)?;
            let mut in_rollup = HashMap::new();
            for (tags, series) in tagged(&*rollup.table, rollup.table.alive(), tag_names) {
                let number = *numbers.entry(tags).or_insert_with_key(|tags| {
                    index.expired.push(tags.clone());
                    raw_count + index.expired.len() - 1
                });
                in_rollup.insert(number, series);
            }
            index.in_rollups.push(in_rollup);
        }
        self.series.get_or_init(|| index);
        Ok(())
    }

    fn series(&self) -> usize {
        self.rows.series() + self.series_index().expired.len()
    }

    fn alive(&self) -> Vec<usize> {
        let mut alive = self.rows.alive();
        alive.extend(self.series_index().in_rollups.iter().flat_map(HashMap::keys));
        alive.sort_unstable();
        alive.dedup();
        alive
    }

    fn tag(&self, series: usize, tag: usize) -> &str {
        match series.checked_sub(self.rows.series()) {
            Some(expired) => &self.series_index().expired[expired][tag],
            None => self.rows.tag(series, tag),
        }
    }

    fn series_with(&self, tag: usize, value: &str) -> Option<Vec<usize>> {
        let expired = &self.series_index().expired;
        let mut found = self.rows.series_with(tag, value)?;
        let others = expired.iter().enumerate().filter(|(_, tags)| tags[tag] == value);
        found.extend(others.map(|(index, _)| self.rows.series() + index));
        Some(found)
    }

    fn scan(&self, scan: &Scan<'_>, take: &mut Take<'_>) -> Result<(), SourceError> {
        self.rows.scan(&Scan { series: self.raw_series(scan.series), ..scan.clone() }, take)
    }

    fn miss(&self, scan: &Scan<'_>) -> Result<(), SourceError> {
        self.warn_of_expired(scan)
    }

    fn scan_summed(
        &self,
        scan: &Scan<'_>,
        is_in_one_window: &IsInOneWindow<'_>,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        let fits: Vec<bool> = self
            .rollups
            .iter()
            .map(|rollup| mostly_fits(&rollup.coverage, &scan.times, is_in_one_window))
            .collect();
        if !fits.contains(&true) {
            return self.scan_remaining(scan, is_in_one_window, take);
        }

        let segments = self.segments(&fits, &scan.times);
        for &series in scan.series {
            for ScanSegment { rollup, times: range } in &segments {
                // An end of `i64::MAX` stands for no end.
                let last = if range.end == i64::MAX { range.end } else { range.end - 1 };
                let times = range.start..=last.min(*scan.times.end());
                let flow = match rollup.map(|rollup| RollupRange { rollup, times: range.clone() }) {
                    None => self.scan_rows(series, times, scan, is_in_one_window, take)?,
                    Some(range) if fits[range.rollup] => {
                        self.scan_fitting_rollup(&range, series, scan, is_in_one_window, take)?
                    }
                    Some(range) => {
                        let scan = Scan { times, ..scan.clone() };
                        let expired = self.expired_windows(series, &scan, &[range])?;
                        self.scan_around(series, expired, &scan, is_in_one_window, take)?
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
