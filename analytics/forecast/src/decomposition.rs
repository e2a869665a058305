//! Forecasts as the sum of a seasonal profile and a level.
//!
//! The *profile* is the typical course over one period. The *remainder* is a value minus the
//! profile, and its *level* is forecast from moving averages. The methods `level`, `cycle`, `daily
//! season` and `weekly season` are each a [`Decomposition`] with a different [`Period`].
//!
//! A *position* is the index of a value in the series, and a *horizon* counts steps ahead, from 1.

use crate::profile::Profile;
use crate::series::Series;
use crate::smoothing::{Averages, Smoothing};

/// A profile is fitted to this many of the last periods, unless it is a weekly one.
const FITTED_PERIODS: usize = 7;
const FITTED_WEEKS: usize = 4;

/// A new profile is applied to this many periods of the history, to restart the averages.
const REPLAYED_PERIODS: usize = 32;

/// The length of a season.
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
    /// The regression that forecasts the level from `averages`.
    smoothing: Option<Smoothing>,
    /// The averages of the remainder before the position `averaged_until`.
    averages: Averages,
    averaged_until: usize,
}

impl Decomposition {
    pub fn new(period: Period) -> Self {
        let averages = Averages::default();
        Self { period, profile: None, profile_due: 0, smoothing: None, averages, averaged_until: 0 }
    }

    /// Catches up with the values before `end`. `refit` also fits the weights of the level again.
    pub fn update(&mut self, series: &Series, end: usize, steps: usize, refit: bool) {
        if refit || end >= self.profile_due {
            self.fit_profile(series, end);
        }
        if self.profile.is_none() && self.period != Period::None {
            return;
        }

        let start = end.saturating_sub(series.memory).max(series.history.start());
        if refit || self.smoothing.is_none() {
            let remainder: Vec<f64> =
                (start..end).map(|position| self.remainder(series, position)).collect();
            self.smoothing = Some(Smoothing::fit(&remainder, steps));
        }

        if self.averaged_until < start {
            self.restart_averages(start);
        }
        // The last value is left out, because another row at its time may still change it.
        self.averages = self.averages_before(series, end - 1);
        self.averaged_until = self.averaged_until.max(end - 1);
    }

    /// The values at these horizons after the position `end - 1`, if it has been fitted.
    pub fn predict(&self, series: &Series, end: usize, horizons: &[usize]) -> Option<Vec<f64>> {
        let smoothing = self.smoothing.as_ref()?;
        let averages = self.averages_before(series, end);
        let value = |horizon: &usize| {
            smoothing.predict(&averages, *horizon) + self.seasonal(series, end - 1 + horizon)
        };
        Some(horizons.iter().map(value).collect())
    }

    /// Fits the profile to the values before `end`. If they are too few, the former profile stays.
    fn fit_profile(&mut self, series: &Series, end: usize) {
        let (profile, period_steps) = match (self.period, &series.calendar) {
            (Period::Steps(period), _) => {
                let values = series.history.before(end, series.memory);
                (Profile::fit(values, end, period, FITTED_PERIODS), period)
            }
            (Period::Days(days), Some(calendar)) => {
                // A slot counts once it is complete.
                let slot = calendar.slot(end).min(calendar.slots.end());
                let periods = if days == 1 { FITTED_PERIODS } else { FITTED_WEEKS };
                let period = days * calendar.slots_per_day;
                let values = calendar.slots.before(slot, 7 * FITTED_WEEKS * calendar.slots_per_day);
                let profile =
                    if period > 1 { Profile::fit(values, slot, period, periods) } else { None };
                (profile, days * calendar.steps_per_day())
            }
            _ => {
                // Without a period, or without a calendar for its days, there is never a profile.
                self.profile_due = usize::MAX;
                return;
            }
        };

        // The profile is fitted once in a period, and more often while the series is young.
        self.profile_due = end + period_steps.min(end / 16);
        if profile.is_some() {
            self.profile = profile;
            let replayed = (REPLAYED_PERIODS * period_steps).min(series.memory);
            self.restart_averages(end.saturating_sub(replayed));
        }
    }

    fn restart_averages(&mut self, position: usize) {
        self.averages = Averages::default();
        self.averaged_until = position;
    }

    /// A copy of the averages that is brought up to the position `end`.
    fn averages_before(&self, series: &Series, end: usize) -> Averages {
        let mut averages = self.averages;
        let start = self.averaged_until.max(series.history.start());
        for position in start..end {
            averages.push(self.remainder(series, position));
        }
        averages
    }

    fn remainder(&self, series: &Series, position: usize) -> f64 {
        let value = series.history.get(position);
        if value.is_finite() { value - self.seasonal(series, position) } else { value }
    }

    /// The profile's value at a position, which may be in the future.
    fn seasonal(&self, series: &Series, position: usize) -> f64 {
        match (&self.profile, self.period, &series.calendar) {
            (Some(profile), Period::Days(_), Some(calendar)) => profile.at(calendar.slot(position)),
            (Some(profile), ..) => profile.at(position),
            (None, ..) => 0.0,
        }
    }
}
