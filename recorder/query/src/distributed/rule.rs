//! Finds the parts of a physical plan that other recorders can run, and splits their scans by time.
//!
//! Such a *stage* is a partial aggregate over one scan, with only filters, projections and
//! repartitions between them. Nothing else is distributed, because sending rows is slower than
//! reading them. Each recorder runs one *task* of the stage, and the coordinator merges the
//! results.

use std::sync::{Arc, OnceLock};

use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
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

use super::assign::{DataLocation, NEVER, Span, assign};
use super::nodes::{RecordersExec, RemoteScan, RemoteScanExec};
use super::peers::Peers;
use crate::sql::ScanExec;
use crate::sql::walk::WalkDyn;

/// Distributes partial aggregates over large scans.
#[derive(Debug)]
pub struct DistributeAggregates {
    peers: Arc<dyn Peers>,
    addresses: OnceLock<Vec<String>>,
}

impl DistributeAggregates {
    pub fn new(peers: Arc<dyn Peers>) -> Self {
        Self { peers, addresses: OnceLock::new() }
    }

    /// The recorders that take part. The list is fixed for one statement.
    pub fn addresses(&self) -> Vec<String> {
        self.addresses.get_or_init(|| self.peers.places()).clone()
    }

    fn distribute(
        &self,
        node: Arc<dyn ExecutionPlan>,
    ) -> Result<Transformed<Arc<dyn ExecutionPlan>>> {
        // What is below this node is already distributed.
        if node.is::<RecordersExec>() {
            return Ok(Transformed::new(node, false, TreeNodeRecursion::Jump));
        }
        let Some(rows) = aggregated_scan(&node).map(ScanExec::estimated_rows) else {
            return Ok(Transformed::no(node));
        };
        if !self.peers.pays_for(rows) {
            return Ok(Transformed::no(node));
        }
        let addresses = self.addresses();
        if addresses.len() < 2 {
            return Ok(Transformed::no(node));
        }

        let distributed = on_recorders(&node, node.clone(), addresses)?;
        Ok(Transformed::new(distributed, true, TreeNodeRecursion::Jump))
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
        // Each iteration of a recursive query would repeat the remote work.
        if plan.exists_dyn(|node| Ok(node.is::<RecursiveQueryExec>()))? {
            return Ok(plan);
        }
        plan.transform_down_dyn(|node| self.distribute(node)).map(|plan| plan.data)
    }
}

/// The scan of a partial aggregate that another recorder can compute.
pub(super) fn aggregated_scan(node: &Arc<dyn ExecutionPlan>) -> Option<&ScanExec> {
    let aggregate = node.downcast_ref::<AggregateExec>()?;
    if *aggregate.mode() != AggregateMode::Partial || !is_self_contained(aggregate) {
        return None;
    }
    scan_below(aggregate.input())
}

/// A replacement for `old` that runs one task of `stage` on each of these recorders.
pub(super) fn on_recorders(
    old: &Arc<dyn ExecutionPlan>,
    stage: Arc<dyn ExecutionPlan>,
    addresses: Vec<String>,
) -> Result<Arc<dyn ExecutionPlan>> {
    let input = Arc::new(NetworkCoalesceExec::try_new(stage, addresses.len(), 1)?);
    let input: Arc<dyn ExecutionPlan> = match old.output_partitioning().partition_count() {
        // The parent expects one partition.
        1 => Arc::new(CoalescePartitionsExec::new(input)),
        _ => input,
    };
    Ok(Arc::new(RecordersExec { addresses, input }))
}

/// The scan below a chain of filters, projections and repartitions.
fn scan_below(mut plan: &Arc<dyn ExecutionPlan>) -> Option<&ScanExec> {
    loop {
        if let Some(filter) = plan.downcast_ref::<FilterExec>() {
            if !is_portable(filter.predicate()) {
                return None;
            }
        } else if let Some(projection) = plan.downcast_ref::<ProjectionExec>() {
            if !projection.expr().iter().all(|column| is_portable(&column.expr)) {
                return None;
            }
        } else if !plan.is::<RepartitionExec>() {
            return as_splittable_scan(plan);
        }
        plan = plan.children().pop()?;
    }
}

/// Whether an aggregate depends on its input rows alone.
fn is_self_contained(aggregate: &AggregateExec) -> bool {
    let groups = aggregate.group_expr().expr().iter().map(|(group, _)| group);
    let filters = aggregate.filter_expr().iter().flatten();
    let arguments = aggregate.aggr_expr().iter().flat_map(|function| function.expressions());
    groups.chain(filters).all(is_portable)
        && arguments.into_iter().all(|argument| is_portable(&argument))
}

/// Whether a peer can evaluate an expression: only the coordinator has the results of scalar
/// subqueries.
fn is_portable(expr: &Arc<dyn PhysicalExpr>) -> bool {
    expr.exists_dyn(|expr| Ok(expr.is::<ScalarSubqueryExpr>())).is_ok_and(|depends| !depends)
}

/// The node as a scan that can be split. One with a limit would then return other rows. Peers also
/// cannot build bundles, the struct columns that stand for many columns of a wide table.
fn as_splittable_scan(plan: &Arc<dyn ExecutionPlan>) -> Option<&ScanExec> {
    plan.downcast_ref::<ScanExec>()
        .filter(|scan| scan.request.limit.is_none() && !scan.has_bundles())
}

/// Splits a scan into one [`RemoteScan`] for each recorder.
pub fn split_scan(
    event: ScaleUpLeafNodeEvent<'_>,
    addresses: &[String],
    locations: &[DataLocation],
) -> Option<Result<ScaleUpLeafNodeEventResponse>> {
    let scan = as_splittable_scan(event.plan)?;
    // Local scans stay as they are.
    if event.task_count <= 1 || event.task_count != addresses.len() {
        return None;
    }

    let assigned = assign(&scan.scan.estimate(), scan.scan.times(), addresses, locations);
    let parts = assigned.iter().map(|spans| remote_part(scan, spans));
    let leaf = DistributedLeafExec::try_new(event.plan.clone(), parts);
    Some(leaf.map(|leaf| ScaleUpLeafNodeEventResponse::new(Arc::new(leaf))))
}

/// The part of a scan that reads some spans. Without any, it is a scan of no rows.
fn remote_part(scan: &ScanExec, spans: &[Span]) -> Arc<dyn ExecutionPlan> {
    let remote = RemoteScan {
        table: scan.table.id(),
        columns: scan.schema().fields().iter().map(|field| field.name().clone()).collect(),
        filters: scan.request.filters.clone(),
        times: spans.first().copied().unwrap_or(NEVER),
        more: spans.iter().skip(1).copied().collect(),
        partitions: scan.request.max_partitions,
    };
    Arc::new(RemoteScanExec::new(remote, scan.schema()))
}
