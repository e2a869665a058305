//! Tells the columns that name a series from those that are signals.

use std::collections::HashSet;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::tree_node::{TreeNode, TreeNodeRecursion};
use datafusion::common::{Column, ExprSchema, Result, TableReference};
use datafusion::functions::string::expr_fn::concat;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{Expr, LogicalPlan, Operator, Window, cast, lit};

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
    /// The fields that may name the source of each row, and not its state.
    pub doubtful: Vec<Column>,
}

impl Identity {
    /// Takes the row conditions from a statement. Its rows may get a further column.
    pub fn of(statement: &mut Lowered, has_interleaved_sources: bool) -> Result<Self> {
        let mut signals = signal_columns(statement)?;
        let doubtful = doubtful_fields(statement, &signals);
        if has_interleaved_sources && !doubtful.is_empty() {
            signals.retain(|signal| !doubtful.contains(signal));
            let fields = doubtful.iter().cloned().map(Expr::from);
            statement.timeline.series =
                tags_of(&statement.rows).map(|tags| tags.into_iter().chain(fields).collect());
        }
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
            return Ok(Self { series, row_conditions, doubtful });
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
        Ok(Self { series, row_conditions, doubtful })
    }
}

/// The signals that no total measures, and that the statement uses as it would an id: in a group, or compared for equality.
fn doubtful_fields(statement: &mut Lowered, signals: &HashSet<Column>) -> Vec<Column> {
    let mut fields = Vec::new();
    if statement.timeline.series.is_some()
        || statement.calls.iter().any(|it| !it.value.any_column_refs())
    {
        return fields;
    }
    for expr in statement.of_spans() {
        let operands: Vec<&Expr> = match &*expr {
            Expr::BinaryExpr(it) if it.op == Operator::Eq => vec![&it.left, &it.right],
            Expr::InList(it) => vec![&it.expr],
            other => vec![other],
        };
        for column in operands.into_iter().filter_map(Expr::try_as_col) {
            intern(&mut fields, column.clone());
        }
    }
    fields.retain(|field| {
        signals.contains(field)
            && statement.calls.iter().all(|call| !call.value.column_refs().contains(field))
            && statement
                .rows
                .schema()
                .data_type(field)
                .is_ok_and(|it| it.is_string() || it.is_numeric())
    });
    fields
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
    match names.of_expression(time)? {
        Some(name) => Ok((names.into_input(), vec![name.into()])),
        None => Ok((rows.clone(), selected_tags(rows)?)),
    }
}

/// `DISTINCT` and set operations pass no further column on. Their rows have only the tags that the subquery selects.
fn selected_tags(rows: &LogicalPlan) -> Result<Vec<Expr>> {
    let mut names = HashSet::new();
    rows.apply(|node| {
        names.extend(
            tags_of(node).iter().flatten().filter_map(Expr::try_as_col).map(|it| it.name.clone()),
        );
        Ok(TreeNodeRecursion::Continue)
    })?;
    let columns = rows.schema().columns().into_iter();
    Ok(columns.filter(|it| names.contains(&it.name)).map(Expr::from).collect())
}

fn series_text(table: &dyn TableSource, name: &TableReference) -> Expr {
    let tags =
        tag_columns(table, name).into_iter().flat_map(|tag| [lit("\0"), cast(tag, DataType::Utf8)]);
    concat(std::iter::once(lit(table.name())).chain(tags).collect())
}
