//! A clock that follows the system's, but believes a jump only after it has lasted.
//! Retention uses it, so that a system clock that is briefly wrong does not expire data.
//!
//! It counts the time that passes while the recorder runs. A jump cannot be told from the time in
//! which a recorder was stopped, so both are treated alike.

use serde::{Deserialize, Serialize};

/// A smaller difference is believed at once. It covers drift, and a restart.
pub(super) const TOLERANCE_NS: i64 = 5 * 60_000_000_000;

/// The state of the clock, which is saved across restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SteadyClock {
    /// The time that the clock believes, in ns since the Unix epoch.
    counted: i64,
    doubt: Option<Doubt>,
}

/// A difference from the system's clock that is not believed yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Doubt {
    /// How many ns the system's clock was ahead when the doubt began.
    offset: i64,
    /// How many ns have passed since then.
    lasted: i64,
}

impl SteadyClock {
    pub fn at(time: i64) -> Self {
        Self { counted: time, doubt: None }
    }

    pub fn counted(&self) -> i64 {
        self.counted
    }

    /// Lets `elapsed` ns pass, and returns the time, which is never after `system_time`. A jump is
    /// believed once it has lasted for `settle_time` ns.
    pub fn advance(&mut self, elapsed: i64, system_time: i64, settle_time: i64) -> i64 {
        self.counted = self.counted.saturating_add(elapsed);
        if let Some(doubt) = &mut self.doubt {
            doubt.lasted = doubt.lasted.saturating_add(elapsed);
        }

        if let Some(doubt) = self.doubt.take_if(|doubt| doubt.lasted >= settle_time) {
            // Follow no further than the jump that began the doubt. A later and larger one has not
            // lasted that long.
            let offset = system_time.saturating_sub(self.counted);
            self.counted += offset.clamp(doubt.offset.min(0), doubt.offset.max(0));
        }

        let offset = system_time.saturating_sub(self.counted);
        if offset.saturating_abs() <= TOLERANCE_NS {
            *self = Self::at(system_time);
        } else if self.doubt.is_none() {
            self.doubt = Some(Doubt { offset, lasted: 0 });
        }
        self.counted.min(system_time)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::DAY;

    const HOUR: i64 = DAY / 24;
    const START: i64 = 20_000 * DAY;
    const YEAR: i64 = 365 * DAY;

    /// Advances a clock by an hour at a time, while the system's is ahead by each of the offsets.
    /// Returns how far it was ahead itself.
    fn run(offsets: &[i64]) -> Vec<i64> {
        let mut clock = SteadyClock::at(START);
        let hours = (1..).map(|hour| START + hour * HOUR);
        let step =
            |(time, offset): (i64, &i64)| clock.advance(HOUR, time + offset, 3 * HOUR) - time;
        hours.zip(offsets).map(step).collect()
    }

    #[test]
    fn drift_is_followed() {
        assert_eq!(run(&[1_000, -2_000, TOLERANCE_NS / 2]), [1_000, -2_000, TOLERANCE_NS / 2]);
    }

    #[test]
    fn a_jump_is_believed_once_it_has_lasted() {
        assert_eq!(run(&[YEAR; 5]), [0, 0, 0, YEAR, YEAR]);
    }

    #[test]
    fn a_jump_that_is_taken_back_leaves_no_trace() {
        assert_eq!(run(&[YEAR, YEAR, 0, YEAR, YEAR, 0]), [0; 6]);
    }

    #[test]
    fn a_second_jump_does_not_profit_from_the_first() {
        assert_eq!(run(&[DAY, DAY, DAY, YEAR, YEAR]), [0, 0, 0, DAY, DAY]);
    }

    #[test]
    fn a_clock_that_starts_in_1970_is_believed_as_soon_as_it_is_set() {
        assert_eq!(run(&[-START, -START, 0]), [-START, -START, 0]);
    }
}
