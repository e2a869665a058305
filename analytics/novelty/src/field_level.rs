//! Follows the moving mean of one field for the level view, and learns how much it usually varies.
//!
//! Fields differ in scale and noise, so an offset from a known mean is measured in the field's
//! *unit*: the usual change of its mean. A field that *wanders*, like a random walk, changes more
//! over longer times. The factor by which it does is its *growth*, and gives it more room.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::creep::Creep;
use crate::quantile::StreamQuantile;

/// Rows per moving mean.
pub const MEAN_ROWS: usize = 10;
/// A field's unit is the median change of its mean over this many rows.
pub const UNIT_ROWS: usize = 30;
/// A field wanders if its median change grows from [`MEAN_ROWS`] to [`UNIT_ROWS`], and on to this.
const LONG_LAG_ROWS: usize = 100;

/// The growths of noise by chance, and of a random walk. Between them, none to all of a field's
/// drift is expected to continue.
pub const CHANCE_GROWTH: f64 = 1.25;
const WALK_GROWTH: f64 = 1.75;
const MAX_GROWTH: f64 = 3.0;

/// After this many rows, the known means begin to show how far a field wanders.
const WANDER_ROWS: f64 = 1000.0;

/// Changes that are needed to know the unit.
const MIN_CHANGES: u64 = 5;

/// A field has left a mean if it is this many units from it.
const LEFT_UNITS: f64 = 4.0;
/// A field that follows a switch has settled when it moves less than this many units.
const SETTLED_UNITS: f64 = 1.5;

/// The quantile of a field's past drift that is expected of it.
const DRIFT_QUANTILE: f64 = 0.75;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FieldLevel {
    /// The last values and means, newest first. NaN is missing.
    values: VecDeque<f64>,
    means: VecDeque<f64>,
    /// The last mean that was not missing.
    pub mean: f64,
    /// The median changes of the mean, where it changed, over the three lags.
    short_change: StreamQuantile,
    unit_change: StreamQuantile,
    long_change: StreamQuantile,
    /// How far the mean leaves the known ones, per row since the newest of those.
    drift: StreamQuantile,
    creep: Creep,
    /// The field is on its way to the level of a mode that other fields have switched to.
    is_settling: bool,
}

impl FieldLevel {
    pub fn new() -> Self {
        Self {
            values: VecDeque::new(),
            means: VecDeque::new(),
            mean: f64::NAN,
            short_change: StreamQuantile::new(0.5),
            unit_change: StreamQuantile::new(0.5),
            long_change: StreamQuantile::new(0.5),
            drift: StreamQuantile::new(DRIFT_QUANTILE),
            creep: Creep::new(),
            is_settling: false,
        }
    }

    pub fn push(&mut self, value: f64) {
        self.values.truncate(MEAN_ROWS - 1);
        self.values.push_front(value);

        // If all values are missing, the mean is 0 / 0, and so is missing too.
        let present = self.values.iter().filter(|value| !value.is_nan());
        let (sum, count) =
            present.fold((0.0, 0.0), |(sum, count), value| (sum + value, count + 1.0));
        self.means.truncate(LONG_LAG_ROWS);
        self.means.push_front(sum / count);
        if count > 0.0 {
            self.mean = sum / count;
        }
        self.is_settling = self.is_settling && self.is_on_its_way();
    }

    pub fn forget_recent(&mut self) {
        self.values.clear();
    }

    fn is_on_its_way(&self) -> bool {
        let change = self.means.get(UNIT_ROWS).map_or(0.0, |old| (self.means[0] - old).abs());
        change >= SETTLED_UNITS * self.unit()
    }

    /// A field that does not move stops settling with its next value.
    pub fn set_settling(&mut self, is_settling: bool) {
        self.is_settling = is_settling;
    }

    pub fn is_settling(&self) -> bool {
        self.is_settling
    }

    /// The mean of [`LONG_LAG_ROWS`] ago, or else the oldest.
    pub fn earlier_mean(&self) -> f64 {
        self.means.back().copied().unwrap_or(f64::NAN)
    }

    fn unit(&self) -> f64 {
        self.unit_change.quantile().max(self.noise())
    }

    /// Learns whether the field creeps: moves slowly, all the time, to levels that it never had.
    pub fn follow_creep(&mut self, is_excursion: bool) {
        self.creep.push(self.means[0], self.noise(), self.unit_change.quantile(), is_excursion);
    }

    /// Whether the field has reached its level by its usual creep.
    pub fn creeps(&self) -> bool {
        self.creep.explains_level()
    }

    pub fn learn_changes(&mut self) {
        // The sums of equal values in another order differ by rounding.
        let rounding_error = 1e-12 * self.mean.abs().max(1e-100);
        let lags = [
            (&mut self.short_change, MEAN_ROWS),
            (&mut self.unit_change, UNIT_ROWS),
            (&mut self.long_change, LONG_LAG_ROWS),
        ];
        for (changes, lag) in lags {
            let change = self.means.get(lag).map_or(0.0, |old| (self.means[0] - old).abs());
            if change > rounding_error {
                changes.push(change);
            }
        }
    }

    /// Learns how far beyond one unit the field has left the nearest known mean in `age` rows.
    pub fn learn_drift(&mut self, position: &LevelPosition, known_mean: f64, age: f64) {
        let beyond = position.offset(known_mean) - position.unit;
        self.drift.push(beyond.max(0.0) / age);
    }

    /// How the changes grow from each lag to the next, up to [`MAX_GROWTH`].
    fn growths(&self) -> [f64; 2] {
        let short = self.short_change.quantile();
        let middle = self.unit_change.quantile();
        let long = self.long_change.quantile();
        if short == 0.0 || middle == 0.0 {
            return [1.0; 2];
        }
        [middle / short, long / middle].map(|growth| growth.clamp(1.0, MAX_GROWTH))
    }

    /// The growth over short times alone, which a slow oscillation has too.
    pub fn smoothness(&self) -> f64 {
        self.growths()[0]
    }

    /// The growth is 1 for noise, a fast oscillation or steps, and more for a temperature that
    /// creeps.
    pub fn growth(&self) -> f64 {
        let [first, second] = self.growths();
        first.min(second)
    }

    /// The noise of the current mean, from the steps between its values. The two largest are left
    /// out, which are those of a switch or a spike.
    fn noise(&self) -> f64 {
        const COUNTED_STEPS: usize = (MEAN_ROWS - 1) - 2;

        let mut sum = 0.0;
        let mut largest = 0.0f64;
        let mut second_largest = 0.0f64;
        for (one, other) in self.values.iter().zip(self.values.iter().skip(1)) {
            // `max` turns the NaN of a missing value into 0.
            let step = (one - other).abs().max(0.0);
            // Of this step and the two largest so far, the smallest goes into the sum.
            sum += step.min(second_largest);
            second_largest = second_largest.max(step.min(largest));
            largest = largest.max(step);
        }
        sum / COUNTED_STEPS as f64 / (MEAN_ROWS as f64).sqrt()
    }

    /// Where the field is after `rows` rows. `age` is that of the newest known mean, in rows.
    pub fn position(&self, rows: u64, age: f64) -> LevelPosition {
        let unit = self.unit();
        // A field that has always been constant has no unit. Its first change is found as an event.
        if self.unit_change.count() < MIN_CHANGES || self.means[0].is_nan() {
            let mean = if self.mean.is_nan() { 0.0 } else { self.mean };
            return LevelPosition {
                low: mean,
                high: mean,
                unit,
                weight: 0.0,
                max_offset: f64::MAX,
            };
        }

        let recent = self.means.iter().take(MEAN_ROWS + 1);
        let (low, high) =
            recent.fold((f64::MAX, f64::MIN), |(low, high), mean| (mean.min(low), mean.max(high)));
        let weight = self.expected_offset(unit, rows, age).recip();
        let mut position = LevelPosition { low, high, unit, weight, max_offset: f64::MAX };
        if let Some(level) = self.creep.level() {
            position.max_offset = position.offset(level);
        }
        if self.is_settling {
            position.max_offset = 0.0;
        }
        position
    }

    /// How far a healthy field may be from a known mean: one unit, and more if it wanders.
    fn expected_offset(&self, unit: f64, rows: u64, age: f64) -> f64 {
        let growth = self.growth();
        let drift_share =
            ((growth - CHANCE_GROWTH) / (WALK_GROWTH - CHANCE_GROWTH)).clamp(0.0, 1.0);
        let drift = self.drift.quantile() * age * drift_share;
        (unit * fading_margin(growth.powi(2), rows)).max(drift)
    }
}

/// A margin for what few rows cannot show, which approaches 1 as there are more.
pub fn fading_margin(margin: f64, rows: u64) -> f64 {
    1.0 + (margin - 1.0) * (WANDER_ROWS / rows as f64).min(1.0)
}

/// The range of a field's last means. A range, unlike one mean, touches a known level during a
/// switch, a spike or a known ramp.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct LevelPosition {
    low: f64,
    high: f64,
    unit: f64,
    /// The factor that makes offsets comparable between fields. It is 0 for one that is not scored.
    pub weight: f64,
    /// The distance to the level that the field has crept to. No known mean counts as farther.
    max_offset: f64,
}

impl LevelPosition {
    /// The distance from the range to a mean, or 0 if that is missing.
    fn offset(&self, mean: f64) -> f64 {
        (self.low - mean).max(mean - self.high).max(0.0)
    }

    pub fn has_left(&self, mean: f64) -> bool {
        self.offset(mean) > LEFT_UNITS * self.unit
    }

    /// The field's term in the squared distance to a known mean.
    pub fn square(&self, mean: f64) -> f64 {
        (self.offset(mean).min(self.max_offset) * self.weight).powi(2)
    }
}
