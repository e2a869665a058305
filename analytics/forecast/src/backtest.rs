//! Backtests: forecasts from past origins beside the actual values. They give the weights of the
//! methods and the prediction interval.

use std::collections::VecDeque;

use crate::history::History;
use crate::methods::{CANDIDATES, Candidate};

/// Backtests that are kept, and the number needed for a prediction interval.
pub(crate) const MAX_BACKTESTS: usize = 200;
const MIN_BACKTESTS: usize = 20;

/// A backtest covers at most this many horizons, so that long forecasts cost no more than short ones.
const MAX_HORIZONS: usize = 24;

/// A backtest with this many newer ones has half the weight of the newest.
const HALF_WEIGHT_AGE: f64 = 5.0;

/// An expected error counts as much as this many independent backtests.
const PRIOR_BACKTESTS: f64 = 2.0;

/// Weights fall with a power of the error: this times the root of the evidence, up to a limit.
const STEEPNESS: f64 = 6.0;
const MAX_STEEPNESS: f64 = 20.0;

/// A pretrained model's expected error relative to the built-in methods': at first, and in the end.
const MODEL_PRIOR: [f64; 2] = [0.95, 1.1];
/// Only backtests can show that its error is less than this share of the naive forecast's.
const MIN_MODEL_ERROR: f64 = 0.3;

/// Forecasts from one origin. All values are changes from `from`, one for each tested horizon.
#[derive(Clone, Debug, Default)]
pub(crate) struct Backtest {
    /// The position of the first value that is forecast.
    pub origin: usize,
    /// The last value before it.
    pub from: f64,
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
    pub fn changes(&self, values: impl IntoIterator<Item = f64>) -> Vec<f32> {
        values.into_iter().map(|value| (value - self.from) as f32).collect()
    }

    /// The weighted mean of the candidates that took part.
    fn combined(&self, weights: &Weights) -> [f32; MAX_HORIZONS] {
        let own = || {
            self.forecasts
                .iter()
                .zip(weights)
                .filter(|(own, weight)| !own.is_empty() && **weight > 0.0)
        };
        let total: f64 = own().map(|(_, weight)| weight).sum();
        let mut combined = [0.0; MAX_HORIZONS];
        for (forecast, weight) in own() {
            let share = (weight / total) as f32;
            combined.iter_mut().zip(forecast).for_each(|(sum, value)| *sum += share * value);
        }
        combined
    }

    /// The sum of a forecast's absolute errors.
    fn error(&self, forecast: &[f32]) -> f64 {
        let errors = self.actual.iter().zip(forecast).map(|(actual, own)| (actual - own).abs());
        errors.map(|error| if error.is_finite() { error } else { 0.0 }).sum::<f32>().into()
    }
}

/// The share of each candidate in the combined forecast.
pub(crate) type Weights = [f64; CANDIDATES];

/// A complete backtest: its origin, and the predicted and the actual change.
pub(crate) type Move = (usize, f64, f64);

/// The recent backtests of a series, the oldest first.
#[derive(Clone, Debug)]
pub(crate) struct Backtests {
    /// The tested horizons, from 1 to the last step.
    pub horizons: Vec<usize>,
    pub all: VecDeque<Backtest>,
    /// The share of values that may lie outside the interval.
    target_miss: f64,
    /// For each horizon, the share of past errors that the interval leaves out to reach that.
    misses: Vec<f64>,
}

impl Backtests {
    pub fn new(steps: usize, miss: f64) -> Self {
        let count = steps.min(MAX_HORIZONS);
        // Dense at first, where the error grows fastest.
        let extra = |at: usize| (steps - count) * at * at / ((count - 1) * (count - 1)).max(1);
        let horizons = (0..count).map(|at| at + 1 + extra(at)).collect();
        Self { horizons, all: VecDeque::new(), target_miss: miss, misses: vec![miss; count] }
    }

    /// Fills in the actual values before `end`, and reports the backtests that this completes.
    pub fn observe(&mut self, history: &History, end: usize, mut complete: impl FnMut(Move)) {
        let count = self.horizons.len();
        for test in self.all.iter_mut().filter(|test| test.actual.len() < count) {
            let positions =
                self.horizons[test.actual.len()..].iter().map(|it| test.origin + it - 1);
            let arrived = positions.take_while(|at| *at < end).map(|at| history.get(at));
            let arrived = test.changes(arrived);
            test.actual.extend(arrived);
            if test.actual.len() < count {
                continue;
            }
            let pairs = || test.issued.iter().zip(&test.actual);
            // Adaptive conformal inference: misses widen the interval, separately for each horizon.
            for ((miss, width), (issued, actual)) in
                self.misses.iter_mut().zip(&test.widths).zip(pairs())
            {
                if actual.is_finite() {
                    let missed = f64::from(u8::from((issued - actual).abs() > *width));
                    *miss = (*miss + 0.02 * (self.target_miss - missed)).clamp(0.005, 0.5);
                }
            }
            if let Some((issued, actual)) = pairs().rfind(|(_, actual)| actual.is_finite()) {
                complete((test.origin, f64::from(*issued), f64::from(*actual)));
            }
            (test.issued, test.widths) = Default::default();
        }
    }

    /// Weights that fall steeply with a candidate's error, the more so the more evidence there is.
    pub fn weights(&self) -> Weights {
        let mut comparisons = [Comparison::default(); CANDIDATES];
        for (test, recency, evidence) in self.by_recency() {
            let naive = test.error(&[0.0; MAX_HORIZONS]);
            for (comparison, forecast) in comparisons.iter_mut().zip(&test.forecasts) {
                if !forecast.is_empty() {
                    comparison.add(test.error(forecast), naive, recency, evidence);
                }
            }
        }
        let errors = Candidate::ALL.map(|it| comparisons[it as usize].log_ratio(it.prior_error()));
        let steepness = comparisons[Candidate::Last as usize].steepness();
        let least = errors.into_iter().fold(f64::INFINITY, f64::min);
        errors.map(|error| (steepness * (least - error)).max(-500.0).exp())
    }

    /// The share of a pretrained model beside the combination of the candidates.
    pub fn pretrained_share(&self, weights: &Weights) -> f64 {
        let mut comparison = Comparison::default();
        for (test, recency, evidence) in self.by_recency().filter(|it| !it.0.pretrained.is_empty())
        {
            let others = test.error(&test.combined(weights));
            comparison.add(test.error(&test.pretrained), others, recency, evidence);
        }
        // The model is expected to lead at first, and to lose that lead as the others learn.
        let learned = trust(self.by_recency().map(|(.., evidence)| evidence).sum::<f64>() / 4.0);
        let prior = MODEL_PRIOR[0] + (MODEL_PRIOR[1] - MODEL_PRIOR[0]) * learned;
        let least =
            self.beside_last(weights, 0.0).map_or(0.0, |own| MIN_MODEL_ERROR / own.max(1e-6));
        let prior = prior.max(least);
        1.0 / (1.0 + (comparison.steepness() * comparison.log_ratio(prior)).exp())
    }

    /// The error of the combined forecast relative to the naive one's, if that has any.
    pub fn beside_last(&self, weights: &Weights, pretrained_share: f32) -> Option<f64> {
        let mut comparison = Comparison::default();
        let tests = self.by_recency().zip(0..);
        let tests =
            tests.take_while(|((test, ..), age)| self.is_mature(test) || *age < MIN_BACKTESTS);
        for ((test, recency, evidence), _) in tests {
            let mut combined = test.combined(weights);
            for (own, model) in combined.iter_mut().zip(&test.pretrained) {
                *own += pretrained_share * (model - *own);
            }
            comparison.add(
                test.error(&combined),
                test.error(&[0.0; MAX_HORIZONS]),
                recency,
                evidence,
            );
        }
        (comparison.reference > 0.0).then(|| comparison.own / comparison.reference)
    }

    /// Whether it had at least half of today's history. Earlier ones overstate the error: they did not know the seasons.
    fn is_mature(&self, test: &Backtest) -> bool {
        self.all.back().is_some_and(|newest| 2 * test.origin >= newest.origin)
    }

    /// Whether its whole horizon has passed.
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
        let tests = || self.all.iter().filter(|test| self.is_complete(test));
        // Backtests that overlap say little more than one of them.
        let (first, last) = (tests().next(), tests().next_back());
        let span = first.zip(last).map_or(0, |(first, last)| last.origin - first.origin);
        if span < 2 * self.horizons[count - 1] {
            return Vec::new();
        }
        let mut errors = vec![Vec::with_capacity(self.all.len()); count];
        for test in self.all.iter().rev() {
            let is_mature = self.is_mature(test);
            for ((errors, own), actual) in
                errors.iter_mut().zip(test.combined(weights)).zip(&test.actual)
            {
                let error = (own - actual).abs();
                if error.is_finite() && (is_mature || errors.len() < MIN_BACKTESTS) {
                    // The bits of positive numbers have their order, and compare faster.
                    errors.push(error.to_bits());
                }
            }
        }
        let widths = errors.iter_mut().zip(&self.misses).map(|(errors, miss)| {
            let rank = ((1.0 - miss) * (errors.len() + 1) as f64).ceil() as usize;
            (errors.len() >= MIN_BACKTESTS).then(|| {
                let at = rank.clamp(1, errors.len()) - 1;
                f32::from_bits(*errors.select_nth_unstable(at).1)
            })
        });
        // A sparse series has no errors at some horizons: those take the next width, or the last.
        let widths: Vec<Option<f32>> = widths.collect();
        let nearest = |at: usize| widths[at..].iter().chain(widths.iter().rev()).find_map(|it| *it);
        (0..count).map_while(nearest).collect()
    }

    /// Interpolates the half-width at any horizon.
    pub fn width_at(&self, widths: &[f32], horizon: usize) -> Option<f64> {
        let next = self.horizons.partition_point(|tested| *tested < horizon);
        let (upper, lower) = (f64::from(*widths.get(next)?), next.saturating_sub(1));
        let length = (self.horizons[next] - self.horizons[lower]).max(1);
        let share = (self.horizons[next] - horizon) as f64 / length as f64;
        Some(upper + share * (f64::from(widths[lower]) - upper))
    }

    /// The backtests with actual values, the newest first. Each comes with a weight that falls with
    /// its age, and with the part of an independent backtest that it is worth.
    fn by_recency(&self) -> impl Iterator<Item = (&Backtest, f64, f64)> {
        let steps = self.horizons[self.horizons.len() - 1];
        let mut newer = usize::MAX;
        let tests =
            self.all.iter().rev().filter(|test| test.actual.iter().any(|it| it.is_finite()));
        tests.zip(0..).map(move |(test, age)| {
            let covered = self.horizons[test.actual.len() - 1];
            let own = (std::mem::replace(&mut newer, test.origin) - test.origin).min(covered);
            (test, 1.0 / (HALF_WEIGHT_AGE + f64::from(age)), own as f64 / steps as f64)
        })
    }
}

/// The errors of a forecast and of a reference in the same backtests.
#[derive(Clone, Copy, Default)]
struct Comparison {
    own: f64,
    reference: f64,
    /// The number of independent backtests.
    evidence: f64,
}

impl Comparison {
    fn add(&mut self, own: f64, reference: f64, weight: f64, evidence: f64) {
        self.own += weight * own;
        self.reference += weight * reference;
        self.evidence += evidence;
    }

    /// The logarithm of the errors' ratio, drawn towards `prior` while there is little evidence.
    fn log_ratio(&self, prior: f64) -> f64 {
        let ratio = if self.own == self.reference { 1.0 } else { self.own / self.reference };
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
