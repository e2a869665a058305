//! Reads the newest stored value of each series, so that the rule `rate` carries on after a
//! restart.

use std::collections::HashMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use tidewire_store::{Store, StoreError};
use tidewire_table::{Cells, Piece, Series, Table, Want};

use super::{Reading, warn_of_damage};
use crate::cells::number_at;
use crate::series::{PerSeries, present_tags};

pub(super) type NewestByField = HashMap<String, PerSeries<Reading>>;

/// Returns the newest readings from `since` on of the wanted numeric fields, by the series IDs of
/// `table`. Series that other replica groups store have none.
pub(super) fn load_newest(
    store: &Store,
    table: &Arc<Table>,
    since: i64,
    is_wanted: impl Fn(&str) -> bool,
) -> Result<NewestByField, StoreError> {
    let times = since..=i64::MAX;
    let view = store.tables().own().view_past_damage(&table.name, &times, &mut warn_of_damage)?;
    let Some(view) = view else { return Ok(NewestByField::new()) };

    let mut field_indices = Vec::new();
    let mut field_names = Vec::new();
    for (index, field) in view.fields().iter().enumerate() {
        if field.kind.is_number() && is_wanted(&field.name) {
            field_indices.push(index);
            field_names.push(field.name.to_string());
        }
    }

    let series = view.series_in(&times);
    let want = Want { times, newest_first: true, ..Want::new(&series, &field_indices) };
    let mut fields = vec![PerSeries::default(); field_indices.len()];
    let mut on_piece = |series: u32, piece: &Piece<'_>| {
        if series as usize >= view.all_series().len() {
            return ControlFlow::Break(());
        }
        fill_from_piece(&mut fields, series, piece)
    };
    view.read_past_damage(&want, &mut on_piece, &mut warn_of_damage);

    // The series of a staging table, or of one that was renewed since, have other IDs than the
    // stored ones.
    if !Arc::ptr_eq(view.table(), table) {
        fields = renumber_readings(fields, &series, view.all_series(), table);
    }
    Ok(field_names.into_iter().zip(fields).collect())
}

/// Takes the readings that a series still lacks from a run of its rows. Pieces arrive newest first,
/// so the series is done once each field has a reading.
fn fill_from_piece(
    fields: &mut [PerSeries<Reading>],
    series: u32,
    piece: &Piece<'_>,
) -> ControlFlow<()> {
    let mut is_complete = true;
    for (cells, readings) in piece.cells.iter().zip(fields) {
        let newest = readings.slot(series);
        if newest.is_none()
            && let Some(cells) = cells
        {
            *newest = last_reading(piece, cells);
        }
        is_complete &= newest.is_some();
    }
    if is_complete { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
}

fn last_reading(piece: &Piece<'_>, cells: &Cells) -> Option<Reading> {
    let mut newest_first = piece.times.iter().zip(piece.rows.clone()).rev();
    newest_first.find_map(|(&time, row)| number_at(cells, row).map(|value| Reading { time, value }))
}

/// Moves the readings of each of `stored_ids` to the ID that its series has in `table`.
fn renumber_readings(
    mut fields: Vec<PerSeries<Reading>>,
    stored_ids: &[u32],
    stored_series: &Series,
    table: &Table,
) -> Vec<PerSeries<Reading>> {
    let mut renumbered = vec![PerSeries::default(); fields.len()];
    for &stored_id in stored_ids {
        let tags: Vec<_> = present_tags(stored_series, stored_id).collect();
        let id = table.number(tags.iter().copied());
        for (to, from) in renumbered.iter_mut().zip(&mut fields) {
            *to.slot(id) = *from.slot(stored_id);
        }
    }
    renumbered
}
