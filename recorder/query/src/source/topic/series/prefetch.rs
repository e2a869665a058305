//! Holds the rows of series that were read along with others, before they were requested.
//!
//! An InfluxQL query reads its groups one after the other. If many series share blocks, reading
//! those again for each series would be slow.

use std::collections::HashMap;
use std::ops::RangeInclusive;

use datafusion::arrow::array::RecordBatch;
use tidewire_influxql::Scan;

/// The prefetched rows of one kind of scan.
#[derive(Default)]
pub(super) struct Prefetch {
    scan: Option<ScanKey>,
    /// How many series were requested with this key.
    requests: usize,
    /// The rows by series number.
    rows: HashMap<usize, PrefetchedRows>,
    /// The payload bytes of all rows.
    bytes: usize,
}

pub(super) struct PrefetchedRows {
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
    /// Removes the rows of a series and returns them. A scan with another key discards all rows.
    pub(super) fn take(&mut self, scan: &Scan<'_>, series: usize) -> Option<Vec<RecordBatch>> {
        let key = ScanKey {
            fields: scan.fields.to_vec(),
            times: scan.times.clone(),
            newest_first: scan.newest_first,
            enough: scan.enough,
        };
        if self.scan.as_ref() != Some(&key) {
            *self = Self { scan: Some(key), ..Self::default() };
        }
        self.requests += 1;
        let rows = self.rows.remove(&series)?;
        self.bytes -= rows.bytes;
        Some(rows.batches)
    }

    pub(super) fn put(&mut self, series: usize, rows: PrefetchedRows) {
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
