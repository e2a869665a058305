//! A statistic of windows, watched by a control chart.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tidewire_stream::Window;

use super::{Detector, Kind, Memory, Part, Progress, Score, TrainingSet, corrupt};
use crate::chart::{Base, Chart, Track, Watch};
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

    /// One per statistic of a field.
    fn watches(&self) -> Vec<Watch>;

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

    fn params(&self) -> serde_json::Value;
    fn weights(&self) -> Vec<f32>;
    fn load(params: &serde_json::Value, weights: &[f32]) -> Result<Self, ModelError>;
}

/// Windows of calibration before a series unseen in training is scored.
const CALIBRATION_WINDOWS: usize = 24;

#[derive(Default)]
pub(crate) struct Charted<S> {
    statistic: S,
    trained: Option<Trained>,
}

#[derive(Clone, Serialize, Deserialize)]
struct Trained {
    chart: Chart,
    normalisers: BTreeMap<String, Normaliser>,
    /// For each field, how much more it varies over the whole training than over a calibration: a
    /// temperature that stands still for a minute is not bound to stand still.
    widening: Vec<f64>,
}

/// The state of one series in a detector.
#[derive(Debug)]
pub(crate) enum SeriesState {
    Calibrating(Vec<Window>),
    Known {
        normaliser: Arc<Normaliser>,
        base: Arc<Base>,
        track: Track,
        first: Option<StartupCheck>,
    },
}

/// What a detector has learned about a series since training.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Baseline(Normaliser, Base, Track);

impl SeriesState {
    /// `None` until the series is calibrated and has passed its start-up check.
    pub(crate) fn baseline(&self) -> Option<Baseline> {
        let Self::Known { normaliser, base, track, first: None } = self else { return None };
        Some(Baseline(Normaliser::clone(normaliser), Base::clone(base), track.clone()))
    }
}

impl From<Baseline> for SeriesState {
    fn from(Baseline(normaliser, base, track): Baseline) -> Self {
        Self::Known { normaliser: normaliser.into(), base: base.into(), track, first: None }
    }
}

/// The first windows of a series known from training. If hardly any matches the baseline, the
/// machine was remounted or runs at another speed, and the series is recalibrated.
#[derive(Debug, Default)]
pub(crate) struct StartupCheck {
    begun: Option<i64>,
    count: usize,
    above: usize,
}

/// Windows and time needed to decide that a known series has changed: a transient is no change.
const STARTUP_WINDOWS: usize = 8;
const STARTUP_NS: i64 = 3_000_000_000;

impl StartupCheck {
    /// Takes the next window. Returns whether the series has changed, or `None` while undecided.
    fn push(&mut self, end: i64, above: bool) -> Option<bool> {
        let begun = *self.begun.get_or_insert(end);
        self.count += 1;
        self.above += usize::from(above);
        let enough = self.count >= STARTUP_WINDOWS && end.saturating_sub(begun) >= STARTUP_NS;
        enough.then(|| 4 * self.above >= 3 * self.count)
    }
}

impl<S: Statistic> Charted<S> {
    pub(crate) fn load(part: &Part) -> Result<Self, ModelError> {
        fn get<T: DeserializeOwned>(part: &Part, name: &str) -> Result<T, ModelError> {
            serde_json::from_value(part.params[name].clone())
                .map_err(|e| corrupt(part.kind, format!("{name}: {e}")))
        }
        let trained = Trained {
            chart: get(part, "chart")?,
            normalisers: get(part, "normalisers")?,
            widening: get(part, "widening")?,
        };
        Ok(Self {
            statistic: S::load(&part.params["statistic"], &part.weights)?,
            trained: Some(trained),
        })
    }

    fn trained(&self) -> Result<&Trained, ModelError> {
        self.trained.as_ref().ok_or_else(|| corrupt(S::KIND, "it has not been trained"))
    }

    /// Returns whether a window's series is calibrated; if not, uses the window for calibration.
    fn ensure_calibrated(&self, window: &Window, memory: &mut Memory) -> Result<bool, ModelError> {
        let trained = self.trained()?;
        let seen = memory.series.entry(window.series.clone()).or_insert_with(|| {
            let name = window.series.name();
            match (trained.normalisers.get(&name), trained.chart.known(&name)) {
                (Some(normaliser), Some(base)) => SeriesState::Known {
                    normaliser: Arc::new(normaliser.clone()),
                    base: Arc::new(base),
                    track: Track::default(),
                    first: Some(StartupCheck::default()),
                },
                _ => SeriesState::Calibrating(Vec::new()),
            }
        });
        let SeriesState::Calibrating(windows) = seen else { return Ok(true) };
        windows.push(window.clone());
        if windows.len() >= CALIBRATION_WINDOWS {
            let rows: Vec<f64> = windows.iter().flat_map(|w| w.values.iter().copied()).collect();
            let mut normaliser = Normaliser::fit(window.fields, &rows);
            for ((_, scale), widening) in normaliser.fields.iter_mut().zip(&trained.widening) {
                *scale *= widening;
            }
            let pairs: Vec<_> = windows.iter().map(|w| (w, &normaliser)).collect();
            let base = trained.chart.calibrate(&self.statistic.measure(&pairs)?);
            *seen = SeriesState::Known {
                normaliser: Arc::new(normaliser),
                base: Arc::new(base),
                track: Track::default(),
                first: None,
            };
        }
        Ok(false)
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
        let mut normalisers = BTreeMap::new();
        for (key, windows) in set.windows.iter().filter(|(_, w)| !w.is_empty()) {
            let rows: Vec<f64> = windows.iter().flat_map(|w| w.values.iter().copied()).collect();
            normalisers.insert(key.name(), Normaliser::fit(fields, &rows));
        }
        let mut pairs = Vec::with_capacity(windows);
        for (key, windows) in &set.windows {
            if let Some(normaliser) = normalisers.get(&key.name()) {
                pairs.extend(windows.iter().map(|w| (w, normaliser)));
            }
        }
        let mut learned = Vec::with_capacity(windows);
        let mut rest = pairs.as_slice();
        for count in set.windows.values().map(Vec::len).filter(|n| *n > 0) {
            let (own, others) = rest.split_at(count);
            learned.extend(own.iter().enumerate().filter(|(i, _)| is_learned(*i)).map(|(_, p)| *p));
            rest = others;
        }
        self.statistic.fit(set, &learned, options, progress)?;
        let mut measured: BTreeMap<String, Vec<Vec<f64>>> = BTreeMap::new();
        for ((window, _), values) in pairs.iter().zip(self.statistic.measure(&pairs)?) {
            measured.entry(window.series.name()).or_default().push(values);
        }
        let widening = widening(fields, set, &normalisers);
        let chart = Chart::fit(fields, &self.statistic.watches(), S::ALPHA, &measured);
        self.trained = Some(Trained { chart, normalisers, widening });
        Ok(())
    }

    fn score(
        &self,
        windows: &[Window],
        memory: &mut Memory,
    ) -> Result<Vec<Option<Score>>, ModelError> {
        let trained = self.trained()?;
        let mut chosen = Vec::new();
        for (i, window) in windows.iter().enumerate() {
            if self.ensure_calibrated(window, memory)?
                && let Some(SeriesState::Known { normaliser, .. }) =
                    memory.series.get(&window.series)
            {
                chosen.push((i, normaliser.clone()));
            }
        }
        let pairs: Vec<_> = chosen.iter().map(|(i, n)| (&windows[*i], n.as_ref())).collect();
        let measured = self.statistic.measure(&pairs)?;
        let (mut scores, mut changed) = (vec![None; windows.len()], Vec::new());
        for ((i, _), values) in chosen.iter().zip(measured) {
            let Some(seen) = memory.series.get_mut(&windows[*i].series) else { continue };
            let SeriesState::Known { base, track, first, .. } = seen else {
                changed.push(*i);
                continue;
            };
            let reading = trained.chart.update(base, &values, track);
            let above = reading.value > reading.limit;
            match first.as_mut().and_then(|own| own.push(windows[*i].end, above)) {
                Some(true) => {
                    tracing::warn!(series = %windows[*i].series, "it differs from the training data from the start: its current behaviour becomes the baseline");
                    *seen = SeriesState::Calibrating(Vec::new());
                }
                Some(false) => *first = None,
                None => {}
            }
            scores[*i] = Some(Score {
                kind: S::KIND,
                value: reading.value,
                threshold: reading.limit,
                contributions: reading.fields,
            });
        }
        if !changed.is_empty() {
            let rest: Vec<Window> = changed.iter().map(|i| windows[*i].clone()).collect();
            for (i, score) in changed.into_iter().zip(self.score(&rest, memory)?) {
                scores[i] = score;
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
        for stretch in windows.chunks_exact(CALIBRATION_WINDOWS) {
            let rows: Vec<f64> = stretch.iter().flat_map(|w| w.values.iter().copied()).collect();
            let part = Normaliser::fit(fields, &rows);
            for (f, ratios) in ratios.iter_mut().enumerate() {
                ratios.push(whole.fields[f].1 / part.fields[f].1);
            }
        }
    }
    ratios.iter().map(|r| if r.is_empty() { 1.0 } else { quantile(r, 0.5).max(1.0) }).collect()
}
