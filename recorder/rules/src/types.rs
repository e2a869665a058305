//! The implicit rule that a field keeps the type that it has in its table. Numbers of another type
//! pass, and are converted where that is lossless.
//!
//! A type that the rule `schema` declares passes too. There is one more exception. A gateway's signals may share a field such as `value`, each in a series
//! of its own, and some of them are never numbers. In such a *shared* field, a series is *bound* to
//! the field's type only once it has had a value of that type.

use std::collections::{HashMap, HashSet};
use std::fmt::Display;
use std::ops::ControlFlow;
use std::sync::Arc;

use tidewire_store::{Store, StoreError, Want};
use tidewire_table::{Cells, Column, Kind, Piece, Table};
use tidewire_text::quote_identifier;

use crate::cells::rows_with_value;
use crate::quality::QualifiedFields;
use crate::rows::{RuleColumn, RuleRows};
use crate::rule::RuleRef;
use crate::series::{Tags, borrow_tags, read_tags};
use tidewire_table::cast::{cast_to_scalar, type_name};

/// These names tell no quantity, so the tags must tell what such a field holds.
const SHARED_FIELDS: [&str; 5] = ["v", "val", "value", "reading", "data"];

#[derive(Debug, Default)]
pub(crate) struct TypeRule {
    /// Whether each series is bound, by field and series ID. A shared field is only tracked from
    /// its first value of a conflicting type on.
    bound_series: HashMap<Arc<str>, HashMap<u32, bool>>,
    /// The fields whose declared type was reported to differ from the stored one.
    reported: HashSet<Arc<str>>,
}

/// An incoming column, and the type that its field should have.
struct ExpectedType {
    column: Column,
    kind: Kind,
}

impl ExpectedType {
    fn is_compatible(&self) -> bool {
        self.column.kind == self.kind || (self.column.kind.is_number() && self.kind.is_number())
    }
}

impl TypeRule {
    /// Checks rows that are about to be stored in `table`. A dry run has no `store`.
    pub fn apply(
        &mut self,
        rule: RuleRef,
        rows: &mut RuleRows,
        table: &Table,
        store: Option<&Store>,
    ) -> Result<(), StoreError> {
        let expectations = expected_types(rows, table);
        self.note_bound_series(rows, &expectations);

        let qualified = QualifiedFields::find_in(rows);
        for expected in expectations.iter().filter(|expected| expected.column.kind != expected.kind)
        {
            // A conversion can merge columns, so the index is looked up each time.
            let Some(index) = rows.index_of(&expected.column) else { continue };
            if expected.is_compatible() {
                convert_numbers(rows, index, expected.kind);
                continue;
            }
            // Readings of bad quality and their statuses may have any type.
            let field = &expected.column.name;
            if qualified.owner(field).is_some() {
                continue;
            }
            if rows.declared.contains(&expected.column) {
                self.report_declared_type(&expected.column, table);
                continue;
            }

            let conflicting_rows: Vec<usize> = rows_to_store(rows, index).collect();
            for row in conflicting_rows {
                if self.is_bound(field, rows, row, table, store)? {
                    let found = type_name(expected.column.kind);
                    let known = type_name(expected.kind);
                    let reason = format!("{field} is {found} here, and {known} in its table");
                    rows.fail(rule, row, Some(index), reason);
                }
            }
        }
        Ok(())
    }

    /// Says once where the values of a declared type are, and how to convert the earlier ones.
    fn report_declared_type(&mut self, declared: &Column, table: &Table) {
        if !self.reported.insert(declared.name.clone()) {
            return;
        }
        let [table, field] = [&*table.name.name, &*declared.name].map(quote_identifier);
        let kind = declared.kind.name();
        tracing::warn!(
            "a rule makes {field} of {table} a {kind}, but its stored values have another type, so \
             the new ones are in a column beside it: to join them, send ALTER TABLE {table} ALTER \
             COLUMN {field} TYPE {kind} to /query"
        );
    }

    /// Whether the series of a row must keep the type that a field has in its table.
    fn is_bound(
        &mut self,
        field: &str,
        rows: &RuleRows,
        row: usize,
        table: &Table,
        store: Option<&Store>,
    ) -> Result<bool, StoreError> {
        // A field that is not shared binds all series.
        let Some(bound) = self.bound_series.get_mut(field) else { return Ok(true) };
        let series = rows.series[row];
        if let Some(is_bound) = bound.get(&series) {
            return Ok(*is_bound);
        }

        let is_bound = match store {
            Some(store) => has_stored_value(store, table, &read_tags(&rows.table, series), field)?,
            None => false,
        };
        bound.insert(series, is_bound);
        Ok(is_bound)
    }

    /// Starts tracking shared fields with a conflict, and then binds each series that has the right
    /// type in these rows.
    fn note_bound_series(&mut self, rows: &RuleRows, expectations: &[ExpectedType]) {
        for expected in expectations {
            if !expected.is_compatible() && is_shared(&expected.column.name) {
                self.bound_series.entry(expected.column.name.clone()).or_default();
            }
        }

        for expected in expectations {
            if expected.is_compatible()
                && let Some(bound) = self.bound_series.get_mut(&expected.column.name)
                && let Some(index) = rows.index_of(&expected.column)
            {
                for row in rows_to_store(rows, index) {
                    bound.insert(rows.series[row], true);
                }
            }
        }
    }
}

fn is_shared(field: &str) -> bool {
    let last_part = field.rsplit_once('.').map_or(field, |(_, last)| last);
    SHARED_FIELDS.iter().any(|shared| last_part.eq_ignore_ascii_case(shared))
}

/// The rows that have a value in a column, and that no rule has removed.
fn rows_to_store(rows: &RuleRows, column: usize) -> impl Iterator<Item = usize> {
    rows_with_value(&rows.columns[column].cells).filter(|row| !rows.removed[*row])
}

/// Lists the columns that have values. A field that is new to the table takes the type of its first
/// column here.
fn expected_types(rows: &RuleRows, table: &Table) -> Vec<ExpectedType> {
    let mut new_fields = HashMap::new();
    let mut expectations = Vec::new();
    for (index, column) in rows.columns.iter().enumerate() {
        if rows_to_store(rows, index).next().is_none() {
            continue;
        }
        let stored_kind = table.schema.read().kind(column.name());
        let kind = match stored_kind {
            Some(kind) => kind,
            None => *new_fields.entry(column.name()).or_insert(column.kind()),
        };
        expectations.push(ExpectedType { column: column.header.clone(), kind });
    }
    expectations
}

/// Converts a column to another numeric type. It stays as it is unless all its values fit.
fn convert_numbers(rows: &mut RuleRows, index: usize, kind: Kind) {
    let RuleColumn { header, cells } = rows.columns[index].clone();
    let mut converted = Cells::new(kind);
    for row in 0..rows.len() {
        let Some(value) = cells.get(row) else { continue };
        let Some(value) = cast_to_scalar(value, kind) else { return };
        converted.put(row, value);
    }
    converted.fill_to(rows.len());
    rows.replace_column(index, Column { kind, ..header }, Arc::new(converted));
}

/// Whether a series has a stored value of the field's type. Values of another type are read under a
/// name with a suffix, so they do not count. Neither do series that other replica groups store.
fn has_stored_value(
    store: &Store,
    table: &Table,
    tags: &Tags,
    field: &str,
) -> Result<bool, StoreError> {
    let all_time = i64::MIN..=i64::MAX;
    let view =
        store.tables().own().view_past_damage(&table.name, &all_time, &mut warn_of_damage)?;
    let Some(view) = view else { return Ok(false) };
    let Some(series) = view.all_series().find(borrow_tags(tags)) else { return Ok(false) };
    let Some(field) = view.fields().iter().position(|stored| *stored.name == *field) else {
        return Ok(false);
    };

    let mut is_found = false;
    let mut look_for_value = |_series: u32, piece: &Piece<'_>| {
        if let Some(cells) = piece.cells[0] {
            is_found |= piece.rows.clone().any(|row| cells.has(row));
        }
        if is_found { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    };
    let series = [series];
    let fields = [field];
    let want = Want { newest_first: true, ..Want::new(&series, &fields) };
    view.read_past_damage(&want, &mut look_for_value, &mut warn_of_damage);
    Ok(is_found)
}

fn warn_of_damage(error: impl Display) {
    tracing::warn!(%error, "types are checked without some earlier values");
}
