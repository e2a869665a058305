//! Forecasts as the sum of a seasonal profile and a level.

use crate::calendar::Calendar;
use crate::history::History;
use crate::profile::Profile;
use crate::smoothing::{Averages, Smoothing};

/// The periods that a profile is fitted to.
const PERIODS: usize = 7;
const WEEKS: usize = 4;

/// A new profile is applied to this many periods of the history, to restart the averages.
const REPLAYED_PERIODS: usize = 32;

/// All that is known of a series.
#[derive(Clone, Debug)]
pub(crate) struct Series {
    pub history: History,
    pub calendar: Option<Calendar>,
    /// The last values that methods are fitted to.
    pub memory: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Period {
    /// No season.
    None,
    /// This many steps.
    Steps(usize),
    /// This many days of local time.
    Days(usize),
}

/// A seasonal profile, and the level of what remains.
#[derive(Clone, Debug)]
pub(crate) struct Decomposition {
    period: Period,
    profile: Option<Profile>,
    /// The position at which the profile is fitted again.
    profile_due: usize,
    smoothing: Option<Smoothing>,
    /// The averages of the remainder before the position `averaged`.
    averages: Averages,
    averaged: usize,
}

impl Decomposition {
    pub fn new(period: Period) -> Self {
        let averages = Averages::default();
        Self { period, profile: None, profile_due: 0, smoothing: None, averages, averaged: 0 }
    }

    /// Brings it up to the values before `end`. `refit` also fits the weights of the level again.
    pub fn update(&mut self, series: &Series, end: usize, steps: usize, refit: bool) {
        if refit || end >= self.profile_due {
            self.fit_profile(series, end);
        }
        if self.profile.is_none() && self.period != Period::None {
            return;
        }
        let start = end.saturating_sub(series.memory).max(series.history.start());
        if refit || self.smoothing.is_none() {
            let remainder: Vec<f64> = (start..end).map(|at| self.remainder(series, at)).collect();
            self.smoothing = Some(Smoothing::fit(&remainder, steps));
        }
        if self.averaged < start {
            (self.averages, self.averaged) = (Averages::default(), start);
        }
        // The last value may still change.
        self.averages = self.averages_before(series, end - 1);
        self.averaged = self.averaged.max(end - 1);
    }

    /// The values at these horizons after the position `end - 1`, if it has been fitted.
    pub fn predict(&self, series: &Series, end: usize, horizons: &[usize]) -> Option<Vec<f64>> {
        let (smoothing, averages) = (self.smoothing.as_ref()?, self.averages_before(series, end));
        let value = |horizon: &usize| {
            smoothing.predict(&averages, *horizon) + self.seasonal(series, end - 1 + horizon)
        };
        Some(horizons.iter().map(value).collect())
    }

    fn fit_profile(&mut self, series: &Series, end: usize) {
        let (profile, length) = match (self.period, &series.calendar) {
            (Period::Steps(period), _) => {
                let values = series.history.before(end, series.memory);
                (Profile::fit(values, end, period, PERIODS), period)
            }
            (Period::Days(days), Some(calendar)) => {
                // A slot counts once it is complete.
                let slot = calendar.slot(end).min(calendar.slots.end());
                let periods = if days == 1 { PERIODS } else { WEEKS };
                let period = days * calendar.slots_per_day;
                let values = calendar.slots.before(slot, 7 * WEEKS * calendar.slots_per_day);
                let profile = (period > 1).then(|| Profile::fit(values, slot, period, periods));
                (profile.flatten(), days * calendar.day())
            }
            _ => {
                self.profile_due = usize::MAX;
                return;
            }
        };
        self.profile_due = end + length.min(end / 16);
        if profile.is_some() {
            self.profile = profile;
            let replayed = (REPLAYED_PERIODS * length).min(series.memory);
            (self.averages, self.averaged) = (Averages::default(), end.saturating_sub(replayed));
        }
    }

    fn averages_before(&self, series: &Series, end: usize) -> Averages {
        let mut averages = self.averages;
        let start = self.averaged.max(series.history.start());
        (start..end).for_each(|at| averages.push(self.remainder(series, at)));
        averages
    }

    fn remainder(&self, series: &Series, position: usize) -> f64 {
        let value = series.history.get(position);
        if value.is_finite() { value - self.seasonal(series, position) } else { value }
    }

    fn seasonal(&self, series: &Series, position: usize) -> f64 {
        match (&self.profile, self.period, &series.calendar) {
            (Some(profile), Period::Days(_), Some(calendar)) => profile.at(calendar.slot(position)),
            (Some(profile), ..) => profile.at(position),
            (None, ..) => 0.0,
        }
    }
}
