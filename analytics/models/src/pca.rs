//! Principal components of whole windows: the linear baseline beside the autoencoder.
//!
//! ```
//! use tidewire_models::Subspace;
//!
//! // Windows of two values that always agree: one component rebuilds them.
//! let windows: Vec<f64> = (0..40).flat_map(|i| [i as f64, i as f64]).collect();
//! let subspace = Subspace::fit(2, &windows, 0.95, 1, 7);
//! assert!(subspace.residual(&[5.0, 5.0]).iter().all(|r| r.abs() < 1e-6));
//! assert!(subspace.residual(&[5.0, -5.0]).iter().any(|r| r.abs() > 1.0));
//! ```

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

/// A mean and orthonormal directions in the space of windows.
#[derive(Clone, Debug, PartialEq)]
pub struct Subspace {
    mean: Vec<f64>,
    /// The directions, one after another. Each is as long as the mean.
    components: Vec<f64>,
}

/// Rounds of subspace iteration: enough for the leading directions of smooth spectra.
const ROUNDS: usize = 12;

/// A direction with less than this share of the variance is only rounding noise.
const MIN_VARIANCE_SHARE: f64 = 1e-12;

/// A shorter direction cannot be normalised, and becomes zero.
const MIN_LENGTH: f64 = 1e-300;

impl Subspace {
    /// Fits to windows of `size` values each, keeping as few components (at most `max_rank`) as
    /// explain this share of the variance. Orthogonal iteration on the data itself (Golub and Van
    /// Loan, *Matrix Computations*, 8.2.4), started from seeded noise.
    pub fn fit(size: usize, windows: &[f64], share: f64, max_rank: usize, seed: u64) -> Self {
        let count = (windows.len() / size).max(1);
        let mut mean = vec![0.0; size];
        for window in windows.chunks_exact(size) {
            for (mean, value) in mean.iter_mut().zip(window) {
                *mean += value / count as f64;
            }
        }
        let centred: Vec<f64> = windows
            .chunks_exact(size)
            .flat_map(|window| window.iter().zip(&mean).map(|(value, mean)| value - mean))
            .collect();

        let rank = max_rank.min(size).min(count).max(1);
        let (mut basis, eigenvalues) = leading_directions(&centred, size, rank, seed);
        let total = dot(&centred, &centred);
        basis.truncate(needed_components(&eigenvalues, total, share) * size);

        // A file holds f32. Rounding to that now makes a model score the same after it is loaded.
        for value in mean.iter_mut().chain(&mut basis) {
            *value = f64::from(*value as f32);
        }
        Self { mean, components: basis }
    }

    /// Restores a subspace from what [`weights`](Self::weights) gave; `None` when the lengths do
    /// not fit.
    pub fn from_weights(size: usize, weights: &[f32]) -> Option<Self> {
        if size == 0 || weights.len() < size || !weights.len().is_multiple_of(size) {
            return None;
        }
        let widen =
            |weights: &[f32]| weights.iter().map(|value| f64::from(*value)).collect::<Vec<_>>();
        Some(Self { mean: widen(&weights[..size]), components: widen(&weights[size..]) })
    }

    /// The mean, then the components one after the other.
    pub fn weights(&self) -> Vec<f32> {
        self.mean.iter().chain(&self.components).map(|value| *value as f32).collect()
    }

    /// The number of components.
    pub fn rank(&self) -> usize {
        self.components.len() / self.mean.len().max(1)
    }

    /// The reconstruction residual of a window.
    pub fn residual(&self, window: &[f64]) -> Vec<f64> {
        let mut rest: Vec<f64> =
            window.iter().zip(&self.mean).map(|(value, mean)| value - mean).collect();
        for direction in self.components.chunks_exact(self.mean.len()) {
            remove_component(&mut rest, direction);
        }
        rest
    }
}

/// The `rank` directions in which centred windows vary most, and the eigenvalue of each.
fn leading_directions(
    centred: &[f64],
    size: usize,
    rank: usize,
    seed: u64,
) -> (Vec<f64>, Vec<f64>) {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut basis: Vec<f64> = (0..rank * size).map(|_| rng.random_range(-1.0..1.0)).collect();
    let mut lengths = vec![0.0; rank];
    orthonormalise(&mut basis, size, &mut lengths);

    for _ in 0..ROUNDS {
        basis = multiply_by_scatter(&basis, centred, size);
        orthonormalise(&mut basis, size, &mut lengths);
    }
    // After convergence a direction's length before normalising is its eigenvalue.
    (basis, lengths)
}

/// Multiplies each direction by the windows' scatter matrix, without forming that matrix.
fn multiply_by_scatter(basis: &[f64], centred: &[f64], size: usize) -> Vec<f64> {
    let mut products = vec![0.0; basis.len()];
    for window in centred.chunks_exact(size) {
        for (direction, product) in basis.chunks_exact(size).zip(products.chunks_exact_mut(size)) {
            let along = dot(direction, window);
            for (sum, value) in product.iter_mut().zip(window) {
                *sum += along * value;
            }
        }
    }
    products
}

/// How many of the first eigenvalues it takes to explain `share` of the `total` sum of squares.
fn needed_components(eigenvalues: &[f64], total: f64, share: f64) -> usize {
    let mut kept = 0;
    let mut explained = 0.0;
    while kept < eigenvalues.len()
        && explained < share * total
        && eigenvalues[kept] > MIN_VARIANCE_SHARE * total
    {
        explained += eigenvalues[kept];
        kept += 1;
    }
    kept
}

/// Subtracts from a vector its projection on a direction of length 1.
#[inline]
fn remove_component(vector: &mut [f64], direction: &[f64]) {
    let along = dot(direction, vector);
    for (value, coordinate) in vector.iter_mut().zip(direction) {
        *value -= along * coordinate;
    }
}

fn dot(a: &[f64], b: &[f64]) -> f64 {
    a.iter().zip(b).map(|(a, b)| a * b).sum()
}

/// Modified Gram-Schmidt; `lengths` takes each direction's length before it is normalised.
fn orthonormalise(basis: &mut [f64], size: usize, lengths: &mut [f64]) {
    for (index, slot) in lengths.iter_mut().enumerate() {
        let (done, rest) = basis.split_at_mut(index * size);
        let current = &mut rest[..size];
        for earlier in done.chunks_exact(size) {
            remove_component(current, earlier);
        }

        let length = dot(current, current).sqrt();
        *slot = length;
        for value in current.iter_mut() {
            *value = if length > MIN_LENGTH { *value / length } else { 0.0 };
        }
    }
}
