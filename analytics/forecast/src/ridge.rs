//! Autoregression with a ridge penalty: the next values as weighted sums of the last ones.

/// The L2 penalty, relative to the mean square of the inputs.
const PENALTY: f64 = 1e-2;

/// The weights say nothing about inputs that are this many times farther apart than all that they were fitted to.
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
        let sums = NormalEquations::of(values, inputs, steps).filter(|sums| sums.rows >= inputs)?;
        let trace: f64 = (0..inputs).map(|at| sums.square[at * inputs + at]).sum();
        sums.solve(inputs, PENALTY * trace / inputs as f64)
    }

    /// Fits to several series on a common scale. `penalty` is the L2 penalty per window.
    pub fn learn_all(series: &[&[f64]], inputs: usize, steps: usize, penalty: f64) -> Option<Self> {
        let all = series.iter().filter_map(|values| NormalEquations::of(values, inputs, steps));
        let sums = all.reduce(|mut all, own| {
            all.square.iter_mut().zip(&own.square).for_each(|(all, own)| *all += own);
            all.next.iter_mut().zip(&own.next).for_each(|(all, own)| *all += own);
            let input_range = all.input_range.max(own.input_range);
            NormalEquations { rows: all.rows + own.rows, input_range, ..all }
        })?;
        let penalty = penalty * sums.rows as f64;
        sums.solve(inputs, penalty)
    }

    /// The weights: one row per step, one column per lag.
    pub fn weights(&self) -> &[f64] {
        &self.weights
    }

    /// Predicts the values that follow `values`, from its last ones.
    pub fn next(&self, values: &[f64]) -> Option<Vec<f64>> {
        let (known, last) = self.known(values)?;
        Some(self.weights.chunks(self.inputs).map(|own| last + product(own, &known)).collect())
    }

    /// Predicts only the last step of the horizon.
    pub fn farthest(&self, values: &[f64]) -> Option<f64> {
        let (known, last) = self.known(values)?;
        self.weights.chunks(self.inputs).next_back().map(|own| last + product(own, &known))
    }

    /// Predicts the values at these horizons, from 1. `None` if the last values move far more than any in the fit.
    pub(crate) fn at(&self, values: &[f64], horizons: &[usize]) -> Option<Vec<f64>> {
        let (known, last) = self.known(values)?;
        if range(&known) > MAX_EXTRAPOLATION * self.input_range {
            return None;
        }
        let weights = |horizon: usize| self.weights.chunks(self.inputs).nth(horizon - 1);
        horizons.iter().map(|horizon| Some(last + product(weights(*horizon)?, &known))).collect()
    }

    pub(crate) fn inputs(&self) -> usize {
        self.inputs
    }

    fn known(&self, values: &[f64]) -> Option<(Vec<f64>, f64)> {
        let values = &values[values.len().checked_sub(self.inputs)?..];
        let last = *values.last()?;
        Some((values.iter().map(|value| value - last).collect(), last))
    }
}

struct NormalEquations {
    rows: usize,
    /// The inputs' Gram matrix.
    square: Vec<f64>,
    /// The products of each target with each input.
    next: Vec<f64>,
    input_range: f64,
}

impl NormalEquations {
    fn of(values: &[f64], inputs: usize, steps: usize) -> Option<Self> {
        let rows = values.len().checked_sub(inputs + steps)? + 1;
        let values: Vec<f64> = values.iter().map(|value| value - values[0]).collect();
        // The products of column `one` with all later columns. Each follows from that of the two
        // columns before, so only those of the first column need a pass over the values.
        let width = inputs + steps;
        let first = (0..width).map(|other| product(&values[..rows], &values[other..other + rows]));
        let mut products: Vec<f64> = first.collect();
        for one in 1..inputs {
            products.resize((one + 1) * width, 0.0);
            for other in one..width {
                products[one * width + other] = products[(one - 1) * width + other - 1]
                    - values[one - 1] * values[other - 1]
                    + values[one - 1 + rows] * values[other - 1 + rows];
            }
        }
        // The regression is on the differences from the last known value.
        let raw = |one: usize, other: usize| products[one.min(other) * width + one.max(other)];
        let last = inputs.checked_sub(1)?;
        let with_inputs = |other: usize| {
            (0..inputs).map(move |one| {
                (raw(one, other) - raw(one, last)) - (raw(last, other) - raw(last, last))
            })
        };
        let square = (0..inputs).flat_map(with_inputs).collect();
        let next = (inputs..width).flat_map(with_inputs);
        let input_range = range(&values[..values.len() - steps]);
        Some(Self { rows, square, next: next.collect(), input_range })
    }

    fn solve(mut self, inputs: usize, penalty: f64) -> Option<Ridge> {
        if penalty.is_nan() || penalty <= 0.0 {
            return None;
        }
        for at in 0..inputs {
            self.square[at * inputs + at] += penalty;
        }
        factor(&mut self.square, inputs)?;
        for sums in self.next.chunks_mut(inputs) {
            solve(&self.square, sums);
        }
        Some(Ridge { inputs, weights: self.next, input_range: self.input_range })
    }
}

fn range(values: &[f64]) -> f64 {
    let highest = values.iter().copied().fold(f64::MIN, f64::max);
    let lowest = values.iter().copied().fold(f64::MAX, f64::min);
    highest - lowest
}

pub(crate) fn product(one: &[f64], other: &[f64]) -> f64 {
    let (ones, rest) = one.as_chunks::<8>();
    let (others, end) = other.as_chunks::<8>();
    let mut sums = [0.0; 8];
    for (one, other) in ones.iter().zip(others) {
        for ((sum, one), other) in sums.iter_mut().zip(one).zip(other) {
            *sum += one * other;
        }
    }
    sums.iter().sum::<f64>() + rest.iter().zip(end).map(|(one, other)| one * other).sum::<f64>()
}

/// Replaces the lower triangle of a matrix with its Cholesky factor.
pub(crate) fn factor(square: &mut [f64], size: usize) -> Option<()> {
    for row in 0..size {
        let (before, own) = square.split_at_mut(row * size);
        for column in 0..row {
            let other = &before[column * size..];
            own[column] = (own[column] - product(&own[..column], &other[..column])) / other[column];
        }
        let left = own[row] - product(&own[..row], &own[..row]);
        if left.is_nan() || left <= 0.0 {
            return None;
        }
        own[row] = left.sqrt();
    }
    Some(())
}

/// Solves the equations with a Cholesky factor, in place.
pub(crate) fn solve(factor: &[f64], sums: &mut [f64]) {
    let size = sums.len();
    for row in 0..size {
        let known = product(&factor[row * size..row * size + row], &sums[..row]);
        sums[row] = (sums[row] - known) / factor[row * size + row];
    }
    for row in (0..size).rev() {
        let known: f64 =
            (row + 1..size).map(|later| factor[later * size + row] * sums[later]).sum();
        sums[row] = (sums[row] - known) / factor[row * size + row];
    }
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
