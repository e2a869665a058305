//! The detectors `autoencoder` and `pca`, which compress a window and rebuild it.
//!
//! Both learn to rebuild normal windows, so a large error means a shape that training has not seen.
//! For each field they give a control chart three statistics: that error, and the spread and the
//! level of the values.

use serde::{Deserialize, Serialize};
use serde_json::json;
use tidewire_stream::Window;

use super::charted::Statistic;
use super::{
    Dimensions, Kind, Progress, TrainingSet, corrupt, is_oversized, normalised, parameter,
};
use crate::chart::{Side, Watch};
use crate::network::{FitOptions, Network, Shape, fit};
use crate::numeric::mean_std;
use crate::{ModelError, Normaliser, Subspace};

/// Error, spread (both logarithms) and level. A level is measured against the scatter of the values
/// themselves: training is too short to have seen how far a mean can wander.
const WATCHES: [Watch; 3] = [
    Watch { side: Side::Upper, least: 0.05 },
    Watch { side: Side::Both, least: 0.05 },
    Watch { side: Side::Both, least: 1.0 },
];

/// Keeps logarithms finite; normalised values have unit spread.
const EPSILON: f64 = 1e-6;

/// Statistics of one normalised field: logarithms, because errors and spreads vary by factors.
fn field_statistics(error: f64, values: &[f64]) -> [f64; 3] {
    let (mean, deviation) = mean_std(values);
    [(error + EPSILON).ln(), (deviation * deviation + EPSILON).ln(), mean]
}

/// The statistics of all fields, from the error of each and the window as `[fields, length]`.
fn window_statistics(errors: impl Iterator<Item = f64>, window: &[f64], length: usize) -> Vec<f64> {
    errors
        .zip(window.chunks_exact(length))
        .flat_map(|(error, values)| field_statistics(error, values))
        .collect()
}

/// Rebuilds windows with a convolutional network.
#[derive(Default)]
pub(crate) struct Autoencoder {
    network: Option<Network>,
    start: Option<Start>,
}

/// Compares a warm start from a similar machine's network with a cold start.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Start {
    /// The warm start was better, and was used.
    pub from_other: bool,
    /// Mean squared error on held-out windows after the warm start.
    pub error: f64,
    /// The same error after a cold start.
    pub own_error: f64,
}

/// One in this many windows, at the end, is held out for the comparison.
const HOLDOUT_RATIO: usize = 5;

/// Trains one network from the weights in `warm` and one from random weights, and compares them.
fn compare_starts(
    shape: Shape,
    learned: &[f32],
    held_out: &[f32],
    warm: &FitOptions,
) -> Result<Start, ModelError> {
    let cold = FitOptions { from: None, ..warm.clone() };
    let error = mean_error(&fit(shape, learned, warm, &mut |_| {})?, held_out)?;
    let own_error = mean_error(&fit(shape, learned, &cold, &mut |_| {})?, held_out)?;
    Ok(Start { from_other: error < own_error, error, own_error })
}

fn mean_error(network: &Network, windows: &[f32]) -> Result<f64, ModelError> {
    let errors = network.errors(windows)?;
    Ok(errors.iter().map(|error| f64::from(*error)).sum::<f64>() / errors.len() as f64)
}

impl Autoencoder {
    fn network(&self) -> Result<&Network, ModelError> {
        self.network.as_ref().ok_or_else(|| corrupt(Kind::Autoencoder, "it has no network"))
    }
}

impl Statistic for Autoencoder {
    const KIND: Kind = Kind::Autoencoder;
    const ALPHA: f64 = 0.35;
    const MIN_WINDOWS: usize = 32;

    fn dimensions(&self) -> Dimensions {
        let Some(network) = &self.network else { return Dimensions::default() };
        let Shape { length, channels, .. } = network.shape();
        Dimensions { fields: Some(channels), rows: Some(length) }
    }

    fn watches(&self) -> Vec<Watch> {
        WATCHES.to_vec()
    }

    fn fit(
        &mut self,
        set: &TrainingSet,
        windows: &[(&Window, &Normaliser)],
        options: &FitOptions,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<(), ModelError> {
        let shape = Shape::new(set.length, set.fields.len())?;
        let input: Vec<f32> = windows
            .iter()
            .flat_map(|(window, normaliser)| normalised(window, normaliser))
            .map(|value| value as f32)
            .collect();

        let mut options = options.clone();
        if options.from.is_some() {
            let learned_windows = windows.len() / HOLDOUT_RATIO * (HOLDOUT_RATIO - 1);
            let (learned, held_out) =
                input.split_at(learned_windows * shape.length * shape.channels);
            let start = compare_starts(shape, learned, held_out, &options)?;
            if !start.from_other {
                options.from = None;
            }
            self.start = Some(start);
        }

        self.network = Some(fit(shape, &input, &options, progress)?);
        Ok(())
    }

    fn measure(&self, windows: &[(&Window, &Normaliser)]) -> Result<Vec<Vec<f64>>, ModelError> {
        let network = self.network()?;
        let Shape { length, channels, .. } = network.shape();
        let normalised_windows: Vec<Vec<f64>> =
            windows.iter().map(|(window, normaliser)| normalised(window, normaliser)).collect();
        let input: Vec<f32> =
            normalised_windows.iter().flatten().map(|value| *value as f32).collect();
        let errors = network.errors(&input)?;

        let measured =
            normalised_windows.iter().zip(errors.chunks_exact(channels)).map(|(window, errors)| {
                window_statistics(errors.iter().copied().map(f64::from), window, length)
            });
        Ok(measured.collect())
    }

    fn params(&self) -> serde_json::Value {
        let mut params = json!({ "shape": self.network.as_ref().map(Network::shape) });
        if let Some(start) = self.start {
            params["start"] = json!(start);
        }
        params
    }

    fn weights(&self) -> Vec<f32> {
        self.network.as_ref().map(|network| network.weights().to_vec()).unwrap_or_default()
    }

    fn load(params: &serde_json::Value, weights: &[f32]) -> Result<Self, ModelError> {
        let shape: Shape = parameter(Self::KIND, params, "shape")?;
        if shape.channels == 0 || is_oversized(shape.length, shape.channels) {
            return Err(corrupt(Kind::Autoencoder, "the size of its windows is out of range"));
        }
        // Hidden sizes follow from the others: a header with different ones is corrupt.
        if Shape::new(shape.length, shape.channels).ok() != Some(shape) {
            return Err(corrupt(Kind::Autoencoder, "its layer sizes are inconsistent"));
        }
        let start = serde_json::from_value(params["start"].clone()).ok();
        Ok(Self { network: Some(Network::from_weights(shape, weights.to_vec())?), start })
    }
}

/// Rebuilds windows from their principal components.
#[derive(Default)]
pub(crate) struct Pca {
    length: usize,
    fields: usize,
    subspace: Option<Subspace>,
}

/// The share of variance that the components must explain, and their maximum number.
const EXPLAINED_VARIANCE: f64 = 0.95;
const MAX_COMPONENTS: usize = 24;

impl Statistic for Pca {
    const KIND: Kind = Kind::Pca;
    const ALPHA: f64 = 0.35;

    fn dimensions(&self) -> Dimensions {
        Dimensions { fields: Some(self.fields), rows: Some(self.length) }
    }

    fn watches(&self) -> Vec<Watch> {
        WATCHES.to_vec()
    }

    fn fit(
        &mut self,
        set: &TrainingSet,
        windows: &[(&Window, &Normaliser)],
        options: &FitOptions,
        _progress: &mut dyn FnMut(Progress),
    ) -> Result<(), ModelError> {
        self.length = set.length;
        self.fields = set.fields.len();

        let stride = windows.len().div_ceil(options.windows.max(1)).max(1);
        let input: Vec<f64> = windows
            .iter()
            .step_by(stride)
            .flat_map(|(window, normaliser)| normalised(window, normaliser))
            .collect();
        let size = self.length * self.fields;
        self.subspace =
            Some(Subspace::fit(size, &input, EXPLAINED_VARIANCE, MAX_COMPONENTS, options.seed));
        Ok(())
    }

    fn measure(&self, windows: &[(&Window, &Normaliser)]) -> Result<Vec<Vec<f64>>, ModelError> {
        let subspace =
            self.subspace.as_ref().ok_or_else(|| corrupt(Kind::Pca, "it has no components"))?;
        let measured = windows.iter().map(|(window, normaliser)| {
            let values = normalised(window, normaliser);
            let residual = subspace.residual(&values);
            let errors = residual.chunks_exact(self.length).map(mean_square);
            window_statistics(errors, &values, self.length)
        });
        Ok(measured.collect())
    }

    fn params(&self) -> serde_json::Value {
        json!({ "length": self.length, "fields": self.fields })
    }

    fn weights(&self) -> Vec<f32> {
        self.subspace.as_ref().map(Subspace::weights).unwrap_or_default()
    }

    fn load(params: &serde_json::Value, weights: &[f32]) -> Result<Self, ModelError> {
        let length = pca_dimension(params, "length")?;
        let fields = pca_dimension(params, "fields")?;
        let subspace = Subspace::from_weights(length * fields, weights)
            .ok_or_else(|| corrupt(Kind::Pca, "its components have the wrong length"))?;
        Ok(Self { length, fields, subspace: Some(subspace) })
    }
}

/// Reads a size from a model file. The bound keeps the product of two from overflowing.
fn pca_dimension(params: &serde_json::Value, name: &str) -> Result<usize, ModelError> {
    match params[name].as_u64() {
        Some(size) if (1..1 << 20).contains(&size) => Ok(size as usize),
        _ => Err(corrupt(Kind::Pca, format!("{name} is missing or out of range"))),
    }
}

fn mean_square(values: &[f64]) -> f64 {
    values.iter().map(|value| value * value).sum::<f64>() / values.len() as f64
}
