//! Functions of a row and those before it.

use std::sync::Arc;

use tidewire_influxql::Value;

use crate::error::{Failure, Offset, Result};
use crate::table::{Cells, Column, Kind, Table};

/// Fills nulls with a given value, or with the previous one.
pub(super) fn fill(
    mut table: Table,
    name: &str,
    with: Option<&Value>,
    at: Offset,
) -> Result<Table> {
    let (rows, Some(index)) = (table.rows, table.place(name)) else {
        if let Some((value, kind)) = with.and_then(|value| Some((value, Kind::of(value)?))) {
            table.columns.push(Column::new(name, kind, Cells::Same(value.clone())));
        }
        return Ok(table);
    };
    let column = &mut table.columns[index];
    if let Some(kind) = with.and_then(Kind::of).filter(|kind| *kind != column.kind) {
        let (of, with) = (column.kind.name(), kind.name());
        let message =
            format!("`{name}` holds values of type {of}, and is to be filled with {with}");
        return Err(Failure::new(at, message).help("write 0.0 for 0 in a float column"));
    }
    let mut before = with.cloned().unwrap_or_default();
    let filled = (0..rows).map(|row| match column.cells.get(row) {
        Value::Null => before.clone(),
        value => {
            if with.is_none() {
                before = value.clone();
            }
            value.clone()
        }
    });
    if column.cells.same().is_none_or(Value::is_null) {
        column.cells = Cells::Each(filled.collect());
    }
    Ok(table)
}

/// Recomputes some numeric columns from their values.
fn each(
    mut table: Table,
    names: &[Arc<str>],
    at: Offset,
    mut work: impl FnMut(&Cells, Kind) -> (Kind, Vec<Value>),
) -> Result<Table> {
    for name in names {
        let Some(index) = table.place(name) else { continue };
        let column = &mut table.columns[index];
        if !column.kind.is_number() {
            let message = format!("`{name}` holds values of type {}", column.kind.name());
            return Err(Failure::new(at, message)
                .help("filter for numbers: |> filter(fn: (r) => r._field == \"…\")"));
        }
        let (kind, values) = work(&column.cells, column.kind);
        (column.kind, column.cells) = (kind, Cells::Each(values));
    }
    Ok(table)
}

fn without_first_row(table: &Table) -> Table {
    table.take(&(1..table.rows).collect::<Vec<usize>>())
}

/// The change per unit of time. With `positive`, a decrease gives null.
pub(super) fn derivative(
    table: &Table,
    unit: i64,
    positive: bool,
    columns: &[Arc<str>],
    at: Offset,
) -> Result<Table> {
    let index = table.require("_time", at)?;
    let time = |row: usize| match table.columns[index].cells.get(row) {
        Value::Time(time) => *time,
        _ => i64::MIN,
    };
    // Of rows with equal times the first wins.
    let is_new = |row: &usize| *row == 0 || time(*row) != time(row - 1);
    let rows: Vec<usize> = (0..table.rows).filter(is_new).collect();
    if rows.windows(2).any(|pair| time(pair[0]) > time(pair[1])) {
        return Err(Failure::new(at, "the rows are not in time order")
            .help("sort them first: |> sort(columns: [\"_time\"])"));
    }
    let times: Vec<i64> = rows.iter().map(|row| time(*row)).collect();
    let table = each(table.take(&rows), columns, at, |cells, _| {
        let mut before: Option<(i64, f64)> = None;
        let grown = times.iter().enumerate().map(|(row, time)| {
            let new = cells.get(row).as_f64();
            let grown = match (before, new) {
                (Some((_, old)), Some(new)) if positive && new < old => Value::Null,
                (Some((then, old)), Some(new)) => {
                    Value::Float((new - old) / ((time - then) as f64 / unit as f64))
                }
                _ => Value::Null,
            };
            before = new.map(|new| (*time, new)).or(before);
            grown
        });
        (Kind::Double, grown.collect())
    })?;
    Ok(without_first_row(&table))
}

/// The change since the previous row. With `positive`, a decrease gives null.
pub(super) fn difference(
    table: &Table,
    positive: bool,
    columns: &[Arc<str>],
    at: Offset,
) -> Result<Table> {
    let rows = table.rows;
    let table = each(table.clone(), columns, at, |cells, kind| {
        let mut before = Value::Null;
        let grown = (0..rows).map(|row| {
            let value = cells.get(row);
            if value.is_null() {
                return Value::Null;
            }
            let grown = match (&before, value) {
                (Value::Float(old), Value::Float(new)) => Value::Float(new - old),
                (Value::Integer(old), Value::Integer(new)) => {
                    Value::Integer(new.wrapping_sub(*old))
                }
                (Value::Unsigned(old), Value::Unsigned(new)) => {
                    Value::Integer(new.wrapping_sub(*old) as i64)
                }
                _ => Value::Null,
            };
            before = value.clone();
            let falls = grown.as_f64().is_some_and(|grown| grown < 0.0);
            if positive && falls { Value::Null } else { grown }
        });
        let grown = grown.collect();
        (if kind == Kind::Double { kind } else { Kind::Long }, grown)
    })?;
    Ok(without_first_row(&table))
}

pub(super) fn cumulative_sum(table: Table, columns: &[Arc<str>], at: Offset) -> Result<Table> {
    let rows = table.rows;
    each(table, columns, at, |cells, kind| {
        let mut sum = match kind {
            Kind::Double => Value::Float(0.0),
            Kind::UnsignedLong => Value::Unsigned(0),
            _ => Value::Integer(0),
        };
        let sums = (0..rows).map(|row| {
            match (&mut sum, cells.get(row)) {
                (Value::Float(sum), Value::Float(value)) => *sum += value,
                (Value::Integer(sum), Value::Integer(value)) => *sum = sum.wrapping_add(*value),
                (Value::Unsigned(sum), Value::Unsigned(value)) => *sum = sum.wrapping_add(*value),
                _ => {}
            }
            sum.clone()
        });
        (kind, sums.collect())
    })
}
