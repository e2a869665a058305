//! The shift view: a field that has stepped far out of its whole range, and stays there.
//!
//! An event ends once the field's history holds its values. The level view reports a fault for as
//! long as it lasts, but needs three fields and a long warm-up. This view does so where that cannot.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::habit::Habit;
use crate::quantile::quantile;

/// The *level* is the median of so many values, so that a spike is no shift.
const LEVEL_VALUES: usize = 9;
/// Values before the first score.
const WARM_UP_VALUES: u64 = 400;
/// A range has grown markedly if it is this many times as wide. It is known once it has not done so
/// for half of all values, or for so many.
const MARKED_GROWTH: f64 = 1.5;
const MAX_STEADY_VALUES: u64 = 1000;
/// Levels are learned this late. A slower change is followed, and is no shift.
const DELAY_VALUES: usize = 60;
/// The threshold is this many widths of the known range from its middle.
const THRESHOLD_WIDTHS: f64 = 2.0;
/// A field has arrived when so many levels lie within this share of its way, apart from noise.
const ARRIVED_VALUES: usize = 16;
const ARRIVED_SHARE: f64 = 0.1;
/// A shift is reported this many values later, when it is known whether most fields have shifted.
const UNREPORTED_VALUES: u32 = 4;
/// A shift is a jump if one step of the level is this share of its way.
const JUMP_SHARE: f64 = 0.25;
/// The share of the threshold below which a shift ends.
const DEADBAND: f64 = 0.6;
/// A stay at the levels of a habit is a shift if it is this many times as long as the longest.
const OVERSTAY_FACTOR: f64 = 5.0;

/// Which changes of level are reported. The others are learned.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Reported {
    None,
    Jumps,
    All,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct LevelRange {
    low: f64,
    high: f64,
}

impl LevelRange {
    fn at(level: f64) -> Self {
        Self { low: level, high: level }
    }

    fn joined(self, other: Self) -> Self {
        Self { low: self.low.min(other.low), high: self.high.max(other.high) }
    }

    fn width(self) -> f64 {
        self.high - self.low
    }
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct OpenShift {
    start: i64,
    levels: LevelRange,
    values: u32,
}

/// The levels that a habit has made normal. They are so only for about as long as its visits took,
/// since a fault that came and went may one day stay.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct HabitualLevels {
    levels: LevelRange,
    longest_stay: u32,
    /// The values of the present stay, and the time of its first.
    stay: u32,
    since: i64,
}

impl HabitualLevels {
    fn push(&mut self, time: i64, level: f64) {
        if self.stay == 0 {
            self.since = time;
        }
        if (self.levels.low..=self.levels.high).contains(&level) {
            self.stay = self.stay.saturating_add(1);
            return;
        }
        if self.overstay().is_none() {
            self.longest_stay = self.longest_stay.max(self.stay);
        }
        self.stay = 0;
    }

    /// The score of the present stay, if it is too long.
    fn overstay(&self) -> Option<f64> {
        let score = f64::from(self.stay) / (OVERSTAY_FACTOR * f64::from(self.longest_stay));
        (score >= 1.0).then_some(score)
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Shift {
    /// The last values, and the levels that are not learned yet with their times. Newest first.
    values: VecDeque<f64>,
    waiting: VecDeque<(i64, f64)>,
    count: u64,
    last_time: Option<i64>,
    known: Option<LevelRange>,
    /// The width of that range when it last grew markedly, and the count of values then.
    grown_to: f64,
    grown_at: u64,
    /// The mean step between two learned values. The range counts as at least this wide.
    noise: f64,
    open: Option<OpenShift>,
    habit: Habit,
    has_new_habit: bool,
    /// The values of the longest shift that has ended.
    longest_shift: u32,
    habitual: Option<HabitualLevels>,
}

impl Shift {
    /// When the shift that lasts began.
    pub fn start(&self) -> Option<i64> {
        let overstayed = self.habitual.filter(|habitual| habitual.overstay().is_some());
        self.open.map(|open| open.start).or(overstayed.map(|habitual| habitual.since))
    }

    /// Whether the level is outside the known range. Unless that is a shift, it is soon learned.
    pub fn is_away(&self) -> bool {
        let is_far = self.waiting.front().is_some_and(|(_, level)| self.score(*level) >= 1.0);
        is_far || self.open.is_some()
    }

    /// Whether the last value ended a shift that is normal from now on.
    pub fn has_new_habit(&self) -> bool {
        self.has_new_habit
    }

    /// Scores a value: 1 or more during a shift, and else 0.
    pub fn push(&mut self, time: i64, value: f64, reported: Reported) -> f64 {
        let last_time = self.last_time.replace(time).unwrap_or(time);
        self.habit.pass(time.saturating_sub(last_time).max(0) as f64);
        self.has_new_habit = false;

        let level = self.next_level(value);
        let score = self.score(level);
        if let Some(habitual) = &mut self.habitual {
            habitual.push(time, level);
        }
        if let Some(open) = &mut self.open {
            if score >= DEADBAND {
                open.levels = open.levels.joined(LevelRange::at(level));
                open.values = open.values.saturating_add(1);
                return if open.values < UNREPORTED_VALUES { 0.0 } else { score.max(1.0) };
            }
            self.end(time);
            return 0.0;
        }

        self.waiting.push_front((time, level));
        let is_shift = score >= 1.0 && self.knows_range() && self.has_arrived(level);
        if is_shift && self.is_among(reported, level) {
            self.begin(time, level);
            return 0.0;
        }
        if self.waiting.len() > DELAY_VALUES
            && let Some((_, oldest)) = self.waiting.pop_back()
            && !self.was_outlier(oldest, score)
        {
            self.learn(LevelRange::at(oldest));
        }
        self.habitual.and_then(|habitual| habitual.overstay()).unwrap_or(0.0)
    }

    /// Records that values before the next one were lost. A shift may have ended among them.
    pub fn splice(&mut self) {
        if self.open.is_some() {
            self.values.clear();
        }
    }

    /// Takes the levels of the shift that lasts for normal.
    pub fn accept(&mut self) {
        self.habitual.take_if(|habitual| habitual.overstay().is_some());
        if let Some(open) = self.open.take() {
            self.learn(open.levels);
        }
    }

    fn next_level(&mut self, value: f64) -> f64 {
        let step = self.values.front().map_or(0.0, |last| (value - last).abs());
        if self.open.is_none() {
            self.count += 1;
            // The cap keeps the step of a shift from passing for noise.
            let cap = self.known.map_or(step, |known| known.width() + 4.0 * self.noise);
            self.noise += (step.min(cap) - self.noise) / self.count.min(WARM_UP_VALUES) as f64;
        }

        self.values.truncate(LEVEL_VALUES - 1);
        self.values.push_front(value);
        let mut values = [value; LEVEL_VALUES];
        for (slot, value) in values.iter_mut().zip(&self.values) {
            *slot = *value;
        }
        quantile(&mut values, 0.5)
    }

    /// The distance of a level from the middle of the known range.
    fn offset(&self, level: f64) -> f64 {
        self.known.map_or(0.0, |known| (level - known.low.midpoint(known.high)).abs())
    }

    fn score(&self, level: f64) -> f64 {
        let width = self.known.map_or(0.0, LevelRange::width).max(2.0 * self.noise);
        if width > 0.0 { self.offset(level) / (THRESHOLD_WIDTHS * width) } else { 0.0 }
    }

    /// Whether a level was that of a short fault, since the field now has this low `score` again.
    fn was_outlier(&self, level: f64, score: f64) -> bool {
        self.count > WARM_UP_VALUES && score < DEADBAND && self.score(level) >= DEADBAND
    }

    /// A field that keeps reaching new levels, as on a vehicle, has not shown its range yet.
    fn knows_range(&self) -> bool {
        let steady_values = self.count - self.grown_at;
        self.count >= WARM_UP_VALUES && steady_values >= (self.count / 2).min(MAX_STEADY_VALUES)
    }

    /// A field that is still on its way, as at the start of a ramp, has not shifted.
    fn has_arrived(&self, level: f64) -> bool {
        let recent = self.waiting.iter().take(ARRIVED_VALUES);
        let range = recent
            .fold(LevelRange::at(level), |range, (_, level)| range.joined(LevelRange::at(*level)));
        self.waiting.len() >= ARRIVED_VALUES
            && range.width() <= ARRIVED_SHARE * self.offset(level) + 2.0 * self.noise
    }

    fn is_among(&self, reported: Reported, level: f64) -> bool {
        let mut pairs = self.waiting.iter().zip(self.waiting.iter().skip(1));
        let least_jump = JUMP_SHARE * self.offset(level);
        match reported {
            Reported::None => false,
            Reported::Jumps => {
                pairs.any(|((_, one), (_, other))| (one - other).abs() >= least_jump)
            }
            Reported::All => true,
        }
    }

    fn begin(&mut self, time: i64, level: f64) {
        let away = self.waiting.iter().take_while(|(_, level)| self.score(*level) >= DEADBAND);
        let start = away.last().map_or(time, |(time, _)| *time);
        self.open = Some(OpenShift { start, levels: LevelRange::at(level), values: 0 });
        self.waiting.clear();
    }

    fn end(&mut self, time: i64) {
        let Some(open) = self.open.take() else { return };
        self.has_new_habit = self.habit.visit(time.saturating_sub(open.start) as f64);
        self.longest_shift =
            self.longest_shift.max(open.values.saturating_add(ARRIVED_VALUES as u32));
        if self.has_new_habit {
            let margin = 2.0 * self.noise;
            let levels =
                LevelRange { low: open.levels.low - margin, high: open.levels.high + margin };
            // Where they overlap the usual levels, a healthy field would seem to stay too long.
            if self.known.is_some_and(|known| known.high < levels.low || levels.high < known.low) {
                let longest_stay = self.longest_shift;
                self.habitual = Some(HabitualLevels { levels, longest_stay, stay: 0, since: time });
            }
            self.learn(open.levels);
        }
    }

    fn learn(&mut self, levels: LevelRange) {
        let known = self.known.map_or(levels, |known| known.joined(levels));
        self.known = Some(known);
        if known.width() > MARKED_GROWTH * self.grown_to + 4.0 * self.noise {
            self.grown_to = known.width();
            self.grown_at = self.count;
        }
    }
}
