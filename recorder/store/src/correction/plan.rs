//! The plan of a correction: its effect on one snapshot, worked out before anything is changed.
//!
//! It has an edit for each affected table. Rollups are tables too and get edits of their own. For
//! them the plan also notes which windows have to be built again.

use std::ops::{ControlFlow, Range, RangeInclusive};

use tidewire_table::{Piece, ReadRequest, TableName, TableView, arrival};

use super::edit::{RowKey, TableEdit};
use crate::base::StoreError;
use crate::index::marks::named_source;
use crate::index::{Ranges, Rollup, Volume, floor};
use crate::rows::{RowFile, Tables, table_error};

#[derive(Default)]
pub struct CorrectionPlan<'c> {
    pub edits: Vec<TableEdit<'c>>,
    pub rollups: Vec<RollupEffect>,
    pub removed_rows: u64,
    pub removed_windows: u64,
    /// The first and the last time at which two rows would get the same tags.
    pub collisions: Option<(i64, i64)>,
    /// Why a conversion would lose a value.
    pub lossy_conversion: Option<StoreError>,
}

/// One rollup of a corrected table.
pub struct RollupEffect {
    /// The corrected table.
    pub source: TableName,
    /// The table with the rollup's rows.
    pub table: TableName,
    /// The length of a window in ns.
    pub every: i64,
    /// Where rows may have expired.
    gone: Ranges,
    /// The windows that have to be built again.
    pub dirty: Vec<Range<i64>>,
    /// The windows that would have to be built again, but whose rows may have expired.
    pub lost: Vec<Range<i64>>,
}

impl RollupEffect {
    /// The rollups of a table, including those that are no longer updated.
    pub fn all(tables: &Tables, source: &TableName) -> Vec<Self> {
        let rolled = tables.marks.get(source);
        if rolled.is_some_and(|rolled| rolled.is_topic) {
            return Vec::new();
        }

        let marked = rolled.map(|rolled| rolled.gone()).unwrap_or_default();
        let gone = marked.union(&tables.expired_without_marks());
        let mut rollups = Vec::new();
        for table in tables.catalog.tables_of(&source.database) {
            if table.name == source.name
                && named_source(table).as_ref() == Some(source)
                && let Some(every) = Rollup::named_length(table).filter(|every| *every > 0)
            {
                rollups.push(Self {
                    source: source.clone(),
                    table: table.clone(),
                    every,
                    gone: gone.clone(),
                    dirty: Vec::new(),
                    lost: Vec::new(),
                });
            }
        }
        rollups
    }

    pub fn window(&self, time: i64) -> Range<i64> {
        let start = floor(time, self.every);
        start..start.saturating_add(self.every)
    }

    /// The times of all windows that overlap a range.
    pub fn around(&self, times: &RangeInclusive<i64>) -> RangeInclusive<i64> {
        self.window(*times.start()).start..=self.window(*times.end()).end - 1
    }

    /// Whether rows of the window around a time may have expired.
    pub fn has_expired(&self, time: i64) -> bool {
        self.gone.overlaps(&self.window(time))
    }

    /// Notes that a stored window is removed, and has to be built again.
    pub fn rebuild(&mut self, start: i64) {
        self.dirty.push(self.window(start));
        if self.has_expired(start) {
            self.lost.push(self.window(start));
        }
    }
}

impl CorrectionPlan<'_> {
    /// The edits that may change rows of a local file.
    pub fn edits_of(
        &self,
        tables: &Tables,
        file: &RowFile,
    ) -> Result<Vec<&TableEdit<'_>>, StoreError> {
        let mut found = Vec::new();
        for edit in self.edits.iter().filter(|edit| edit.overlaps(&file.entry)) {
            let part = file.open(&tables.registry, &tables.cache)?;
            let Some(table) = tables.registry.find(&edit.table) else { continue };
            let mut series = part.of_table(table.id).flat_map(|stored| stored.series());
            if series.any(|series| edit.changes_series(*series)) {
                found.push(edit);
            }
        }
        Ok(found)
    }

    /// The offloaded volumes of a snapshot whose rows may change.
    pub fn offloaded_volumes(&self, tables: &Tables) -> Result<Vec<Volume>, StoreError> {
        let mut found = Vec::new();
        for (volume, content) in tables.volumes.away() {
            let files = tables.borrowed.tables(volume, &content)?;
            let may_change = |edit: &TableEdit<'_>| {
                files.iter().any(|file| edit.overlaps(&file.entry) && file.may_have(&edit.table))
            };
            if self.edits.iter().any(may_change) {
                found.push(*volume);
            }
        }
        Ok(found)
    }
}

/// Visits the rows of some series, series by series and in the order of their keys. `visit` gets
/// the series, the key, a piece with the cells of `fields`, and the row's index in those.
pub fn each_row(
    view: &TableView,
    series: &[u32],
    fields: &[usize],
    times: &RangeInclusive<i64>,
    mut visit: impl FnMut(u32, RowKey, &Piece<'_>, usize),
) -> Result<(), StoreError> {
    // The arrival numbers of an event table are read as one more field.
    let with_arrival: Vec<usize> = fields.iter().copied().chain(view.arrival()).collect();
    let request = ReadRequest { times: times.clone(), ..ReadRequest::new(series, &with_arrival) };
    let read = view.read(&request, &mut |series, piece| {
        let arrivals = piece.cells.get(fields.len()).copied().flatten();
        for (time, row) in piece.times.iter().zip(piece.rows.clone()) {
            visit(series, RowKey { time: *time, arrival: arrival(arrivals, row) }, piece, row);
        }
        ControlFlow::Continue(())
    });
    read.map_err(table_error)
}
