//! Sums up the rows between two ticks as one *step* of an arm: their means.
//!
//! The mean acceleration is the change of the velocity over the step. An effort is linear in that
//! and in the friction, so one model fits the steps of any rate of rows.

use std::f64::consts::TAU;

use serde::{Deserialize, Serialize};

use super::layout::Layout;
use crate::cadence::Cadence;
use crate::channel::MAX_MAGNITUDE;
use crate::direction::nearest_equal;

/// Dry friction changes its sign within some speed of standstill. These are tried, in rad/s.
pub const STANDSTILL_SPEEDS: [f64; 3] = [0.005, 0.02, 0.1];
/// The one of those that tells whether a joint moves.
pub const MOVING: usize = 1;

/// Rows that are farther apart show no acceleration, and each is a step of its own.
pub const MAX_INTERVAL_NS: i64 = 250_000_000;

/// Angles beyond a full turn in radians are degrees, unless they go on growing like a wheel's.
const DEGREES: std::ops::RangeInclusive<f64> = 7.0..=720.0;

/// One joint in a row or a step. Angles are in radians.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct JointState {
    pub position: f64,
    pub velocity: f64,
    pub acceleration: f64,
    /// The direction of dry friction for each of [`STANDSTILL_SPEEDS`], from -1 to 1.
    pub directions: [f64; STANDSTILL_SPEEDS.len()],
    pub effort: f64,
    /// How far the position has changed per second.
    pub travel: f64,
}

impl JointState {
    fn add(&mut self, other: &Self, weight: f64) {
        self.position += weight * other.position;
        self.velocity += weight * other.velocity;
        self.acceleration += weight * other.acceleration;
        self.effort += weight * other.effort;
        self.travel += weight * other.travel;
        for (direction, other) in self.directions.iter_mut().zip(other.directions) {
            *direction += weight * other;
        }
    }

    /// From 0 at rest to 1 in motion.
    pub fn motion(&self) -> f64 {
        self.directions[MOVING].abs()
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Step {
    /// The middle of the step.
    pub time: i64,
    pub joints: Vec<JointState>,
}

impl Step {
    pub fn is_moving(&self) -> bool {
        self.joints.iter().any(|joint| joint.motion() > 0.9)
    }

    /// Whether the drives are off, and the brakes hold the arm.
    pub fn is_unpowered(&self) -> bool {
        self.joints.iter().all(|joint| joint.effort == 0.0)
    }
}

/// The factor that turns angles into radians, given the largest that each joint has had.
pub fn angle_unit(extents: &[f64]) -> f64 {
    let in_degrees = extents.iter().filter(|extent| DEGREES.contains(extent)).count();
    if 2 * in_degrees >= extents.len() { 1f64.to_radians() } else { 1.0 }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StepReader {
    pub angle_unit: f64,
    cadence: Cadence,
    /// The last values. They hold while a row lacks them.
    held: Vec<JointState>,
    /// Whether each of those has had a value. Until then it is 0.
    is_known: Vec<bool>,
    /// The time of the last row, unless a gap follows it.
    last_time: Option<i64>,
    /// The integrals over the step so far, and its length in seconds.
    sums: Vec<JointState>,
    seconds: f64,
}

impl StepReader {
    pub fn new(joints: usize, angle_unit: f64) -> Self {
        Self {
            angle_unit,
            cadence: Cadence::default(),
            held: vec![JointState::default(); joints],
            is_known: vec![false; 3 * joints],
            last_time: None,
            sums: vec![JointState::default(); joints],
            seconds: 0.0,
        }
    }

    /// The usual time between two rows in ns, once that is known.
    fn interval(&self) -> Option<f64> {
        self.cadence.rate().map(|rate| 1e9 / rate)
    }

    /// Records that the next row does not follow the last one.
    pub fn splice(&mut self) {
        self.last_time = None;
        self.sums.fill(JointState::default());
        self.seconds = 0.0;
    }

    /// Takes a row, and returns the step that it completes.
    pub fn push(&mut self, layout: &Layout, time: i64, is_tick: bool, row: &[f64]) -> Option<Step> {
        let is_gap = self.cadence.push(time).is_gap;
        let before = self.held.clone();
        let has_new_field = self.hold(layout, row);
        if is_gap || has_new_field {
            self.splice();
        }

        let interval = time.saturating_sub(self.last_time.replace(time)?).max(0);
        if interval > MAX_INTERVAL_NS {
            self.splice();
            self.last_time = Some(time);
            let is_slow = self.interval().is_some_and(|usual| usual > MAX_INTERVAL_NS as f64 / 2.0);
            return is_slow.then(|| Step { time, joints: self.held.clone() });
        }

        let seconds = interval as f64 / 1e9;
        self.seconds += seconds;
        for ((sum, before), now) in self.sums.iter_mut().zip(&before).zip(&self.held) {
            sum.add(before, seconds / 2.0);
            sum.add(now, seconds / 2.0);
            sum.acceleration += now.velocity - before.velocity;
            // A joint that turns without end may wrap its angle.
            sum.travel += nearest_equal(now.position, before.position, TAU) - before.position;
        }
        (is_tick && self.seconds > 0.0).then(|| self.take_step(time))
    }

    /// Takes the values of a row, and returns whether one is the first of its field.
    fn hold(&mut self, layout: &Layout, row: &[f64]) -> bool {
        let value_of = |field: usize| row.get(field).filter(|value| value.abs() <= MAX_MAGNITUDE);
        for (held, fields) in self.held.iter_mut().zip(&layout.joints) {
            if let Some(position) = fields.position.and_then(value_of) {
                held.position = self.angle_unit * position;
            }
            if let Some(velocity) = value_of(fields.velocity) {
                held.velocity = self.angle_unit * velocity;
                held.directions = STANDSTILL_SPEEDS.map(|speed| (held.velocity / speed).tanh());
            }
            if let Some(effort) = value_of(fields.effort) {
                held.effort = *effort;
            }
        }

        let mut has_new_field = false;
        for (is_known, field) in self.is_known.iter_mut().zip(layout.moving_fields()) {
            if !*is_known && value_of(field).is_some() {
                *is_known = true;
                has_new_field = true;
            }
        }
        has_new_field
    }

    fn take_step(&mut self, time: i64) -> Step {
        let seconds = std::mem::take(&mut self.seconds);
        let mut joints = vec![JointState::default(); self.sums.len()];
        for (mean, sum) in joints.iter_mut().zip(&mut self.sums) {
            mean.add(&std::mem::take(sum), seconds.recip());
        }
        Step { time: time.saturating_sub((seconds * 1e9 / 2.0) as i64), joints }
    }
}
