//! Runs a pretrained model beside the built-in methods, at a cost that no horizon or history
//! raises.
//!
//! `GridForecaster` calls these steps in order:
//! 1. [`origins`] chooses the positions to forecast from: the end of the series, and the origins
//!    of some *backtests*, the earlier forecasts whose errors decide how much the model counts.
//! 2. [`context`] gives the model's input at each of them.
//! 3. [`accept`] stores the model's output.
//! 4. [`mix`] blends that output with the forecast of the built-in methods.

use crate::backtest::Backtest;
use crate::forecaster::Forecaster;
use crate::history::count_known;
use crate::pretrained::Prediction;

/// The most values that a model gets.
const MODEL_CONTEXT: usize = 2048;

/// The steps that a model forecasts in one pass. For longer horizons it gets every n-th value.
pub(crate) const MODEL_STEPS: usize = 64;

/// A model's forecast, at every step.
#[derive(Clone, Debug)]
pub(crate) struct ModelForecast {
    /// The position of its first value.
    origin: usize,
    prediction: Prediction,
}

impl ModelForecast {
    /// The part after the series' last value, if it is at most a quarter of the horizon old.
    pub fn current(&self, forecaster: &Forecaster) -> Option<Prediction> {
        let age = forecaster.series.history.end() - self.origin;
        let steps = forecaster.steps;
        if age > steps / 4 {
            return None;
        }

        let rest = |values: &[f64]| values.get(age..age + steps).map(<[f64]>::to_vec);
        let Prediction { values, low, high } = &self.prediction;
        Some(Prediction { values: rest(values)?, low: rest(low)?, high: rest(high)? })
    }
}

/// How many steps of the series one step of the model stands for.
fn stride(forecaster: &Forecaster) -> usize {
    forecaster.steps.div_ceil(MODEL_STEPS)
}

/// Where the model is to run: at the end of the series, and at up to `count` complete backtests.
///
/// Half of them are the latest. The others are those where the built-in methods expected the
/// largest change: a quiet night does not show whether the model knows the morning.
pub(crate) fn origins(forecaster: &Forecaster, count: usize) -> Vec<usize> {
    let Forecaster { backtests, series, steps, .. } = forecaster;
    let history = &series.history;

    // Once values have been forgotten, an origin needs half a memory of them left as its context.
    let first_origin = if history.start() == 0 { 0 } else { history.start() + series.memory / 2 };
    let latest: Vec<&Backtest> = backtests
        .tests
        .iter()
        .rev()
        .filter(|test| test.origin >= first_origin && backtests.is_complete(test))
        .collect();
    let largest = by_expected_change(forecaster, &latest);

    let min_distance = steps.div_ceil(2);
    let mut chosen = Vec::new();
    choose_apart(&mut chosen, &latest, count.div_ceil(2), min_distance);
    choose_apart(&mut chosen, &largest, count, min_distance);

    let untested = chosen.into_iter().filter(|test| test.pretrained.is_empty());
    let origins = untested.map(|test| test.origin).chain([history.end()]);
    origins.filter(|origin| count_known(history.before(*origin, series.memory)) > 0).collect()
}

/// Sorts backtests by the change that the built-in methods expected, the largest first.
fn by_expected_change<'a>(forecaster: &Forecaster, tests: &[&'a Backtest]) -> Vec<&'a Backtest> {
    let mut ranked = Vec::with_capacity(tests.len());
    for &test in tests {
        let changes = forecaster.backtests.combine(test, &forecaster.weights);
        let total_change: f32 = changes.iter().map(|change| change.abs()).sum();
        ranked.push((total_change, test));
    }
    ranked.sort_by(|(a, _), (b, _)| b.total_cmp(a));
    ranked.into_iter().map(|(_, test)| test).collect()
}

/// Fills `chosen` up to `limit` with the first `tests` that keep their distance from all in it.
fn choose_apart<'a>(
    chosen: &mut Vec<&'a Backtest>,
    tests: &[&'a Backtest],
    limit: usize,
    min_distance: usize,
) {
    for test in tests {
        if chosen.len() >= limit {
            break;
        }
        if chosen.iter().all(|other| other.origin.abs_diff(test.origin) >= min_distance) {
            chosen.push(test);
        }
    }
}

/// The model's input at an origin. Values are picked, not averaged, so that the interval covers
/// single values.
pub(crate) fn context(forecaster: &Forecaster, origin: usize) -> Vec<f64> {
    let values = forecaster.series.history.before(origin, forecaster.series.memory);
    let chunks = values.rchunks(stride(forecaster)).take(MODEL_CONTEXT).rev();
    let picked = chunks
        .map(|chunk| chunk.iter().copied().rfind(|value| value.is_finite()).unwrap_or(f64::NAN));
    picked.skip_while(|value| value.is_nan()).collect()
}

/// Enters the model's output in the backtest at `origin`. Returns it if that is the end of the
/// series. Output with missing values is ignored.
pub(crate) fn accept(
    forecaster: &mut Forecaster,
    origin: usize,
    output: &Prediction,
) -> Option<ModelForecast> {
    let stride = stride(forecaster);
    let values = upsample(&output.values, stride)?;
    let low = upsample(&output.low, stride)?;
    let high = upsample(&output.high, stride)?;

    let backtests = &mut forecaster.backtests;
    if let Some(test) = backtests.tests.iter_mut().find(|test| test.origin == origin) {
        test.pretrained =
            test.changes(backtests.horizons.iter().map(|horizon| values[horizon - 1]));
    }

    let prediction = Prediction { values, low, high };
    (origin == forecaster.series.history.end()).then_some(ModelForecast { origin, prediction })
}

/// Interpolates the model's output at every step of the series. `None` if it is incomplete.
fn upsample(output: &[f64], stride: usize) -> Option<Vec<f64>> {
    if output.len() != MODEL_STEPS || count_known(output) != MODEL_STEPS {
        return None;
    }

    let values = (1..=MODEL_STEPS * stride).map(|horizon| {
        let index = horizon.div_ceil(stride) - 1;
        let next = output[index];
        let previous = output[index.saturating_sub(1)];
        let steps_to_next = horizon.next_multiple_of(stride) - horizon;
        next + (previous - next) * steps_to_next as f64 / stride as f64
    });
    Some(values.collect())
}

/// The weighted mean of two forecasts, in which the model has the weight `share`. If `built_in` has
/// no interval, it gets the widths of the model's.
pub(crate) fn mix(built_in: &Prediction, model: &Prediction, share: f64) -> Prediction {
    let mix_bounds = |built_in_bounds: &[f64], model_bounds: &[f64]| {
        let bounds = model_bounds.iter().enumerate().map(|(step, &model_bound)| {
            let borrowed = built_in.values[step] + model_bound - model.values[step];
            let built_in_bound = built_in_bounds.get(step).copied().unwrap_or(borrowed);
            lerp(built_in_bound, model_bound, share)
        });
        bounds.collect()
    };

    let pairs = built_in.values.iter().zip(&model.values);
    Prediction {
        values: pairs.map(|(built_in, model)| lerp(*built_in, *model, share)).collect(),
        low: mix_bounds(&built_in.low, &model.low),
        high: mix_bounds(&built_in.high, &model.high),
    }
}

fn lerp(from: f64, to: f64, share: f64) -> f64 {
    from + share * (to - from)
}
