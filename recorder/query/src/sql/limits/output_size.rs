//! Estimates from an input batch how large the output of `unnest` or of window functions can get.
//!
//! The estimates assume that every repeated value is as wide as the widest of its column. `fanout`
//! reserves memory by them.

use std::sync::Arc;

use datafusion::arrow::array::{
    Array, ArrayRef, AsArray, GenericListArray, OffsetSizeTrait, RecordBatch,
};
use datafusion::arrow::compute::partition;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::logical_expr::{WindowFrameBound, WindowFrameUnits};
use datafusion::physical_expr::window::WindowExpr;

use crate::sql::batch_bytes;
use crate::sql::frames::aggregate_of;

/// What each value counts besides its variable part: a number, or the offset of a string or list.
const FIXED_BYTES: usize = 8;

/// The size of an offset in a list of strings or lists.
const OFFSET_BYTES: usize = 4;

/// The aggregates whose result has all values of a frame.
const COLLECTING_FUNCTIONS: [&str; 2] = ["array_agg", "string_agg"];

/// The bytes of the other columns, once they are repeated for each element of the columns `lists`.
pub(super) fn unnest_bytes(batch: &RecordBatch, lists: &[usize]) -> usize {
    let columns = batch.columns().iter().enumerate();
    let others = columns.filter(|(index, _)| !lists.contains(index));
    let width = others.map(|(_, column)| widest_value(column) + FIXED_BYTES).sum::<usize>();
    width.saturating_mul(lists.iter().map(|index| unnested_rows(batch.column(*index))).sum())
}

/// The input of window functions so far.
#[derive(Default)]
pub(super) struct WindowInput {
    rows: usize,
    bytes: usize,
    /// The bytes of the widest arguments that a function has had.
    width: usize,
    /// The rows of the longest partition so far, and those of the last one, which may still grow.
    longest_partition: usize,
    last_partition: usize,
    /// The values of `PARTITION BY` in the last partition.
    last_key: Vec<ArrayRef>,
}

impl WindowInput {
    /// Takes a batch in, and returns the bytes of the largest output, which has the input's columns
    /// too.
    pub fn add(
        &mut self,
        batch: &RecordBatch,
        functions: &[Arc<dyn WindowExpr>],
        is_buffered: bool,
    ) -> Result<usize> {
        self.rows += batch.num_rows();
        self.bytes += batch_bytes(batch);

        let mut row_bytes = 0_usize;
        let mut has_followed_partitions = false;
        for function in functions {
            if function.field()?.data_type().is_primitive() {
                row_bytes += FIXED_BYTES;
                continue;
            }
            let arguments = function.evaluate_args(batch)?;
            self.width = self
                .width
                .max(arguments.iter().map(|column| widest_value(column) + FIXED_BYTES).sum());

            let collects = aggregate_of(&**function)
                .is_some_and(|call| COLLECTING_FUNCTIONS.contains(&call.fun().name()));
            // The functions share their partitions, so the batch must count only once.
            if collects && !has_followed_partitions {
                self.follow_partitions(batch, &**function)?;
                has_followed_partitions = true;
            }
            let values =
                if collects { self.longest_partition.min(frame_rows(&**function)) } else { 1 };
            row_bytes = row_bytes.saturating_add(self.width.saturating_mul(values));
        }

        if is_buffered {
            // Such an operator returns all its rows in one batch.
            Ok(row_bytes.saturating_mul(self.rows).saturating_add(self.bytes))
        } else {
            Ok(row_bytes.saturating_mul(batch.num_rows()).saturating_add(batch_bytes(batch)))
        }
    }

    /// Updates the lengths of the partitions. The input is sorted by partition.
    fn follow_partitions(&mut self, batch: &RecordBatch, function: &dyn WindowExpr) -> Result<()> {
        let rows = batch.num_rows();
        let keys = function.partition_by().iter().map(|key| key.evaluate(batch)?.into_array(rows));
        let keys = keys.collect::<Result<Vec<_>>>()?;
        let ranges = if keys.is_empty() {
            std::iter::once(0..rows).collect()
        } else {
            partition(&keys)?.ranges()
        };

        for range in ranges {
            let key: Vec<ArrayRef> = keys.iter().map(|key| key.slice(range.start, 1)).collect();
            let before = if key == self.last_key { self.last_partition } else { 0 };
            self.last_partition = before + range.len();
            self.last_key = key;
            self.longest_partition = self.longest_partition.max(self.last_partition);
        }
        Ok(())
    }
}

/// The most rows that the frame of a window function has.
fn frame_rows(function: &dyn WindowExpr) -> usize {
    let frame = function.get_window_frame();
    let distance = |bound: &WindowFrameBound| match bound {
        WindowFrameBound::CurrentRow => Some(0),
        WindowFrameBound::Preceding(rows) | WindowFrameBound::Following(rows) => {
            u64::try_from(rows.clone()).ok()
        }
    };
    match (frame.units, distance(&frame.start_bound), distance(&frame.end_bound)) {
        (WindowFrameUnits::Rows, Some(before), Some(after)) => {
            before.saturating_add(after).saturating_add(1) as usize
        }
        _ => usize::MAX,
    }
}

/// An upper bound on the bytes of the largest value of a column; 0 for numbers and times.
pub(super) fn widest_value(array: &ArrayRef) -> usize {
    match array.data_type() {
        DataType::Utf8 => longest(array.as_string::<i32>().offsets()),
        DataType::LargeUtf8 => longest(array.as_string::<i64>().offsets()),
        DataType::Binary => longest(array.as_binary::<i32>().offsets()),
        DataType::LargeBinary => longest(array.as_binary::<i64>().offsets()),
        DataType::Utf8View => longest_view(array.as_string_view().views()),
        DataType::BinaryView => longest_view(array.as_binary_view().views()),
        DataType::List(_) => widest_list(array.as_list::<i32>()),
        DataType::LargeList(_) => widest_list(array.as_list::<i64>()),
        DataType::Struct(_) => array
            .as_struct()
            .columns()
            .iter()
            .map(|column| widest_value(column) + FIXED_BYTES)
            .sum(),
        DataType::Dictionary(..) => widest_value(array.as_any_dictionary().values()),
        DataType::Boolean | DataType::Null => 0,
        other if other.is_primitive() => 0,
        _ => array.get_buffer_memory_size(),
    }
}

/// The greatest length among the strings or lists that have these offsets.
fn longest<O: OffsetSizeTrait>(offsets: &[O]) -> usize {
    offsets.windows(2).map(|ends| (ends[1] - ends[0]).as_usize()).max().unwrap_or(0)
}

fn longest_view(views: &[u128]) -> usize {
    // The lowest 32 bits of a view are its length.
    views.iter().map(|view| *view as u32).max().unwrap_or(0) as usize
}

fn widest_list<O: OffsetSizeTrait>(lists: &GenericListArray<O>) -> usize {
    let values = lists.values();
    let element =
        widest_value(values) + values.data_type().primitive_width().unwrap_or(OFFSET_BYTES);
    longest(lists.offsets()).saturating_mul(element).min(values.get_buffer_memory_size())
}

/// An upper bound on the rows that a column becomes when it is unnested to any depth.
fn unnested_rows(array: &ArrayRef) -> usize {
    let nested = match array.data_type() {
        DataType::List(_) => unnested_rows(&used_values(array.as_list::<i32>())),
        DataType::LargeList(_) => unnested_rows(&used_values(array.as_list::<i64>())),
        DataType::FixedSizeList(..) => unnested_rows(array.as_fixed_size_list().values()),
        _ => 0,
    };
    array.len().max(nested)
}

/// The elements of these lists alone, which may be a slice of many more.
fn used_values<O: OffsetSizeTrait>(lists: &GenericListArray<O>) -> ArrayRef {
    let start = lists.offsets()[0].as_usize();
    let end = lists.offsets()[lists.len()].as_usize();
    lists.values().slice(start, end - start)
}
