//! Allows for the larger errors of a prediction at loads that the history has seldom seen.
//!
//! A *signal* is a standardised field, its *load* is its predicted value, and its *residual* is the
//! error of that prediction. A few storms in months of history teach little about full load, and
//! seasons shift the relation most there. A press that works at full load every day is known there.

use serde::{Deserialize, Serialize};

use crate::numeric::quantile;

/// Predictions within so many deviations of a field's mean are usual.
const USUAL_DEVIATIONS: f32 = 1.25;
/// The error that is expected for each further deviation, in deviations of the field.
const ERROR_PER_DEVIATION: f32 = 0.15;
/// The allowance grows up to here. A prediction that is farther out is more likely owed to a fault
/// than to a load.
const MAX_DEVIATIONS: f32 = 4.0;

/// A load is known if the history has so many rows beyond it, and this share of all.
const KNOWN_ROWS: f64 = 100.0;
const KNOWN_SHARE: f64 = 0.02;
/// At a known load the allowance is at most this many times the size of the residuals there.
const KNOWN_LOAD_UNITS: f32 = 1.1;

/// The range of the loads that the history has seen often. Model files hold it.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct KnownLoads {
    low: f32,
    high: f32,
}

impl KnownLoads {
    pub fn of(predictions: &[f32]) -> Self {
        let loads: Vec<f64> = predictions.iter().copied().map(f64::from).collect();
        let tail = (KNOWN_ROWS / loads.len() as f64).clamp(KNOWN_SHARE, 0.5);
        Self { low: quantile(&loads, tail) as f32, high: quantile(&loads, 1.0 - tail) as f32 }
    }

    fn distance(self, load: f32) -> f32 {
        (self.low - load).max(load - self.high).max(0.0)
    }
}

/// Where a standardised signal of one machine usually is.
#[derive(Clone, Copy)]
pub struct UsualLoad {
    pub centre: f32,
    pub spread: f32,
    /// Older model files do not say which loads are known.
    pub known: Option<KnownLoads>,
}

impl UsualLoad {
    /// `mean` is that of the machine, and `spread` the deviation within the machines of its fleet.
    ///
    /// Where the machines are alike, the centre of the fleet is better known than that of one
    /// machine's history.
    pub fn new(mean: f32, spread: f32) -> Self {
        // A signal has the variance 1 over the fleet. What is not within machines is between them.
        let share_between_machines = (1.0 - spread * spread).max(0.0);
        Self { centre: share_between_machines * mean, spread, known: None }
    }

    /// Scales the residual of a signal down to what it would be at a usual load, where healthy
    /// residuals have the size `unit`. Those of this machine are `stretch` times as large.
    pub fn scale(self, signal: f32, residual: f32, unit: f32, stretch: f32) -> f32 {
        let predicted = signal - residual;
        let distance = (predicted - self.centre).abs().min(MAX_DEVIATIONS * self.spread);
        let beyond_usual = (distance - USUAL_DEVIATIONS * self.spread).max(0.0);
        let mut allowance = ERROR_PER_DEVIATION * beyond_usual;
        if let Some(known) = self.known {
            let beyond_known = ERROR_PER_DEVIATION * known.distance(predicted);
            allowance = allowance.min(KNOWN_LOAD_UNITS * stretch * unit + beyond_known);
        }
        let expected_error = (stretch * unit).hypot(allowance);
        residual * (unit / expected_error)
    }
}
