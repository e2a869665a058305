//! Merges the sorted inputs of a sweep. They alternate in long runs, which a search finds without looking at each row.

use std::cmp::Ordering;
use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, DynComparator, RecordBatch, make_comparator};
use datafusion::arrow::compute::{SortOptions, concat_batches};
use datafusion::arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion::common::Result;
use datafusion::execution::SendableRecordBatchStream;
use futures::TryStreamExt;

/// Shorter runs are copied together, since each batch has a fixed cost.
const MIN_BATCH_ROWS: usize = 1024;

/// Compares rows of some columns with those of others.
pub(super) struct RowOrder(Vec<DynComparator>);

impl RowOrder {
    pub fn new(left: &[ArrayRef], right: &[ArrayRef]) -> Result<Self> {
        let pairs = left.iter().zip(right);
        let comparators =
            pairs.map(|(left, right)| make_comparator(left, right, SortOptions::default()));
        Ok(Self(comparators.collect::<Result<_, _>>()?))
    }

    pub fn compare(&self, left: usize, right: usize) -> Ordering {
        let mut orders = self.0.iter().map(|column| column(left, right));
        orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
    }
}

/// The first of these rows that is not in a run, given that the run comes first.
pub(super) fn end_of_run(mut rows: Range<usize>, is_in_run: impl Fn(usize) -> bool) -> usize {
    while !rows.is_empty() {
        let middle = rows.start.midpoint(rows.end);
        if is_in_run(middle) {
            rows.start = middle + 1;
        } else {
            rows.end = middle;
        }
    }
    rows.start
}

struct SortedInput {
    stream: SendableRecordBatchStream,
    /// What is left of the current batch.
    rest: RecordBatch,
}

impl SortedInput {
    /// Returns whether it has another row.
    async fn refill(&mut self) -> Result<bool> {
        while self.rest.num_rows() == 0 {
            let Some(batch) = self.stream.try_next().await? else { return Ok(false) };
            self.rest = batch;
        }
        Ok(true)
    }

    fn take(&mut self, rows: usize) -> RecordBatch {
        let taken = self.rest.slice(0, rows);
        self.rest = self.rest.slice(rows, self.rest.num_rows() - rows);
        taken
    }
}

pub(super) struct Merge {
    /// Those of the one or two inputs that have not ended.
    inputs: Vec<SortedInput>,
    sort_columns: usize,
    /// The columns of the inputs, all of them nullable.
    schema: SchemaRef,
}

impl Merge {
    pub fn new(streams: Vec<SendableRecordBatchStream>, sort_columns: usize) -> Self {
        let columns = streams[0].schema();
        let fields = columns.fields().iter().map(|field| Field::clone(field).with_nullable(true));
        let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
        let inputs = streams
            .into_iter()
            .map(|stream| SortedInput { stream, rest: RecordBatch::new_empty(schema.clone()) });
        Self { inputs: inputs.collect(), sort_columns, schema }
    }

    /// The next rows, which are at least one.
    pub async fn next_batch(&mut self) -> Result<Option<RecordBatch>> {
        let mut runs = Vec::new();
        let mut rows = 0;
        while rows < MIN_BATCH_ROWS {
            let Some(run) = self.next_run().await? else { break };
            rows += run.num_rows();
            runs.push(run);
        }
        Ok(if rows == 0 { None } else { Some(concat_batches(&self.schema, &runs)?) })
    }

    async fn next_run(&mut self) -> Result<Option<RecordBatch>> {
        for at in (0..self.inputs.len()).rev() {
            if !self.inputs[at].refill().await? {
                self.inputs.remove(at);
            }
        }
        let [left, right] = &mut self.inputs[..] else {
            return Ok(self.inputs.first_mut().map(|only| only.take(only.rest.num_rows())));
        };
        let order = RowOrder::new(&left.rest.columns()[..self.sort_columns], right.rest.columns())?;
        Ok(Some(if order.compare(0, 0).is_le() {
            left.take(end_of_run(1..left.rest.num_rows(), |row| order.compare(row, 0).is_le()))
        } else {
            right.take(end_of_run(1..right.rest.num_rows(), |row| order.compare(0, row).is_gt()))
        }))
    }
}
