//! The covariance view: finds broken relations between fields that each stay in their range.
//!
//! It scores the Mahalanobis distance of a *pair*, which is a row followed by the row before it, as
//! in dynamic PCA.
//!
//! The caller scores a row with [`Covariance::push`], and then tells [`Covariance::learn`] whether
//! it belongs to an *excursion*: a stretch of rows in alarm. Those rows are learned only if the
//! excursion turns out to be normal.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::mahalanobis::{MIN_FIELDS, Mahalanobis, Moments};
use crate::quantile::{StreamQuantile, quantile};

/// The view applies to this many fields. Its cost per row grows with their square.
const FIELDS: std::ops::RangeInclusive<usize> = MIN_FIELDS..=128;

/// The first fit needs both of these numbers of learned rows.
const MIN_ROWS: usize = 100;
const MIN_ROWS_PER_FIELD: usize = 5;

/// The model is fitted again once one in this many of the learned rows is new.
const REFIT_DIVISOR: usize = 10;

/// Rows are learned this late, so that the onset of a fault is not taken for normal.
const DELAY_ROWS: usize = 50;

/// An excursion may last for ever, so only its last rows are held.
const MAX_HELD_ROWS: usize = 2000;

/// The score is that of the median distance of this many rows.
const MEDIAN_ROWS: usize = 25;
/// The fields' contributions fade by this factor a row, and so cover about the same rows.
const CONTRIBUTION_DECAY: f64 = 1.0 - 2.0 / MEDIAN_ROWS as f64;

/// The usual distance is this quantile of the medians outside excursions.
const USUAL_QUANTILE: f64 = 0.75;
/// The score is 0 until there are this many such medians.
const MIN_CALIBRATION: u64 = 100;

/// The threshold is the usual distance times the factor, plus the margin divided by the dimensions.
const THRESHOLD_FACTOR: f64 = 1.15;
const THRESHOLD_MARGIN: f64 = 25.0;

/// A row this many times beyond the threshold is not learned.
const OUTLIER_FACTOR: f64 = 10.0;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Covariance {
    /// The last value of each field, or NaN if it has had none.
    last: Vec<f64>,
    is_spliced: bool,
    /// The pair that `push` leaves for `learn`, unless it is not to be learned.
    pair: Option<Vec<f64>>,
    /// Pairs that are not learned yet, oldest first.
    waiting: VecDeque<Vec<f64>>,
    moments: Moments,
    /// Pairs learned since the last fit.
    unfitted: usize,
    model: Option<Mahalanobis>,
    /// The last squared distances, newest first, and their median.
    distances: VecDeque<f64>,
    median: f64,
    score: f64,
    usual_distance: StreamQuantile,
    /// Each field's recent contributions to the distance.
    contributions: Vec<f64>,
}

impl Covariance {
    /// Returns `None` if the view does not apply to this many fields.
    pub fn for_fields(fields: usize) -> Option<Self> {
        FIELDS.contains(&fields).then(|| Self::new(fields))
    }

    fn new(fields: usize) -> Self {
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
            usual_distance: StreamQuantile::new(USUAL_QUANTILE),
            contributions: vec![0.0; fields],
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

    /// Begins the median of the distances anew.
    pub fn forget_recent(&mut self) {
        self.distances.clear();
        self.score = 0.0;
    }

    /// The mean of each field over the learned rows.
    pub fn means(&self) -> &[f64] {
        self.moments.field_means()
    }

    /// A field's recent contribution to the distance.
    pub fn deviation(&self, field: usize) -> f64 {
        self.contributions[field].sqrt()
    }

    /// The field with the largest recent contribution.
    pub fn leading_field(&self) -> usize {
        let contributions = self.contributions.iter().enumerate();
        contributions.max_by(|one, other| one.1.total_cmp(other.1)).map_or(0, |(field, _)| field)
    }

    /// Scores a row; the threshold is 1.
    pub fn push(&mut self, row: &[f64]) -> f64 {
        let pair = self.pair_with(row);
        if self.is_spliced {
            // The two rows of this pair do not belong together, so it is neither scored nor
            // learned.
            self.is_spliced = false;
            return self.score;
        }
        let Some(model) = &self.model else {
            self.pair = Some(pair);
            self.score = 0.0;
            return 0.0;
        };

        for contribution in &mut self.contributions {
            *contribution *= CONTRIBUTION_DECAY;
        }
        let distance = model.squared_distance(&pair, &mut self.contributions);
        self.distances.truncate(MEDIAN_ROWS - 1);
        self.distances.push_front(distance);
        self.median = quantile(&mut Vec::from(self.distances.clone()), 0.5);

        let threshold = THRESHOLD_FACTOR * self.usual_distance.quantile()
            + THRESHOLD_MARGIN / model.dimensions() as f64;
        self.pair = (distance < OUTLIER_FACTOR * threshold).then_some(pair);
        if self.usual_distance.count() >= MIN_CALIBRATION {
            self.score = (self.median.max(0.0) / threshold).sqrt();
        }
        self.score
    }

    /// Takes a row, and returns its pair. A missing value repeats the one before it, or is 0 if the
    /// field has never had one.
    fn pair_with(&mut self, row: &[f64]) -> Vec<f64> {
        let mut pair = [row, &self.last].concat();
        for (field, &value) in row.iter().enumerate() {
            if value.is_nan() {
                pair[field] = self.last[field];
                continue;
            }
            if self.last[field].is_nan() {
                self.backfill(field, value, &mut pair);
            }
            self.last[field] = value;
        }

        for value in pair.iter_mut().filter(|value| value.is_nan()) {
            *value = 0.0;
        }
        pair
    }

    /// Lets the first value of a field stand for all rows before it, so that it is no jump from 0.
    fn backfill(&mut self, field: usize, value: f64, current_pair: &mut Vec<f64>) {
        let pairs = self.waiting.iter_mut().chain([&mut self.moments.means, current_pair]);
        // The means are empty until a pair is learned.
        for pair in pairs.filter(|pair| !pair.is_empty()) {
            pair[field] = value;
            pair[field + self.last.len()] = value;
        }
    }

    /// Learns the last row. A row of an excursion is held until [`settle`](Self::settle).
    pub fn learn(&mut self, is_excursion: bool) {
        self.waiting.extend(self.pair.take());
        if is_excursion {
            if self.waiting.len() > MAX_HELD_ROWS {
                self.waiting.pop_front();
            }
            return;
        }
        if self.distances.len() == MEDIAN_ROWS {
            self.usual_distance.push(self.median);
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

        let count = self.moments.count();
        let needed = MIN_ROWS.max(MIN_ROWS_PER_FIELD * self.last.len());
        if count >= needed && self.unfitted >= count / REFIT_DIVISOR {
            self.model = self.moments.fit();
            self.unfitted = 0;
        }
    }
}
