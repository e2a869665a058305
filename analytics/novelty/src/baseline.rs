//! The baseline of a distance.

use serde::{Deserialize, Serialize};

/// Distances needed before any is scored.
const WARM_UP: usize = 50;

/// During warm-up, a distance this many times larger than most is ignored.
const WARM_UP_OUTLIER_FACTOR: f64 = 10.0;

/// A distance this many deviations away is an outlier, unless this many follow each other.
const OUTLIER_DEVIATIONS: f64 = 200.0;
const MAX_OUTLIER_RUN: u32 = 30;

/// An exponentially weighted mean and deviation.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Baseline {
    /// The distances of the warm-up.
    first: Vec<f64>,
    known: u32,
    mean: f64,
    variance: f64,
    /// Consecutive outliers.
    outliers: u32,
}

impl Baseline {
    /// Scores a distance: 0 if it is normal, and logarithmic beyond that.
    pub fn score(&self, distance: f64, floor: f64) -> f64 {
        if self.known == 0 {
            return 0.0;
        }
        let more = (distance - self.mean).max(0.0);
        (more / (self.variance.sqrt() + 1e-3 * self.mean + floor)).ln_1p()
    }

    /// Learns a distance. `memory` is the number of distances to average over.
    pub fn learn(&mut self, distance: f64, memory: u32) {
        if self.known == 0 {
            self.first.push(distance);
            if self.first.len() == WARM_UP {
                self.begin(memory);
            }
            return;
        }
        let most = self.mean + OUTLIER_DEVIATIONS * self.variance.sqrt();
        if self.variance > 0.0 && distance > most {
            // One outlier must not desensitise the detector. A lasting change becomes the baseline.
            self.outliers += 1;
            if self.outliers < MAX_OUTLIER_RUN {
                return;
            }
        } else {
            self.outliers = 0;
        }
        let distance = if self.variance > 0.0 { distance.min(most) } else { distance };
        self.add(distance, memory);
    }

    fn begin(&mut self, memory: u32) {
        let mut sorted = self.first.clone();
        sorted.sort_by(f64::total_cmp);
        let most = WARM_UP_OUTLIER_FACTOR * sorted[WARM_UP / 2];
        for distance in std::mem::take(&mut self.first) {
            self.add(if most > 0.0 { distance.min(most) } else { distance }, memory);
        }
    }

    fn add(&mut self, distance: f64, memory: u32) {
        self.known = self.known.saturating_add(1);
        let weight = 1.0 / f64::from(self.known.min(memory));
        let error = distance - self.mean;
        self.mean += weight * error;
        self.variance = (1.0 - weight) * (self.variance + weight * error * error);
    }
}
