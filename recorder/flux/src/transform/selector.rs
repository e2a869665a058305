//! The functions that choose or order the rows of one table in memory.
//!
//! A *selector*, such as `max()`, picks one existing row by its value in a column, and keeps all
//! columns of that row.

use std::cmp::Ordering;
use std::collections::HashSet;
use std::sync::Arc;

use tidewire_influxql::Value;

use crate::error::{Failure, QueryOffset, Result};
use crate::table::{Cells, Column, ColumnKind, Table, encode_values};
use crate::value::total_order;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Selector {
    First,
    Last,
    Min,
    Max,
    /// The smallest value that at least this fraction of the values does not exceed.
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
    pub fn supports(self, input: ColumnKind) -> bool {
        input.is_number() || input == ColumnKind::Time || matches!(self, Self::First | Self::Last)
    }

    /// The error for an unsupported input type.
    pub fn unsupported_input(
        self,
        column: &str,
        input: ColumnKind,
        position: QueryOffset,
    ) -> Failure {
        let name = self.name();
        let kind = input.name();
        let message =
            format!("`{name}` expects numbers, and `{column}` holds values of type {kind}");
        Failure::new(position, message)
            .help("filter for such fields: |> filter(fn: (r) => r._field == \"…\")")
    }

    /// Returns a table with the selected row, or without rows if `column` has only nulls.
    pub(super) fn apply(self, table: &Table, column: &str, position: QueryOffset) -> Result<Table> {
        let input = &table.columns[table.require(column, position)?];
        if !self.supports(input.kind) {
            return Err(self.unsupported_input(column, input.kind, position));
        }

        let value = |row: &usize| input.cells.get(*row);
        let mut rows = (0..table.row_count).filter(|row| !value(row).is_null());
        let row = match self {
            Self::First => rows.next(),
            Self::Last => rows.next_back(),
            // The first of equal values wins. `max_by` returns the last, so it goes backwards.
            Self::Min => rows.min_by(|a, b| total_order(value(a), value(b))),
            Self::Max => rows.rev().max_by(|a, b| total_order(value(a), value(b))),
            Self::Quantile(q) => {
                let mut rows: Vec<usize> = rows.collect();
                rows.sort_by(|a, b| total_order(value(a), value(b)));
                let rank = (q * rows.len() as f64).ceil() as usize;
                rows.get(rank.saturating_sub(1)).copied()
            }
        };
        Ok(table.select_rows(row.as_slice()))
    }
}

/// Skips `offset` rows, and keeps the next `count`.
pub(super) fn limit(table: &Table, count: usize, offset: usize) -> Table {
    let start = offset.min(table.row_count);
    let end = start.saturating_add(count).min(table.row_count);
    table.select_rows(&(start..end).collect::<Vec<usize>>())
}

/// The last rows; `offset` more are left out at the end.
pub(super) fn tail(table: &Table, count: usize, offset: usize) -> Table {
    let end = table.row_count.saturating_sub(offset);
    table.select_rows(&(end.saturating_sub(count)..end).collect::<Vec<usize>>())
}

/// Sorts by some columns, ignoring missing ones. Nulls come first.
pub(super) fn sort(table: &Table, columns: &[Arc<str>], descending: bool) -> Table {
    let columns = columns.iter().filter_map(|name| table.column(name));
    let sort_keys: Vec<&Vec<Value>> = columns
        .filter_map(|column| match &column.cells {
            Cells::Constant(_) => None,
            Cells::Varying(values) => Some(values),
        })
        .collect();

    let mut rows: Vec<usize> = (0..table.row_count).collect();
    rows.sort_by(|a, b| {
        let mut orders =
            sort_keys.iter().map(|values| sort_order(&values[*a], &values[*b], descending));
        orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
    });
    table.select_rows(&rows)
}

/// Nulls come first in either direction.
#[inline]
fn sort_order(a: &Value, b: &Value, descending: bool) -> Ordering {
    let ascending = total_order(a, b);
    if descending && !a.is_null() && !b.is_null() { ascending.reverse() } else { ascending }
}

/// Lists the distinct values of a column as `_value`. A missing column gives one empty string.
pub(super) fn distinct(table: &Table, column: &str) -> Table {
    let (kind, values) = match table.column(column) {
        // A column of the group key has its value even in a table without rows.
        Some(Column { is_key: true, cells, kind, .. }) => (*kind, vec![cells.get(0).clone()]),
        Some(Column { cells, kind, .. }) => (*kind, distinct_values(cells, table.row_count)),
        None => (ColumnKind::Text, vec![Value::from("")]),
    };
    table.key_with_column("_value", kind, values)
}

fn distinct_values(cells: &Cells, row_count: usize) -> Vec<Value> {
    let mut seen = HashSet::new();
    let mut values = Vec::new();
    for row in 0..row_count {
        let value = cells.get(row);
        if seen.insert(encode_values([value])) {
            values.push(value.clone());
        }
    }
    values
}
