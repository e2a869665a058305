//! Physical plans that use what the store knows: series, time order and block statistics.
//!
//! Each shortcut replaces a finished part of DataFusion's plan by one with the same result, or
//! leaves it as it is. See `docs/decisions/0025-sql-shortcuts.md`.
//!
//! The store keeps each series in time order, in *blocks* with the count, sum, minimum and maximum
//! of each column. A *run* is a stretch of a batch with rows of one series. The *ends* of a series
//! are its earliest and latest rows.

mod aggregate;
mod distinct;
mod ends;
mod order;
pub(super) mod pipeline;
mod range_join;
mod ranks;
mod resume;
mod series_sort;
mod substring;

use std::sync::Arc;

use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::config::ConfigOptions;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::aggregates::AggregateExec;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion_distributed::NetworkCoalesceExec;

use super::walk::WalkDyn;
pub(crate) use range_join::{RangeJoinExec, SmallerSideFirst};

/// An optimisation of SQL that tests can turn off.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shortcut {
    /// Groups by tags and time buckets are looked up once for each run of rows, distinct rows are
    /// kept as numbers, and `LIKE` searches many rows at once.
    Runs,
    /// Aggregates of whole blocks come from their statistics.
    Statistics,
    /// First and last values need only the ends of a run or series.
    Ends,
    /// `ORDER BY … LIMIT` skips the blocks that cannot be among the first rows.
    TopK,
    /// A scan in the order of series and time replaces a sort, other sorts by keys and time go by
    /// groups, and a join on a range of time searches sorted rows.
    Order,
}

/// The optimiser rule that applies all shortcuts but the disabled ones.
#[derive(Debug)]
pub(crate) struct Shortcuts {
    pub disabled: Vec<Shortcut>,
}

impl Shortcuts {
    fn is_enabled(&self, shortcut: Shortcut) -> bool {
        !self.disabled.contains(&shortcut)
    }

    /// What takes the place of a node, if a shortcut applies to it.
    fn replace(&self, node: &Arc<dyn ExecutionPlan>) -> Option<Arc<dyn ExecutionPlan>> {
        if let Some(aggregate) = node.downcast_ref::<AggregateExec>()
            && self.is_enabled(Shortcut::Runs)
        {
            return aggregate::by_runs(aggregate, self);
        }
        if self.is_enabled(Shortcut::Runs)
            && let Some(exchange) = aggregate::before_join_below(node, self)
        {
            return Some(exchange);
        }
        if node.is::<FilterExec>() && self.is_enabled(Shortcut::Ends) {
            return ranks::from_ends(node);
        }
        let sort = node.downcast_ref::<SortExec>()?;
        match sort.fetch() {
            Some(_) if self.is_enabled(Shortcut::TopK) => order::top_k(sort),
            None if self.is_enabled(Shortcut::Order) => order::without_sort(sort),
            _ => None,
        }
    }
}

impl PhysicalOptimizerRule for Shortcuts {
    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        _: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let mut plan = plan;
        // This comes first, since the other shortcuts take over the conditions of filters.
        if self.is_enabled(Shortcut::Runs) {
            plan = replace_local(plan, TreeNodeRecursion::Continue, substring::in_filter)?;
        }
        if self.is_enabled(Shortcut::Order) {
            plan = replace_local(plan, TreeNodeRecursion::Continue, range_join::by_ranges)?;
        }
        plan = replace_local(plan, TreeNodeRecursion::Jump, |node| self.replace(node))?;
        if self.is_enabled(Shortcut::Runs) {
            let by_pairs = |node: &Arc<dyn ExecutionPlan>| distinct::by_pairs(node.downcast_ref()?);
            plan = replace_local(plan, TreeNodeRecursion::Continue, by_pairs)?;
        }
        // This comes last, since it is for the sorts that no scan could replace.
        if self.is_enabled(Shortcut::Order) {
            let by_groups =
                |node: &Arc<dyn ExecutionPlan>| series_sort::by_groups(node.downcast_ref()?);
            plan = replace_local(plan, TreeNodeRecursion::Continue, by_groups)?;
        }
        Ok(plan)
    }

    fn name(&self) -> &str {
        "Shortcuts"
    }

    fn schema_check(&self) -> bool {
        true
    }
}

/// Replaces nodes that run on this recorder, from the top. `below_replaced` says whether to go on
/// below a new node.
fn replace_local(
    plan: Arc<dyn ExecutionPlan>,
    below_replaced: TreeNodeRecursion,
    replace: impl Fn(&Arc<dyn ExecutionPlan>) -> Option<Arc<dyn ExecutionPlan>>,
) -> Result<Arc<dyn ExecutionPlan>> {
    plan.transform_down_dyn(|node| {
        // Peers of other releases know only DataFusion's operators.
        if node.is::<NetworkCoalesceExec>() {
            return Ok(Transformed::new(node, false, TreeNodeRecursion::Jump));
        }
        Ok(match replace(&node) {
            Some(new) => Transformed::new(new, true, below_replaced),
            None => Transformed::no(node),
        })
    })
    .data()
}
