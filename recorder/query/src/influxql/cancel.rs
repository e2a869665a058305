//! Cancels InfluxQL queries. The executor knows nothing of cancellation, so its source is wrapped
//! in one that checks for it before each table that is opened and each chunk that is read.

use std::ops::{ControlFlow, RangeInclusive};

use tidewire_influxql::{
    Field, Policy, Scan, Source, SourceError, Summary, Table, Take, TakePiece, Windows,
};

/// Returns `true` once a query is cancelled, by a timeout or because its client is gone.
pub type Stop<'a> = dyn Fn() -> bool + Sync + 'a;

/// The query was cancelled.
#[derive(Debug, thiserror::Error)]
#[error(
    "the query was stopped since it took too long, or by an admin; select a shorter time or fewer series"
)]
pub struct Stopped;

pub(crate) struct CancellableSource<'s> {
    pub source: &'s dyn Source,
    pub stop: &'s Stop<'s>,
}

struct CancellableTable<'s> {
    table: Box<dyn Table + 's>,
    stop: &'s Stop<'s>,
}

impl Source for CancellableSource<'_> {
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
        let Some(table) = self.source.table(policy, measurement)? else { return Ok(None) };
        Ok(Some(Box::new(CancellableTable { table, stop: self.stop })))
    }
}

/// Remembers whether a scan was cut short. Its callback can only skip rows, so without this the
/// query would take an incomplete scan for a successful one.
struct StopLatch<'s> {
    stop: &'s Stop<'s>,
    is_stopped: bool,
}

impl<'s> StopLatch<'s> {
    fn new(stop: &'s Stop<'s>) -> Self {
        Self { stop, is_stopped: false }
    }

    /// Breaks from the moment at which the query is cancelled.
    fn check(&mut self) -> ControlFlow<()> {
        self.is_stopped = self.is_stopped || (self.stop)();
        if self.is_stopped { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    fn finish(self) -> Result<(), SourceError> {
        if self.is_stopped { Err(Stopped.into()) } else { Ok(()) }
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
        let mut latch = StopLatch::new(self.stop);
        self.table.scan(scan, &mut |series, chunk| {
            latch.check()?;
            take(series, chunk)
        })?;
        latch.finish()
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
        let mut latch = StopLatch::new(self.stop);
        self.table.scan_summed(scan, together, &mut |series, piece| {
            latch.check()?;
            take(series, piece)
        })?;
        latch.finish()
    }

    fn scan_windows(
        &self,
        scan: &Scan<'_>,
        windows: &Windows,
        take: &mut TakePiece<'_>,
    ) -> Result<(), SourceError> {
        let mut latch = StopLatch::new(self.stop);
        self.table.scan_windows(scan, windows, &mut |series, piece| {
            latch.check()?;
            take(series, piece)
        })?;
        latch.finish()
    }

    fn summary(&self, series: usize, field: usize, times: &RangeInclusive<i64>) -> Option<Summary> {
        self.table.summary(series, field, times)
    }
}
