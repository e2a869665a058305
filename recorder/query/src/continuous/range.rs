//! Restricts the plan of a continuous query to the time range of one evaluation.
//!
//! The table whose time is divided into windows is read in exactly that range. Any other table is
//! read from `back` nanoseconds earlier, so that a join finds rows from before the first window.

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, ExprSchema, Result, ScalarValue};
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder};

use super::windows::{TIME, has_time};
use crate::source::TimeRange;
use crate::sql::walk::transform_up_with_subqueries;

/// Adds a time filter to the scan of each table that has a time.
pub(crate) fn restrict_to_range(plan: LogicalPlan, range: &TimeRange) -> Result<LogicalPlan> {
    let restricted = transform_up_with_subqueries(plan, |node| {
        let Some(filter) = time_filter(&node, range)? else { return Ok(Transformed::no(node)) };
        Ok(Transformed::yes(LogicalPlanBuilder::from(node).filter(filter)?.build()?))
    })?;
    Ok(restricted.data)
}

/// Returns `None` unless the node scans a table with a time.
fn time_filter(node: &LogicalPlan, range: &TimeRange) -> Result<Option<Expr>> {
    let LogicalPlan::TableScan(scan) = node else { return Ok(None) };
    if !has_time(node) {
        return Ok(None);
    }
    let column = Column::new(Some(scan.table_name.clone()), TIME);
    let DataType::Timestamp(_, zone) = node.schema().field_from_column(&column)?.data_type() else {
        return Ok(None);
    };

    let is_windowed_table = scan.table_name.table() == range.table;
    let from = if is_windowed_table { range.from } else { range.from.saturating_sub(range.back) };
    let literal =
        |ns| Expr::Literal(ScalarValue::TimestampNanosecond(Some(ns), zone.clone()), None);
    let upper_bound = Expr::Column(column.clone()).lt(literal(range.until));
    if from == i64::MIN {
        return Ok(Some(upper_bound));
    }
    let lower_bound = Expr::Column(column).gt_eq(literal(from));
    Ok(Some(lower_bound.and(upper_bound)))
}
