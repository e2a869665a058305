//! Quantiles of a slice, and of a stream in bounded memory.

use serde::{Deserialize, Serialize};

/// Values that a [`StreamQuantile`] keeps.
const CAPACITY: usize = 128;

/// A [`StreamQuantile`] keeps at least one in this many values, so that it forgets in the end.
const MAX_STRIDE: u64 = 256;

/// The value below which `share` of the values lie; 0 if there are none. Reorders them.
pub fn quantile(values: &mut [f64], share: f64) -> f64 {
    let Some(last) = values.len().checked_sub(1) else { return 0.0 };
    let rank = (share * last as f64).round() as usize;
    let (_, value, _) = values.select_nth_unstable_by(rank, f64::total_cmp);
    *value
}

/// An evenly spaced sample of a stream, and one of its quantiles.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StreamQuantile {
    /// Which quantile is wanted: 0.5 is the median.
    share: f64,
    /// One in `stride` of the stream's values, oldest first.
    values: Vec<f64>,
    stride: u64,
    count: u64,
    quantile: f64,
}

impl StreamQuantile {
    pub fn new(share: f64) -> Self {
        Self { share, values: Vec::new(), stride: 1, count: 0, quantile: 0.0 }
    }

    pub fn push(&mut self, value: f64) {
        self.count += 1;
        if !self.count.is_multiple_of(self.stride) {
            return;
        }

        // A full sample is thinned out to cover twice the time. At the largest stride it slides.
        if self.values.len() == CAPACITY {
            if self.stride < MAX_STRIDE {
                self.values = self.values.iter().copied().step_by(2).collect();
                self.stride *= 2;
            } else {
                self.values.remove(0);
            }
        }
        self.values.push(value);
        self.quantile = quantile(&mut self.values.clone(), self.share);
    }

    /// The number of values so far, whether they were kept or not.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// The quantile of the sample, or 0 before the first value.
    pub fn quantile(&self) -> f64 {
        self.quantile
    }
}
