//! Keeps the optimiser from changing which rows an aggregate has when it has no input.
//!
//! An aggregate without keys has a row even then, and one with keys has none. DataFusion removes constant keys, also the last one. It
//! also moves a condition that names no column below the aggregate, where it removes the input and not the result.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{Expr, Filter, LogicalPlan};
use datafusion::optimizer::eliminate_group_by_constant::EliminateGroupByConstant;
use datafusion::optimizer::push_down_filter::PushDownFilter;
use datafusion::optimizer::{ApplyOrder, Optimizer, OptimizerConfig, OptimizerRule};

/// DataFusion's optimiser rules, with ours in place of the two faulty ones.
pub(crate) fn optimizer_rules() -> Vec<Arc<dyn OptimizerRule + Send + Sync>> {
    let mut rules = Optimizer::new().rules;
    for rule in &mut rules {
        if rule.name() == KeepLastKey.name() {
            *rule = Arc::new(KeepLastKey);
        } else if rule.name() == KeepFilterAbove.name() {
            *rule = Arc::new(KeepFilterAbove);
        }
    }
    rules
}

static ELIMINATE_KEYS: EliminateGroupByConstant = EliminateGroupByConstant {};
static PUSH_DOWN_FILTER: PushDownFilter = PushDownFilter {};

#[derive(Debug)]
struct KeepLastKey;

impl OptimizerRule for KeepLastKey {
    fn name(&self) -> &str {
        ELIMINATE_KEYS.name()
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        ELIMINATE_KEYS.apply_order()
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        config: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        if let LogicalPlan::Aggregate(aggregate) = &plan
            && !aggregate.group_expr.iter().any(Expr::any_column_refs)
        {
            return Ok(Transformed::no(plan));
        }
        ELIMINATE_KEYS.rewrite(plan, config)
    }
}

#[derive(Debug)]
struct KeepFilterAbove;

impl OptimizerRule for KeepFilterAbove {
    fn name(&self) -> &str {
        PUSH_DOWN_FILTER.name()
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        PUSH_DOWN_FILTER.apply_order()
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        config: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        if matches!(&plan, LogicalPlan::Filter(filter) if must_stay_above(filter)) {
            return Ok(Transformed::no(plan));
        }
        PUSH_DOWN_FILTER.rewrite(plan, config)
    }
}

/// Whether this filter, or one directly below it, would change the result of an aggregate by moving below it.
fn must_stay_above(filter: &Filter) -> bool {
    let mut conditions = split_conjunction(&filter.predicate);
    let mut below = &*filter.input;
    while let LogicalPlan::Filter(next) = below {
        conditions.extend(split_conjunction(&next.predicate));
        below = &next.input;
    }
    let LogicalPlan::Aggregate(aggregate) = below else { return false };
    let has_total = aggregate.group_expr.iter().all(|key| matches!(key, Expr::GroupingSet(_)));
    // `random() < 0.5` is to choose among the groups, and not among their rows.
    conditions.iter().any(|it| it.is_volatile() || (has_total && !it.any_column_refs()))
}
