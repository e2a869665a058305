//! Makes `EXCEPT ALL` and `INTERSECT ALL` count duplicates.
//!
//! DataFusion plans them as an anti or semi join, which drops or keeps all copies of a row. Here
//! both sides number their copies, and the number is one more key of the join.

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::common::{Column, NullEquality, Result};
use datafusion::functions_window::row_number::row_number_udwf;
use datafusion::logical_expr::expr::WindowFunction;
use datafusion::logical_expr::{Distinct, Expr, Join, JoinType, LogicalPlan, LogicalPlanBuilder};

const LEFT_COPY: &str = "left copy";
const RIGHT_COPY: &str = "right copy";

/// The plan must not be optimised yet, or other joins could look like set operations.
pub(super) fn count_duplicates(node: LogicalPlan) -> Result<Transformed<LogicalPlan>> {
    let mut join = match node {
        LogicalPlan::Join(join) if compares_duplicates(&join) => join,
        other => return Ok(Transformed::no(other)),
    };

    let columns = join.schema.columns();
    let (left_keys, right_keys) = join.on.iter().cloned().unzip();
    join.left = with_copy_numbers(join.left, left_keys, LEFT_COPY)?;
    join.right = with_copy_numbers(join.right, right_keys, RIGHT_COPY)?;
    let left_copy = Column::new_unqualified(LEFT_COPY);
    let right_copy = Column::new_unqualified(RIGHT_COPY);
    join.on.push((left_copy.into(), right_copy.into()));

    let joined = LogicalPlan::Join(join).recompute_schema()?;
    let rows = LogicalPlanBuilder::from(joined).project(columns.into_iter().map(Expr::from))?;
    rows.build().map(Transformed::yes)
}

/// Only set operations make semi and anti joins in which NULL equals NULL. Without `ALL`, their
/// left side is distinct.
fn compares_duplicates(join: &Join) -> bool {
    matches!(join.join_type, JoinType::LeftSemi | JoinType::LeftAnti)
        && join.null_equality == NullEquality::NullEqualsNull
        && !matches!(*join.left, LogicalPlan::Distinct(Distinct::All(_)))
}

/// Adds the column `name`, which numbers the rows with equal keys from 1.
fn with_copy_numbers(
    side: Arc<LogicalPlan>,
    keys: Vec<Expr>,
    name: &str,
) -> Result<Arc<LogicalPlan>> {
    let mut number = WindowFunction::new(row_number_udwf(), Vec::new());
    number.params.partition_by = keys;
    let numbered = LogicalPlanBuilder::from(side).window([Expr::from(number).alias(name)])?;
    numbered.build().map(Arc::new)
}
