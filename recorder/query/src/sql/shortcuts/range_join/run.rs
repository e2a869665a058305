//! Joins one partition of the right side with the index of the left.

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Int64Array, RecordBatch, UInt32Array, new_null_array,
};
use datafusion::arrow::compute::kernels::cmp::not_distinct;
use datafusion::arrow::compute::{filter, take};
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::{JoinSide, Result};
use datafusion::execution::SendableRecordBatchStream;
use datafusion::physical_plan::joins::utils::ColumnIndex;
use futures::TryStreamExt;

use super::index::LeftIndex;
use super::plan::RangeJoin;
use crate::sql::shortcuts::pipeline::{evaluate_all, new_batch, passing_rows};

/// After looking at so many entries of the index, the join lets a cancellation take effect.
const MAX_ENTRIES_PER_STEP: usize = 1 << 20;

pub(super) struct PartitionJoin {
    plan: Arc<RangeJoin>,
    index: Arc<LeftIndex>,
    /// `None` once it has ended.
    right: Option<SendableRecordBatchStream>,
    probe: Option<Probe>,
    /// The left rows that this partition has yet to look at, to return some without a partner.
    remaining_left: Range<u32>,
    batch_rows: usize,
}

/// A batch of the right side that is being joined.
struct Probe {
    batch: RecordBatch,
    keys: Vec<ArrayRef>,
    lows: Int64Array,
    /// For each row, the positions in the index that are still to be looked at.
    candidates: Vec<Range<usize>>,
    /// The first row that may have any.
    row: usize,
    has_matched: Vec<bool>,
}

/// Rows of the two sides, of which those at one position belong together.
struct Pairs {
    left: UInt32Array,
    right: UInt32Array,
}

impl Pairs {
    fn retain(&mut self, keeps: &BooleanArray) -> Result<()> {
        self.left = filter(&self.left, keeps)?.as_primitive().clone();
        self.right = filter(&self.right, keeps)?.as_primitive().clone();
        Ok(())
    }
}

impl PartitionJoin {
    pub fn new(
        plan: Arc<RangeJoin>,
        index: Arc<LeftIndex>,
        right: SendableRecordBatchStream,
        batch_rows: usize,
    ) -> Self {
        Self { plan, index, right: Some(right), probe: None, remaining_left: 0..0, batch_rows }
    }

    pub async fn next_batch(&mut self) -> Result<Option<RecordBatch>> {
        loop {
            let batch = if let Some(probe) = self.probe.take_if(|probe| probe.is_done()) {
                self.right_rows_alone(&probe)?
            } else if let Some(probe) = &mut self.probe {
                tokio::task::yield_now().await;
                probe.next_matches(&self.plan, &self.index, self.batch_rows)?
            } else if let Some(right) = &mut self.right {
                match right.try_next().await? {
                    Some(batch) => self.probe = Some(Probe::new(batch, &self.plan, &self.index)?),
                    None => self.end_right_side(),
                }
                None
            } else {
                return self.next_left_rows_alone();
            };
            if batch.is_some() {
                return Ok(batch);
            }
        }
    }

    /// Only the last partition to end knows which left rows have had a match.
    fn end_right_side(&mut self) {
        self.right = None;
        if self.index.finish_reader() {
            self.remaining_left = 0..self.index.rows.num_rows() as u32;
        }
    }

    fn right_rows_alone(&self, probe: &Probe) -> Result<Option<RecordBatch>> {
        let is_returned = [false, true].map(|it| self.plan.returns_alone(JoinSide::Right, it));
        let rows = (0..).zip(&probe.has_matched).filter(|(_, it)| is_returned[usize::from(**it)]);
        let rows = UInt32Array::from_iter_values(rows.map(|(row, _)| row));
        output(&self.plan, [None, Some((&probe.batch, &rows))])
    }

    fn next_left_rows_alone(&mut self) -> Result<Option<RecordBatch>> {
        let Self { plan, index, remaining_left, .. } = self;
        let rows = remaining_left
            .filter(|row| plan.returns_alone(JoinSide::Left, index.has_matched(*row)));
        let rows = UInt32Array::from_iter_values(rows.take(self.batch_rows));
        output(plan, [Some((&index.rows, &rows)), None])
    }
}

impl Probe {
    fn new(batch: RecordBatch, plan: &RangeJoin, index: &LeftIndex) -> Result<Self> {
        let keys = evaluate_all(&plan.right.keys, &batch)?;
        let hashes = index.hashes(&keys, batch.num_rows())?;
        let [lows, highs] = plan.right.ranges(&batch);
        let candidates = hashes.into_iter().zip(lows.iter().zip(&highs)).map(|row| match row {
            (hash, (Some(low), Some(high))) => index.candidates(hash, low, high),
            _ => 0..0,
        });
        let candidates = candidates.collect();
        Ok(Self {
            has_matched: vec![false; batch.num_rows()],
            batch,
            keys,
            lows,
            candidates,
            row: 0,
        })
    }

    fn is_done(&self) -> bool {
        self.row == self.candidates.len()
    }

    /// Tests the next candidates, and returns the rows of the result that they make.
    fn next_matches(
        &mut self,
        plan: &RangeJoin,
        index: &LeftIndex,
        max_rows: usize,
    ) -> Result<Option<RecordBatch>> {
        let mut pairs = self.next_candidates(index, max_rows);
        // Equal hashes do not prove equal keys.
        for (left, right) in index.keys.iter().zip(&self.keys) {
            let left = take(left, &pairs.left, None)?;
            let right = take(right, &pairs.right, None)?;
            pairs.retain(&not_distinct(&left, &right)?)?;
        }
        if pairs.left.is_empty() {
            return Ok(None);
        }

        let filter = &plan.filter;
        let operands = gather(filter.schema(), filter.column_indices(), self.sides(index, &pairs))?;
        pairs.retain(&passing_rows(filter.expression(), &operands)?.into())?;
        for (left, right) in pairs.left.values().iter().zip(pairs.right.values()) {
            index.note_match(*left);
            self.has_matched[*right as usize] = true;
        }
        if plan.returns_pairs() { output(plan, self.sides(index, &pairs)) } else { Ok(None) }
    }

    fn next_candidates(&mut self, index: &LeftIndex, max_pairs: usize) -> Pairs {
        let mut left = Vec::new();
        let mut right = Vec::new();
        for _ in 0..MAX_ENTRIES_PER_STEP {
            if self.is_done() || left.len() == max_pairs {
                break;
            }
            let Some(position) = self.candidates[self.row].next() else {
                self.row += 1;
                continue;
            };
            let entry = &index.entries[position];
            if entry.high >= self.lows.value(self.row) {
                left.push(entry.row);
                right.push(self.row as u32);
            }
        }
        Pairs { left: left.into(), right: right.into() }
    }

    fn sides<'a>(&'a self, index: &'a LeftIndex, pairs: &'a Pairs) -> SideRows<'a> {
        [Some((&index.rows, &pairs.left)), Some((&self.batch, &pairs.right))]
    }
}

/// Equally many rows of the left and of the right side. A side that is absent is NULL.
type SideRows<'a> = [Option<(&'a RecordBatch, &'a UInt32Array)>; 2];

/// A batch of the result, unless it would be empty.
fn output(plan: &RangeJoin, sides: SideRows<'_>) -> Result<Option<RecordBatch>> {
    (row_count(sides) > 0).then(|| gather(&plan.schema, &plan.columns, sides)).transpose()
}

fn row_count(sides: SideRows<'_>) -> usize {
    sides.iter().flatten().next().map_or(0, |(_, rows)| rows.len())
}

fn gather(schema: &SchemaRef, columns: &[ColumnIndex], sides: SideRows<'_>) -> Result<RecordBatch> {
    let [left, right] = sides;
    let mut arrays = Vec::with_capacity(columns.len());
    for (column, field) in columns.iter().zip(schema.fields()) {
        arrays.push(match if column.side == JoinSide::Left { left } else { right } {
            Some((batch, rows)) => take(batch.column(column.index), rows, None)?,
            None => new_null_array(field.data_type(), row_count(sides)),
        });
    }
    new_batch(schema.clone(), arrays, row_count(sides))
}
