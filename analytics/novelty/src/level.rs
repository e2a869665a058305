//! The level view: the distance of the fields' moving means to the nearest known ones.
//!
//! The known means cover all operating modes and the paths between them, so a level that is normal
//! in one mode is anomalous in another, such as full current while a pump is off.
//!
//! The caller scores a row with [`Level::push`], and then tells [`Level::learn`] whether it belongs
//! to an *excursion*: a stretch of rows in alarm. Normal means become known after a delay, and
//! those of an excursion only if it turns out to be normal.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::field_level::{
    CHANCE_GROWTH, FieldLevel, LevelPosition, MEAN_ROWS, UNIT_ROWS, fading_margin,
};
use crate::quantile::quantile;

/// A mean becomes known after a quarter of the rows so far, within this range. A drift is found if
/// it reaches the threshold in that time.
const MIN_DELAY_ROWS: u64 = 100;
const MAX_DELAY_ROWS: u64 = 4000;

/// The squared distance that is the threshold: a constant, and an amount for each scored field.
const THRESHOLD_BASE: f64 = 12.0;
const THRESHOLD_PER_FIELD: f64 = 1.0;

/// A mean is kept if its score against the known ones is at least this.
const MIN_NOVELTY: f64 = 0.15;

/// Each row is compared with all known means, so their number is limited.
const MAX_KNOWN: usize = 512;

/// An excursion may last for ever, so its means are thinned out beyond this number.
const MAX_HELD: usize = 256;

/// A known mean that has not been the nearest for this many rows is worth half as much.
const IDLE_ROWS: f64 = 100_000.0;

/// After each so many fields, a sum checks whether it is already too large.
const CHUNK_FIELDS: usize = 8;

/// The means that all fields had at one normal moment. NaN is missing, and matches any level.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct KnownMeans {
    means: Vec<f64>,
    /// The score that they had when they were learned, up to the threshold.
    novelty: f64,
    /// The last row at which they were the nearest.
    last_used: u64,
}

impl KnownMeans {
    /// When there is no room left, the means with the least worth are replaced.
    fn worth(&self, row: u64) -> f64 {
        self.novelty / (1.0 + (row - self.last_used) as f64 / IDLE_ROWS)
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Level {
    levels: Vec<FieldLevel>,
    /// Where each field is at the last row.
    positions: Vec<LevelPosition>,
    known: Vec<KnownMeans>,
    /// The index of the known means that are nearest to the last row.
    nearest: usize,
    /// Means that are not known yet, with their rows.
    waiting: VecDeque<(u64, Vec<f64>)>,
    /// The means of the current excursion.
    held: Vec<Vec<f64>>,
    /// The means of earlier excursions that may turn out to be a habit.
    candidates: Vec<Vec<f64>>,
    rows: u64,
    /// The row of the newest mean that was learned.
    last_learned_row: u64,
}

impl Level {
    pub fn new(fields: usize) -> Self {
        Self {
            levels: vec![FieldLevel::new(); fields],
            positions: Vec::new(),
            known: Vec::new(),
            nearest: 0,
            waiting: VecDeque::new(),
            held: Vec::new(),
            candidates: Vec::new(),
            rows: 0,
            last_learned_row: 0,
        }
    }

    pub fn add_field(&mut self) {
        self.levels.push(FieldLevel::new());
        for means in self.all_means() {
            means.push(f64::NAN);
        }
    }

    /// Forgets a field whose values have changed their meaning.
    pub fn forget(&mut self, field: usize) {
        self.levels[field] = FieldLevel::new();
        for means in self.all_means() {
            means[field] = f64::NAN;
        }
    }

    /// Begins the moving means anew.
    pub fn forget_recent(&mut self) {
        self.levels.iter_mut().for_each(FieldLevel::forget_recent);
    }

    fn all_means(&mut self) -> impl Iterator<Item = &mut Vec<f64>> {
        let known = self.known.iter_mut().map(|known| &mut known.means);
        let waiting = self.waiting.iter_mut().map(|(_, means)| means);
        known.chain(waiting).chain(&mut self.held).chain(&mut self.candidates)
    }

    /// Scores a row; the threshold is 1.
    pub fn push(&mut self, row: &[f64]) -> f64 {
        self.rows += 1;
        let age = (self.rows - self.last_learned_row) as f64;
        self.positions.clear();
        for (level, value) in self.levels.iter_mut().zip(row) {
            level.push(*value);
            self.positions.push(level.position(self.rows, age));
        }

        let Some(previous) = self.known.get(self.nearest) else { return 0.0 };
        // The previous row's neighbour is usually still near, which ends most sums early.
        let mut least = self.squared_distance(&previous.means, f64::INFINITY);
        for (index, known) in self.known.iter().enumerate() {
            if least == 0.0 {
                break;
            }
            let sum = self.squared_distance(&known.means, least);
            if sum < least {
                least = sum;
                self.nearest = index;
            }
        }

        self.known[self.nearest].last_used = self.rows;
        self.score_of(least)
    }

    /// The squared distance to some means, or any value from `limit` on if it is that far.
    fn squared_distance(&self, means: &[f64], limit: f64) -> f64 {
        let mut sum = 0.0;
        for (positions, means) in
            self.positions.chunks(CHUNK_FIELDS).zip(means.chunks(CHUNK_FIELDS))
        {
            sum += positions
                .iter()
                .zip(means)
                .map(|(position, mean)| position.square(*mean))
                .sum::<f64>();
            if sum >= limit {
                break;
            }
        }
        sum
    }

    fn score_of(&self, squares: f64) -> f64 {
        let fields = self.positions.iter().filter(|position| position.weight > 0.0).count();
        (squares / (THRESHOLD_BASE + THRESHOLD_PER_FIELD * fields as f64)).sqrt()
    }

    /// The score that one set of means would have if only the other were known.
    pub fn score_between(&self, one: &[f64], other: &[f64]) -> f64 {
        // `max` turns the NaN of a missing mean into 0.
        let offsets = one.iter().zip(other).map(|(one, other)| (one - other).abs().max(0.0));
        let squares = offsets
            .zip(&self.positions)
            .map(|(offset, position)| (offset * position.weight).powi(2));
        self.score_of(squares.sum())
    }

    /// How much more the fields may vary than they have so far: 1 for noise, and more if they are
    /// smooth or wander, since few of their rows are independent.
    pub fn uncertainty(&self) -> f64 {
        let squared_growths: f64 = self.levels.iter().map(|level| level.growth().powi(2)).sum();
        let for_wandering = (squared_growths / self.levels.len() as f64).sqrt();

        let mut smoothness: Vec<f64> = self.levels.iter().map(FieldLevel::smoothness).collect();
        let for_smoothness = quantile(&mut smoothness, 0.5) / CHANCE_GROWTH;

        fading_margin(for_wandering.max(for_smoothness), self.rows)
    }

    /// Whether a field has reached its level by its usual creep.
    pub fn creeps(&self, field: usize) -> bool {
        self.levels[field].creeps()
    }

    /// The current means.
    pub fn means(&self) -> Vec<f64> {
        self.levels.iter().map(|level| level.mean).collect()
    }

    /// The known means that are nearest to the last row.
    pub fn nearest(&self) -> &[f64] {
        self.known.get(self.nearest).map_or(&[], |known| &known.means)
    }

    /// A field's distance from the nearest known means, relative to how much it usually varies.
    pub fn deviation(&self, field: usize) -> f64 {
        self.nearest().get(field).map_or(0.0, |mean| self.positions[field].square(*mean).sqrt())
    }

    /// The means of a little while ago, before anything that the view has just noticed.
    pub fn earlier_means(&self) -> Vec<f64> {
        self.levels.iter().map(FieldLevel::earlier_mean).collect()
    }

    /// The number of fields that have left these means.
    pub fn moved_fields(&self, before: &[f64]) -> usize {
        let fields = self.positions.iter().zip(before);
        fields.filter(|(position, mean)| position.has_left(**mean)).count()
    }

    /// Leaves out all but the `switching` fields, for as long as they follow those.
    pub fn begin_settling(&mut self, switching: &[usize]) {
        for (field, level) in self.levels.iter_mut().enumerate() {
            level.set_settling(!switching.contains(&field));
        }
    }

    /// Whether some field is still following a switch.
    pub fn is_settling(&self) -> bool {
        self.levels.iter().any(FieldLevel::is_settling)
    }

    /// Learns the last row. A row of an excursion is held until [`settle`](Self::settle).
    pub fn learn(&mut self, is_excursion: bool) {
        // Only means that do not overlap are learned.
        if !self.rows.is_multiple_of(MEAN_ROWS as u64) {
            return;
        }
        for level in &mut self.levels {
            level.follow_creep(is_excursion);
        }

        if is_excursion {
            self.hold_means();
        } else {
            self.learn_variation();
            self.waiting.push_back((self.rows, self.means()));
            self.insert_due_means();
        }
    }

    fn hold_means(&mut self) {
        // The rows that led up to the excursion belong to it.
        let onset = self.rows.saturating_sub(UNIT_ROWS as u64);
        let before = self.waiting.partition_point(|(row, _)| *row < onset);
        self.held.extend(self.waiting.drain(before..).map(|(_, means)| means));
        self.held.push(self.means());
        thin_out(&mut self.held);
    }

    fn learn_variation(&mut self) {
        let age = (self.rows - self.last_learned_row) as f64;
        let nearest = self.known.get(self.nearest);
        for (field, (level, position)) in self.levels.iter_mut().zip(&self.positions).enumerate() {
            level.learn_changes();
            if position.weight > 0.0
                && let Some(nearest) = nearest
            {
                level.learn_drift(position, nearest.means[field], age);
            }
        }
    }

    fn insert_due_means(&mut self) {
        let delay = (self.rows / 4).clamp(MIN_DELAY_ROWS, MAX_DELAY_ROWS);
        let due = self.waiting.partition_point(|(row, _)| row + delay <= self.rows);
        for (row, means) in self.waiting.drain(..due).collect::<Vec<_>>() {
            self.insert(means);
            self.last_learned_row = self.last_learned_row.max(row);
        }
    }

    /// Ends an excursion. The means of a normal one are known from now on.
    pub fn settle(&mut self, is_normal: bool) {
        let held = std::mem::take(&mut self.held);
        if is_normal {
            for means in held {
                self.insert(means);
            }
            self.last_learned_row = self.rows;
        }
    }

    /// Ends an excursion that may be one of a habit. If it `is_habit`, all such are known from now
    /// on.
    pub fn settle_candidate(&mut self, is_habit: bool) {
        self.candidates.append(&mut self.held);
        if is_habit {
            self.held = std::mem::take(&mut self.candidates);
            self.settle(true);
        }
        thin_out(&mut self.candidates);
    }

    /// Makes means known, unless nearly the same ones are known already.
    fn insert(&mut self, means: Vec<f64>) {
        let scores = self.known.iter().map(|known| self.score_between(&known.means, &means));
        let Some((nearest, score)) =
            scores.enumerate().min_by(|one, other| one.1.total_cmp(&other.1))
        else {
            self.store(means, 1.0);
            return;
        };

        // The nearest means take over the fields that they lack.
        for (known, mean) in
            self.known[nearest].means.iter_mut().zip(&means).take(self.positions.len())
        {
            if known.is_nan() {
                *known = *mean;
            }
        }
        if score >= MIN_NOVELTY || self.differ_in_unscored_field(&self.known[nearest].means, &means)
        {
            self.store(means, score.min(1.0));
        }
    }

    /// A field that is not scored yet has no scale, so any difference in it may matter later.
    fn differ_in_unscored_field(&self, one: &[f64], other: &[f64]) -> bool {
        let offsets = one.iter().zip(other).map(|(one, other)| (one - other).abs());
        offsets
            .zip(&self.positions)
            .any(|(offset, position)| position.weight == 0.0 && offset > 0.0)
    }

    fn store(&mut self, means: Vec<f64>, novelty: f64) {
        let row = self.rows;
        let new = KnownMeans { means, novelty, last_used: row };
        if self.known.len() < MAX_KNOWN {
            self.known.push(new);
            return;
        }

        let least =
            self.known.iter_mut().min_by(|one, other| one.worth(row).total_cmp(&other.worth(row)));
        if let Some(least) = least {
            *least = new;
        }
    }
}

/// Drops every second of the means, if there are too many.
fn thin_out(means: &mut Vec<Vec<f64>>) {
    if means.len() > MAX_HELD {
        *means = std::mem::take(means).into_iter().step_by(2).collect();
    }
}
