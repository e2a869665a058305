//! Functions of one row: `filter()` and `map()`.

use tidewire_influxql::Value;

use super::MapRecord;
use super::group::split;
use crate::error::{Failure, Offset, Result};
use crate::formula::{Formula, describe, invalid};
use crate::table::{Cells, Column, Kind, Limits, Table, merge};

/// Keeps the rows for which the formula is true. Empty tables are dropped.
pub(crate) fn filter(tables: Vec<Table>, formula: &Formula, at: Offset) -> Result<Vec<Table>> {
    let mut kept = Vec::with_capacity(tables.len());
    for table in tables {
        let formula = formula.of(&table, true).map_err(invalid(at))?;
        let mut rows = Vec::new();
        for row in 0..table.rows {
            match formula.value(&table, row).map_err(invalid(at))? {
                Value::Boolean(true) => rows.push(row),
                Value::Boolean(false) | Value::Null => {}
                other => {
                    let message = format!("{} is not a boolean", describe(&other));
                    return Err(Failure::new(at, message));
                }
            }
        }
        match rows.len() {
            0 => {}
            all if all == table.rows => kept.push(table),
            _ => kept.push(table.take(&rows)),
        }
    }
    Ok(kept)
}

/// Maps each row to a new one. The columns are sorted by name.
pub(super) fn map(
    tables: Vec<Table>,
    changed: &MapRecord,
    limits: Limits,
    at: Offset,
) -> Result<Vec<Table>> {
    let mut made = Vec::with_capacity(tables.len());
    for table in tables.iter().filter(|table| table.rows > 0) {
        let is_changed =
            |column: &&Column| changed.members.iter().any(|(name, _)| *name == column.name);
        let others = table.columns.iter().filter(|column| !is_changed(column));
        let others = others.filter(|_| changed.with).cloned();
        let mut columns: Vec<Column> = others.collect();
        for (name, formula) in &changed.members {
            let formula = formula.of(table, false).map_err(invalid(at))?;
            // A column without any value has no type, and is left out.
            let Some(kind) = formula.kind() else { continue };
            let cells = match &formula {
                Formula::Value(value) => Cells::Same(value.clone()),
                Formula::Index(index, _) => table.columns[*index].cells.clone(),
                formula => Cells::Each(values(table, formula, kind, limits, at)?),
            };
            let key = table.column(name).is_some_and(|column| column.key);
            columns.push(Column { name: name.clone(), kind, cells, key });
        }
        columns.sort_by(|a, b| a.name.cmp(&b.name));
        made.extend(split(Table { columns, rows: table.rows }));
    }
    merge(made, limits, at)
}

fn values(
    table: &Table,
    formula: &Formula,
    kind: Kind,
    limits: Limits,
    at: Offset,
) -> Result<Vec<Value>> {
    let mut values = Vec::with_capacity(table.rows);
    let mut bytes = 0;
    for row in 0..table.rows {
        let value = formula.value(table, row).map_err(invalid(at))?;
        if Kind::of(&value).is_some_and(|of| of != kind) {
            let message = "a column would hold values of different types";
            return Err(Failure::new(at, message).help("convert them to one type with float(v: …)"));
        }
        if let Value::Text(text) = &value {
            bytes += text.len();
            limits.check_size(0, bytes)?;
        }
        values.push(value);
    }
    Ok(values)
}
