//! A *window*: the rows that some tables have between two times, encoded as samples.
//!
//! The store delivers rows series by series, where a series is the rows with the same tags. A
//! window collects them in memory, and then sorts them by time. It stops reading when it
//! *overflows* its limits. It is incomplete then, and its owner tries again with a narrower range.

use std::cell::Cell;
use std::collections::HashSet;
use std::ops::{ControlFlow, Range, RangeInclusive};

use bytes::Bytes;
use tidewire_idl::Sample;
use tidewire_store::{Piece, StoreError, TableView, Tables, Want};
use tidewire_table::TableError;

use super::series::{SeriesEncoder, StoredRow, TableTags};
use super::{TableSource, readable_view};
use crate::timeline::TimelineItem;

/// This bounds the memory of a window whose rows are large.
const MAX_PAYLOAD_BYTES: usize = 64 << 20;

/// Series are requested in small groups, since the window may overflow after any of them.
const SERIES_PER_READ: usize = 64;

/// The state that lasts from one window to the next.
pub(super) struct ScanState {
    /// If this is set, only rows of these collection points are read.
    points: Option<Vec<String>>,
    /// The sources that have had their warning about rows that cannot be encoded.
    warned_sources: HashSet<usize>,
    /// What could not be read since the last complete window.
    pub damaged: Vec<StoreError>,
}

impl ScanState {
    pub fn new(points: Option<Vec<String>>) -> Self {
        Self { points, warned_sources: HashSet::new(), damaged: Vec::new() }
    }
}

/// The table that is being read.
struct OpenTable<'a> {
    source: &'a TableSource,
    view: &'a TableView,
    tags: TableTags<'a>,
    /// The columns to read: all fields and then, in an event table, the arrival numbers.
    columns: Vec<usize>,
}

struct EncodedRow {
    time: i64,
    /// This orders the rows of an event table that have the same time.
    arrival: i64,
    /// The index in [`RowWindow::series`].
    series: usize,
    /// The range in [`RowWindow::payloads`], which is empty if the row cannot be encoded.
    payload: Range<usize>,
}

pub(crate) struct RowWindow {
    times: RangeInclusive<i64>,
    /// With `None` the window never overflows, neither by rows nor by bytes.
    max_rows: Option<usize>,
    rows: Vec<EncodedRow>,
    series: Vec<SeriesEncoder>,
    /// The payloads of all rows share one allocation.
    payloads: Vec<u8>,
    damaged: Vec<StoreError>,
}

impl RowWindow {
    pub fn new(times: RangeInclusive<i64>, max_rows: Option<usize>) -> Self {
        Self {
            times,
            max_rows,
            rows: Vec::new(),
            series: Vec::new(),
            payloads: Vec::new(),
            damaged: Vec::new(),
        }
    }

    pub fn len(&self) -> usize {
        self.rows.len()
    }

    /// The last time of the window's range.
    pub fn end(&self) -> i64 {
        *self.times.end()
    }

    /// The earliest and the latest time of the rows that were read.
    pub fn time_bounds(&self) -> (i64, i64) {
        let times = self.rows.iter().map(|row| row.time);
        let earliest = times.clone().min().unwrap_or_default();
        let latest = times.max().unwrap_or_default();
        (earliest, latest)
    }

    pub fn has_overflowed(&self) -> bool {
        let Some(max_rows) = self.max_rows else { return false };
        self.rows.len() > max_rows || self.payloads.len() > MAX_PAYLOAD_BYTES
    }

    /// Adds the undamaged rows of some tables, until the window overflows.
    pub(super) fn read(&mut self, tables: &Tables, sources: &[TableSource], scan: &mut ScanState) {
        for source in sources {
            let mut on_damage = |error| scan.damaged.push(error);
            if let Some(view) = readable_view(tables, &source.name, &self.times, &mut on_damage) {
                self.read_table(source, &view, scan);
            }
            if self.has_overflowed() {
                return;
            }
        }
    }

    fn read_table(&mut self, source: &TableSource, view: &TableView, scan: &mut ScanState) {
        let table = OpenTable {
            source,
            view,
            tags: TableTags::new(view.all_series()),
            columns: (0..view.fields().len()).chain(view.arrival()).collect(),
        };

        let mut series = view.series_in(&self.times);
        if let Some(points) = &scan.points {
            series.retain(|series| {
                let own = table.tags.point_of(*series);
                let selects = |point: &String| {
                    point == own || (point.ends_with('/') && own.starts_with(point))
                };
                points.iter().any(selects)
            });
        }

        for group in series.chunks(SERIES_PER_READ) {
            self.read_series(&table, group, scan);
            if self.has_overflowed() {
                return;
            }
        }
    }

    fn read_series(&mut self, table: &OpenTable<'_>, group: &[u32], scan: &mut ScanState) {
        let request = Want { times: self.times.clone(), ..Want::new(group, &table.columns) };
        let has_damage = Cell::new(false);
        let mut on_damage = |error| {
            has_damage.set(true);
            scan.damaged.push(to_store_error(error));
        };

        // A series may come in several pieces, one after another.
        let mut current_series = None;
        let mut on_piece = |series: u32, piece: &Piece<'_>| {
            if current_series != Some(series) {
                current_series = Some(series);
                self.series.push(SeriesEncoder::new(table.source.index, &table.tags, series));
            }
            self.add_piece(table, piece, has_damage.get(), &mut scan.warned_sources);
            if self.has_overflowed() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };

        table.view.read_past_damage(&request, &mut on_piece, &mut on_damage);
    }

    /// Adds rows of the series that was added last.
    fn add_piece(
        &mut self,
        table: &OpenTable<'_>,
        piece: &Piece<'_>,
        has_damage: bool,
        warned_sources: &mut HashSet<usize>,
    ) {
        let series = self.series.len() - 1;
        for (&time, index) in piece.times.iter().zip(piece.rows.clone()) {
            let row = StoredRow { view: table.view, columns: piece.cells, index };
            // Nothing may be left of a row after damage.
            if has_damage && !row.has_any_field() {
                continue;
            }

            let start = self.payloads.len();
            if let Err(reason) = self.series[series].encode(&row, &mut self.payloads)
                && warned_sources.insert(table.source.index)
            {
                let name = &table.source.name;
                tracing::warn!(table = %name, "rows that fit no sample are skipped: {reason}");
            }

            // Even a row without a payload is kept, so that the player can count it as skipped.
            let payload = start..self.payloads.len();
            self.rows.push(EncodedRow { time, arrival: row.arrival(), series, payload });
        }
    }

    /// Sorts the rows by time, and attaches the read errors.
    pub fn finish(mut self, damaged: Vec<StoreError>) -> Self {
        self.rows.sort_by_key(|row| (row.time, row.arrival));
        self.damaged = damaged;
        self
    }

    /// The read errors, and then the rows as samples, each with the index of its source.
    pub fn into_items(self) -> impl Iterator<Item = TimelineItem> {
        let Self { rows, series, payloads, damaged, .. } = self;
        let payloads = Bytes::from(payloads);
        let samples = rows.into_iter().map(move |row| {
            let series = &series[row.series];
            let sample =
                Sample { info: series.sample_info(row.time), payload: payloads.slice(row.payload) };
            Ok((series.source, sample))
        });
        damaged.into_iter().map(Err).chain(samples)
    }
}

fn to_store_error(error: TableError) -> StoreError {
    match error {
        TableError::Io { path, source } => StoreError::Io { path, doing: "read", source },
        TableError::Damaged { path, offset, what } => {
            StoreError::Damaged { file: path, offset, what }
        }
        other => StoreError::Option { option: "tables", what: other.to_string() },
    }
}
