//! The arithmetic of the covariance view: running moments, and the Mahalanobis distance from them.
//!
//! It works on *pairs*. A pair is a row followed by the row before it, so with n fields, field i is
//! at the indexes i and n + i.

use serde::{Deserialize, Serialize};

/// A relation takes at least two fields.
pub const MIN_FIELDS: usize = 2;

/// Pairs that the moments average over.
const MEMORY: f64 = 20_000.0;

/// A field takes part if it changes in this share of the rows. Flags and sparse columns do not.
const MIN_CHANGE_SHARE: f64 = 0.1;

/// This is added to the diagonal of the correlation matrix, so that it always has an inverse.
const RIDGE: f64 = 1e-4;

/// Values are clipped to this many standard deviations.
const MAX_DEVIATIONS: f64 = 1e6;

/// The running means and covariances of pairs. All vectors are empty until the first pair.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Moments {
    count: f64,
    pub means: Vec<f64>,
    /// The lower triangle of the matrix, line by line.
    covariances: Vec<Vec<f64>>,
    /// For each field, the share of rows in which it changed.
    change_shares: Vec<f64>,
}

impl Moments {
    /// The number of pairs so far, up to [`MEMORY`].
    pub fn count(&self) -> usize {
        self.count as usize
    }

    /// The mean of each field.
    pub fn field_means(&self) -> &[f64] {
        &self.means[..self.change_shares.len()]
    }

    pub fn add(&mut self, pair: &[f64]) {
        let (row, previous_row) = pair.split_at(pair.len() / 2);
        if self.count == 0.0 {
            self.means = vec![0.0; pair.len()];
            self.covariances = (1..=pair.len()).map(|length| vec![0.0; length]).collect();
            self.change_shares = vec![0.0; row.len()];
        }
        self.count = (self.count + 1.0).min(MEMORY);
        let weight = self.count.recip();

        let errors: Vec<f64> =
            pair.iter().zip(&self.means).map(|(value, mean)| value - mean).collect();
        for ((line, mean), error) in self.covariances.iter_mut().zip(&mut self.means).zip(&errors) {
            *mean += weight * error;
            for (covariance, other) in line.iter_mut().zip(&errors) {
                *covariance = (1.0 - weight) * (*covariance + weight * error * other);
            }
        }

        for ((share, value), previous) in self.change_shares.iter_mut().zip(row).zip(previous_row) {
            *share += weight * (f64::from(value != previous) - *share);
        }
    }

    /// Prepares the distance from these moments. Returns `None` if too few fields vary.
    pub fn fit(&self) -> Option<Mahalanobis> {
        let used: Vec<usize> = (0..self.means.len()).filter(|index| self.varies(*index)).collect();
        if used.len() < 2 * MIN_FIELDS {
            return None;
        }
        let scales: Vec<f64> =
            used.iter().map(|index| self.variance(*index).sqrt().recip()).collect();
        let precision = invert(self.correlations(&used, &scales));

        // New pairs lie farther out than the learned ones, the more so the fewer were learned.
        let dimensions = used.len() as f64;
        let factor = (self.count - dimensions) / self.count / dimensions;
        Some(Mahalanobis { means: self.means.clone(), used, scales, precision, factor })
    }

    fn variance(&self, index: usize) -> f64 {
        self.covariances[index][index]
    }

    fn varies(&self, index: usize) -> bool {
        let field = index % self.change_shares.len();
        self.change_shares[field] >= MIN_CHANGE_SHARE && self.variance(index).is_normal()
    }

    /// The correlation matrix of the `used` indexes, with the ridge.
    fn correlations(&self, used: &[usize], scales: &[f64]) -> Vec<Vec<f64>> {
        let mut matrix = Vec::with_capacity(used.len());
        for (&one, scale) in used.iter().zip(scales) {
            let line = used.iter().zip(scales).map(|(&other, other_scale)| {
                let ridge = if one == other { RIDGE } else { 0.0 };
                self.covariances[one.max(other)][one.min(other)] * scale * other_scale + ridge
            });
            matrix.push(line.collect());
        }
        matrix
    }
}

/// Inverts a positive definite matrix by Gauss-Jordan elimination.
pub fn invert(mut matrix: Vec<Vec<f64>>) -> Vec<Vec<f64>> {
    // This works in place: each column that is eliminated makes room for a column of the inverse.
    for column in 0..matrix.len() {
        // Taking the pivot line out leaves an empty one, which the elimination skips.
        let mut pivot_line = std::mem::take(&mut matrix[column]);
        let scale = pivot_line[column].recip();
        pivot_line[column] = 1.0;
        for entry in &mut pivot_line {
            *entry *= scale;
        }

        for line in matrix.iter_mut().filter(|line| !line.is_empty()) {
            let factor = line[column];
            line[column] = 0.0;
            for (entry, pivot_entry) in line.iter_mut().zip(&pivot_line) {
                *entry -= factor * pivot_entry;
            }
        }
        matrix[column] = pivot_line;
    }
    matrix
}

/// Measures how far a pair is from the learned ones, given how the fields vary together.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Mahalanobis {
    means: Vec<f64>,
    /// The indexes in a pair that take part, and the reciprocals of their standard deviations.
    used: Vec<usize>,
    scales: Vec<f64>,
    /// The inverse of their correlation matrix.
    precision: Vec<Vec<f64>>,
    /// Makes the usual squared distance about 1.
    factor: f64,
}

impl Mahalanobis {
    pub fn dimensions(&self) -> usize {
        self.used.len()
    }

    /// The squared distance of a pair. Adds to each field's entry in `contributions` what the
    /// distance would lose without that field (its reconstruction-based contribution).
    pub fn squared_distance(&self, pair: &[f64], contributions: &mut [f64]) -> f64 {
        let standardised = self.standardise(pair);
        let mut gradient = vec![0.0; standardised.len()];
        for (line, value) in self.precision.iter().zip(&standardised) {
            for (slope, entry) in gradient.iter_mut().zip(line) {
                *slope += entry * value;
            }
        }

        for (dimension, slope) in gradient.iter().enumerate() {
            let field = self.used[dimension] % contributions.len();
            contributions[field] += slope * slope / self.precision[dimension][dimension];
        }

        let products = gradient.iter().zip(&standardised).map(|(slope, value)| slope * value);
        self.factor * products.sum::<f64>()
    }

    /// The used values of a pair, in standard deviations from their means.
    fn standardise(&self, pair: &[f64]) -> Vec<f64> {
        self.used
            .iter()
            .zip(&self.scales)
            .map(|(&index, scale)| (pair[index] - self.means[index]) * scale)
            .map(|deviations| deviations.clamp(-MAX_DEVIATIONS, MAX_DEVIATIONS))
            .collect()
    }
}
