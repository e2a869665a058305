//! Serves InfluxQL queries that need single rows, in a time where some rows have expired.
//!
//! Raw rows are read wherever they are complete. A window of the finest rollup is *expired* if it
//! has counted more values than remain. Its summaries then replace all of its rows, and count at
//! the window's start.

use std::collections::BTreeSet;
use std::ops::{ControlFlow, Range, RangeInclusive};

use tidewire_influxql::{Piece, Scan, SourceError, Summary, TakePiece};
use tidewire_store::rollups::Coverage;

use super::choice::{expired_until, for_expired};
use super::reader::{SummaryDetail, emit_extremes};
use super::series::{RollupRange, WithRollups};
use super::warnings;
use crate::source::IsInOneWindow;

/// A window of a series with expired rows, and its summaries.
pub(super) struct ExpiredWindow<'t> {
    window: Range<i64>,
    summaries: Vec<Summary>,
    rollup: &'t Coverage,
}

/// One step in the reading of a series.
enum ReadStep {
    Rows(RangeInclusive<i64>),
    Window { counts_at: i64, summaries: Vec<Summary> },
}

impl WithRollups {
    /// Reads the remaining rows of some series, and the summaries of expired ones. A window counts
    /// at its start.
    pub(super) fn scan_remaining(
        &self,
        scan: &Scan<'_>,
        is_in_one_window: &IsInOneWindow<'_>,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        let unfinished = self.scan_latest(scan, is_in_one_window, take)?;
        let scan = &Scan { series: &unfinished, ..scan.clone() };
        let until = self.expired_until();
        let ranges = if unfinished.is_empty() { Vec::new() } else { self.finest_ranges(scan) };

        // The series that have lost nothing are read together at the end.
        let mut intact = Vec::new();
        for series in scan.series {
            let expired = self.expired_windows(*series, scan, &ranges)?;
            if scan.sketches {
                self.warn_of_percentiles(&expired, until);
            }
            if !expired.is_empty() {
                // `Break` ends only this series.
                let _ = self.scan_around(*series, expired, scan, is_in_one_window, take)?;
            } else if *series < self.rows.series() {
                intact.push(*series);
            }
        }
        self.rows.scan_summed(&Scan { series: &intact, ..scan.clone() }, is_in_one_window, take)
    }

    fn warn_of_percentiles(&self, expired: &[ExpiredWindow<'_>], until: i64) {
        for ExpiredWindow { window, rollup, .. } in expired {
            let has_sketch = window.start >= rollup.sketched;
            let warning =
                if has_sketch { warnings::approximate(until) } else { warnings::unsketched(until) };
            self.diagnostics.warn(warning);
        }
    }

    /// For a newest-first scan, reads the time in which nothing has expired. Returns the series
    /// that need more.
    fn scan_latest(
        &self,
        scan: &Scan<'_>,
        is_in_one_window: &IsInOneWindow<'_>,
        take: &mut TakePiece<'_>,
    ) -> Result<Vec<usize>, SourceError> {
        let times = self.expired_until().max(*scan.times.start())..=*scan.times.end();
        if !scan.newest_first || times.is_empty() || times == scan.times {
            return Ok(scan.series.to_vec());
        }

        let mut unfinished: BTreeSet<usize> = scan.series.iter().copied().collect();
        let latest = Scan { series: self.raw_series(scan.series), times, ..scan.clone() };
        self.rows.scan_summed(&latest, is_in_one_window, &mut |series, piece| {
            let flow = take(series, piece);
            if flow.is_break() {
                unfinished.remove(&series);
            }
            flow
        })?;
        Ok(unfinished.into_iter().collect())
    }

    /// Reads one series, with summaries in place of its expired windows. `Break` means that the
    /// consumer is done.
    pub(super) fn scan_around(
        &self,
        series: usize,
        expired: Vec<ExpiredWindow<'_>>,
        scan: &Scan<'_>,
        is_in_one_window: &IsInOneWindow<'_>,
        take: &mut TakePiece<'_>,
    ) -> Result<ControlFlow<()>, SourceError> {
        let (mut from, last_time) = scan.times.clone().into_inner();
        let mut steps = Vec::new();
        for ExpiredWindow { window, summaries, .. } in expired {
            steps.push(ReadStep::Rows(from..=window.start.saturating_sub(1).min(last_time)));
            steps.push(ReadStep::Window { counts_at: window.start.min(last_time), summaries });
            from = window.end;
        }
        steps.push(ReadStep::Rows(from..=last_time));
        if scan.newest_first {
            steps.reverse();
        }

        for step in steps {
            match step {
                ReadStep::Rows(times) => {
                    if self.scan_rows(series, times, scan, is_in_one_window, take)?.is_break() {
                        return Ok(ControlFlow::Break(()));
                    }
                }
                ReadStep::Window { counts_at, summaries } => {
                    // Here `Break` asks for the raw rows, but they have expired.
                    if take(series, Piece::Summaries(&summaries)).is_break() {
                        emit_extremes(series, counts_at, &summaries, take);
                    }
                }
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Reads the remaining rows of one series in a time range. `Break` means that the consumer is
    /// done.
    pub(super) fn scan_rows(
        &self,
        series: usize,
        times: RangeInclusive<i64>,
        scan: &Scan<'_>,
        is_in_one_window: &IsInOneWindow<'_>,
        take: &mut TakePiece<'_>,
    ) -> Result<ControlFlow<()>, SourceError> {
        let mut last_answer = ControlFlow::Continue(());
        if series < self.rows.series() && !times.is_empty() {
            let scan = Scan { series: &[series], times, ..scan.clone() };
            self.rows.scan_summed(&scan, is_in_one_window, &mut |series, piece| {
                // After summaries, `Break` only asks for their rows.
                let is_rows = matches!(piece, Piece::Rows(_));
                let flow = take(series, piece);
                if is_rows {
                    last_answer = flow;
                }
                flow
            })?;
        }
        Ok(last_answer)
    }

    /// Warns if rows of the scan have expired.
    pub(super) fn warn_of_expired(&self, scan: &Scan<'_>) -> Result<(), SourceError> {
        let ranges = self.finest_ranges(scan);
        for series in scan.series {
            if !self.expired_windows(*series, scan, &ranges)?.is_empty() {
                self.diagnostics.warn(warnings::missing(self.expired_until()));
                break;
            }
        }
        Ok(())
    }

    /// No row has expired from this time on.
    fn expired_until(&self) -> i64 {
        expired_until(&self.coverage(), &(i64::MIN..=i64::MAX)).unwrap_or(i64::MIN)
    }

    /// The time ranges of expired rows, ascending, each with the finest rollup that covers it.
    fn finest_ranges(&self, scan: &Scan<'_>) -> Vec<RollupRange> {
        // Among rollups that do not fit a query's groups, the shortest windows are preferred.
        let none_fits = vec![false; self.rollups.len()];
        let chosen = for_expired(&self.coverage(), &none_fits, &scan.times, &self.diagnostics);
        let mut ranges: Vec<_> = RollupRange::list(&chosen).collect();
        ranges.sort_by_key(|range| range.times.start);
        ranges
    }

    /// The windows of a series that have lost rows, ascending, within some ranges of some rollups.
    pub(super) fn expired_windows(
        &self,
        series: usize,
        scan: &Scan<'_>,
        ranges: &[RollupRange],
    ) -> Result<Vec<ExpiredWindow<'_>>, SourceError> {
        let detail =
            if scan.sketches { SummaryDetail::WithSketch } else { SummaryDetail::WithFirstAndLast };
        let mut candidates: Vec<ExpiredWindow<'_>> = Vec::new();
        for range in ranges {
            let Some(number) = self.series_in_rollup(range.rollup, series) else { continue };
            let rollup = &self.rollups[range.rollup];
            let stored = rollup.windows(number, scan, &range.times, detail)?;
            candidates.extend(stored.into_iter().map(|stored| ExpiredWindow {
                window: stored.times,
                summaries: stored.summaries,
                rollup: &rollup.coverage,
            }));
        }

        // A series that only the rollups still have has lost all its rows.
        if series >= self.rows.series() {
            return Ok(candidates);
        }
        let remaining = self.count_remaining(series, scan, &candidates)?;
        let expired = candidates.into_iter().zip(remaining).filter(|(window, remaining)| {
            window.summaries.iter().zip(remaining).any(|(summary, count)| *count < summary.count)
        });
        Ok(expired.map(|(window, _)| window).collect())
    }

    /// How many values of each field remain in each window.
    fn count_remaining(
        &self,
        series: usize,
        scan: &Scan<'_>,
        windows: &[ExpiredWindow<'_>],
    ) -> Result<Vec<Vec<u64>>, SourceError> {
        let mut counts = vec![vec![0; scan.fields.len()]; windows.len()];
        let (Some(first), Some(last)) = (windows.first(), windows.last()) else {
            return Ok(counts);
        };
        let is_in_one_window = |times: &RangeInclusive<i64>| {
            find_window(windows, *times.start())
                .is_some_and(|index| windows[index].window.contains(times.end()))
        };
        let scan = Scan {
            series: &[series],
            times: first.window.start..=last.window.end - 1,
            newest_first: false,
            enough: None,
            ..scan.clone()
        };
        self.rows.scan_summed(&scan, &is_in_one_window, &mut |_, piece| {
            count_values(piece, windows, &mut counts);
            ControlFlow::Continue(())
        })?;
        Ok(counts)
    }
}

/// The index of the window that contains a time, among some that ascend.
fn find_window(windows: &[ExpiredWindow<'_>], time: i64) -> Option<usize> {
    let index = windows.partition_point(|expired| expired.window.end <= time);
    windows.get(index)?.window.contains(&time).then_some(index)
}

/// Adds the values of a piece to `counts`, which has a count for each window and field.
fn count_values(piece: Piece<'_>, windows: &[ExpiredWindow<'_>], counts: &mut [Vec<u64>]) {
    match piece {
        Piece::Rows(chunk) => {
            for (row, time) in chunk.times.iter().enumerate() {
                let Some(index) = find_window(windows, *time) else { continue };
                for (count, column) in counts[index].iter_mut().zip(chunk.columns) {
                    *count += u64::from(column.has(row));
                }
            }
        }
        Piece::Summaries(summaries) => {
            let Some(Summary { min: (time, _), .. }) = summaries.first() else { return };
            let Some(index) = find_window(windows, *time) else { return };
            for (count, summary) in counts[index].iter_mut().zip(summaries) {
                *count += summary.count;
            }
        }
    }
}
