//! Autoregression with a ridge penalty: the next values as weighted sums of the last ones.
//!
//! A *window* is a run of `inputs` values and the `steps` *targets* that follow them. All are taken
//! as differences from the last input, so that the weights hold at any level of the series.

use crate::linalg::{cholesky_factor, cholesky_solve, dot};

/// The L2 penalty, relative to the mean square of the inputs.
const PENALTY: f64 = 1e-2;

/// The weights say nothing about inputs that are this many times farther apart than all that they
/// were fitted to.
const MAX_EXTRAPOLATION: f64 = 2.0;

/// Weights for each of the next values.
#[derive(Clone, Debug)]
pub struct Ridge {
    inputs: usize,
    /// One row per step of the horizon.
    weights: Vec<f64>,
    /// The range of the values that were inputs in the fit.
    input_range: f64,
}

impl Ridge {
    /// Fits to all sliding windows of `values`. `None` if they are too few or degenerate.
    pub fn learn(values: &[f64], inputs: usize, steps: usize) -> Option<Self> {
        let equations = NormalEquations::new(values, inputs, steps)?;
        if equations.windows < inputs {
            return None;
        }
        let trace: f64 = (0..inputs).map(|input| equations.gram[input * inputs + input]).sum();
        equations.solve(inputs, PENALTY * trace / inputs as f64)
    }

    /// Fits to several series on a common scale. `penalty` is the L2 penalty per window.
    pub fn learn_all(series: &[&[f64]], inputs: usize, steps: usize, penalty: f64) -> Option<Self> {
        let equations = series
            .iter()
            .filter_map(|values| NormalEquations::new(values, inputs, steps))
            .reduce(NormalEquations::merge)?;
        let penalty = penalty * equations.windows as f64;
        equations.solve(inputs, penalty)
    }

    /// The weights: one row per step, one column per lag.
    pub fn weights(&self) -> &[f64] {
        &self.weights
    }

    /// Predicts the values that follow `values`, from its last ones.
    pub fn next(&self, values: &[f64]) -> Option<Vec<f64>> {
        let (differences, last) = self.last_inputs(values)?;
        Some(self.weights.chunks(self.inputs).map(|row| last + dot(row, &differences)).collect())
    }

    /// Predicts only the last step of the horizon.
    pub fn farthest(&self, values: &[f64]) -> Option<f64> {
        let (differences, last) = self.last_inputs(values)?;
        self.weights.chunks(self.inputs).next_back().map(|row| last + dot(row, &differences))
    }

    /// Predicts the values at these horizons, from 1. `None` if the last values move far more than
    /// any in the fit.
    pub(crate) fn predict(&self, values: &[f64], horizons: &[usize]) -> Option<Vec<f64>> {
        let (differences, last) = self.last_inputs(values)?;
        if range(&differences) > MAX_EXTRAPOLATION * self.input_range {
            return None;
        }

        let forecast = horizons.iter().map(|horizon| {
            let row = self.weights.chunks(self.inputs).nth(horizon - 1)?;
            Some(last + dot(row, &differences))
        });
        forecast.collect()
    }

    pub(crate) fn inputs(&self) -> usize {
        self.inputs
    }

    /// The last `inputs` values as differences from the very last, and that value. `None` if there
    /// are too few.
    fn last_inputs(&self, values: &[f64]) -> Option<(Vec<f64>, f64)> {
        let values = &values[values.len().checked_sub(self.inputs)?..];
        let last = *values.last()?;
        Some((values.iter().map(|value| value - last).collect(), last))
    }
}

/// The sums over all windows that determine the least-squares weights.
struct NormalEquations {
    windows: usize,
    /// The products of each input with each input.
    gram: Vec<f64>,
    /// The products of each target with each input, one row per target.
    target_products: Vec<f64>,
    input_range: f64,
}

impl NormalEquations {
    /// `None` if the values do not fill one window.
    fn new(values: &[f64], inputs: usize, steps: usize) -> Option<Self> {
        let width = inputs + steps;
        let windows = values.len().checked_sub(width)? + 1;
        let last_input = inputs.checked_sub(1)?;

        // An offset cancels out below, but a large one would cost precision.
        let values: Vec<f64> = values.iter().map(|value| value - values[0]).collect();
        let products = ColumnProducts::new(&values, windows, inputs, width);
        Some(Self {
            windows,
            gram: (0..inputs).flat_map(|input| products.with_inputs(input, last_input)).collect(),
            target_products: (inputs..width)
                .flat_map(|target| products.with_inputs(target, last_input))
                .collect(),
            input_range: range(&values[..values.len() - steps]),
        })
    }

    /// Adds the windows of another series.
    fn merge(mut self, other: Self) -> Self {
        for (sum, product) in self.gram.iter_mut().zip(&other.gram) {
            *sum += product;
        }
        for (sum, product) in self.target_products.iter_mut().zip(&other.target_products) {
            *sum += product;
        }
        self.windows += other.windows;
        self.input_range = self.input_range.max(other.input_range);
        self
    }

    fn solve(mut self, inputs: usize, penalty: f64) -> Option<Ridge> {
        if penalty.is_nan() || penalty <= 0.0 {
            return None;
        }
        for input in 0..inputs {
            self.gram[input * inputs + input] += penalty;
        }
        cholesky_factor(&mut self.gram, inputs)?;

        let mut weights = self.target_products;
        for row in weights.chunks_mut(inputs) {
            cholesky_solve(&self.gram, row);
        }
        Some(Ridge { inputs, weights, input_range: self.input_range })
    }
}

/// The dot products between the columns of the table that has one window in each row.
struct ColumnProducts {
    /// The number of columns: the inputs, and then the targets.
    width: usize,
    /// One row of `width` products for each input. Only the upper triangle is filled in.
    products: Vec<f64>,
}

impl ColumnProducts {
    fn new(values: &[f64], windows: usize, inputs: usize, width: usize) -> Self {
        let mut products: Vec<f64> = (0..width)
            .map(|column| dot(&values[..windows], &values[column..column + windows]))
            .collect();

        // A column is the one before it, shifted by a value. Each product thus follows from that of
        // the two columns before, and only the first column needs a pass over the values.
        for input in 1..inputs {
            products.resize((input + 1) * width, 0.0);
            for column in input..width {
                let previous = products[(input - 1) * width + column - 1];
                let leaving = values[input - 1] * values[column - 1];
                let entering = values[input - 1 + windows] * values[column - 1 + windows];
                products[input * width + column] = previous - leaving + entering;
            }
        }
        Self { width, products }
    }

    fn get(&self, a: usize, b: usize) -> f64 {
        self.products[a.min(b) * self.width + a.max(b)]
    }

    /// The products of `column` with each input, both as differences from the input `last`.
    fn with_inputs(&self, column: usize, last: usize) -> impl Iterator<Item = f64> {
        (0..last + 1).map(move |input| {
            (self.get(input, column) - self.get(input, last))
                - (self.get(last, column) - self.get(last, last))
        })
    }
}

fn range(values: &[f64]) -> f64 {
    let highest = values.iter().copied().fold(f64::MIN, f64::max);
    let lowest = values.iter().copied().fold(f64::MAX, f64::min);
    highest - lowest
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wave_goes_on() {
        let wave = |at: usize| 5.0 + (at as f64 / 7.0).sin() * 3.0;
        let values: Vec<f64> = (0..400).map(wave).collect();
        let ridge = Ridge::learn(&values, 16, 5).unwrap();
        for (at, value) in ridge.next(&values).unwrap().into_iter().enumerate() {
            assert!((value - wave(400 + at)).abs() < 0.2, "{at}: {value} {}", wave(400 + at));
        }
        assert!(Ridge::learn(&values[..30], 16, 5).is_none());
        assert!(Ridge::learn(&[1.0; 100], 16, 5).is_none());
        assert!(ridge.next(&values[..15]).is_none());
    }
}
