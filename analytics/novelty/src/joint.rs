//! Scores all fields together, and decides which excursions from the known states are new modes.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::covariance::{self, Covariance};
use crate::finding::{CLOSE_AFTER_ROWS, Observation};
use crate::level::{Level, MEAN_ROWS};
use crate::motion::Motion;
use crate::quota::Quota;

/// Rows before the first score.
const WARM_UP_ROWS: u64 = 400;

/// The relations of a machine that moves freely are judged after this many rows, and with this margin, since they are
/// not linear.
const FREE_WARM_UP_ROWS: u64 = 4000;
const FREE_MARGIN: f64 = 1.4;

/// The covariance view is linear, so it has this margin beside a model that has found curves.
const CURVE_MARGIN: f64 = 2.0;

/// The level view applies from this many fields on, and to fewer if they have operating modes.
const MIN_LEVEL_FIELDS: usize = 3;

/// A state is a mode once the fields have left it after this many rows or visits in all.
const MODE_ROWS: u32 = 400;
const MODE_VISITS: u32 = 3;

/// A state that lasts this many rows is normal at once.
const MAX_EXCURSION_ROWS: u32 = 2000;

/// States that are remembered without being modes.
const MAX_VISITED: usize = 32;

/// The share of the threshold below which an excursion ends.
const DEADBAND: f64 = 0.8;

/// A machine settles after a strong excursion. During it and for this many rows, scores count only
/// from this share of its peak on, or from this many times the threshold.
const RECOVERY_ROWS: u32 = 200;
const RECOVERY_SHARE: f64 = 0.05;
/// Beside a model it may be larger, since the model still sees a fault that a controller has masked.
const TRAINED_RECOVERY_SHARE: f64 = 0.2;
const MAX_RECOVERY_FACTOR: f64 = 4.0;

/// A change of level with this score is a switch to another mode.
const SWITCH_SCORE: f64 = 2.0;

/// Scores times this are on the scale that [`Quota`] expects.
const QUOTA_SCALE: f64 = 4.0;

/// A stay outside the known states, or several at the same place.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Excursion {
    /// The fields' means over its rows in alarm. Those at the highest score will not do: the covariance view may peak when the fields are back.
    means: Vec<f64>,
    alarm_rows: u32,
    rows: u32,
    visits: u32,
}

impl Excursion {
    fn add_means(&mut self, means: Vec<f64>) {
        self.means.resize(means.len(), f64::NAN);
        self.alarm_rows += 1;
        let share = f64::from(self.alarm_rows).recip();
        for (own, new) in self.means.iter_mut().zip(means) {
            *own = if own.is_finite() { *own + share * (new - *own) } else { new };
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Joint {
    level: Level,
    motion: Motion,
    covariance: Option<Covariance>,
    /// The threshold is never below this.
    min_threshold: f64,
    /// A factor on the threshold.
    tolerance: f64,
    recovery_share: f64,
    #[serde(default)]
    expects_curves: bool,
    /// The rows are known to be healthy, so each excursion is a mode.
    is_taught: bool,
    quota: Option<Quota>,
    rows: u64,
    /// Times of the last rows, newest first.
    times: VecDeque<i64>,
    excursion: Option<Excursion>,
    /// The rows since the last one above the threshold.
    calm: u32,
    /// The factor on the threshold while the machine settles.
    recovery: f64,
    visited: Vec<Excursion>,
    /// Each field's part of the last score. The largest is the score.
    scores: Vec<f64>,
}

impl Joint {
    pub fn new(fields: usize) -> Self {
        Self {
            level: Level::new(fields),
            motion: Motion::default(),
            covariance: covariance::FIELDS.contains(&fields).then(|| Covariance::new(fields)),
            min_threshold: 1.0,
            tolerance: 1.0,
            recovery_share: RECOVERY_SHARE,
            expects_curves: false,
            is_taught: false,
            quota: None,
            rows: 0,
            times: VecDeque::new(),
            excursion: None,
            calm: 0,
            recovery: 0.0,
            visited: Vec::new(),
            scores: vec![0.0; fields],
        }
    }

    /// Adapts the threshold to `per_day` false alarms a day, from `min_threshold` up.
    pub fn set_alarms(&mut self, per_day: f64, min_threshold: f64) {
        self.quota = Some(Quota::of_what_lasts(per_day, 0.0));
        self.min_threshold = min_threshold;
    }

    /// Prepares it to run beside a model.
    pub fn tolerate(&mut self, tolerance: f64) {
        self.tolerance = tolerance;
        self.recovery_share = TRAINED_RECOVERY_SHARE;
    }

    pub fn expect_curves(&mut self, expects_curves: bool) {
        self.expects_curves = expects_curves;
    }

    pub fn add_field(&mut self) {
        self.level.add_field();
        self.scores.push(0.0);
        let fields = self.scores.len();
        self.covariance = covariance::FIELDS.contains(&fields).then(|| Covariance::new(fields));
    }

    /// The rows up to [`Self::end_lesson`] are healthy.
    pub fn begin_lesson(&mut self) {
        self.is_taught = true;
    }

    pub fn end_lesson(&mut self) {
        self.is_taught = false;
        if self.excursion.take().is_some() {
            self.level.settle(true);
            self.covariance.iter_mut().for_each(|it| it.settle(true));
        }
    }

    /// Forgets a field whose values have changed their meaning.
    pub fn forget(&mut self, field: usize) {
        self.level.forget(field);
        self.covariance.iter_mut().for_each(Covariance::restart);
    }

    /// Records that rows before the next one were lost. To the level view that is like a switch.
    pub fn lost_rows(&mut self) {
        self.covariance.iter_mut().for_each(Covariance::splice);
    }

    pub fn scores(&self) -> &[f64] {
        &self.scores
    }

    /// Scores a row, in which NaN is missing.
    pub fn push(&mut self, time: i64, row: &[f64], has_modes: bool) -> Observation {
        self.rows += 1;
        self.times.truncate(MEAN_ROWS - 1);
        self.times.push_front(time);
        let adapted = self.quota.as_ref().map_or(0.0, |quota| quota.limit() / QUOTA_SCALE);
        let deadband = if self.excursion.is_some() { DEADBAND } else { 1.0 };
        let usual = adapted.max(self.min_threshold * self.tolerance);
        let threshold = usual * self.recovery.max(deadband);

        self.motion.push(row);
        let is_free = self.motion.is_free();
        let mut level = if is_free {
            self.level.push(&self.motion.resting_fields())
        } else {
            self.level.push(row)
        };
        let mut covariance = self.score_covariance(row, level < threshold && !is_free, threshold);
        if is_free {
            covariance = if self.rows > FREE_WARM_UP_ROWS { covariance / FREE_MARGIN } else { 0.0 };
        }
        if self.expects_curves {
            covariance /= CURVE_MARGIN;
        }
        if row.len() < MIN_LEVEL_FIELDS && !has_modes {
            level = 0.0;
        }
        if self.rows <= WARM_UP_ROWS {
            (level, covariance) = (0.0, 0.0);
        }
        if let Some(quota) = self.quota.as_mut().filter(|_| self.excursion.is_none()) {
            quota.push(time, QUOTA_SCALE * level.max(covariance).min(usual));
        }
        let factor = (self.recovery_share * level / usual).min(MAX_RECOVERY_FACTOR);
        self.recovery = factor.max(if self.calm < RECOVERY_ROWS { self.recovery } else { 0.0 });
        let (level, covariance) = (level / threshold, covariance / threshold);
        self.attribute(level, covariance);
        let score = level.max(covariance);
        self.follow(score);
        // Both views need this many rows to respond.
        Observation::of(self.times.back().copied().unwrap_or(time), score)
    }

    /// The covariance describes one mode. It starts over after a switch to another known one.
    fn score_covariance(&mut self, row: &[f64], is_known_level: bool, threshold: f64) -> f64 {
        let Some(covariance) = &mut self.covariance else { return 0.0 };
        let score = covariance.push(row) / self.level.uncertainty();
        if score >= threshold
            && is_known_level
            && self.level.between(self.level.nearest(), covariance.means()) >= SWITCH_SCORE
        {
            covariance.restart();
            return 0.0;
        }
        // Creep leads out of the learned rows too. They have to follow it, so this must be no excursion.
        if self.level.creeps(covariance.leading_field()) {
            return 0.0;
        }
        score
    }

    /// Divides the score among the fields. The level view names them more precisely.
    fn attribute(&mut self, level: f64, covariance: f64) {
        let by_covariance = self.covariance.as_ref().filter(|_| level < covariance.min(1.0));
        for (field, score) in self.scores.iter_mut().enumerate() {
            *score = by_covariance
                .map_or_else(|| self.level.deviation(field), |it| it.deviation(field))
                .min(f64::MAX);
        }
        let largest = self.scores.iter().copied().fold(f64::MIN_POSITIVE, f64::max);
        let score = level.max(covariance).min(f64::MAX);
        self.scores.iter_mut().for_each(|it| *it = *it / largest * score);
    }

    /// Begins, extends or ends an excursion, and lets the views learn the row.
    fn follow(&mut self, score: f64) {
        if score >= 1.0 {
            let new = || Excursion { means: Vec::new(), alarm_rows: 0, rows: 0, visits: 1 };
            let excursion = self.excursion.get_or_insert_with(new);
            excursion.add_means(self.level.means());
        }
        self.calm = if score >= 1.0 { 0 } else { self.calm.saturating_add(1) };
        let is_excursion = self.excursion.is_some();
        self.level.learn(is_excursion);
        self.covariance.iter_mut().for_each(|it| it.learn(is_excursion));
        let Some(mut excursion) = self.excursion.take() else { return };
        excursion.rows += 1;
        if excursion.rows >= MAX_EXCURSION_ROWS {
            self.level.settle(true);
            self.covariance.iter_mut().for_each(Covariance::restart);
        } else if self.calm >= CLOSE_AFTER_ROWS {
            let is_mode = self.is_taught || self.visit(excursion);
            self.level.settle(is_mode);
            self.covariance.iter_mut().for_each(|it| it.settle(is_mode));
        } else {
            self.excursion = Some(excursion);
        }
    }

    /// Counts an excursion that has ended. Returns whether its state is now a mode.
    fn visit(&mut self, mut excursion: Excursion) -> bool {
        let is_near = |it: &Excursion| self.level.between(&it.means, &excursion.means) < 1.0;
        if let Some(at) = self.visited.iter().position(is_near) {
            let earlier = self.visited.remove(at);
            excursion.rows += earlier.rows;
            excursion.visits += earlier.visits;
        }
        if excursion.rows >= MODE_ROWS || excursion.visits >= MODE_VISITS {
            return true;
        }
        if self.visited.len() == MAX_VISITED {
            self.visited.remove(0);
        }
        self.visited.push(excursion);
        false
    }
}
