//! Rows of series that were read along with others, before they were requested.

use std::collections::HashMap;
use std::ops::RangeInclusive;

use datafusion::arrow::array::RecordBatch;
use tidewire_influxql::Scan;

/// A query reads its groups one after the other. If many series share blocks, reading those again for each series would be slow.
#[derive(Default)]
pub(super) struct Prefetch {
    scan: Option<ScanKey>,
    /// How many series were requested with this key.
    requests: usize,
    rows: HashMap<usize, Rows>,
    bytes: usize,
}

pub(super) struct Rows {
    pub batches: Vec<RecordBatch>,
    pub bytes: usize,
}

/// Scans with equal keys return the same rows for a series.
#[derive(PartialEq)]
struct ScanKey {
    fields: Vec<usize>,
    times: RangeInclusive<i64>,
    newest_first: bool,
    enough: Option<usize>,
}

impl Prefetch {
    pub(super) fn take(&mut self, scan: &Scan<'_>, series: usize) -> Option<Vec<RecordBatch>> {
        let same = ScanKey {
            fields: scan.fields.to_vec(),
            times: scan.times.clone(),
            newest_first: scan.newest_first,
            enough: scan.enough,
        };
        if self.scan.as_ref() != Some(&same) {
            *self = Self { scan: Some(same), ..Self::default() };
        }
        self.requests += 1;
        let rows = self.rows.remove(&series)?;
        self.bytes -= rows.bytes;
        Some(rows.batches)
    }

    pub(super) fn put(&mut self, series: usize, rows: Rows) {
        self.bytes += rows.bytes;
        self.rows.insert(series, rows);
    }

    pub(super) fn has(&self, series: usize) -> bool {
        self.rows.contains_key(&series)
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether further series are likely to be requested.
    pub(super) fn pays_off(&self) -> bool {
        self.requests > 1
    }
}
