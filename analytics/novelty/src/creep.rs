//! Recognises a field that creeps, as a temperature does: slowly, all the time, and to levels that
//! it never had.
//!
//! Such a field is judged by how fast it moves. A field that has been steady gets no such
//! allowance, so its drift is still found.
//!
//! The input is the field's mean over each block of a few rows. The *trail* is a level that follows
//! these means with a delay. For a field that creeps, the trail counts as a known level. An
//! *excursion* is a stretch of rows in which the detector is in alarm.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::quantile::StreamQuantile;

/// Creep is hidden in the noise of a few rows, and shows over this many means.
const LONG_LAG: usize = 30;
/// Noise changes as much over a long time as over a short one. A field that creeps changes this
/// many times more.
const MIN_GROWTH: f64 = 3.4;
/// A field that moves by more than this many times its noise from one mean to the next follows its
/// process, and does not creep.
const MAX_PACE: f64 = 2.5;
/// A mean that is this many usual changes away from the trail has got there by a jump.
const JUMP_CHANGES: f64 = 4.0;
/// The share of the way to a mean that the trail goes. It is small enough for a step to be scored
/// before it is absorbed.
const TRAIL_WEIGHT: f64 = 0.3;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Creep {
    /// The last means, newest first. They do not overlap.
    means: VecDeque<f64>,
    /// The median change over [`LONG_LAG`] means, and the median noise of a mean.
    long_changes: StreamQuantile,
    noise: StreamQuantile,
    /// The trail stays behind during an excursion that began with a jump. It is NaN at first.
    trail: f64,
    creeps: bool,
    /// The last mean was too far from the trail to have crept there.
    has_jumped: bool,
}

impl Creep {
    pub fn new() -> Self {
        Self {
            means: VecDeque::new(),
            long_changes: StreamQuantile::new(0.5),
            noise: StreamQuantile::new(0.5),
            trail: f64::NAN,
            creeps: false,
            has_jumped: false,
        }
    }

    /// Takes the next mean with its noise. `usual_change` is how far the field usually moves over a
    /// few means.
    pub fn push(&mut self, mean: f64, noise: f64, usual_change: f64, is_excursion: bool) {
        if mean.is_nan() {
            return;
        }

        let previous = self.means.front().copied().unwrap_or(mean);
        self.means.truncate(LONG_LAG);
        self.means.push_front(mean);
        self.noise.push(noise);
        if let Some(old) = self.means.get(LONG_LAG) {
            self.long_changes.push((mean - old).abs());
        }

        // A fault must not excuse itself while it lasts.
        if !is_excursion {
            let slowest = MIN_GROWTH * usual_change;
            let fastest = MAX_PACE * self.noise.quantile() * LONG_LAG as f64;
            self.creeps =
                slowest > 0.0 && (slowest..fastest).contains(&self.long_changes.quantile());
        }

        self.has_jumped = (mean - self.trail).abs() > JUMP_CHANGES * usual_change;
        if self.trail.is_nan() {
            self.trail = mean;
        } else if !(self.has_jumped && is_excursion) {
            self.trail += TRAIL_WEIGHT * (previous - self.trail);
        }
    }

    /// The level that the field has crept to, which counts as known. `None` for a field that does
    /// not creep.
    pub fn level(&self) -> Option<f64> {
        self.creeps.then_some(self.trail)
    }

    /// Whether the field creeps, and has reached its present level that way.
    pub fn explains_level(&self) -> bool {
        self.creeps && !self.has_jumped
    }
}
