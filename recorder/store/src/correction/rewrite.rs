//! Writes the corrected rows of a file into new files, which the index does not list yet.
//!
//! The tables that stay as they are go into one file together. Each edited table is read in
//! *portions*, which are corrected and sorted in memory, and become a file each.

use std::collections::HashMap;
use std::ops::{ControlFlow, RangeInclusive};
use std::sync::Arc;

use tidewire_memory::Share;
use tidewire_table::{
    Batch, Cells, Column, Layer, Piece, ReadRequest, Table, TableView, arrival, part,
};

use super::convert::convert_cells;
use super::edit::{RowKey, TableEdit, tags};
use crate::base::StoreError;
use crate::engine::Shared;
use crate::index::Entry;
use crate::maintenance::compaction::rewrite::OmittedRows;
use crate::rows::{RowFile, table_error};

/// New tags change the order of rows, so they are sorted in memory. Each portion of this size
/// becomes a file.
const PORTION_MEMORY: Share = Share::one_in(16).at_most(64 << 20);

/// A row takes this much for its time and its series.
const ROW_BYTES: usize = 12;

const ALL_TIMES: RangeInclusive<i64> = i64::MIN..=i64::MAX;

/// Files that are to take the place of others. Dropping it removes the new ones.
pub struct Replacement<'s> {
    shared: &'s Shared,
    pub old: Vec<Entry>,
    pub new: Vec<Entry>,
}

impl Drop for Replacement<'_> {
    fn drop(&mut self) {
        self.shared.discard_files(&self.new);
    }
}

impl<'s> Replacement<'s> {
    pub fn new(shared: &'s Shared) -> Self {
        Self { shared, old: Vec::new(), new: Vec::new() }
    }

    /// Writes the successors of a file, if there are edits for it. They keep the journal seq of the
    /// old one, and so its place among overwrites, volumes and the progress of rollups.
    pub fn add(&mut self, file: &Arc<RowFile>, edits: &[&TableEdit<'_>]) -> Result<(), StoreError> {
        if edits.is_empty() {
            return Ok(());
        }

        let shared = self.shared;
        let edit_of = |table: &Table| edits.iter().find(|edit| edit.table == table.name);
        let other_tables = shared.merge_rows(
            std::slice::from_ref(file),
            &ALL_TIMES,
            file.entry.seq,
            vec![file.entry.number],
            |table| edit_of(table).map(|_| OmittedRows::All),
            &|| false,
        )?;
        self.new.extend(other_tables.into_file()?);

        for stored in shared.open_row_file(file)?.tables() {
            if let Some(edit) = edit_of(stored.table()) {
                let view =
                    TableView::columns(stored.table().clone(), vec![Layer::Part(stored.clone())]);
                self.add_table(&file.entry, &view, edit)?;
            }
        }
        self.old.push(file.entry);
        Ok(())
    }

    fn add_table(
        &mut self,
        old: &Entry,
        view: &TableView,
        edit: &TableEdit<'_>,
    ) -> Result<(), StoreError> {
        let mut series = view.series_in(&ALL_TIMES);
        view.all_series().sort(&mut series);
        let fields: Vec<usize> = (0..view.fields().len()).collect();

        let mut portion = Portion::new(view, edit);
        let mut written = Ok(());
        let read = view.read(&ReadRequest::new(&series, &fields), &mut |series, piece| {
            if written.is_err() {
                return ControlFlow::Break(());
            }
            portion.add(series, piece);
            if portion.bytes >= PORTION_MEMORY.bytes() {
                let full = std::mem::replace(&mut portion, Portion::new(view, edit));
                written = self.write(old, full.batch);
            }
            ControlFlow::Continue(())
        });
        read.map_err(table_error)?;
        written?;
        self.write(old, portion.batch)
    }

    fn write(&mut self, old: &Entry, batch: Batch) -> Result<(), StoreError> {
        let runs = batch.into_runs();
        let Some(table) = runs.first().map(|(table, _)| table.clone()) else { return Ok(()) };
        let layers = runs.into_iter().map(|(_, run)| Layer::Run(Arc::new(run))).collect();
        let entry = self.shared.write_row_file(old.seq, vec![old.number], |writer, output| {
            part::merge(writer, &table, layers, &ALL_TIMES, None, &mut |writer| {
                output.drain(writer)
            })
            .map_err(table_error)
        })?;
        self.new.extend(entry);
        // The file of an abandoned store may be incomplete.
        if self.shared.is_abandoned() { Err(StoreError::Closed) } else { Ok(()) }
    }
}

/// Corrected rows in memory. They have a registry of their own, so that queries see no new name
/// before the commit.
struct Portion<'a> {
    view: &'a TableView,
    edit: &'a TableEdit<'a>,
    columns: Vec<NewColumn>,
    /// The old column with the arrival numbers of an event table.
    arrival_column: Option<usize>,
    batch: Batch,
    bytes: usize,
}

struct NewColumn {
    column: Column,
    /// The numbers of the old columns that fill it. There are several if fields are merged, or
    /// if a write took the new name after the correction was checked.
    sources: Vec<usize>,
}

impl<'a> Portion<'a> {
    fn new(view: &'a TableView, edit: &'a TableEdit<'a>) -> Self {
        let schema = view.table().schema.read();
        let mut successors = edit.new_columns(&schema);
        // Writers may have added columns since the view was taken.
        successors.truncate(view.fields().len());

        let mut columns: Vec<NewColumn> = Vec::new();
        let mut places = HashMap::new();
        for (old, new) in successors.into_iter().enumerate() {
            let Some(new) = new else { continue };
            let place = *places.entry(new.clone()).or_insert(columns.len());
            if place == columns.len() {
                columns.push(NewColumn { column: new, sources: Vec::new() });
            }
            columns[place].sources.push(old);
        }

        let arrival_column = schema.arrival().map(|number| number as usize);
        Self { view, edit, columns, arrival_column, batch: Batch::new(Arc::default()), bytes: 0 }
    }

    fn add(&mut self, series: u32, piece: &Piece<'_>) {
        let edit = self.edit;
        let arrivals = self.arrival_column.and_then(|column| *piece.cells.get(column)?);
        let mut kept: Vec<u32> = Vec::new();
        let mut times = Vec::new();
        for (row, &time) in piece.rows.clone().zip(piece.times) {
            if !edit.removes(series, RowKey { time, arrival: arrival(arrivals, row) }) {
                kept.push(row as u32);
                times.push(time);
            }
        }
        if kept.is_empty() {
            return;
        }

        let mut columns = Vec::new();
        for NewColumn { column, sources } in &self.columns {
            let mut parts = Vec::new();
            for cells in sources.iter().filter_map(|old| piece.cells[*old]) {
                let (converted, rest) = convert_cells(cells.gather(&kept), column.kind);
                parts.push(converted);
                // Such values were written after the check. They stay, as a field of their own.
                if let Some(rest) = rest {
                    self.bytes += rest.bytes();
                    columns.push((Column { name: column.name.clone(), kind: rest.kind() }, rest));
                }
            }
            if let Some(cells) = parts.into_iter().reduce(overlay) {
                self.bytes += cells.bytes();
                columns.push((column.clone(), cells));
            }
        }
        self.bytes += ROW_BYTES * kept.len();

        let rows = self.batch.rows(&edit.new_name());
        let unchanged = rows.series(tags(self.view.all_series(), series));
        let retagged = rows.series(edit.new_tags(self.view.all_series(), series));
        let series_at = |time: &i64| if edit.retags(series, *time) { retagged } else { unchanged };
        let new_series: Vec<u32> = times.iter().map(series_at).collect();
        rows.extend(&new_series, times, columns);
    }
}

/// Merges two columns. Where both have a value, that of the newer one counts.
fn overlay(older: Cells, newer: Cells) -> Cells {
    let mut cells = Cells::new(older.kind());
    for row in 0..older.len() {
        match newer.get(row).or(older.get(row)) {
            Some(value) => cells.push(value),
            None => cells.fill_to(row + 1),
        }
    }
    cells
}
