//! Forecasts with Chronos-Bolt: for any horizon, and in the units of the series.
//!
//! One *pass* of the network predicts a fixed number of steps. It gives a *path*, a value for each
//! step, for each quantile *level*, such as 0.5 for the median.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use tidewire_forecast::{Prediction, Pretrained};

use super::checkpoint::{Checkpoint, damaged};
use super::context::{SeriesContext, last};
use super::error::BoltError;
use super::network::BoltNetwork;
use crate::numeric::stats::quantile_of_sorted;

/// The model's outermost quantiles are 0.1 and 0.9. A normal distribution has those of 0.05 and
/// 0.95 this much further out.
const WIDENING: f64 = 1.6449 / 1.2816;

/// For each quantile level, a value for each step.
type Quantiles = Vec<Vec<f64>>;

/// A loaded model. Clones share the weights.
#[derive(Clone)]
pub struct Bolt {
    name: String,
    dir: Arc<Path>,
    network: Arc<BoltNetwork>,
}

impl Bolt {
    /// Loads a folder or, if there is none, the cached model of that name. It never downloads.
    ///
    /// # Errors
    /// There is no such model, or its files are damaged or of another architecture.
    pub fn open(name_or_dir: impl AsRef<Path>) -> Result<Self, BoltError> {
        Self::new(&Checkpoint::open(name_or_dir)?)
    }

    /// # Errors
    /// A tensor is missing, has another shape than the configuration implies, or is not finite.
    pub fn new(checkpoint: &Checkpoint) -> Result<Self, BoltError> {
        let network = Arc::new(BoltNetwork::load(checkpoint)?);
        Ok(Self { name: checkpoint.name.clone(), dir: checkpoint.dir().into(), network })
    }

    /// The levels of [`quantiles`](Self::quantiles), ascending.
    pub fn levels(&self) -> &[f64] {
        &self.network.config.chronos.quantiles
    }

    /// For each series and quantile level, the next `steps` values. Values that are not finite
    /// count as missing, and a series without any other gets NaN.
    ///
    /// Beyond one forward pass this follows the reference implementation: each quantile's path is
    /// appended to the history and forecast again, and the quantiles of all results are taken. Each
    /// further pass so costs one for each level.
    ///
    /// # Errors
    /// The tensor library fails, or damaged weights overflow.
    pub fn quantiles(&self, series: &[&[f64]], steps: usize) -> Result<Vec<Quantiles>, BoltError> {
        let mut forecasts = self.one_pass(series)?;
        for (history, paths) in series.iter().zip(&mut forecasts) {
            // The paths of a series without values are NaN, and are only padded.
            while paths[0].len() < steps && paths[0][0].is_finite() {
                self.extend_paths(history, paths)?;
            }
            for path in paths {
                path.resize(steps, f64::NAN);
            }
        }
        Ok(forecasts)
    }

    /// Appends the steps of one more pass to each path.
    fn extend_paths(&self, history: &[f64], paths: &mut Quantiles) -> Result<(), BoltError> {
        let chronos = &self.network.config.chronos;
        let history = last(history, chronos.context_length);
        let extended: Vec<Vec<f64>> = paths
            .iter()
            .map(|path| [history, last(path, chronos.context_length)].concat())
            .collect();
        let extended: Vec<&[f64]> = extended.iter().map(Vec::as_slice).collect();
        let continuations = self.one_pass(&extended)?;

        for step in 0..chronos.prediction_length {
            let mut samples: Vec<f64> =
                continuations.iter().flatten().map(|path| path[step]).collect();
            samples.sort_by(f64::total_cmp);
            for (path, level) in paths.iter_mut().zip(self.levels()) {
                path.push(quantile_of_sorted(&samples, *level));
            }
        }
        Ok(())
    }

    fn one_pass(&self, series: &[&[f64]]) -> Result<Vec<Quantiles>, BoltError> {
        let chronos = &self.network.config.chronos;

        // Only the series that have a value go through the network.
        let mut indices = Vec::new();
        let mut contexts = Vec::new();
        for (index, values) in series.iter().enumerate() {
            if let Some(context) = SeriesContext::new(values, chronos.context_length) {
                indices.push(index);
                contexts.push(context);
            }
        }
        let outputs = self.network.quantiles(&contexts)?;
        if !outputs.iter().flatten().all(|value| value.is_finite()) {
            return Err(damaged(&self.dir, "the weights give values that are not finite"));
        }

        let unknown = vec![vec![f64::NAN; chronos.prediction_length]; self.levels().len()];
        let mut forecasts = vec![unknown; series.len()];
        for ((index, context), output) in indices.into_iter().zip(contexts).zip(outputs) {
            forecasts[index] = output
                .chunks(chronos.prediction_length)
                .map(|path| path.iter().map(|value| context.scale.invert(*value)).collect())
                .collect();
        }
        Ok(forecasts)
    }
}

impl Pretrained for Bolt {
    fn name(&self) -> &str {
        &self.name
    }

    fn predict(&self, series: &[&[f64]], steps: usize) -> Result<Vec<Prediction>, String> {
        let forecasts = self.quantiles(series, steps).map_err(|error| error.to_string())?;

        // A configuration without these three levels is refused when it is read.
        let [low, median, high] =
            [0.1, 0.5, 0.9].map(|wanted| self.levels().partition_point(|level| *level < wanted));
        let predictions = forecasts.into_iter().map(|paths| Prediction {
            values: paths[median].clone(),
            low: widened(&paths[low], &paths[median], f64::min),
            high: widened(&paths[high], &paths[median], f64::max),
        });
        Ok(predictions.collect())
    }
}

/// Moves a path away from the median by [`WIDENING`]. The model's quantiles may cross, so `side`
/// keeps the result below (`f64::min`) or above (`f64::max`) the median.
fn widened(path: &[f64], median: &[f64], side: fn(f64, f64) -> f64) -> Vec<f64> {
    let bounds = path.iter().zip(median).map(|(value, median)| {
        let distance = side(value - median, 0.0);
        (median + distance * WIDENING).clamp(f64::MIN, f64::MAX)
    });
    bounds.collect()
}

impl fmt::Debug for Bolt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Bolt").field("name", &self.name).finish_non_exhaustive()
    }
}
