//! Keeps a column from counting as constant where it is not.
//!
//! - An outer join adds rows in which the column is NULL. DataFusion overlooks those, and removes
//!   sorts by the column.
//! - So do grouping sets. Nor do two equal keys stay equal there, and a key is not constant within
//!   the total's group, whose rows are therefore not in the order that `first_value` assumes.
//! - A column that has one constant in each branch of a union is dropped from a sort as well. The
//!   sort's partitions then share the bound of its limit.
//!
//! This physical rule hides what DataFusion believes about the columns at those three operators.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::common::{JoinType, Result};
use datafusion::config::ConfigOptions;
use datafusion::physical_plan::ExecutionPlanProperties;
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::joins::{HashJoinExec, NestedLoopJoinExec, SortMergeJoinExec};
use datafusion::physical_plan::union::UnionExec;

use super::declared::forget_facts;
use super::physical_rule::{PhysicalRule, Plan};
use crate::sql::walk::WalkDyn;

pub(super) const RULE: PhysicalRule = PhysicalRule::new("ForgetFalseConstants", forget_constants);

fn forget_constants(plan: Plan, _: &ConfigOptions) -> Result<Plan> {
    plan.transform_up_dyn(correct_node).data()
}

fn correct_node(node: Plan) -> Result<Transformed<Plan>> {
    if groups_by_sets(&node) {
        // Neither the aggregate itself nor the operators above it may rely on such facts.
        let aggregate = node.map_children_dyn(|input| Ok(Transformed::yes(forget_facts(input))))?;
        return Ok(aggregate.update_data(forget_facts));
    }
    if node.is::<UnionExec>() && !node.equivalence_properties().constants().is_empty() {
        return Ok(Transformed::yes(forget_facts(node)));
    }
    correct_outer_join(node)
}

/// Hides the facts about each side that an outer join pads with NULL.
fn correct_outer_join(node: Plan) -> Result<Transformed<Plan>> {
    const LEFT: usize = 0;
    const RIGHT: usize = 1;
    let padded_sides: &[usize] = match join_type(&node) {
        Some(JoinType::Left) => &[RIGHT],
        Some(JoinType::Right) => &[LEFT],
        Some(JoinType::Full) => &[LEFT, RIGHT],
        _ => return Ok(Transformed::no(node)),
    };

    let mut sides: Vec<_> = node.children().into_iter().cloned().collect();
    let mut is_changed = false;
    for &side in padded_sides {
        // An equality such as `a = coalesce(b, 0)` does not hold in the added rows either.
        if !sides[side].equivalence_properties().eq_group().is_empty() {
            sides[side] = forget_facts(Arc::clone(&sides[side]));
            is_changed = true;
        }
    }
    if !is_changed {
        return Ok(Transformed::no(node));
    }
    node.with_new_children(sides).map(Transformed::yes)
}

fn groups_by_sets(node: &Plan) -> bool {
    let aggregate = node.downcast_ref::<AggregateExec>();
    aggregate.is_some_and(|aggregate| aggregate.group_expr().has_grouping_set())
}

fn join_type(node: &Plan) -> Option<JoinType> {
    if let Some(join) = node.downcast_ref::<HashJoinExec>() {
        Some(*join.join_type())
    } else if let Some(join) = node.downcast_ref::<NestedLoopJoinExec>() {
        Some(*join.join_type())
    } else {
        node.downcast_ref::<SortMergeJoinExec>().map(SortMergeJoinExec::join_type)
    }
}
