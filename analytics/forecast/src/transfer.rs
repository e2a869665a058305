//! Runs a pretrained model beside the built-in methods, at a cost that no horizon or history raises.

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
        let (age, steps) = (forecaster.series.history.end() - self.origin, forecaster.steps);
        if age > steps / 4 {
            return None;
        }
        let rest = |own: &[f64]| own.get(age..age + steps).map(<[f64]>::to_vec);
        let Prediction { values, low, high } = &self.prediction;
        Some(Prediction { values: rest(values)?, low: rest(low)?, high: rest(high)? })
    }
}

fn stride(forecaster: &Forecaster) -> usize {
    forecaster.steps.div_ceil(MODEL_STEPS)
}

/// Where the model is to run: at the end of the series, and at up to `count` complete backtests.
///
/// Half of them are the latest. The others are those where the built-in methods expected the largest
/// change: a quiet night does not show whether the model knows the morning.
pub(crate) fn origins(forecaster: &Forecaster, count: usize) -> Vec<usize> {
    let Forecaster { backtests, series, weights, steps, .. } = forecaster;
    let history = &series.history;
    let first = if history.start() == 0 { 0 } else { history.start() + series.memory / 2 };
    let is_usable = |test: &&Backtest| test.origin >= first && backtests.is_complete(test);
    let latest: Vec<&Backtest> = backtests.all.iter().rev().filter(is_usable).collect();
    let change = |test| backtests.combine(test, weights).iter().map(|it| it.abs()).sum::<f32>();
    let mut largest: Vec<(f32, &Backtest)> = latest.iter().map(|it| (change(it), *it)).collect();
    largest.sort_by(|one, other| other.0.total_cmp(&one.0));
    let largest = largest.into_iter().map(|(_, test)| test).collect();
    let mut chosen: Vec<&Backtest> = Vec::new();
    for (tests, limit) in [(latest, count.div_ceil(2)), (largest, count)] {
        for test in tests {
            let is_apart =
                |other: &&Backtest| other.origin.abs_diff(test.origin) >= steps.div_ceil(2);
            if chosen.len() < limit && chosen.iter().all(is_apart) {
                chosen.push(test);
            }
        }
    }
    let untested = chosen.into_iter().filter(|test| test.pretrained.is_empty());
    let origins = untested.map(|test| test.origin).chain([history.end()]);
    origins.filter(|origin| count_known(history.before(*origin, series.memory)) > 0).collect()
}

/// The model's input at an origin. Values are picked, not averaged, so that the interval covers
/// single values.
pub(crate) fn context(forecaster: &Forecaster, origin: usize) -> Vec<f64> {
    let values = forecaster.series.history.before(origin, forecaster.series.memory);
    let picked = values.rchunks(stride(forecaster)).take(MODEL_CONTEXT).rev();
    let picked =
        picked.map(|own| own.iter().copied().rfind(|it| it.is_finite()).unwrap_or(f64::NAN));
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
    let expand = |own: &[f64]| {
        let value = |horizon: usize| {
            let (next, missing) =
                (horizon.div_ceil(stride) - 1, horizon.next_multiple_of(stride) - horizon);
            own[next] + (own[next.saturating_sub(1)] - own[next]) * missing as f64 / stride as f64
        };
        let is_whole = own.len() == MODEL_STEPS && count_known(own) == MODEL_STEPS;
        is_whole.then(|| (1..=MODEL_STEPS * stride).map(value).collect::<Vec<f64>>())
    };
    let (values, low, high) =
        (expand(&output.values)?, expand(&output.low)?, expand(&output.high)?);
    let backtests = &mut forecaster.backtests;
    if let Some(test) = backtests.all.iter_mut().find(|test| test.origin == origin) {
        test.pretrained = test.changes(backtests.horizons.iter().map(|it| values[it - 1]));
    }
    let prediction = Prediction { values, low, high };
    (origin == forecaster.series.history.end()).then_some(ModelForecast { origin, prediction })
}

/// The weighted mean of two forecasts. If `own` has no interval, it gets the widths of the model's.
pub(crate) fn mix(own: &Prediction, model: &Prediction, share: f64) -> Prediction {
    let mean = |own: f64, model: f64| own + share * (model - own);
    let values = own.values.iter().zip(&model.values).map(|(own, model)| mean(*own, *model));
    let end = |own_ends: &[f64], model_ends: &[f64]| {
        let end = |at: usize| {
            let borrowed = own.values[at] + model_ends[at] - model.values[at];
            mean(own_ends.get(at).copied().unwrap_or(borrowed), model_ends[at])
        };
        (0..model_ends.len()).map(end).collect()
    };
    Prediction {
        values: values.collect(),
        low: end(&own.low, &model.low),
        high: end(&own.high, &model.high),
    }
}
