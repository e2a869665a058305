//! Follows the residuals (prediction errors) of one field by one predictor during detection.
//!
//! A model's limits hold for a usual machine at a usual load. A [`Track`] takes out of each
//! residual what is normal for this machine and load, and scores the rest against the limits: a
//! score of 1 is at the limit. It is serialised as part of a detector's saved state.

use serde::{Deserialize, Serialize};

use super::calibration::Calibration;
use super::limits::{Excess, Limits, RecentResiduals};
use super::noise::NoiseProfile;
use super::rare_loads::UsualLoad;

/// A fault that showed in the last few residuals is over when their score is below this.
const STRONG_FAULT_END: f32 = 0.65;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Track {
    /// The mean residual in the training rows of this series.
    pub offset: f32,
    pub calibration: Calibration,
    recent: RecentResiduals,
    accepted: Option<AcceptedResiduals>,
    /// The last few residuals have exceeded their limits, and are not back to normal yet.
    #[serde(default)]
    has_strong_fault: bool,
}

/// A second kind of residuals that is normal for this series, beside that of training.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct AcceptedResiduals {
    offset: f32,
    /// A factor on the limits.
    stretch: f32,
}

impl Track {
    /// Takes the next standardised value, `signal`, and its residual. Returns the excess over the
    /// limits, and the residual that would have been normal.
    pub fn push(
        &mut self,
        load: UsualLoad,
        signal: f32,
        residual: f32,
        limits: &Limits,
        noise: Option<&NoiseProfile>,
    ) -> (Excess, f32) {
        let centred = residual - self.offset;
        let bias = self.calibration.bias_at(signal - centred);
        let error = centred - bias;

        let noise_stretch = noise.map_or(1.0, |profile| profile.stretch_at(signal - error));
        let stretch = self.calibration.stretch * noise_stretch;
        let scaled = load.scale(signal, error, limits.unit(), stretch);
        self.recent.push(self.offset + scaled);

        // The residuals are normal if they are like either those of training or the accepted ones.
        let excess = self.score_recent(limits);
        if let Some(accepted) = self.accepted {
            let mut accepted_excess = limits.excess(&self.recent.statistics(accepted.offset));
            accepted_excess.score /= accepted.stretch;
            if accepted_excess.score < excess.score {
                return (accepted_excess, accepted.offset + bias);
            }
        }
        (excess, self.offset + bias)
    }

    /// Scores the recent residuals against training, and forgets those of a fault that has ended.
    fn score_recent(&mut self, limits: &Limits) -> Excess {
        let mut statistics = self.recent.statistics(self.offset);
        let recent_score = limits.score_of_last_few(&statistics);
        if recent_score >= 1.0 {
            self.has_strong_fault = true;
        } else if self.has_strong_fault && recent_score < STRONG_FAULT_END {
            // The long statistics would report the fault for as many rows as they hold.
            self.has_strong_fault = false;
            self.recent.keep_last_few();
            statistics = self.recent.statistics(self.offset);
        }

        let excess = limits.excess(&statistics);
        if excess.score >= 1.0 {
            self.recent.forget_fault(&statistics);
        }
        excess
    }

    /// Takes residuals like the recent ones for normal from now on.
    pub fn accept_recent(&mut self, limits: &Limits) {
        let (offset, deviation) = self.recent.moments();
        // The offset is known from few rows, and its error adds to that of the statistics.
        let stretch = std::f32::consts::SQRT_2 * (deviation / limits.unit()).max(1.0);
        self.accepted = Some(AcceptedResiduals { offset, stretch });
    }
}
