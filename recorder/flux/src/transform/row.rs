//! `filter()` and `map()` in memory, which compute a formula for each row.
//!
//! A formula is first *bound* to each table. That resolves the names of columns, and folds whatever
//! is constant in the table.

use tidewire_influxql::Value;

use super::MapRecord;
use super::group::split_by_key;
use crate::error::{Failure, QueryOffset, Result};
use crate::formula::{Formula, UsedAs};
use crate::merge::merge;
use crate::table::{Cells, Column, ColumnKind, Table, TableLimits};
use crate::value::failure_at;

/// Keeps the rows for which the formula is true. Empty tables are dropped.
pub(crate) fn filter(
    tables: Vec<Table>,
    formula: &Formula,
    position: QueryOffset,
) -> Result<Vec<Table>> {
    let mut kept = Vec::with_capacity(tables.len());
    for table in tables {
        let formula = formula.bind(&table, UsedAs::Filter).map_err(failure_at(position))?;
        let mut rows = Vec::new();
        for row in 0..table.row_count {
            let passes = formula.evaluate_boolean(&table, row).map_err(failure_at(position))?;
            if passes == Some(true) {
                rows.push(row);
            }
        }
        match rows.len() {
            0 => {}
            count if count == table.row_count => kept.push(table),
            _ => kept.push(table.select_rows(&rows)),
        }
    }
    Ok(kept)
}

/// Maps each row to a new one. The columns are sorted by name.
pub(super) fn map(
    tables: Vec<Table>,
    record: &MapRecord,
    limits: TableLimits,
    position: QueryOffset,
) -> Result<Vec<Table>> {
    // The record may change columns of the group key, so the rows are grouped anew.
    let mut parts = Vec::with_capacity(tables.len());
    for table in tables.iter().filter(|table| table.row_count > 0) {
        parts.extend(split_by_key(map_table(table, record, limits, position)?));
    }
    merge(parts, limits, position)
}

fn map_table(
    table: &Table,
    record: &MapRecord,
    limits: TableLimits,
    position: QueryOffset,
) -> Result<Table> {
    let mut columns = Vec::new();
    if record.keeps_other_columns {
        let is_replaced =
            |column: &Column| record.members.iter().any(|(name, _)| *name == column.name);
        columns.extend(table.columns.iter().filter(|column| !is_replaced(column)).cloned());
    }

    for (name, formula) in &record.members {
        let formula = formula.bind(table, UsedAs::Value).map_err(failure_at(position))?;
        // A column without any value has no type, and is left out.
        let Some(kind) = formula.kind() else { continue };
        let cells = match &formula {
            Formula::Value(value) => Cells::Constant(value.clone()),
            Formula::BoundColumn(index, _) => table.columns[*index].cells.clone(),
            formula => Cells::Varying(compute_column(table, formula, kind, limits, position)?),
        };
        let is_key = table.column(name).is_some_and(|column| column.is_key);
        columns.push(Column { name: name.clone(), kind, cells, is_key });
    }

    columns.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(Table { columns, row_count: table.row_count })
}

/// Evaluates a bound formula for each row. All values must be null or of type `kind`.
fn compute_column(
    table: &Table,
    formula: &Formula,
    kind: ColumnKind,
    limits: TableLimits,
    position: QueryOffset,
) -> Result<Vec<Value>> {
    let mut values = Vec::with_capacity(table.row_count);
    let mut text_bytes = 0;
    for row in 0..table.row_count {
        let value = formula.evaluate(table, row).map_err(failure_at(position))?;
        if ColumnKind::of(&value).is_some_and(|found| found != kind) {
            let message = "a column would hold values of different types";
            return Err(
                Failure::new(position, message).help("convert them to one type with float(v: …)")
            );
        }
        // Computed strings can be far larger than the input, so they are checked as they add up.
        if let Value::Text(text) = &value {
            text_bytes += text.len();
            limits.check_bytes(text_bytes)?;
        }
        values.push(value);
    }
    Ok(values)
}
