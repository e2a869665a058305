//! Scores all fields together, and decides which excursions from the known states are new modes.
//!
//! Two *views* score each row, and the higher score counts. The level view compares the fields'
//! moving means with known ones. The covariance view checks the linear relations between them.
//!
//! An *excursion* begins when the score reaches the threshold, and ends after some calm rows. The
//! views hold its rows back until it is *settled*: learned as a normal operating *mode*, such as
//! "off", or dropped. A fault never becomes normal by lasting; only a slight *drift* does. Two
//! kinds become modes by returning:
//!
//! - Several fields have moved, and such excursions are a [`Habit`] of the machine.
//! - It is *doubtful*: its score is low, or a trained model sees nothing wrong.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::covariance::Covariance;
use crate::excursion::{BEFORE_JUMP_ROWS, Excursion, PLAIN_SCORE, has_jumped};
use crate::field_level::MEAN_ROWS;
use crate::finding::{CLOSE_AFTER_ROWS, Observation};
use crate::habit::Habit;
use crate::level::Level;
use crate::motion::Motion;
use crate::quota::Quota;

/// Rows before the first score.
const WARM_UP_ROWS: u64 = 400;

/// The relations of a machine that moves freely, such as a robot arm, are judged after this many
/// rows, and with this margin, since they are not linear.
const FREE_WARM_UP_ROWS: u64 = 4000;
const FREE_MARGIN: f64 = 1.4;

/// The covariance view is linear, so it has this margin beside a model that has found curves.
const CURVE_MARGIN: f64 = 2.0;

/// The level view applies from this many fields on, and to fewer if they have operating modes.
pub const MIN_LEVEL_FIELDS: usize = 3;

/// An excursion has moved several fields if it is this many on average, and the whole machine if it
/// is over this share of them.
const SEVERAL_FIELDS: f64 = 1.5;
const WHOLE_MACHINE_SHARE: f64 = 0.7;

/// A doubtful state is a mode once the fields have left it after this many rows or visits in all.
const MODE_ROWS: u32 = 400;
const MODE_VISITS: u32 = 3;

/// A state that is no fault is learned after so many rows, even if it goes on.
const MAX_HARMLESS_ROWS: u32 = 2000;

/// A state that is accepted as normal is learned once it has so many rows to learn from.
const ACCEPTED_ROWS: u32 = 30;

/// States that are remembered without being modes.
const MAX_VISITED: usize = 32;

/// The share of the threshold below which an excursion ends.
const DEADBAND: f64 = 0.8;

/// A machine takes time to recover from a strong excursion. So the threshold is raised during the
/// excursion, and for this many rows after it.
const RECOVERY_ROWS: u32 = 200;
/// The raised threshold is this share of the excursion's highest level score.
const RECOVERY_SHARE: f64 = 0.05;
/// Beside a model the share may be larger, since the model still sees a fault that a controller has
/// masked.
const TRAINED_RECOVERY_SHARE: f64 = 0.2;
/// The raised threshold is at most this multiple of the usual one.
const MAX_RECOVERY_FACTOR: f64 = 4.0;

/// A change of level with this score is a switch to another mode.
const SWITCH_SCORE: f64 = 2.0;

/// Scores times this are on the scale that [`Quota`] expects.
const QUOTA_SCALE: f64 = 4.0;

/// What the other parts of the detector say of a row.
#[derive(Clone, Copy, Default)]
pub struct RowContext {
    /// The number of fields that are watched. The others are always missing.
    pub measured: usize,
    /// Some field is known to switch between modes.
    pub has_modes: bool,
    /// The shift view is in alarm, so the row must not be learned.
    pub is_shifted: bool,
    /// There is a trained model, and it is not in alarm.
    pub is_vouched_for: bool,
}

/// The scores of one row in both views.
#[derive(Clone, Copy, Default)]
struct JointScores {
    level: f64,
    covariance: f64,
}

impl JointScores {
    fn highest(self) -> f64 {
        self.level.max(self.covariance)
    }

    fn relative_to(self, threshold: f64) -> Self {
        Self { level: self.level / threshold, covariance: self.covariance / threshold }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Joint {
    level: Level,
    motion: Motion,
    covariance: Option<Covariance>,
    /// The threshold is never below this.
    min_threshold: f64,
    /// A factor on `min_threshold`, for a machine whose healthy rows reach that.
    tolerance: f64,
    recovery_share: f64,
    /// A trained model has found relations that are not linear.
    #[serde(default)]
    expects_curves: bool,
    /// The rows are known to be healthy, so each excursion is a mode.
    is_taught: bool,
    /// Adapts the threshold to the allowed false alarms.
    quota: Option<Quota>,
    rows: u64,
    /// Times of the last rows, newest first.
    times: VecDeque<i64>,
    /// The last scores relative to the usual threshold, newest first.
    recent_scores: VecDeque<f64>,
    excursion: Option<Excursion>,
    /// The rows since the last one above the threshold.
    calm_rows: u32,
    /// The factor on the threshold while the machine recovers.
    recovery_factor: f64,
    /// Ended excursions that are no modes yet, the least recent first.
    visited: Vec<Excursion>,
    habit: Habit,
    /// Each field's part of the last score. The largest is the score.
    scores: Vec<f64>,
}

impl Joint {
    pub fn new(fields: usize) -> Self {
        Self {
            level: Level::new(fields),
            motion: Motion::default(),
            covariance: Covariance::for_fields(fields),
            min_threshold: 1.0,
            tolerance: 1.0,
            recovery_share: RECOVERY_SHARE,
            expects_curves: false,
            is_taught: false,
            quota: None,
            rows: 0,
            times: VecDeque::new(),
            recent_scores: VecDeque::new(),
            excursion: None,
            calm_rows: 0,
            recovery_factor: 0.0,
            visited: Vec::new(),
            habit: Habit::default(),
            scores: vec![0.0; fields],
        }
    }

    /// Adapts the threshold to `per_day` false alarms a day, from `min_threshold` up.
    pub fn set_alarms(&mut self, per_day: f64, min_threshold: f64) {
        self.quota = Some(Quota::of_what_lasts(per_day, 0.0));
        self.min_threshold = min_threshold;
    }

    /// Raises the thresholds, to run beside a trained model.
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
        self.covariance = Covariance::for_fields(fields);
    }

    /// The rows up to [`Self::end_lesson`] are healthy.
    pub fn begin_lesson(&mut self) {
        self.is_taught = true;
    }

    pub fn end_lesson(&mut self) {
        self.is_taught = false;
        if self.excursion.take().is_some() {
            self.settle(true);
        }
    }

    /// Forgets a field whose values have changed their meaning.
    pub fn forget(&mut self, field: usize) {
        self.level.forget(field);
        if let Some(covariance) = &mut self.covariance {
            covariance.restart();
        }
    }

    /// Records that rows before the next one were lost. To the level view that is like a switch.
    pub fn lost_rows(&mut self) {
        if let Some(covariance) = &mut self.covariance {
            covariance.splice();
        }
        // A fault may have ended among those rows, and its last ones must not make it go on.
        if self.excursion.is_some() {
            self.level.forget_recent();
            self.covariance.iter_mut().for_each(Covariance::forget_recent);
        }
    }

    pub fn scores(&self) -> &[f64] {
        &self.scores
    }

    pub fn is_warming_up(&self) -> bool {
        self.rows <= WARM_UP_ROWS
    }

    /// Takes the fields that are in a known switch. The others may follow those with a lag.
    pub fn expect_lags(&mut self, switching: &[usize]) {
        if !switching.is_empty() {
            self.level.begin_settling(switching);
        }
    }

    /// Takes the excursion that lasts for normal.
    pub fn accept(&mut self) {
        if let Some(excursion) = &mut self.excursion {
            excursion.is_accepted = true;
        }
    }

    /// Scores and learns a row, in which NaN is missing.
    pub fn push(&mut self, time: i64, row: &[f64], context: RowContext) -> Observation {
        self.rows += u64::from(!context.is_shifted);
        self.habit.pass(1.0);
        self.times.truncate(MEAN_ROWS - 1);
        self.times.push_front(time);

        let usual_threshold = self.usual_threshold();
        let deadband = if self.excursion.is_some() { DEADBAND } else { 1.0 };
        let threshold = usual_threshold * self.recovery_factor.max(deadband);

        let level_applies = context.measured >= MIN_LEVEL_FIELDS || context.has_modes;
        let raw_scores = self.score_views(row, level_applies, threshold);
        self.adapt_threshold(time, raw_scores, usual_threshold);

        self.recent_scores.truncate(BEFORE_JUMP_ROWS.end - 1);
        self.recent_scores.push_front(raw_scores.highest() / usual_threshold);

        let scores = raw_scores.relative_to(threshold);
        self.attribute(scores);
        self.follow_excursion(scores.highest(), context);

        // Both views need some rows to respond, so a finding is dated back.
        let start = self.times.back().copied().unwrap_or(time);
        Observation::of(start, scores.highest())
    }

    /// The threshold outside excursions and recoveries.
    fn usual_threshold(&self) -> f64 {
        let adapted = self.quota.as_ref().map_or(0.0, |quota| quota.limit() / QUOTA_SCALE);
        adapted.max(self.min_threshold * self.tolerance)
    }

    fn adapt_threshold(&mut self, time: i64, scores: JointScores, usual_threshold: f64) {
        if self.excursion.is_none()
            && let Some(quota) = &mut self.quota
        {
            quota.push(time, QUOTA_SCALE * scores.highest().min(usual_threshold));
        }

        let factor =
            (self.recovery_share * scores.level / usual_threshold).min(MAX_RECOVERY_FACTOR);
        let earlier_factor =
            if self.calm_rows < RECOVERY_ROWS { self.recovery_factor } else { 0.0 };
        self.recovery_factor = factor.max(earlier_factor);
    }

    /// Passes a row to both views. A view that does not apply still takes it, and scores 0.
    fn score_views(&mut self, row: &[f64], level_applies: bool, threshold: f64) -> JointScores {
        // A new pose of a machine that moves freely is no new state.
        self.motion.push(row);
        let moves_freely = self.motion.is_free();
        let level = if moves_freely {
            self.level.push(&self.motion.resting_fields())
        } else {
            self.level.push(row)
        };

        let is_known_level = level < threshold && !moves_freely;
        let mut covariance = self.score_covariance(row, is_known_level, threshold);
        if moves_freely {
            covariance = if self.rows > FREE_WARM_UP_ROWS { covariance / FREE_MARGIN } else { 0.0 };
        }
        if self.expects_curves {
            covariance /= CURVE_MARGIN;
        }

        if self.is_warming_up() {
            return JointScores::default();
        }
        JointScores { level: if level_applies { level } else { 0.0 }, covariance }
    }

    /// The covariance describes one mode. It starts over after a switch to another known one.
    fn score_covariance(&mut self, row: &[f64], is_known_level: bool, threshold: f64) -> f64 {
        let Some(covariance) = &mut self.covariance else { return 0.0 };
        let score = covariance.push(row) / self.level.uncertainty();
        if score >= threshold
            && is_known_level
            && self.level.score_between(self.level.nearest(), covariance.means()) >= SWITCH_SCORE
        {
            covariance.restart();
            return 0.0;
        }

        // A field that creeps, as a temperature does, leaves the learned rows too. The view has to
        // keep learning to follow it, so this must be no excursion. Nor is settling after a switch.
        if self.level.creeps(covariance.leading_field()) || self.level.is_settling() {
            return 0.0;
        }
        score
    }

    /// Divides the score among the fields.
    fn attribute(&mut self, scores: JointScores) {
        // The level view names the fields more precisely, so it decides whenever it is in alarm.
        let covariance_decides = scores.level < scores.covariance.min(1.0);
        for (field, part) in self.scores.iter_mut().enumerate() {
            let deviation = match &self.covariance {
                Some(covariance) if covariance_decides => covariance.deviation(field),
                _ => self.level.deviation(field),
            };
            *part = deviation.min(f64::MAX);
        }

        // All numbers are kept finite and the divisor above zero, so that no part becomes NaN.
        let largest = self.scores.iter().copied().fold(f64::MIN_POSITIVE, f64::max);
        let score = scores.highest().min(f64::MAX);
        for part in &mut self.scores {
            *part = *part / largest * score;
        }
    }

    /// Begins, extends or ends an excursion, and lets the views learn the row.
    fn follow_excursion(&mut self, score: f64, context: RowContext) {
        if score >= 1.0 || context.is_shifted {
            let excursion =
                self.excursion.get_or_insert_with(|| Excursion::new(self.level.earlier_means()));
            let score = if context.is_shifted { PLAIN_SCORE } else { score };
            let moved_fields = self.level.moved_fields(&excursion.before);
            excursion.add_alarm(score, self.level.means(), moved_fields);
            excursion.has_jumped |= context.is_shifted || has_jumped(&self.recent_scores);
            self.calm_rows = 0;
        } else {
            self.calm_rows = self.calm_rows.saturating_add(1);
        }

        let is_excursion = self.excursion.is_some();
        self.level.learn(is_excursion);
        if let Some(covariance) = &mut self.covariance {
            covariance.learn(is_excursion);
        }

        let Some(mut excursion) = self.excursion.take() else { return };
        excursion.rows = excursion.rows.saturating_add(1);
        excursion.is_vouched_for &= context.is_vouched_for;
        if (excursion.is_accepted && excursion.rows >= ACCEPTED_ROWS)
            || ((excursion.is_harmless() || self.is_taught) && excursion.rows >= MAX_HARMLESS_ROWS)
        {
            // The machine stays in its new mode, and the covariance describes only one.
            self.level.settle(true);
            if let Some(covariance) = &mut self.covariance {
                covariance.restart();
            }
        } else if self.calm_rows >= CLOSE_AFTER_ROWS {
            self.end_excursion(excursion, context.measured);
        } else {
            self.excursion = Some(excursion);
        }
    }

    fn end_excursion(&mut self, excursion: Excursion, fields: usize) {
        let moved = excursion.moved_fields();
        // With so few fields, a change of mode may well move only one.
        let has_few_fields = fields < MIN_LEVEL_FIELDS;
        if self.is_taught || excursion.is_accepted {
            self.settle(true);
        } else if excursion.is_doubtful() {
            let is_mode = self.count_visit(excursion);
            self.settle(is_mode);
        } else if has_few_fields || moved >= SEVERAL_FIELDS {
            let is_habit = if !has_few_fields && moved > WHOLE_MACHINE_SHARE * fields as f64 {
                self.habit.visit_as_a_whole(excursion.rows.into())
            } else {
                self.habit.visit(excursion.rows.into())
            };
            self.level.settle_candidate(is_habit);
            self.settle(is_habit);
        } else {
            self.settle(false);
        }
    }

    /// Lets both views learn or drop the rows of the excursion that has ended.
    fn settle(&mut self, is_mode: bool) {
        self.level.settle(is_mode);
        if let Some(covariance) = &mut self.covariance {
            covariance.settle(is_mode);
        }
    }

    /// Counts a doubtful excursion that has ended. Returns whether its state is now a mode.
    fn count_visit(&mut self, mut excursion: Excursion) -> bool {
        let is_near =
            |earlier: &Excursion| self.level.score_between(&earlier.means, &excursion.means) < 1.0;
        if let Some(index) = self.visited.iter().position(is_near) {
            let earlier = self.visited.remove(index);
            excursion.rows = excursion.rows.saturating_add(earlier.rows);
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
