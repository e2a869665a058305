//! `window()` and `aggregateWindow()` in memory, for the cases that InfluxQL cannot compute while
//! reading.
//!
//! Windows are numbered in the order of their starts, and may overlap. The bounds of a window are
//! in the columns `_start` and `_stop`. These belong to the *group key*, the constant columns that
//! identify a table.

use std::collections::BTreeMap;

use tidewire_influxql::Value;

use super::{Aggregator, StepContext, Transform, WindowAggregate, columns};
use crate::error::{Failure, QueryOffset, Result};
use crate::merge::merge;
use crate::table::{Cells, Column, ColumnKind, Table, TableLimits};
use crate::time::{TimeRange, Windows};

/// Puts the rows of each window into a table of its own. With `create_empty`, each window in the
/// query's range gets a table, even without rows.
pub(super) fn window(
    tables: Vec<Table>,
    windows: &Windows,
    create_empty: bool,
    context: StepContext,
    position: QueryOffset,
) -> Result<Vec<Table>> {
    let range = context.range.unwrap_or(TimeRange::ALL);
    let mut parts = Vec::with_capacity(tables.len());
    let mut total_rows = 0;
    for table in tables {
        if windows.is_single() {
            parts.push(with_bounds(table, range));
            continue;
        }

        let mut assignment = WindowAssignment::new(windows, context.limits);
        if create_empty && context.range.is_some() {
            assignment.add_empty_windows(range)?;
        }
        assignment.add_rows(&table, position)?;
        let rows_by_window = assignment.rows_by_window;

        // The size is checked before the tables are built. An empty one counts as a row.
        total_rows += rows_by_window.values().map(|rows| rows.len().max(1)).sum::<usize>();
        let bytes_per_table = table.columns.len() * size_of::<Column>();
        context
            .limits
            .check_size(total_rows, rows_by_window.len().saturating_mul(bytes_per_table))?;

        for (number, rows) in rows_by_window {
            let bounds = windows.bounds(number).intersection(range);
            parts.push(with_bounds(table.select_rows(&rows), bounds));
        }
    }
    merge(parts, context.limits, position)
}

/// Finds the rows of one table that each window contains.
struct WindowAssignment<'w> {
    windows: &'w Windows,
    rows_by_window: BTreeMap<i64, Vec<usize>>,
    /// Short or heavily overlapping windows can be countless, so each visit to one counts against
    /// the limit on rows.
    visits: usize,
    limits: TableLimits,
}

impl<'w> WindowAssignment<'w> {
    fn new(windows: &'w Windows, limits: TableLimits) -> Self {
        Self { windows, rows_by_window: BTreeMap::new(), visits: 0, limits }
    }

    fn add_empty_windows(&mut self, range: TimeRange) -> Result<()> {
        // If windows overlap, earlier ones may reach into the range, too.
        let mut number = self.windows.last_begun(range.start);
        while self.windows.bounds(number.saturating_sub(1)).stop > range.start {
            number = number.saturating_sub(1);
            self.count_visit()?;
        }

        while self.windows.bounds(number).start < range.stop {
            self.rows_by_window.insert(number, Vec::new());
            number = number.saturating_add(1);
            self.count_visit()?;
        }
        Ok(())
    }

    fn add_rows(&mut self, table: &Table, position: QueryOffset) -> Result<()> {
        let times = &table.columns[table.require("_time", position)?];
        if times.kind != ColumnKind::Time {
            return Err(Failure::new(position, "`_time` holds no times"));
        }

        for row in 0..table.row_count {
            let Value::Time(time) = times.cells.get(row) else { continue };
            // The row is in each window that has begun and not yet ended.
            let mut number = self.windows.last_begun(*time);
            while self.windows.bounds(number).stop > *time {
                self.rows_by_window.entry(number).or_default().push(row);
                number = number.saturating_sub(1);
                self.count_visit()?;
            }
        }
        Ok(())
    }

    fn count_visit(&mut self) -> Result<()> {
        self.visits += 1;
        self.limits.check_rows(self.visits)
    }
}

/// Sets `_start` and `_stop` in the group key.
fn with_bounds(mut table: Table, bounds: TimeRange) -> Table {
    for (name, time) in [("_start", bounds.start), ("_stop", bounds.stop)] {
        let column = Column::key(name, ColumnKind::Time, Value::Time(time));
        match table.index_of(name) {
            Some(index) => table.columns[index] = column,
            None => table.columns.push(column),
        }
    }
    table
}

/// Applies steps to each window, and merges the results.
pub(super) fn aggregate(
    tables: Vec<Table>,
    aggregate: &WindowAggregate,
    context: StepContext,
    position: QueryOffset,
) -> Result<Vec<Table>> {
    let WindowAggregate { windows, steps, time_source, time_destination, create_empty } = aggregate;
    let range = context.range.unwrap_or(TimeRange::ALL);
    let mut results = Vec::with_capacity(tables.len());
    for table in tables {
        let mut parts = window(vec![table], windows, *create_empty, context, position)?;
        for step in steps {
            parts = step.run(parts, context)?;
        }

        for mut part in parts {
            if *create_empty && part.row_count == 0 {
                add_null_row(&mut part);
            }
            let part = columns::duplicate(part, time_source, time_destination, position)?;
            // With the bounds of the whole query, the windows of a table have equal keys again.
            results.push(with_bounds(part, range));
        }
    }

    let mut tables = merge(results, context.limits, position)?;
    if puts_time_first(aggregate) {
        for table in &mut tables {
            table.move_column(time_destination, 0);
        }
    }
    Ok(tables)
}

/// Gives an empty table one row that is null outside the group key.
fn add_null_row(table: &mut Table) {
    table.row_count = 1;
    for column in table.columns.iter_mut().filter(|column| !column.is_key) {
        column.cells = Cells::Constant(Value::Null);
    }
}

/// InfluxDB has optimised versions of some aggregates, which put the time first.
fn puts_time_first(aggregate: &WindowAggregate) -> bool {
    let [step] = &aggregate.steps[..] else { return false };
    matches!(
        step.transform,
        Transform::Aggregator(Aggregator::Count | Aggregator::Sum | Aggregator::Mean, _)
    )
}
