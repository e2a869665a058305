//! Backtests: forecasts from earlier points of a series, beside the values that followed.
//!
//! The forecaster derives two things from them: the weight of each *candidate* (a forecasting
//! method) in the combined forecast, and the width of the prediction interval.
//!
//! A backtest starts at its *origin*, and a *horizon* counts the steps from there, from 1. Errors
//! are compared with those of the *naive* forecast, which repeats the last value. *Evidence* is a
//! number of independent backtests: one that overlaps the next counts as a fraction.

use std::collections::VecDeque;

use crate::history::History;
use crate::methods::{CANDIDATES, Candidate};

/// A series keeps at most this many backtests.
pub(crate) const MAX_BACKTESTS: usize = 200;

/// A prediction interval needs the errors of this many backtests.
const MIN_BACKTESTS: usize = 20;

/// A backtest covers at most this many horizons, so that long forecasts cost no more than short
/// ones.
const MAX_HORIZONS: usize = 24;

/// A backtest with this many newer ones has half the weight of the newest.
const HALF_WEIGHT_AGE: f64 = 5.0;

/// An expected error counts as much as this many independent backtests.
const PRIOR_BACKTESTS: f64 = 2.0;

/// Weights fall with a power of the error: this times the root of the evidence, up to a limit.
const STEEPNESS: f64 = 6.0;
const MAX_STEEPNESS: f64 = 20.0;

/// A pretrained model's expected error relative to the built-in methods'. The model is expected to
/// lead at first, and to lose that lead as the methods learn.
const INITIAL_MODEL_PRIOR: f64 = 0.95;
const FINAL_MODEL_PRIOR: f64 = 1.1;

/// Only backtests can show that a model's error is less than this share of the naive forecast's.
const MIN_MODEL_ERROR: f64 = 0.3;

/// This floor keeps a candidate's weight from underflowing to zero.
const MIN_LOG_WEIGHT: f64 = -500.0;

/// The step size with which an interval adapts to hits and misses.
const MISS_LEARNING_RATE: f64 = 0.02;

/// However it adapts, an interval leaves out between these shares of the past errors.
const MIN_MISS_RATE: f64 = 0.005;
const MAX_MISS_RATE: f64 = 0.5;

/// The naive forecast predicts no change at any horizon.
const NAIVE_FORECAST: [f32; MAX_HORIZONS] = [0.0; MAX_HORIZONS];

/// Forecasts from one origin. All values are changes from `last_value`, one for each tested
/// horizon.
#[derive(Clone, Debug, Default)]
pub(crate) struct Backtest {
    /// The position of the first value that is forecast.
    pub origin: usize,
    /// The last value before the origin.
    pub last_value: f64,
    /// The actual values so far; NaN where one is missing.
    pub actual: Vec<f32>,
    /// The forecast of each candidate, and of the pretrained model; empty where there is none.
    pub forecasts: [Vec<f32>; CANDIDATES],
    pub pretrained: Vec<f32>,
    /// The combined forecast and the half-widths of its interval, as they were at the origin.
    pub issued: Vec<f32>,
    pub widths: Vec<f32>,
}

impl Backtest {
    /// Converts values of the series to changes from `last_value`.
    pub fn changes(&self, values: impl IntoIterator<Item = f64>) -> Vec<f32> {
        values.into_iter().map(|value| (value - self.last_value) as f32).collect()
    }

    /// The weighted mean of the candidates that took part.
    fn combined(&self, weights: &Weights) -> [f32; MAX_HORIZONS] {
        let participants = self
            .forecasts
            .iter()
            .zip(weights)
            .filter(|(forecast, weight)| !forecast.is_empty() && **weight > 0.0);
        let total_weight: f64 = participants.clone().map(|(_, weight)| weight).sum();

        let mut combined = [0.0; MAX_HORIZONS];
        for (forecast, weight) in participants {
            let share = (weight / total_weight) as f32;
            for (sum, value) in combined.iter_mut().zip(forecast) {
                *sum += share * value;
            }
        }
        combined
    }

    /// The sum of a forecast's absolute errors.
    fn error(&self, forecast: &[f32]) -> f64 {
        let errors = self.actual.iter().zip(forecast).map(|(actual, value)| (actual - value).abs());
        errors.map(|error| if error.is_finite() { error } else { 0.0 }).sum::<f32>().into()
    }

    /// Adaptive conformal inference: a miss widens the next intervals, and a hit narrows them,
    /// separately for each horizon.
    fn adapt_miss_rates(&self, miss_rates: &mut [f64], target: f64) {
        let outcomes = self.issued.iter().zip(&self.actual);
        for ((rate, width), (issued, actual)) in
            miss_rates.iter_mut().zip(&self.widths).zip(outcomes)
        {
            if actual.is_finite() {
                let missed = if (issued - actual).abs() > *width { 1.0 } else { 0.0 };
                let adapted = *rate + MISS_LEARNING_RATE * (target - missed);
                *rate = adapted.clamp(MIN_MISS_RATE, MAX_MISS_RATE);
            }
        }
    }

    /// The outcome at the farthest horizon that has an actual value.
    fn outcome(&self) -> Option<BacktestOutcome> {
        let (issued, actual) =
            self.issued.iter().zip(&self.actual).rfind(|(_, actual)| actual.is_finite())?;
        Some(BacktestOutcome {
            origin: self.origin,
            predicted_change: f64::from(*issued),
            actual_change: f64::from(*actual),
        })
    }
}

/// The relative weight of each candidate in the combined forecast, indexed by [`Candidate`].
pub(crate) type Weights = [f64; CANDIDATES];

/// What the trading simulation needs of a complete backtest.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BacktestOutcome {
    pub origin: usize,
    pub predicted_change: f64,
    pub actual_change: f64,
}

/// How much one backtest counts in an [`ErrorComparison`].
#[derive(Clone, Copy)]
struct Relevance {
    /// The weight of the backtest's errors, which falls with its age.
    recency: f64,
    /// The part of an independent backtest that it is worth.
    evidence: f64,
}

/// The recent backtests of a series, the oldest first.
#[derive(Clone, Debug)]
pub(crate) struct Backtests {
    /// The tested horizons, from 1 to the last step.
    pub horizons: Vec<usize>,
    pub tests: VecDeque<Backtest>,
    /// The share of values that may lie outside the interval.
    target_miss_rate: f64,
    /// For each horizon, the share of past errors that the interval leaves out to reach that.
    miss_rates: Vec<f64>,
}

impl Backtests {
    pub fn new(steps: usize, miss_rate: f64) -> Self {
        let count = steps.min(MAX_HORIZONS);

        // The skipped steps grow with the square of the index. The horizons are thus dense at
        // first, where the error grows fastest.
        let last_index_squared = ((count - 1) * (count - 1)).max(1);
        let horizons = (0..count).map(|index| {
            let skipped = (steps - count) * index * index / last_index_squared;
            index + 1 + skipped
        });
        Self {
            horizons: horizons.collect(),
            tests: VecDeque::new(),
            target_miss_rate: miss_rate,
            miss_rates: vec![miss_rate; count],
        }
    }

    /// Fills in the actual values before `end`, and reports the backtests that this completes.
    pub fn observe(
        &mut self,
        history: &History,
        end: usize,
        mut on_complete: impl FnMut(BacktestOutcome),
    ) {
        let count = self.horizons.len();
        for test in self.tests.iter_mut().filter(|test| test.actual.len() < count) {
            let arrived = self.horizons[test.actual.len()..]
                .iter()
                .map(|horizon| test.origin + horizon - 1)
                .take_while(|position| *position < end)
                .map(|position| history.get(position));
            let changes = test.changes(arrived);
            test.actual.extend(changes);
            if test.actual.len() < count {
                continue;
            }

            test.adapt_miss_rates(&mut self.miss_rates, self.target_miss_rate);
            if let Some(outcome) = test.outcome() {
                on_complete(outcome);
            }

            // Nothing reads these two once the backtest is complete.
            test.issued = Vec::new();
            test.widths = Vec::new();
        }
    }

    /// Weights that fall steeply with a candidate's error, the more so the more evidence there is.
    pub fn weights(&self) -> Weights {
        let mut comparisons = [ErrorComparison::default(); CANDIDATES];
        for (test, relevance) in self.newest_first() {
            let naive_error = test.error(&NAIVE_FORECAST);
            for (comparison, forecast) in comparisons.iter_mut().zip(&test.forecasts) {
                if !forecast.is_empty() {
                    comparison.add(test.error(forecast), naive_error, relevance);
                }
            }
        }

        let log_errors = Candidate::ALL
            .map(|candidate| comparisons[candidate as usize].log_ratio(candidate.prior_error()));
        // The naive candidate takes part in every backtest, so it has all the evidence.
        let steepness = comparisons[Candidate::Last as usize].steepness();
        let least = log_errors.into_iter().fold(f64::INFINITY, f64::min);
        log_errors.map(|error| (steepness * (least - error)).max(MIN_LOG_WEIGHT).exp())
    }

    /// The share of a pretrained model beside the combination of the candidates.
    pub fn pretrained_share(&self, weights: &Weights) -> f64 {
        let mut comparison = ErrorComparison::default();
        for (test, relevance) in self.newest_first() {
            if !test.pretrained.is_empty() {
                let built_in_error = test.error(&test.combined(weights));
                comparison.add(test.error(&test.pretrained), built_in_error, relevance);
            }
        }

        let prior = self.pretrained_prior(weights);
        1.0 / (1.0 + (comparison.steepness() * comparison.log_ratio(prior)).exp())
    }

    /// The error to expect of an untested pretrained model, relative to the combined forecast's.
    fn pretrained_prior(&self, weights: &Weights) -> f64 {
        let evidence: f64 = self.newest_first().map(|(_, relevance)| relevance.evidence).sum();
        let learned = trust(evidence / 4.0);
        let prior = INITIAL_MODEL_PRIOR + (FINAL_MODEL_PRIOR - INITIAL_MODEL_PRIOR) * learned;

        let built_in_error = self.relative_error(weights, 0.0);
        let floor = built_in_error.map_or(0.0, |error| MIN_MODEL_ERROR / error.max(1e-6));
        prior.max(floor)
    }

    /// The error of the combined forecast relative to the naive one's, if that has any.
    pub fn relative_error(&self, weights: &Weights, pretrained_share: f32) -> Option<f64> {
        let mut comparison = ErrorComparison::default();
        for (age, (test, relevance)) in self.newest_first().enumerate() {
            if !self.is_mature(test) && age >= MIN_BACKTESTS {
                break;
            }
            let mut combined = test.combined(weights);
            for (value, model_value) in combined.iter_mut().zip(&test.pretrained) {
                *value += pretrained_share * (model_value - *value);
            }
            comparison.add(test.error(&combined), test.error(&NAIVE_FORECAST), relevance);
        }
        (comparison.reference_error > 0.0).then(|| comparison.error / comparison.reference_error)
    }

    /// Whether the backtest had at least half of today's history. Earlier ones overstate the error:
    /// they did not know the seasons.
    fn is_mature(&self, test: &Backtest) -> bool {
        self.tests.back().is_some_and(|newest| 2 * test.origin >= newest.origin)
    }

    /// Whether all horizons of the backtest have passed.
    pub fn is_complete(&self, test: &Backtest) -> bool {
        test.actual.len() == self.horizons.len()
    }

    /// The combined forecast of a backtest.
    pub fn combine(&self, test: &Backtest, weights: &Weights) -> Vec<f32> {
        test.combined(weights)[..self.horizons.len()].to_vec()
    }

    /// The half-width of the interval at each tested horizon: a quantile of the combined forecast's
    /// past errors. Empty if there are too few.
    pub fn widths(&self, weights: &Weights) -> Vec<f32> {
        let count = self.horizons.len();
        // Backtests that overlap say little more than one of them.
        if self.complete_span() < 2 * self.horizons[count - 1] {
            return Vec::new();
        }

        let mut errors = self.error_bits_by_horizon(weights);
        let widths: Vec<Option<f32>> = errors
            .iter_mut()
            .zip(&self.miss_rates)
            .map(|(errors, miss_rate)| conformal_quantile(errors, *miss_rate))
            .collect();

        // A sparse series has no errors at some horizons: those take the next width, or the last.
        let Some(last) = widths.iter().flatten().next_back() else {
            return Vec::new();
        };
        (0..count).map(|index| *widths[index..].iter().flatten().next().unwrap_or(last)).collect()
    }

    /// The steps between the origins of the oldest and the newest complete backtest.
    fn complete_span(&self) -> usize {
        let mut complete = self.tests.iter().filter(|test| self.is_complete(test));
        match (complete.next(), complete.next_back()) {
            (Some(oldest), Some(newest)) => newest.origin - oldest.origin,
            _ => 0,
        }
    }

    /// The absolute errors of the combined forecast at each horizon, as the bits of an `f32`. The
    /// bits of positive numbers have the same order as the numbers, and compare faster.
    fn error_bits_by_horizon(&self, weights: &Weights) -> Vec<Vec<u32>> {
        let mut by_horizon = vec![Vec::with_capacity(self.tests.len()); self.horizons.len()];
        for test in self.tests.iter().rev() {
            let is_mature = self.is_mature(test);
            let forecast = test.combined(weights);
            for ((errors, value), actual) in by_horizon.iter_mut().zip(forecast).zip(&test.actual) {
                let error = (value - actual).abs();
                if error.is_finite() && (is_mature || errors.len() < MIN_BACKTESTS) {
                    errors.push(error.to_bits());
                }
            }
        }
        by_horizon
    }

    /// Interpolates the half-width at any horizon.
    pub fn width_at(&self, widths: &[f32], horizon: usize) -> Option<f64> {
        let next = self.horizons.partition_point(|tested| *tested < horizon);
        let next_width = f64::from(*widths.get(next)?);
        let previous = next.saturating_sub(1);

        let distance = (self.horizons[next] - self.horizons[previous]).max(1);
        let share = (self.horizons[next] - horizon) as f64 / distance as f64;
        Some(next_width + share * (f64::from(widths[previous]) - next_width))
    }

    /// The backtests that have any actual value, the newest first.
    fn newest_first(&self) -> impl Iterator<Item = (&Backtest, Relevance)> {
        let steps = self.horizons[self.horizons.len() - 1];
        let observed = self
            .tests
            .iter()
            .rev()
            .filter(|test| test.actual.iter().any(|change| change.is_finite()));

        let mut newer_origin = usize::MAX;
        observed.zip(0..).map(move |(test, age)| {
            // Only the steps before the next backtest's origin are independent of it.
            let observed_steps = self.horizons[test.actual.len() - 1];
            let independent_steps = (newer_origin - test.origin).min(observed_steps);
            newer_origin = test.origin;

            let recency = 1.0 / (HALF_WEIGHT_AGE + f64::from(age));
            let evidence = independent_steps as f64 / steps as f64;
            (test, Relevance { recency, evidence })
        })
    }
}

/// The error that a new one exceeds with the chance `miss_rate`. `None` if there are too few.
fn conformal_quantile(error_bits: &mut [u32], miss_rate: f64) -> Option<f32> {
    if error_bits.len() < MIN_BACKTESTS {
        return None;
    }
    let rank = ((1.0 - miss_rate) * (error_bits.len() + 1) as f64).ceil() as usize;
    let index = rank.clamp(1, error_bits.len()) - 1;
    let (_, quantile, _) = error_bits.select_nth_unstable(index);
    Some(f32::from_bits(*quantile))
}

/// The errors of a forecast and of a reference in the same backtests.
#[derive(Clone, Copy, Default)]
struct ErrorComparison {
    error: f64,
    reference_error: f64,
    /// The number of independent backtests.
    evidence: f64,
}

impl ErrorComparison {
    fn add(&mut self, error: f64, reference_error: f64, relevance: Relevance) {
        self.error += relevance.recency * error;
        self.reference_error += relevance.recency * reference_error;
        self.evidence += relevance.evidence;
    }

    /// The logarithm of the errors' ratio, drawn towards `prior` while there is little evidence.
    fn log_ratio(&self, prior: f64) -> f64 {
        // The test for equality keeps two perfect forecasts from giving 0 / 0.
        let ratio = if self.error == self.reference_error {
            1.0
        } else {
            self.error / self.reference_error
        };
        let trust = trust(self.evidence);
        trust * ratio.clamp(1e-6, 1e6).ln() + (1.0 - trust) * prior.ln()
    }

    /// The power of the errors' ratio that gives the ratio of weights.
    fn steepness(&self) -> f64 {
        (STEEPNESS * (self.evidence + PRIOR_BACKTESTS).sqrt()).min(MAX_STEEPNESS)
    }
}

/// How much this many independent backtests count beside an expectation, from 0 to 1.
fn trust(evidence: f64) -> f64 {
    evidence / (evidence + PRIOR_BACKTESTS)
}
