//! The steps of a Flux pipeline, and their execution on tables in memory.
//!
//! The evaluator turns each call after `|>` into a [`Step`]. Those that InfluxQL cannot compute
//! while reading are run here, each from a list of tables to a new one. A table's *group key* is
//! the set of constant columns that identifies it; after a step that changes keys, tables with
//! equal keys are merged.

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

use crate::error::{QueryOffset, Result};
use crate::formula::Formula;
use crate::merge::merge;
use crate::table::{Table, TableLimits};
use crate::time::{TimeRange, Windows};

pub(crate) use aggregate::Aggregator;
pub(crate) use pivot::Pivot;
pub(crate) use row::filter;
pub(crate) use selector::Selector;

/// In the formula of a callback `(column) => …`, this column stands for the name that it gets.
pub(crate) const NAME_PLACEHOLDER: &str = "column";

/// A function with its arguments, and the offset of its call.
#[derive(Debug)]
pub(crate) struct Step {
    pub position: QueryOffset,
    pub transform: Transform,
}

/// Most variants are the Flux function of the same name. A bare `Arc<str>` names a column.
#[derive(Debug)]
pub(crate) enum Transform {
    Filter(Formula),
    Map(MapRecord),
    /// Splits tables by time. With `create_empty`, a window without rows gives a table, too.
    Window {
        windows: Windows,
        create_empty: bool,
    },
    AggregateWindow(WindowAggregate),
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
    /// Groups by `columns`, or with `except` by all others.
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
    /// Lists the names of the group key's columns in this column.
    Keys(Arc<str>),
    Pivot(Pivot),
    /// Replaces nulls with `value`, or without one with the previous row's value.
    Fill {
        column: Arc<str>,
        value: Option<Value>,
    },
    Derivative {
        unit_ns: i64,
        non_negative: bool,
        columns: Vec<Arc<str>>,
    },
    Difference {
        non_negative: bool,
        columns: Vec<Arc<str>>,
    },
    CumulativeSum(Vec<Arc<str>>),
}

/// The record that `map()` returns.
#[derive(Debug)]
pub(crate) struct MapRecord {
    /// Whether it is written as `{r with …}`.
    pub keeps_other_columns: bool,
    /// The name and the formula of each column that it sets.
    pub members: Vec<(Arc<str>, Formula)>,
}

#[derive(Debug)]
pub(crate) enum ColumnSelection {
    Listed(Vec<Arc<str>>),
    /// The columns for whose name, as [`NAME_PLACEHOLDER`], the formula is true.
    Matching(Formula),
}

/// Columns and their new names.
#[derive(Debug)]
pub(crate) enum Renames {
    /// Pairs of an old and a new name.
    Listed(Vec<(Arc<str>, Arc<str>)>),
    /// The formula computes each new name from [`NAME_PLACEHOLDER`].
    Computed(Formula),
}

/// The arguments of `aggregateWindow()`.
#[derive(Debug)]
pub(crate) struct WindowAggregate {
    pub windows: Windows,
    /// The steps for each window.
    pub steps: Vec<Arc<Step>>,
    /// The column that a window's time comes from, usually `_stop`.
    pub time_source: Arc<str>,
    /// The column that gets this time, usually `_time`.
    pub time_destination: Arc<str>,
    /// Whether a window without rows gives a row, too.
    pub create_empty: bool,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct StepContext {
    pub limits: TableLimits,
    /// The time range of the query, if it reads a bucket.
    pub range: Option<TimeRange>,
}

/// Transforms each table on its own.
fn map_tables(
    tables: Vec<Table>,
    transform: &dyn Fn(Table) -> Result<Table>,
) -> Result<Vec<Table>> {
    tables.into_iter().map(transform).collect()
}

impl Step {
    /// Applies the step, and checks the size of its result.
    pub fn run(&self, tables: Vec<Table>, context: StepContext) -> Result<Vec<Table>> {
        let position = self.position;
        let limits = context.limits;
        let tables = match &self.transform {
            Transform::Filter(formula) => row::filter(tables, formula, position)?,
            Transform::Map(record) => row::map(tables, record, limits, position)?,
            Transform::Window { windows, create_empty } => {
                window::window(tables, windows, *create_empty, context, position)?
            }
            Transform::AggregateWindow(aggregate) => {
                window::aggregate(tables, aggregate, context, position)?
            }
            Transform::Aggregator(aggregator, column) => {
                map_tables(tables, &|table| aggregator.apply(&table, column, position))?
            }
            Transform::Selector(selector, column) => {
                map_tables(tables, &|table| selector.apply(&table, column, position))?
            }
            Transform::Distinct(column) => {
                map_tables(tables, &|table| Ok(selector::distinct(&table, column)))?
            }
            Transform::Limit { count, offset } => {
                map_tables(tables, &|table| Ok(selector::limit(&table, *count, *offset)))?
            }
            Transform::Tail { count, offset } => {
                map_tables(tables, &|table| Ok(selector::tail(&table, *count, *offset)))?
            }
            Transform::Sort { columns, descending } => {
                map_tables(tables, &|table| Ok(selector::sort(&table, columns, *descending)))?
            }
            Transform::Group { columns, except } => {
                group::group(tables, columns, *except, limits, position)?
            }
            Transform::Keep(names) => {
                let tables = map_tables(tables, &|table| columns::keep(table, names, position))?;
                merge(tables, limits, position)?
            }
            Transform::Drop(names) => {
                let tables = map_tables(tables, &|table| columns::drop(table, names, position))?;
                merge(tables, limits, position)?
            }
            Transform::Rename(names) => {
                let tables = map_tables(tables, &|table| columns::rename(table, names, position))?;
                merge(tables, limits, position)?
            }
            Transform::Duplicate { column, to } => {
                map_tables(tables, &|table| columns::duplicate(table, column, to, position))?
            }
            Transform::Set { column, value } => {
                let tables = map_tables(tables, &|table| Ok(columns::set(table, column, value)))?;
                merge(tables, limits, position)?
            }
            Transform::Keys(column) => {
                map_tables(tables, &|table| Ok(columns::keys(&table, column)))?
            }
            Transform::Pivot(pivot) => pivot.apply(&tables, limits, position)?,
            Transform::Fill { column, value } => map_tables(tables, &|table| {
                sequential::fill(table, column, value.as_ref(), position)
            })?,
            Transform::Derivative { unit_ns, non_negative, columns } => {
                map_tables(tables, &|table| {
                    sequential::derivative(&table, *unit_ns, *non_negative, columns, position)
                })?
            }
            Transform::Difference { non_negative, columns } => map_tables(tables, &|table| {
                sequential::difference(&table, *non_negative, columns, position)
            })?,
            Transform::CumulativeSum(columns) => {
                map_tables(tables, &|table| sequential::cumulative_sum(table, columns, position))?
            }
        };
        limits.check(&tables)?;
        Ok(tables)
    }
}
