//! Reduces each run of a batch, a stretch of rows of one series and time bucket, to the state of an
//! aggregate function.
//!
//! DataFusion's accumulators add row by row to the state of its group, and each addition waits for
//! the one before. The rows of a run have one group, so several of them can be added at once.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, AsArray, Float64Array, Int64Array, UInt64Array};
use datafusion::arrow::datatypes::{DataType, Float64Type, Int64Type};

use super::statistics::{StateField, StatePart};
use crate::source::SeriesRun;
use crate::sql::workarounds::extremes::{greater, lesser};

/// Shorter runs, on average, are faster row by row.
const MIN_RUN_ROWS: usize = 32;

/// This many partial results fill the processor's pipeline.
const LANES: usize = 8;

/// The fields of the state, each with a row for each run. `None` if the rows must be added one by
/// one.
pub(super) fn of_runs(
    state: &[StateField],
    values: &ArrayRef,
    runs: &[SeriesRun],
) -> Option<Vec<ArrayRef>> {
    if values.len() < runs.len() * MIN_RUN_ROWS || values.logical_null_count() > 0 {
        return None;
    }
    state.iter().map(|field| field_of_runs(field, values, runs)).collect()
}

fn field_of_runs(field: &StateField, values: &ArrayRef, runs: &[SeriesRun]) -> Option<ArrayRef> {
    match (field.part, &field.ty) {
        (StatePart::Count, DataType::Int64) => {
            Some(Arc::new(Int64Array::from_iter_values(lengths(runs).map(|rows| rows as i64))))
        }
        (StatePart::Count, DataType::UInt64) => {
            Some(Arc::new(UInt64Array::from_iter_values(lengths(runs).map(|rows| rows as u64))))
        }
        (StatePart::Sum, DataType::Int64) => reduce_integers(values, runs, i64::wrapping_add),
        (StatePart::Min, DataType::Int64) => reduce_integers(values, runs, i64::min),
        (StatePart::Max, DataType::Int64) => reduce_integers(values, runs, i64::max),
        (StatePart::Sum, DataType::Float64) => {
            reduce_floats(values, runs, |sum, value| sum + value)
        }
        (StatePart::Min, DataType::Float64) => reduce_floats(values, runs, lesser),
        (StatePart::Max, DataType::Float64) => reduce_floats(values, runs, greater),
        _ => None,
    }
}

fn lengths(runs: &[SeriesRun]) -> impl Iterator<Item = usize> {
    SeriesRun::with_rows(runs).map(|(_, rows)| rows.len())
}

fn reduce_integers(
    values: &ArrayRef,
    runs: &[SeriesRun],
    combine: impl Fn(i64, i64) -> i64,
) -> Option<ArrayRef> {
    let values = values.as_primitive_opt::<Int64Type>()?.values();
    Some(Arc::new(Int64Array::from(reduce_runs(values, runs, combine)?)))
}

fn reduce_floats(
    values: &ArrayRef,
    runs: &[SeriesRun],
    combine: impl Fn(f64, f64) -> f64,
) -> Option<ArrayRef> {
    let values = values.as_primitive_opt::<Float64Type>()?.values();
    Some(Arc::new(Float64Array::from(reduce_runs(values, runs, combine)?)))
}

fn reduce_runs<T: Copy>(
    values: &[T],
    runs: &[SeriesRun],
    combine: impl Fn(T, T) -> T,
) -> Option<Vec<T>> {
    SeriesRun::with_rows(runs).map(|(_, rows)| reduce(&values[rows], &combine)).collect()
}

/// Combines values in [`LANES`] independent chains. `None` if there are no values.
fn reduce<T: Copy>(values: &[T], combine: &impl Fn(T, T) -> T) -> Option<T> {
    let (chunks, rest) = values.as_chunks::<LANES>();
    let Some((first, others)) = chunks.split_first() else {
        return rest.iter().copied().reduce(combine);
    };
    let mut lanes = *first;
    for chunk in others {
        for (lane, value) in lanes.iter_mut().zip(chunk) {
            *lane = combine(*lane, *value);
        }
    }
    lanes.iter().chain(rest).copied().reduce(combine)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_value_counts_once_wherever_it_stands() {
        for length in 1..4 * LANES {
            let powers: Vec<i64> = (0..length).map(|exponent| 1 << exponent).collect();
            assert_eq!(reduce(&powers, &i64::wrapping_add), Some((1 << length) - 1));
        }
    }

    #[test]
    fn nan_is_the_greatest_value_wherever_it_stands() {
        for position in 0..3 * LANES + 2 {
            let mut values = vec![f64::INFINITY; 3 * LANES + 2];
            values[position] = -f64::NAN;
            assert!(reduce(&values, &greater).unwrap().is_nan());
            assert_eq!(reduce(&values, &lesser), Some(f64::INFINITY));
        }
    }
}
