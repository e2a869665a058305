//! Merges the two sorted inputs of a sweep: the rows in its range, and the readings around them.
//!
//! A *run* is a stretch of the result that comes from one input. The inputs alternate in long runs,
//! so a binary search finds the end of each without looking at every row.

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

/// Compares a row of the left columns with a row of the right ones, column by column. If one side
/// has more columns, those are ignored.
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

/// The first of `rows` that is not in a run. All rows of the run must come before all others.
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
    /// Fetches a batch if the current one is used up. Returns false at the end of the input.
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

pub(super) struct SortedMerge {
    /// The inputs that have not ended, which are at most two.
    inputs: Vec<SortedInput>,
    /// The inputs are merged by this many leading columns.
    sort_columns: usize,
    /// The columns of the inputs, all of them nullable.
    schema: SchemaRef,
}

impl SortedMerge {
    pub fn new(streams: Vec<SendableRecordBatchStream>, sort_columns: usize) -> Self {
        let columns = streams[0].schema();
        let fields = columns.fields().iter().map(|field| Field::clone(field).with_nullable(true));
        let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
        let inputs = streams
            .into_iter()
            .map(|stream| SortedInput { stream, rest: RecordBatch::new_empty(schema.clone()) });
        Self { inputs: inputs.collect(), sort_columns, schema }
    }

    /// The next batch, which is never empty. `None` once all inputs have ended.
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
        for index in (0..self.inputs.len()).rev() {
            if !self.inputs[index].refill().await? {
                self.inputs.remove(index);
            }
        }
        let [left, right] = &mut self.inputs[..] else {
            return Ok(self.inputs.first_mut().map(|only| only.take(only.rest.num_rows())));
        };

        // The input that is behind gives all its rows up to the other's first. The left wins ties.
        let order = RowOrder::new(&left.rest.columns()[..self.sort_columns], right.rest.columns())?;
        Ok(Some(if order.compare(0, 0).is_le() {
            left.take(end_of_run(1..left.rest.num_rows(), |row| order.compare(row, 0).is_le()))
        } else {
            right.take(end_of_run(1..right.rest.num_rows(), |row| order.compare(0, row).is_gt()))
        }))
    }
}
