//! The detector `drift`, which finds slow change.
//!
//! It measures the mean and the trend of each field in a window. A control chart smooths both over
//! many windows, and holds all that is learned, so the statistic itself has nothing to fit or save.

use serde_json::json;
use tidewire_stream::Window;

use super::charted::Statistic;
use super::{Kind, Progress, TrainingSet};
use crate::chart::{Side, Watch};
use crate::network::FitOptions;
use crate::numeric::stats::mean;
use crate::{ModelError, Normaliser};

#[derive(Default)]
pub(crate) struct Drift;

impl Statistic for Drift {
    const KIND: Kind = Kind::Drift;
    const ALPHA: f64 = 0.2;

    fn watches(&self) -> Vec<Watch> {
        let mean = Watch { side: Side::Both, least: 1.0 };
        let trend = Watch { side: Side::Both, least: 0.5 };
        vec![mean, trend]
    }

    fn fit(
        &mut self,
        _set: &TrainingSet,
        _windows: &[(&Window, &Normaliser)],
        _options: &FitOptions,
        _progress: &mut dyn FnMut(Progress),
    ) -> Result<(), ModelError> {
        Ok(())
    }

    fn measure(&self, windows: &[(&Window, &Normaliser)]) -> Result<Vec<Vec<f64>>, ModelError> {
        Ok(windows
            .iter()
            .map(|(window, normaliser)| means_and_trends(window, normaliser))
            .collect())
    }

    fn params(&self) -> serde_json::Value {
        json!({})
    }

    fn weights(&self) -> Vec<f32> {
        Vec::new()
    }

    fn load(_params: &serde_json::Value, _weights: &[f32]) -> Result<Self, ModelError> {
        Ok(Self)
    }
}

/// For each field its normalised mean, and the rise from the first half of the window to the
/// second.
fn means_and_trends(window: &Window, normaliser: &Normaliser) -> Vec<f64> {
    let half = window.length() / 2;
    let mut statistics = Vec::with_capacity(2 * window.fields);
    for field in 0..window.fields {
        let values: Vec<f64> =
            window.field(field).map(|value| normaliser.apply(field, value)).collect();
        let (early, late) = values.split_at(half);
        statistics.push(mean(&values));
        statistics.push(mean(late) - mean(early));
    }
    statistics
}
