//! How much a counter has grown between two readings.
//!
//! A fall is a reset, unless it is jitter, a dropout or a rollover. Only the readings next to a step decide that. So the step has the
//! same growth in every query and in a rollup, and totals of adjacent ranges add up.

use std::ops::RangeInclusive;

/// A time in ns, and a value.
pub type Row = (i64, f64);

/// The ns between two times. The times themselves are too large to be exact as `f64`.
pub fn passed(from: i64, until: i64) -> f64 {
    until.checked_sub(from).map_or_else(|| until as f64 - from as f64, |ns| ns as f64)
}

/// How many readings on each side of a border can change the growth at that border.
pub const NEIGHBOURS: usize = 2;

/// A counter that has started again from 0 is hardly back within this share of its old reading at once.
const JITTER_SHARE: f64 = 0.1;

/// After a dropout, a counter exceeds its old reading by such a share of the fall. Rounding may leave it just below.
const RECOVERY_SHARES: RangeInclusive<f64> = -0.001..=0.5;

/// Counts below this do start again that fast, as the parts in a box do.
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

    /// `rollover` is the size of the counter's register, if the user has named it.
    pub fn growth(&self, rollover: Option<f64>) -> f64 {
        let (from, to) = (self.from.1, self.to.1);
        if to >= from {
            let bridged = self.before.and_then(|before| bridge_dip(before, self.from, self.to));
            return to - bridged.unwrap_or(from);
        }
        if let Some(bridged) = self.after.and_then(|after| bridge_dip(self.from, self.to, after)) {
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
        register.map_or(to, |size| size + to - from)
    }

    /// The size of the common register that the counter has just filled, going by its pace.
    fn overflowed_register(&self) -> Option<f64> {
        let (from, to) = (self.from.1, self.to.1);
        let top = REGISTERS.into_iter().find(|top| from < *top)?;
        // A signed register goes on from its most negative value.
        let size = if to < -top / 2.0 { 2.0 * top } else { top };
        let step_before = self.before.map_or(0.0, |before| from - before.1);
        let step_after = self.after.map_or(0.0, |after| after.1 - to);
        let pace = step_before.max(step_after).max(to);
        let largest_step = (ROLLOVER_STEPS * pace).min(ROLLOVER_SHARE * size);
        (0.0..=largest_step).contains(&(size + to - from)).then_some(size)
    }
}

fn is_small_count(reading: f64) -> bool {
    reading.abs() < SMALL_COUNT && reading.fract() == 0.0
}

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

/// What a single low reading should have been. `None` if it is no such reading.
fn bridge_dip(before: Row, low: Row, after: Row) -> Option<f64> {
    if !has_recovered(before.1, low.1, after.1) {
        return None;
    }
    let share = passed(before.0, low.0) / passed(before.0, after.0).max(1.0);
    Some(before.1 + (after.1 - before.1) * share)
}
