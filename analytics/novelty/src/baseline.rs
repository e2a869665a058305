//! Turns a distance into a score, by comparing it with the usual distances.
//!
//! The distance from new values to their nearest earlier neighbours has no scale of its own: it is
//! large in a noisy signal and small in a clean one. A [`Baseline`] learns that scale.

use serde::{Deserialize, Serialize};

/// Distances needed before any is scored.
const WARM_UP: usize = 50;

/// The distances of the warm-up are capped at this multiple of their median.
const WARM_UP_OUTLIER_FACTOR: f64 = 10.0;

/// A distance this many deviations above the mean is an outlier, which is not learned.
const OUTLIER_DEVIATIONS: f64 = 200.0;
/// This many outliers in a row are a lasting change, which is learned after all.
const MAX_OUTLIER_RUN: u32 = 30;

/// This share of the mean is added to the deviation, which is zero if all distances were equal.
const RELATIVE_FLOOR: f64 = 1e-3;

/// An exponentially weighted mean and deviation.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Baseline {
    /// The first distances, which are collected before any is learned.
    warm_up: Vec<f64>,
    /// The number of learned distances. It is 0 during the warm-up.
    count: u32,
    mean: f64,
    variance: f64,
    outlier_run: u32,
}

impl Baseline {
    /// Scores a distance: 0 up to the mean, and logarithmic beyond it. `floor` is added to the
    /// deviation, so differences far below it score next to nothing.
    pub fn score(&self, distance: f64, floor: f64) -> f64 {
        if self.count == 0 {
            return 0.0;
        }
        let excess = (distance - self.mean).max(0.0);
        (excess / (self.variance.sqrt() + RELATIVE_FLOOR * self.mean + floor)).ln_1p()
    }

    /// Learns a distance. `memory` is the number of distances to average over.
    pub fn learn(&mut self, distance: f64, memory: u32) {
        if self.count == 0 {
            self.warm_up.push(distance);
            if self.warm_up.len() == WARM_UP {
                self.end_warm_up(memory);
            }
            return;
        }

        let cap = self.mean + OUTLIER_DEVIATIONS * self.variance.sqrt();
        if self.variance > 0.0 && distance > cap {
            // One outlier must not desensitise the detector. A lasting change becomes the baseline.
            self.outlier_run += 1;
            if self.outlier_run < MAX_OUTLIER_RUN {
                return;
            }
        } else {
            self.outlier_run = 0;
        }

        let distance = if self.variance > 0.0 { distance.min(cap) } else { distance };
        self.add(distance, memory);
    }

    fn end_warm_up(&mut self, memory: u32) {
        let mut sorted = self.warm_up.clone();
        sorted.sort_by(f64::total_cmp);
        let cap = WARM_UP_OUTLIER_FACTOR * sorted[WARM_UP / 2];
        for distance in std::mem::take(&mut self.warm_up) {
            self.add(if cap > 0.0 { distance.min(cap) } else { distance }, memory);
        }
    }

    fn add(&mut self, distance: f64, memory: u32) {
        self.count = self.count.saturating_add(1);
        let weight = 1.0 / f64::from(self.count.min(memory));
        let error = distance - self.mean;
        self.mean += weight * error;
        self.variance = (1.0 - weight) * (self.variance + weight * error * error);
    }
}
