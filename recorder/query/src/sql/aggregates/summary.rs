//! Aggregates whose state has a fixed size and can be merged.
//!
//! Each row becomes a [`Summary`], the summaries of a group, frame or list are merged, and
//! [`Summarise::results`] turns the merged ones into SQL values.

use std::fmt::Debug;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, BooleanArray, Float64Array};
use datafusion::arrow::buffer::NullBuffer;
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;

/// What an aggregate knows about some rows. The default stands for no rows.
///
/// Rows are never taken out again: a subtraction would keep a NaN for good, and the rounding error
/// of a huge value too.
pub trait Summary: Copy + Default + Debug + Send + Sync + 'static {
    fn merge(self, other: Self) -> Self;
}

/// An aggregate that is computed from summaries.
pub trait Summarise: Debug + Send + Sync + 'static {
    type Summary: Summary;

    /// The summary of each row alone, whether or not its arguments are NULL.
    fn summarise_values(&self, args: &[ArrayRef]) -> Result<Vec<Self::Summary>>;

    /// The aggregate's result for each summary.
    fn results(&self, summaries: &[Self::Summary]) -> Result<ArrayRef>;
}

/// The summary of each row alone. It is empty for a row that does not count.
pub fn summarise_rows<A: Summarise>(
    aggregate: &A,
    args: &[ArrayRef],
    filter: Option<&BooleanArray>,
) -> Result<Vec<A::Summary>> {
    let mut summaries = aggregate.summarise_values(args)?;
    if let Some(counted) = counted_rows(args, filter) {
        for row in (!counted.inner()).set_indices() {
            summaries[row] = A::Summary::default();
        }
    }
    Ok(summaries)
}

/// The rows that pass the filter and have no NULL argument. `None` stands for all rows.
pub fn counted_rows(args: &[ArrayRef], filter: Option<&BooleanArray>) -> Option<NullBuffer> {
    let mut counted = filter.and_then(|filter| {
        let is_true = NullBuffer::new(filter.values().clone());
        NullBuffer::union(Some(&is_true), filter.nulls())
    });
    for arg in args {
        counted = NullBuffer::union(counted.as_ref(), arg.logical_nulls().as_ref());
    }
    counted
}

/// Casts numbers to floats. A duration becomes the count of its own unit.
pub fn floats(values: &ArrayRef) -> Result<Float64Array> {
    let numbers = match values.data_type() {
        DataType::Duration(_) => &cast(values, &DataType::Int64)?,
        _ => values,
    };
    Ok(cast(numbers, &DataType::Float64)?.as_primitive().clone())
}
