//! Recognises fields that are directions, and those that point the same way as another.
//!
//! A *turn* is the full circle in a field's unit: 360 or 2π. When a direction passes north, it
//! *wraps*: its value jumps by nearly a turn. That would break all its relations to other fields,
//! so the model has to know which fields are directions.

use std::f64::consts::TAU;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use tidewire_novelty::nearest_equal;

use super::Fleet;
use super::examples::MIN_ROWS;
use crate::numeric::quantile;

/// A step of at least this share of a turn counts as a wrap.
const WRAP_SHARE: f64 = 0.9;
/// A direction must have wrapped this often.
const MIN_WRAPS: usize = 2;
/// Sensors round a direction, so its range may exceed a turn a little.
const MAX_TURNS: f64 = 1.01;
/// Steps of these shares of a turn are typical of noise, and rare for a direction.
const HALF_TURN: Range<f64> = 0.35..0.65;
/// A direction is aligned with another if three in four of its values keep their angle to it within
/// this share of a turn.
const MAX_MISALIGNMENT: f64 = 0.04;
const ALIGNED_SHARE: f64 = 0.75;

/// The direction that another one follows, as a nacelle follows the wind.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Alignment {
    pub field: usize,
    /// The usual angle between the two.
    pub angle: f64,
}

impl Alignment {
    /// `None` unless the field `follower` keeps an angle to `field` in all machines.
    pub fn find(fleet: &Fleet, follower: usize, field: usize, turn: f64) -> Option<Self> {
        let angles = fleet.values().flatten().map(|(_, row)| row[follower] - row[field]);
        let angles: Vec<f64> = angles.filter(|angle| angle.is_finite()).collect();
        let usual = mean_direction(&angles, turn);

        let errors = angles.iter().map(|angle| nearest_equal(angle - usual, 0.0, turn).abs());
        let error = quantile(&Vec::from_iter(errors), ALIGNED_SHARE);
        let is_aligned = angles.len() >= MIN_ROWS && error <= MAX_MISALIGNMENT * turn;
        is_aligned.then_some(Self { field, angle: usual })
    }
}

/// The circular mean, for which 359° and 1° average to 0°.
fn mean_direction(directions: &[f64], turn: f64) -> f64 {
    let radians = directions.iter().map(|direction| direction / turn * TAU);
    let sines: f64 = radians.clone().map(f64::sin).sum();
    let cosines: f64 = radians.map(f64::cos).sum();
    sines.atan2(cosines) / TAU * turn
}

/// Whether the values are directions, of which `turn` is the full circle.
pub fn are_directions(values: &[f64], turn: f64) -> bool {
    let lowest = quantile(values, 0.0);
    let turns: Vec<f64> = values.iter().map(|value| (value - lowest) / turn).collect();
    let steps: Vec<f64> = turns.windows(2).map(|pair| (pair[1] - pair[0]).abs()).collect();
    let wraps: Vec<f64> = steps.iter().copied().filter(|step| *step >= WRAP_SHARE).collect();
    if wraps.len() < MIN_WRAPS || turns.iter().any(|turns| *turns >= MAX_TURNS) {
        return false;
    }

    // Noise jumps as far now and then, but far more often by half of its range.
    let is_smooth = count_within(&steps, HALF_TURN) < wraps.len();

    // A valve that opens and closes also jumps as far, but rests in between. A direction takes
    // steps like those over north everywhere.
    let step_over_north = (1.0 - quantile(&wraps, 0.5)).abs();
    let keeps_turning = count_within(&steps, step_over_north..HALF_TURN.start) > wraps.len();
    is_smooth && keeps_turning
}

fn count_within(values: &[f64], range: Range<f64>) -> usize {
    values.iter().filter(|value| range.contains(value)).count()
}
