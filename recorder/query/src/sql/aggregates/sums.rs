//! `count`, `sum` and `avg` as mergeable summaries, for window frames and the elements of lists.
//!
//! [`FloatSum`] and [`IntegerSum`] are the states. [`FloatTotal`] and [`IntegerTotal`] are the
//! aggregates that make results of them. The sum or mean of no values is NULL.

use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, Decimal128Array, Float64Array, Int64Array, PrimitiveArray, UInt64Array,
};
use datafusion::arrow::buffer::{BooleanBuffer, NullBuffer};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{ArrowPrimitiveType, DataType};
use datafusion::common::{Result, internal_err};

use super::keys::ordinals;
use super::summary::{Summarise, Summary, floats};
use crate::sql::decimals::overflow;

#[derive(Debug)]
pub struct Count;

impl Summary for i64 {
    fn merge(self, other: Self) -> Self {
        self + other
    }
}

impl Summarise for Count {
    type Summary = i64;

    fn summarise_values(&self, args: &[ArrayRef]) -> Result<Vec<i64>> {
        Ok(vec![1; args[0].len()])
    }

    fn results(&self, counts: &[i64]) -> Result<ArrayRef> {
        Ok(Arc::new(Int64Array::from(counts.to_vec())))
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub struct FloatSum {
    pub sum: f64,
    pub count: i64,
}

impl FloatSum {
    pub fn of(value: f64) -> Self {
        Self { sum: value, count: 1 }
    }

    pub fn mean(self) -> f64 {
        self.sum / self.count as f64
    }
}

impl Summary for FloatSum {
    fn merge(self, other: Self) -> Self {
        Self { sum: self.sum + other.sum, count: self.count + other.count }
    }
}

/// The sum or mean of numbers, as a float.
#[derive(Debug)]
pub struct FloatTotal {
    pub is_mean: bool,
}

impl Summarise for FloatTotal {
    type Summary = FloatSum;

    fn summarise_values(&self, args: &[ArrayRef]) -> Result<Vec<FloatSum>> {
        Ok(floats(&args[0])?.values().iter().copied().map(FloatSum::of).collect())
    }

    fn results(&self, sums: &[FloatSum]) -> Result<ArrayRef> {
        let value = |total: &FloatSum| if self.is_mean { total.mean() } else { total.sum };
        let results: Float64Array = build_array(sums, value, |total| total.count > 0);
        Ok(Arc::new(results))
    }
}

#[derive(Clone, Copy, Debug, Default)]
pub struct IntegerSum {
    sum: i128,
    count: i64,
    /// Only decimals can be large enough to overflow 128 bits.
    has_overflowed: bool,
}

impl Summary for IntegerSum {
    fn merge(self, other: Self) -> Self {
        let (sum, overflows) = self.sum.overflowing_add(other.sum);
        let has_overflowed = overflows | self.has_overflowed | other.has_overflowed;
        Self { sum, count: self.count + other.count, has_overflowed }
    }
}

/// The exact sum of integers, decimals or durations, or the mean of durations. Results of 64 bits
/// wrap.
#[derive(Debug)]
pub struct IntegerTotal {
    result_type: DataType,
    is_mean: bool,
}

impl IntegerTotal {
    /// `None` if results of this type are not computed in integers.
    pub fn new(result_type: &DataType, is_mean: bool) -> Option<Self> {
        let is_supported = match result_type {
            DataType::Duration(_) => true,
            DataType::Int64 | DataType::UInt64 | DataType::Decimal128(..) => !is_mean,
            _ => false,
        };
        is_supported.then(|| Self { result_type: result_type.clone(), is_mean })
    }

    fn value(&self, total: &IntegerSum) -> i128 {
        if self.is_mean { total.sum / i128::from(total.count.max(1)) } else { total.sum }
    }
}

impl Summarise for IntegerTotal {
    type Summary = IntegerSum;

    fn summarise_values(&self, args: &[ArrayRef]) -> Result<Vec<IntegerSum>> {
        let Some(values) = ordinals(&args[0])? else {
            return internal_err!("{} cannot be added as an integer", args[0].data_type());
        };
        let of_one_value = |sum| IntegerSum { sum, count: 1, has_overflowed: false };
        Ok(values.into_iter().map(of_one_value).collect())
    }

    fn results(&self, sums: &[IntegerSum]) -> Result<ArrayRef> {
        if sums.iter().any(|total| total.has_overflowed) {
            return Err(overflow());
        }
        let has_value = |total: &IntegerSum| total.count > 0;
        Ok(match &self.result_type {
            DataType::Decimal128(..) => {
                let results: Decimal128Array =
                    build_array(sums, |total| self.value(total), has_value);
                Arc::new(results.with_data_type(self.result_type.clone()))
            }
            DataType::UInt64 => {
                let results: UInt64Array =
                    build_array(sums, |total| self.value(total) as u64, has_value);
                Arc::new(results)
            }
            signed => {
                let results: Int64Array =
                    build_array(sums, |total| self.value(total) as i64, has_value);
                cast(&results, signed)?
            }
        })
    }
}

/// Builds the values and their validity in two passes, which is several times as fast as from
/// options.
fn build_array<S, T: ArrowPrimitiveType>(
    summaries: &[S],
    value: impl Fn(&S) -> T::Native,
    has_value: impl Fn(&S) -> bool,
) -> PrimitiveArray<T> {
    let values: Vec<T::Native> = summaries.iter().map(value).collect();
    let valid = BooleanBuffer::collect_bool(summaries.len(), |index| has_value(&summaries[index]));
    let nulls = NullBuffer::new(valid);
    let nulls = (nulls.null_count() > 0).then_some(nulls);
    PrimitiveArray::new(values.into(), nulls)
}
