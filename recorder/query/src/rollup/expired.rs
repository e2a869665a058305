//! Queries that need single rows where those have expired: the summaries of the finest rollup replace them.

use std::collections::BTreeSet;
use std::ops::{ControlFlow, Range, RangeInclusive};

use tidewire_influxql::{Piece, Scan, SourceError, Summary, TakePiece};
use tidewire_store::rollups::Coverage;

use super::choice::{expired, for_expired};
use super::series::{PARTS, WithRollups, extremes};
use super::warnings::{approximate, missing, unknown};

/// A window of a series with expired rows, and its summaries.
pub(super) struct ExpiredWindow<'t> {
    pub(super) window: Range<i64>,
    known: Vec<Summary>,
    rollup: &'t Coverage,
}

impl WithRollups {
    /// Reads the remaining rows of some series, and the summaries of expired ones. A window counts at its start.
    pub(super) fn scan_remaining(
        &self,
        scan: &Scan<'_>,
        together: &dyn Fn(&RangeInclusive<i64>) -> bool,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        let rest = self.scan_latest(scan, together, take)?;
        let scan = &Scan { series: &rest, ..scan.clone() };
        let (mut whole, until) = (Vec::new(), self.expired_until());
        let ranges = if rest.is_empty() { Vec::new() } else { self.finest(scan) };
        for series in scan.series {
            let lost = self.lost(*series, scan, &ranges)?;
            if scan.sketches {
                for ExpiredWindow { window, rollup, .. } in &lost {
                    let is_known = window.start >= rollup.sketched;
                    self.diagnostics.warn(if is_known {
                        approximate(until)
                    } else {
                        unknown(until)
                    });
                }
            }
            if !lost.is_empty() {
                let _ = self.scan_around(*series, lost, scan, together, take)?;
            } else if *series < self.rows.series() {
                whole.push(*series);
            }
        }
        self.rows.scan_summed(&Scan { series: &whole, ..scan.clone() }, together, take)
    }

    /// For a newest-first scan, reads the time in which nothing has expired. Returns the series that need more.
    fn scan_latest(
        &self,
        scan: &Scan<'_>,
        together: &dyn Fn(&RangeInclusive<i64>) -> bool,
        take: &mut TakePiece<'_>,
    ) -> Result<Vec<usize>, SourceError> {
        let mut rest: BTreeSet<usize> = scan.series.iter().copied().collect();
        let times = self.expired_until().max(*scan.times.start())..=*scan.times.end();
        if !scan.newest_first || times.is_empty() || times == scan.times {
            return Ok(scan.series.to_vec());
        }
        let there = scan.series.partition_point(|series| *series < self.rows.series());
        let latest = Scan { series: &scan.series[..there], times, ..scan.clone() };
        self.rows.scan_summed(&latest, together, &mut |series, piece| {
            let flow = take(series, piece);
            if flow.is_break() {
                rest.remove(&series);
            }
            flow
        })?;
        Ok(rest.into_iter().collect())
    }

    /// Reads one series, with summaries in place of its expired windows. `Break` means that the consumer is done.
    pub(super) fn scan_around(
        &self,
        series: usize,
        lost: Vec<ExpiredWindow<'_>>,
        scan: &Scan<'_>,
        together: &dyn Fn(&RangeInclusive<i64>) -> bool,
        take: &mut TakePiece<'_>,
    ) -> Result<ControlFlow<()>, SourceError> {
        let (mut parts, mut from) = (Vec::new(), *scan.times.start());
        for ExpiredWindow { window, known, .. } in lost {
            let last_time = *scan.times.end();
            parts.push((from..=window.start.saturating_sub(1).min(last_time), None));
            let counts_at = window.start.min(last_time);
            parts.push((counts_at..=counts_at, Some(known)));
            from = window.end;
        }
        parts.push((from..=*scan.times.end(), None));
        if scan.newest_first {
            parts.reverse();
        }
        for (times, known) in parts {
            if let Some(known) = known {
                if take(series, Piece::Summaries(&known)).is_break() {
                    // The raw rows have expired.
                    let _ = extremes(series, *times.start(), &known, take);
                }
            } else if self.scan_rows(series, times, scan, together, take)?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Reads the remaining rows of one series in a time range. `Break` means that the consumer is done.
    pub(super) fn scan_rows(
        &self,
        series: usize,
        times: RangeInclusive<i64>,
        scan: &Scan<'_>,
        together: &dyn Fn(&RangeInclusive<i64>) -> bool,
        take: &mut TakePiece<'_>,
    ) -> Result<ControlFlow<()>, SourceError> {
        let mut last = ControlFlow::Continue(());
        if series < self.rows.series() && !times.is_empty() {
            let scan = Scan { series: &[series], times, ..scan.clone() };
            self.rows.scan_summed(&scan, together, &mut |series, piece| {
                let is_rows = matches!(piece, Piece::Rows(_));
                let flow = take(series, piece);
                if is_rows {
                    last = flow;
                }
                flow
            })?;
        }
        Ok(last)
    }

    /// Warns if rows of the scan have expired.
    pub(super) fn warn_of_expired(&self, scan: &Scan<'_>) -> Result<(), SourceError> {
        let ranges = self.finest(scan);
        for series in scan.series {
            if !self.lost(*series, scan, &ranges)?.is_empty() {
                self.diagnostics.warn(missing(self.expired_until()));
                break;
            }
        }
        Ok(())
    }

    /// No row has expired from this time on.
    fn expired_until(&self) -> i64 {
        expired(&self.coverage(), &(i64::MIN..=i64::MAX)).hull().map_or(i64::MIN, |hull| hull.end)
    }

    /// The time ranges of expired rows, ascending, each with the finest rollup that covers it.
    fn finest(&self, scan: &Scan<'_>) -> Vec<(usize, Range<i64>)> {
        let chosen = for_expired(
            &self.coverage(),
            &vec![false; self.rollups.len()],
            &scan.times,
            &self.diagnostics,
        );
        let all = chosen.iter().enumerate().flat_map(|(at, it)| it.iter().map(move |it| (at, it)));
        let mut all: Vec<_> = all.collect();
        all.sort_by_key(|(_, times)| times.start);
        all
    }

    /// The windows of a series that have lost rows, ascending, within some ranges of some rollups.
    pub(super) fn lost(
        &self,
        series: usize,
        scan: &Scan<'_>,
        ranges: &[(usize, Range<i64>)],
    ) -> Result<Vec<ExpiredWindow<'_>>, SourceError> {
        let parts = PARTS.len() - usize::from(!scan.sketches);
        let mut lost: Vec<ExpiredWindow<'_>> = Vec::new();
        for (at, range) in ranges {
            let (one, own) = (&self.rollups[*at], self.known().own.get(*at));
            let Some(number) = own.and_then(|own| own.get(&series)) else { continue };
            let stored = one.windows(*number, scan, range, parts)?;
            lost.extend(stored.into_iter().map(|stored| ExpiredWindow {
                window: stored.times,
                known: stored.summaries,
                rollup: &one.coverage,
            }));
        }
        if series < self.rows.series() {
            let mut left = self.left(series, scan, &lost)?.into_iter();
            lost.retain(|lost| {
                let left = left.next().unwrap_or_default();
                lost.known.iter().zip(left).any(|(known, left)| left < known.count)
            });
        }
        Ok(lost)
    }

    /// How many values of each field remain in each window.
    fn left(
        &self,
        series: usize,
        scan: &Scan<'_>,
        windows: &[ExpiredWindow<'_>],
    ) -> Result<Vec<Vec<u64>>, SourceError> {
        let mut left = vec![vec![0; scan.fields.len()]; windows.len()];
        let (Some(first), Some(last)) = (windows.first(), windows.last()) else {
            return Ok(left);
        };
        let place = |time: i64| {
            let at = windows.partition_point(|lost| lost.window.end <= time);
            windows.get(at).filter(|lost| lost.window.contains(&time)).map(|_| at)
        };
        let together = |times: &RangeInclusive<i64>| {
            let place = place(*times.start());
            place.is_some_and(|at| windows[at].window.contains(times.end()))
        };
        let scan = Scan {
            series: &[series],
            times: first.window.start..=last.window.end - 1,
            newest_first: false,
            enough: None,
            ..scan.clone()
        };
        self.rows.scan_summed(&scan, &together, &mut |_, piece| {
            match piece {
                Piece::Rows(chunk) => {
                    for (row, time) in chunk.times.iter().enumerate() {
                        let Some(at) = place(*time) else { continue };
                        for (count, column) in left[at].iter_mut().zip(chunk.columns) {
                            *count += u64::from(column.has(row));
                        }
                    }
                }
                Piece::Summaries(known) => {
                    if let Some(at) = known.first().and_then(|known| place(known.min.0)) {
                        let counts = left[at].iter_mut().zip(known);
                        counts.for_each(|(count, known)| *count += known.count);
                    }
                }
            }
            ControlFlow::Continue(())
        })?;
        Ok(left)
    }
}
