//! `window()` and `aggregateWindow()`, where they are not pushed down.

use std::collections::BTreeMap;

use tidewire_influxql::Value;

use super::{Aggregate, Aggregator, Context, Transform, columns};
use crate::error::{Failure, Offset, Result};
use crate::table::{Cells, Column, Kind, Table, merge};
use crate::time::Windows;

/// Puts the rows of each window into a table of its own.
pub(super) fn window(
    tables: Vec<Table>,
    windows: &Windows,
    empty: bool,
    context: Context,
    at: Offset,
) -> Result<Vec<Table>> {
    let mut parts = Vec::with_capacity(tables.len());
    let mut rows = 0;
    for table in tables {
        if windows.is_one() {
            parts.push(bounded(table, context.range.unwrap_or((i64::MIN, i64::MAX))));
            continue;
        }
        let found = find(&table, windows, empty, context, at)?;
        rows += found.values().map(|rows| rows.len().max(1)).sum::<usize>();
        let width = table.columns.len() * size_of::<Column>();
        context.limits.check_size(rows, found.len().saturating_mul(width))?;
        for (number, rows) in found {
            let (start, stop) = windows.bounds(number);
            let (first, last) = context.range.unwrap_or((start, stop));
            parts.push(bounded(table.take(&rows), (start.max(first), stop.min(last))));
        }
    }
    merge(parts, context.limits, at)
}

/// The rows of each window by its number.
fn find(
    table: &Table,
    windows: &Windows,
    empty: bool,
    context: Context,
    at: Offset,
) -> Result<BTreeMap<i64, Vec<usize>>> {
    let mut found: BTreeMap<i64, Vec<usize>> = BTreeMap::new();
    let mut count = 0;
    let mut one_more = || {
        count += 1;
        context.limits.check_size(count, 0)
    };
    if let (true, Some((first, last))) = (empty, context.range) {
        let mut number = windows.last(first);
        while windows.bounds(number.saturating_sub(1)).1 > first {
            number = number.saturating_sub(1);
            one_more()?;
        }
        while windows.bounds(number).0 < last {
            found.insert(number, Vec::new());
            number = number.saturating_add(1);
            one_more()?;
        }
    }
    let times = &table.columns[table.require("_time", at)?];
    if times.kind != Kind::Time {
        return Err(Failure::new(at, "`_time` holds no times"));
    }
    for row in 0..table.rows {
        let Value::Time(time) = times.cells.get(row) else { continue };
        let mut number = windows.last(*time);
        while windows.bounds(number).1 > *time {
            found.entry(number).or_default().push(row);
            number = number.saturating_sub(1);
            one_more()?;
        }
    }
    Ok(found)
}

/// With `_start` and `_stop` in the group key.
fn bounded(mut table: Table, (start, stop): (i64, i64)) -> Table {
    for (name, time) in [("_start", start), ("_stop", stop)] {
        let column = Column::key(name, Kind::Time, Value::Time(time));
        match table.place(name) {
            Some(index) => table.columns[index] = column,
            None => table.columns.push(column),
        }
    }
    table
}

/// Applies steps to each window, and merges the results.
pub(super) fn aggregate(
    tables: Vec<Table>,
    aggregate: &Aggregate,
    context: Context,
    at: Offset,
) -> Result<Vec<Table>> {
    let range = context.range.unwrap_or((i64::MIN, i64::MAX));
    let mut joined = Vec::with_capacity(tables.len());
    for table in tables {
        let mut parts = window(vec![table], &aggregate.windows, aggregate.empty, context, at)?;
        for step in &aggregate.steps {
            parts = step.run(parts, context)?;
        }
        for mut part in parts {
            if aggregate.empty && part.rows == 0 {
                part.rows = 1;
                for column in part.columns.iter_mut().filter(|column| !column.key) {
                    column.cells = Cells::Same(Value::Null);
                }
            }
            let part = columns::duplicate(part, &aggregate.from, &aggregate.to, at)?;
            joined.push(bounded(part, range));
        }
    }
    let mut tables = merge(joined, context.limits, at)?;
    // InfluxDB has optimised versions of these, which put the time first.
    let quick = matches!(
        aggregate.steps.first().map(|step| &step.what),
        Some(Transform::Aggregator(Aggregator::Count | Aggregator::Sum | Aggregator::Mean, _)) if aggregate.steps.len() == 1
    );
    for table in tables.iter_mut().filter(|_| quick) {
        table.move_to(&aggregate.to, 0);
    }
    Ok(tables)
}
