//! A sort by some keys and then by time, as window functions and as-of joins need.
//!
//! DataFusion compares whole rows. But the rows of each *group* of equal keys come from a scan in
//! time order, or nearly so. This operator only deals them out to their groups, and sorts those.
//! If the rows do not fit into memory, or have too many groups, DataFusion's sort takes over.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{Array, AsArray, RecordBatch};
use datafusion::arrow::compute::{SortColumn, interleave_record_batch, lexsort_to_indices};
use datafusion::arrow::datatypes::{DataType, Field, Schema, TimeUnit, TimestampNanosecondType};
use datafusion::common::{Result, internal_err};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::LexOrdering;
use datafusion::physical_plan::sorts::sort::SortExec;
use datafusion::physical_plan::spill::get_record_batch_memory_size;
use datafusion::physical_plan::stream::{EmptyRecordBatchStream, RecordBatchStreamAdapter};
use datafusion::physical_plan::{DisplayAs, DisplayFormatType, ExecutionPlan, PlanProperties};
use futures::{TryStreamExt, stream};

use super::aggregate::KeyInterner;
use super::pipeline::{Expr, evaluate_all};
use super::resume::resumed_input;

/// With more groups, numbering and sorting them costs as much as sorting the rows.
const MAX_GROUPS: usize = 1 << 18;

/// What a row takes beside its columns: its time, its group, and its [`TimedRow`].
const ROW_OVERHEAD_BYTES: usize = size_of::<i64>() + size_of::<u32>() + size_of::<TimedRow>();

/// Replaces a sort without a limit, if its last key is a time and the others are plain values.
pub(super) fn by_groups(sort: &SortExec) -> Option<Arc<dyn ExecutionPlan>> {
    let schema = sort.schema();
    let (time, keys) = sort.expr().split_last()?;
    let is_time =
        matches!(time.expr.data_type(&schema).ok()?, DataType::Timestamp(TimeUnit::Nanosecond, _));
    if keys.is_empty() || !is_time || time.options.descending || sort.fetch().is_some() {
        return None;
    }

    let mut key_fields = Vec::new();
    for key in keys {
        let key_type = key.expr.data_type(&schema).ok()?;
        if !key_type.is_integer() && !matches!(key_type, DataType::Utf8 | DataType::Boolean) {
            return None;
        }
        key_fields.push(Field::new(key.expr.to_string(), key_type, true));
    }
    Some(Arc::new(SeriesSortExec {
        input: sort.input().clone(),
        order: sort.expr().clone(),
        key_schema: Schema::new(key_fields),
        properties: sort.properties().clone(),
    }))
}

/// Sorts each partition of its input.
#[derive(Clone, Debug)]
struct SeriesSortExec {
    input: Arc<dyn ExecutionPlan>,
    order: LexOrdering,
    /// The types of the keys before the time.
    key_schema: Schema,
    properties: Arc<PlanProperties>,
}

impl SeriesSortExec {
    async fn sort(
        self,
        mut input: SendableRecordBatchStream,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let consumer = MemoryConsumer::new(self.name()).with_can_spill(true);
        let mut rows = GroupedRows::new(&self, consumer.register(context.memory_pool()))?;
        while let Some(batch) = input.try_next().await? {
            if !rows.add(batch)? {
                return self.sort_by_comparing(rows.into_batches(), input, context);
            }
        }
        if rows.groups.len() == 0 {
            return Ok(Box::pin(EmptyRecordBatchStream::new(self.schema())));
        }
        let batches = rows.into_sorted(&self.order, context.session_config().batch_size())?;
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), stream::iter(batches))))
    }

    /// Runs DataFusion's sort, which can spill, on the batches that were read and on the rest.
    fn sort_by_comparing(
        &self,
        read: Vec<RecordBatch>,
        rest: SendableRecordBatchStream,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let input = resumed_input(read.into_iter().map(Ok), rest)?;
        SortExec::new(self.order.clone(), input).execute(0, context)
    }
}

/// The fields are in the order in which they sort.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct TimedRow {
    time: i64,
    batch: u32,
    row: u32,
}

/// The rows of one partition, each with the number of its group.
struct GroupedRows {
    /// The keys, and then the time.
    exprs: Vec<Expr>,
    batches: Vec<RecordBatch>,
    /// For each batch, the times and the groups of its rows.
    numbered: Vec<(Vec<i64>, Vec<u32>)>,
    groups: KeyInterner,
    /// The memory that all but `groups` take.
    row_bytes: usize,
    reservation: MemoryReservation,
}

impl GroupedRows {
    fn new(sort: &SeriesSortExec, reservation: MemoryReservation) -> Result<Self> {
        Ok(Self {
            exprs: sort.order.iter().map(|key| key.expr.clone()).collect(),
            batches: Vec::new(),
            numbered: Vec::new(),
            groups: KeyInterner::new(sort.key_schema.clone())?,
            row_bytes: 0,
            reservation,
        })
    }

    /// Keeps a batch, and returns whether the rows can still be sorted here.
    fn add(&mut self, batch: RecordBatch) -> Result<bool> {
        let columns = evaluate_all(&self.exprs, &batch)?;
        let Some((times, keys)) = columns.split_last() else {
            return internal_err!("a sort has keys");
        };
        let mut groups = Vec::new();
        self.groups.intern(keys, &mut groups)?;
        let times = times.as_primitive::<TimestampNanosecondType>();
        self.numbered.push((
            times.values().to_vec(),
            groups.into_iter().map(|group| group as u32).collect(),
        ));

        self.row_bytes +=
            get_record_batch_memory_size(&batch) + batch.num_rows() * ROW_OVERHEAD_BYTES;
        self.batches.push(batch);
        let fits = self.reservation.try_resize(self.row_bytes + self.groups.bytes()).is_ok();
        Ok(fits && self.groups.len() <= MAX_GROUPS && times.null_count() == 0)
    }

    fn into_batches(self) -> Vec<RecordBatch> {
        self.batches
    }

    fn into_sorted(
        self,
        order: &LexOrdering,
        batch_rows: usize,
    ) -> Result<impl Iterator<Item = Result<RecordBatch>> + use<>> {
        let Self { batches, numbered, groups, reservation, .. } = self;
        let keys = groups.into_columns()?.into_iter().zip(order.iter());
        let keys: Vec<_> =
            keys.map(|(values, key)| SortColumn { values, options: Some(key.options) }).collect();
        let rows = sorted_rows(&numbered, lexsort_to_indices(&keys, None)?.values());

        Ok((0..rows.len()).step_by(batch_rows).map(move |start| {
            // The rows count against the memory limit until the last of them is returned.
            let _reservation = &reservation;
            let rows = rows[start..].iter().take(batch_rows);
            let places: Vec<_> = rows.map(|it| (it.batch as usize, it.row as usize)).collect();
            Ok(interleave_record_batch(&batches.iter().collect::<Vec<_>>(), &places)?)
        }))
    }
}

/// All rows, group by group in this order, and by time within each.
fn sorted_rows(numbered: &[(Vec<i64>, Vec<u32>)], sorted_groups: &[u32]) -> Vec<TimedRow> {
    let mut counts = vec![0; sorted_groups.len()];
    for group in numbered.iter().flat_map(|(_, groups)| groups) {
        counts[*group as usize] += 1;
    }
    // Each group's position moves from its start to its end while the rows are dealt out.
    let mut positions = vec![0; counts.len()];
    let mut row_count = 0;
    for group in sorted_groups {
        positions[*group as usize] = row_count;
        row_count += counts[*group as usize];
    }

    let mut rows = vec![TimedRow::default(); row_count];
    for (batch, (times, groups)) in (0..).zip(numbered) {
        for (row, (&time, &group)) in (0..).zip(times.iter().zip(groups)) {
            let position = &mut positions[group as usize];
            rows[*position] = TimedRow { time, batch, row };
            *position += 1;
        }
    }
    // Sorting takes a single pass over rows that are in order already.
    for (end, count) in positions.into_iter().zip(counts) {
        rows[end - count..end].sort_unstable();
    }
    rows
}

impl DisplayAs for SeriesSortExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SeriesSortExec: expr=[{}]", self.order)
    }
}

impl ExecutionPlan for SeriesSortExec {
    fn name(&self) -> &str {
        "SeriesSortExec"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        vec![&self.input]
    }

    fn with_new_children(
        self: Arc<Self>,
        mut children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let input = children.pop().unwrap_or_else(|| self.input.clone());
        Ok(Arc::new(Self { input, ..Self::clone(&self) }))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let input = self.input.execute(partition, context.clone())?;
        let sorted = stream::once(self.clone().sort(input, context)).try_flatten();
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), sorted)))
    }
}
