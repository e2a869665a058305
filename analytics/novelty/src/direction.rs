//! Fields that are directions, for which 359 degrees are next to 0.

use serde::{Deserialize, Serialize};

/// The direction that equals `direction`, and is within half a `turn` of `near`.
pub fn nearest_equal(direction: f64, near: f64, turn: f64) -> f64 {
    direction + turn * ((near - direction) / turn).round()
}

/// Turns directions into the steps between them, which have no jump at north.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DirectionSteps {
    /// The full circle in the field's unit, such as 360 or 2π.
    pub turn: f64,
    last: Option<f64>,
}

impl DirectionSteps {
    pub fn new(turn: f64) -> Self {
        Self { turn, last: None }
    }

    /// Records that the next direction does not follow the last one.
    pub fn splice(&mut self) {
        self.last = None;
    }

    /// Returns the step from the previous direction, the short way round, if there is one.
    pub fn push(&mut self, direction: f64) -> Option<f64> {
        let last = self.last.replace(direction)?;
        Some(direction - nearest_equal(last, direction, self.turn))
    }
}
