//! The implicit rule that a field keeps its type.
//!
//! A gateway's signals may share a field such as `value`, each in a series of its own, and some of them are never numbers. The
//! type of such a field binds a series only once that has had a value of it.

use std::collections::HashMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use tidewire_store::{Store, StoreError, Want};
use tidewire_table::{Cells, Column, Kind, Piece, Table};

use crate::quality::QualifiedFields;
use crate::rows::{Rows, RuleRef, tags, type_name};
use crate::rule::{Cast, cast};

/// These names tell no quantity, so the tags must tell what such a field holds.
const SHARED_FIELDS: [&str; 5] = ["v", "val", "value", "reading", "data"];

/// For each shared field that has come in another type: whether each series has had the type of its table.
#[derive(Debug, Default)]
pub(crate) struct TypeRule(HashMap<Arc<str>, HashMap<u32, bool>>);

fn is_shared(field: &str) -> bool {
    let last = field.rsplit_once('.').map_or(field, |(_, last)| last);
    SHARED_FIELDS.iter().any(|shared| last.eq_ignore_ascii_case(shared))
}

fn are_alike(one: Kind, other: Kind) -> bool {
    one == other || one.is_number() && other.is_number()
}

/// The rows that are to be stored with a value of a column.
fn stored_rows<'a>(rows: &'a Rows, cells: &'a Cells) -> impl Iterator<Item = usize> + 'a {
    (0..cells.len()).filter(|row| !rows.removed[*row] && cells.has(*row))
}

impl TypeRule {
    /// Numbers are converted where that is lossless.
    pub fn apply(
        &mut self,
        at: RuleRef,
        rows: &mut Rows,
        table: &Table,
        store: Option<&Store>,
    ) -> Result<(), StoreError> {
        let columns = expected_kinds(rows, table);
        self.note_bound_series(rows, &columns);
        let qualified = QualifiedFields::of(rows);
        for (column, kind) in columns.into_iter().filter(|(column, kind)| column.kind != *kind) {
            let Some(index) = rows.index_of(&column) else { continue };
            if are_alike(kind, column.kind) {
                convert_numbers(rows, index, kind);
                continue;
            }
            if qualified.owner(&column.name).is_some() {
                continue;
            }
            for row in stored_rows(rows, &rows.columns[index].1).collect::<Vec<_>>() {
                if self.binds(&column.name, rows, row, table, store)? {
                    let reason = format!(
                        "{} is {} here, and {} in its table",
                        column.name,
                        type_name(column.kind),
                        type_name(kind)
                    );
                    rows.fail(at, row, Some(index), reason);
                }
            }
        }
        Ok(())
    }

    /// Whether the series of a row must keep the type that a field has in its table.
    fn binds(
        &mut self,
        field: &str,
        rows: &Rows,
        row: usize,
        table: &Table,
        store: Option<&Store>,
    ) -> Result<bool, StoreError> {
        let Some(bound) = self.0.get_mut(field) else { return Ok(true) };
        let series = rows.series[row];
        let is_bound = match (bound.get(&series), store) {
            (Some(is_bound), _) => *is_bound,
            (None, Some(store)) => {
                has_stored_value(store, table, &tags(&rows.table, series), field)?
            }
            (None, None) => false,
        };
        bound.insert(series, is_bound);
        Ok(is_bound)
    }

    fn note_bound_series(&mut self, rows: &Rows, columns: &[(Column, Kind)]) {
        for (column, _) in columns.iter().filter(|(column, kind)| !are_alike(column.kind, *kind)) {
            if is_shared(&column.name) {
                self.0.entry(column.name.clone()).or_default();
            }
        }
        for (column, _) in columns.iter().filter(|(column, kind)| are_alike(column.kind, *kind)) {
            if let Some(bound) = self.0.get_mut(&column.name)
                && let Some(index) = rows.index_of(column)
            {
                bound.extend(
                    stored_rows(rows, &rows.columns[index].1).map(|row| (rows.series[row], true)),
                );
            }
        }
    }
}

/// The columns that have values, each with the type of its field: the table's, or else the first of these rows.
fn expected_kinds(rows: &Rows, table: &Table) -> Vec<(Column, Kind)> {
    let mut first = HashMap::new();
    let mut expected = Vec::new();
    for (column, cells) in &rows.columns {
        if stored_rows(rows, cells).next().is_some() {
            let known = table.schema.read().kind(&column.name);
            let kind = known.unwrap_or_else(|| *first.entry(&column.name).or_insert(column.kind));
            expected.push((column.clone(), kind));
        }
    }
    expected
}

/// Leaves the column as it is unless all its values fit.
fn convert_numbers(rows: &mut Rows, index: usize, kind: Kind) {
    let (column, cells) = rows.columns[index].clone();
    let mut output = Cells::new(kind);
    for row in 0..rows.len() {
        let Some(value) = cells.get(row) else { continue };
        let Some(Cast::Other(value)) = cast(value, kind) else { return };
        output.put(row, value);
    }
    output.fill_to(rows.len());
    rows.replace(index, Column { kind, ..column }, Arc::new(output));
}

/// Values of another type are read under a name with a suffix, so they do not count. Neither do series that other groups store.
fn has_stored_value(
    store: &Store,
    table: &Table,
    tags: &[(String, String)],
    field: &str,
) -> Result<bool, StoreError> {
    let mut damaged =
        |error: StoreError| tracing::warn!(%error, "types are checked without some earlier values");
    let view =
        store.tables().own().view_past_damage(&table.name, &(i64::MIN..=i64::MAX), &mut damaged)?;
    let Some(view) = view else { return Ok(false) };
    let series = view.all_series().find(tags.iter().map(|(name, value)| (&**name, &**value)));
    let field = view.fields().iter().position(|known| *known.name == *field);
    if series.is_none() || field.is_none() {
        return Ok(false);
    }
    let want = Want { newest_first: true, ..Want::new(series.as_slice(), field.as_slice()) };
    let mut is_found = false;
    let mut take = |_: u32, piece: &Piece<'_>| {
        is_found |=
            piece.cells[0].is_some_and(|cells| piece.rows.clone().any(|row| cells.has(row)));
        if is_found { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    };
    view.read_past_damage(&want, &mut take, &mut |error| {
        tracing::warn!(%error, "types are checked without some earlier values");
    });
    Ok(is_found)
}
