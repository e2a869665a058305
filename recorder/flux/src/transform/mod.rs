//! Transformations of tables in memory, applied one after the other.

mod aggregate;
mod columns;
mod group;
mod pivot;
mod row;
mod selector;
mod sequential;
mod window;

use std::sync::Arc;

use tidewire_influxql::Value;

use crate::error::{Offset, Result};
use crate::formula::Formula;
use crate::table::{Limits, Table, merge};
use crate::time::Windows;

pub(crate) use aggregate::Aggregator;
pub(crate) use row::filter;
pub(crate) use selector::Selector;

/// A function with its arguments, and the offset of its call.
#[derive(Debug)]
pub(crate) struct Step {
    pub at: Offset,
    pub what: Transform,
}

#[derive(Debug)]
pub(crate) enum Transform {
    Filter(Formula),
    Map(MapRecord),
    /// `empty`: also windows without rows.
    Window {
        windows: Windows,
        empty: bool,
    },
    AggregateWindow(Aggregate),
    /// Reduces a column to one value.
    Aggregator(Aggregator, Arc<str>),
    /// Selects one row.
    Selector(Selector, Arc<str>),
    Distinct(Arc<str>),
    Limit {
        count: usize,
        offset: usize,
    },
    Tail {
        count: usize,
        offset: usize,
    },
    Sort {
        columns: Vec<Arc<str>>,
        descending: bool,
    },
    Group {
        columns: Vec<Arc<str>>,
        except: bool,
    },
    Keep(ColumnSelection),
    Drop(ColumnSelection),
    Rename(Renames),
    Duplicate {
        column: Arc<str>,
        to: Arc<str>,
    },
    Set {
        column: Arc<str>,
        value: Arc<str>,
    },
    /// The names of the group key, in this column.
    Keys(Arc<str>),
    Pivot {
        rows: Vec<Arc<str>>,
        columns: Vec<Arc<str>>,
        value: Arc<str>,
    },
    /// Without a value, the previous one is used.
    Fill {
        column: Arc<str>,
        value: Option<Value>,
    },
    Derivative {
        unit: i64,
        positive: bool,
        columns: Vec<Arc<str>>,
    },
    Difference {
        positive: bool,
        columns: Vec<Arc<str>>,
    },
    CumulativeSum(Vec<Arc<str>>),
}

/// The record that `map()` returns.
#[derive(Debug)]
pub(crate) struct MapRecord {
    /// Whether the other columns stay.
    pub with: bool,
    pub members: Vec<(Arc<str>, Formula)>,
}

#[derive(Debug)]
pub(crate) enum ColumnSelection {
    Listed(Vec<Arc<str>>),
    /// Those for whose name, in the column `column`, the formula is true.
    Matching(Formula),
}

/// Columns and their new names.
#[derive(Debug)]
pub(crate) enum Renames {
    Listed(Vec<(Arc<str>, Arc<str>)>),
    By(Formula),
}

/// `aggregateWindow()`
#[derive(Debug)]
pub(crate) struct Aggregate {
    pub windows: Windows,
    /// The steps for each window.
    pub steps: Vec<Arc<Step>>,
    /// The column that its time comes from, and where it goes.
    pub from: Arc<str>,
    pub to: Arc<str>,
    /// Also windows without rows.
    pub empty: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Context {
    pub limits: Limits,
    /// From `range()`: the inclusive start and the exclusive end.
    pub range: Option<(i64, i64)>,
}

impl Step {
    pub fn run(&self, tables: Vec<Table>, context: Context) -> Result<Vec<Table>> {
        let (at, limits) = (self.at, context.limits);
        let each = |tables: Vec<Table>, work: &dyn Fn(Table) -> Result<Table>| {
            tables.into_iter().map(work).collect::<Result<Vec<Table>>>()
        };
        let tables = match &self.what {
            Transform::Filter(formula) => row::filter(tables, formula, at)?,
            Transform::Map(changed) => row::map(tables, changed, limits, at)?,
            Transform::Window { windows, empty } => {
                window::window(tables, windows, *empty, context, at)?
            }
            Transform::AggregateWindow(aggregate) => {
                window::aggregate(tables, aggregate, context, at)?
            }
            Transform::Aggregator(fold, column) => {
                each(tables, &|table| fold.table(&table, column, at))?
            }
            Transform::Selector(pick, column) => {
                each(tables, &|table| pick.table(&table, column, at))?
            }
            Transform::Distinct(column) => {
                each(tables, &|table| Ok(selector::distinct(&table, column)))?
            }
            Transform::Limit { count, offset } => {
                each(tables, &|table| Ok(selector::limit(&table, *count, *offset)))?
            }
            Transform::Tail { count, offset } => {
                each(tables, &|table| Ok(selector::tail(&table, *count, *offset)))?
            }
            Transform::Sort { columns, descending } => {
                each(tables, &|table| Ok(selector::sort(&table, columns, *descending)))?
            }
            Transform::Group { columns, except } => {
                group::group(tables, columns, *except, limits, at)?
            }
            Transform::Keep(names) => {
                let tables = each(tables, &|table| columns::keep(table, names, true, at))?;
                merge(tables, limits, at)?
            }
            Transform::Drop(names) => {
                let tables = each(tables, &|table| columns::keep(table, names, false, at))?;
                merge(tables, limits, at)?
            }
            Transform::Rename(names) => {
                let tables = each(tables, &|table| columns::rename(table, names, at))?;
                merge(tables, limits, at)?
            }
            Transform::Duplicate { column, to } => {
                each(tables, &|table| columns::duplicate(table, column, to, at))?
            }
            Transform::Set { column, value } => {
                let tables = each(tables, &|table| Ok(columns::set(table, column, value)))?;
                merge(tables, limits, at)?
            }
            Transform::Keys(column) => each(tables, &|table| Ok(columns::keys(&table, column)))?,
            Transform::Pivot { rows, columns, value } => {
                pivot::pivot(&tables, rows, columns, value, limits, at)?
            }
            Transform::Fill { column, value } => {
                each(tables, &|table| sequential::fill(table, column, value.as_ref(), at))?
            }
            Transform::Derivative { unit, positive, columns } => each(tables, &|table| {
                sequential::derivative(&table, *unit, *positive, columns, at)
            })?,
            Transform::Difference { positive, columns } => {
                each(tables, &|table| sequential::difference(&table, *positive, columns, at))?
            }
            Transform::CumulativeSum(columns) => {
                each(tables, &|table| sequential::cumulative_sum(table, columns, at))?
            }
        };
        limits.check(&tables)?;
        Ok(tables)
    }
}
