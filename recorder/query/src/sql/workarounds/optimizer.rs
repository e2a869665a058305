//! Applies the corrections of DataFusion's logical optimiser, each in place of the rule that it guards.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::LogicalPlan;
use datafusion::optimizer::common_subexpr_eliminate::CommonSubexprEliminate;
use datafusion::optimizer::eliminate_cross_join::EliminateCrossJoin;
use datafusion::optimizer::eliminate_duplicated_expr::EliminateDuplicatedExpr;
use datafusion::optimizer::eliminate_group_by_constant::EliminateGroupByConstant;
use datafusion::optimizer::extract_equijoin_predicate::ExtractEquijoinPredicate;
use datafusion::optimizer::optimize_projections::OptimizeProjections;
use datafusion::optimizer::push_down_filter::PushDownFilter;
use datafusion::optimizer::replace_distinct_aggregate::ReplaceDistinctWithAggregate;
use datafusion::optimizer::single_distinct_to_groupby::SingleDistinctToGroupBy;
use datafusion::optimizer::{ApplyOrder, Optimizer, OptimizerConfig, OptimizerRule};

use super::inspect::has_node;
use super::{
    constant_groups, constant_join_keys, equal_calls, false_keys, null_safe_joins, pruned_columns,
    pushed_filters, widened_sums,
};
use crate::sql::limits::Cancellation;

type SharedRule = Arc<dyn OptimizerRule + Send + Sync>;

/// What a guard decides about the plan that its rule is to rewrite.
pub(super) enum Decision {
    Apply,
    Skip,
    /// The rule rewrites this plan in place of the given one.
    ApplyTo(Box<LogicalPlan>),
    Replace(Box<LogicalPlan>),
}

impl Decision {
    pub(super) fn skip_if(is_unsafe: bool) -> Self {
        if is_unsafe { Self::Skip } else { Self::Apply }
    }
}

type Guard = fn(&LogicalPlan) -> Result<Decision>;

/// DataFusion's optimiser rules, with guards around the faulty ones.
pub(crate) fn optimizer_rules() -> Vec<SharedRule> {
    let guarded = [
        guard(EliminateGroupByConstant::new(), constant_groups::keep_keys),
        guard(PushDownFilter::new(), pushed_filters::guard_filter),
        guard(EliminateDuplicatedExpr::new(), false_keys::keep_sort_keys),
        guard(ReplaceDistinctWithAggregate::new(), false_keys::keep_distinct),
        guard(OptimizeProjections::new(), pruned_columns::guard_plan),
        guard(EliminateCrossJoin::new(), keep_join_order),
        guard(ExtractEquijoinPredicate::new(), null_safe_joins::keep_equalities),
        guard(CommonSubexprEliminate::new(), equal_calls::keep_equal_calls),
        guard(SingleDistinctToGroupBy::new(), widened_sums::keep_single_step),
    ];
    let mut rules = Optimizer::new().rules;
    for rule in &mut rules {
        // A logical rule cannot be downcast, so it is compared with an instance of its type.
        if let Some(ours) = guarded.iter().find(|ours| ours.name() == rule.name()) {
            *rule = Arc::clone(ours);
        }
    }
    rules
}

fn keep_join_order(plan: &LogicalPlan) -> Result<Decision> {
    if has_node(plan, constant_join_keys::has_constant_key)? {
        return Ok(Decision::Skip);
    }
    null_safe_joins::keep_join_order(plan)
}

fn guard(rule: impl OptimizerRule + Send + Sync + 'static, guard: Guard) -> SharedRule {
    Arc::new(GuardedRule { rule: Arc::new(rule), guard })
}

#[derive(Debug)]
struct GuardedRule {
    rule: SharedRule,
    guard: Guard,
}

impl OptimizerRule for GuardedRule {
    fn name(&self) -> &str {
        self.rule.name()
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        self.rule.apply_order()
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        config: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        // On thousands of columns the rules take seconds, and they never yield.
        Cancellation::check()?;
        match (self.guard)(&plan)? {
            Decision::Apply => self.rule.rewrite(plan, config),
            Decision::ApplyTo(other) => self.rule.rewrite(*other, config),
            Decision::Skip => Ok(Transformed::no(plan)),
            Decision::Replace(other) => Ok(Transformed::yes(*other)),
        }
    }
}
