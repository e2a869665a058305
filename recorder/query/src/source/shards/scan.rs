//! The SQL scan of a sharded table, which reads Arrow batches from the replica groups.
//!
//! The worker of each group plans a scan of its own rows, on a snapshot that the query has pinned
//! there. Each partition of such a plan is then streamed over a connection of its own.

use std::fmt;
use std::io;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch, RecordBatchOptions, StringArray};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::arrow::ipc::reader::StreamReader;
use datafusion::error::{DataFusionError, Result};
use datafusion_proto::bytes::Serializeable;
use tidewire_store::StoreError;

use super::parallel::in_parallel;
use super::protocol::{
    DefinedTable, RemotePlan, RemoteTopK, ScanMessage, SnapshotCall, WorkerFailure, WorkerReply,
    WorkerRequest,
};
use super::session::{ClusterSession, RemoteSnapshot};
use crate::source::{
    BatchScan, BatchSink, BlockSummary, Extent, IndexFilter, Partition, ScanRequest,
};

/// A scan that each group has planned for its rows.
///
/// Its "series" are the partitions of those plans. So it has no runs, and is read only with the
/// columns and times of its request.
pub(crate) struct ShardScan {
    session: Arc<ClusterSession>,
    /// The names of the groups that were asked.
    groups: Vec<String>,
    /// The request for a plan.
    plan_call: SnapshotCall,
    plans: Vec<GroupPlan>,
    partitions: Vec<RemotePartition>,
    /// The indices of `partitions`, which serve as series numbers.
    series_numbers: Vec<u32>,
    schema: SchemaRef,
    filter: IndexFilter,
    is_filtered: bool,
}

/// A snapshot, and the scan that its worker has planned.
type GroupPlan = (Arc<RemoteSnapshot>, RemotePlan);

#[derive(Clone, Copy)]
struct RemotePartition {
    /// An index into the plans of the [`ShardScan`].
    plan_index: usize,
    partition: usize,
}

fn external(error: StoreError) -> DataFusionError {
    DataFusionError::External(error.into())
}

impl ShardScan {
    /// Has the scan planned on each of `remotes` that has the table.
    pub(super) fn new(
        session: &Arc<ClusterSession>,
        table: &DefinedTable,
        mut remotes: Vec<Arc<RemoteSnapshot>>,
        schema: SchemaRef,
        request: &ScanRequest,
    ) -> Result<Self> {
        let groups = remotes.iter().map(|remote| session.map.name(remote.group)).collect();
        remotes.retain(|remote| remote.description.tables.contains_key(&table.id));

        let filters = request.filters.iter().map(|filter| Ok(filter.to_bytes()?.to_vec()));
        let filters: Vec<Vec<u8>> = filters.collect::<Result<_>>()?;
        let plan_call = SnapshotCall::Plan {
            table: table.clone(),
            projection: request.projection.clone(),
            filters: filters.clone(),
            limit: request.limit,
        };
        let plans: Vec<RemotePlan> =
            session.call_each(&remotes, || plan_call.clone()).map_err(external)?;

        let mut partitions = Vec::new();
        for (plan_index, plan) in plans.iter().enumerate() {
            partitions.extend(
                (0..plan.partitions).map(|partition| RemotePartition { plan_index, partition }),
            );
        }
        Ok(Self {
            session: session.clone(),
            groups,
            plan_call,
            plans: remotes.into_iter().zip(plans).collect(),
            series_numbers: (0..partitions.len() as u32).collect(),
            partitions,
            schema,
            filter: IndexFilter::all_exact(&request.filters),
            is_filtered: !filters.is_empty(),
        })
    }

    /// The plans of each group. One with at least `min_rows` has a plan on each of its available
    /// recorders.
    pub fn plans(&self, min_rows: u64) -> Vec<Vec<GroupPlan>> {
        in_parallel(&self.plans, |(remote, planned)| {
            let mut plans = vec![(remote.clone(), planned.clone())];
            let estimated_rows: u64 = planned.estimate.iter().map(|(.., rows)| rows).sum();
            if estimated_rows >= min_rows {
                plans.extend(self.plan_on_replicas(remote));
            }
            plans
        })
    }

    /// Plans the scan on the other recorders of a group. Those that fail are left out.
    fn plan_on_replicas(&self, remote: &RemoteSnapshot) -> Vec<GroupPlan> {
        let plans = in_parallel(&self.session.replicas(remote), |replica| {
            let planned = self.session.call(replica, self.plan_call.clone()).ok()?;
            Some((replica.clone(), planned))
        });
        plans.into_iter().flatten().collect()
    }

    /// Reads a partition. The workers may leave out rows that are not among the `top` ones.
    pub fn read_top(
        &self,
        partition: &Partition,
        top: Option<RemoteTopK>,
        sink: &mut dyn BatchSink,
    ) -> Result<()> {
        for number in &partition.series {
            let RemotePartition { plan_index, partition } = self.partitions[*number as usize];
            let (remote, planned) = &self.plans[plan_index];
            let batch_rows = sink.batch_rows();
            let request = WorkerRequest::Read {
                session: remote.id,
                plan: planned.plan,
                partition,
                batch_rows,
                top,
            };
            let read = self.stream(remote, &request, sink);

            // A closed sink cancels the wait, and the resulting error is no fault of the group.
            if sink.is_closed() {
                break;
            }
            let read = read.unwrap_or_else(|error| Err(WorkerFailure::unavailable(error)));
            read.map_err(|failure| external(self.session.failed(remote, failure)))?;
        }
        Ok(())
    }

    /// Passes the batches of one request to the sink. The inner error is one that the worker
    /// reports. The connection returns to the pool only if the stream was read to its end.
    fn stream(
        &self,
        remote: &RemoteSnapshot,
        request: &WorkerRequest,
        sink: &mut dyn BatchSink,
    ) -> io::Result<WorkerReply<()>> {
        let (mut reply, mut link) =
            self.session.groups.ask(&remote.address, request, &|| sink.is_closed())?;
        loop {
            match reply {
                Ok(ScanMessage::Batch) => {}
                Ok(ScanMessage::End(notes)) => {
                    self.session.record_notes(remote, notes);
                    link.release();
                    return Ok(Ok(()));
                }
                Err(failure) => return Ok(Err(failure)),
            }
            let bytes = link.receive_bytes(&|| sink.is_closed())?;
            if !self.pass_on(&bytes, sink).map_err(io::Error::other)? {
                return Ok(Ok(()));
            }
            reply = link.receive::<WorkerReply<ScanMessage>>(&|| sink.is_closed())?;
        }
    }

    /// Decodes an Arrow IPC stream into the sink. Returns `false` if the sink wants no more.
    fn pass_on(&self, bytes: &[u8], sink: &mut dyn BatchSink) -> Result<bool> {
        for batch in StreamReader::try_new(bytes, None)? {
            let (_, columns, rows) = batch?.into_parts();
            let options = RecordBatchOptions::new().with_row_count(Some(rows));
            let batch = RecordBatch::try_new_with_options(self.schema.clone(), columns, &options)?;
            if !sink.send(batch, &[], &[])? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

impl BatchScan for ShardScan {
    fn name(&self) -> &'static str {
        "ShardScan"
    }

    fn explain(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, " groups=[{}] of {}", self.groups.join(", "), self.session.map.groups.len())?;
        self.filter.explain(&[], f)
    }

    fn series(&self) -> &[u32] {
        &self.series_numbers
    }

    fn tag(&self, _: usize, series: &[u32]) -> ArrayRef {
        Arc::new(StringArray::new_null(series.len()))
    }

    fn times(&self) -> (i64, i64) {
        self.filter.times().into_inner()
    }

    fn extent(&self) -> Option<Extent> {
        if self.is_filtered {
            return None;
        }
        let extents = self.plans.iter().map(|(_, plan)| plan.extent).collect::<Option<_>>()?;
        Some(Extent::union(extents))
    }

    fn estimate(&self) -> Vec<(i64, i64, u64)> {
        self.plans.iter().flat_map(|(_, plan)| plan.estimate.clone()).collect()
    }

    fn can_order(&self) -> bool {
        false
    }

    fn summaries(&self, _: &Partition, _: &[usize], _: &mut dyn FnMut(&BlockSummary) -> bool) {}

    fn read(&self, partition: &Partition, _: &[usize], sink: &mut dyn BatchSink) -> Result<()> {
        self.read_top(partition, None, sink)
    }
}
