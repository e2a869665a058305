//! Selectors, and other functions that choose or order rows.

use std::collections::HashSet;
use std::sync::Arc;

use tidewire_influxql::Value;

use super::aggregate::total;
use crate::error::{Failure, Offset, Result};
use crate::table::{Cells, Column, Kind, Table, append_key};

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Selector {
    First,
    Last,
    Min,
    Max,
    Quantile(f64),
}

impl Selector {
    pub fn name(self) -> &'static str {
        match self {
            Self::First => "first",
            Self::Last => "last",
            Self::Min => "min",
            Self::Max => "max",
            Self::Quantile(_) => "quantile",
        }
    }

    /// Whether it supports this input type.
    pub fn takes(self, of: Kind) -> bool {
        of.is_number() || of == Kind::Time || matches!(self, Self::First | Self::Last)
    }

    /// The error for an unsupported input type.
    pub fn refuse(self, column: &str, of: Kind, at: Offset) -> Failure {
        let (name, kind) = (self.name(), of.name());
        let message =
            format!("`{name}` expects numbers, and `{column}` holds values of type {kind}");
        Failure::new(at, message)
            .help("filter for such fields: |> filter(fn: (r) => r._field == \"…\")")
    }

    pub(super) fn table(self, table: &Table, column: &str, at: Offset) -> Result<Table> {
        let of = &table.columns[table.require(column, at)?];
        if !self.takes(of.kind) {
            return Err(self.refuse(column, of.kind, at));
        }
        let value = |row: &usize| of.cells.get(*row);
        let mut rows = (0..table.rows).filter(|row| !value(row).is_null());
        let row = match self {
            Self::First => rows.next(),
            Self::Last => rows.next_back(),
            // The first of equal ones.
            Self::Min => rows.min_by(|a, b| total(value(a), value(b))),
            Self::Max => rows.rev().max_by(|a, b| total(value(a), value(b))),
            Self::Quantile(q) => {
                let mut rows: Vec<usize> = rows.collect();
                rows.sort_by(|a, b| total(value(a), value(b)));
                let index = (q * rows.len() as f64).ceil() as usize;
                rows.get(index.saturating_sub(1)).copied()
            }
        };
        Ok(table.take(row.as_slice()))
    }
}

pub(super) fn limit(table: &Table, count: usize, offset: usize) -> Table {
    let start = offset.min(table.rows);
    let end = start.saturating_add(count).min(table.rows);
    table.take(&(start..end).collect::<Vec<usize>>())
}

/// The last rows; `offset` more are left out at the end.
pub(super) fn tail(table: &Table, count: usize, offset: usize) -> Table {
    let end = table.rows.saturating_sub(offset);
    table.take(&(end.saturating_sub(count)..end).collect::<Vec<usize>>())
}

/// Sorts by some columns, ignoring missing ones. Nulls come first.
pub(super) fn sort(table: &Table, columns: &[Arc<str>], descending: bool) -> Table {
    let columns = columns.iter().filter_map(|name| table.column(name));
    let by: Vec<&Vec<Value>> = columns
        .filter_map(|column| match &column.cells {
            Cells::Same(_) => None,
            Cells::Each(values) => Some(values),
        })
        .collect();
    let mut rows: Vec<usize> = (0..table.rows).collect();
    rows.sort_by(|a, b| {
        let orders = by.iter().map(|values| match (&values[*a], &values[*b]) {
            (a, b) if descending && !a.is_null() && !b.is_null() => total(a, b).reverse(),
            (a, b) => total(a, b),
        });
        orders.reduce(|first, next| first.then(next)).unwrap_or(std::cmp::Ordering::Equal)
    });
    table.take(&rows)
}

/// The distinct values of a column, as `_value`.
pub(super) fn distinct(table: &Table, column: &str) -> Table {
    let (kind, values) = match table.column(column) {
        Some(Column { key: true, cells, kind, .. }) => (*kind, vec![cells.get(0).clone()]),
        Some(of) => {
            let mut known = HashSet::new();
            let values = (0..table.rows).map(|row| of.cells.get(row)).filter(|value| {
                let mut key = Vec::new();
                append_key(value, &mut key);
                known.insert(key)
            });
            (of.kind, values.cloned().collect())
        }
        None => (Kind::Text, vec![Value::from("")]),
    };
    let mut columns: Vec<Column> = table.keys().cloned().collect();
    columns.retain(|key| *key.name != *"_value");
    let rows = values.len();
    columns.push(Column::new("_value", kind, Cells::Each(values)));
    Table { columns, rows }
}
