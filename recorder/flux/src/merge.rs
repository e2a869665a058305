//! Merges tables with equal group keys.
//!
//! The *group key* is the set of constant columns that identifies a table. A function that changes
//! keys, such as `group()` or `drop()`, calls [`merge`] to make them unique again.

use std::collections::HashMap;
use std::sync::Arc;

use tidewire_influxql::Value;

use crate::error::{Failure, QueryOffset, Result};
use crate::table::{Cells, Column, Table, TableLimits};

/// Concatenates the tables of each group key, in order of arrival.
pub(crate) fn merge(
    tables: Vec<Table>,
    limits: TableLimits,
    position: QueryOffset,
) -> Result<Vec<Table>> {
    let groups = group_by_key(tables, Table::encoded_key);
    groups.into_iter().map(|group| concatenate(group, limits, position)).collect()
}

/// Collects items with equal keys. The groups are in the order of their first items.
pub(crate) fn group_by_key<T>(
    items: impl IntoIterator<Item = T>,
    key_of: impl Fn(&T) -> Vec<u8>,
) -> Vec<Vec<T>> {
    let mut index_by_key: HashMap<Vec<u8>, usize> = HashMap::new();
    let mut groups: Vec<Vec<T>> = Vec::new();
    for item in items {
        let index = *index_by_key.entry(key_of(&item)).or_insert(groups.len());
        if index == groups.len() {
            groups.push(Vec::new());
        }
        groups[index].push(item);
    }
    groups
}

/// Concatenates one or more tables. Columns that one lacks are null in its rows.
fn concatenate(
    mut tables: Vec<Table>,
    limits: TableLimits,
    position: QueryOffset,
) -> Result<Table> {
    if tables.len() == 1 {
        return Ok(tables.remove(0));
    }

    let mut columns = union_of_columns(&tables, position)?;
    let row_count: usize = tables.iter().map(|table| table.row_count).sum();
    // The result can be much larger than its parts, so it is checked before it is built.
    limits.check_rows(row_count)?;
    limits.check_cells(row_count.saturating_mul(columns.len()))?;

    for column in &mut columns {
        let parts: Vec<_> =
            tables.iter().map(|table| ColumnPart::new(table, &column.name)).collect();
        column.cells = concatenate_cells(&parts, row_count);
    }
    Ok(Table { columns, row_count })
}

/// Returns each column that any of the tables has, without its cells.
fn union_of_columns(tables: &[Table], position: QueryOffset) -> Result<Vec<Column>> {
    let mut kind_by_name: HashMap<Arc<str>, _> = HashMap::new();
    let mut columns = Vec::new();
    for column in tables.iter().flat_map(|table| &table.columns) {
        let name = &column.name;
        let Some(&known_kind) = kind_by_name.get(name) else {
            kind_by_name.insert(name.clone(), column.kind);
            columns.push(Column {
                name: name.clone(),
                cells: Cells::Constant(Value::Null),
                ..*column
            });
            continue;
        };
        if known_kind != column.kind {
            let known = known_kind.name();
            let found = column.kind.name();
            let message = format!("the column `{name}` would hold both {known} and {found}");
            return Err(Failure::new(position, message).help(
                "group by _field, filter for one of them, or convert them to one type: \
                 |> toFloat()",
            ));
        }
    }
    Ok(columns)
}

/// What one table contributes to a merged column.
struct ColumnPart<'t> {
    cells: &'t Cells,
    row_count: usize,
}

impl<'t> ColumnPart<'t> {
    fn new(table: &'t Table, name: &str) -> Self {
        let cells = match table.column(name) {
            Some(column) => &column.cells,
            None => &Cells::Constant(Value::Null),
        };
        Self { cells, row_count: table.row_count }
    }
}

fn concatenate_cells(parts: &[ColumnPart<'_>], row_count: usize) -> Cells {
    // The column stays constant if all parts with rows agree. Without any rows it follows the first
    // part, so that the group key survives.
    let mut with_rows = parts.iter().filter(|part| part.row_count > 0);
    let first = with_rows.next().unwrap_or(&parts[0]);
    if let Some(value) = first.cells.as_constant()
        && with_rows.all(|part| part.cells.as_constant() == Some(value))
    {
        return Cells::Constant(value.clone());
    }

    let mut merged = Vec::with_capacity(row_count);
    for part in parts {
        match part.cells {
            Cells::Constant(value) => {
                merged.extend(std::iter::repeat_n(value, part.row_count).cloned())
            }
            Cells::Varying(values) => merged.extend_from_slice(values),
        }
    }
    Cells::Varying(merged)
}
