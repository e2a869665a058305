//! Lets one model serve machines of several sizes.
//!
//! A machine whose field spans ten times as much gets a signal of ten times the scale, so that all look alike to the predictors. What
//! still sets a machine apart is corrected in its residuals, by a [`Calibration`].

use serde::{Deserialize, Serialize};

use super::examples::MIN_ROWS;
use super::limits::unit_of;
use crate::numeric::mean_std;
use crate::numeric::stats::quantile_of_sorted;

/// This share of the values lies beyond each end of a span, so that glitches do not decide it.
const TAIL_SHARE: f64 = 0.01;
/// Spans that differ by less are rather owed to the loads that the machines have had.
const MIN_SIZE_RATIO: f64 = 1.4;
/// A slope is corrected if that leaves at most this share of a machine's residuals,
const MAX_ERROR_LEFT: f32 = 0.9;
/// and if the machine's predictions have varied by this share of what is usual.
const MIN_SPREAD_SHARE: f64 = 0.5;
/// A machine gets wider limits than its fleet if its residuals are this many times as large.
const MIN_STRETCH: f32 = 1.25;
/// Machines of one type differ by some percent.
const UNKNOWN_SLOPE: f32 = 0.03;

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
        spans.sort_by(|one, other| one.width().total_cmp(&other.width()));
        spans.get(spans.len() / 2).copied().unwrap_or_default()
    }

    pub fn width(self) -> f64 {
        self.high - self.low
    }

    /// Whether the two belong to machines of different sizes. A field that has not moved tells nothing of that.
    pub fn differs_from(self, other: Self) -> bool {
        let narrower = self.width().min(other.width());
        narrower > 0.0 && self.width().max(other.width()) >= MIN_SIZE_RATIO * narrower
    }

    /// The value that has the same place in another span.
    pub fn map_to(self, other: Self, value: f64) -> f64 {
        other.low + (value - self.low) * other.width() / self.width()
    }
}

/// How the residuals of one machine and field differ from those of its fleet, besides their mean.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Calibration {
    /// The residuals grow by this share of the prediction's distance from `pivot`, as for a machine with 3 % more power.
    slope: f32,
    pivot: f32,
    /// They are this many times as large, as for a machine with a noisier sensor.
    pub stretch: f32,
}

impl Default for Calibration {
    fn default() -> Self {
        Self { slope: 0.0, pivot: 0.0, stretch: 1.0 }
    }
}

impl Calibration {
    /// Finds the slope in residuals whose mean is 0. `spread` is the usual deviation of the signal.
    pub fn fit(predictions: &[f32], residuals: &[f32], spread: f32) -> Self {
        let (pivot, deviation) =
            mean_std(&Vec::from_iter(predictions.iter().map(|it| (*it).into())));
        if deviation <= MIN_SPREAD_SHARE * f64::from(spread) {
            return Self::default();
        }
        let pairs = || predictions.iter().zip(residuals);
        let products =
            pairs().map(|(at, residual)| (f64::from(*at) - pivot) * f64::from(*residual));
        let slope = products.sum::<f64>() / (residuals.len() as f64 * deviation.powi(2));
        let sloped = Self { slope: slope as f32, pivot: pivot as f32, ..Self::default() };
        let left: Vec<f32> = pairs().map(|(at, residual)| residual - sloped.bias_at(*at)).collect();
        if unit_of(&left) <= MAX_ERROR_LEFT * unit_of(residuals) { sloped } else { Self::default() }
    }

    /// Allows for a slope that the first rows of a machine cannot tell. Its fleet has residuals of the size `unit`.
    pub fn of_unknown_machine(unit: f32, spread: f32) -> Self {
        Self { stretch: unit.hypot(UNKNOWN_SLOPE * spread) / unit, ..Self::default() }
    }

    /// The part of a residual that is normal for the machine at this prediction.
    pub fn bias_at(self, prediction: f32) -> f32 {
        self.slope * (prediction - self.pivot)
    }
}

/// Takes the residuals of each machine, and returns the factor by which they exceed those of a usual machine.
pub fn stretches(machines: &[&[f32]]) -> Vec<f32> {
    let known = machines.iter().filter(|residuals| residuals.len() >= MIN_ROWS);
    let mut units: Vec<f32> = known.map(|residuals| unit_of(residuals)).collect();
    units.sort_by(f32::total_cmp);
    // Of two machines, the better one sets the limits.
    let usual = units.get(units.len().saturating_sub(1) / 2).copied().unwrap_or(f32::INFINITY);
    let ratios = machines.iter().map(|residuals| unit_of(residuals) / usual);
    ratios.map(|ratio| if ratio >= MIN_STRETCH { ratio } else { 1.0 }).collect()
}
