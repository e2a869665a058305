//! How much a counter has grown between two readings.
//!
//! A fall is a *reset*, after which the counter has started again from 0, unless it is one of
//! these:
//!
//! - *jitter*: a small fall, which the next rise makes up for;
//! - a *dropout*: a single low reading, after which the counter is back on its course;
//! - a *rollover*: the counter has filled its register, and wrapped around.
//!
//! Only the readings next to a step decide that. So the step has the same growth in every query and
//! in a rollup, and totals of adjacent ranges add up.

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

/// A step across a rollover is at most this many times as large as the steps around it.
const ROLLOVER_STEPS: f64 = 3.0;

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
        let (_, from) = self.from;
        let (_, to) = self.to;
        if to >= from {
            // A rise out of a dropout counts from what the low reading should have been.
            let bridged = self.before.and_then(|before| bridge_dropout(before, self.from, self.to));
            return to - bridged.unwrap_or(from);
        }

        if let Some(bridged) =
            self.after.and_then(|after| bridge_dropout(self.from, self.to, after))
        {
            return bridged - from;
        }
        if is_jitter(from, to) {
            // The rise that follows makes up for it.
            return to - from;
        }

        let register = match rollover {
            Some(size) => (from <= size && from - to > size / 2.0).then_some(size),
            None => self.overflowed_register(),
        };
        match register {
            Some(size) => size + to - from,
            // After a reset, the counter has grown from 0.
            None => to,
        }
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
        let largest_step = (ROLLOVER_STEPS * pace).min(ROLLOVER_SHARE * size);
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

/// If the middle reading is a dropout, returns what it should have been, by linear interpolation.
fn bridge_dropout(
    (before_time, before): Row,
    (low_time, low): Row,
    (after_time, after): Row,
) -> Option<f64> {
    if !has_recovered(before, low, after) {
        return None;
    }
    let share = passed(before_time, low_time) / passed(before_time, after_time).max(1.0);
    Some(before + (after - before) * share)
}
