//! `group()`, which gives tables a new *group key*: the columns that are constant within each
//! table.
//!
//! Each table is split where the new key's values differ, and then parts with equal keys are
//! merged.

use std::cmp::Ordering;
use std::sync::Arc;

use tidewire_influxql::Value;

use crate::error::{QueryOffset, Result};
use crate::merge::{group_by_key, merge};
use crate::table::{Cells, Table, TableLimits, encode_values};
use crate::value::compare;

/// Groups rows by `columns`, and sorts the tables by these. With `except`, it groups by all other
/// columns and does not sort.
pub(super) fn group(
    tables: Vec<Table>,
    columns: &[Arc<str>],
    except: bool,
    limits: TableLimits,
    position: QueryOffset,
) -> Result<Vec<Table>> {
    let mut parts = Vec::with_capacity(tables.len());
    for mut table in tables {
        for column in &mut table.columns {
            let is_listed = columns.contains(&column.name);
            column.is_key = if except { !is_listed } else { is_listed };
        }
        parts.extend(split_by_key(table));
    }

    let mut tables = merge(parts, limits, position)?;
    if !except {
        tables.sort_by(|a, b| compare_keys(a, b, columns));
    }
    Ok(tables)
}

/// The first key column that differs decides. Values that cannot be compared count as equal.
fn compare_keys(a: &Table, b: &Table, columns: &[Arc<str>]) -> Ordering {
    let mut orders =
        columns.iter().filter_map(|name| compare(key_value(a, name), key_value(b, name)));
    orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
}

fn key_value<'t>(table: &'t Table, name: &str) -> &'t Value {
    table.column(name).map_or(&Value::Null, |column| column.cells.get(0))
}

/// Splits a table so that each column of the group key is constant in each part.
pub(super) fn split_by_key(mut table: Table) -> Vec<Table> {
    let varying_keys = collapse_constant_keys(&mut table);
    if varying_keys.is_empty() {
        return vec![table];
    }

    let cell = |column: usize, row: usize| table.columns[column].cells.get(row);
    let key_of_row =
        |row: &usize| encode_values(varying_keys.iter().map(|column| cell(*column, *row)));
    let groups = group_by_key(0..table.row_count, key_of_row);

    let mut parts = Vec::with_capacity(groups.len());
    for rows in groups {
        let mut part = table.select_rows(&rows);
        for &column in &varying_keys {
            part.columns[column].cells = Cells::Constant(cell(column, rows[0]).clone());
        }
        parts.push(part);
    }
    parts
}

/// Stores each key column whose values are all equal as a constant. Returns the indices of the
/// other key columns.
fn collapse_constant_keys(table: &mut Table) -> Vec<usize> {
    let mut varying_keys = Vec::new();
    for (index, column) in table.columns.iter_mut().enumerate() {
        if !column.is_key {
            continue;
        }
        let Cells::Varying(values) = &column.cells else { continue };
        if let Some(first) = values.first()
            && values.iter().all(|value| value == first)
        {
            column.cells = Cells::Constant(first.clone());
        } else {
            varying_keys.push(index);
        }
    }
    varying_keys
}
