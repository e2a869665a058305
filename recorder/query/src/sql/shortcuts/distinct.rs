//! The final step of a distinct count by group, and of `DISTINCT` on several columns with strings.
//!
//! DataFusion keeps the strings of each distinct row, and reserves twice their size. But the
//! *values* in the last column mostly recur in many *groups*, which are the other columns. This
//! operator numbers both, and keeps pairs of numbers. If these do not fit into memory, DataFusion's
//! aggregate takes over.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{RecordBatch, UInt32Array};
use datafusion::arrow::compute::take_arrays;
use datafusion::arrow::datatypes::{DataType, Schema, SchemaRef};
use datafusion::common::{HashSet, Result};
use datafusion::execution::memory_pool::{MemoryConsumer, MemoryReservation};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_plan::aggregates::{AggregateExec, AggregateMode, PhysicalGroupBy};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, InputOrderMode, PlanProperties,
};
use futures::{TryStreamExt, stream};

use super::aggregate::KeyInterner;
use super::resume::resumed_input;

/// Below this size, the numbers and the offsets of the strings fit into 32 bits.
const MAX_BYTES: usize = 1 << 30;

/// Replaces a final aggregate that has no functions, and whose keys are its input's columns.
pub(super) fn by_pairs(aggregate: &AggregateExec) -> Option<Arc<dyn ExecutionPlan>> {
    let keys = aggregate.group_expr();
    let schema = aggregate.schema();
    let is_plain =
        matches!(aggregate.mode(), AggregateMode::Final | AggregateMode::FinalPartitioned)
            && aggregate.aggr_expr().is_empty()
            && aggregate.limit_options().is_none()
            && *aggregate.input_order_mode() == InputOrderMode::Linear
            && !keys.has_grouping_set()
            && aggregate.input().schema() == schema;
    let are_columns = keys.expr().iter().enumerate().all(|(place, (key, _))| {
        key.downcast_ref::<Column>().is_some_and(|column| column.index() == place)
    });
    if !is_plain || !are_columns || !has_suitable_types(&schema) {
        return None;
    }
    Some(Arc::new(DistinctPairsExec {
        input: aggregate.input().clone(),
        keys: keys.clone(),
        properties: aggregate.properties().clone(),
    }))
}

fn has_suitable_types(schema: &Schema) -> bool {
    let types = || schema.fields().iter().map(|field| field.data_type());
    let is_simple = |key: &DataType| key.is_numeric() || *key == DataType::Utf8;
    types().len() > 1 && types().all(is_simple) && types().any(|key| *key == DataType::Utf8)
}

/// Returns the distinct rows of each partition of its input.
#[derive(Clone, Debug)]
struct DistinctPairsExec {
    input: Arc<dyn ExecutionPlan>,
    keys: PhysicalGroupBy,
    properties: Arc<PlanProperties>,
}

impl DistinctPairsExec {
    async fn run(
        self,
        mut input: SendableRecordBatchStream,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let schema = self.schema();
        let batch_rows = context.session_config().batch_size();
        let consumer = MemoryConsumer::new(self.name()).with_can_spill(true);
        let mut rows = DistinctRows::new(&schema, consumer.register(context.memory_pool()))?;
        while let Some(batch) = input.try_next().await? {
            if !rows.add(&batch)? {
                let input = resumed_input(rows.into_batches(schema.clone(), batch_rows)?, input)?;
                let mode = AggregateMode::Final;
                let spilling =
                    AggregateExec::try_new(mode, self.keys, vec![], vec![], input, schema)?;
                return spilling.execute(0, context);
            }
        }
        let batches = rows.into_batches(schema.clone(), batch_rows)?;
        Ok(Box::pin(RecordBatchStreamAdapter::new(schema, stream::iter(batches))))
    }
}

/// The distinct rows of one partition, each as the numbers of its group and of its value.
struct DistinctRows {
    groups: KeyInterner,
    values: KeyInterner,
    /// The pairs in the order of their first rows, which is also DataFusion's order.
    pairs: Vec<(u32, u32)>,
    known: HashSet<(u32, u32)>,
    reservation: MemoryReservation,
}

impl DistinctRows {
    fn new(schema: &Schema, reservation: MemoryReservation) -> Result<Self> {
        let (groups, values) = schema.fields().split_at(schema.fields().len() - 1);
        Ok(Self {
            groups: KeyInterner::new(Schema::new(groups))?,
            values: KeyInterner::new(Schema::new(values))?,
            pairs: Vec::new(),
            known: HashSet::default(),
            reservation,
        })
    }

    /// Adds the rows of a batch, and returns whether there is room for more.
    fn add(&mut self, batch: &RecordBatch) -> Result<bool> {
        let (groups, values) = batch.columns().split_at(batch.num_columns() - 1);
        let mut group_numbers = Vec::new();
        let mut value_numbers = Vec::new();
        self.groups.intern(groups, &mut group_numbers)?;
        self.values.intern(values, &mut value_numbers)?;
        for (group, value) in group_numbers.into_iter().zip(value_numbers) {
            let pair = (group as u32, value as u32);
            if self.known.insert(pair) {
                self.pairs.push(pair);
            }
        }

        let pair_bytes =
            self.pairs.capacity() * size_of::<(u32, u32)>() + self.known.allocation_size();
        let bytes = self.groups.bytes() + self.values.bytes() + pair_bytes;
        Ok(bytes <= MAX_BYTES && self.reservation.try_resize(bytes).is_ok())
    }

    fn into_batches(
        self,
        schema: SchemaRef,
        batch_rows: usize,
    ) -> Result<impl Iterator<Item = Result<RecordBatch>> + use<>> {
        let groups = self.groups.into_columns()?;
        let values = self.values.into_columns()?;
        let mut pairs = self.pairs.into_iter();
        let reservation = self.reservation;

        let next_batch = move || {
            let (group_numbers, value_numbers): (Vec<u32>, Vec<u32>) =
                pairs.by_ref().take(batch_rows).unzip();
            if group_numbers.is_empty() {
                reservation.free();
                return Ok(None);
            }
            let mut columns = take_arrays(&groups, &UInt32Array::from(group_numbers), None)?;
            columns.extend(take_arrays(&values, &UInt32Array::from(value_numbers), None)?);
            Ok(Some(RecordBatch::try_new(schema.clone(), columns)?))
        };
        Ok(std::iter::repeat_with(next_batch).map_while(Result::transpose))
    }
}

impl DisplayAs for DistinctPairsExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let keys: Vec<&str> = self.keys.expr().iter().map(|(_, name)| name.as_str()).collect();
        write!(f, "DistinctPairsExec: gby=[{}]", keys.join(", "))
    }
}

impl ExecutionPlan for DistinctPairsExec {
    fn name(&self) -> &str {
        "DistinctPairsExec"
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
        let distinct = stream::once(self.clone().run(input, context)).try_flatten();
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema(), distinct)))
    }
}
