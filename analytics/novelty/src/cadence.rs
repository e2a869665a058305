//! The usual interval between the values of a field, and the gaps in it.

use serde::{Deserialize, Serialize};

/// Intervals that are needed to recognise a gap, and those that are averaged over.
const MIN_INTERVALS: u32 = 10;
const MEMORY: u32 = 200;

/// A gap is longer than this many mean intervals plus this many mean deviations.
const GAP: (f64, f64) = (1.5, 5.0);

/// Long intervals that are more frequent than this are part of what the views have learned.
const MAX_GAP_SHARE: f64 = 0.02;

/// The mean and the mean deviation of the intervals.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Cadence {
    last: Option<i64>,
    count: u32,
    mean: f64,
    deviation: f64,
    gap_share: f64,
}

/// The time since the previous value.
#[derive(Clone, Copy, Debug)]
pub struct Interval {
    /// Its length in usual intervals; 1 if either is unknown or zero.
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

    /// The same, unless the values come at random times or in bursts.
    pub fn steady_rate(&self) -> Option<f64> {
        self.rate().filter(|_| self.deviation < self.mean / 2.0)
    }

    /// Takes the time of a value.
    pub fn push(&mut self, time: i64) -> Interval {
        let mut interval =
            Interval { length: 1.0, is_gap: false, is_zero: self.last == Some(time) };
        let Some(last) = self.last.replace(time) else { return interval };
        let mut pause = time.saturating_sub(last).max(0) as f64;
        if self.count >= MIN_INTERVALS && self.mean > 0.0 && pause > 0.0 {
            let limit = GAP.0 * self.mean + GAP.1 * self.deviation;
            let is_gap = pause > limit && self.gap_share <= MAX_GAP_SHARE;
            interval = Interval { length: pause / self.mean, is_gap, is_zero: false };
            self.gap_share += (f64::from(pause > limit) - self.gap_share) / f64::from(MEMORY);
            pause = pause.min(2.0 * limit);
        }
        self.count = (self.count + 1).min(MEMORY);
        self.mean += (pause - self.mean) / f64::from(self.count);
        self.deviation += ((pause - self.mean).abs() - self.deviation) / f64::from(self.count);
        interval
    }
}
