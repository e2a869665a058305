//! Cancellation of InfluxQL queries.

use std::ops::{ControlFlow, RangeInclusive};
use std::sync::atomic::{AtomicBool, Ordering};

use tidewire_influxql::{
    Field, Piece, Policy, Scan, Source, SourceError, Summary, Table, Take, TakePiece, Windows,
};

/// Returns `true` once a query is cancelled, by a timeout or because its client is gone.
pub type Stop<'a> = dyn Fn() -> bool + Sync + 'a;

/// The query was cancelled.
#[derive(Debug, thiserror::Error)]
#[error(
    "the query was stopped since it took too long, or by an admin; select a shorter time or fewer series"
)]
pub struct Stopped;

pub(crate) struct Cancellable<'s> {
    pub source: &'s dyn Source,
    pub stop: &'s Stop<'s>,
}

struct CancellableTable<'s> {
    table: Box<dyn Table + 's>,
    stop: &'s Stop<'s>,
}

impl Source for Cancellable<'_> {
    fn policies(&self) -> Result<Vec<Policy>, SourceError> {
        self.source.policies()
    }

    fn measurements(&self, policy: Option<&str>) -> Result<Vec<String>, SourceError> {
        self.source.measurements(policy)
    }

    fn table(
        &self,
        policy: Option<&str>,
        measurement: &str,
    ) -> Result<Option<Box<dyn Table + '_>>, SourceError> {
        if (self.stop)() {
            return Err(Stopped.into());
        }
        let table = self.source.table(policy, measurement)?;
        Ok(table
            .map(|table| Box::new(CancellableTable { table, stop: self.stop }) as Box<dyn Table>))
    }
}

impl CancellableTable<'_> {
    fn read(
        &self,
        read: impl FnOnce(&dyn Fn() -> bool) -> Result<(), SourceError>,
    ) -> Result<(), SourceError> {
        let stopped = AtomicBool::new(false);
        let stop = || {
            let stop = stopped.load(Ordering::Relaxed) || (self.stop)();
            stopped.store(stop, Ordering::Relaxed);
            stop
        };
        read(&stop)?;
        if stopped.into_inner() { Err(Stopped.into()) } else { Ok(()) }
    }
}

impl Table for CancellableTable<'_> {
    fn tags(&self) -> &[String] {
        self.table.tags()
    }

    fn fields(&self) -> &[Field] {
        self.table.fields()
    }

    fn prepare(&self, times: &RangeInclusive<i64>) -> Result<(), SourceError> {
        self.table.prepare(times)
    }

    fn series(&self) -> usize {
        self.table.series()
    }

    fn alive(&self) -> Vec<usize> {
        self.table.alive()
    }

    fn tag(&self, series: usize, tag: usize) -> &str {
        self.table.tag(series, tag)
    }

    fn series_with(&self, tag: usize, value: &str) -> Option<Vec<usize>> {
        self.table.series_with(tag, value)
    }

    fn scan(&self, scan: &Scan<'_>, take: &mut Take<'_>) -> Result<(), SourceError> {
        self.read(|stop| {
            self.table.scan(scan, &mut |series, chunk| match stop() {
                true => ControlFlow::Break(()),
                false => take(series, chunk),
            })
        })
    }

    fn miss(&self, scan: &Scan<'_>) -> Result<(), SourceError> {
        self.table.miss(scan)
    }

    fn scan_summed(
        &self,
        scan: &Scan<'_>,
        together: &dyn Fn(&RangeInclusive<i64>) -> bool,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        self.read(|stop| {
            self.table.scan_summed(scan, together, &mut |series, piece: Piece<'_>| match stop() {
                true => ControlFlow::Break(()),
                false => take(series, piece),
            })
        })
    }

    fn scan_windows(
        &self,
        scan: &Scan<'_>,
        windows: &Windows,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        self.read(|stop| {
            self.table.scan_windows(scan, windows, &mut |series, piece: Piece<'_>| match stop() {
                true => ControlFlow::Break(()),
                false => take(series, piece),
            })
        })
    }

    fn summary(&self, series: usize, field: usize, times: &RangeInclusive<i64>) -> Option<Summary> {
        self.table.summary(series, field, times)
    }
}
