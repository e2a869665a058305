//! Partial aggregates in the groups of a sharded cluster.
//!
//! Each group has planned its scan in its snapshot. A task runs the aggregate over that scan, on the same recorder. The replicas of a
//! group split a large scan by time. If a task fails, the coordinator reads the rows instead.

use std::fmt;
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNode, TreeNodeRecursion};
use datafusion::common::{internal_err, plan_err};
use datafusion::config::ConfigOptions;
use datafusion::error::Result;
use datafusion::execution::context::SessionContext;
use datafusion::execution::runtime_env::RuntimeEnv;
use datafusion::execution::{SendableRecordBatchStream, SessionState, TaskContext};
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_optimizer::PhysicalOptimizerRule;
use datafusion::physical_plan::analyze::AnalyzeExec;

use datafusion::physical_plan::recursive_query::RecursiveQueryExec;
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties, execute_stream,
};
use datafusion_distributed::{
    DistributedExt, DistributedLeafExec, RouteTasksEvent, RouteTasksEventResponse,
    ScaleUpLeafNodeEvent, ScaleUpLeafNodeEventResponse, Worker, WorkerPlanRewriteEvent,
    WorkerPlanRewriteEventResponse, WorkerQueryContext,
};
use datafusion_proto::physical_plan::PhysicalExtensionCodec;
use futures::{StreamExt, future, stream};
use serde::{Deserialize, Serialize};
use tokio::runtime::{Handle, Runtime};
use tokio::task::{block_in_place, spawn_blocking};

use super::assign::{NEVER, Span, assign};
use super::nodes::RecordersExec;
use super::rule::{aggregated_scan, estimated_rows, on_recorders};
use super::worker::{PeerListener, serve};
use super::{Connections, distributing, external, root_cause, urls, with_rule};
use crate::rollup;
use crate::source::shards::Session;
use crate::source::shards::protocol::Request;
use crate::sql::{ScanExec, Shortcuts, buffer_start, limits, properties, register_functions};

/// Sending fewer rows than this is faster than starting tasks.
const MIN_ROWS: u64 = 8192;
/// One recorder aggregates fewer rows than this faster than all of its group.
const MIN_ROWS_TO_SPLIT: u64 = 1 << 19;

/// Runs a plan whose scans read from the groups of `session`.
pub async fn run_in_groups(
    context: &SessionContext,
    logical: &LogicalPlan,
    session: &Arc<Session>,
) -> Result<SendableRecordBatchStream> {
    let local = context.state();
    let state = with_rule(&local, Arc::new(AggregateInGroups));
    let plan = state.create_physical_plan(logical).await?;
    if !plan.exists(|node| Ok(node.is::<RecordersExec>()))? {
        return execute_stream(plan, state.task_ctx());
    }
    match run_tasks(local, logical, plan, session.clone()).await {
        Ok(result) => Ok(result),
        Err(error) => {
            tracing::info!(error = %root_cause(&error), "a distributed query failed: this recorder reads its rows");
            limits::execute(context, logical).await
        }
    }
}

async fn run_tasks(
    local: SessionState,
    logical: &LogicalPlan,
    plan: Arc<dyn ExecutionPlan>,
    session: Arc<Session>,
) -> Result<SendableRecordBatchStream> {
    let groups = session.groups.clone();
    let connect = move |address: &str| {
        let mut connection = groups.connect(address)?;
        connection.send(&Request::Tasks)?;
        Ok(connection.into_stream())
    };
    let workers = urls(&session.addresses())?;
    let state =
        distributing(local, plan, workers, Connections::new(Arc::new(connect), Handle::current()))
            .with_distributed_user_codec(TaskCodec(None))
            .with_distributed_scale_up_leaf_node_handler(split)
            .with_distributed_route_tasks_handler(route)
            // The workers' shortcuts change their plans, so that metrics would not match.
            .with_distributed_metrics_collection(false)?
            .build();
    let plan = state.query_planner().create_physical_plan(logical, &state).await?;
    let rows = execute_stream(plan, state.task_ctx())?;
    // Tasks cannot report damage and warnings.
    let notes = stream::once(async move {
        spawn_blocking(move || session.collect_notes()).await.map_err(external)?.map_err(external)
    });
    let failure = notes.filter_map(|done: Result<()>| future::ready(done.err().map(Err)));
    buffer_start(Box::pin(RecordBatchStreamAdapter::new(rows.schema(), rows.chain(failure)))).await
}

#[derive(Debug)]
struct AggregateInGroups;

impl PhysicalOptimizerRule for AggregateInGroups {
    fn name(&self) -> &str {
        "groups"
    }

    fn schema_check(&self) -> bool {
        true
    }

    fn optimize(
        &self,
        plan: Arc<dyn ExecutionPlan>,
        _: &ConfigOptions,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        // Each iteration of a recursive query would repeat the tasks, and they have no metrics.
        if plan.exists(|node| Ok(node.is::<RecursiveQueryExec>() || node.is::<AnalyzeExec>()))? {
            return Ok(plan);
        }
        plan.transform_down(|node| {
            let scan = aggregated_scan(&node).filter(|scan| estimated_rows(scan) >= MIN_ROWS);
            let Some(tasks) = scan.and_then(TasksExec::of) else {
                return Ok(Transformed::no(node));
            };
            let places = tasks.places();
            let tasks: Arc<dyn ExecutionPlan> = Arc::new(tasks);
            let stage = node.clone().transform_up(|node| {
                Ok(if node.is::<ScanExec>() {
                    Transformed::yes(tasks.clone())
                } else {
                    Transformed::no(node)
                })
            });
            Ok(Transformed::new(
                on_recorders(&node, stage.data()?, places)?,
                true,
                TreeNodeRecursion::Jump,
            ))
        })
        .data()
    }
}

/// A scan that a worker has planned.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Task {
    session: u64,
    plan: usize,
    partitions: usize,
    /// The part of its time range to read, if not all.
    times: Option<Span>,
}

/// The placeholder for the scans of some tasks, each with the address of its worker.
#[derive(Clone, Debug)]
struct TasksExec {
    scan: ScanExec,
    tasks: Vec<(String, Task)>,
    properties: Arc<PlanProperties>,
}

impl TasksExec {
    fn of(scan: &ScanExec) -> Option<Self> {
        let groups = scan.sharded()?.plans(MIN_ROWS_TO_SPLIT);
        let partitions = groups.iter().flatten().map(|(_, plan)| plan.threads).max()?;
        let mut tasks = Vec::new();
        for plans in groups {
            let addresses: Vec<String> =
                plans.iter().map(|(remote, _)| remote.address.clone()).collect();
            // Without locations each gets at most one span.
            let spans = assign(&plans[0].1.estimate, scan.scan.times(), &addresses, &[]);
            for ((remote, plan), spans) in plans.iter().zip(spans) {
                let times = (plans.len() > 1).then(|| spans.first().copied().unwrap_or(NEVER));
                tasks.push((
                    remote.address.clone(),
                    Task { session: remote.id, plan: plan.plan, partitions, times },
                ));
            }
        }
        if let [(address, task)] = &tasks[..] {
            // datafusion-distributed would run a stage of one task here.
            tasks.push((address.clone(), Task { times: Some(NEVER), ..*task }));
        }
        Some(Self { scan: scan.clone(), tasks, properties: properties(&scan.schema(), partitions) })
    }

    fn places(&self) -> Vec<String> {
        self.tasks.iter().map(|(address, _)| address.clone()).collect()
    }
}

impl DisplayAs for TasksExec {
    fn fmt_as(&self, format: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.scan.fmt_as(format, f)
    }
}

impl ExecutionPlan for TasksExec {
    fn name(&self) -> &str {
        self.scan.name()
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        Vec::new()
    }

    fn with_new_children(
        self: Arc<Self>,
        _: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        Ok(self)
    }

    fn execute(&self, _: usize, _: Arc<TaskContext>) -> Result<SendableRecordBatchStream> {
        internal_err!("the scan of a task cannot run on the coordinator")
    }
}

/// Gives each task its own scan.
fn split(event: ScaleUpLeafNodeEvent<'_>) -> Option<Result<ScaleUpLeafNodeEventResponse>> {
    let all = event.plan.downcast_ref::<TasksExec>()?;
    let one = |task: &(String, Task)| {
        let (scan, properties) = (all.scan.clone(), all.properties.clone());
        Arc::new(TasksExec { scan, tasks: vec![task.clone()], properties })
            as Arc<dyn ExecutionPlan>
    };
    let leaf = DistributedLeafExec::try_new(event.plan.clone(), all.tasks.iter().map(one));
    Some(leaf.map(|leaf| ScaleUpLeafNodeEventResponse::new(Arc::new(leaf))))
}

/// Runs each task on the recorder that has its snapshot.
fn route(event: RouteTasksEvent<'_>) -> Option<Result<RouteTasksEventResponse>> {
    let leaf = std::iter::successors(Some(event.plan), |node| node.children().pop()).last()?;
    let tasks =
        leaf.downcast_ref::<DistributedLeafExec>()?.original().downcast_ref::<TasksExec>()?;
    Some(urls(&tasks.places()).map(RouteTasksEventResponse::new))
}

/// Returns a planned scan by its session and number, for a part of its time range.
type FindScan = Arc<dyn Fn(u64, usize, Option<Span>) -> Result<ScanExec> + Send + Sync>;

/// Encodes tasks on the coordinator, and finds their scans on a worker.
struct TaskCodec(Option<FindScan>);

impl fmt::Debug for TaskCodec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TaskCodec")
    }
}

impl PhysicalExtensionCodec for TaskCodec {
    fn try_encode(&self, node: Arc<dyn ExecutionPlan>, out: &mut Vec<u8>) -> Result<()> {
        match node.downcast_ref::<TasksExec>().map(|it| &it.tasks[..]) {
            Some([(_, task)]) => serde_json::to_writer(out, task).map_err(external),
            _ => plan_err!("{} cannot be sent to a group", node.name()),
        }
    }

    fn try_decode(
        &self,
        bytes: &[u8],
        _: &[Arc<dyn ExecutionPlan>],
        _: &TaskContext,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let Task { session, plan, partitions, times } =
            serde_json::from_slice(bytes).map_err(external)?;
        let Some(find) = &self.0 else { return plan_err!("only a worker can decode a task") };
        // Planning the scan reads files.
        Ok(Arc::new(block_in_place(|| find(session, plan, times))?.padded(partitions)))
    }
}

/// Serves the tasks of [`run_in_groups`] on `runtime`.
pub fn listen_for_tasks(
    runtime: &Runtime,
    memory: Arc<RuntimeEnv>,
    find: FindScan,
) -> PeerListener {
    let worker = Worker::from_session_builder(move |context: WorkerQueryContext| {
        let codec = TaskCodec(Some(find.clone()));
        async move {
            let builder = context.builder.with_distributed_user_codec(codec);
            let mut state = builder.with_distributed_worker_plan_rewrite_handler(shorten).build();
            register_functions(&mut state)?;
            rollup::register(&mut state)?;
            Ok(state)
        }
    });
    serve(runtime, worker.with_runtime_env(memory))
}

fn shorten(event: WorkerPlanRewriteEvent<'_>) -> Result<WorkerPlanRewriteEventResponse> {
    let shortcuts = Shortcuts { disabled: Vec::new() };
    shortcuts
        .optimize(event.plan, event.session_config.options())
        .map(WorkerPlanRewriteEventResponse::new)
}
