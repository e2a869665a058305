//! Decides which events among the rows of a fast signal count, beside those of its ticks.
//!
//! The history in which rows are compared covers only seconds. To it a slow move is new, and so is
//! a valve that opens every minute. The ticks judge those. The rows add what is over within a tick,
//! and that begins with a *jump*: a step far larger than the ones before it.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::field::LONG_WINDOW;
use crate::tick::TICK_NS;

/// A jump is this many times the mean of the last steps, which covers about so many.
const JUMP_STEPS: f64 = 5.0;
const MEAN_STEPS: f64 = 16.0;

/// A jump is known if so many of about its size have been reported within the history of the ticks.
const KNOWN_AFTER: usize = 2;
const SIZE_TOLERANCE: f64 = 0.25;
const MEMORY_NS: i64 = 4000 * TICK_NS;
const MAX_REPORTED: usize = 64;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Jumps {
    last_value: Option<f64>,
    mean_step: f64,
    /// The largest jump that the windows of the field still hold, and its age in rows.
    recent: Option<(f64, usize)>,
    /// The times and sizes of the jumps that have raised events, oldest first.
    reported: VecDeque<(i64, f64)>,
}

impl Jumps {
    /// Takes a value, and returns whether it closely follows a jump that is not known.
    pub fn push(&mut self, time: i64, value: f64) -> bool {
        let step = self.last_value.replace(value).map_or(0.0, |last| value - last);
        let is_jump = step.abs() > JUMP_STEPS * self.mean_step;
        self.mean_step += (step.abs() - self.mean_step) / MEAN_STEPS;

        let aged = self.recent.map(|(size, age)| (size, age + 1));
        self.recent = aged.filter(|(_, age)| *age <= LONG_WINDOW);
        if is_jump && self.recent.is_none_or(|(size, _)| step.abs() > size.abs()) {
            self.recent = Some((step, 0));
        }
        self.recent.is_some_and(|(size, _)| !self.is_known(time, size))
    }

    fn is_known(&self, time: i64, size: f64) -> bool {
        let alike = self.reported.iter().filter(|(then, earlier)| {
            time.saturating_sub(*then) <= MEMORY_NS
                && (size - earlier).abs() <= SIZE_TOLERANCE * earlier.abs()
        });
        alike.count() >= KNOWN_AFTER
    }

    /// Records that the last value has raised an event.
    pub fn remember(&mut self, time: i64) {
        let Some((size, _)) = self.recent else { return };
        if self.reported.len() == MAX_REPORTED {
            self.reported.pop_front();
        }
        self.reported.push_back((time, size));
    }
}
