//! Forecasts of any horizon, in the units of the series.

use std::fmt;
use std::path::Path;
use std::sync::Arc;

use tidewire_forecast::{Prediction, Pretrained};

use super::checkpoint::{Checkpoint, damaged};
use super::context::{Context, last};
use super::error::BoltError;
use super::network::Network;
use crate::numeric::stats::quantile_of_sorted;

/// The model's outermost quantiles are 0.1 and 0.9. A normal distribution has those of 0.05 and 0.95 this much further out.
const WIDENING: f64 = 1.6449 / 1.2816;

/// For each quantile level, a value for each step.
type Quantiles = Vec<Vec<f64>>;

/// A loaded model. Clones share the weights.
#[derive(Clone)]
pub struct Bolt {
    name: String,
    dir: Arc<Path>,
    network: Arc<Network>,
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
        let network = Arc::new(Network::load(checkpoint)?);
        Ok(Self { name: checkpoint.name.clone(), dir: checkpoint.dir().into(), network })
    }

    /// The levels of [`quantiles`](Self::quantiles), ascending.
    pub fn levels(&self) -> &[f64] {
        &self.network.config.chronos.quantiles
    }

    /// For each series and quantile level, the next `steps` values. Values that are not finite count as missing, and a series
    /// without any other gets NaN.
    ///
    /// Beyond one forward pass this follows the reference implementation: each quantile's path is appended to the history and
    /// forecast again, and the quantiles of all results are taken. Each further pass so costs one for each level.
    ///
    /// # Errors
    /// The tensor library fails, or damaged weights overflow.
    pub fn quantiles(&self, series: &[&[f64]], steps: usize) -> Result<Vec<Quantiles>, BoltError> {
        let chronos = &self.network.config.chronos;
        let (levels, pass) = (self.levels(), chronos.prediction_length);
        let mut all = self.one_pass(series)?;
        for (history, paths) in series.iter().zip(&mut all) {
            while paths[0].len() < steps && paths[0][0].is_finite() {
                let extend = |path: &Vec<f64>| {
                    [last(history, chronos.context_length), last(path, chronos.context_length)]
                        .concat()
                };
                let extended: Vec<Vec<f64>> = paths.iter().map(extend).collect();
                let next =
                    self.one_pass(&extended.iter().map(Vec::as_slice).collect::<Vec<_>>())?;
                for step in 0..pass {
                    let mut samples: Vec<f64> = next.iter().flatten().map(|it| it[step]).collect();
                    samples.sort_by(f64::total_cmp);
                    for (path, level) in paths.iter_mut().zip(levels) {
                        path.push(quantile_of_sorted(&samples, *level));
                    }
                }
            }
            paths.iter_mut().for_each(|path| path.resize(steps, f64::NAN));
        }
        Ok(all)
    }

    fn one_pass(&self, series: &[&[f64]]) -> Result<Vec<Quantiles>, BoltError> {
        let chronos = &self.network.config.chronos;
        let pass = chronos.prediction_length;
        let contexts = series.iter().map(|it| Context::of(it, chronos.context_length));
        let (places, contexts): (Vec<usize>, Vec<Context>) =
            contexts.enumerate().filter_map(|(at, context)| Some((at, context?))).unzip();
        let outputs = self.network.quantiles(&contexts)?;
        if !outputs.iter().flatten().all(|value| value.is_finite()) {
            return Err(damaged(&self.dir, "the weights give values that are not finite".into()));
        }
        let mut all = vec![vec![vec![f64::NAN; pass]; self.levels().len()]; series.len()];
        for ((at, context), output) in places.into_iter().zip(contexts).zip(outputs) {
            let invert = |path: &[f32]| path.iter().map(|it| context.scale.invert(*it)).collect();
            all[at] = output.chunks(pass).map(invert).collect();
        }
        Ok(all)
    }
}

impl Pretrained for Bolt {
    fn name(&self) -> &str {
        &self.name
    }

    fn predict(&self, series: &[&[f64]], steps: usize) -> Result<Vec<Prediction>, String> {
        let all = self.quantiles(series, steps).map_err(|error| error.to_string())?;
        let [low, median, high] =
            [0.1, 0.5, 0.9].map(|it| self.levels().partition_point(|level| *level < it));
        let prediction = |paths: Quantiles| {
            // The model's quantiles may cross.
            let bound = |path: &[f64], side: fn(f64, f64) -> f64| {
                let widen = |(end, mid): (&f64, &f64)| mid + side(end - mid, 0.0) * WIDENING;
                path.iter()
                    .zip(&paths[median])
                    .map(widen)
                    .map(|it| it.clamp(f64::MIN, f64::MAX))
                    .collect()
            };
            let (low, high) = (bound(&paths[low], f64::min), bound(&paths[high], f64::max));
            Prediction { values: paths[median].clone(), low, high }
        };
        Ok(all.into_iter().map(prediction).collect())
    }
}

impl fmt::Debug for Bolt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Bolt").field("name", &self.name).finish_non_exhaustive()
    }
}
