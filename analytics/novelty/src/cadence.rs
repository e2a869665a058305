//! Learns the usual interval between the values of a field, and recognises gaps.
//!
//! A *gap* is an interval that is both long and rare. The values on its two sides need not fit
//! together, so the detector ignores the jump across it.

use serde::{Deserialize, Serialize};

/// Intervals that are needed to know the usual one.
const MIN_INTERVALS: u32 = 10;
/// Intervals that the moving means average over.
const MEMORY: u32 = 200;

/// An interval is long if it exceeds this many mean intervals plus this many mean deviations.
const LONG_MEANS: f64 = 1.5;
const LONG_DEVIATIONS: f64 = 5.0;

/// Long intervals that are more frequent than this are no gaps: the detector has learned them.
const MAX_GAP_SHARE: f64 = 0.02;

/// The mean and the mean deviation of the intervals, in ns.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Cadence {
    /// The time of the previous value.
    last: Option<i64>,
    count: u32,
    mean: f64,
    deviation: f64,
    /// The share of the recent intervals that were long.
    gap_share: f64,
}

/// The time since the previous value.
#[derive(Clone, Copy, Debug)]
pub struct Interval {
    /// The length in usual intervals; 1 if either is unknown or zero.
    pub length: f64,
    pub is_gap: bool,
    /// The value has the time of the one before it.
    pub is_zero: bool,
}

impl Cadence {
    /// The values per second, once that is known.
    pub fn rate(&self) -> Option<f64> {
        (self.count >= MIN_INTERVALS && self.mean > 0.0).then(|| 1e9 / self.mean)
    }

    /// The values per second, unless they come at random times or in bursts.
    pub fn steady_rate(&self) -> Option<f64> {
        if self.deviation < self.mean / 2.0 { self.rate() } else { None }
    }

    /// Takes the time of a value, and returns the interval since the previous one.
    pub fn push(&mut self, time: i64) -> Interval {
        let mut interval =
            Interval { length: 1.0, is_gap: false, is_zero: self.last == Some(time) };
        let Some(last) = self.last.replace(time) else { return interval };

        let mut pause = time.saturating_sub(last).max(0) as f64;
        if self.count >= MIN_INTERVALS && self.mean > 0.0 && pause > 0.0 {
            let limit = LONG_MEANS * self.mean + LONG_DEVIATIONS * self.deviation;
            let is_long = pause > limit;
            interval.length = pause / self.mean;
            interval.is_gap = is_long && self.gap_share <= MAX_GAP_SHARE;
            self.gap_share += (f64::from(is_long) - self.gap_share) / f64::from(MEMORY);
            // The cap keeps one very long pause from dominating the mean.
            pause = pause.min(2.0 * limit);
        }

        self.count = (self.count + 1).min(MEMORY);
        self.mean += (pause - self.mean) / f64::from(self.count);
        self.deviation += ((pause - self.mean).abs() - self.deviation) / f64::from(self.count);
        interval
    }
}
