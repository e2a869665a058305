//! Decides what a series is for a total: which columns name one, and which are signals.
//!
//! A total follows each series on its own. A *signal* changes within a series, and holds between
//! its rows. The difference matters for conditions: `site = 'north'` selects whole series, and can
//! drop rows early. `state = 'running'` selects time, and must not drop the row that ends the
//! state.
//!
//! The option `series` decides if it is given, and otherwise the tags of the table. For the rows of
//! a subquery, the series are derived from its plan.

use std::collections::HashSet;

use datafusion::arrow::datatypes::{DataType, Field};
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Column, ExprSchema, Result, TableReference};
use datafusion::functions::string::expr_fn::concat;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{Expr, LogicalPlan, Operator, Window, cast, lit};

use super::context::source_of;
use super::lower::{LoweredAggregate, has_only_columns_of};
use crate::source::{ColumnRole, TableSource, needs_outer_context};
use crate::sql::asof::mark::is_mark;
use crate::sql::hidden::HiddenColumns;
use crate::sql::series::plans::{columns_of, contains, intern};
use crate::sql::walk::WalkDyn;

pub(super) struct SeriesIdentity {
    /// What tells series apart.
    pub series: Vec<Expr>,
    /// The conditions that select rows, and not the time in which they hold.
    pub row_conditions: Vec<Expr>,
    /// The fields that may name the source of each row, and not its state.
    pub doubtful: Vec<Column>,
}

impl SeriesIdentity {
    /// Removes the row conditions from a statement, whose rows may also get a further column. With
    /// `has_interleaved_sources`, an earlier run has shown that the doubtful fields name series.
    pub fn of(statement: &mut LoweredAggregate, has_interleaved_sources: bool) -> Result<Self> {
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
            has_only_columns_of(expr, &schema)
                && expr.column_refs().into_iter().all(|column| !signals.contains(column))
                && !contains(expr, &time)
                && !expr.contains_outer()
        };
        let row_conditions =
            statement.conditions.extract_if(.., |condition| names_series(condition)).collect();
        if let Some(series) = statement.timeline.series.clone().or_else(|| tags_of(&statement.rows))
        {
            return Ok(Self { series, row_conditions, doubtful });
        }

        // Nothing says how a computed column goes on between rows. Each of its groups is therefore
        // a series.
        let mut series = derived_series(statement)?;
        for expr in statement.span_exprs_mut() {
            expr.apply_dyn(|part| {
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

/// The signals that no total measures, and that the statement uses as it would an id: in a group,
/// or compared for equality.
fn doubtful_fields(statement: &mut LoweredAggregate, signals: &HashSet<Column>) -> Vec<Column> {
    let mut fields = Vec::new();
    if statement.timeline.series.is_some()
        || statement.calls.iter().any(|call| !call.value.any_column_refs())
    {
        return fields;
    }

    for expr in statement.span_exprs_mut() {
        let operands: Vec<&Expr> = match &*expr {
            Expr::BinaryExpr(binary) if binary.op == Operator::Eq => {
                vec![&binary.left, &binary.right]
            }
            Expr::InList(in_list) => vec![&in_list.expr],
            other => vec![other],
        };
        for column in operands.into_iter().filter_map(Expr::try_as_col) {
            intern(&mut fields, column.clone());
        }
    }

    let schema = statement.rows.schema();
    fields.retain(|field| {
        let is_measured =
            statement.calls.iter().any(|call| call.value.column_refs().contains(field));
        let has_id_type = schema.data_type(field).is_ok_and(|ty| ty.is_string() || ty.is_numeric());
        signals.contains(field) && !is_measured && has_id_type
    });
    fields
}

/// The signals among the columns that the statement groups, filters or joins by.
fn signal_columns(statement: &mut LoweredAggregate) -> Result<HashSet<Column>> {
    let mut used = HashSet::new();
    for expr in statement.span_exprs_mut() {
        used.extend(expr.column_refs().into_iter().cloned());
    }

    let is_table = tags_of(&statement.rows).is_some();
    let mut signals = HashSet::new();
    for column in used {
        let as_expr = Expr::from(column.clone());
        let is_measured = statement.calls.iter().any(|call| contains(&call.value, &as_expr));
        let is_signal = match &statement.timeline.series {
            Some(series) => !series.contains(&as_expr),
            None => (is_measured && !is_table) || is_stored_signal(statement, &column)?,
        };
        if is_signal {
            signals.insert(column);
        }
    }
    Ok(signals)
}

/// Whether a column comes from a field of a table, or from the other side of an as-of join.
fn is_stored_signal(statement: &LoweredAggregate, column: &Column) -> Result<bool> {
    if let LogicalPlan::Join(join) = &statement.rows {
        let left = join.left.schema();
        let is_from_other_side =
            left.has_column(column) != has_only_columns_of(&statement.timeline.time, left);
        if is_from_other_side {
            // Only an as-of join has this mark. Any other join may give a row several partners.
            return Ok(join.filter.iter().flat_map(split_conjunction).any(is_mark));
        }
    }

    // `HiddenColumns` only serves to trace the column to its table. The plan it builds is dropped.
    let mut added = 0;
    let mut fields = HiddenColumns::new(&statement.rows, stored_field, ("field", &mut added))
        .through_expressions();
    Ok(fields.of(column)?.is_some())
}

/// The name of a column, unless it is the time or identifies a series.
fn stored_field(table: &dyn TableSource, column: &Field) -> Option<String> {
    let index = table.schema().index_of(column.name()).ok()?;
    let is_field = table.role_at(index) != ColumnRole::Time && !table.identifies_series(index);
    is_field.then(|| column.name().clone())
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
    let tags = (0..schema.fields().len()).filter(|index| table.identifies_series(*index));
    tags.map(|index| Column::new(Some(name.clone()), schema.field(index).name()).into()).collect()
}

/// The series of rows that a subquery has computed.
fn derived_series(statement: &mut LoweredAggregate) -> Result<Vec<Expr>> {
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
fn measured_partition(window: &Window, statement: &LoweredAggregate) -> Option<Vec<Expr>> {
    let results = columns_of(&statement.rows).split_off(window.input.schema().fields().len());
    window.window_expr.iter().zip(results).find_map(|(function, result)| {
        let Expr::WindowFunction(call) = function.clone().unalias() else { return None };
        let is_measured = statement.calls.iter().any(|total| contains(&total.value, &result));
        (is_measured && !call.params.order_by.is_empty()).then_some(call.params.partition_by)
    })
}

/// Finds the stored series from which each row has its time. Returns the rows, with a further
/// column if that is needed, and the expressions that identify the series.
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

/// `DISTINCT` and set operations pass no further column on. Their rows have only the tags that the
/// subquery selects.
fn selected_tags(rows: &LogicalPlan) -> Result<Vec<Expr>> {
    let mut names = HashSet::new();
    rows.apply_dyn(|node| {
        let tags = tags_of(node).unwrap_or_default();
        names.extend(tags.iter().filter_map(Expr::try_as_col).map(|tag| tag.name.clone()));
        Ok(TreeNodeRecursion::Continue)
    })?;
    let columns = rows.schema().columns().into_iter();
    Ok(columns.filter(|column| names.contains(&column.name)).map(Expr::from).collect())
}

/// Identifies a series in a single string: its table and its tags, separated by NUL.
fn series_text(table: &dyn TableSource, name: &TableReference) -> Expr {
    let tags =
        tag_columns(table, name).into_iter().flat_map(|tag| [lit("\0"), cast(tag, DataType::Utf8)]);
    concat(std::iter::once(lit(table.name())).chain(tags).collect())
}
