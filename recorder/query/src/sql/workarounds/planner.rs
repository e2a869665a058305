//! Applies the corrections that must come after the logical optimiser, which would undo them or be
//! hindered by them.
//!
//! [`CorrectingPlanner`] rewrites the optimised logical plan just before it becomes a physical one.
//! [`physical_rules`] then optimise that. The module of each correction describes the fault.

use std::any::Any;
use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::TransformedResult;
use datafusion::execution::SessionState;
use datafusion::execution::context::QueryPlanner;
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::aggregate_statistics::AggregateStatistics;
use datafusion::physical_optimizer::limit_pushdown_past_window::LimitPushPastWindows;
use datafusion::physical_optimizer::optimizer::PhysicalOptimizer;
use datafusion::physical_optimizer::projection_pushdown::ProjectionPushdown;
use datafusion::physical_optimizer::sanity_checker::SanityCheckPlan;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_planner::{DefaultPhysicalPlanner, PhysicalPlanner};
use futures::future::BoxFuture;

use super::physical_rule::PhysicalRule;
use super::{
    aggregate_statistics, computed_lists, expression_order, false_constants, filter_bounds,
    guarded_division, join_order, null_filters, physical_filters, pushed_projections,
    repeated_order, subquery_order, unique_groups, unproven_order, window_limits,
};
use crate::sql::series::OperatorPlanner;
use crate::sql::walk::transform_up_with_subqueries;

type SharedRule = Arc<dyn PhysicalOptimizerRule + Send + Sync>;

/// DataFusion's physical rules, and ours that must come before or in place of them.
pub(crate) fn physical_rules() -> Vec<SharedRule> {
    let mut rules: Vec<SharedRule> = vec![
        Arc::new(false_constants::RULE),
        Arc::new(join_order::RULE),
        Arc::new(unique_groups::RULE),
        Arc::new(subquery_order::RULE),
    ];
    rules.extend(PhysicalOptimizer::new().rules);
    replace::<AggregateStatistics>(&mut rules, aggregate_statistics::RULE);
    replace::<ProjectionPushdown>(&mut rules, pushed_projections::RULE);
    replace::<SanityCheckPlan>(&mut rules, unproven_order::RULE);
    replace::<LimitPushPastWindows>(&mut rules, window_limits::RULE);
    physical_filters::without_filter_pushdown(rules)
}

/// Puts our rule in each place of one of DataFusion's.
fn replace<Theirs: Any>(rules: &mut [SharedRule], ours: PhysicalRule) {
    for rule in rules {
        if (&**rule as &dyn Any).is::<Theirs>() {
            *rule = Arc::new(ours);
        }
    }
}

/// DataFusion's physical planner, on a corrected plan.
#[derive(Debug)]
pub(crate) struct CorrectingPlanner;

impl QueryPlanner for CorrectingPlanner {
    /// This spells out the signature that `async_trait` generates. It is no `async fn`, for which
    /// rustc takes seconds to prove that the plan is `Send`.
    fn create_physical_plan<'planner: 'future, 'plan: 'future, 'state: 'future, 'future>(
        &'planner self,
        plan: &'plan LogicalPlan,
        state: &'state SessionState,
    ) -> BoxFuture<'future, Result<Arc<dyn ExecutionPlan>>> {
        plan_corrected(plan, state)
    }
}

/// This is a function of its own because, with a single lifetime, rustc can reuse its proofs.
fn plan_corrected<'a>(
    plan: &'a LogicalPlan,
    state: &'a SessionState,
) -> BoxFuture<'a, Result<Arc<dyn ExecutionPlan>>> {
    Box::pin(async move {
        let plan = correct(plan.clone())?;
        // The extension plans the operators that compute time-series totals.
        let planner =
            DefaultPhysicalPlanner::with_extension_planners(vec![Arc::new(OperatorPlanner)]);
        planner.create_physical_plan(&plan, state).await
    })
}

fn correct(plan: LogicalPlan) -> Result<LogicalPlan> {
    // Such a plan is only shown, and its types may not fit.
    if matches!(&plan, LogicalPlan::Explain(explain) if !explain.logical_optimization_succeeded) {
        return Ok(plan);
    }
    let corrected = transform_up_with_subqueries(plan, |node| {
        computed_lists::compare_each_row(node)?
            .transform_data(guarded_division::guard_filter)?
            .transform_data(filter_bounds::hide_computed_conditions)?
            .transform_data(repeated_order::without_repeated_keys)?
            .transform_data(null_filters::reject_null)?
            .transform_data(expression_order::hide_false_orders)
    });
    corrected.data()
}
