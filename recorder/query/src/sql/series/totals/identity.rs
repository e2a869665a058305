//! Tells the columns that name a series from those that are signals.

use std::collections::HashSet;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::common::{Column, Result, TableReference};
use datafusion::functions::string::expr_fn::concat;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{Expr, LogicalPlan, Window, cast, lit};

use super::context::source_of;
use super::lower::{Lowered, is_of};
use crate::source::{Role, TableSource, needs_outer_context};
use crate::sql::asof::mark::is_mark;
use crate::sql::hidden::HiddenColumns;
use crate::sql::series::plans::{columns_of, contains, intern};

pub(super) struct Identity {
    /// What tells series apart.
    pub series: Vec<Expr>,
    /// The conditions that select rows, and not the time in which they hold.
    pub row_conditions: Vec<Expr>,
}

impl Identity {
    /// Takes the row conditions from a statement. Its rows may get a further column.
    pub fn of(statement: &mut Lowered) -> Result<Self> {
        let signals = signal_columns(statement)?;
        let schema = statement.rows.schema().clone();
        let time = statement.timeline.time.clone();
        let names_series = |expr: &Expr| {
            is_of(expr, &schema)
                && expr.column_refs().into_iter().all(|column| !signals.contains(column))
                && !contains(expr, &time)
                && !expr.contains_outer()
        };
        let row_conditions = statement.conditions.extract_if(.., |it| names_series(it)).collect();
        if let Some(series) = statement.timeline.series.clone().or_else(|| tags_of(&statement.rows))
        {
            return Ok(Self { series, row_conditions });
        }

        // Nothing says how a computed column goes on between rows. Each of its groups is therefore a series.
        let mut series = derived_series(statement)?;
        for expr in statement.of_spans() {
            expr.apply(|part| {
                if *part == time || !part.any_column_refs() {
                    return Ok(TreeNodeRecursion::Jump);
                }
                if !names_series(part) || needs_outer_context(part) {
                    return Ok(TreeNodeRecursion::Continue);
                }
                intern(&mut series, part.clone());
                Ok(TreeNodeRecursion::Jump)
            })?;
        }
        Ok(Self { series, row_conditions })
    }
}

fn signal_columns(statement: &mut Lowered) -> Result<HashSet<Column>> {
    let mut used = HashSet::new();
    for expr in statement.of_spans() {
        used.extend(expr.column_refs().into_iter().cloned());
    }
    let is_table = tags_of(&statement.rows).is_some();
    let mut signals = HashSet::new();
    for column in used {
        let as_expr = Expr::from(column.clone());
        let is_measured = statement.calls.iter().any(|call| contains(&call.value, &as_expr));
        let is_signal = match &statement.timeline.series {
            Some(series) => !series.contains(&as_expr),
            None => is_measured && !is_table || is_stored_signal(statement, &column)?,
        };
        if is_signal {
            signals.insert(column);
        }
    }
    Ok(signals)
}

fn is_stored_signal(statement: &Lowered, column: &Column) -> Result<bool> {
    if let LogicalPlan::Join(join) = &statement.rows {
        let left = join.left.schema();
        if left.has_column(column) != is_of(&statement.timeline.time, left) {
            // Any other join may give a row several partners.
            return Ok(join.filter.iter().flat_map(split_conjunction).any(is_mark));
        }
    }
    let mut added = 0;
    let mut fields = HiddenColumns::new(&statement.rows, stored_field, ("field", &mut added))
        .through_expressions();
    Ok(fields.of(column)?.is_some())
}

fn stored_field(table: &dyn TableSource, column: &Field) -> Option<String> {
    let at = table.schema().index_of(column.name()).ok()?;
    (table.role_at(at) != Role::Time && !table.identifies_series(at)).then(|| column.name().clone())
}

/// The columns that identify a series, if the rows come straight from a table.
pub(super) fn tags_of(rows: &LogicalPlan) -> Option<Vec<Expr>> {
    match rows {
        LogicalPlan::TableScan(scan) => Some(tag_columns(&*source_of(scan)?, &scan.table_name)),
        LogicalPlan::Filter(filter) => tags_of(&filter.input),
        _ => None,
    }
}

fn tag_columns(table: &dyn TableSource, name: &TableReference) -> Vec<Expr> {
    let schema = table.schema();
    let tags = (0..schema.fields().len()).filter(|at| table.identifies_series(*at));
    tags.map(|at| Column::new(Some(name.clone()), schema.field(at).name()).into()).collect()
}

/// The series of rows that a subquery has computed.
fn derived_series(statement: &mut Lowered) -> Result<Vec<Expr>> {
    match &statement.rows {
        LogicalPlan::Aggregate(groups) => {
            let mut keys = columns_of(&statement.rows);
            keys.truncate(groups.group_expr.len());
            keys.retain(|key| !contains(&statement.timeline.time, key));
            Ok(keys)
        }
        LogicalPlan::Window(window) if let Some(keys) = measured_partition(window, statement) => {
            Ok(keys)
        }
        rows => {
            let (wider, series) = with_series(rows, &statement.timeline.time)?;
            statement.rows = wider;
            Ok(series)
        }
    }
}

/// A value that is computed along a window's order has the partitions of that window as its series.
fn measured_partition(window: &Window, statement: &Lowered) -> Option<Vec<Expr>> {
    let results = columns_of(&statement.rows).split_off(window.input.schema().fields().len());
    window.window_expr.iter().zip(results).find_map(|(function, result)| {
        let Expr::WindowFunction(call) = function.clone().unalias() else { return None };
        let is_measured = statement.calls.iter().any(|total| contains(&total.value, &result));
        (is_measured && !call.params.order_by.is_empty()).then_some(call.params.partition_by)
    })
}

/// Some rows with what identifies the stored series that each has its time from.
pub(super) fn with_series(rows: &LogicalPlan, time: &Expr) -> Result<(LogicalPlan, Vec<Expr>)> {
    if let Some(tags) = tags_of(rows) {
        return Ok((rows.clone(), tags));
    }
    let mut added = 0;
    let mut names = HiddenColumns::computed(rows, series_text, ("series name", &mut added));
    let name = names.of_expression(time)?;
    Ok((names.into_input(), name.into_iter().map(Expr::from).collect()))
}

fn series_text(table: &dyn TableSource, name: &TableReference) -> Expr {
    let tags =
        tag_columns(table, name).into_iter().flat_map(|tag| [lit("\0"), cast(tag, DataType::Utf8)]);
    concat(std::iter::once(lit(table.name())).chain(tags).collect())
}
