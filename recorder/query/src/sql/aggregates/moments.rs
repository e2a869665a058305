//! Variance, covariance, correlation and regression.
//!
//! They are kept as means and sums of squared deviations, since sums of squares lose all digits for
//! values such as times. NULL and NaN are returned where PostgreSQL returns them.

use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, Float64Array, UInt64Array};
use datafusion::common::Result;

use super::summary::{Summarise, Summary, floats};

/// The summary of one variable.
#[derive(Clone, Copy, Debug, Default)]
pub struct Moments {
    pub count: f64,
    pub mean: f64,
    /// The sum of the squared deviations from the mean.
    pub squares: f64,
}

impl Moments {
    fn single(value: f64) -> Self {
        let squares = if value.is_finite() { 0.0 } else { f64::NAN };
        Self { count: 1.0, mean: value, squares }
    }

    /// Summarises at least one value. Unlike merging them one by one, two passes need no division
    /// for each value, and can be vectorised.
    pub fn of_all(values: &[f64]) -> Self {
        let first = values[0];
        if values.len() == 1 {
            return Self::single(first);
        }
        let count = values.len() as f64;
        // Adding up the distances from the first value keeps the mean of equal values exact.
        let mean = first + sum_of_pairs(values, values, |value, _| value - first) / count;
        if !mean.is_finite() {
            return values.iter().copied().map(Self::single).fold(Self::default(), Self::merge);
        }
        let squares = sum_of_pairs(values, values, |value, _| (value - mean) * (value - mean));
        Self { count, mean, squares }
    }

    /// The term that merging two summaries adds to their sums of squares or products, because their
    /// means differ. `product` is the square or the product of these differences.
    fn merge_term(self, other: Self, product: f64) -> f64 {
        product * (self.count * other.count) / (self.count + other.count)
    }
}

impl Summary for Moments {
    fn merge(self, other: Self) -> Self {
        if other.count == 0.0 {
            return self;
        }
        if self.count == 0.0 {
            return other;
        }
        let count = self.count + other.count;
        let distance = other.mean - self.mean;
        // Equal values must keep their mean exactly, so that their deviation is 0.
        let mut mean = self.mean + distance * other.count / count;
        if !mean.is_finite() {
            // The distance has overflowed, or has made NaN of an infinite mean.
            mean = self.mean * (self.count / count) + other.mean * (other.count / count);
        }
        let squares = self.squares + other.squares + self.merge_term(other, distance * distance);
        Self { count, mean, squares }
    }
}

/// A statistic of one variable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum SpreadStatistic {
    SampleVariance,
    PopulationVariance,
    SampleDeviation,
    PopulationDeviation,
}

impl SpreadStatistic {
    /// Each statistic with the name of its SQL function.
    pub const ALL: [(&str, Self); 4] = [
        ("var", Self::SampleVariance),
        ("var_pop", Self::PopulationVariance),
        ("stddev", Self::SampleDeviation),
        ("stddev_pop", Self::PopulationDeviation),
    ];

    fn evaluate(self, moments: &Moments) -> Option<f64> {
        let Moments { count, squares, .. } = *moments;
        match self {
            Self::SampleVariance => quotient(squares, count - 1.0),
            Self::PopulationVariance => quotient(squares, count),
            Self::SampleDeviation => quotient(squares, count - 1.0).map(f64::sqrt),
            Self::PopulationDeviation => quotient(squares, count).map(f64::sqrt),
        }
    }
}

impl Summarise for SpreadStatistic {
    type Summary = Moments;

    fn summarise_values(&self, args: &[ArrayRef]) -> Result<Vec<Moments>> {
        Ok(floats(&args[0])?.values().iter().copied().map(Moments::single).collect())
    }

    fn results(&self, summaries: &[Moments]) -> Result<ArrayRef> {
        Ok(Arc::new(
            summaries.iter().map(|moments| self.evaluate(moments)).collect::<Float64Array>(),
        ))
    }
}

/// The summary of two variables, over the rows that have both.
#[derive(Clone, Copy, Debug, Default)]
pub struct CoMoments {
    pub x: Moments,
    pub y: Moments,
    /// The sum of the products of both deviations.
    pub products: f64,
}

impl CoMoments {
    fn single(x: f64, y: f64) -> Self {
        let products = if x.is_finite() && y.is_finite() { 0.0 } else { f64::NAN };
        Self { x: Moments::single(x), y: Moments::single(y), products }
    }

    /// Summarises at least one pair.
    pub fn of_all(xs: &[f64], ys: &[f64]) -> Self {
        if let ([x], [y]) = (xs, ys) {
            return Self::single(*x, *y);
        }
        let x = Moments::of_all(xs);
        let y = Moments::of_all(ys);
        Self { x, y, products: sum_of_pairs(xs, ys, |a, b| (a - x.mean) * (b - y.mean)) }
    }

    fn slope(&self) -> Option<f64> {
        quotient(self.products, self.x.squares)
    }

    fn correlation(&self) -> Option<f64> {
        // One root gives exactly 1 for equal variables, but its argument can overflow.
        let product = self.x.squares * self.y.squares;
        if product.is_finite() {
            quotient(self.products, product.sqrt())
        } else if self.x.squares.is_infinite() || self.y.squares.is_infinite() {
            // The quotient would be 0, which says that the variables are unrelated.
            Some(f64::NAN)
        } else {
            quotient(self.products, self.x.squares.sqrt() * self.y.squares.sqrt())
        }
    }

    /// The coefficient of determination, R².
    fn determination(&self) -> Option<f64> {
        self.slope().map(|slope| match quotient(self.products, self.y.squares) {
            Some(inverse_slope) => slope * inverse_slope,
            // A horizontal line explains a constant completely.
            None => 1.0,
        })
    }
}

impl Summary for CoMoments {
    fn merge(self, other: Self) -> Self {
        if other.x.count == 0.0 {
            return self;
        }
        if self.x.count == 0.0 {
            return other;
        }
        let distances = (other.x.mean - self.x.mean) * (other.y.mean - self.y.mean);
        let products = self.products + other.products + self.x.merge_term(other.x, distances);
        Self { x: self.x.merge(other.x), y: self.y.merge(other.y), products }
    }
}

/// A statistic of two variables. The arguments are `y` and `x`, in that order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum BivariateStatistic {
    Correlation,
    SampleCovariance,
    PopulationCovariance,
    Slope,
    Intercept,
    Determination,
    Count,
    MeanX,
    MeanY,
    SquaresX,
    SquaresY,
    Products,
}

impl BivariateStatistic {
    /// Each statistic with the name of its SQL function.
    pub const ALL: [(&str, Self); 12] = [
        ("corr", Self::Correlation),
        ("covar_samp", Self::SampleCovariance),
        ("covar_pop", Self::PopulationCovariance),
        ("regr_slope", Self::Slope),
        ("regr_intercept", Self::Intercept),
        ("regr_r2", Self::Determination),
        ("regr_count", Self::Count),
        ("regr_avgx", Self::MeanX),
        ("regr_avgy", Self::MeanY),
        ("regr_sxx", Self::SquaresX),
        ("regr_syy", Self::SquaresY),
        ("regr_sxy", Self::Products),
    ];

    fn evaluate(self, moments: &CoMoments) -> Option<f64> {
        let CoMoments { x, y, products } = *moments;
        if x.count == 0.0 {
            return None;
        }
        match self {
            Self::Correlation => moments.correlation(),
            Self::SampleCovariance => quotient(products, x.count - 1.0),
            Self::PopulationCovariance => quotient(products, x.count),
            Self::Slope => moments.slope(),
            Self::Intercept => moments.slope().map(|slope| y.mean - slope * x.mean),
            Self::Determination => moments.determination(),
            Self::Count => Some(x.count),
            Self::MeanX => Some(x.mean),
            Self::MeanY => Some(y.mean),
            Self::SquaresX => Some(x.squares),
            Self::SquaresY => Some(y.squares),
            Self::Products => Some(products),
        }
    }
}

impl Summarise for BivariateStatistic {
    type Summary = CoMoments;

    fn summarise_values(&self, args: &[ArrayRef]) -> Result<Vec<CoMoments>> {
        let ys = floats(&args[0])?;
        let xs = floats(&args[1])?;
        Ok(xs.values().iter().zip(ys.values()).map(|(x, y)| CoMoments::single(*x, *y)).collect())
    }

    fn results(&self, summaries: &[CoMoments]) -> Result<ArrayRef> {
        if *self == Self::Count {
            let counts = summaries.iter().map(|moments| moments.x.count as u64);
            return Ok(Arc::new(UInt64Array::from_iter_values(counts)));
        }
        Ok(Arc::new(
            summaries.iter().map(|moments| self.evaluate(moments)).collect::<Float64Array>(),
        ))
    }
}

/// Adds up a term for each pair. It keeps several partial sums, so that an addition need not wait
/// for the one before.
fn sum_of_pairs(xs: &[f64], ys: &[f64], term: impl Fn(f64, f64) -> f64) -> f64 {
    const LANES: usize = 8;
    let (x_chunks, x_rest) = xs.as_chunks::<LANES>();
    let (y_chunks, y_rest) = ys.as_chunks::<LANES>();
    let mut sums = [0.0; LANES];
    for (xs, ys) in x_chunks.iter().zip(y_chunks) {
        for (sum, (x, y)) in sums.iter_mut().zip(xs.iter().zip(ys)) {
            *sum += term(*x, *y);
        }
    }
    let rest: f64 = x_rest.iter().zip(y_rest).map(|(x, y)| term(*x, *y)).sum();
    sums.iter().sum::<f64>() + rest
}

/// Divides by a count or a sum of squares. `None` if that is not positive, which means that there
/// are too few rows, or that a variable is constant.
fn quotient(dividend: f64, divisor: f64) -> Option<f64> {
    if divisor <= 0.0 { None } else { Some(dividend / divisor) }
}
