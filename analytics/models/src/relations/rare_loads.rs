//! Allows for the larger errors of a prediction at loads that the history has seldom seen.
//!
//! A *signal* is a standardised field, its *load* is its predicted value, and its *residual* is the
//! error of that prediction. A few storms in months of history teach little about full load, and
//! seasons shift the relation most there.

/// Predictions within so many deviations of a field's mean are usual.
const USUAL_DEVIATIONS: f32 = 1.25;
/// The error that is expected for each further deviation, in deviations of the field.
const ERROR_PER_DEVIATION: f32 = 0.15;
/// The allowance grows up to here. A prediction that is farther out is more likely owed to a fault
/// than to a load.
const MAX_DEVIATIONS: f32 = 4.0;

/// Where a standardised signal of one machine usually is.
#[derive(Clone, Copy)]
pub struct UsualLoad {
    pub centre: f32,
    pub spread: f32,
}

impl UsualLoad {
    /// `mean` is that of the machine, and `spread` the deviation within the machines of its fleet.
    ///
    /// Where the machines are alike, the centre of the fleet is better known than that of one
    /// machine's history.
    pub fn new(mean: f32, spread: f32) -> Self {
        // A signal has the variance 1 over the fleet. What is not within machines is between them.
        let share_between_machines = (1.0 - spread * spread).max(0.0);
        Self { centre: share_between_machines * mean, spread }
    }

    /// Scales the residual of a signal down to what it would be at a usual load, where healthy
    /// residuals have the size `unit`. Those of this machine are `stretch` times as large.
    pub fn scale(self, signal: f32, residual: f32, unit: f32, stretch: f32) -> f32 {
        let predicted = signal - residual;
        let distance = (predicted - self.centre).abs().min(MAX_DEVIATIONS * self.spread);
        let beyond_usual = (distance - USUAL_DEVIATIONS * self.spread).max(0.0);
        let expected_error = (stretch * unit).hypot(ERROR_PER_DEVIATION * beyond_usual);
        residual * (unit / expected_error)
    }
}
