//! The merge join that executes `ASOF JOIN`.

use std::fmt;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, RecordBatch, RecordBatchOptions, UInt32Array, new_null_array,
};
use datafusion::arrow::compute::{concat, take};
use datafusion::arrow::datatypes::{SchemaRef, TimestampNanosecondType};
use datafusion::arrow::row::{RowConverter, Rows, SortField};
use datafusion::common::plan_err;
use datafusion::error::Result;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::{
    Distribution, LexOrdering, OrderingRequirements, PhysicalExpr, PhysicalSortExpr,
};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use datafusion::physical_plan::{
    DisplayAs, DisplayFormatType, ExecutionPlan, ExecutionPlanProperties, PlanProperties,
};
use futures::stream::{self, Fuse};
use futures::{StreamExt, TryStreamExt};

use crate::sql::properties;

#[derive(Clone, Copy, Debug)]
pub enum Side {
    Left(usize),
    Right(usize),
}

/// Joins two sides, whose last columns are their keys and their time.
#[derive(Debug)]
pub struct AsOfJoinExec {
    sides: [Arc<dyn ExecutionPlan>; 2],
    keys: usize,
    columns: Vec<Side>,
    schema: SchemaRef,
    strict: bool,
    max_gap: Option<i64>,
    properties: Arc<PlanProperties>,
}

impl AsOfJoinExec {
    pub fn new(
        sides: [Arc<dyn ExecutionPlan>; 2],
        keys: usize,
        columns: Vec<Side>,
        schema: SchemaRef,
        strict: bool,
        max_gap: Option<i64>,
    ) -> Self {
        let partitions = sides[0].output_partitioning().partition_count();
        let properties = properties(&schema, partitions);
        Self { sides, keys, columns, schema, strict, max_gap, properties }
    }

    fn order(&self, side: &Arc<dyn ExecutionPlan>) -> Vec<Arc<dyn PhysicalExpr>> {
        let schema = side.schema();
        let places = schema.fields().len() - self.keys - 1..schema.fields().len();
        places.map(|at| Arc::new(Column::new(schema.field(at).name(), at)) as _).collect()
    }
}

impl DisplayAs for AsOfJoinExec {
    fn fmt_as(&self, _: DisplayFormatType, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "AsOfJoin: keys={}", self.keys)
    }
}

impl ExecutionPlan for AsOfJoinExec {
    fn name(&self) -> &str {
        "AsOfJoin"
    }

    fn properties(&self) -> &Arc<PlanProperties> {
        &self.properties
    }

    fn children(&self) -> Vec<&Arc<dyn ExecutionPlan>> {
        self.sides.iter().collect()
    }

    fn required_input_distribution(&self) -> Vec<Distribution> {
        let whole = |side| match self.keys {
            0 => Distribution::SinglePartition,
            keys => Distribution::HashPartitioned(self.order(side)[..keys].to_vec()),
        };
        self.sides.iter().map(whole).collect()
    }

    fn required_input_ordering(&self) -> Vec<Option<OrderingRequirements>> {
        let sorted = |side| {
            let order = self.order(side).into_iter().map(PhysicalSortExpr::new_default);
            LexOrdering::new(order).map(OrderingRequirements::from)
        };
        self.sides.iter().map(sorted).collect()
    }

    fn with_new_children(
        self: Arc<Self>,
        children: Vec<Arc<dyn ExecutionPlan>>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let Ok(sides) = children.try_into() else {
            return plan_err!("AsOfJoin needs two children");
        };
        let (columns, schema) = (self.columns.clone(), self.schema.clone());
        Ok(Arc::new(Self::new(sides, self.keys, columns, schema, self.strict, self.max_gap)))
    }

    fn execute(
        &self,
        partition: usize,
        context: Arc<TaskContext>,
    ) -> Result<SendableRecordBatchStream> {
        let [left, right] = &self.sides;
        let own = left.schema();
        let end = own.fields().len() - 1;
        let keys = own.fields()[end - self.keys..end].iter();
        let keys = keys.map(|key| SortField::new(key.data_type().clone()));
        let state = JoinState {
            left: left.execute(partition, context.clone())?,
            right: right.execute(partition, context)?.fuse(),
            order: Order { keys: self.keys, converter: RowConverter::new(keys.collect())? },
            columns: self.columns.clone(),
            schema: self.schema.clone(),
            strict: self.strict,
            max_gap: self.max_gap.unwrap_or(i64::MAX),
            ahead: None,
            last: None,
        };
        let joined = stream::try_unfold(state, async |mut state| {
            let Some(batch) = state.left.try_next().await? else { return Ok(None) };
            let joined = state.join(batch).await?;
            Ok(Some((joined, state)))
        });
        Ok(Box::pin(RecordBatchStreamAdapter::new(self.schema.clone(), joined.boxed())))
    }
}

/// Converts keys to a comparable form.
struct Order {
    keys: usize,
    converter: RowConverter,
}

/// A batch whose rows can be compared with those of the other side.
struct Sorted {
    batch: RecordBatch,
    keys: Option<Rows>,
    /// The key and time columns.
    order: Vec<ArrayRef>,
}

impl Order {
    fn read(&self, batch: RecordBatch) -> Result<Arc<Sorted>> {
        let order = batch.columns()[batch.num_columns() - self.keys - 1..].to_vec();
        let keys = match self.keys {
            0 => None,
            keys => Some(self.converter.convert_columns(&order[..keys])?),
        };
        Ok(Arc::new(Sorted { batch, keys, order }))
    }
}

impl Sorted {
    /// `None` sorts first, as in the input.
    fn time(&self, row: usize) -> Option<i64> {
        let times = self.order[self.order.len() - 1].as_primitive::<TimestampNanosecondType>();
        times.is_valid(row).then(|| times.value(row))
    }

    fn key(&self, row: usize) -> Option<&[u8]> {
        self.keys.as_ref().map(|keys| keys.row(row).data())
    }

    /// Whether no key and no time is NULL: NULL equals nothing.
    fn is_whole(&self, row: usize) -> bool {
        self.order.iter().all(|column| column.is_valid(row))
    }
}

struct JoinState {
    left: SendableRecordBatchStream,
    right: Fuse<SendableRecordBatchStream>,
    order: Order,
    columns: Vec<Side>,
    schema: SchemaRef,
    strict: bool,
    max_gap: i64,
    /// The next row of the right side.
    ahead: Option<(Arc<Sorted>, usize)>,
    /// The one before it.
    last: Option<(Arc<Sorted>, usize)>,
}

impl JoinState {
    async fn join(&mut self, batch: RecordBatch) -> Result<RecordBatch> {
        let own = self.order.read(batch)?;
        let rows = own.batch.num_rows();
        // The matches in the current right batch, for the left rows that are not in `pieces` yet.
        let (mut found, mut pieces) = (Vec::with_capacity(rows), Vec::new());
        for row in 0..rows {
            loop {
                let Some((ahead, next)) = self.ahead.clone() else {
                    let Some(batch) = self.right.try_next().await? else { break };
                    if batch.num_rows() > 0 {
                        self.ahead = Some((self.order.read(batch)?, 0));
                    }
                    continue;
                };
                let there = (ahead.key(next), ahead.time(next));
                let here = (own.key(row), own.time(row));
                if there > here || (self.strict && there == here) {
                    break;
                }
                let is_same = |(last, _): &(Arc<Sorted>, _)| Arc::ptr_eq(last, &ahead);
                if !found.is_empty() && !self.last.as_ref().is_some_and(is_same) {
                    pieces.push(self.take(&mut found)?);
                }
                let is_last = next + 1 == ahead.batch.num_rows();
                self.ahead = (!is_last).then(|| (ahead.clone(), next + 1));
                self.last = Some((ahead, next));
            }
            let fits = self.last.as_ref().filter(|(last, at)| {
                let passed = own.time(row).zip(last.time(*at));
                own.is_whole(row)
                    && last.key(*at) == own.key(row)
                    && passed.is_some_and(|(now, then)| now.saturating_sub(then) <= self.max_gap)
            });
            found.push(fits.map(|(_, at)| *at as u32));
        }
        pieces.push(self.take(&mut found)?);
        let columns = self.columns.iter().map(|column| match column {
            Side::Left(at) => Ok(own.batch.column(*at).clone()),
            Side::Right(at) => {
                let pieces: Vec<&dyn Array> = pieces.iter().map(|piece| &*piece[*at]).collect();
                Ok(concat(&pieces)?)
            }
        });
        let columns = columns.collect::<Result<_>>()?;
        let options = RecordBatchOptions::new().with_row_count(Some(rows));
        Ok(RecordBatch::try_new_with_options(self.schema.clone(), columns, &options)?)
    }

    /// The columns of the right side for rows that were found.
    fn take(&self, found: &mut Vec<Option<u32>>) -> Result<Vec<ArrayRef>> {
        let rows = UInt32Array::from(std::mem::take(found));
        let schema = self.right.get_ref().schema();
        let columns = 0..schema.fields().len() - self.order.keys - 1;
        let columns = columns.map(|at| match &self.last {
            Some((last, _)) => Ok(take(last.batch.column(at), &rows, None)?),
            None => Ok(new_null_array(schema.field(at).data_type(), rows.len())),
        });
        columns.collect()
    }
}
