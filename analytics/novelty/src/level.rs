//! The level view: the distance of the fields' moving means to the nearest known ones.
//!
//! The known means cover all operating modes and the paths between them, so a level that is normal
//! in one mode is found in another.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::creep::Creep;
use crate::quantile::{History, quantile};

/// Rows per moving mean. One mean in this many rows is learned.
pub const MEAN_ROWS: usize = 10;

/// A field's unit is the median change of its mean over this many rows.
const UNIT_ROWS: usize = 30;

/// A field wanders if its median change grows from each of these numbers of rows to the next.
const LAGS: [usize; 3] = [MEAN_ROWS, UNIT_ROWS, 100];
const MAX_GROWTH: f64 = 3.0;

/// The growths of noise by chance, and of a random walk. Between them, none to all of a field's
/// drift is expected to continue.
const CHANCE_GROWTH: f64 = 1.25;
const WALK_GROWTH: f64 = 1.75;

/// After this many rows, the known means begin to show how far a field wanders.
const WANDER_ROWS: f64 = 1000.0;

/// Changes that are needed to know the unit.
const MIN_CHANGES: u64 = 5;

/// A mean becomes known after a quarter of the rows so far, within this range. A drift is found if
/// it reaches the threshold in that time.
const DELAY_ROWS: (u64, u64) = (100, 4000);

/// The squared distance that is the threshold: a constant, and an amount for each field.
const THRESHOLD: (f64, f64) = (12.0, 1.0);

/// A mean is kept if its score against the known ones is at least this.
const MIN_NOVELTY: f64 = 0.15;

const MAX_KNOWN: usize = 512;

/// A known mean that has not been the nearest for this many rows is worth half as much.
const IDLE_ROWS: f64 = 100_000.0;

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Column {
    /// The last values and means, newest first. NaN is missing.
    values: VecDeque<f64>,
    means: VecDeque<f64>,
    /// The last mean that was not missing.
    mean: f64,
    /// The changes of the mean over each of [`LAGS`], where it changed.
    changes: [History; 3],
    /// How far the mean leaves the known ones, per row since the newest of those.
    drift: History,
    creep: Creep,
}

impl Column {
    fn new() -> Self {
        Self {
            values: VecDeque::new(),
            means: VecDeque::new(),
            mean: f64::NAN,
            changes: LAGS.map(|_| History::new(0.5)),
            drift: History::new(0.75),
            creep: Creep::new(),
        }
    }

    fn push(&mut self, value: f64) {
        self.values.truncate(MEAN_ROWS - 1);
        self.values.push_front(value);
        let present = self.values.iter().filter(|it| !it.is_nan());
        let (sum, count) = present.fold((0.0, 0.0), |(sum, count), it| (sum + it, count + 1.0));
        self.means.truncate(LAGS[2]);
        self.means.push_front(sum / count);
        if count > 0.0 {
            self.mean = sum / count;
        }
    }

    fn follow_creep(&mut self, is_excursion: bool) {
        self.creep.push(self.means[0], self.noise(), self.changes[1].quantile(), is_excursion);
    }

    fn learn_changes(&mut self) {
        for (changes, lag) in self.changes.iter_mut().zip(LAGS) {
            let change = self.means.get(lag).map_or(0.0, |old| (self.means[0] - old).abs());
            // The sums of equal values in another order differ by rounding.
            if change > 1e-12 * self.mean.abs().max(1e-100) {
                changes.push(change);
            }
        }
    }

    /// How the changes grow from each lag to the next, up to [`MAX_GROWTH`].
    fn growths(&self) -> [f64; 2] {
        let [short, middle, long] = self.changes.each_ref().map(History::quantile);
        if short == 0.0 || middle == 0.0 {
            return [1.0; 2];
        }
        [middle / short, long / middle].map(|growth| growth.clamp(1.0, MAX_GROWTH))
    }

    /// 1 for noise, a fast oscillation or steps, and more for a temperature that creeps.
    fn growth(&self) -> f64 {
        let [first, second] = self.growths();
        first.min(second)
    }

    /// The noise of the current mean, from the steps between its values. The two largest are left
    /// out, which are those of a switch or a spike.
    fn noise(&self) -> f64 {
        let (mut sum, mut largest, mut second) = (0.0, 0.0f64, 0.0f64);
        for (one, other) in self.values.iter().zip(self.values.iter().skip(1)) {
            let step = (one - other).abs().max(0.0);
            sum += step.min(second);
            second = second.max(step.min(largest));
            largest = largest.max(step);
        }
        sum / (MEAN_ROWS - 3) as f64 / (MEAN_ROWS as f64).sqrt()
    }

    /// Where the field is now. `age` is that of the newest known mean, in rows.
    fn position(&self, rows: u64, age: f64) -> Position {
        let recent = self.means.iter().take(MEAN_ROWS + 1);
        let (low, high) =
            recent.fold((f64::MAX, f64::MIN), |(low, high), it| (it.min(low), it.max(high)));
        let unit = self.changes[1].quantile().max(self.noise());
        let is_scored = self.changes[1].count() >= MIN_CHANGES && !self.means[0].is_nan();
        let share =
            ((self.growth() - CHANCE_GROWTH) / (WALK_GROWTH - CHANCE_GROWTH)).clamp(0.0, 1.0);
        let drift = self.drift.quantile() * age * share;
        let scale = (unit * fade(self.growth().powi(2), rows)).max(drift);
        if is_scored {
            let mut position =
                Position { low, high, unit, weight: scale.recip(), max_offset: f64::MAX };
            if let Some(level) = self.creep.level() {
                position.max_offset = position.offset(level);
            }
            return position;
        }
        // A field that has always been constant has no unit. Its first change is an event.
        Position { low: 0.0, high: 0.0, unit, weight: 0.0, max_offset: f64::MAX }
    }
}

/// A margin for what few rows cannot show, which approaches 1 as there are more.
fn fade(margin: f64, rows: u64) -> f64 {
    1.0 + (margin - 1.0) * (WANDER_ROWS / rows as f64).min(1.0)
}

/// The range of a field's last means. A range, unlike one mean, touches a known level during a
/// switch, a spike or a known ramp.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Position {
    low: f64,
    high: f64,
    unit: f64,
    weight: f64,
    /// The distance to the level that the field has crept to. No known mean counts as farther.
    max_offset: f64,
}

impl Position {
    /// The distance to a mean; 0 if that is missing.
    fn offset(&self, mean: f64) -> f64 {
        (self.low - mean).max(mean - self.high).max(0.0)
    }

    fn square(&self, mean: f64) -> f64 {
        (self.offset(mean).min(self.max_offset) * self.weight).powi(2)
    }
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Known {
    means: Vec<f64>,
    /// Its score when it was learned, up to the threshold.
    novelty: f64,
    /// The last row at which it was the nearest.
    used: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Level {
    columns: Vec<Column>,
    positions: Vec<Position>,
    known: Vec<Known>,
    nearest: usize,
    /// Means that are not known yet, with their rows.
    waiting: VecDeque<(u64, Vec<f64>)>,
    /// The means of the current excursion.
    held: Vec<Vec<f64>>,
    rows: u64,
    /// The row of the newest mean that was learned.
    learned: u64,
}

impl Level {
    pub fn new(fields: usize) -> Self {
        Self {
            columns: vec![Column::new(); fields],
            positions: Vec::new(),
            known: Vec::new(),
            nearest: 0,
            waiting: VecDeque::new(),
            held: Vec::new(),
            rows: 0,
            learned: 0,
        }
    }

    pub fn add_field(&mut self) {
        self.columns.push(Column::new());
        self.all_means().for_each(|means| means.push(f64::NAN));
    }

    /// Forgets a field whose values have changed their meaning.
    pub fn forget(&mut self, field: usize) {
        self.columns[field] = Column::new();
        self.all_means().for_each(|means| means[field] = f64::NAN);
    }

    fn all_means(&mut self) -> impl Iterator<Item = &mut Vec<f64>> {
        let known = self.known.iter_mut().map(|it| &mut it.means);
        let waiting = self.waiting.iter_mut().map(|(_, means)| means);
        known.chain(waiting).chain(&mut self.held)
    }

    /// Scores a row; the threshold is 1.
    pub fn push(&mut self, row: &[f64]) -> f64 {
        self.rows += 1;
        let age = (self.rows - self.learned) as f64;
        self.positions.clear();
        for (column, value) in self.columns.iter_mut().zip(row) {
            column.push(*value);
            self.positions.push(column.position(self.rows, age));
        }
        let Some(previous) = self.known.get(self.nearest) else { return 0.0 };
        // The previous row's neighbour is usually still near, which ends most sums early.
        let mut least = self.squares(&previous.means, f64::INFINITY);
        for (at, known) in self.known.iter().enumerate() {
            if least == 0.0 {
                break;
            }
            let sum = self.squares(&known.means, least);
            if sum < least {
                (least, self.nearest) = (sum, at);
            }
        }
        self.known[self.nearest].used = self.rows;
        self.score_of(least)
    }

    /// The squared distance to some means, or any value from `limit` on if it is that far.
    fn squares(&self, means: &[f64], limit: f64) -> f64 {
        let mut sum = 0.0;
        for (positions, means) in self.positions.chunks(8).zip(means.chunks(8)) {
            sum += positions.iter().zip(means).map(|(it, mean)| it.square(*mean)).sum::<f64>();
            if sum >= limit {
                break;
            }
        }
        sum
    }

    fn score_of(&self, squares: f64) -> f64 {
        let fields = self.positions.iter().filter(|it| it.weight > 0.0).count();
        (squares / (THRESHOLD.0 + THRESHOLD.1 * fields as f64)).sqrt()
    }

    /// The score that one set of means would have if only the other were known.
    pub fn between(&self, one: &[f64], other: &[f64]) -> f64 {
        let offsets = one.iter().zip(other).map(|(one, other)| (one - other).abs().max(0.0));
        self.score_of(offsets.zip(&self.positions).map(|(by, it)| (by * it.weight).powi(2)).sum())
    }

    /// How much more the fields may vary than they have so far: 1 for noise, and more if they are
    /// smooth or wander, since few of their rows are independent.
    pub fn uncertainty(&self) -> f64 {
        let mut smoothness: Vec<f64> = self.columns.iter().map(|it| it.growths()[0]).collect();
        let wander = self.columns.iter().map(|it| it.growth().powi(2)).sum::<f64>();
        let factor = (wander / self.columns.len() as f64).sqrt();
        let factor = factor.max(quantile(&mut smoothness, 0.5) / CHANCE_GROWTH);
        fade(factor, self.rows)
    }

    /// Whether a field has reached its level by its usual creep.
    pub fn creeps(&self, field: usize) -> bool {
        self.columns[field].creep.explains_level()
    }

    /// The current means.
    pub fn means(&self) -> Vec<f64> {
        self.columns.iter().map(|column| column.mean).collect()
    }

    /// The known means that are nearest to the last row.
    pub fn nearest(&self) -> &[f64] {
        self.known.get(self.nearest).map_or(&[], |it| &it.means)
    }

    /// A field's distance from the nearest known means, in its units.
    pub fn deviation(&self, field: usize) -> f64 {
        self.nearest().get(field).map_or(0.0, |mean| self.positions[field].square(*mean).sqrt())
    }

    /// Learns the last row. One of an excursion is held until [`settle`](Self::settle).
    pub fn learn(&mut self, is_excursion: bool) {
        if !self.rows.is_multiple_of(MEAN_ROWS as u64) {
            return;
        }
        self.columns.iter_mut().for_each(|column| column.follow_creep(is_excursion));
        if is_excursion {
            // The rows that led up to it belong to it.
            let onset = self.rows.saturating_sub(UNIT_ROWS as u64);
            let before = self.waiting.partition_point(|(row, _)| *row < onset);
            self.held.extend(self.waiting.drain(before..).map(|(_, means)| means));
            self.held.push(self.means());
            return;
        }
        self.learn_units();
        self.waiting.push_back((self.rows, self.means()));
        let delay = (self.rows / 4).clamp(DELAY_ROWS.0, DELAY_ROWS.1);
        let due = self.waiting.partition_point(|(row, _)| row + delay <= self.rows);
        for (row, means) in self.waiting.drain(..due).collect::<Vec<_>>() {
            self.insert(means);
            self.learned = self.learned.max(row);
        }
    }

    fn learn_units(&mut self) {
        let age = (self.rows - self.learned) as f64;
        let nearest = self.known.get(self.nearest);
        for (at, (column, position)) in self.columns.iter_mut().zip(&self.positions).enumerate() {
            column.learn_changes();
            if let Some(nearest) = nearest.filter(|_| position.weight > 0.0) {
                let beyond = position.offset(nearest.means[at]) - position.unit;
                column.drift.push(beyond.max(0.0) / age);
            }
        }
    }

    /// Ends an excursion. The means of a normal one are known from now on.
    pub fn settle(&mut self, is_normal: bool) {
        let held = std::mem::take(&mut self.held);
        if is_normal {
            held.into_iter().for_each(|means| self.insert(means));
            self.learned = self.rows;
        }
    }

    fn insert(&mut self, means: Vec<f64>) {
        let scores = self.known.iter().map(|known| self.between(&known.means, &means));
        let nearest = scores.enumerate().min_by(|one, other| one.1.total_cmp(&other.1));
        let mut novelty = 1.0;
        if let Some((at, score)) = nearest {
            let mut is_new = score >= MIN_NOVELTY;
            let own = self.known[at].means.iter_mut().zip(&means).zip(&self.positions);
            for ((known, mean), position) in own {
                if known.is_nan() {
                    *known = *mean;
                }
                // Without a unit, any difference may matter later.
                is_new |= position.weight == 0.0 && (*known - mean).abs() > 0.0;
            }
            if !is_new {
                return;
            }
            novelty = score.min(1.0);
        }
        let new = Known { means, novelty, used: self.rows };
        if self.known.len() < MAX_KNOWN {
            return self.known.push(new);
        }
        let worth = |it: &Known| it.novelty / (1.0 + (self.rows - it.used) as f64 / IDLE_ROWS);
        let least = self.known.iter_mut().min_by(|one, other| worth(one).total_cmp(&worth(other)));
        if let Some(least) = least {
            *least = new;
        }
    }
}
