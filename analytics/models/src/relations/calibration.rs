//! Describes how the residuals (prediction errors) of one machine differ from those of its fleet.
//!
//! All machines of a fleet share the predictors and the alarm limits. One of them may still give a
//! little more power, or have a noisier sensor. Training notes that in a [`Calibration`], which the
//! model file holds, and detection takes it out of the machine's residuals.

use serde::{Deserialize, Serialize};

use super::examples::MIN_ROWS;
use super::limits::unit_of;
use crate::numeric::mean_std;

/// A slope is corrected only if that leaves at most this share of a machine's residuals.
const MAX_ERROR_LEFT: f32 = 0.9;
/// A slope is fitted only if the machine's predictions have varied by this share of what is usual.
const MIN_SPREAD_SHARE: f64 = 0.5;
/// A machine gets wider limits than its fleet if its residuals are this many times as large.
const MIN_STRETCH: f32 = 1.25;
/// Machines of one type differ by some percent.
const UNKNOWN_SLOPE: f32 = 0.03;

/// How the residuals of one machine and field differ from those of its fleet, besides their mean.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Calibration {
    /// The residuals grow by this share of the prediction's distance from `pivot`, as for a machine
    /// with 3 % more power.
    slope: f32,
    pivot: f32,
    /// The residuals are this many times as large, as for a machine with a noisier sensor.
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
        let widened: Vec<f64> = predictions.iter().copied().map(f64::from).collect();
        let (pivot, deviation) = mean_std(&widened);
        if deviation <= MIN_SPREAD_SHARE * f64::from(spread) {
            return Self::default();
        }

        // The least-squares slope is the covariance over the variance of the predictions.
        let pairs = predictions.iter().zip(residuals);
        let products = pairs
            .clone()
            .map(|(prediction, residual)| (f64::from(*prediction) - pivot) * f64::from(*residual));
        let slope = products.sum::<f64>() / (residuals.len() as f64 * deviation.powi(2));
        let sloped = Self { slope: slope as f32, pivot: pivot as f32, ..Self::default() };

        let remaining: Vec<f32> =
            pairs.map(|(prediction, residual)| residual - sloped.bias_at(*prediction)).collect();
        if unit_of(&remaining) <= MAX_ERROR_LEFT * unit_of(residuals) {
            sloped
        } else {
            Self::default()
        }
    }

    /// Allows for a slope that the first rows of a machine cannot tell. Its fleet has residuals of
    /// the size `unit`.
    pub fn of_unknown_machine(unit: f32, spread: f32) -> Self {
        Self { stretch: unit.hypot(UNKNOWN_SLOPE * spread) / unit, ..Self::default() }
    }

    /// The part of a residual that is normal for the machine at this prediction.
    pub fn bias_at(self, prediction: f32) -> f32 {
        self.slope * (prediction - self.pivot)
    }
}

/// Takes the residuals of each machine, and returns the factor by which they exceed those of a
/// usual machine.
pub fn stretches(machines: &[&[f32]]) -> Vec<f32> {
    let known = machines.iter().filter(|residuals| residuals.len() >= MIN_ROWS);
    let mut units: Vec<f32> = known.map(|residuals| unit_of(residuals)).collect();
    units.sort_by(f32::total_cmp);

    // Of two machines, the better one sets the limits.
    let usual = units.get(units.len().saturating_sub(1) / 2).copied().unwrap_or(f32::INFINITY);
    let ratios = machines.iter().map(|residuals| unit_of(residuals) / usual);
    ratios.map(|ratio| if ratio >= MIN_STRETCH { ratio } else { 1.0 }).collect()
}
