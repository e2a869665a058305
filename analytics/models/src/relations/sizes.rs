//! Measures the size of a machine, so that one model can serve machines of several sizes.
//!
//! The size shows in the [`Span`] of a field. A machine whose field spans ten times as much is
//! standardised with ten times the scale, so that all look alike to the predictors.

use serde::{Deserialize, Serialize};

use crate::numeric::stats::quantile_of_sorted;

/// This share of the values lies beyond each end of a span, so that glitches do not decide it.
const TAIL_SHARE: f64 = 0.01;
/// Spans that differ by less are rather owed to the loads that the machines have had.
const MIN_SIZE_RATIO: f64 = 1.4;

/// The range of nearly all values of a signal.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Span {
    pub low: f64,
    pub high: f64,
}

impl Span {
    pub fn of(mut values: Vec<f64>) -> Self {
        values.sort_unstable_by(f64::total_cmp);
        let low = quantile_of_sorted(&values, TAIL_SHARE);
        Self { low, high: quantile_of_sorted(&values, 1.0 - TAIL_SHARE) }
    }

    /// The span of median width.
    pub fn typical(spans: &[Self]) -> Self {
        let mut spans = spans.to_vec();
        spans.sort_by(|a, b| a.width().total_cmp(&b.width()));
        spans.get(spans.len() / 2).copied().unwrap_or_default()
    }

    pub fn width(self) -> f64 {
        self.high - self.low
    }

    /// Whether the two belong to machines of different sizes. A field that has not moved tells
    /// nothing of that.
    pub fn differs_from(self, other: Self) -> bool {
        let narrower = self.width().min(other.width());
        narrower > 0.0 && self.width().max(other.width()) >= MIN_SIZE_RATIO * narrower
    }

    /// The value that has the same place in another span.
    pub fn map_to(self, other: Self, value: f64) -> f64 {
        other.low + (value - self.low) * other.width() / self.width()
    }
}
