//! Reads Arrow batches from the groups.

use std::fmt;
use std::io;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, RecordBatch, RecordBatchOptions, StringArray};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::arrow::ipc::reader::StreamReader;
use datafusion::error::{DataFusionError, Result};
use datafusion_proto::bytes::Serializeable;
use tidewire_store::StoreError;

use super::protocol::{Call, Defined, Failure, Planned, Reply, Request, Streamed, Top};
use super::session::{Remote, Session, in_parallel};
use crate::source::{BatchScan, BatchSink, BlockSummary, Extent, Filter, Partition, ScanRequest};

/// A scan that each group has planned for its rows.
///
/// Its "series" are the partitions of those plans. So it has no runs, and is read only with the columns and times of its request.
pub(crate) struct ShardScan {
    session: Arc<Session>,
    /// The names of the groups that were asked.
    groups: Vec<String>,
    /// The request for a plan.
    call: Call,
    plans: Vec<Plan>,
    /// An index into `plans`, and a partition of that plan.
    partitions: Vec<(usize, usize)>,
    numbers: Vec<u32>,
    schema: SchemaRef,
    filter: Filter,
    is_filtered: bool,
}

type Plan = (Arc<Remote>, Planned);

fn external(error: StoreError) -> DataFusionError {
    DataFusionError::External(error.into())
}

impl ShardScan {
    pub(super) fn new(
        session: &Arc<Session>,
        table: &Defined,
        mut remotes: Vec<Arc<Remote>>,
        schema: SchemaRef,
        request: &ScanRequest,
    ) -> Result<Self> {
        let groups = remotes.iter().map(|it| session.map.name(it.group)).collect();
        remotes.retain(|remote| remote.description.tables.contains_key(&table.id));
        let filters = request.filters.iter().map(|filter| Ok(filter.to_bytes()?.to_vec()));
        let filters: Vec<Vec<u8>> = filters.collect::<Result<_>>()?;
        let call = Call::Plan {
            table: table.clone(),
            projection: request.projection.clone(),
            filters: filters.clone(),
            limit: request.limit,
        };
        let plans: Vec<Planned> = session.call_each(&remotes, || call.clone()).map_err(external)?;
        let each = plans.iter().enumerate();
        let partitions: Vec<_> =
            each.flat_map(|(at, plan)| (0..plan.partitions).map(move |it| (at, it))).collect();
        Ok(Self {
            session: session.clone(),
            groups,
            call,
            plans: remotes.into_iter().zip(plans).collect(),
            numbers: (0..partitions.len() as u32).collect(),
            partitions,
            schema,
            filter: Filter::all_exact(&request.filters),
            is_filtered: !filters.is_empty(),
        })
    }

    /// The plans of each group. One with at least `min_rows` has a plan on each of its available recorders.
    pub fn plans(&self, min_rows: u64) -> Vec<Vec<Plan>> {
        in_parallel(&self.plans, |first| {
            let is_large = first.1.estimate.iter().map(|(.., rows)| rows).sum::<u64>() >= min_rows;
            let others = if is_large { self.session.replicas(&first.0) } else { Vec::new() };
            let plan = |remote: &Arc<Remote>| {
                Some((remote.clone(), self.session.call(remote, self.call.clone()).ok()?))
            };
            [first.clone()]
                .into_iter()
                .chain(in_parallel(&others, plan).into_iter().flatten())
                .collect()
        })
    }

    /// As [`BatchScan::read`]. The workers may leave out rows that are not among the `top` ones.
    pub fn read_top(
        &self,
        partition: &Partition,
        top: Option<Top>,
        sink: &mut dyn BatchSink,
    ) -> Result<()> {
        for number in &partition.series {
            let (at, partition) = self.partitions[*number as usize];
            let (remote, plan) = (&self.plans[at].0, self.plans[at].1.plan);
            let batch_rows = sink.batch_rows();
            let request = Request::Read { session: remote.id, plan, partition, batch_rows, top };
            let read = self.stream(remote, &request, sink);
            if sink.is_closed() {
                break;
            }
            let read = read.unwrap_or_else(|error| Err(Failure::unavailable(error)));
            read.map_err(|failure| external(self.session.failed(remote, failure)))?;
        }
        Ok(())
    }

    fn stream(
        &self,
        remote: &Remote,
        request: &Request,
        sink: &mut dyn BatchSink,
    ) -> io::Result<Reply<()>> {
        let (mut reply, mut link) =
            self.session.groups.ask(&remote.address, request, &|| sink.is_closed())?;
        loop {
            match reply {
                Ok(Streamed::Batch) => {}
                Ok(Streamed::End(notes)) => {
                    self.session.note(remote, notes);
                    link.release();
                    return Ok(Ok(()));
                }
                Err(failure) => return Ok(Err(failure)),
            }
            let bytes = link.receive_bytes(&|| sink.is_closed())?;
            if !self.pass_on(&bytes, sink).map_err(io::Error::other)? {
                return Ok(Ok(()));
            }
            reply = link.receive::<Reply<Streamed>>(&|| sink.is_closed())?;
        }
    }

    /// Returns `false` if the sink wants no more.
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
        &self.numbers
    }

    fn tag(&self, _: usize, series: &[u32]) -> ArrayRef {
        Arc::new(StringArray::new_null(series.len()))
    }

    fn times(&self) -> (i64, i64) {
        self.filter.times().into_inner()
    }

    fn extent(&self) -> Option<Extent> {
        let all = self.plans.iter().map(|(_, plan)| plan.extent).collect::<Option<Vec<_>>>();
        all.filter(|_| !self.is_filtered).map(Extent::union)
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
