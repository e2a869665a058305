//! The covariance view: the Mahalanobis distance of a row and the row before it, as in dynamic PCA.
//!
//! It finds broken relations between fields that each stay in their range.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::quantile::{History, quantile};

/// The view applies to this many fields. Its cost per row grows with their square.
pub const FIELDS: std::ops::RangeInclusive<usize> = 2..=128;

/// Rows that are needed for the first fit: at least, and for each field.
const MIN_ROWS: (usize, usize) = (100, 5);

/// Rows that are scored before they are learned, so that the onset of a fault is not.
const DELAY_ROWS: usize = 50;

/// Rows that the moments average over.
const MEMORY: f64 = 20_000.0;

/// A field takes part if it changes in this share of the rows. Flags and sparse columns do not.
const MIN_CHANGING: f64 = 0.1;

/// Added to the diagonal of the correlation matrix.
const RIDGE: f64 = 1e-4;

/// The score is that of the median distance of this many rows.
const MEDIAN_ROWS: usize = 25;

/// Medians of rows that were not learned yet, which are needed for the threshold.
const MIN_CALIBRATION: u64 = 100;

/// The threshold of the squared distance: a factor on its usual value, and a constant.
const THRESHOLD: (f64, f64) = (1.15, 25.0);

/// A row this many times beyond the threshold is not learned.
const OUTLIER_FACTOR: f64 = 10.0;

/// The running means and covariances of pairs of rows.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Moments {
    count: f64,
    means: Vec<f64>,
    /// The lower triangle, row by row.
    covariances: Vec<Vec<f64>>,
    /// For each field, the share of rows in which it changed.
    changing: Vec<f64>,
}

impl Moments {
    fn add(&mut self, pair: &[f64]) {
        let (row, before) = pair.split_at(pair.len() / 2);
        if self.count == 0.0 {
            self.means = vec![0.0; pair.len()];
            self.covariances = (1..=pair.len()).map(|length| vec![0.0; length]).collect();
            self.changing = vec![0.0; row.len()];
        }
        self.count = (self.count + 1.0).min(MEMORY);
        let weight = self.count.recip();
        let errors: Vec<f64> = pair.iter().zip(&self.means).map(|(it, mean)| it - mean).collect();
        for ((line, mean), error) in self.covariances.iter_mut().zip(&mut self.means).zip(&errors) {
            *mean += weight * error;
            for (covariance, other) in line.iter_mut().zip(&errors) {
                *covariance = (1.0 - weight) * (*covariance + weight * error * other);
            }
        }
        for ((share, now), before) in self.changing.iter_mut().zip(row).zip(before) {
            *share += weight * (f64::from(now != before) - *share);
        }
    }

    fn fit(&self) -> Option<Model> {
        let fields = self.changing.len();
        let variance = |at: usize| self.covariances[at][at];
        let used: Vec<usize> = (0..2 * fields)
            .filter(|at| self.changing[at % fields] >= MIN_CHANGING && variance(*at).is_normal())
            .collect();
        if used.len() < 2 * FIELDS.start() {
            return None;
        }
        let scales: Vec<f64> = used.iter().map(|at| variance(*at).sqrt().recip()).collect();
        let line = |(one, scale): (&usize, &f64)| {
            let correlation = |(other, other_scale): (&usize, &f64)| {
                let ridge = if one == other { RIDGE } else { 0.0 };
                self.covariances[*one.max(other)][*one.min(other)] * scale * other_scale + ridge
            };
            used.iter().zip(&scales).map(correlation).collect()
        };
        let precision = invert(used.iter().zip(&scales).map(line).collect());
        // Rows that were not learned lie farther out, the fewer were.
        let size = used.len() as f64;
        let factor = (self.count - size) / self.count / size;
        Some(Model { means: self.means.clone(), used, scales, precision, factor })
    }
}

/// Inverts a positive definite matrix by Gauss-Jordan elimination.
pub fn invert(mut matrix: Vec<Vec<f64>>) -> Vec<Vec<f64>> {
    for at in 0..matrix.len() {
        let mut pivot = std::mem::take(&mut matrix[at]);
        let scale = std::mem::replace(&mut pivot[at], 1.0).recip();
        pivot.iter_mut().for_each(|it| *it *= scale);
        for line in matrix.iter_mut().filter(|line| !line.is_empty()) {
            let factor = std::mem::take(&mut line[at]);
            line.iter_mut().zip(&pivot).for_each(|(it, by)| *it -= factor * by);
        }
        matrix[at] = pivot;
    }
    matrix
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Model {
    means: Vec<f64>,
    /// The places in a pair of rows that take part, and the reciprocals of their deviations.
    used: Vec<usize>,
    scales: Vec<f64>,
    /// The inverse of their correlation matrix.
    precision: Vec<Vec<f64>>,
    /// Makes the usual squared distance about 1.
    factor: f64,
}

impl Model {
    /// The squared distance of a pair of rows. Adds to each field's `shares` what the distance
    /// would lose without it (its reconstruction-based contribution).
    fn distance(&self, pair: &[f64], shares: &mut [f64]) -> f64 {
        let standard = self.used.iter().zip(&self.scales);
        let standard: Vec<f64> = standard
            .map(|(at, scale)| ((pair[*at] - self.means[*at]) * scale).clamp(-1e6, 1e6))
            .collect();
        let mut gradient = vec![0.0; standard.len()];
        for (line, value) in self.precision.iter().zip(&standard) {
            gradient.iter_mut().zip(line).for_each(|(sum, it)| *sum += it * value);
        }
        for (at, slope) in gradient.iter().enumerate() {
            shares[self.used[at] % shares.len()] += slope * slope / self.precision[at][at];
        }
        self.factor * gradient.iter().zip(&standard).map(|(one, other)| one * other).sum::<f64>()
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Covariance {
    /// The last row. A missing value keeps the one before it.
    last: Vec<f64>,
    is_spliced: bool,
    /// The last row and the one before it, unless they are not to be learned.
    pair: Option<Vec<f64>>,
    /// Pairs that are not learned yet.
    waiting: VecDeque<Vec<f64>>,
    moments: Moments,
    /// Pairs learned since the last fit.
    unfitted: usize,
    model: Option<Model>,
    distances: VecDeque<f64>,
    median: f64,
    score: f64,
    usual: History,
    /// Each field's recent contributions to the distance.
    shares: Vec<f64>,
}

impl Covariance {
    pub fn new(fields: usize) -> Self {
        Self {
            last: vec![f64::NAN; fields],
            is_spliced: false,
            pair: None,
            waiting: VecDeque::new(),
            moments: Moments::default(),
            unfitted: 0,
            model: None,
            distances: VecDeque::new(),
            median: 0.0,
            score: 0.0,
            usual: History::new(0.75),
            shares: vec![0.0; fields],
        }
    }

    /// Forgets all that was learned.
    pub fn restart(&mut self) {
        *self = Self::new(self.last.len());
    }

    /// Records that the next row does not follow the last one.
    pub fn splice(&mut self) {
        self.is_spliced = true;
    }

    /// The mean of each field over the learned rows.
    pub fn means(&self) -> &[f64] {
        &self.moments.means[..self.moments.changing.len()]
    }

    /// A field's recent contribution to the distance.
    pub fn deviation(&self, field: usize) -> f64 {
        self.shares[field].sqrt()
    }

    /// The field with the largest recent contribution.
    pub fn leading_field(&self) -> usize {
        let shares = self.shares.iter().enumerate();
        shares.max_by(|one, other| one.1.total_cmp(other.1)).map_or(0, |(field, _)| field)
    }

    /// Scores a row; the threshold is 1.
    pub fn push(&mut self, row: &[f64]) -> f64 {
        let pair = self.pair_with(row);
        if std::mem::take(&mut self.is_spliced) {
            return self.score;
        }
        let Some(model) = &self.model else {
            (self.pair, self.score) = (Some(pair), 0.0);
            return 0.0;
        };
        self.shares.iter_mut().for_each(|share| *share *= 1.0 - 2.0 / MEDIAN_ROWS as f64);
        let distance = model.distance(&pair, &mut self.shares);
        self.distances.truncate(MEDIAN_ROWS - 1);
        self.distances.push_front(distance);
        self.median = quantile(&mut Vec::from(self.distances.clone()), 0.5);
        let threshold = THRESHOLD.0 * self.usual.quantile() + THRESHOLD.1 / model.used.len() as f64;
        self.pair = (distance < OUTLIER_FACTOR * threshold).then_some(pair);
        if self.usual.count() >= MIN_CALIBRATION {
            self.score = (self.median.max(0.0) / threshold).sqrt();
        }
        self.score
    }

    /// A row followed by the one before it. A field that has never had a value is 0.
    fn pair_with(&mut self, row: &[f64]) -> Vec<f64> {
        let mut pair = [row, &self.last].concat();
        for (at, last) in self.last.iter_mut().enumerate() {
            if last.is_nan() && !row[at].is_nan() {
                // The first value of a field stands for all rows before it.
                let earlier = self.waiting.iter_mut().chain([&mut self.moments.means, &mut pair]);
                for pair in earlier.filter(|pair| !pair.is_empty()) {
                    (pair[at], pair[at + row.len()]) = (row[at], row[at]);
                }
            }
            *last = if row[at].is_nan() { *last } else { row[at] };
            pair[at] = *last;
        }
        pair.iter_mut().filter(|it| it.is_nan()).for_each(|it| *it = 0.0);
        pair
    }

    /// Learns the last row. One of an excursion is held until [`settle`](Self::settle).
    pub fn learn(&mut self, is_excursion: bool) {
        self.waiting.extend(self.pair.take());
        if is_excursion {
            return;
        }
        if self.distances.len() == MEDIAN_ROWS {
            self.usual.push(self.median);
        }
        self.absorb(DELAY_ROWS);
    }

    /// Ends an excursion. The rows of a normal one are learned.
    pub fn settle(&mut self, is_normal: bool) {
        if is_normal {
            self.absorb(0);
        }
        self.waiting.clear();
    }

    /// Learns all waiting rows but the newest `keep`.
    fn absorb(&mut self, keep: usize) {
        for pair in self.waiting.drain(..self.waiting.len().saturating_sub(keep)) {
            self.moments.add(&pair);
            self.unfitted += 1;
        }
        let count = self.moments.count as usize;
        if count >= MIN_ROWS.0.max(MIN_ROWS.1 * self.last.len()) && self.unfitted >= count / 10 {
            (self.model, self.unfitted) = (self.moments.fit(), 0);
        }
    }
}
