//! The functions whose result for a row depends on the rows before it: `fill()`, `derivative()`,
//! `difference()` and `cumulativeSum()`. Each works on one table in memory.

use std::sync::Arc;

use tidewire_influxql::Value;

use crate::error::{Failure, QueryOffset, Result};
use crate::table::{Cells, Column, ColumnKind, Table};

/// Replaces the nulls of a column with `constant`, or without one with the previous value. A
/// missing column is created from the constant.
pub(super) fn fill(
    mut table: Table,
    name: &str,
    constant: Option<&Value>,
    position: QueryOffset,
) -> Result<Table> {
    let constant_kind = constant.and_then(ColumnKind::of);
    let Some(index) = table.index_of(name) else {
        if let Some(value) = constant
            && let Some(kind) = constant_kind
        {
            table.columns.push(Column::new(name, kind, Cells::Constant(value.clone())));
        }
        return Ok(table);
    };

    let column = &mut table.columns[index];
    if let Some(kind) = constant_kind
        && kind != column.kind
    {
        let held = column.kind.name();
        let given = kind.name();
        let message =
            format!("`{name}` holds values of type {held}, and is to be filled with {given}");
        return Err(Failure::new(position, message).help("write 0.0 for 0 in a float column"));
    }

    // A constant column stays constant, as it must if it is in the group key.
    let values = match &mut column.cells {
        Cells::Constant(value) => std::slice::from_mut(value),
        Cells::Varying(values) => values,
    };
    let mut previous = &Value::Null;
    for value in values {
        if value.is_null() {
            *value = constant.unwrap_or(previous).clone();
        }
        previous = value;
    }
    Ok(table)
}

/// Computes the change per `unit_ns` of time. With `non_negative`, a decrease gives null.
pub(super) fn derivative(
    table: &Table,
    unit_ns: i64,
    non_negative: bool,
    columns: &[Arc<str>],
    position: QueryOffset,
) -> Result<Table> {
    let time_column = &table.columns[table.require("_time", position)?];
    let time_of = |row: usize| match time_column.cells.get(row) {
        Value::Time(time) => *time,
        _ => i64::MIN,
    };
    // Only the first of several rows with equal times is kept.
    let has_new_time = |row: &usize| *row == 0 || time_of(*row) != time_of(row - 1);
    let rows: Vec<usize> = (0..table.row_count).filter(has_new_time).collect();
    let times: Vec<i64> = rows.iter().map(|row| time_of(*row)).collect();
    if !times.is_sorted() {
        return Err(Failure::new(position, "the rows are not in time order")
            .help("sort them first: |> sort(columns: [\"_time\"])"));
    }

    let mut table = table.select_rows(&rows);
    for name in columns {
        let Some(column) = numeric_column(&mut table, name, position)? else { continue };
        column.cells = Cells::Varying(rates(&column.cells, &times, unit_ns, non_negative));
        column.kind = ColumnKind::Double;
    }
    Ok(without_first_row(&table))
}

/// Returns each row's rate of change since the last row with a value.
fn rates(cells: &Cells, times: &[i64], unit_ns: i64, non_negative: bool) -> Vec<Value> {
    let mut rates = Vec::with_capacity(times.len());
    let mut previous: Option<(i64, f64)> = None;
    for (row, &time) in times.iter().enumerate() {
        let Some(value) = cells.get(row).as_f64() else {
            rates.push(Value::Null);
            continue;
        };
        rates.push(match previous {
            None => Value::Null,
            Some((_, previous_value)) if non_negative && value < previous_value => Value::Null,
            Some((previous_time, previous_value)) => {
                let elapsed_units = (time - previous_time) as f64 / unit_ns as f64;
                Value::Float((value - previous_value) / elapsed_units)
            }
        });
        previous = Some((time, value));
    }
    rates
}

/// Computes the change since the last row with a value. With `non_negative`, a decrease gives null.
pub(super) fn difference(
    table: &Table,
    non_negative: bool,
    columns: &[Arc<str>],
    position: QueryOffset,
) -> Result<Table> {
    let row_count = table.row_count;
    let mut table = table.clone();
    for name in columns {
        let Some(column) = numeric_column(&mut table, name, position)? else { continue };
        column.cells = Cells::Varying(differences(&column.cells, row_count, non_negative));
        if column.kind == ColumnKind::UnsignedLong {
            column.kind = ColumnKind::Long;
        }
    }
    Ok(without_first_row(&table))
}

fn differences(cells: &Cells, row_count: usize, non_negative: bool) -> Vec<Value> {
    let mut changes = Vec::with_capacity(row_count);
    let mut previous = &Value::Null;
    for row in 0..row_count {
        let value = cells.get(row);
        let change = match (previous, value) {
            (Value::Float(old), Value::Float(new)) => Value::Float(new - old),
            (Value::Integer(old), Value::Integer(new)) => Value::Integer(new.wrapping_sub(*old)),
            (Value::Unsigned(old), Value::Unsigned(new)) => {
                Value::Integer(new.wrapping_sub(*old) as i64)
            }
            _ => Value::Null,
        };
        let is_decrease = change.as_f64().is_some_and(|change| change < 0.0);
        changes.push(if non_negative && is_decrease { Value::Null } else { change });

        if !value.is_null() {
            previous = value;
        }
    }
    changes
}

pub(super) fn cumulative_sum(
    mut table: Table,
    columns: &[Arc<str>],
    position: QueryOffset,
) -> Result<Table> {
    let row_count = table.row_count;
    for name in columns {
        let Some(column) = numeric_column(&mut table, name, position)? else { continue };
        column.cells = Cells::Varying(running_sums(column, row_count));
    }
    Ok(table)
}

/// Returns the sum up to each row. A null adds nothing.
fn running_sums(column: &Column, row_count: usize) -> Vec<Value> {
    let mut sum = match column.kind {
        ColumnKind::Double => Value::Float(0.0),
        ColumnKind::UnsignedLong => Value::Unsigned(0),
        _ => Value::Integer(0),
    };
    let mut sums = Vec::with_capacity(row_count);
    for row in 0..row_count {
        match (&mut sum, column.cells.get(row)) {
            (Value::Float(sum), Value::Float(value)) => *sum += value,
            (Value::Integer(sum), Value::Integer(value)) => *sum = sum.wrapping_add(*value),
            (Value::Unsigned(sum), Value::Unsigned(value)) => *sum = sum.wrapping_add(*value),
            _ => {}
        }
        sums.push(sum.clone());
    }
    sums
}

/// Returns a column that must hold numbers and be outside the group key, or `None` if the table
/// lacks it.
fn numeric_column<'t>(
    table: &'t mut Table,
    name: &str,
    position: QueryOffset,
) -> Result<Option<&'t mut Column>> {
    let Some(index) = table.index_of(name) else { return Ok(None) };
    let column = &mut table.columns[index];
    if !column.kind.is_number() {
        let message = format!("`{name}` holds values of type {}", column.kind.name());
        return Err(Failure::new(position, message)
            .help("filter for numbers: |> filter(fn: (r) => r._field == \"…\")"));
    }
    column.reject_key(position)?;
    Ok(Some(column))
}

/// The first row has no predecessor, and so no change.
fn without_first_row(table: &Table) -> Table {
    table.select_rows(&(1..table.row_count).collect::<Vec<usize>>())
}
