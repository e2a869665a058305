//! The terms of which an effort is a weighted sum.
//!
//! In any chain of rigid links, each term is a *drive*, such as an acceleration, times sines and
//! cosines of the angles. Gravity has no drive. The weights are the unknown masses and frictions.

use serde::{Deserialize, Serialize};

use super::steps::{MOVING, STANDSTILL_SPEEDS, Step};

/// Parallel axes add their angles. An arm of up to so many joints has terms for all such sums, and
/// a larger machine for those of the second number.
const MAX_CHAIN: usize = 8;
const SHORT_CHAIN: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Drive {
    Gravity,
    Acceleration(usize),
    Velocity(usize),
    /// A joint, and the index of a speed of standstill.
    Friction(usize, usize),
    /// The product of two velocities, as in centrifugal and Coriolis forces.
    Velocities(usize, usize),
}

impl Drive {
    fn at(self, step: &Step) -> f64 {
        let joints = &step.joints;
        match self {
            Self::Gravity => 1.0,
            Self::Acceleration(joint) => joints[joint].acceleration,
            Self::Velocity(joint) => joints[joint].velocity,
            Self::Friction(joint, speed) => joints[joint].directions[speed],
            Self::Velocities(one, other) => joints[one].velocity * joints[other].velocity,
        }
    }

    /// Whether its effect depends on the pose.
    pub fn has_lever(self) -> bool {
        !matches!(self, Self::Velocity(_) | Self::Friction(..))
    }
}

/// The sine or the cosine of the sum of the angles from one joint to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Wave {
    first: usize,
    last: usize,
    is_sine: bool,
}

impl Wave {
    pub fn all(joints: usize) -> Vec<Self> {
        let longest = if joints <= MAX_CHAIN { joints } else { SHORT_CHAIN };
        let mut waves = Vec::new();
        for first in 0..joints {
            for last in first..joints.min(first + longest) {
                waves.extend([true, false].map(|is_sine| Self { first, last, is_sine }));
            }
        }
        waves
    }

    pub fn at(self, step: &Step) -> f64 {
        let angle: f64 =
            step.joints[self.first..=self.last].iter().map(|joint| joint.position).sum();
        if self.is_sine { angle.sin() } else { angle.cos() }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Term {
    pub drive: Drive,
    /// The waves are sorted, so that equal terms compare equal.
    pub waves: Vec<Wave>,
}

impl Term {
    pub fn of(drive: Drive) -> Self {
        Self { drive, waves: Vec::new() }
    }

    /// The terms that every model has. The direction of each joint comes first, and then the
    /// velocity of each.
    pub fn basic(joints: usize) -> Vec<Self> {
        let mut drives: Vec<Drive> =
            (0..joints).map(|joint| Drive::Friction(joint, MOVING)).collect();
        drives.extend((0..joints).map(Drive::Velocity));
        drives.push(Drive::Gravity);
        for joint in 0..joints {
            drives.push(Drive::Acceleration(joint));
            let other_speeds = (0..STANDSTILL_SPEEDS.len()).filter(|speed| *speed != MOVING);
            drives.extend(other_speeds.map(|speed| Drive::Friction(joint, speed)));
        }
        let gravity =
            Wave::all(joints).into_iter().map(|wave| Self::of(Drive::Gravity).times(wave));
        drives.into_iter().map(Self::of).chain(gravity).collect()
    }

    pub fn times(&self, wave: Wave) -> Self {
        let mut product = self.clone();
        product.waves.push(wave);
        product.waves.sort();
        product
    }

    pub fn at(&self, step: &Step) -> f64 {
        self.waves.iter().fold(self.drive.at(step), |product, wave| product * wave.at(step))
    }

    /// Whether it refers to no more than so many joints. One of a damaged file may.
    pub fn is_valid_for(&self, joints: usize) -> bool {
        let has_valid_drive = match self.drive {
            Drive::Gravity => true,
            Drive::Acceleration(joint) | Drive::Velocity(joint) => joint < joints,
            Drive::Friction(joint, speed) => joint < joints && speed < STANDSTILL_SPEEDS.len(),
            Drive::Velocities(one, other) => one.max(other) < joints,
        };
        has_valid_drive
            && self.waves.iter().all(|wave| wave.first <= wave.last && wave.last < joints)
    }
}

pub fn values_at(terms: &[Term], step: &Step) -> Vec<f64> {
    terms.iter().map(|term| term.at(step)).collect()
}
