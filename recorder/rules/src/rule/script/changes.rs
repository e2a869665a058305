//! Collects what a script assigns row by row, and then applies it column by column.
//!
//! Changes must be recorded in the order of their rows. Assigning Rhai's unit value `()` removes a
//! field or a tag.

use std::collections::BTreeMap;
use std::sync::Arc;

use rhai::Dynamic;
use tidewire_table::Value;

use crate::cells::MixedColumn;
use crate::rows::RuleRows;
use crate::rule::RuleRef;
use crate::series::{admit, read_tags};

/// Why a row cannot take what a script has assigned. The text is the reason in the quarantine.
#[derive(Debug, thiserror::Error)]
pub(super) enum AssignmentError {
    #[error("`time` is an integer number of nanoseconds since 1970")]
    TimeNotAnInteger,
    #[error("`{0}` is a map: write `{0}[\"level\"] = 5`")]
    NotAMap(String),
    #[error("`{0}` is not a valid tag or field name")]
    InvalidName(String),
    #[error("`{0}` must be a number, a string or a boolean")]
    NotAScalar(String),
}

#[derive(Default)]
pub(super) struct RowChanges {
    times: Vec<TimeChange>,
    /// The changes of each field, by its name.
    fields: BTreeMap<String, Vec<FieldChange>>,
    tags: Vec<TagChange>,
}

struct TimeChange {
    row: usize,
    time: i64,
}

struct FieldChange {
    row: usize,
    value: Dynamic,
}

struct TagChange {
    row: usize,
    name: String,
    value: Dynamic,
}

impl RowChanges {
    pub fn set_time(&mut self, row: usize, value: &Dynamic) -> Result<(), AssignmentError> {
        let time = value.as_int().map_err(|_| AssignmentError::TimeNotAnInteger)?;
        self.times.push(TimeChange { row, time });
        Ok(())
    }

    pub fn set_field(
        &mut self,
        row: usize,
        name: &str,
        old: &Dynamic,
        new: &Dynamic,
    ) -> Result<(), AssignmentError> {
        check_scalar(name, new)?;
        // A float field stays a float: 100 becomes 100.0.
        let value = match new.as_int() {
            Ok(integer) if old.is_float() => (integer as f64).into(),
            _ => new.clone(),
        };

        // Unlike `entry`, this copies the name only for the first row.
        let change = FieldChange { row, value };
        if let Some(changes) = self.fields.get_mut(name) {
            changes.push(change);
        } else {
            self.fields.insert(name.to_owned(), vec![change]);
        }
        Ok(())
    }

    pub fn set_tag(
        &mut self,
        row: usize,
        name: &str,
        value: &Dynamic,
    ) -> Result<(), AssignmentError> {
        check_scalar(name, value)?;
        self.tags.push(TagChange { row, name: name.to_owned(), value: value.clone() });
        Ok(())
    }

    pub fn apply(self, rule: RuleRef, rows: &mut RuleRows) {
        // Times and series are shared with the input, and are only copied if they change.
        if !self.times.is_empty() {
            let times = Arc::make_mut(&mut rows.times);
            for TimeChange { row, time } in self.times {
                times[row] = time;
            }
        }
        apply_field_changes(self.fields, rows);
        if !self.tags.is_empty() {
            apply_tag_changes(&self.tags, rule, rows);
        }
    }
}

fn apply_field_changes(fields: BTreeMap<String, Vec<FieldChange>>, rows: &mut RuleRows) {
    let mut all_assigned_rows = Vec::new();
    for (name, changes) in fields {
        let mut values = MixedColumn::default();
        let mut assigned_rows = Vec::new();
        for FieldChange { row, value } in changes {
            assigned_rows.push(row);
            put_scalar(&mut values, row, &value);
        }
        rows.overwrite(&name, values, &assigned_rows);
        all_assigned_rows.extend(assigned_rows);
    }

    // Only after all fields is it known whether a row has a value left.
    for row in all_assigned_rows {
        rows.remove_if_empty(row);
    }
}

/// Moves each row with changed tags to the series that has them.
fn apply_tag_changes(changes: &[TagChange], rule: RuleRef, rows: &mut RuleRows) {
    let mut series = rows.series.to_vec();
    for row_changes in changes.chunk_by(|a, b| a.row == b.row) {
        let row = row_changes[0].row;
        let mut tags = read_tags(&rows.table, series[row]);
        for TagChange { name, value, .. } in row_changes {
            tags.retain(|(tag, _)| tag != name);
            tags.push((name.clone(), value.to_string()));
        }

        match admit(&rows.table, &tags) {
            Ok(id) => series[row] = id,
            Err(refusal) => rows.fail(rule, row, None, refusal.to_string()),
        }
    }
    rows.series = Arc::new(series);
}

/// Accepts `()`, and the values that [`put_scalar`] can store.
fn check_scalar(name: &str, value: &Dynamic) -> Result<(), AssignmentError> {
    let is_scalar = value.is_float()
        || value.is_int()
        || value.is_bool()
        || value.is_string()
        || value.is_char()
        || value.is_unit();
    if is_scalar { Ok(()) } else { Err(AssignmentError::NotAScalar(name.to_owned())) }
}

/// Adds a script's value to a column. `()` leaves the row null.
fn put_scalar(column: &mut MixedColumn, row: usize, value: &Dynamic) {
    if let Ok(value) = value.as_float() {
        column.put(row, Value::Float(value));
    } else if let Ok(value) = value.as_int() {
        column.put(row, Value::Integer(value));
    } else if let Ok(value) = value.as_bool() {
        column.put(row, Value::Boolean(value));
    } else if let Ok(value) = value.as_immutable_string_ref() {
        column.put(row, Value::Text(&value));
    } else if let Ok(value) = value.as_char() {
        column.put(row, Value::Text(value.encode_utf8(&mut [0; 4])));
    }
}

/// Whether a script has left a value as it was, in type as well. NaN equals NaN here, and maps
/// always differ.
pub(super) fn is_same_scalar(old: &Dynamic, new: &Dynamic) -> bool {
    if let Ok(old) = old.as_float() {
        return new.as_float().is_ok_and(|new| old == new || (old.is_nan() && new.is_nan()));
    }
    if let Ok(old) = old.as_int() {
        return new.as_int() == Ok(old);
    }
    if let Ok(old) = old.as_immutable_string_ref() {
        return new.as_immutable_string_ref().is_ok_and(|new| *old == *new);
    }
    if let Ok(old) = old.as_bool() {
        return new.as_bool() == Ok(old);
    }
    old.is_unit() && new.is_unit()
}
