//! Keeps `=` and `IS NOT DISTINCT FROM` apart in joins.
//!
//! A join of DataFusion has one setting for whether NULL equals NULL in its keys. The rule that
//! reorders inner joins gives all of them the setting of the last, and the rule that finds keys
//! adds those of `=` to a join in which NULL equals NULL.

use datafusion::common::{NullEquality, Result};
use datafusion::logical_expr::{JoinType, LogicalPlan};

use super::guarded_rule::GuardDecision;
use super::inspect::has_node;

/// Guards the rule `EliminateCrossJoin`, which reorders joins and gets the whole plan at once.
pub(super) fn keep_join_order(plan: &LogicalPlan) -> Result<GuardDecision> {
    Ok(GuardDecision::skip_if(has_node(plan, |node| is_inner_join(node) && is_null_safe(node))?))
}

/// Guards the rule `ExtractEquijoinPredicate`, which finds the keys of one join.
pub(super) fn keep_equalities(plan: &LogicalPlan) -> Result<GuardDecision> {
    Ok(GuardDecision::skip_if(is_null_safe(plan)))
}

fn is_inner_join(node: &LogicalPlan) -> bool {
    matches!(node, LogicalPlan::Join(join) if join.join_type == JoinType::Inner)
}

fn is_null_safe(node: &LogicalPlan) -> bool {
    matches!(node, LogicalPlan::Join(join) if join.null_equality == NullEquality::NullEqualsNull)
}
