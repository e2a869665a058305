//! The built-in forecasting methods of one series.

use std::fmt;
use std::sync::Arc;

use crate::decomposition::{Decomposition, Period, Series};
use crate::history::{count_known, forward_fill, interpolate};
use crate::ridge::Ridge;
use crate::season::season;

/// Values that are searched for a season.
const SEASON_SEARCH_VALUES: usize = 2000;

/// The periods that seasonal naive looks back for a value that is not missing.
const MAX_NAIVE_PERIODS: usize = 4;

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
    Last,
    Level,
    Ridge,
    LastSeason,
    Cycle,
    Daily,
    Weekly,
    Network,
}

pub(crate) const CANDIDATES: usize = 8;

impl Candidate {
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

    /// Its expected error relative to the naive forecast's, before any backtest.
    pub fn prior_error(self) -> f64 {
        match self {
            Self::Last | Self::LastSeason | Self::Level => 1.0,
            Self::Ridge | Self::Network => 1.1,
            Self::Cycle | Self::Weekly => 0.9,
            Self::Daily => 0.7,
        }
    }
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
    /// An external predictor, and the position from which it may be used.
    pub network: Option<(usize, Arc<dyn Predictor>)>,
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
            self.fitted_values /= 2;
            return false;
        }
        self.fitted_values = known;
        let values = interpolate(values);
        // Use fewer weights while there is little data to fit them.
        let inputs = self.max_inputs.min(known / 6);
        self.ridge = if inputs >= 4 { Ridge::learn(&values, inputs, self.steps) } else { None };
        let period = season(&values[values.len().saturating_sub(SEASON_SEARCH_VALUES)..]);
        let is_new = std::mem::replace(&mut self.period, period) != period;
        if is_new {
            // The calendar knows days and weeks better.
            let day = series.calendar.as_ref().map(|calendar| calendar.day());
            let is_days =
                |period: usize| day.is_some_and(|day| day > 1 && period.abs_diff(day) <= day / 20);
            let period = period.filter(|period| !is_days(*period));
            self.cycle = period.map(|period| Decomposition::new(Period::Steps(period)));
        }
        self.update_decompositions(series, end, true);
        is_new
    }

    /// Takes the values before `end` into account.
    pub fn update(&mut self, series: &Series, end: usize) {
        self.update_decompositions(series, end, false);
    }

    fn update_decompositions(&mut self, series: &Series, end: usize, refit: bool) {
        for own in
            [&mut self.level, &mut self.daily, &mut self.weekly].into_iter().chain(&mut self.cycle)
        {
            own.update(series, end, self.steps, refit);
        }
    }

    /// The values at these horizons after the position `end - 1`, where `last` is the last known
    /// value. `None` if the method does not apply there.
    pub fn predict(
        &self,
        candidate: Candidate,
        series: &Series,
        (end, last): (usize, f64),
        horizons: &[usize],
    ) -> Option<Vec<f64>> {
        let history = &series.history;
        let values: Vec<f64> = match candidate {
            Candidate::Last => vec![last; horizons.len()],
            Candidate::Level => self.level.predict(series, end, horizons)?,
            Candidate::Cycle => self.cycle.as_ref()?.predict(series, end, horizons)?,
            Candidate::Daily => self.daily.predict(series, end, horizons)?,
            Candidate::Weekly => self.weekly.predict(series, end, horizons)?,
            Candidate::Ridge => {
                let ridge = self.ridge.as_ref()?;
                let inputs = ridge.inputs();
                // Inputs that are mostly filled in would mislead it.
                if 4 * count_known(history.before(end, inputs)) < 3 * inputs {
                    return None;
                }
                ridge.at(&interpolate(history.before(end, inputs + inputs / 4 + 1)), horizons)?
            }
            Candidate::LastSeason => {
                let period = self.period.filter(|period| history.start() + period <= end)?;
                let value = |horizon: &usize| {
                    let next = end + (horizon - 1) % period;
                    let earlier =
                        (1..=MAX_NAIVE_PERIODS).map_while(|back| next.checked_sub(back * period));
                    earlier.map(|at| history.get(at)).find(|it| it.is_finite()).unwrap_or(last)
                };
                horizons.iter().map(value).collect()
            }
            Candidate::Network => {
                let (_, network) = self.network.as_ref().filter(|(from, _)| *from <= end)?;
                let next = network.next(&forward_fill(history.before(end, series.memory)))?;
                horizons
                    .iter()
                    .map(|horizon| next.get(horizon - 1).copied())
                    .collect::<Option<_>>()?
            }
        };
        values.iter().all(|value| value.is_finite()).then_some(values)
    }
}
