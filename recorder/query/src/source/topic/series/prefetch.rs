//! Rows of series that were read with others, before they were asked for.

use std::collections::HashMap;
use std::ops::RangeInclusive;

use datafusion::arrow::array::RecordBatch;
use tidewire_influxql::Scan;

/// Statements group by tags, and ask for one group after the other. Where the samples of many series
/// lie in the same blocks, reading these for each of them would take long.
#[derive(Default)]
pub(super) struct Prefetch {
    scan: Option<ScanKey>,
    /// How many series were asked for by this scan.
    asked: usize,
    rows: HashMap<usize, Rows>,
    /// Bytes of payload of all rows.
    bytes: usize,
}

/// All rows of a series.
pub(super) struct Rows {
    pub batches: Vec<RecordBatch>,
    /// Of payload.
    pub bytes: usize,
}

/// What scans have in common whose rows are alike.
#[derive(PartialEq)]
struct ScanKey {
    fields: Vec<usize>,
    times: RangeInclusive<i64>,
    newest_first: bool,
    enough: Option<usize>,
}

impl Prefetch {
    /// The rows of a series, if they are here.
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
        self.asked += 1;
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

    /// Whether the others are likely to be asked for, too.
    pub(super) fn is_worth_it(&self) -> bool {
        self.asked > 1
    }
}
