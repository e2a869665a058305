//! The period view: in a series that repeats, such as the stroke of a press, it scores how unlike
//! all earlier periods the last one is.
//!
//! [`Period`] estimates the length of the period now and then. While there is one, a
//! [`PeriodProfile`] keeps the history as *subsequences*: stretches of one period, each reduced to
//! a few dozen means, its *points*. The score comes from the z-normalised distance of the newest
//! subsequence to its nearest earlier neighbour, as in a left matrix profile.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::baseline::Baseline;
use crate::correlation::{correlate, find_period};

/// The history that is searched for the nearest neighbour has at most so many values and periods.
const MEMORY_VALUES: usize = 12_000;
const MEMORY_PERIODS: usize = 150;

/// Values that the period is estimated from, and values between two estimates.
const ESTIMATE_VALUES: usize = 4000;
const ESTIMATE_INTERVAL: u64 = 1000;

/// A profile is replaced after more estimates than this have disagreed with it in a row. An anomaly
/// disturbs the estimates for as long as it is among their values, and must not suffice.
const MAX_DOUBTS: u64 = ESTIMATE_VALUES as u64 / ESTIMATE_INTERVAL + 1;

/// A subsequence is reduced to at most this many means.
const MAX_POINTS: usize = 48;

/// Searches per period, and the values between two searches at least.
const SEARCHES_PER_PERIOD: usize = 12;
const MIN_SEARCH_INTERVAL: usize = 10;

/// Searches before the first score, and those that the baseline averages over.
const WARM_UP_SEARCHES: u32 = 100;
const BASELINE_MEMORY: u32 = 2000;

/// A subsequence is scaled as if it had at least this share of the series' deviation, so that the
/// noise of a flat one is not magnified.
const MIN_DEVIATION: f32 = 0.5;

/// Differences between distances below this mean nothing. Unrelated subsequences are 1.4 apart.
const DISTANCE_FLOOR: f64 = 0.01;

/// Standardised values are clipped to this.
const MAX_VALUE: f64 = 1000.0;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Period {
    /// The last values, oldest first.
    values: VecDeque<f64>,
    rows: u64,
    /// Values since the last splice.
    unbroken: usize,
    /// Consecutive estimates that disagreed with the profile's period.
    doubts: u32,
    profile: Option<PeriodProfile>,
}

impl Period {
    /// Records that the next value does not continue the last one.
    pub fn splice(&mut self) {
        self.unbroken = 0;
    }

    /// The period in values; 0 if there is none.
    pub fn length(&self) -> u64 {
        self.profile.as_ref().map_or(0, |profile| profile.period as u64)
    }

    /// Scores a value on the scale of a `Field`, if the series repeats.
    pub fn push(&mut self, value: f64) -> Option<f64> {
        if self.values.len() == ESTIMATE_VALUES {
            self.values.pop_front();
        }
        self.values.push_back(value);
        self.rows += 1;
        self.unbroken = self.unbroken.saturating_add(1);
        if let Some(profile) = &mut self.profile {
            profile.append(value);
        }

        if self.rows.is_multiple_of(ESTIMATE_INTERVAL) {
            self.estimate();
        }

        let profile = self.profile.as_mut()?;
        if self.unbroken < profile.span() {
            // The newest subsequence spans a splice.
            profile.score = 0.0;
        } else if self.rows.is_multiple_of(profile.search_interval() as u64) {
            profile.search();
        }
        (profile.searches >= WARM_UP_SEARCHES).then_some(profile.score)
    }

    /// Estimates the period, and replaces a profile that no longer fits.
    fn estimate(&mut self) {
        let count = self.values.len() as f64;
        let mean = self.values.iter().sum::<f64>() / count;
        let variance = self.values.iter().map(|value| (value - mean).powi(2)).sum::<f64>() / count;
        let scale = if variance > 0.0 { variance.sqrt().recip() } else { 0.0 };
        let standardised: Vec<f32> =
            self.values.iter().map(|value| ((value - mean) * scale) as f32).collect();
        let period = find_period(&standardised);

        if let Some(profile) = &mut self.profile {
            let fits = period.is_some_and(|period| profile.fits(period, scale));
            self.doubts = if fits { 0 } else { self.doubts + 1 };
            if u64::from(self.doubts) <= MAX_DOUBTS {
                profile.trim();
                return;
            }
        }
        self.doubts = 0;
        self.profile = period.map(|period| PeriodProfile::new(period, mean, scale, &self.values));
    }
}

/// The subsequences of the history, prepared for the search.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct PeriodProfile {
    period: usize,
    /// A value is standardised as `(value - mean) * scale`.
    mean: f64,
    scale: f64,
    /// The standardised values of the last step.
    last: VecDeque<f32>,
    /// The mean of `last` at each value, oldest first. A subsequence takes one of these in each
    /// step.
    moving_means: Vec<f32>,
    /// The factor that normalises the subsequence that begins at each moving mean, and its variance
    /// after that.
    factors: Vec<f32>,
    variances: Vec<f32>,
    baseline: Baseline,
    searches: u32,
    /// The score of the last search, which stands until the next.
    score: f64,
}

impl PeriodProfile {
    fn new(period: usize, mean: f64, scale: f64, values: &VecDeque<f64>) -> Self {
        let mut profile = Self { period, mean, scale, ..Self::default() };
        for value in values {
            profile.append(*value);
        }
        profile
    }

    /// Whether a new estimate has this period within a third, and this scale within a factor of 2.
    fn fits(&self, period: usize, scale: f64) -> bool {
        period.abs_diff(self.period) <= period / 3 && (0.5..2.0).contains(&(scale / self.scale))
    }

    /// Values between two points of a subsequence.
    fn step(&self) -> usize {
        self.period.div_ceil(MAX_POINTS)
    }

    fn points(&self) -> usize {
        self.period / self.step()
    }

    /// Values that a subsequence covers.
    fn span(&self) -> usize {
        self.points() * self.step()
    }

    fn search_interval(&self) -> usize {
        (self.period / SEARCHES_PER_PERIOD).max(MIN_SEARCH_INTERVAL)
    }

    /// Drops the subsequences that are too old to be searched.
    fn trim(&mut self) {
        let memory = MEMORY_VALUES.min(MEMORY_PERIODS * self.period);
        let excess = self.factors.len().saturating_sub(memory);
        self.moving_means.drain(..excess);
        self.factors.drain(..excess);
        self.variances.drain(..excess);
    }

    /// The points of the newest subsequence, which begins at `start`, with their weights, which add
    /// up to 1. They grow towards the newest point, so that the score follows an anomaly closely.
    fn subsequence(&self, start: usize) -> impl Iterator<Item = (f32, f32)> {
        let unit = 2.0 / (self.points() * (self.points() + 1)) as f32;
        let points = self.moving_means[start..].iter().step_by(self.step());
        points.zip(1u16..).map(move |(point, rank)| (*point, f32::from(rank) * unit))
    }

    fn weighted_mean(&self, start: usize) -> f32 {
        self.subsequence(start).map(|(point, weight)| point * weight).sum()
    }

    fn append(&mut self, value: f64) {
        let step = self.step();
        if self.last.len() == step {
            self.last.pop_front();
        }
        self.last.push_back(((value - self.mean) * self.scale).clamp(-MAX_VALUE, MAX_VALUE) as f32);
        self.moving_means.push(self.last.iter().sum::<f32>() / self.last.len() as f32);

        // Once there are enough values, each one completes a subsequence.
        let start = self.factors.len();
        if self.moving_means.len() - start > self.span() - step {
            let mean = self.weighted_mean(start);
            let squares =
                self.subsequence(start).map(|(value, weight)| weight * (value - mean).powi(2));
            let variance: f32 = squares.sum();
            let factor = variance.sqrt().max(MIN_DEVIATION).recip();
            self.factors.push(factor);
            self.variances.push(variance * factor * factor);
        }
    }

    /// Scores the newest subsequence against those that do not overlap it.
    fn search(&mut self) {
        let newest = self.factors.len() - 1;
        let candidates = self.factors.len() - self.span();

        // The squared distance of normalised subsequences is var(a) + var(b) - 2 cov(a, b). The
        // query holds the 2, the weights and its own factor. It sums to zero, so the means of the
        // candidates drop out of the products.
        let mean = self.weighted_mean(newest);
        let factor = 2.0 * self.factors[newest];
        let query: Vec<f32> = self
            .subsequence(newest)
            .map(|(point, weight)| (point - mean) * weight * factor)
            .collect();
        let products = correlate(&query, self.step(), &self.moving_means, candidates);
        let newest_variance = self.variances[newest];
        let squares = products
            .iter()
            .zip(&self.factors)
            .zip(&self.variances)
            .map(|((product, factor), variance)| newest_variance + variance - product * factor);

        // Positive floats are ordered like their bits, whose minimum the compiler vectorises.
        let nearest =
            squares.fold(f32::MAX.to_bits(), |least, square| least.min(square.abs().to_bits()));
        let distance = f64::from(f32::from_bits(nearest)).sqrt();

        self.score = self.baseline.score(distance, DISTANCE_FLOOR);
        self.baseline.learn(distance, BASELINE_MEMORY);
        self.searches = self.searches.saturating_add(1);
    }
}
