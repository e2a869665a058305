//! Functions that add, drop and rename columns.

use std::sync::Arc;

use tidewire_influxql::Value;

use super::{ColumnSelection, Renames};
use crate::error::{Failure, Offset, Result};
use crate::formula::{Formula, is_true};
use crate::table::{Cells, Column, Kind, Table};

/// Evaluates a function on the name of a column.
fn evaluate_on_name(formula: &Formula, name: &Arc<str>, at: Offset) -> Result<Value> {
    let known =
        |column: &str| (column == "column").then(|| Formula::Value(Value::Text(name.clone())));
    let formula = formula.specialize(&known, false);
    match formula.map_err(|(message, _)| Failure::new(at, message))? {
        Formula::Value(value) => Ok(value),
        _ => Err(Failure::new(at, "this function may use only the column name")),
    }
}

/// Keeps some columns, or drops them.
pub(super) fn keep(table: Table, names: &ColumnSelection, keep: bool, at: Offset) -> Result<Table> {
    let mut columns = Vec::with_capacity(table.columns.len());
    for column in table.columns {
        let meant = match names {
            ColumnSelection::Listed(names) => names.contains(&column.name),
            ColumnSelection::Matching(formula) => {
                is_true(&evaluate_on_name(formula, &column.name, at)?)
            }
        };
        if meant == keep {
            columns.push(column);
        }
    }
    // A table without columns has no rows.
    let rows = if columns.is_empty() { 0 } else { table.rows };
    Ok(Table { columns, rows })
}

pub(super) fn rename(mut table: Table, names: &Renames, at: Offset) -> Result<Table> {
    match names {
        Renames::Listed(names) => {
            let indices: Result<Vec<usize>> =
                names.iter().map(|(from, _)| table.require(from, at)).collect();
            for (index, (_, to)) in indices?.into_iter().zip(names) {
                table.columns[index].name = to.clone();
            }
        }
        Renames::By(formula) => {
            for column in &mut table.columns {
                match evaluate_on_name(formula, &column.name, at)? {
                    Value::Text(name) => column.name = name,
                    other => {
                        let message = format!("{} is not a name", crate::formula::describe(&other));
                        return Err(Failure::new(at, message));
                    }
                }
            }
        }
    }
    let mut names: Vec<&str> = table.columns.iter().map(|column| &*column.name).collect();
    names.sort_unstable();
    match names.windows(2).find(|pair| pair[0] == pair[1]) {
        Some(pair) => {
            let message = format!("two columns would be called `{}`", pair[0]);
            Err(Failure::new(at, message).help("drop one of them first"))
        }
        None => Ok(table),
    }
}

pub(super) fn duplicate(mut table: Table, from: &str, to: &Arc<str>, at: Offset) -> Result<Table> {
    let mut column = table.columns[table.require(from, at)?].clone();
    column.name = to.clone();
    match table.place(to) {
        Some(index) => {
            column.key &= table.columns[index].key;
            table.columns[index] = column;
        }
        None => {
            column.key = false;
            table.columns.push(column);
        }
    }
    Ok(table)
}

pub(super) fn set(mut table: Table, name: &Arc<str>, value: &Arc<str>) -> Table {
    let cells = Cells::Same(Value::Text(value.clone()));
    match table.place(name) {
        Some(index) => {
            let column = &mut table.columns[index];
            (column.cells, column.kind) = (cells, Kind::Text);
        }
        None => table.columns.push(Column::new(name, Kind::Text, cells)),
    }
    table
}

/// The names of the columns in the group key.
pub(super) fn keys(table: &Table, column: &str) -> Table {
    let names: Vec<Value> = table.keys().map(|key| Value::Text(key.name.clone())).collect();
    let rows = names.len();
    let mut columns: Vec<Column> = table.keys().cloned().collect();
    columns.retain(|key| *key.name != *column);
    columns.push(Column::new(column, Kind::Text, Cells::Each(names)));
    Table { columns, rows }
}
