//! Which part of a plan other recorders can do.

use std::sync::{Arc, OnceLock};

use datafusion::common::tree_node::{Transformed, TreeNode, TreeNodeRecursion};
use datafusion::config::ConfigOptions;
use datafusion::error::Result;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::scalar_subquery::ScalarSubqueryExpr;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode};
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::recursive_query::RecursiveQueryExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties};
use datafusion_distributed::{
    DistributedLeafExec, NetworkCoalesceExec, ScaleUpLeafNodeEvent, ScaleUpLeafNodeEventResponse,
};

use super::Peers;
use super::assign::{DataLocation, NEVER, Span, assign};
use super::nodes::RemoteScan;
use super::nodes::{RecordersExec, RemoteScanExec};
use crate::sql::ScanExec;

/// Has others count rows where there are many.
#[derive(Debug)]
pub struct DistributeAggregates {
    peers: Arc<dyn Peers>,
    places: OnceLock<Vec<String>>,
}

impl DistributeAggregates {
    pub fn new(peers: Arc<dyn Peers>) -> Self {
        Self { peers, places: OnceLock::new() }
    }

    /// Those that take part, for all of a statement.
    pub fn places(&self) -> Vec<String> {
        self.places.get_or_init(|| self.peers.places()).clone()
    }
}

impl PhysicalOptimizerRule for DistributeAggregates {
    fn name(&self) -> &str {
        "recorders"
    }

    fn schema_check(&self) -> bool {
        true
    }

    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        _: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let spread = |node: Arc<dyn ExecutionPlan>| {
            if node.is::<RecordersExec>() {
                return Ok(Transformed::new(node, false, TreeNodeRecursion::Jump));
            }
            let rows = node
                .downcast_ref::<AggregateExec>()
                .filter(|counting| *counting.mode() == AggregateMode::Partial)
                .filter(|counting| stands_alone(counting))
                .and_then(|counting| scan(counting.input()))
                .map(|node| node.scan.estimate().iter().map(|(_, _, rows)| rows).sum::<u64>());
            let places = match rows {
                Some(rows) if rows >= self.peers.worth() => self.places(),
                _ => return Ok(Transformed::no(node)),
            };
            if places.len() < 2 {
                return Ok(Transformed::no(node));
            }
            let is_one = node.output_partitioning().partition_count() == 1;
            let input = Arc::new(NetworkCoalesceExec::try_new(node, places.len(), 1)?);
            let input: Arc<dyn ExecutionPlan> = match is_one {
                // What is above it expects one.
                true => Arc::new(CoalescePartitionsExec::new(input)),
                false => input,
            };
            let node = Arc::new(RecordersExec { places, input });
            Ok(Transformed::new(node, true, TreeNodeRecursion::Jump))
        };
        // Each round of a recursion would ask for the same work.
        if plan.exists(|node| Ok(node.is::<RecursiveQueryExec>()))? {
            return Ok(plan);
        }
        plan.transform_down(spread).map(|plan| plan.data)
    }
}

/// The scan that a chain of simple steps ends in.
fn scan(mut plan: &Arc<dyn ExecutionPlan>) -> Option<&ScanExec> {
    loop {
        let filter = plan.downcast_ref::<FilterExec>();
        let columns = plan.downcast_ref::<ProjectionExec>();
        if !filter.is_none_or(|filter| is_known(filter.predicate()))
            || !columns.is_none_or(|it| it.expr().iter().all(|column| is_known(&column.expr)))
        {
            return None;
        }
        if filter.is_none() && columns.is_none() && !plan.is::<RepartitionExec>() {
            return distributable(plan);
        }
        plan = plan.children().pop()?;
    }
}

/// Whether what is counted needs nothing but rows.
fn stands_alone(counting: &AggregateExec) -> bool {
    let groups = counting.group_expr().expr().iter().map(|(group, _)| group);
    let filters = counting.filter_expr().iter().flatten();
    let counted = counting.aggr_expr().iter().flat_map(|it| it.expressions());
    groups.chain(filters).all(is_known) && counted.into_iter().all(|it| is_known(&it))
}

/// Whether an expression means the same elsewhere: the answer of another question is known here alone.
fn is_known(expr: &Arc<dyn PhysicalExpr>) -> bool {
    expr.exists(|expr| Ok(expr.is::<ScalarSubqueryExpr>())).is_ok_and(|depends| !depends)
}

/// A scan with a limit would return other rows if it were split.
fn distributable(plan: &Arc<dyn ExecutionPlan>) -> Option<&ScanExec> {
    plan.downcast_ref::<ScanExec>().filter(|scan| scan.request.limit.is_none())
}

/// Deals a scan out to recorders, each the part that it has.
pub fn share(
    event: ScaleUpLeafNodeEvent<'_>,
    places: &[String],
    homes: &[DataLocation],
) -> Option<Result<ScaleUpLeafNodeEventResponse>> {
    // What stays here is read as it is.
    let scan = distributable(event.plan)
        .filter(|_| event.task_count > 1 && event.task_count == places.len())?;
    let spans = assign(&scan.scan.estimate(), scan.scan.times(), places, homes);
    let part = |spans: Vec<Span>| {
        let (times, more) =
            spans.split_first().map_or((NEVER, &[][..]), |(one, more)| (*one, more));
        let remote = RemoteScan {
            table: scan.table.id(),
            columns: scan.schema().fields().iter().map(|it| it.name().clone()).collect(),
            filters: scan.request.filters.clone(),
            times,
            more: more.to_vec(),
            partitions: scan.request.max_partitions,
        };
        Arc::new(RemoteScanExec::new(remote, event.plan.schema())) as Arc<dyn ExecutionPlan>
    };
    let leaf = DistributedLeafExec::try_new(event.plan.clone(), spans.into_iter().map(part));
    Some(leaf.map(|leaf| ScaleUpLeafNodeEventResponse::new(Arc::new(leaf))))
}
