//! Allows for predictions that are less exact in a part of their range.
//!
//! A *residual* is the error of a prediction, and its *stretch* is a factor on the alarm limits. At
//! full power a turbine's other fields no longer tell how strong the wind is. The limits widen
//! there. They do not narrow elsewhere, since that raised more false alarms on real turbines as the
//! seasons changed.

use serde::{Deserialize, Serialize};

use super::limits::unit_of;

/// The predictions are divided into so many bands, each with the same number of examples.
const BANDS: usize = 16;
/// Fewer examples would not show how far the residuals of a band go.
const MIN_EXAMPLES: usize = 2000;

/// The size of a field's residuals by their prediction. It is empty if that is not known.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct NoiseProfile(Vec<NoiseBand>);

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct NoiseBand {
    lowest_prediction: f32,
    /// The band's residuals are this many times as large as those of all bands together, but the
    /// factor is never below 1.
    stretch: f32,
}

impl NoiseProfile {
    pub fn fit(predictions: &[f32], residuals: &[f32]) -> Self {
        if predictions.len() < MIN_EXAMPLES {
            return Self::default();
        }

        let unit = unit_of(residuals);
        let mut examples: Vec<usize> = (0..predictions.len()).collect();
        examples.sort_by(|a, b| predictions[*a].total_cmp(&predictions[*b]));
        let bands = examples.chunks(examples.len().div_ceil(BANDS)).map(|band| {
            let band_unit =
                unit_of(&Vec::from_iter(band.iter().map(|example| residuals[*example])));
            NoiseBand {
                lowest_prediction: predictions[band[0]],
                stretch: (band_unit / unit).max(1.0),
            }
        });
        Self(bands.collect())
    }

    /// The stretch of the band that a prediction falls in, or 1 without a profile.
    pub fn stretch_at(&self, prediction: f32) -> f32 {
        let above = self.0.partition_point(|band| band.lowest_prediction <= prediction);
        self.0.get(above.saturating_sub(1)).map_or(1.0, |band| band.stretch)
    }
}
