//! Wraps a faulty rule of DataFusion's logical optimiser in a *guard*: a function that sees each
//! plan first, and decides whether the rule may rewrite it.
//!
//! The guard gets what the rule would get. That is each node in turn for most rules, and the whole
//! plan at once for those that traverse it themselves.

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::LogicalPlan;
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};

use crate::sql::limits::Cancellation;

pub(super) type SharedRule = Arc<dyn OptimizerRule + Send + Sync>;

/// What a guard decides about the plan that its rule is to rewrite.
pub(super) enum GuardDecision {
    /// The rule runs as usual.
    Apply,
    /// The plan stays as it is.
    Skip,
    /// The rule rewrites this plan in place of the given one.
    ApplyTo(Box<LogicalPlan>),
    /// This plan is the result, and the rule does not run.
    Replace(Box<LogicalPlan>),
}

impl GuardDecision {
    pub(super) fn skip_if(is_unsafe: bool) -> Self {
        if is_unsafe { Self::Skip } else { Self::Apply }
    }
}

type Guard = fn(&LogicalPlan) -> Result<GuardDecision>;

pub(super) fn guard(rule: impl OptimizerRule + Send + Sync + 'static, guard: Guard) -> SharedRule {
    Arc::new(GuardedRule { rule: Arc::new(rule), guard })
}

/// A rule that needs no guard, but stops like the others when its statement is cancelled.
pub(super) fn cancellable(rule: SharedRule) -> SharedRule {
    Arc::new(GuardedRule { rule, guard: |_| Ok(GuardDecision::Apply) })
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
            GuardDecision::Apply => self.rule.rewrite(plan, config),
            GuardDecision::ApplyTo(other) => self.rule.rewrite(*other, config),
            GuardDecision::Skip => Ok(Transformed::no(plan)),
            GuardDecision::Replace(other) => Ok(Transformed::yes(*other)),
        }
    }
}
