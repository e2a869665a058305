//! Backtests several forecasting methods, and combines them by their recent errors.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::backtest::{Backtest, Backtests, MAX_BACKTESTS, Move, Weights};
use crate::calendar::Calendar;
use crate::decomposition::Series;
use crate::history::History;
use crate::methods::{Candidate, Method, Methods, Predictor};
use crate::pretrained::Prediction;

/// A backtest starts every half horizon, and at least once in this many values.
const MAX_ORIGIN_INTERVAL: usize = 97;

/// A young series has about this many backtests in each doubling of its length.
const EARLY_BACKTESTS: usize = 24;

/// The values before the first backtest.
const MIN_VALUES: usize = 8;

/// How far backtests reach back at most, in values.
const MAX_BACKTEST_SPAN: usize = MAX_BACKTESTS * MAX_ORIGIN_INTERVAL;

/// The older half of the backtests is spread over up to this many days, so that it has a weekend.
const BACKTEST_DAYS: usize = 8;

/// While catching up, the methods are fitted at most once in this many backtests.
const BACKTESTS_PER_FIT: usize = 16;

/// A method with a smaller share of the heaviest one's weight is left out of the forecast.
const MIN_WEIGHT: f64 = 0.02;

/// Forecasts that are kept for the trading backtest.
const MAX_MOVES: usize = 5000;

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
    /// Those that predicted a move larger than the cost of a trade.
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
    /// The last value that was not missing, and how many there were.
    last: Option<f64>,
    known: usize,
    has_been_negative: bool,
    methods: Methods,
    /// `known` at the last fit.
    fitted: usize,
    pub(crate) backtests: Backtests,
    /// The origins of backtests that are still to be run, each with `known` there.
    due: VecDeque<(usize, usize)>,
    next_origin: usize,
    pub(crate) weights: Weights,
    /// The half-width of the interval at each tested horizon.
    widths: Vec<f32>,
    moves: VecDeque<Move>,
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
            has_been_negative: false,
            methods: Methods::new(steps, options.inputs),
            fitted: 0,
            weights: backtests.weights(),
            backtests,
            due: VecDeque::new(),
            next_origin: 0,
            widths: Vec::new(),
            moves: VecDeque::new(),
        }
    }

    /// Adds an external predictor as a candidate. It must not have been trained on later values.
    pub fn try_too(&mut self, other: Arc<dyn Predictor>) {
        self.methods.network = Some((self.series.history.end(), other));
        for test in &mut self.backtests.all {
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

    /// The least value of a forecast and of its interval: a series that has never been negative is taken to stay so.
    pub fn floor(&self) -> f64 {
        if self.has_been_negative { f64::NEG_INFINITY } else { 0.0 }
    }

    /// Forecasts the values after the last one.
    pub fn forecast(&self) -> Forecast {
        let (Prediction { values, high, .. }, candidate) = self.predict();
        let widths = (1..=high.len()).filter_map(|horizon| self.width(horizon)).collect();
        let beside_last = self.backtests.beside_last(&self.weights, 0.0);
        Forecast { values, widths, method: candidate.method(), beside_last }
    }

    /// The last step of the forecast, and its interval if known. Cheaper than the whole forecast.
    pub fn farthest(&self) -> (f64, Option<f64>) {
        (self.combine(&[self.steps]).0[0], self.width(self.steps))
    }

    /// Backtests trading on the recent forecasts, each position held for the horizon. `cost` is the
    /// cost of a round trip.
    pub fn earned(&self, cost: f64) -> Earned {
        let mut earned = Earned::default();
        let mut free = 0;
        for (at, expected, came) in &self.moves {
            // Positions do not overlap.
            if *at < free {
                continue;
            }
            free = at + self.steps;
            earned.forecasts += 1;
            if expected.abs() > cost {
                let gain = expected.signum() * came - cost;
                earned.trades += 1;
                earned.paid += usize::from(gain > 0.0);
                earned.sum += gain;
                earned.chance += came * came;
            }
        }
        earned.chance = earned.chance.sqrt();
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
        let end = history.end();
        let oldest = self.due.front().map_or(end, |(origin, _)| *origin);
        let needed = oldest.max(end.saturating_sub(MAX_BACKTEST_SPAN)).saturating_sub(*memory);
        history.forget(needed);
        if value.is_nan() {
            return;
        }
        if let Some(calendar) = calendar {
            calendar.add(end - 1, value);
            if end >= self.next_origin {
                calendar.forget(needed);
            }
        }
        self.last = Some(value);
        self.has_been_negative |= value < 0.0;
        self.known += usize::from(is_new);
        if self.known >= MIN_VALUES && end >= self.next_origin {
            let interval = self.origin_interval().min(self.known / EARLY_BACKTESTS);
            self.next_origin = end + interval.max(1);
            self.due.push_back((end, self.known));
            let spacing = self.old_origin_interval();
            thin_out(&mut self.due, spacing, |(origin, _)| *origin);
        }
    }

    /// Runs the backtests that are due, and fits the methods on the way.
    pub(crate) fn update(&mut self) {
        let mut since_fit = usize::MAX;
        while let Some((origin, known)) = self.due.pop_front() {
            if self.series.history.get(origin - 1).is_nan() {
                continue;
            }
            // Periods and weights change slowly: refit them periodically, more often at first, and
            // less often while many backtests are due.
            let interval = (self.fitted / 8).clamp(4, (self.series.memory / 8).max(4));
            let is_recent = self.due.len() < BACKTESTS_PER_FIT;
            if known >= self.fitted + interval && (is_recent || since_fit >= BACKTESTS_PER_FIT) {
                self.fit(origin);
                (self.fitted, since_fit) = (known, 0);
            }
            since_fit = since_fit.saturating_add(1);
            self.backtest(origin);
        }
        if !self.is_empty() {
            self.methods.update(&self.series, self.series.history.end());
        }
    }

    /// The combined forecast with its interval, and the candidate with the largest weight.
    pub(crate) fn predict(&self) -> (Prediction, Candidate) {
        let (values, candidate) = self.combine(&Vec::from_iter(1..=self.steps));
        let end = |sign: f64| {
            let ends = values.iter().zip(1..);
            ends.map_while(|(value, horizon)| Some(value + sign * self.width(horizon)?)).collect()
        };
        (Prediction { low: end(-1.0), high: end(1.0), values }, candidate)
    }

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
        let weight = |candidate: &Candidate| self.weights[*candidate as usize];
        let mut candidates = Candidate::ALL;
        candidates.sort_by(|one, other| weight(other).total_cmp(&weight(one)));
        let (mut heaviest, mut total) = (None, 0.0);
        for candidate in candidates {
            if heaviest.is_some_and(|heaviest| weight(&candidate) < MIN_WEIGHT * weight(&heaviest))
            {
                break;
            }
            let origin = (self.series.history.end(), last);
            if let Some(own) = self.methods.predict(candidate, &self.series, origin, horizons) {
                heaviest.get_or_insert(candidate);
                total += weight(&candidate);
                let share = weight(&candidate) / total;
                for (mean, own) in values.iter_mut().zip(own) {
                    *mean += share * own - share * *mean;
                }
            }
        }
        values.iter_mut().for_each(|value| *value = value.max(self.floor()));
        let is_naive = values.iter().all(|value| *value == last);
        (values, heaviest.filter(|_| !is_naive).unwrap_or(Candidate::Last))
    }

    fn fit(&mut self, end: usize) {
        if !self.methods.fit(&self.series, end) {
            return;
        }
        // Another period: the backtests of the former one say nothing about it.
        let Backtests { all, horizons, .. } = &mut self.backtests;
        for test in all {
            let origin = (test.origin, test.from);
            let values =
                self.methods.predict(Candidate::LastSeason, &self.series, origin, horizons);
            test.forecasts[Candidate::LastSeason as usize] =
                test.changes(values.unwrap_or_default());
            test.forecasts[Candidate::Cycle as usize].clear();
        }
    }

    /// Evaluates the earlier backtests up to `origin`, and starts one there.
    fn backtest(&mut self, origin: usize) {
        self.backtests.observe(&self.series.history, origin, |own| self.moves.push_back(own));
        self.moves.drain(..self.moves.len().saturating_sub(MAX_MOVES));
        self.methods.update(&self.series, origin);
        let from = self.series.history.get(origin - 1);
        let mut test = Backtest { origin, from, ..Backtest::default() };
        test.forecasts = Candidate::ALL.map(|candidate| {
            let horizons = &self.backtests.horizons;
            let values = self.methods.predict(candidate, &self.series, (origin, from), horizons);
            test.changes(values.unwrap_or_default())
        });
        self.weights = self.backtests.weights();
        // After a gap, a method that lacks its inputs must not narrow the interval.
        let applies = |at: usize| f64::from(u8::from(!test.forecasts[at].is_empty()));
        self.widths =
            self.backtests.widths(&std::array::from_fn(|at| applies(at) * self.weights[at]));
        test.issued = self.backtests.combine(&test, &self.weights);
        test.widths.clone_from(&self.widths);
        self.backtests.all.push_back(test);
        let spacing = self.old_origin_interval();
        thin_out(&mut self.backtests.all, spacing, |test| test.origin);
    }

    /// Odd, so that the origins do not all fall on the same times of day.
    fn origin_interval(&self) -> usize {
        ((self.steps / 2) | 1).min(MAX_ORIGIN_INTERVAL)
    }

    /// The interval between the origins in the older half of the backtests.
    fn old_origin_interval(&self) -> usize {
        let day = self.series.calendar.as_ref().map(Calendar::day);
        let span =
            day.filter(|day| *day < MAX_BACKTEST_SPAN / 2).map_or(0, |day| BACKTEST_DAYS * day);
        (span / (MAX_BACKTESTS / 2)).min(MAX_ORIGIN_INTERVAL)
    }
}

/// Removes a backtest if there is one too many, so that the older half lie `spacing` apart.
fn thin_out<T>(all: &mut VecDeque<T>, spacing: usize, origin: impl Fn(&T) -> usize) {
    if all.len() > MAX_BACKTESTS {
        let middle = MAX_BACKTESTS / 2;
        let is_near = origin(&all[middle]) - origin(&all[middle - 1]) < spacing;
        all.remove(if is_near { middle } else { 0 });
    }
}
