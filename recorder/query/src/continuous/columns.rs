//! Traces the output columns of a continuous query down its plan, to find those that identify a
//! row: its time and its grouping keys. A `column` is an index into the output of a plan node.

use datafusion::arrow::datatypes::{DataType, TimeUnit};
use datafusion::logical_expr::{Expr, LogicalPlan};

use super::windows::TIME;
use crate::error::QueryError;
use crate::sql::HOP;
use crate::sql::series::WALL_CLOCK;

/// The functions that map a time to the start of its window.
const WINDOW_START_FUNCTIONS: [&str; 4] = ["date_bin", WALL_CLOCK, "date_trunc", HOP];

/// Chooses the column that gives each result row its time.
pub(super) fn time_column(plan: &LogicalPlan) -> Result<usize, QueryError> {
    let fields = plan.schema().fields();
    let mut candidates: Vec<usize> =
        (0..fields.len()).filter(|column| is_instant(fields[*column].data_type())).collect();
    if candidates.is_empty() {
        return Err(QueryError::Plan(
            "a continuous query needs the time of its rows: select it, too, such as date_bin(INTERVAL '1 minute', time) AS time".into(),
        ));
    }

    // Other times, such as `now()`, may come before the right one.
    candidates.retain(|column| is_row_time(plan, *column));
    let Some(&first) = candidates.first() else {
        return Err(QueryError::Plan(
            "the time of a row must be where its window begins, or that of the sample: select it as it is, such as date_bin(INTERVAL '1 minute', time) AS time".into(),
        ));
    };

    // The window, which is a grouping key, is preferred to the time of a row in it.
    Ok(candidates.into_iter().find(|column| is_key(plan, *column)).unwrap_or(first))
}

fn is_instant(data_type: &DataType) -> bool {
    matches!(data_type, DataType::Timestamp(TimeUnit::Nanosecond, Some(_)))
}

pub(super) fn is_text(plan: &LogicalPlan, column: usize) -> bool {
    let data_type = plan.schema().field(column).data_type();
    matches!(data_type, DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View)
}

/// Whether an output column is a grouping key.
pub(super) fn is_key(plan: &LogicalPlan, column: usize) -> bool {
    match plan {
        // The output of an aggregate begins with its keys.
        LogicalPlan::Aggregate(aggregate) => column < aggregate.group_expr.len(),
        LogicalPlan::Projection(projection) => {
            is_key_expr(&projection.expr[column], &projection.input)
        }
        LogicalPlan::Sort(sort) => is_key(&sort.input, column),
        LogicalPlan::Filter(filter) => is_key(&filter.input, column),
        LogicalPlan::SubqueryAlias(subquery) => is_key(&subquery.input, column),
        _ => false,
    }
}

fn is_key_expr(mut expr: &Expr, input: &LogicalPlan) -> bool {
    while let Expr::Alias(alias) = expr {
        expr = &alias.expr;
    }
    let Expr::Column(column) = expr else { return false };
    input.schema().maybe_index_of_column(column).is_some_and(|column| is_key(input, column))
}

/// Whether an output column is the time of a row or the start of its window.
fn is_row_time(plan: &LogicalPlan, column: usize) -> bool {
    match plan {
        LogicalPlan::Projection(projection) => {
            is_row_time_expr(&projection.expr[column], &projection.input)
        }
        LogicalPlan::Aggregate(aggregate) => {
            let key = aggregate.group_expr.get(column);
            key.is_some_and(|key| is_row_time_expr(key, &aggregate.input))
        }
        LogicalPlan::Sort(sort) => is_row_time(&sort.input, column),
        LogicalPlan::Filter(filter) => is_row_time(&filter.input, column),
        LogicalPlan::SubqueryAlias(subquery) => is_row_time(&subquery.input, column),
        LogicalPlan::TableScan(_) => plan.schema().field(column).name() == TIME,
        // Joins and window functions pass their input through.
        _ => true,
    }
}

fn is_row_time_expr(expr: &Expr, input: &LogicalPlan) -> bool {
    match expr {
        Expr::Alias(alias) => is_row_time_expr(&alias.expr, input),
        Expr::Cast(cast) => is_row_time_expr(&cast.expr, input),
        Expr::ScalarFunction(function) => WINDOW_START_FUNCTIONS.contains(&function.func.name()),
        Expr::Column(column) => {
            let column = input.schema().maybe_index_of_column(column);
            column.is_some_and(|column| is_row_time(input, column))
        }
        _ => false,
    }
}
