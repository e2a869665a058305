//! Recognises counters, such as an energy meter, and turns them into rates.
//!
//! Every value of a counter is new, so only its increments can be compared with the past.

use serde::{Deserialize, Serialize};

/// A field becomes a counter with this many rises, plus [`RISES_PER_FALL`] for each fall. It stays
/// one down to half as many rises per fall.
const MIN_RISES: u64 = 3;
const RISES_PER_FALL: u64 = 100;

/// A counter must also have had this many values since its first rise. Noise falls sooner.
const MIN_VALUES: u64 = 10;

/// Increments that the usual one is averaged over.
const MEMORY: f64 = 10.0;

/// Low bits that are cleared in an increment: they hold the rounding error of the subtraction.
const NOISE_BITS: u32 = 36;

/// Follows one field, which may or may not be a counter.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Counter {
    last: Option<f64>,
    rises: u64,
    falls: u64,
    /// Values from the first rise on.
    values: u64,
    is_counter: bool,
    /// The moving mean of the rate.
    usual: f64,
}

impl Counter {
    /// Starts on a field that is known to be a counter, so that it has a rate from its second value
    /// on.
    pub fn known() -> Self {
        Self { rises: RISES_PER_FALL, is_counter: true, ..Self::default() }
    }

    pub fn is_counter(&self) -> bool {
        self.is_counter
    }

    /// Whether it is a counter that already had this value.
    pub fn stands_at(&self, value: f64) -> bool {
        self.is_counter && self.last == Some(value)
    }

    /// Records that values before the next one were lost.
    pub fn splice(&mut self) {
        self.last = None;
    }

    /// Returns a counter's increment per usual interval, and any other value as it is. A reset or
    /// wrap-around has no increment. `intervals` is the time since the previous value, as a
    /// multiple of the usual interval.
    pub fn push(&mut self, value: f64, intervals: f64) -> Option<f64> {
        let last = self.last.replace(value);
        let step = last.map_or(0.0, |last| value - last);
        self.classify(step);
        if !self.is_counter {
            self.usual = step;
            return Some(value);
        }

        let is_reset = step < -last?.abs() / 2.0;
        if is_reset {
            return None;
        }
        Some(self.learn_rate(step, intervals))
    }

    /// Counts a step, and decides anew whether the field is a counter.
    fn classify(&mut self, step: f64) {
        self.rises += u64::from(step > 0.0);
        self.falls += u64::from(step < 0.0);
        self.values += u64::from(self.rises > 0);
        self.is_counter = if self.is_counter {
            self.rises >= RISES_PER_FALL / 2 * self.falls
        } else {
            self.values >= MIN_VALUES && self.rises >= MIN_RISES + RISES_PER_FALL * self.falls
        };
    }

    fn learn_rate(&mut self, step: f64, intervals: f64) -> f64 {
        // A meter counts with time, and a sequence number with rows. After an unusual interval the
        // two differ, so the rate is the value between them that is closest to the usual one.
        let per_interval = step / intervals;
        let rate = self.usual.clamp(step.min(per_interval), step.max(per_interval));
        self.usual += (rate - self.usual) / MEMORY;

        let is_whole = step.fract() == 0.0;
        round_off_noise(if is_whole { rate.round() } else { rate })
    }
}

/// Rounds to the nearest float whose lowest [`NOISE_BITS`] are zero.
fn round_off_noise(rate: f64) -> f64 {
    let half = 1 << (NOISE_BITS - 1);
    f64::from_bits((rate.to_bits() + half) >> NOISE_BITS << NOISE_BITS)
}
