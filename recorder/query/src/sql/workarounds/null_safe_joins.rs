//! Keeps `=` and `IS NOT DISTINCT FROM` apart in joins.
//!
//! A join of DataFusion has one setting for whether NULL equals NULL in its keys. The rule that reorders inner joins gives all of them
//! the setting of the last, and the rule that finds keys adds those of `=` to a join in which NULL equals NULL.

use datafusion::common::{NullEquality, Result};
use datafusion::logical_expr::{JoinType, LogicalPlan};

use super::inspect::has_node;
use super::optimizer::Decision;

/// The rule that this guards gets the whole plan at once.
pub(super) fn keep_join_order(plan: &LogicalPlan) -> Result<Decision> {
    let is_inner = |node: &LogicalPlan| matches!(node, LogicalPlan::Join(it) if it.join_type == JoinType::Inner);
    Ok(Decision::skip_if(has_node(plan, |node| is_inner(node) && is_null_safe(node))?))
}

pub(super) fn keep_equalities(plan: &LogicalPlan) -> Result<Decision> {
    Ok(Decision::skip_if(is_null_safe(plan)))
}

fn is_null_safe(node: &LogicalPlan) -> bool {
    matches!(node, LogicalPlan::Join(join) if join.null_equality == NullEquality::NullEqualsNull)
}
