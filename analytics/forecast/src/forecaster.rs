//! Backtests several forecasting methods, and selects the one with the lowest recent error.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;

use crate::ridge::Ridge;
use crate::season::season;

/// Backtests whose errors are kept, and the number needed for a prediction interval.
const MAX_BACKTESTS: usize = 200;
const MIN_BACKTESTS: usize = 20;

/// A backtest starts every half horizon, and at least once in this many values.
const BACKTEST_INTERVAL: usize = 12;

/// Values that are searched for a season.
const SEASON_SEARCH_VALUES: usize = 2000;

/// Settings of a [`Forecaster`].
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ForecastOptions {
    /// The forecast horizon, in values.
    pub steps: usize,
    /// How many past values (lags) the regression uses.
    pub inputs: usize,
    /// Values of history that are kept.
    pub memory: usize,
    /// Share of values that may lie outside the prediction interval.
    pub miss: f64,
}

impl Default for ForecastOptions {
    fn default() -> Self {
        Self { steps: 24, inputs: 64, memory: 4000, miss: 0.1 }
    }
}

/// A forecasting method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// Naive: the last value stays.
    Last,
    /// Seasonal naive: the last season repeats.
    Season,
    /// Ridge regression on the last values.
    Ridge,
    /// A network, if there is one: [`Forecaster::try_too`].
    Network,
}

const METHODS: [Method; 4] = [Method::Last, Method::Season, Method::Ridge, Method::Network];

/// Forecasts that are kept for the trading backtest.
const MAX_MOVES: usize = 5000;

/// Backtests that an external predictor needs before it may be selected.
const MIN_PREDICTOR_BACKTESTS: u32 = 10;

/// An external, trained forecasting method.
pub trait Predictor: fmt::Debug + Send + Sync {
    /// Predicts the values that follow `values`. `None` if it needs more history.
    fn next(&self, values: &[f64]) -> Option<Vec<f64>>;
}

impl fmt::Display for Method {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Last => "last value",
            Self::Season => "last season",
            Self::Ridge => "ridge",
            Self::Network => "network",
        })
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
    /// The selected method.
    pub method: Method,
    /// Its recent mean error, relative to the naive forecast's. `None` before the first backtest.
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

/// Forecasts one series.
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
    options: ForecastOptions,
    /// The last values, and how many came before them.
    past: Vec<f64>,
    before: usize,
    /// Which of them were present.
    present: Vec<bool>,
    /// How many of the last ones were missing.
    missing: usize,
    /// Backtests whose actual values have not all arrived.
    open: VecDeque<PendingBacktest>,
    /// For each finished backtest: its position, and the errors by method and step.
    errors: VecDeque<(usize, [Vec<f64>; 4])>,
    /// For each finished backtest: its position, and the predicted and the actual move.
    moves: VecDeque<(usize, f64, f64)>,
    /// The mean error of each method.
    costs: [f64; 4],
    backtests: u32,
    season: Option<usize>,
    ridge: Option<Ridge>,
    other: Option<Arc<dyn Predictor>>,
    /// Finished backtests of the external predictor.
    tried: u32,
    /// The position at which season and regression were last fitted.
    learned: usize,
    /// The adaptive miss rate of the prediction interval, for each step.
    misses: Vec<f64>,
}

#[derive(Clone, Debug)]
struct PendingBacktest {
    /// Its position: the number of values before it.
    at: usize,
    made: [Vec<f64>; 4],
    /// The external predictor took part.
    with_other: bool,
    best: usize,
    widths: Vec<f64>,
}

impl Forecaster {
    /// Creates a forecaster without history.
    pub fn new(options: ForecastOptions) -> Self {
        let options = ForecastOptions { steps: options.steps.max(1), ..options };
        Self {
            options,
            past: Vec::new(),
            before: 0,
            present: Vec::new(),
            missing: 0,
            open: VecDeque::new(),
            errors: VecDeque::new(),
            moves: VecDeque::new(),
            costs: [0.0; 4],
            backtests: 0,
            season: None,
            ridge: None,
            other: None,
            tried: 0,
            learned: 0,
            misses: vec![options.miss; options.steps],
        }
    }

    /// Adds an external predictor as a candidate. It must not have been trained on later values.
    pub fn try_too(&mut self, other: Arc<dyn Predictor>) {
        (self.other, self.tried, self.costs[3]) = (Some(other), 0, 0.0);
    }

    /// Takes the next value. A missing one (NaN) repeats the last, and is left out of backtests.
    pub fn push(&mut self, value: f64) {
        self.missing = if value.is_finite() { 0 } else { self.missing + 1 };
        self.present.push(value.is_finite());
        let value =
            if value.is_finite() { value } else { self.past.last().copied().unwrap_or(0.0) };
        let ForecastOptions { steps, memory, .. } = self.options;
        self.past.push(value);
        let kept = memory.max(4 * steps);
        if self.past.len() >= 2 * kept {
            let old = self.past.len() - kept;
            self.past.drain(..old);
            self.present.drain(..old);
            self.before += old;
        }
        let rows = self.before + self.past.len();
        if rows < MIN_BACKTESTS
            || self.missing >= steps
            || !rows.is_multiple_of(steps.div_ceil(2).min(BACKTEST_INTERVAL))
        {
            return;
        }
        while self.open.front().is_some_and(|open| open.at + steps <= rows) {
            let open = self.open.pop_front();
            open.into_iter().for_each(|open| self.finish_backtest(open));
        }
        // Season and weights change slowly: refit them periodically, more often at first.
        if rows >= self.learned + (self.learned / 4).clamp(steps, steps.max(memory / 8)) {
            self.learn(rows);
        }
        let (made, best) = (self.make(), self.best());
        let (with_other, widths) = (self.other.is_some(), self.widths(best));
        self.open.push_back(PendingBacktest { at: rows, made, with_other, best, widths });
    }

    /// Forecasts the values after the last one.
    pub fn forecast(&self) -> Forecast {
        let best = self.best();
        let [last, ..] = self.costs;
        let values = self.make().into_iter().nth(best).unwrap_or_default();
        let beside_last = (self.backtests > 0 && last > 0.0).then(|| self.costs[best] / last);
        Forecast { values, widths: self.widths(best), method: METHODS[best], beside_last }
    }

    /// The last step of the forecast, and its interval if known. Cheaper than the whole forecast.
    pub fn farthest(&self) -> (f64, Option<f64>) {
        let (best, steps) = (self.best(), self.options.steps);
        let last = self.past.last().copied().unwrap_or(0.0);
        let value = match METHODS[best] {
            Method::Last => None,
            Method::Season => self.season.and_then(|season| {
                let start = self.past.len().checked_sub(season)?;
                Some(self.past[start + (steps - 1) % season])
            }),
            Method::Ridge => self.ridge.as_ref().and_then(|ridge| ridge.farthest(&self.past)),
            Method::Network => {
                let next = self.other.as_ref().and_then(|other| other.next(&self.past));
                next.and_then(|next| next.last().copied())
            }
        };
        (value.unwrap_or(last), self.width(best, steps - 1))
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
            free = at + self.options.steps;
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

    fn learn(&mut self, rows: usize) {
        let ForecastOptions { steps, inputs, memory, .. } = self.options;
        let past = &self.past[self.past.len().saturating_sub(memory)..];
        let season = season(&past[past.len().saturating_sub(SEASON_SEARCH_VALUES)..]);
        // Use fewer weights while there is little data to fit them.
        let inputs = inputs.min(past.len() / 6);
        self.ridge = if inputs >= 4 { Ridge::learn(past, inputs, steps) } else { None };
        self.learned = rows;
        if std::mem::replace(&mut self.season, season) != season {
            self.backtest_season();
        }
    }

    /// Backtests a newly found season on the history.
    fn backtest_season(&mut self) {
        let Some(season) = self.season else { return };
        let place = |at: usize| at.checked_sub(self.before);
        self.costs[1] = 0.0;
        for (count, (at, [_, errors, ..])) in (1..).zip(&mut self.errors) {
            if let Some(start) = place(*at).filter(|start| *start >= season) {
                for (step, error) in errors.iter_mut().enumerate() {
                    let past = self.past[start - season + step % season];
                    *error = (self.past[start + step] - past).abs();
                }
            }
            self.costs[1] += (mean(errors) - self.costs[1]) * weight(count);
        }
        for open in &mut self.open {
            if let Some(start) = place(open.at).filter(|start| *start >= season) {
                let own = self.past[start - season..start].iter().copied().cycle();
                open.made[1] = own.take(self.options.steps).collect();
            }
        }
    }

    /// The forecast of each method. One that is not available yet falls back to the naive forecast.
    fn make(&self) -> [Vec<f64>; 4] {
        let steps = self.options.steps;
        let last = vec![self.past.last().copied().unwrap_or(0.0); steps];
        let seasonal = self.season.and_then(|season| {
            let own = &self.past[self.past.len().checked_sub(season)?..];
            Some(own.iter().copied().cycle().take(steps).collect())
        });
        let ridge = self.ridge.as_ref().and_then(|ridge| ridge.next(&self.past));
        let other = self.other.as_ref().and_then(|other| other.next(&self.past));
        let other = other.filter(|made| made.len() == steps);
        let [seasonal, ridge, other] =
            [seasonal, ridge, other].map(|made| made.unwrap_or_else(|| last.clone()));
        [last, seasonal, ridge, other]
    }

    /// The method with the lowest recent error.
    fn best(&self) -> usize {
        let methods = if self.tried >= MIN_PREDICTOR_BACKTESTS { 4 } else { 3 };
        // Ties go to the simplest.
        (1..methods).fold(
            0,
            |best, method| if self.costs[method] < self.costs[best] { method } else { best },
        )
    }

    /// Finishes a backtest: compares a forecast with the actual values.
    fn finish_backtest(&mut self, open: PendingBacktest) {
        let Some(start) = open.at.checked_sub(self.before) else { return };
        let places = start..start + self.options.steps;
        let (truth, present) = (&self.past[places.clone()], &self.present[places]);
        let known = present.iter().filter(|present| **present).count();
        if 2 * known < present.len() {
            return;
        }
        let (came, expected) = (truth.last().copied(), open.made[open.best].last().copied());
        let errors = open.made.map(|made| -> Vec<f64> {
            let mut errors: Vec<f64> =
                made.iter().zip(truth).map(|(made, truth)| (made - truth).abs()).collect();
            // Missing values get the mean error of the others.
            let own = errors.iter().zip(present).filter(|(_, present)| **present);
            let mean = own.map(|(error, _)| error).sum::<f64>() / known as f64;
            errors
                .iter_mut()
                .zip(present)
                .filter(|(_, present)| !**present)
                .for_each(|(it, _)| *it = mean);
            errors
        });
        self.backtests += 1;
        if let (Some(from), Some(came), Some(expected)) =
            (start.checked_sub(1).map(|at| self.past[at]), came, expected)
        {
            self.moves.push_back((open.at, expected - from, came - from));
            if self.moves.len() > MAX_MOVES {
                self.moves.pop_front();
            }
        }
        self.tried += u32::from(open.with_other);
        for (method, (cost, errors)) in self.costs.iter_mut().zip(&errors).enumerate() {
            let count = if method == 3 { self.tried } else { self.backtests };
            if count > 0 {
                *cost += (mean(errors) - *cost) * weight(count);
            }
        }
        // Too many misses widen the interval, separately for each step.
        for ((share, error), width) in
            self.misses.iter_mut().zip(&errors[open.best]).zip(&open.widths)
        {
            let missed = f64::from(u8::from(error > width));
            *share = (*share + 0.02 * (self.options.miss - missed)).clamp(0.005, 0.5);
        }
        self.errors.push_back((open.at, errors));
        if self.errors.len() > MAX_BACKTESTS {
            self.errors.pop_front();
        }
    }

    fn widths(&self, best: usize) -> Vec<f64> {
        (0..self.options.steps).map_while(|step| self.width(best, step)).collect()
    }

    fn width(&self, best: usize, step: usize) -> Option<f64> {
        if self.errors.len() < MIN_BACKTESTS {
            return None;
        }
        // Use the external predictor's errors once there are enough.
        let tried = self.tried as usize;
        let (best, last) = if best < 3 {
            (best, MAX_BACKTESTS)
        } else if tried < MIN_BACKTESTS {
            (2, MAX_BACKTESTS)
        } else {
            (best, tried)
        };
        let errors = self.errors.iter().rev().take(last).map(|(_, errors)| errors[best][step]);
        let mut errors: Vec<f64> = errors.collect();
        let rank = ((1.0 - self.misses[step]) * (errors.len() + 1) as f64).ceil() as usize;
        let at = rank.clamp(1, errors.len()) - 1;
        Some(*errors.select_nth_unstable_by(at, f64::total_cmp).1)
    }
}

fn mean(errors: &[f64]) -> f64 {
    errors.iter().sum::<f64>() / errors.len() as f64
}

/// The weight of the newest error in the moving mean.
fn weight(count: u32) -> f64 {
    (1.0 / f64::from(count)).max(0.05)
}
