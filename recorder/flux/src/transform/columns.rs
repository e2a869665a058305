//! The functions that add, drop and rename the columns of one table.
//!
//! They can change its *group key*, the constant columns that identify a table. Merging tables
//! whose keys have become equal is left to the caller.

use std::sync::Arc;

use tidewire_influxql::Value;

use super::{ColumnSelection, NAME_PLACEHOLDER, Renames};
use crate::error::{Failure, QueryOffset, Result};
use crate::formula::{Formula, UsedAs};
use crate::table::{Cells, Column, ColumnKind, Table};
use crate::value::{describe, is_true};

/// Evaluates the formula of a callback `(column) => …` for the name of a column.
fn evaluate_on_name(formula: &Formula, name: &Arc<str>, position: QueryOffset) -> Result<Value> {
    let substitute = |column: &str| {
        (column == NAME_PLACEHOLDER).then(|| Formula::Value(Value::Text(name.clone())))
    };
    match formula.specialize(&substitute, UsedAs::Value) {
        Ok(Formula::Value(value)) => Ok(value),
        Ok(_) => Err(Failure::new(position, "this function may use only the column name")),
        Err(error) => Err(Failure::new(position, error.message)),
    }
}

impl ColumnSelection {
    fn includes(&self, name: &Arc<str>, position: QueryOffset) -> Result<bool> {
        match self {
            Self::Listed(names) => Ok(names.contains(name)),
            Self::Matching(formula) => Ok(is_true(&evaluate_on_name(formula, name, position)?)),
        }
    }
}

pub(super) fn keep(
    table: Table,
    selection: &ColumnSelection,
    position: QueryOffset,
) -> Result<Table> {
    retain_columns(table, |name| selection.includes(name, position))
}

pub(super) fn drop(
    table: Table,
    selection: &ColumnSelection,
    position: QueryOffset,
) -> Result<Table> {
    retain_columns(table, |name| Ok(!selection.includes(name, position)?))
}

fn retain_columns(table: Table, is_kept: impl Fn(&Arc<str>) -> Result<bool>) -> Result<Table> {
    let mut columns = Vec::with_capacity(table.columns.len());
    for column in table.columns {
        if is_kept(&column.name)? {
            columns.push(column);
        }
    }
    // A table without columns has no rows.
    let row_count = if columns.is_empty() { 0 } else { table.row_count };
    Ok(Table { columns, row_count })
}

pub(super) fn rename(mut table: Table, renames: &Renames, position: QueryOffset) -> Result<Table> {
    match renames {
        Renames::Listed(pairs) => {
            // All columns are found before any is renamed, so that two can swap their names.
            let indices = pairs.iter().map(|(old_name, _)| table.require(old_name, position));
            let indices: Vec<usize> = indices.collect::<Result<_>>()?;
            for (index, (_, new_name)) in indices.into_iter().zip(pairs) {
                table.columns[index].name = new_name.clone();
            }
        }
        Renames::Computed(formula) => {
            for column in &mut table.columns {
                let value = evaluate_on_name(formula, &column.name, position)?;
                let Value::Text(new_name) = value else {
                    let message = format!("{} is not a name", describe(&value));
                    return Err(Failure::new(position, message));
                };
                column.name = new_name;
            }
        }
    }

    let mut names: Vec<&str> = table.columns.iter().map(|column| &*column.name).collect();
    names.sort_unstable();
    if let Some(pair) = names.windows(2).find(|pair| pair[0] == pair[1]) {
        let message = format!("two columns would be called `{}`", pair[0]);
        return Err(Failure::new(position, message).help("drop one of them first"));
    }
    Ok(table)
}

/// Copies the column `from` to `to`. The copy is in the group key only if one key column replaces
/// another.
pub(super) fn duplicate(
    mut table: Table,
    from: &str,
    to: &Arc<str>,
    position: QueryOffset,
) -> Result<Table> {
    let mut column = table.columns[table.require(from, position)?].clone();
    column.name = to.clone();
    match table.index_of(to) {
        Some(index) => {
            column.is_key &= table.columns[index].is_key;
            table.columns[index] = column;
        }
        None => {
            column.is_key = false;
            table.columns.push(column);
        }
    }
    Ok(table)
}

/// Sets a new or existing column to a constant string.
pub(super) fn set(mut table: Table, name: &Arc<str>, value: &Arc<str>) -> Table {
    let cells = Cells::Constant(Value::Text(value.clone()));
    match table.index_of(name) {
        Some(index) => {
            let column = &mut table.columns[index];
            column.cells = cells;
            column.kind = ColumnKind::Text;
        }
        None => table.columns.push(Column::new(name, ColumnKind::Text, cells)),
    }
    table
}

/// Lists the names of the key columns in `column`, one in each row.
pub(super) fn keys(table: &Table, column: &str) -> Table {
    let names = table.key_columns().map(|key| Value::Text(key.name.clone())).collect();
    table.key_with_column(column, ColumnKind::Text, names)
}
