//! Follows how fast and how hard an arm works, and finds readings that cannot be true of it.
//!
//! A position *slips* if it changes far faster than the joints move, as when an encoder jumps. A
//! *glitch* is a velocity or an effort far beyond all before, such as a logger's 9999.

use serde::{Deserialize, Serialize};

use super::learner::WARM_UP_STEPS;
use super::steps::Step;

/// A position has slipped if its pace, relative to the top speed, is this many times any before.
const SLIP_MARGIN: f64 = 4.0;
/// A glitch is this many times the highest value so far, which counts as at least 1.
const GLITCH_FACTOR: f64 = 10.0;
/// A highest value grows by at most this factor in a step, so that one glitch does not decide it.
const MAX_GROWTH: f64 = 1.5;
const MIN_TOP_SPEED: f64 = 0.02;
/// A joint moves if it has this share of the top speed.
const MOVING_SHARE: f64 = 0.05;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Slip {
    /// The highest velocity and effort that any joint has had.
    top_speed: f64,
    top_effort: f64,
    /// The highest normal pace of a position, in top speeds. It is about 1 if their units agree.
    highest_pace: f64,
    moving_steps: u64,
    is_moving: Vec<bool>,
}

/// What [`Slip`] says of a step.
pub struct Plausibility {
    /// The score of each joint's position, and that of its velocity. The threshold is 1.
    pub scores: Vec<[f64; 2]>,
    /// Such a step would ruin a regression.
    pub has_glitch: bool,
}

impl Slip {
    pub fn new(joints: usize) -> Self {
        Self {
            top_speed: MIN_TOP_SPEED,
            top_effort: 1.0,
            highest_pace: 1.0,
            moving_steps: 0,
            is_moving: vec![false; joints],
        }
    }

    /// Whether a joint moved in the last step, by its velocity.
    pub fn is_moving(&self, joint: usize) -> bool {
        self.is_moving[joint]
    }

    pub fn push(&mut self, step: &Step) -> Plausibility {
        let speeds = step.joints.iter().map(|joint| joint.velocity.abs());
        let speed = speeds.clone().fold(0.0, f64::max);
        let effort = step.joints.iter().map(|joint| joint.effort.abs()).fold(0.0, f64::max);
        let glitch_speed = GLITCH_FACTOR * self.top_speed.max(1.0);
        let has_glitch = speed > glitch_speed || effort > GLITCH_FACTOR * self.top_effort;

        self.top_speed = speed.clamp(self.top_speed, MAX_GROWTH * self.top_speed);
        self.top_effort = effort.clamp(self.top_effort, MAX_GROWTH * self.top_effort);
        self.is_moving = speeds.map(|speed| speed > MOVING_SHARE * self.top_speed).collect();
        self.moving_steps += u64::from(step.is_moving());

        let mut scores = Vec::with_capacity(step.joints.len());
        for joint in &step.joints {
            let pace = joint.travel.abs() / self.top_speed.max(speed);
            let slip = pace / (SLIP_MARGIN * self.highest_pace);
            let is_warm = self.moving_steps > WARM_UP_STEPS;
            if is_warm {
                scores.push([slip, joint.velocity.abs() / glitch_speed]);
            }
            if slip < 1.0 || !is_warm {
                self.highest_pace = pace.clamp(self.highest_pace, MAX_GROWTH * self.highest_pace);
            }
        }
        Plausibility { scores, has_glitch }
    }
}
