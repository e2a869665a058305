//! Tells the texts that identify an alert from those that only describe it.
//!
//! With `SELECT point, last(celsius), last(mode) … GROUP BY point`, the mode is a *detail* for the
//! message. As a label it would end the alert of a hot machine whenever that changes its mode.

use std::collections::BTreeSet;

use tidewire_query::TableSchema;
use tidewire_query::outline::{DetailColumn, Outline};

use crate::recording::StoredTable;
use crate::result::{ColumnKind, ResultSet};
use crate::rules::Rule;
use crate::subject::{SIGNAL_KINDS, column_of, is_tag};

/// Receivers are chosen by this label, also where the query computes it.
const SEVERITY: &str = "severity";

/// Changes the kind of the result's details, so that they do not become labels.
pub(crate) fn mark_details(
    rule: &Rule,
    outline: &Outline,
    table: &StoredTable,
    result: &mut ResultSet,
) {
    let mut details: Vec<&str> = Vec::new();
    let has_readings = selects_readings_of_machines(outline, table, result);
    for detail in &outline.details {
        if detail.is_picked || (has_readings && is_of_fields(detail, outline, &table.schema)) {
            details.push(&detail.name);
        }
    }
    if has_readings && outline.has_wildcard {
        let fields = table.schema.fields.iter().map(|field| field.name.as_str());
        details.extend(fields.filter(|field| !is_key(field, outline, &table.schema)));
    }

    let is_detail = |name: &str| {
        let is_chosen_label = name == SEVERITY || rule.labels.contains_key(name);
        !is_chosen_label && details.iter().any(|detail| detail.eq_ignore_ascii_case(name))
    };
    let texts = result.columns.iter_mut().filter(|column| column.kind == ColumnKind::Text);
    let (details, labels): (Vec<_>, Vec<_>) = texts.partition(|column| is_detail(&column.name));
    if can_tell_rows_apart(labels.len(), outline, &table.schema) {
        for column in details {
            column.kind = ColumnKind::Formatted;
        }
    }
}

/// Whether the rows are measurements, and a tag says whose. In other tables, such as a log, a text
/// field may be all that tells two rows apart.
fn selects_readings_of_machines(
    outline: &Outline,
    table: &StoredTable,
    result: &ResultSet,
) -> bool {
    let schema = &table.schema;
    let names_tag =
        |name: &String| column_of(schema, name).is_some_and(|column| is_tag(schema, column));
    let fixed = outline.conditions.iter().filter(|condition| condition.equals.is_some());
    let has_machine = result.columns.iter().any(|column| names_tag(&column.name))
        || outline.outputs.iter().any(|output| names_tag(&output.column))
        || fixed.flat_map(|condition| &condition.columns).any(names_tag);

    let is_used = |field: &str| {
        outline.has_wildcard
            || outline.used_columns.iter().any(|name| column_of(schema, name) == Some(field))
    };
    let has_signal = schema
        .fields
        .iter()
        .any(|field| SIGNAL_KINDS.contains(&field.kind) && is_used(&field.name));
    has_machine && has_signal && !table.has_events
}

/// Whether a column is computed only from fields that the query does not group by.
fn is_of_fields(detail: &DetailColumn, outline: &Outline, schema: &TableSchema) -> bool {
    let is_plain_field = |name: &String| {
        column_of(schema, name)
            .is_some_and(|column| !is_tag(schema, column) && !is_key(column, outline, schema))
    };
    !detail.columns.is_empty() && detail.columns.iter().all(is_plain_field)
}

fn is_key(column: &str, outline: &Outline, schema: &TableSchema) -> bool {
    outline.key_columns.iter().any(|key| column_of(schema, key) == Some(column))
}

/// A query may group by a number, or by a tag that it does not select. Then a picked text, such as
/// `last(name)`, stands for that key.
fn can_tell_rows_apart(label_count: usize, outline: &Outline, schema: &TableSchema) -> bool {
    let keys = outline.key_columns.iter().filter_map(|key| column_of(schema, key));
    let keys: BTreeSet<&str> = keys.filter(|key| *key != "time").collect();
    label_count >= keys.len()
}
