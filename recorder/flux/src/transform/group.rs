//! `group()`: regroups rows into tables.

use std::cmp::Ordering;
use std::collections::HashMap;
use std::sync::Arc;

use tidewire_influxql::Value;

use crate::error::{Offset, Result};
use crate::formula::order;
use crate::table::{Cells, Limits, Table, append_key, merge};

/// Groups rows by some columns, or by all but some. The tables are sorted by their group keys.
pub(super) fn group(
    tables: Vec<Table>,
    columns: &[Arc<str>],
    except: bool,
    limits: Limits,
    at: Offset,
) -> Result<Vec<Table>> {
    let mut parts = Vec::with_capacity(tables.len());
    for mut table in tables {
        for column in &mut table.columns {
            column.key = columns.contains(&column.name) != except;
        }
        parts.extend(split(table));
    }
    let mut tables = merge(parts, limits, at)?;
    if !except {
        let value = |table: &Table, name: &str| {
            table.column(name).map_or(Value::Null, |column| column.cells.get(0).clone())
        };
        tables.sort_by(|a, b| {
            let orders = columns.iter().map(|name| order(&value(a, name), &value(b, name)));
            orders.flatten().find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
        });
    }
    Ok(tables)
}

/// Splits a table so that each column of the group key is constant in each part.
pub(super) fn split(mut table: Table) -> Vec<Table> {
    for column in table.columns.iter_mut().filter(|column| column.key) {
        if let Cells::Each(values) = &column.cells
            && let Some(first) = values.first()
            && values.iter().all(|value| value == first)
        {
            column.cells = Cells::Same(first.clone());
        }
    }
    let differ: Vec<usize> = (0..table.columns.len())
        .filter(|index| {
            let column = &table.columns[*index];
            column.key && column.cells.same().is_none()
        })
        .collect();
    if differ.is_empty() {
        return vec![table];
    }
    let mut indices: HashMap<Vec<u8>, usize> = HashMap::new();
    let mut groups: Vec<Vec<usize>> = Vec::new();
    for row in 0..table.rows {
        let mut key = Vec::new();
        differ.iter().for_each(|index| append_key(table.columns[*index].cells.get(row), &mut key));
        let index = *indices.entry(key).or_insert(groups.len());
        if index == groups.len() {
            groups.push(Vec::new());
        }
        groups[index].push(row);
    }
    let part = |rows: Vec<usize>| {
        let mut part = table.take(&rows);
        for index in &differ {
            let value = table.columns[*index].cells.get(rows[0]).clone();
            part.columns[*index].cells = Cells::Same(value);
        }
        part
    };
    groups.into_iter().map(part).collect()
}
