//! `skewness` and `kurtosis`, which describe the shape of a distribution.
//!
//! Both estimate it from a sample, and the kurtosis of a normal distribution is 0, as in DuckDB,
//! pandas and Excel. They are NULL for too few values, and for values that are all equal.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, AsArray};
use datafusion::arrow::datatypes::{DataType, Float64Type};
use datafusion::common::{Result, ScalarValue};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::{Accumulator, Volatility, create_udaf};

use super::summary::Summary;

type Statistic = fn(&HigherMoments) -> Option<f64>;

/// The numbers in a [`HigherMoments`].
const STATE_LENGTH: usize = 5;

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    let statistics: [(&str, Statistic); 2] =
        [("skewness", HigherMoments::skewness), ("kurtosis", HigherMoments::kurtosis)];
    for (name, statistic) in statistics {
        registry.register_udaf(Arc::new(create_udaf(
            name,
            vec![DataType::Float64],
            Arc::new(DataType::Float64),
            Volatility::Immutable,
            Arc::new(move |_| Ok(Box::new(Shape { statistic, moments: HigherMoments::default() }))),
            Arc::new(vec![DataType::Float64; STATE_LENGTH]),
        )))?;
    }
    Ok(())
}

/// The sums of the second, third and fourth powers of the deviations from the mean.
#[derive(Clone, Copy, Debug, Default)]
struct HigherMoments {
    count: f64,
    mean: f64,
    squares: f64,
    cubes: f64,
    fourths: f64,
}

impl HigherMoments {
    fn skewness(&self) -> Option<f64> {
        let Self { count, squares, cubes, .. } = *self;
        let of_sample = count.sqrt() * cubes / squares.powf(1.5);
        let correction = (count * (count - 1.0)).sqrt() / (count - 2.0);
        (count > 2.0 && squares != 0.0).then_some(correction * of_sample)
    }

    fn kurtosis(&self) -> Option<f64> {
        let Self { count, squares, fourths, .. } = *self;
        let of_sample = count * fourths / (squares * squares);
        let excess = (count + 1.0) * of_sample - 3.0 * (count - 1.0);
        let correction = (count - 1.0) / ((count - 2.0) * (count - 3.0));
        (count > 3.0 && squares != 0.0).then_some(correction * excess)
    }
}

impl Summary for HigherMoments {
    /// Each side's sums are moved to the common mean by the binomial theorem.
    fn merge(self, other: Self) -> Self {
        if self.count == 0.0 {
            return other;
        }
        if other.count == 0.0 {
            return self;
        }
        let count = self.count + other.count;
        let mean = self.mean + (other.mean - self.mean) * other.count / count;
        let mut merged = Self { count, mean, ..Self::default() };
        for side in [self, other] {
            let shift = side.mean - mean;
            merged.squares += side.squares + side.count * shift.powi(2);
            merged.cubes += side.cubes + 3.0 * shift * side.squares + side.count * shift.powi(3);
            merged.fourths += side.fourths
                + 4.0 * shift * side.cubes
                + 6.0 * shift.powi(2) * side.squares
                + side.count * shift.powi(4);
        }
        merged
    }
}

#[derive(Debug)]
struct Shape {
    statistic: Statistic,
    moments: HigherMoments,
}

impl Accumulator for Shape {
    fn update_batch(&mut self, args: &[ArrayRef]) -> Result<()> {
        for mean in args[0].as_primitive::<Float64Type>().iter().flatten() {
            let single = HigherMoments { count: 1.0, mean, ..HigherMoments::default() };
            self.moments = self.moments.merge(single);
        }
        Ok(())
    }

    fn merge_batch(&mut self, states: &[ArrayRef]) -> Result<()> {
        for row in 0..states[0].len() {
            let [count, mean, squares, cubes, fourths] =
                std::array::from_fn(|index| states[index].as_primitive::<Float64Type>().value(row));
            self.moments =
                self.moments.merge(HigherMoments { count, mean, squares, cubes, fourths });
        }
        Ok(())
    }

    fn state(&mut self) -> Result<Vec<ScalarValue>> {
        let HigherMoments { count, mean, squares, cubes, fourths } = self.moments;
        Ok([count, mean, squares, cubes, fourths].map(ScalarValue::from).into())
    }

    fn evaluate(&mut self) -> Result<ScalarValue> {
        Ok(ScalarValue::Float64((self.statistic)(&self.moments)))
    }

    fn size(&self) -> usize {
        size_of::<Self>()
    }
}
