//! Backtests several forecasting methods, and combines them by their recent errors.
//!
//! A *backtest* forecasts from an earlier position of the series, its *origin*, and is compared
//! with the values that followed. The methods that compete are the *candidates*. A *horizon* counts
//! steps ahead, from 1, and a *known* value is one that is not missing.
//!
//! The work has two phases: `record` stores a value and notes which backtests are due, and `update`
//! runs them. A caller can thus record a long history, and pay only for its last backtests.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::backtest::{Backtest, BacktestOutcome, Backtests, MAX_BACKTESTS, Weights};
use crate::calendar::Calendar;
use crate::history::History;
use crate::limits::Limits;
use crate::methods::{Candidate, ExternalPredictor, Method, Methods, Predictor};
use crate::pretrained::Prediction;
use crate::series::Series;

/// A backtest starts every half horizon, and at least once in this many values.
const MAX_ORIGIN_INTERVAL: usize = 97;

/// A young series has about this many backtests in each doubling of its length.
const EARLY_BACKTESTS: usize = 24;

/// With fewer known values there is no backtest, and the forecast repeats the last value.
const MIN_VALUES: usize = 8;

/// How far backtests reach back at most, in values.
const MAX_BACKTEST_SPAN: usize = MAX_BACKTESTS * MAX_ORIGIN_INTERVAL;

/// The older half of the backtests is spread over up to this many days, so that it has a weekend.
const BACKTEST_DAYS: usize = 8;

/// While catching up, the methods are fitted at most once in this many backtests.
const BACKTESTS_PER_FIT: usize = 16;

/// A method with a smaller share of the heaviest one's weight is left out of the forecast.
const MIN_WEIGHT: f64 = 0.02;

/// The trading simulation looks at the outcomes of at most this many backtests.
const MAX_OUTCOMES: usize = 5000;

/// Settings of a [`Forecaster`].
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ForecastOptions {
    /// The forecast horizon, in values.
    pub steps: usize,
    /// How many past values (lags) the regression uses.
    pub inputs: usize,
    /// Values of history that the methods are fitted to.
    pub memory: usize,
    /// Share of values that may lie outside the prediction interval.
    pub miss: f64,
}

impl Default for ForecastOptions {
    fn default() -> Self {
        Self { steps: 24, inputs: 64, memory: 4000, miss: 0.1 }
    }
}

/// A forecast with its prediction interval.
#[derive(Clone, Debug, PartialEq)]
pub struct Forecast {
    /// The next values.
    pub values: Vec<f64>,
    /// The half-width of the prediction interval at each step: 90 % coverage by default. Empty
    /// until there are enough backtests.
    pub widths: Vec<f64>,
    /// The method with the largest weight.
    pub method: Method,
    /// The recent mean error, relative to the naive forecast's. `None` before the first backtest.
    pub beside_last: Option<f64>,
}

/// The result of a backtest that trades on the forecasts. The naive forecast earns nothing.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Earned {
    /// Non-overlapping forecasts that were evaluated.
    pub forecasts: usize,
    /// The forecasts that predicted a move larger than the cost of a trade.
    pub trades: usize,
    /// Trades that earned more than they cost.
    pub paid: usize,
    /// The total profit, in units of the values.
    pub sum: f64,
    /// The profit that chance alone would give: more than twice this is significant.
    pub chance: f64,
}

/// Forecasts equally spaced values. [`GridForecaster`](crate::GridForecaster) takes values with
/// their times, and also knows days and weeks.
///
/// ```
/// use tidewire_forecast::{ForecastOptions, Forecaster, Method};
///
/// let wave = |at: i32| f64::from(at % 24);
/// let mut forecaster = Forecaster::new(ForecastOptions { steps: 3, ..ForecastOptions::default() });
/// (0..600).for_each(|at| forecaster.push(wave(at)));
/// let next = forecaster.forecast();
/// assert!((next.values[2] - wave(602)).abs() < 1.0);
/// assert!(next.method != Method::Last && next.beside_last.unwrap() < 0.2);
/// ```
#[derive(Clone, Debug)]
pub struct Forecaster {
    pub(crate) steps: usize,
    pub(crate) series: Series,
    /// The last known value.
    last: Option<f64>,
    /// The number of known values so far.
    known: usize,
    limits: Limits,
    methods: Methods,
    known_at_last_fit: usize,
    pub(crate) backtests: Backtests,
    /// The backtests that are still to be run, the oldest first.
    due: VecDeque<DueBacktest>,
    /// The earliest origin of the next backtest.
    next_origin: usize,
    pub(crate) weights: Weights,
    /// The half-width of the interval at each tested horizon.
    widths: Vec<f32>,
    outcomes: VecDeque<BacktestOutcome>,
}

#[derive(Clone, Copy, Debug)]
struct DueBacktest {
    origin: usize,
    /// The number of known values before the origin.
    known: usize,
}

impl Forecaster {
    /// Creates a forecaster without history.
    pub fn new(options: ForecastOptions) -> Self {
        let steps = options.steps.max(1);
        let backtests = Backtests::new(steps, options.miss);
        let memory = options.memory.max(4 * steps);
        Self {
            steps,
            series: Series { history: History::default(), calendar: None, memory },
            last: None,
            known: 0,
            limits: Limits::UNKNOWN,
            methods: Methods::new(steps, options.inputs),
            known_at_last_fit: 0,
            weights: backtests.weights(),
            backtests,
            due: VecDeque::new(),
            next_origin: 0,
            widths: Vec::new(),
            outcomes: VecDeque::new(),
        }
    }

    /// Adds an external predictor as a candidate. It must not have been trained on later values.
    pub fn try_too(&mut self, predictor: Arc<dyn Predictor>) {
        let usable_from = self.series.history.end();
        self.methods.network = Some(ExternalPredictor { usable_from, predictor });

        // The errors of a former predictor say nothing about this one.
        for test in &mut self.backtests.tests {
            test.forecasts[Candidate::Network as usize].clear();
        }
    }

    /// Takes the next value. A missing one (NaN) is left out of fits and backtests.
    pub fn push(&mut self, value: f64) {
        self.record(1, value);
        self.update();
    }

    /// Whether it has had no value yet. Its forecast is then zero, and means nothing.
    pub fn is_empty(&self) -> bool {
        self.last.is_none()
    }

    /// The least value of a forecast and of its interval: a series that has never been negative is
    /// taken to stay so, and one that has often stopped at its lowest value to stop there again.
    pub fn floor(&self) -> f64 {
        self.limits.floor()
    }

    /// The greatest such value, which is infinite unless the series has often stopped at its highest.
    pub fn ceiling(&self) -> f64 {
        self.limits.ceiling()
    }

    /// Forecasts the values after the last one.
    pub fn forecast(&self) -> Forecast {
        let (Prediction { values, high, .. }, candidate) = self.predict();
        let widths = (1..=high.len()).filter_map(|horizon| self.width(horizon)).collect();
        let beside_last = self.backtests.relative_error(&self.weights, 0.0);
        Forecast { values, widths, method: candidate.method(), beside_last }
    }

    /// The last step of the forecast, and its interval if known. Cheaper than the whole forecast.
    pub fn farthest(&self) -> (f64, Option<f64>) {
        let (values, _) = self.combine(&[self.steps]);
        (values[0], self.width(self.steps))
    }

    /// Backtests trading on the recent forecasts, each position held for the horizon. `cost` is the
    /// cost of a round trip.
    pub fn earned(&self, cost: f64) -> Earned {
        let mut earned = Earned::default();
        let mut sum_of_squares: f64 = 0.0;
        let mut held_until = 0;
        for &BacktestOutcome { origin, predicted_change, actual_change } in &self.outcomes {
            // Trades do not overlap.
            if origin < held_until {
                continue;
            }
            held_until = origin + self.steps;
            earned.forecasts += 1;

            if predicted_change.abs() > cost {
                let gain = predicted_change.signum() * actual_change - cost;
                earned.trades += 1;
                earned.paid += usize::from(gain > 0.0);
                earned.sum += gain;
                sum_of_squares += actual_change * actual_change;
            }
        }
        earned.chance = sum_of_squares.sqrt();
        earned
    }

    /// Stores a value that comes `steps` after the last one; 0 replaces that. [`Self::update`] must
    /// follow before a forecast.
    pub(crate) fn record(&mut self, steps: usize, value: f64) {
        let value = if value.is_finite() { value } else { f64::NAN };
        if steps > self.series.memory / 2 {
            // The gap pushes out the values that the due backtests need.
            self.update();
        }

        let Series { history, calendar, memory } = &mut self.series;
        let is_new = steps > 0 || history.get(history.end() - 1).is_nan();
        if steps == 0 {
            history.replace_last(value);
        } else {
            history.skip(steps - 1, *memory);
            history.push(value);
        }

        // A due backtest needs `memory` values before its origin.
        let end = history.end();
        let oldest_origin = self.due.front().map_or(end, |due| due.origin);
        let first_needed =
            oldest_origin.max(end.saturating_sub(MAX_BACKTEST_SPAN)).saturating_sub(*memory);
        history.forget(first_needed);
        if value.is_nan() {
            return;
        }

        if let Some(calendar) = calendar {
            calendar.add(end - 1, value);
            if end >= self.next_origin {
                calendar.forget(first_needed);
            }
        }
        self.last = Some(value);
        self.limits.push(value);
        self.known += usize::from(is_new);

        if self.known >= MIN_VALUES && end >= self.next_origin {
            self.schedule_backtest(end);
        }
    }

    fn schedule_backtest(&mut self, origin: usize) {
        let interval = self.origin_interval().min(self.known / EARLY_BACKTESTS);
        self.next_origin = origin + interval.max(1);

        self.due.push_back(DueBacktest { origin, known: self.known });
        let spacing = self.old_origin_interval();
        thin_out(&mut self.due, spacing, |due| due.origin);
    }

    /// Runs the backtests that are due, and fits the methods on the way.
    pub(crate) fn update(&mut self) {
        let mut backtests_since_fit = usize::MAX;
        while let Some(DueBacktest { origin, known }) = self.due.pop_front() {
            if self.series.history.get(origin - 1).is_nan() {
                continue;
            }

            // Periods and weights change slowly: refit them periodically, more often at first, and
            // less often while many backtests are due.
            let interval = (self.known_at_last_fit / 8).clamp(4, (self.series.memory / 8).max(4));
            let is_recent = self.due.len() < BACKTESTS_PER_FIT;
            let may_fit = is_recent || backtests_since_fit >= BACKTESTS_PER_FIT;
            if known >= self.known_at_last_fit + interval && may_fit {
                self.fit(origin);
                self.known_at_last_fit = known;
                backtests_since_fit = 0;
            }

            backtests_since_fit = backtests_since_fit.saturating_add(1);
            self.backtest(origin);
        }

        if !self.is_empty() {
            self.methods.update(&self.series, self.series.history.end());
        }
    }

    /// The combined forecast with its interval, and the candidate with the largest weight.
    pub(crate) fn predict(&self) -> (Prediction, Candidate) {
        let (values, candidate) = self.combine(&Vec::from_iter(1..=self.steps));
        let low = self.interval_bound(&values, -1.0);
        let high = self.interval_bound(&values, 1.0);
        (Prediction { values, low, high }, candidate)
    }

    /// The lower (`sign` -1) or upper (1) bound around a forecast. Empty if there is no interval
    /// yet.
    fn interval_bound(&self, values: &[f64], sign: f64) -> Vec<f64> {
        values
            .iter()
            .zip(1..)
            .map_while(|(value, horizon)| Some(value + sign * self.width(horizon)?))
            .collect()
    }

    fn weight(&self, candidate: Candidate) -> f64 {
        self.weights[candidate as usize]
    }

    /// The half-width of the interval at a horizon.
    fn width(&self, horizon: usize) -> Option<f64> {
        self.backtests.width_at(&self.widths, horizon)
    }

    /// The weighted mean of the candidates that apply now, and the heaviest of them.
    fn combine(&self, horizons: &[usize]) -> (Vec<f64>, Candidate) {
        let last = self.last.unwrap_or(0.0);
        let mut values = vec![last; horizons.len()];
        if self.known < MIN_VALUES {
            return (values, Candidate::Last);
        }

        let mut heaviest_first = Candidate::ALL;
        heaviest_first.sort_by(|a, b| self.weight(*b).total_cmp(&self.weight(*a)));

        let end = self.series.history.end();
        let mut heaviest = None;
        let mut total_weight = 0.0;
        for candidate in heaviest_first {
            let weight = self.weight(candidate);
            if heaviest.is_some_and(|heaviest| weight < MIN_WEIGHT * self.weight(heaviest)) {
                break;
            }
            let Some(forecast) = self.methods.predict(candidate, &self.series, end, last, horizons)
            else {
                continue;
            };
            heaviest.get_or_insert(candidate);

            // This is a running mean: the first candidate has the share 1, and replaces `last`.
            total_weight += weight;
            let share = weight / total_weight;
            for (mean, value) in values.iter_mut().zip(forecast) {
                *mean += share * value - share * *mean;
            }
        }

        for value in &mut values {
            *value = value.max(self.floor()).min(self.ceiling());
        }
        if values.iter().all(|value| *value == last) {
            return (values, Candidate::Last);
        }
        (values, heaviest.unwrap_or(Candidate::Last))
    }

    /// Fits the methods to the values before `end`.
    fn fit(&mut self, end: usize) {
        let period_changed = self.methods.fit(&self.series, end);
        if !period_changed {
            return;
        }

        // The backtests of the former period say nothing about the new one.
        let Backtests { tests, horizons, .. } = &mut self.backtests;
        for test in tests {
            let values = self.methods.predict(
                Candidate::LastSeason,
                &self.series,
                test.origin,
                test.last_value,
                horizons,
            );
            test.forecasts[Candidate::LastSeason as usize] =
                test.changes(values.unwrap_or_default());
            test.forecasts[Candidate::Cycle as usize].clear();
        }
    }

    /// Evaluates the earlier backtests up to `origin`, and starts one there.
    fn backtest(&mut self, origin: usize) {
        self.backtests
            .observe(&self.series.history, origin, |outcome| self.outcomes.push_back(outcome));
        self.outcomes.drain(..self.outcomes.len().saturating_sub(MAX_OUTCOMES));

        self.methods.update(&self.series, origin);
        let last_value = self.series.history.get(origin - 1);
        let mut test = Backtest { origin, last_value, ..Backtest::default() };
        test.forecasts = Candidate::ALL.map(|candidate| {
            let horizons = &self.backtests.horizons;
            let values =
                self.methods.predict(candidate, &self.series, origin, last_value, horizons);
            test.changes(values.unwrap_or_default())
        });

        self.weights = self.backtests.weights();
        // After a gap, a method that lacks its inputs must not narrow the interval.
        let applicable_weights = std::array::from_fn(|index| {
            if test.forecasts[index].is_empty() { 0.0 } else { self.weights[index] }
        });
        self.widths = self.backtests.widths(&applicable_weights);

        test.issued = self.backtests.combine(&test, &self.weights);
        test.widths.clone_from(&self.widths);
        self.backtests.tests.push_back(test);
        let spacing = self.old_origin_interval();
        thin_out(&mut self.backtests.tests, spacing, |test| test.origin);
    }

    /// The steps between two origins. The number is odd, so that the origins do not all fall on the
    /// same times of day.
    fn origin_interval(&self) -> usize {
        ((self.steps / 2) | 1).min(MAX_ORIGIN_INTERVAL)
    }

    /// The interval between the origins in the older half of the backtests.
    fn old_origin_interval(&self) -> usize {
        let span = match self.series.calendar.as_ref().map(Calendar::steps_per_day) {
            Some(day) if day < MAX_BACKTEST_SPAN / 2 => BACKTEST_DAYS * day,
            _ => 0,
        };
        (span / (MAX_BACKTESTS / 2)).min(MAX_ORIGIN_INTERVAL)
    }
}

/// Removes a backtest if there is one too many, so that the older half lie `spacing` apart.
fn thin_out<T>(tests: &mut VecDeque<T>, spacing: usize, origin: impl Fn(&T) -> usize) {
    if tests.len() > MAX_BACKTESTS {
        let middle = MAX_BACKTESTS / 2;
        let is_near = origin(&tests[middle]) - origin(&tests[middle - 1]) < spacing;
        tests.remove(if is_near { middle } else { 0 });
    }
}
