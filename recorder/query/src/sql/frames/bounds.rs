//! Finds the frame of each row.
//!
//! Each row has a position: its number for `ROWS`, the number of its peer group for `GROUPS`, and its key for `RANGE`. A bound has a
//! target position for each row, and a pointer that moves forward until it meets it.

use std::collections::VecDeque;
use std::ops::Range;

use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::Schema;
use datafusion::common::Result;
use datafusion::logical_expr::{WindowFrame, WindowFrameBound, WindowFrameUnits};
use datafusion::physical_expr::PhysicalSortExpr;

use super::changes::Changes;
use super::range::{Offset, RangeKey};

/// What the positions of rows are.
enum Axis {
    Rows,
    Peers { changes: Changes, group: i128 },
    Values(RangeKey),
}

/// A bound other than `UNBOUNDED`.
struct Bound {
    offset: Offset,
    /// One for each row whose frame is not yet known.
    targets: VecDeque<i128>,
    /// The row at which the last search ended.
    pointer: usize,
}

impl Bound {
    fn new(bound: &WindowFrameBound, axis: &Axis) -> Result<Option<Self>> {
        if bound.is_unbounded() {
            return Ok(None);
        }
        let offset = match (axis, bound) {
            (Axis::Values(key), _) => key.offset(bound)?,
            (_, WindowFrameBound::CurrentRow) => Offset::NONE,
            (_, WindowFrameBound::Preceding(count)) => {
                Offset::Integer(-i128::from(u64::try_from(count.clone())?))
            }
            (_, WindowFrameBound::Following(count)) => {
                Offset::Integer(u64::try_from(count.clone())?.into())
            }
        };
        Ok(Some(Self { offset, targets: VecDeque::new(), pointer: 0 }))
    }

    /// Moves to the first row at the next target, or for the end of a frame to the first row after it. It stops at `limit`.
    #[inline]
    fn seek<const IS_END: bool>(&mut self, positions: &Positions, limit: usize) -> usize {
        let target = self.targets[0];
        while self.pointer < limit {
            let position = positions.values[self.pointer - positions.first_row];
            if position > target || !IS_END && position == target {
                break;
            }
            self.pointer += 1;
        }
        self.pointer
    }
}

/// The positions of the rows that a pointer has yet to pass.
#[derive(Default)]
struct Positions {
    first_row: usize,
    values: Vec<i128>,
}

impl Positions {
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
pub(super) struct Bounds {
    axis: Axis,
    start: Option<Bound>,
    end: Option<Bound>,
    positions: Positions,
    /// The rows that have arrived.
    row_count: usize,
    /// The first row whose frame is not yet known, and the start of its partition.
    next_row: usize,
    partition_start: usize,
    /// The ends of the partitions from that one on, as far as they are known.
    partition_ends: VecDeque<usize>,
    /// The frames of the rows before `next_row`, since they were last cleared.
    found: Vec<Range<usize>>,
}

impl Bounds {
    pub fn new(frame: &WindowFrame, order: &[PhysicalSortExpr], schema: &Schema) -> Result<Self> {
        // Only a `RANGE` frame with an offset is limited to one key.
        let axis = match (frame.units, order.first()) {
            (WindowFrameUnits::Rows, _) => Axis::Rows,
            (_, Some(key)) if !frame.can_accept_multi_orderby() => {
                Axis::Values(RangeKey::new(key.clone(), &key.expr.data_type(schema)?)?)
            }
            _ => {
                let keys = order.iter().map(|key| key.expr.clone()).collect();
                Axis::Peers { changes: Changes::of_peers(keys), group: 0 }
            }
        };
        Ok(Self {
            start: Bound::new(&frame.start_bound, &axis)?,
            end: Bound::new(&frame.end_bound, &axis)?,
            axis,
            positions: Positions::default(),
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
        let pointers = self.start.iter().chain(&self.end).map(|bound| bound.pointer);
        let Some(first_needed) = pointers.min() else { return Ok(()) };
        self.positions.forget_before(first_needed);

        let bounds = self.start.iter_mut().chain(&mut self.end);
        let numbers: Vec<i128> = match &mut self.axis {
            Axis::Rows => rows.map(|row| row as i128).collect(),
            Axis::Peers { changes, group } => {
                number_groups(&changes.find(batch)?, rows.len(), group)
            }
            Axis::Values(key) => {
                let values = key.evaluate(batch)?;
                for bound in bounds {
                    bound.targets.extend(key.positions(&values, &bound.offset)?);
                }
                self.positions.values.extend(key.positions(&values, &Offset::NONE)?);
                return Ok(());
            }
        };
        for bound in bounds {
            if let Offset::Integer(offset) = bound.offset {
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

    fn find_in_partition(&mut self, until: usize) -> bool {
        let partition_end = self.partition_ends.front().copied();
        let limit = partition_end.unwrap_or(self.row_count);
        while self.next_row < limit.min(until) {
            let end = match &mut self.end {
                Some(bound) => bound.seek::<true>(&self.positions, limit),
                None => limit,
            };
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

/// The group of each row of a batch. `group` is that of the row before it, and becomes that of its last row.
fn number_groups(changes: &[usize], row_count: usize, group: &mut i128) -> Vec<i128> {
    let mut numbers = Vec::with_capacity(row_count);
    for change in changes {
        numbers.resize(*change, *group);
        *group += 1;
    }
    numbers.resize(row_count, *group);
    numbers
}
