//! The view of one period: in a series that repeats, the z-normalised distance of the last period
//! to its nearest earlier neighbour, as in a left matrix profile.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::baseline::Baseline;

/// The range of periods, in values. Shorter ones fit into the subsequences of a `Field`.
const MIN_PERIOD: usize = 20;
const MAX_PERIOD: usize = 400;

/// The history that is searched for the nearest neighbour: at most so many values and periods.
const MEMORY: (usize, usize) = (12_000, 150);

/// Values that the period is estimated from, and values between two estimates.
const ESTIMATE_VALUES: usize = 4000;
const ESTIMATE_INTERVAL: u64 = 1000;

/// The autocorrelation at a period, and how far it must rise from its minimum at shorter lags.
const MIN_CORRELATION: f32 = 0.2;
const MIN_PROMINENCE: f32 = 0.3;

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

/// Lags that are computed together.
const LANES: usize = 32;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Period {
    /// The last values, oldest first.
    values: VecDeque<f64>,
    rows: u64,
    /// Values since the last splice.
    unbroken: usize,
    /// Consecutive estimates that disagreed with the profile's period.
    doubts: u32,
    profile: Option<Profile>,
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
        let variance = self.values.iter().map(|it| (it - mean).powi(2)).sum::<f64>() / count;
        let scale = if variance > 0.0 { variance.sqrt().recip() } else { 0.0 };
        let standard: Vec<f32> =
            self.values.iter().map(|it| ((it - mean) * scale) as f32).collect();
        let period = period_of(&standard);
        let fits = |old: &Profile| {
            period.is_some_and(|it| it.abs_diff(old.period) <= it / 3)
                && (0.5..2.0).contains(&(scale / old.scale))
        };
        self.doubts = if self.profile.as_ref().is_some_and(fits) { 0 } else { self.doubts + 1 };
        // An anomaly disturbs the estimates for as long as it is among their values.
        let is_outdated =
            u64::from(self.doubts) * ESTIMATE_INTERVAL > ESTIMATE_VALUES as u64 + ESTIMATE_INTERVAL;
        match &mut self.profile {
            Some(profile) if !is_outdated => profile.trim(),
            profile => {
                self.doubts = 0;
                *profile = period.map(|period| {
                    let mut new = Profile { period, mean, scale, ..Profile::default() };
                    self.values.iter().for_each(|value| new.append(*value));
                    new
                });
            }
        }
    }
}

/// The shortest lag whose autocorrelation is a peak nearly as high as any.
fn period_of(standard: &[f32]) -> Option<usize> {
    let lags = MAX_PERIOD.min(standard.len() / 3);
    let head = &standard[..standard.len() - lags];
    let sums = correlate(head, 1, standard, lags + 1);
    let mut lowest = 1.0f32;
    let mut peaks = Vec::new();
    for lag in 1..lags {
        let correlation = sums[lag] / sums[0];
        lowest = lowest.min(correlation);
        let is_peak = sums[lag] >= sums[lag - 1] && sums[lag] > sums[lag + 1];
        if is_peak && correlation >= MIN_CORRELATION && correlation - lowest >= MIN_PROMINENCE {
            peaks.push((lag, correlation));
        }
    }
    let highest = peaks.iter().map(|(_, it)| *it).fold(0.0, f32::max);
    let (period, _) = peaks.into_iter().find(|(_, it)| *it >= 0.9 * highest)?;
    (period >= MIN_PERIOD).then_some(period)
}

/// The subsequences of the history, prepared for the search.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Profile {
    period: usize,
    /// What standardises a value.
    mean: f64,
    scale: f64,
    /// The last standardised values, and all their moving means over one step.
    last: VecDeque<f32>,
    smooth: Vec<f32>,
    /// For the subsequence that begins at each moving mean: the factor that normalises it, and
    /// its variance after that.
    factors: Vec<f32>,
    variances: Vec<f32>,
    baseline: Baseline,
    searches: u32,
    score: f64,
}

impl Profile {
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

    /// Drops what is older than [`MEMORY`].
    fn trim(&mut self) {
        let old = self.factors.len().saturating_sub(MEMORY.0.min(MEMORY.1 * self.period));
        for all in [&mut self.smooth, &mut self.factors, &mut self.variances] {
            all.drain(..old);
        }
    }

    /// The points of a subsequence with their weights, which add up to 1. They grow towards the
    /// newest point, so that the score follows an anomaly closely.
    fn subsequence(&self, start: usize) -> impl Iterator<Item = (f32, f32)> {
        let unit = 2.0 / (self.points() * (self.points() + 1)) as f32;
        let points = self.smooth[start..].iter().step_by(self.step());
        points.zip(1u16..).map(move |(point, at)| (*point, f32::from(at) * unit))
    }

    fn mean(&self, start: usize) -> f32 {
        self.subsequence(start).map(|(point, weight)| point * weight).sum()
    }

    fn append(&mut self, value: f64) {
        let step = self.step();
        if self.last.len() == step {
            self.last.pop_front();
        }
        self.last.push_back(((value - self.mean) * self.scale).clamp(-MAX_VALUE, MAX_VALUE) as f32);
        self.smooth.push(self.last.iter().sum::<f32>() / self.last.len() as f32);
        let start = self.factors.len();
        if self.smooth.len() - start > self.span() - step {
            let mean = self.mean(start);
            let squares = self.subsequence(start).map(|(it, weight)| weight * (it - mean).powi(2));
            let variance: f32 = squares.sum();
            let factor = variance.sqrt().max(MIN_DEVIATION).recip();
            self.factors.push(factor);
            self.variances.push(variance * factor * factor);
        }
    }

    /// Scores the newest subsequence against those that do not overlap it.
    fn search(&mut self) {
        let (earlier, newest) = (self.factors.len() - self.span(), self.factors.len() - 1);
        let (mean, factor) = (self.mean(newest), 2.0 * self.factors[newest]);
        let query = self.subsequence(newest).map(|(it, weight)| (it - mean) * weight * factor);
        let query: Vec<f32> = query.collect();
        let products = correlate(&query, self.step(), &self.smooth, earlier);
        let own = self.variances[newest];
        let squares = products.iter().zip(&self.factors).zip(&self.variances);
        let squares =
            squares.map(|((product, factor), variance)| own + variance - product * factor);
        // Positive floats are ordered like their bits, whose minimum the compiler vectorises.
        let nearest = squares.fold(f32::MAX.to_bits(), |least, it| least.min(it.abs().to_bits()));
        let distance = f64::from(f32::from_bits(nearest)).sqrt();
        self.score = self.baseline.score(distance, DISTANCE_FLOOR);
        self.baseline.learn(distance, BASELINE_MEMORY);
        self.searches = self.searches.saturating_add(1);
    }
}

/// For each of `count` starts, the dot product of `query` with every `step`th value from there.
fn correlate(query: &[f32], step: usize, values: &[f32], count: usize) -> Vec<f32> {
    #[cfg(target_arch = "x86_64")]
    if std::arch::is_x86_feature_detected!("avx2") {
        // SAFETY: the CPU has the features that the function is compiled for.
        return unsafe { correlate_simd(query, step, values, count) };
    }
    correlate_lanes(query, step, values, count)
}

#[cfg(target_arch = "x86_64")]
#[target_feature(enable = "avx2")]
fn correlate_simd(query: &[f32], step: usize, values: &[f32], count: usize) -> Vec<f32> {
    correlate_lanes(query, step, values, count)
}

#[inline(always)]
fn correlate_lanes(query: &[f32], step: usize, values: &[f32], count: usize) -> Vec<f32> {
    let mut all = vec![0.0; count];
    if count < LANES {
        for (start, sum) in all.iter_mut().enumerate() {
            *sum = query.iter().zip(values[start..].iter().step_by(step)).map(|(a, b)| a * b).sum();
        }
        return all;
    }
    for start in (0..count).step_by(LANES) {
        // The last block overlaps the one before it.
        let start = start.min(count - LANES);
        let mut sums = [0.0; LANES];
        for (at, weight) in query.iter().enumerate() {
            for (sum, value) in sums.iter_mut().zip(&values[start + at * step..][..LANES]) {
                *sum += weight * value;
            }
        }
        all[start..start + LANES].copy_from_slice(&sums);
    }
    all
}
