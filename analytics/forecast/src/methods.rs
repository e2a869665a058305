//! The built-in forecasting methods of one series.
//!
//! Each [`Candidate`] is a method that competes in the forecaster's backtests, and [`Method`] is
//! the coarser kind that the public API reports. [`Methods`] holds what the candidates have been
//! fitted to. A *horizon* counts steps ahead, from 1, and a *known* value is one that is not
//! missing.

use std::fmt;
use std::sync::Arc;

use crate::decomposition::{Decomposition, Period};
use crate::history::{History, count_known, forward_fill, interpolate};
use crate::ridge::Ridge;
use crate::season::season;
use crate::series::Series;

/// Only this many of the last values are searched for a season.
const SEASON_SEARCH_VALUES: usize = 2000;

/// The periods that seasonal naive looks back for a value that is not missing.
const MAX_NAIVE_PERIODS: usize = 4;

/// The regression gets one input for this many known values, so that it has few weights while there
/// is little data to fit them.
const VALUES_PER_RIDGE_INPUT: usize = 6;

/// With fewer inputs than this, the regression does not take part.
const MIN_RIDGE_INPUTS: usize = 4;

/// The kind of a forecasting method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// Naive: the last value stays.
    Last,
    /// A season repeats.
    Season,
    /// Ridge regression on the last values, or on their moving averages.
    Ridge,
    /// A network, if there is one: [`Forecaster::try_too`](crate::Forecaster::try_too).
    Network,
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

/// An external, trained forecasting method.
pub trait Predictor: fmt::Debug + Send + Sync {
    /// Predicts the values that follow `values`. `None` if it needs more history.
    fn next(&self, values: &[f64]) -> Option<Vec<f64>>;
}

/// A method that takes part in the backtests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Candidate {
    /// The naive forecast: the last value again.
    Last,
    /// A regression on moving averages and the trend.
    Level,
    /// A ridge regression on the last values.
    Ridge,
    /// The seasonal naive forecast: the last period again, for a period found in the values.
    LastSeason,
    /// The typical course of that period, plus the level of what remains.
    Cycle,
    /// The typical day, plus the level of what remains.
    Daily,
    /// The typical week, plus the level of what remains.
    Weekly,
    /// An external [`Predictor`].
    Network,
}

pub(crate) const CANDIDATES: usize = 8;

impl Candidate {
    /// The order is that of the declaration, because `candidate as usize` indexes arrays that are
    /// mapped from this one.
    pub const ALL: [Self; CANDIDATES] = [
        Self::Last,
        Self::Level,
        Self::Ridge,
        Self::LastSeason,
        Self::Cycle,
        Self::Daily,
        Self::Weekly,
        Self::Network,
    ];

    pub fn method(self) -> Method {
        match self {
            Self::Last => Method::Last,
            Self::Level | Self::Ridge => Method::Ridge,
            Self::LastSeason | Self::Cycle | Self::Daily | Self::Weekly => Method::Season,
            Self::Network => Method::Network,
        }
    }

    pub fn name(self) -> String {
        match self {
            Self::Level => "level".into(),
            Self::Cycle => "cycle".into(),
            Self::Daily => "daily season".into(),
            Self::Weekly => "weekly season".into(),
            _ => self.method().to_string(),
        }
    }

    /// The expected error relative to the naive forecast's, before any backtest.
    pub fn prior_error(self) -> f64 {
        match self {
            Self::Last | Self::LastSeason | Self::Level => 1.0,
            Self::Ridge | Self::Network => 1.1,
            Self::Cycle | Self::Weekly => 0.9,
            Self::Daily => 0.7,
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct ExternalPredictor {
    /// The predictor may have been trained on the values before this position, so it must not be
    /// tested on them.
    pub usable_from: usize,
    pub predictor: Arc<dyn Predictor>,
}

/// The fitted methods.
#[derive(Clone, Debug)]
pub(crate) struct Methods {
    steps: usize,
    max_inputs: usize,
    /// The period that was found in the values.
    period: Option<usize>,
    ridge: Option<Ridge>,
    level: Decomposition,
    cycle: Option<Decomposition>,
    daily: Decomposition,
    weekly: Decomposition,
    pub network: Option<ExternalPredictor>,
    /// The number of known values in the last fit.
    fitted_values: usize,
}

impl Methods {
    pub fn new(steps: usize, max_inputs: usize) -> Self {
        Self {
            steps,
            max_inputs,
            period: None,
            ridge: None,
            level: Decomposition::new(Period::None),
            cycle: None,
            daily: Decomposition::new(Period::Days(1)),
            weekly: Decomposition::new(Period::Days(7)),
            network: None,
            fitted_values: 0,
        }
    }

    /// Fits all methods to the values before `end`. Returns whether it found another period.
    pub fn fit(&mut self, series: &Series, end: usize) -> bool {
        let values = series.history.before(end, series.memory);
        let known = count_known(values);
        // After a long gap, the earlier fit is better than one to the few values since.
        if 4 * known < self.fitted_values {
            // Each refusal lowers the bar, so that a series that stays sparse is fitted again.
            self.fitted_values /= 2;
            return false;
        }
        self.fitted_values = known;

        let values = interpolate(values);
        let inputs = self.max_inputs.min(known / VALUES_PER_RIDGE_INPUT);
        self.ridge = if inputs >= MIN_RIDGE_INPUTS {
            Ridge::learn(&values, inputs, self.steps)
        } else {
            None
        };

        let period = season(&values[values.len().saturating_sub(SEASON_SEARCH_VALUES)..]);
        let period_changed = period != self.period;
        if period_changed {
            self.period = period;
            // A period of a day is left to the daily season, which follows the calendar.
            self.cycle = period
                .filter(|period| !is_about_a_day(*period, series))
                .map(|period| Decomposition::new(Period::Steps(period)));
        }

        self.update_decompositions(series, end, true);
        period_changed
    }

    /// Takes the values before `end` into account.
    pub fn update(&mut self, series: &Series, end: usize) {
        self.update_decompositions(series, end, false);
    }

    fn update_decompositions(&mut self, series: &Series, end: usize, refit: bool) {
        let permanent = [&mut self.level, &mut self.daily, &mut self.weekly];
        for decomposition in permanent.into_iter().chain(&mut self.cycle) {
            decomposition.update(series, end, self.steps, refit);
        }
    }

    /// The values at these horizons after the position `end - 1`, where `last` is the last known
    /// value. `None` if the method does not apply there.
    pub fn predict(
        &self,
        candidate: Candidate,
        series: &Series,
        end: usize,
        last: f64,
        horizons: &[usize],
    ) -> Option<Vec<f64>> {
        let history = &series.history;
        let values: Vec<f64> = match candidate {
            Candidate::Last => vec![last; horizons.len()],
            Candidate::Level => self.level.predict(series, end, horizons)?,
            Candidate::Cycle => self.cycle.as_ref()?.predict(series, end, horizons)?,
            Candidate::Daily => self.daily.predict(series, end, horizons)?,
            Candidate::Weekly => self.weekly.predict(series, end, horizons)?,
            Candidate::Ridge => self.predict_ridge(history, end, horizons)?,
            Candidate::LastSeason => self.predict_last_season(history, end, last, horizons)?,
            Candidate::Network => self.predict_network(series, end, horizons)?,
        };
        values.iter().all(|value| value.is_finite()).then_some(values)
    }

    fn predict_ridge(&self, history: &History, end: usize, horizons: &[usize]) -> Option<Vec<f64>> {
        let ridge = self.ridge.as_ref()?;
        let inputs = ridge.inputs();
        // Too many inputs that are filled in would mislead the regression.
        if 4 * count_known(history.before(end, inputs)) < 3 * inputs {
            return None;
        }

        // Interpolation drops missing values at the start, so it gets some earlier values too.
        let values = interpolate(history.before(end, inputs + inputs / 4 + 1));
        ridge.predict(&values, horizons)
    }

    /// Gives each horizon the latest known value at the same phase of the period, or else `last`.
    fn predict_last_season(
        &self,
        history: &History,
        end: usize,
        last: f64,
        horizons: &[usize],
    ) -> Option<Vec<f64>> {
        let period = self.period?;
        if history.start() + period > end {
            return None;
        }

        let values = horizons.iter().map(|horizon| {
            let same_phase = end + (horizon - 1) % period;
            (1..=MAX_NAIVE_PERIODS)
                .map_while(|periods_back| same_phase.checked_sub(periods_back * period))
                .map(|position| history.get(position))
                .find(|value| value.is_finite())
                .unwrap_or(last)
        });
        Some(values.collect())
    }

    fn predict_network(&self, series: &Series, end: usize, horizons: &[usize]) -> Option<Vec<f64>> {
        let network = self.network.as_ref()?;
        if end < network.usable_from {
            return None;
        }

        let values = forward_fill(series.history.before(end, series.memory));
        let forecast = network.predictor.next(&values)?;
        horizons.iter().map(|horizon| forecast.get(horizon - 1).copied()).collect()
    }
}

/// Whether `period` steps of the series are within 5 % of a day.
fn is_about_a_day(period: usize, series: &Series) -> bool {
    let Some(calendar) = &series.calendar else {
        return false;
    };
    let day = calendar.steps_per_day();
    day > 1 && period.abs_diff(day) <= day / 20
}
