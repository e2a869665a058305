//! Finds the parts of a plan that peers can run.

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

/// Distributes partial aggregates over large scans.
#[derive(Debug)]
pub struct DistributeAggregates {
    peers: Arc<dyn Peers>,
    places: OnceLock<Vec<String>>,
}

impl DistributeAggregates {
    pub fn new(peers: Arc<dyn Peers>) -> Self {
        Self { peers, places: OnceLock::new() }
    }

    /// The recorders that take part. The list is fixed for one statement.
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
        let distribute = |node: Arc<dyn ExecutionPlan>| {
            if node.is::<RecordersExec>() {
                return Ok(Transformed::new(node, false, TreeNodeRecursion::Jump));
            }
            let rows = aggregated_scan(&node).map(estimated_rows);
            let places = match rows {
                Some(rows) if rows >= self.peers.worth() => self.places(),
                _ => return Ok(Transformed::no(node)),
            };
            if places.len() < 2 {
                return Ok(Transformed::no(node));
            }
            Ok(Transformed::new(
                on_recorders(&node, node.clone(), places)?,
                true,
                TreeNodeRecursion::Jump,
            ))
        };
        // Each iteration of a recursive query would repeat the remote work.
        if plan.exists(|node| Ok(node.is::<RecursiveQueryExec>()))? {
            return Ok(plan);
        }
        plan.transform_down(distribute).map(|plan| plan.data)
    }
}

/// The scan of a partial aggregate that another recorder can compute.
pub(super) fn aggregated_scan(node: &Arc<dyn ExecutionPlan>) -> Option<&ScanExec> {
    node.downcast_ref::<AggregateExec>()
        .filter(|aggregate| *aggregate.mode() == AggregateMode::Partial)
        .filter(|aggregate| is_self_contained(aggregate))
        .and_then(|aggregate| scan(aggregate.input()))
}

pub(super) fn estimated_rows(scan: &ScanExec) -> u64 {
    scan.scan.estimate().iter().map(|(_, _, rows)| rows).sum()
}

/// A replacement for `old` that runs one task of `stage` on each of these recorders.
pub(super) fn on_recorders(
    old: &Arc<dyn ExecutionPlan>,
    stage: Arc<dyn ExecutionPlan>,
    places: Vec<String>,
) -> Result<Arc<dyn ExecutionPlan>> {
    let input = Arc::new(NetworkCoalesceExec::try_new(stage, places.len(), 1)?);
    let input: Arc<dyn ExecutionPlan> = match old.output_partitioning().partition_count() {
        // The parent expects one partition.
        1 => Arc::new(CoalescePartitionsExec::new(input)),
        _ => input,
    };
    Ok(Arc::new(RecordersExec { places, input }))
}

/// The scan below a chain of filters, projections and repartitions.
fn scan(mut plan: &Arc<dyn ExecutionPlan>) -> Option<&ScanExec> {
    loop {
        let filter = plan.downcast_ref::<FilterExec>();
        let columns = plan.downcast_ref::<ProjectionExec>();
        if !filter.is_none_or(|filter| is_portable(filter.predicate()))
            || !columns.is_none_or(|it| it.expr().iter().all(|column| is_portable(&column.expr)))
        {
            return None;
        }
        if filter.is_none() && columns.is_none() && !plan.is::<RepartitionExec>() {
            return distributable(plan);
        }
        plan = plan.children().pop()?;
    }
}

/// Whether an aggregate depends on its input rows alone.
fn is_self_contained(aggregate: &AggregateExec) -> bool {
    let groups = aggregate.group_expr().expr().iter().map(|(group, _)| group);
    let filters = aggregate.filter_expr().iter().flatten();
    let arguments = aggregate.aggr_expr().iter().flat_map(|it| it.expressions());
    groups.chain(filters).all(is_portable) && arguments.into_iter().all(|it| is_portable(&it))
}

/// Whether a peer can evaluate an expression: only the coordinator has the results of scalar subqueries.
fn is_portable(expr: &Arc<dyn PhysicalExpr>) -> bool {
    expr.exists(|expr| Ok(expr.is::<ScalarSubqueryExpr>())).is_ok_and(|depends| !depends)
}

/// A scan with a limit would return other rows if it were split. Peers know no bundles.
fn distributable(plan: &Arc<dyn ExecutionPlan>) -> Option<&ScanExec> {
    plan.downcast_ref::<ScanExec>()
        .filter(|scan| scan.request.limit.is_none() && !scan.has_bundles())
}

/// Splits a scan into one [`RemoteScan`] for each recorder.
pub fn split_scan(
    event: ScaleUpLeafNodeEvent<'_>,
    places: &[String],
    locations: &[DataLocation],
) -> Option<Result<ScaleUpLeafNodeEventResponse>> {
    // Local scans stay as they are.
    let scan = distributable(event.plan)
        .filter(|_| event.task_count > 1 && event.task_count == places.len())?;
    let spans = assign(&scan.scan.estimate(), scan.scan.times(), places, locations);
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
