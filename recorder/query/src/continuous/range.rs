//! Restricts a plan to a time range.

use std::sync::Arc;

use datafusion::arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, ExprSchema, Result, ScalarValue};
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder};

use super::windows::{TIME, has_time};
use crate::source::TimeRange;

/// Adds a time filter to each table scan.
pub(crate) fn narrow(plan: LogicalPlan, range: &TimeRange) -> Result<LogicalPlan> {
    let narrowed = plan.transform_up_with_subqueries(|node| {
        let LogicalPlan::TableScan(scan) = &node else { return Ok(Transformed::no(node)) };
        if !has_time(&node) {
            return Ok(Transformed::no(node));
        }
        let TimeRange { from, until, back, table } = range;
        let from =
            if scan.table_name.table() == table { *from } else { from.saturating_sub(*back) };
        let column = Column::new(Some(scan.table_name.clone()), TIME);
        let DataType::Timestamp(_, zone) = node.schema().field_from_column(&column)?.data_type()
        else {
            return Ok(Transformed::no(node));
        };
        let at = |time: i64| {
            let zone: Option<Arc<str>> = zone.clone();
            Expr::Literal(ScalarValue::TimestampNanosecond(Some(time), zone), None)
        };
        let time = || Expr::Column(column.clone());
        let within = time().gt_eq(at(from)).and(time().lt(at(*until)));
        Ok(Transformed::yes(LogicalPlanBuilder::from(node.clone()).filter(within)?.build()?))
    })?;
    Ok(narrowed.data)
}
