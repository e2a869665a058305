//! How much a counter has grown between two readings.
//!
//! A fall is a *reset*, after which the counter has started again from 0, unless it is one of
//! these:
//!
//! - *jitter*: a fall no larger than the counter's steps, which the next rise makes up for;
//! - a *misreading*: a single low or high reading, after which the counter is back on its course;
//! - a *rollover*: the counter has filled its register, and wrapped around;
//! - an *exchange*: it goes on from a reading that it cannot have reached from 0.
//!
//! All but plain resets and jitter are guesses, so they come with a [`Doubt`] that users get as a note.
//! Only the readings next to a step decide. So the step has the same growth in every query and in a
//! rollup, and totals of adjacent ranges add up.

use std::ops::RangeInclusive;

/// A time in ns, and a value.
pub type Row = (i64, f64);

/// The ns between two times. The times themselves are too large to be exact as `f64`.
pub fn passed(from: i64, until: i64) -> f64 {
    match until.checked_sub(from) {
        Some(ns) => ns as f64,
        None => until as f64 - from as f64,
    }
}

/// How many readings on each side of the border between two time ranges can change the growth
/// across that border.
pub const NEIGHBOURS: usize = 2;

/// A fall of at most this share of the old reading is jitter. A counter that was reset would hardly
/// be that close again by its next reading.
const JITTER_SHARE: f64 = 0.1;

/// After a dropout, a counter exceeds its old reading by such a share of the fall. Rounding may
/// leave it just below.
const RECOVERY_SHARES: RangeInclusive<f64> = -0.001..=0.5;

/// Whole numbers below this, such as the parts in a box, can regain their old value right after a
/// reset. So their falls are never jitter or dropouts.
const SMALL_COUNT: f64 = 100.0;

/// Jitter, and a step across a rollover, are at most this many times as large as the steps around
/// them.
const USUAL_STEPS: f64 = 3.0;

/// A counter does not suddenly count this many times as fast as before and after.
const IMPLAUSIBLE_STEPS: f64 = 100.0;

/// A smaller rise, as a share of the old reading, may be that of a machine which was idle before
/// and after.
const LEAP_SHARE: f64 = 0.01;

/// The last digit of a counter that stands still may flicker by this much.
const FLICKER: f64 = 1.0;

/// A counter that fills more of its register in one step cannot be told from one that is reset.
const ROLLOVER_SHARE: f64 = 0.125;

/// The sizes of common registers: 15, 16, 24, 31 and 32 bits, and 4 to 9 digits.
const REGISTERS: [f64; 11] = [
    1e4,
    32_768.0,
    65_536.0,
    1e5,
    1e6,
    1e7,
    16_777_216.0,
    1e8,
    1e9,
    2_147_483_648.0,
    4_294_967_296.0,
];

/// What was guessed about a step of a counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Doubt {
    /// One of the two readings is taken for wrong, and skipped.
    Misreading,
    /// The counter is taken to have filled its register.
    Rollover,
    /// The counter is taken to have been exchanged or set, so the step adds nothing.
    Exchange,
    /// The counter rises far faster than before and after, and all of that counts.
    Leap,
    /// The counter is taken to have been reset, and to have counted unusually much since.
    HighReset,
    /// The counter falls again and again, so the step adds nothing.
    Decline,
}

/// The growth of a step, and what that rests on.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Judgement {
    pub growth: f64,
    /// The guess, with the time of the reading that caused it.
    pub doubt: Option<(Doubt, i64)>,
}

impl Judgement {
    fn certain(growth: f64) -> Self {
        Self { growth, doubt: None }
    }

    fn doubtful(growth: f64, doubt: Doubt, (time, _): Row) -> Self {
        Self { growth, doubt: Some((doubt, time)) }
    }
}

/// Two consecutive readings, and those around them.
#[derive(Clone, Copy, Debug)]
pub struct CounterStep {
    pub before: Option<Row>,
    pub from: Row,
    pub to: Row,
    pub after: Option<Row>,
}

impl CounterStep {
    /// The step from the reading at this index to the next one.
    pub fn at(index: usize, reading: impl Fn(usize) -> Option<Row>) -> Option<Self> {
        Some(Self {
            before: index.checked_sub(1).and_then(&reading),
            from: reading(index)?,
            to: reading(index + 1)?,
            after: reading(index + 2),
        })
    }

    /// Returns the increase from `from` to `to`, which is negative for jitter. `rollover` is the
    /// size of the counter's register, if the user has named it.
    pub fn growth(&self, rollover: Option<f64>) -> f64 {
        self.judge(rollover).growth
    }

    /// Returns the [growth](Self::growth) together with any doubt about it.
    pub fn judge(&self, rollover: Option<f64>) -> Judgement {
        let (_, from) = self.from;
        let (_, to) = self.to;
        if let Some(judgement) = self.skip_misreading() {
            return judgement;
        }
        if to < from {
            return self.judge_fall(rollover);
        }

        let is_large = to - from > LEAP_SHARE * from.abs() && !is_small_count(to);
        if is_large && self.is_implausible(to - from) {
            return Judgement::doubtful(to - from, Doubt::Leap, self.to);
        }
        Judgement::certain(to - from)
    }

    /// If one of the step's readings is wrong, counts from or to what it should have been.
    fn skip_misreading(&self) -> Option<Judgement> {
        let (_, from) = self.from;
        let (_, to) = self.to;
        let around_from = self.before.map(|before| [before, self.from, self.to]);
        let around_to = self.after.map(|after| [self.from, self.to, after]);

        // Between two dropouts, a true reading looks like a spike. So dropouts come first.
        for is_misreading in [is_dropout, is_spike] {
            let is_misread = |readings: &[Row; 3]| is_misreading(readings.map(|(_, value)| value));
            if let Some(readings) = around_from.filter(is_misread) {
                return Some(judge_misreading(to - interpolate(readings), readings));
            }
            if let Some(readings) = around_to.filter(is_misread) {
                return Some(judge_misreading(interpolate(readings) - from, readings));
            }
        }
        None
    }

    fn judge_fall(&self, rollover: Option<f64>) -> Judgement {
        let (_, from) = self.from;
        let (_, to) = self.to;
        let exchange = Judgement::doubtful(0.0, Doubt::Exchange, self.to);
        if is_jitter(from, to) {
            let falls = self.neighbouring_steps().map(|((_, from), (_, to))| to < from);
            if falls.reduce(|before, after| before && after) == Some(true) {
                return Judgement::doubtful(0.0, Doubt::Decline, self.to);
            }
            let neighbours =
                self.neighbouring_steps().map(|((_, from), (_, to))| (to - from).abs());
            let largest_jitter = FLICKER.max(USUAL_STEPS * neighbours.fold(0.0, f64::max));
            // The rise that follows makes up for jitter.
            return if from - to <= largest_jitter {
                Judgement::certain(to - from)
            } else {
                exchange
            };
        }

        match rollover {
            Some(size) if from <= size && from - to > size / 2.0 => {
                return Judgement::certain(size + to - from);
            }
            None if let Some(size) = self.overflowed_register() => {
                return Judgement::doubtful(size + to - from, Doubt::Rollover, self.to);
            }
            _ => {}
        }
        // After a reset, the counter has grown from 0.
        let is_high = to >= SMALL_COUNT || (to > from / 2.0 && !is_small_count(to));
        if to < 0.0 || (!is_small_count(to) && self.is_implausible(to)) {
            exchange
        } else if is_high && to > USUAL_STEPS * self.expected_growth() {
            Judgement::doubtful(to, Doubt::HighReset, self.to)
        } else {
            Judgement::certain(to)
        }
    }

    /// The steps before and after this one, as far as they are known.
    fn neighbouring_steps(&self) -> impl Iterator<Item = (Row, Row)> {
        let step_before = self.before.map(|before| (before, self.from));
        step_before.into_iter().chain(self.after.map(|after| (self.to, after)))
    }

    /// Whether the neighbouring steps show that the counter cannot have counted so much in this one.
    fn is_implausible(&self, growth: f64) -> bool {
        let expected = self.expected_growth();
        expected > 0.0 && growth > IMPLAUSIBLE_STEPS * expected
    }

    /// What the counter would count in this step at the higher pace of its neighbours.
    fn expected_growth(&self) -> f64 {
        let duration = passed(self.from.0, self.to.0);
        let expected = self.neighbouring_steps().map(|((start, from), (end, to))| {
            // A step that takes less time may still be as large, as with a count of events.
            (to - from) * (duration / passed(start, end).max(1.0)).max(1.0)
        });
        expected.fold(0.0, f64::max)
    }

    /// The size of the common register that the counter has just filled, going by its pace.
    fn overflowed_register(&self) -> Option<f64> {
        let (_, from) = self.from;
        let (_, to) = self.to;
        let top = REGISTERS.into_iter().find(|top| from < *top)?;
        // A signed register goes on from its most negative value.
        let size = if to < -top / 2.0 { 2.0 * top } else { top };

        let step_before = self.before.map_or(0.0, |(_, before)| from - before);
        let step_after = self.after.map_or(0.0, |(_, after)| after - to);
        let pace = step_before.max(step_after).max(to);
        let largest_step = (USUAL_STEPS * pace).min(ROLLOVER_SHARE * size);
        let step_across = size + to - from;
        (0.0..=largest_step).contains(&step_across).then_some(size)
    }
}

fn is_small_count(reading: f64) -> bool {
    reading.abs() < SMALL_COUNT && reading.fract() == 0.0
}

/// Whether a fall is too small to be a reset.
pub fn is_jitter(from: f64, to: f64) -> bool {
    from - to <= JITTER_SHARE * from.abs() && !(is_small_count(from) && is_small_count(to))
}

/// Whether a counter that has fallen from `before` to `low` is back on its old course at `after`.
pub fn has_recovered(before: f64, low: f64, after: f64) -> bool {
    if low >= before || [before, low, after].into_iter().all(is_small_count) {
        false
    } else if is_jitter(before, low) {
        after >= before
    } else {
        RECOVERY_SHARES.contains(&((after - before) / (before - low)))
    }
}

/// Whether the middle reading is too low.
fn is_dropout([before, middle, after]: [f64; 3]) -> bool {
    has_recovered(before, middle, after)
}

/// Whether the middle reading is too high. A counter that is reset for each batch also returns to
/// where it was, but that is near 0.
fn is_spike([before, middle, after]: [f64; 3]) -> bool {
    before >= SMALL_COUNT
        && after >= before
        && middle - after > IMPLAUSIBLE_STEPS * (after - before)
        && !is_jitter(middle, after)
}

/// A reading that is off by no more than jitter is nothing that users need to hear of.
fn judge_misreading(growth: f64, [(_, before), misread, _]: [Row; 3]) -> Judgement {
    let (_, value) = misread;
    if value < before && is_jitter(before, value) {
        return Judgement::certain(growth);
    }
    Judgement::doubtful(growth, Doubt::Misreading, misread)
}

/// What the middle reading should have been, by linear interpolation.
fn interpolate([(before_time, before), (middle_time, _), (after_time, after)]: [Row; 3]) -> f64 {
    let share = passed(before_time, middle_time) / passed(before_time, after_time).max(1.0);
    before + (after - before) * share
}
