//! The training and scoring that the detectors `autoencoder`, `pca`, `drift` and `shock` share.
//!
//! Each of them is a [`Statistic`], which reduces a window of rows to a few numbers per field.
//! [`Charted`] makes a [`Detector`] of it: it normalises each series, and has a control [`Chart`]
//! compare the numbers with their *baseline* from training. A series without a baseline is first
//! *calibrated*: its first windows are taken for normal.

use std::collections::BTreeMap;

use serde_json::json;
use tidewire_stream::{SeriesKey, Window};

use super::series::{SeriesState, StartupCheck, StartupVerdict};
use super::{
    Detector, Dimensions, Kind, Memory, Part, Progress, Score, TrainingSet, corrupt, parameter,
};
use crate::chart::{Chart, Watch};
use crate::network::FitOptions;
use crate::numeric::quantile;
use crate::{ModelError, Normaliser};

/// Reduces windows to a few statistics per field.
pub(crate) trait Statistic: Default + Send + Sync {
    const KIND: Kind;
    /// Weight of the newest window in the smoothed chart.
    const ALPHA: f64;
    /// The minimum number of training windows.
    const MIN_WINDOWS: usize = 8;

    /// How each of a field's statistics is watched.
    fn watches(&self) -> Vec<Watch>;

    /// The windows that it can measure once it is fitted.
    fn dimensions(&self) -> Dimensions {
        Dimensions::default()
    }

    /// Learns from the training windows that are not held out for the limits.
    fn fit(
        &mut self,
        set: &TrainingSet,
        windows: &[(&Window, &Normaliser)],
        options: &FitOptions,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<(), ModelError>;

    /// `fields x watches` values per window, field by field.
    fn measure(&self, windows: &[(&Window, &Normaliser)]) -> Result<Vec<Vec<f64>>, ModelError>;

    /// The part of the statistic that a model file holds as JSON.
    fn params(&self) -> serde_json::Value;

    /// The part that the file holds in binary.
    fn weights(&self) -> Vec<f32>;

    /// Restores the statistic from those two parts.
    fn load(params: &serde_json::Value, weights: &[f32]) -> Result<Self, ModelError>;
}

/// Windows of calibration before a series unseen in training is scored.
const CALIBRATION_WINDOWS: usize = 24;

#[derive(Default)]
pub(crate) struct Charted<S> {
    statistic: S,
    trained: Option<TrainedChart>,
}

#[derive(Clone)]
struct TrainedChart {
    chart: Chart,
    /// The normaliser of each trained series, by its name.
    normalisers: BTreeMap<String, Normaliser>,
    /// For each field, how much more it varies over the whole training than over a calibration: a
    /// temperature that stands still for a minute is not bound to stand still.
    widening: Vec<f64>,
}

impl TrainedChart {
    /// Whether all parts are for this many fields, with `watches` statistics each. Those of a
    /// damaged file may not be.
    fn is_valid_for(&self, fields: usize, watches: usize) -> bool {
        self.chart.is_valid_for(fields, watches)
            && self.normalisers.values().all(|normaliser| normaliser.fields.len() == fields)
            && self.widening.len() == fields
    }

    fn initial_state(&self, series: &SeriesKey) -> SeriesState {
        let name = series.name();
        match (self.normalisers.get(&name), self.chart.known(&name)) {
            (Some(normaliser), Some(base)) => {
                SeriesState::known(normaliser.clone(), base, Some(StartupCheck::default()))
            }
            _ => SeriesState::Calibrating(Vec::new()),
        }
    }
}

impl<S: Statistic> Charted<S> {
    pub(crate) fn load(part: &Part, expected: Dimensions) -> Result<Self, ModelError> {
        let trained = TrainedChart {
            chart: parameter(part.kind, &part.params, "chart")?,
            normalisers: parameter(part.kind, &part.params, "normalisers")?,
            widening: parameter(part.kind, &part.params, "widening")?,
        };
        let statistic = S::load(&part.params["statistic"], &part.weights)?;

        // A part that is loaded without a header only has to agree with itself.
        let fields = expected.fields.unwrap_or(trained.widening.len());
        statistic.dimensions().check(part.kind, Dimensions { fields: Some(fields), ..expected })?;
        if !trained.is_valid_for(fields, statistic.watches().len()) {
            let what = format!("its baselines and limits are not valid for {fields} fields");
            return Err(corrupt(part.kind, what));
        }
        Ok(Self { statistic, trained: Some(trained) })
    }

    fn trained(&self) -> Result<&TrainedChart, ModelError> {
        self.trained.as_ref().ok_or_else(|| corrupt(S::KIND, "it has not been trained"))
    }

    /// Returns whether a window's series is calibrated; if not, uses the window for calibration.
    fn ensure_calibrated(&self, window: &Window, memory: &mut Memory) -> Result<bool, ModelError> {
        let trained = self.trained()?;
        let state = memory
            .series
            .entry(window.series.clone())
            .or_insert_with(|| trained.initial_state(&window.series));
        let SeriesState::Calibrating(windows) = state else { return Ok(true) };

        windows.push(window.clone());
        if windows.len() >= CALIBRATION_WINDOWS {
            *state = self.calibrate(trained, window.fields, windows)?;
        }
        Ok(false)
    }

    fn calibrate(
        &self,
        trained: &TrainedChart,
        fields: usize,
        windows: &[Window],
    ) -> Result<SeriesState, ModelError> {
        let mut normaliser = fit_normaliser(fields, windows);
        for ((_, scale), widening) in normaliser.fields.iter_mut().zip(&trained.widening) {
            *scale *= widening;
        }

        let inputs: Vec<_> = windows.iter().map(|window| (window, &normaliser)).collect();
        let base = trained.chart.calibrate(&self.statistic.measure(&inputs)?);
        Ok(SeriesState::known(normaliser, base, None))
    }

    /// The index and the statistics of each window whose series is calibrated, measured in one
    /// batch. The other windows are used for calibration.
    fn measure_calibrated(
        &self,
        windows: &[Window],
        memory: &mut Memory,
    ) -> Result<impl Iterator<Item = (usize, Vec<f64>)> + use<S>, ModelError> {
        let mut calibrated = Vec::new();
        for (index, window) in windows.iter().enumerate() {
            if self.ensure_calibrated(window, memory)?
                && let Some(SeriesState::Known { normaliser, .. }) =
                    memory.series.get(&window.series)
            {
                calibrated.push((index, normaliser.clone()));
            }
        }

        let inputs: Vec<_> = calibrated
            .iter()
            .map(|(index, normaliser)| (&windows[*index], normaliser.as_ref()))
            .collect();
        let measured = self.statistic.measure(&inputs)?;
        Ok(calibrated.into_iter().map(|(index, _)| index).zip(measured))
    }
}

impl<S: Statistic> Detector for Charted<S> {
    fn kind(&self) -> Kind {
        S::KIND
    }

    fn train(
        &mut self,
        set: &TrainingSet,
        options: &FitOptions,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<(), ModelError> {
        let fields = set.fields.len();
        let windows = set.len();
        if windows < S::MIN_WINDOWS {
            return Err(ModelError::TooLittleData {
                kind: S::KIND.name(),
                windows,
                length: set.length,
                needed: S::MIN_WINDOWS,
            });
        }

        let normalisers: BTreeMap<String, Normaliser> = set
            .windows
            .iter()
            .filter(|(_, windows)| !windows.is_empty())
            .map(|(key, windows)| (key.name(), fit_normaliser(fields, windows)))
            .collect();

        // The statistic learns only some of the windows, but the chart is fitted to all.
        let mut inputs = Vec::with_capacity(windows);
        let mut learned = Vec::with_capacity(windows);
        for (key, windows) in &set.windows {
            let Some(normaliser) = normalisers.get(&key.name()) else { continue };
            for (index, window) in windows.iter().enumerate() {
                inputs.push((window, normaliser));
                if is_learned(index) {
                    learned.push((window, normaliser));
                }
            }
        }
        self.statistic.fit(set, &learned, options, progress)?;

        let mut measured: BTreeMap<String, Vec<Vec<f64>>> = BTreeMap::new();
        for ((window, _), values) in inputs.iter().zip(self.statistic.measure(&inputs)?) {
            measured.entry(window.series.name()).or_default().push(values);
        }
        let widening = widening(fields, set, &normalisers);
        let chart = Chart::fit(fields, &self.statistic.watches(), S::ALPHA, &measured);
        self.trained = Some(TrainedChart { chart, normalisers, widening });
        Ok(())
    }

    fn score(
        &self,
        windows: &[Window],
        memory: &mut Memory,
    ) -> Result<Vec<Option<Score>>, ModelError> {
        let trained = self.trained()?;
        let mut scores = vec![None; windows.len()];
        let mut to_repeat = Vec::new();
        for (index, values) in self.measure_calibrated(windows, memory)? {
            let window = &windows[index];
            let Some(state) = memory.series.get_mut(&window.series) else { continue };
            let SeriesState::Known { base, track, startup, .. } = state else {
                // An earlier window of this batch has failed the start-up check, so this one was
                // measured with a normaliser that no longer holds.
                to_repeat.push(index);
                continue;
            };

            let reading = trained.chart.update(base, &values, track);
            if let Some(check) = startup {
                match check.push(window.end, reading.value > reading.limit) {
                    StartupVerdict::Undecided => {}
                    StartupVerdict::AsTrained => *startup = None,
                    StartupVerdict::Changed => {
                        tracing::warn!(series = %window.series, "it differs from the training data from the start: its current behaviour becomes the baseline");
                        *state = SeriesState::Calibrating(Vec::new());
                    }
                }
            }
            scores[index] = Some(Score {
                kind: S::KIND,
                value: reading.value,
                threshold: reading.limit,
                contributions: reading.fields,
            });
        }

        if !to_repeat.is_empty() {
            let rest: Vec<Window> = to_repeat.iter().map(|index| windows[*index].clone()).collect();
            for (index, score) in to_repeat.into_iter().zip(self.score(&rest, memory)?) {
                scores[index] = score;
            }
        }
        Ok(scores)
    }

    fn save(&self) -> Result<Part, ModelError> {
        let trained = self.trained()?;
        let weights = self.statistic.weights();
        Ok(Part {
            kind: S::KIND,
            params: json!({
                "statistic": self.statistic.params(),
                "chart": trained.chart,
                "normalisers": trained.normalisers,
                "widening": trained.widening,
            }),
            weight_count: weights.len(),
            weights,
        })
    }
}

/// Consecutive windows that are learned or held out together, since neighbours overlap.
const HOLDOUT_BLOCK_WINDOWS: usize = 32;

/// Every fourth block is held out, so that the limits also cover unlearned windows.
fn is_learned(window: usize) -> bool {
    window / HOLDOUT_BLOCK_WINDOWS % 4 != 3
}

/// Median ratio of the whole training's scale to that of stretches as long as a calibration.
fn widening(
    fields: usize,
    set: &TrainingSet,
    normalisers: &BTreeMap<String, Normaliser>,
) -> Vec<f64> {
    let mut ratios = vec![Vec::new(); fields];
    for (key, windows) in &set.windows {
        let Some(whole) = normalisers.get(&key.name()) else { continue };
        for stretch in windows.as_chunks::<CALIBRATION_WINDOWS>().0 {
            let part = fit_normaliser(fields, stretch);
            for (field, ratios) in ratios.iter_mut().enumerate() {
                let (_, whole_scale) = whole.fields[field];
                let (_, part_scale) = part.fields[field];
                ratios.push(whole_scale / part_scale);
            }
        }
    }
    ratios
        .iter()
        .map(|ratios| if ratios.is_empty() { 1.0 } else { quantile(ratios, 0.5).max(1.0) })
        .collect()
}

fn fit_normaliser(fields: usize, windows: &[Window]) -> Normaliser {
    let rows: Vec<f64> = windows.iter().flat_map(|window| window.values.iter().copied()).collect();
    Normaliser::fit(fields, &rows)
}
