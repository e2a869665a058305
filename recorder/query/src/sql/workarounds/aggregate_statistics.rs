//! Replaces DataFusion's physical rule `AggregateStatistics`, which answers an aggregate without
//! reading rows, by one that applies it only where the result is right. It has three faults:
//!
//! - It casts the exact minimum and maximum of a column along with the column, although the first
//!   time need not be the earliest time of day.
//! - It counts exactly one distinct value after `WHERE x = 5`, even if no row has that value.
//! - It answers an aggregate that has a `FILTER` with the result of the next one below it.

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::config::ConfigOptions;
use datafusion::physical_expr::expressions::CastExpr;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_optimizer::aggregate_statistics::AggregateStatistics;
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::projection::ProjectionExec;

use super::physical_rule::{PhysicalRule, Plan};
use crate::sql::walk::WalkDyn;

/// A value from statistics is never NULL, so the schema changes.
pub(super) const RULE: PhysicalRule =
    PhysicalRule::new("TrustedStatistics", answer_from_statistics).changing_schema();

fn answer_from_statistics(plan: Plan, config: &ConfigOptions) -> Result<Plan> {
    let optimized = plan.transform_down_dyn(|node| {
        if !node.is::<AggregateExec>()
            || node.exists_dyn(|below| Ok(has_unreliable_statistics(below)))?
        {
            return Ok(Transformed::no(node));
        }
        // DataFusion's rule descends by itself, so this traversal need not.
        let answered = AggregateStatistics::new().optimize(node, config)?;
        Ok(Transformed::new(answered, true, TreeNodeRecursion::Jump))
    });
    optimized.data()
}

/// Whether an operator makes or reads statistics that may be wrong.
fn has_unreliable_statistics(node: &Plan) -> bool {
    if let Some(projection) = node.downcast_ref::<ProjectionExec>() {
        return projection.expr().iter().any(|column| column.expr.is::<CastExpr>());
    }
    let Some(aggregate) = node.downcast_ref::<AggregateExec>() else { return false };
    aggregate.aggr_expr().iter().any(|call| call.is_distinct())
        || aggregate.filter_expr().iter().any(Option::is_some)
}
