//! The tasks of a query in a sharded cluster, on both ends of the connection.
//!
//! A *task* is a partial aggregate that one recorder, its *worker*, computes for the recorder that
//! runs the query, the *coordinator*. The worker has already planned the scan in its snapshot, so
//! the task refers to that by number.

use std::fmt;
use std::sync::Arc;

use datafusion::common::{internal_err, plan_err};
use datafusion::error::Result;
use datafusion::execution::runtime_env::RuntimeEnv;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use datafusion_distributed::{
    DistributedExt, DistributedLeafExec, RouteTasksEvent, RouteTasksEventResponse,
    ScaleUpLeafNodeEvent, ScaleUpLeafNodeEventResponse, Worker, WorkerQueryContext,
};
use datafusion_proto::physical_plan::PhysicalExtensionCodec;
use serde::{Deserialize, Serialize};
use tokio::runtime::Runtime;
use tokio::task::block_in_place;

use super::assign::{NEVER, Span, assign};
use super::connections::{external, worker_urls};
use super::worker::{PeerListener, apply_shortcuts, serve};
use crate::rollup;
use crate::sql::{ScanExec, properties, register_functions};

/// One recorder aggregates fewer rows than this faster than all of its group.
const MIN_ROWS_TO_SPLIT: u64 = 1 << 19;

/// A scan that a worker has planned.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Task {
    /// The worker's number for the query's snapshot.
    session: u64,
    /// The number of the scan in that session.
    plan: usize,
    /// All tasks of a scan must have the same number of partitions, so a worker adds empty ones.
    partitions: usize,
    /// The part of its time range to read, if not all.
    times: Option<Span>,
}

/// A task with the address of its worker.
#[derive(Clone, Debug)]
struct RoutedTask {
    address: String,
    task: Task,
}

/// Stands for the scans of some tasks in the coordinator's plan. `EXPLAIN` shows it as the scan.
#[derive(Clone, Debug)]
pub(super) struct TasksExec {
    scan: ScanExec,
    tasks: Vec<RoutedTask>,
    properties: Arc<PlanProperties>,
}

impl TasksExec {
    /// Makes a task for each group, or for each recorder of a group with many rows. Returns `None`
    /// if the scan reads from no group.
    pub fn for_scan(scan: &ScanExec) -> Option<Self> {
        let groups = scan.sharded()?.plans(MIN_ROWS_TO_SPLIT);
        let partitions = groups.iter().flatten().map(|(_, plan)| plan.threads).max()?;

        let mut tasks = Vec::new();
        for replicas in groups {
            let addresses: Vec<String> =
                replicas.iter().map(|(remote, _)| remote.address.clone()).collect();
            // Replicas have the same rows, so the estimate of one serves for all.
            let (_, first_plan) = &replicas[0];
            let spans = assign(&first_plan.estimate, scan.scan.times(), &addresses, &[]);
            for ((remote, plan), spans) in replicas.iter().zip(spans) {
                // Without locations, each replica gets at most one span.
                let span = spans.first().copied().unwrap_or(NEVER);
                let times = if replicas.len() > 1 { Some(span) } else { None };
                let task = Task { session: remote.id, plan: plan.plan, partitions, times };
                tasks.push(RoutedTask { address: remote.address.clone(), task });
            }
        }

        // datafusion-distributed would run a stage of one task on the coordinator, so it gets a
        // second task that reads nothing.
        if let [only] = &tasks[..] {
            let task = Task { times: Some(NEVER), ..only.task };
            tasks.push(RoutedTask { address: only.address.clone(), task });
        }
        Some(Self { scan: scan.clone(), tasks, properties: properties(&scan.schema(), partitions) })
    }

    /// The address of each task's worker.
    pub fn addresses(&self) -> Vec<String> {
        self.tasks.iter().map(|task| task.address.clone()).collect()
    }

    fn with_only(&self, task: &RoutedTask) -> Arc<dyn ExecutionPlan> {
        Arc::new(Self {
            scan: self.scan.clone(),
            tasks: vec![task.clone()],
            properties: self.properties.clone(),
        })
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
pub(super) fn split_tasks(
    event: ScaleUpLeafNodeEvent<'_>,
) -> Option<Result<ScaleUpLeafNodeEventResponse>> {
    let node = event.plan.downcast_ref::<TasksExec>()?;
    let scans = node.tasks.iter().map(|task| node.with_only(task));
    let leaf = DistributedLeafExec::try_new(event.plan.clone(), scans);
    Some(leaf.map(|leaf| ScaleUpLeafNodeEventResponse::new(Arc::new(leaf))))
}

/// Runs each task on the recorder that has its snapshot.
pub(super) fn route_tasks(event: RouteTasksEvent<'_>) -> Option<Result<RouteTasksEventResponse>> {
    // The plan of a task is a chain of operators that ends in the scan.
    let leaf = std::iter::successors(Some(event.plan), |node| node.children().pop()).last()?;
    let tasks =
        leaf.downcast_ref::<DistributedLeafExec>()?.original().downcast_ref::<TasksExec>()?;
    Some(worker_urls(&tasks.addresses()).map(RouteTasksEventResponse::new))
}

/// Returns a planned scan by its session and number, for a part of its time range.
type FindScan = Arc<dyn Fn(u64, usize, Option<Span>) -> Result<ScanExec> + Send + Sync>;

/// Encodes tasks on the coordinator, and finds their scans on a worker.
#[derive(Default)]
pub(super) struct TaskCodec {
    /// Only a worker has this.
    find_scan: Option<FindScan>,
}

impl fmt::Debug for TaskCodec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("TaskCodec")
    }
}

impl PhysicalExtensionCodec for TaskCodec {
    fn try_encode(&self, node: Arc<dyn ExecutionPlan>, out: &mut Vec<u8>) -> Result<()> {
        match node.downcast_ref::<TasksExec>().map(|node| &node.tasks[..]) {
            Some([RoutedTask { task, .. }]) => serde_json::to_writer(out, task).map_err(external),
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
        let Some(find_scan) = &self.find_scan else {
            return plan_err!("only a worker can decode a task");
        };
        // Planning the scan reads files.
        let scan = block_in_place(|| find_scan(session, plan, times))?;
        Ok(Arc::new(scan.padded(partitions)))
    }
}

/// Starts a worker on `runtime`, which runs the tasks that arrive on the listener's connections.
pub fn listen_for_tasks(
    runtime: &Runtime,
    memory: Arc<RuntimeEnv>,
    find_scan: FindScan,
) -> PeerListener {
    let worker = Worker::from_session_builder(move |context: WorkerQueryContext| {
        let codec = TaskCodec { find_scan: Some(find_scan.clone()) };
        async move {
            let builder = context.builder.with_distributed_user_codec(codec);
            let mut state =
                builder.with_distributed_worker_plan_rewrite_handler(apply_shortcuts).build();
            register_functions(&mut state)?;
            rollup::register(&mut state)?;
            Ok(state)
        }
    });
    serve(runtime, worker.with_runtime_env(memory))
}
