//! Leaves the filters of a physical plan where the logical optimiser has put them.
//!
//! DataFusion's physical rule finds a filter's columns in the inputs of a join by name. So it takes
//! `a.price = b.price` above an outer join for a condition on one side. It also moves a condition
//! without columns below an aggregate, which may then still return a row (see `constant_groups`).
//! Our scans take their filters from the logical plan, and gain nothing from the rule.

use std::any::Any;
use std::sync::Arc;

use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::filter_pushdown::FilterPushdown;

type PhysicalRules = Vec<Arc<dyn PhysicalOptimizerRule + Send + Sync>>;

pub(super) fn without_filter_pushdown(mut rules: PhysicalRules) -> PhysicalRules {
    rules.retain(|rule| !(&**rule as &dyn Any).is::<FilterPushdown>());
    rules
}
