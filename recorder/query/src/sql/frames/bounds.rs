//! Finds the frame of each row.
//!
//! Each row has a position: its number for `ROWS`, the number of its peer group for `GROUPS`, and
//! its key for `RANGE`. A bound has a target position for each row, and a pointer that moves
//! forward until it meets it.
//!
//! Rows are numbered through the whole input, which is sorted by partition and order, and a frame
//! is a range of these numbers. *Peers* are rows with equal keys in the window's `ORDER BY`.

use std::collections::VecDeque;
use std::ops::Range;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::Schema;
use datafusion::common::Result;
use datafusion::logical_expr::{WindowFrame, WindowFrameBound, WindowFrameUnits};
use datafusion::physical_expr::PhysicalSortExpr;

use super::changes::KeyChanges;
use super::range::{BoundOffset, RangeKey};

/// What the positions of rows are.
enum FrameAxis {
    Rows,
    /// `group` is the number of the last peer group so far.
    Peers {
        changes: KeyChanges,
        group: i128,
    },
    Values(RangeKey),
}

/// A bound other than `UNBOUNDED`.
struct MovingBound {
    offset: BoundOffset,
    /// The position plus the offset, for each row whose frame is not yet known.
    targets: VecDeque<i128>,
    /// The row at which the last search ended.
    pointer: usize,
}

impl MovingBound {
    fn new(bound: &WindowFrameBound, axis: &FrameAxis) -> Result<Option<Self>> {
        if bound.is_unbounded() {
            return Ok(None);
        }
        let offset = match (axis, bound) {
            (FrameAxis::Values(key), _) => key.offset(bound)?,
            (_, WindowFrameBound::CurrentRow) => BoundOffset::NONE,
            (_, WindowFrameBound::Preceding(count)) => {
                BoundOffset::Integer(-i128::from(u64::try_from(count.clone())?))
            }
            (_, WindowFrameBound::Following(count)) => {
                BoundOffset::Integer(u64::try_from(count.clone())?.into())
            }
        };
        Ok(Some(Self { offset, targets: VecDeque::new(), pointer: 0 }))
    }

    /// Moves to the first row at the next target, or for the end of a frame to the first row after
    /// it. It stops at `limit`.
    #[inline]
    fn seek<const IS_END: bool>(&mut self, positions: &RowPositions, limit: usize) -> usize {
        let target = self.targets[0];
        while self.pointer < limit {
            let position = positions.values[self.pointer - positions.first_row];
            if position > target || (!IS_END && position == target) {
                break;
            }
            self.pointer += 1;
        }
        self.pointer
    }
}

/// The positions of the rows that a pointer has yet to pass.
#[derive(Default)]
struct RowPositions {
    first_row: usize,
    values: Vec<i128>,
}

impl RowPositions {
    fn forget_before(&mut self, row: usize) {
        // Moving the rest only when it is the smaller part keeps the cost linear.
        let count = row - self.first_row;
        if count >= self.values.len() / 2 {
            self.values.drain(..count);
            self.first_row = row;
        }
    }
}

/// The frames of one window.
pub(super) struct FrameFinder {
    axis: FrameAxis,
    /// The start and the end are `None` if they are `UNBOUNDED`.
    start: Option<MovingBound>,
    end: Option<MovingBound>,
    positions: RowPositions,
    /// The rows that have arrived.
    row_count: usize,
    /// The first row whose frame is not yet known.
    next_row: usize,
    /// The first row of the current partition.
    partition_start: usize,
    /// The ends of the current and later partitions, as far as they are known.
    partition_ends: VecDeque<usize>,
    /// The frames of the rows before `next_row`, since they were last cleared.
    found: Vec<Range<usize>>,
}

impl FrameFinder {
    pub fn new(frame: &WindowFrame, order: &[PhysicalSortExpr], schema: &Schema) -> Result<Self> {
        // Only a `RANGE` frame with an offset is limited to one key. One without an offset ends at
        // peers, as a `GROUPS` frame does.
        let axis = match (frame.units, order.first()) {
            (WindowFrameUnits::Rows, _) => FrameAxis::Rows,
            (_, Some(key)) if !frame.can_accept_multi_orderby() => {
                FrameAxis::Values(RangeKey::new(key.clone(), &key.expr.data_type(schema)?)?)
            }
            _ => {
                let keys = order.iter().map(|key| key.expr.clone()).collect();
                FrameAxis::Peers { changes: KeyChanges::of_peers(keys), group: 0 }
            }
        };
        Ok(Self {
            start: MovingBound::new(&frame.start_bound, &axis)?,
            end: MovingBound::new(&frame.end_bound, &axis)?,
            axis,
            positions: RowPositions::default(),
            row_count: 0,
            next_row: 0,
            partition_start: 0,
            partition_ends: VecDeque::new(),
            found: Vec::new(),
        })
    }

    /// Takes the next batch, and those of its rows at which another partition starts.
    pub fn push(&mut self, batch: &RecordBatch, partition_starts: &[usize]) -> Result<()> {
        let rows = self.row_count..self.row_count + batch.num_rows();
        self.row_count = rows.end;
        self.partition_ends.extend(partition_starts.iter().map(|row| rows.start + row));

        // A frame that is unbounded at both ends needs no positions.
        let pointers = self.start.iter().chain(&self.end).map(|bound| bound.pointer);
        let Some(first_needed) = pointers.min() else { return Ok(()) };
        self.positions.forget_before(first_needed);

        self.add_positions(batch, rows)
    }

    /// Appends the position of each row of a batch, and its target for each bound.
    fn add_positions(&mut self, batch: &RecordBatch, rows: Range<usize>) -> Result<()> {
        let bounds = self.start.iter_mut().chain(&mut self.end);
        let numbers: Vec<i128> = match &mut self.axis {
            FrameAxis::Rows => rows.map(|row| row as i128).collect(),
            FrameAxis::Peers { changes, group } => {
                number_groups(&changes.find(batch)?, rows.len(), group)
            }
            FrameAxis::Values(key) => {
                let values = key.evaluate(batch)?;
                for bound in bounds {
                    bound.targets.extend(key.positions(&values, &bound.offset)?);
                }
                self.positions.values.extend(key.positions(&values, &BoundOffset::NONE)?);
                return Ok(());
            }
        };
        for bound in bounds {
            if let BoundOffset::Integer(offset) = bound.offset {
                bound.targets.extend(numbers.iter().map(|number| number + offset));
            }
        }
        self.positions.values.extend(numbers);
        Ok(())
    }

    /// Ends the last partition.
    pub fn finish(&mut self) {
        self.partition_ends.push_back(self.row_count);
    }

    /// Finds the frames of the rows before `until`. Returns false if that needs more input.
    pub fn find_until(&mut self, until: usize) -> bool {
        while self.next_row < until {
            if self.partition_ends.front() == Some(&self.next_row) {
                self.partition_ends.pop_front();
                self.partition_start = self.next_row;
                for bound in self.start.iter_mut().chain(&mut self.end) {
                    bound.pointer = self.next_row;
                }
            }
            if !self.find_in_partition(until) {
                return false;
            }
        }
        true
    }

    /// Like [`Self::find_until`], but stops at the end of the current partition.
    fn find_in_partition(&mut self, until: usize) -> bool {
        let partition_end = self.partition_ends.front().copied();
        let limit = partition_end.unwrap_or(self.row_count);
        while self.next_row < limit.min(until) {
            let end = match &mut self.end {
                Some(bound) => bound.seek::<true>(&self.positions, limit),
                None => limit,
            };
            // A frame that reaches the last row so far may go on in the next batch.
            if end == limit && partition_end.is_none() {
                return false;
            }
            let start = match &mut self.start {
                Some(bound) => bound.seek::<false>(&self.positions, limit),
                None => self.partition_start,
            };
            for bound in [&mut self.start, &mut self.end].into_iter().flatten() {
                bound.targets.pop_front();
            }
            self.found.push(start..end.max(start));
            self.next_row += 1;
        }
        true
    }

    pub fn found(&self) -> &[Range<usize>] {
        &self.found
    }

    pub fn clear_found(&mut self) {
        self.found.clear();
    }

    /// The bytes of what it holds for the rows of its input.
    pub fn size(&self) -> usize {
        let targets = self.start.iter().chain(&self.end).map(|bound| bound.targets.len());
        (self.positions.values.len() + targets.sum::<usize>()) * size_of::<i128>()
    }
}

/// The group of each row of a batch. `group` is that of the row before it, and becomes that of its
/// last row.
fn number_groups(changes: &[usize], row_count: usize, group: &mut i128) -> Vec<i128> {
    let mut numbers = Vec::with_capacity(row_count);
    for change in changes {
        numbers.resize(*change, *group);
        *group += 1;
    }
    numbers.resize(row_count, *group);
    numbers
}
