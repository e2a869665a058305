//! Recognises a machine that moves freely, such as a robot arm: most of its fields glide, and reach
//! new poses all the time.
//!
//! A *pose* is the values of all fields at one row. A field *glides* if it moves steadily in one
//! direction between two poses, unlike noise or a single step.
//!
//! Hundreds of such a machine's rows are one move, so it takes far more of them to know what is
//! normal, and a new pose is no anomaly.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

/// A pose is taken after so many rows.
const POSE_ROWS: u64 = 10;
/// A field glides if its net progress, less its longest step, is this share of the way it went.
const GLIDE_SHARE: f64 = 0.7;
/// A machine moves if this share of its changing fields glides, and at least so many.
const MOVING_SHARE: f64 = 0.4;
const MIN_MOVING_FIELDS: usize = 3;
/// A pose is new if it differs from each remembered one by this share of the range of some field.
const NEW_POSE_SHARE: f64 = 0.15;
/// Poses that are remembered.
const MAX_POSES: usize = 100;
/// This many of the last poses belong to the present move, and are not compared with it.
const CURRENT_MOVE_POSES: usize = 5;
/// A machine moves freely if this share of its recent poses were new ones on the move.
const FREE_SHARE: f64 = 0.15;
/// Poses that the moving shares average over.
const MEMORY_POSES: u64 = 500;
/// A field takes part in the moves once it glides to this share of the poses, and until it glides
/// to less than the second share.
const PART_SHARE: f64 = 0.02;
const MIN_PART_SHARE: f64 = 0.002;

/// How one field has moved.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct FieldPath {
    last: f64,
    /// The steps since the last pose: their sum, the sum of their lengths, and the longest.
    progress: f64,
    length: f64,
    longest: f64,
    /// The range of all values so far.
    lowest: f64,
    highest: f64,
    /// The share of the recent poses that it has glided to.
    glide_share: f64,
    takes_part: bool,
}

impl FieldPath {
    const NEW: Self = Self {
        last: f64::NAN,
        progress: 0.0,
        length: 0.0,
        longest: 0.0,
        lowest: f64::NAN,
        highest: f64::NAN,
        glide_share: 0.0,
        takes_part: false,
    };

    fn push(&mut self, value: f64) {
        let step = value - self.last;
        self.last = value;
        if !step.is_nan() {
            self.progress += step;
            self.length += step.abs();
            self.longest = self.longest.max(step.abs());
        }
        self.lowest = self.lowest.min(value);
        self.highest = self.highest.max(value);
    }

    fn glides(&self) -> bool {
        self.progress.abs() - self.longest > GLIDE_SHARE * self.length
    }

    /// Learns whether the field has glided to this pose, and starts on the way to the next.
    fn reach_pose(&mut self, memory: f64) {
        self.glide_share += (f64::from(self.glides()) - self.glide_share) / memory;
        let needed = if self.takes_part { MIN_PART_SHARE } else { PART_SHARE };
        self.takes_part = self.glide_share >= needed;

        self.progress = 0.0;
        self.length = 0.0;
        self.longest = 0.0;
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Motion {
    paths: Vec<FieldPath>,
    /// The poses on the move, newest first.
    poses: VecDeque<Vec<f64>>,
    rows: u64,
    /// The share of the recent poses that were new ones on the move.
    new_share: f64,
}

impl Motion {
    pub fn is_free(&self) -> bool {
        self.new_share >= FREE_SHARE
    }

    /// The last row, with NaN for the fields that take part in the moves.
    pub fn resting_fields(&self) -> Vec<f64> {
        self.paths.iter().map(|path| if path.takes_part { f64::NAN } else { path.last }).collect()
    }

    pub fn push(&mut self, row: &[f64]) {
        self.paths.resize(row.len(), FieldPath::NEW);
        for (path, value) in self.paths.iter_mut().zip(row) {
            path.push(*value);
        }
        self.rows += 1;
        if self.rows.is_multiple_of(POSE_ROWS) {
            self.take_pose(row);
        }
    }

    fn take_pose(&mut self, row: &[f64]) {
        let is_moving = self.is_moving();
        let is_new = is_moving
            && self.poses.iter().skip(CURRENT_MOVE_POSES).all(|pose| self.is_far_from(pose));
        let memory = (self.rows / POSE_ROWS).min(MEMORY_POSES) as f64;
        self.new_share += (f64::from(is_new) - self.new_share) / memory;

        if is_moving {
            self.poses.truncate(MAX_POSES - 1);
            self.poses.push_front(row.to_vec());
        }
        for path in &mut self.paths {
            path.reach_pose(memory);
        }
    }

    fn is_moving(&self) -> bool {
        let changing = self.paths.iter().filter(|path| path.length > 0.0).count();
        let gliding = self.paths.iter().filter(|path| path.glides()).count();
        gliding >= MIN_MOVING_FIELDS && gliding as f64 >= MOVING_SHARE * changing as f64
    }

    fn is_far_from(&self, pose: &[f64]) -> bool {
        let mut gliding = self.paths.iter().zip(pose).filter(|(path, _)| path.glides());
        gliding.any(|(path, value)| {
            (path.last - value).abs() > NEW_POSE_SHARE * (path.highest - path.lowest)
        })
    }
}
