//! Remembers how a field switches between operating modes, for longer than its history reaches.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::quantile::quantile;

/// Values that give the current level, and how often it is computed.
const LEVEL_VALUES: usize = 24;
const LEVEL_INTERVAL: u64 = 8;

/// A value this many median absolute deviations from the level may begin a switch.
const JUMP_DEVIATIONS: f64 = 8.0;

/// A switch that is not complete after [`COMPARE_AFTER`] values must cover this many deviations,
/// since a field that wanders does the same on a small scale.
const RAMP_DEVIATIONS: f64 = 30.0;

/// Values after a jump at which it is compared with known switches, and at which it has lasted.
const COMPARE_AFTER: u64 = 5;
const LASTED_AFTER: u64 = 30;

/// A switch is rare if this many values have passed since it was last seen. The history of the
/// field has enough examples of more frequent ones.
const RARE_AFTER: u64 = 1000;

/// A field was in a mode if this many levels before a switch were within this share of its change.
const MODE_LEVELS: usize = 40;
const MODE_SHARE: f64 = 0.1;

const MAX_SWITCHES: usize = 64;

/// What a value is part of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    /// No known switch.
    Steady,
    /// A jump that may turn out to be one.
    Undecided,
    /// One that is under way.
    Switching,
    /// Its last value, and whether it is rare and ends a long stay in one mode.
    Switched { ends_mode: bool },
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Switch {
    from: f64,
    /// The change after [`COMPARE_AFTER`] values, and after [`LASTED_AFTER`].
    early: f64,
    late: f64,
    /// The row at which it last began.
    row: u64,
}

impl Switch {
    fn starts_like(&self, from: f64, change: f64) -> bool {
        (from - self.from).abs() <= self.late.abs() / 4.0 && change * self.late > 0.0
    }

    fn is_like(&self, other: &Self) -> bool {
        self.starts_like(other.from, other.early)
            && (0.5..=2.0).contains(&(other.early / self.early))
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Switches {
    values: VecDeque<f64>,
    rows: u64,
    level: f64,
    /// The levels before it, newest first.
    levels: VecDeque<f64>,
    deviation: f64,
    /// The jump that is being followed.
    jump: Option<Switch>,
    /// The known switches, the least recently seen first.
    known: Vec<Switch>,
    has_modes: bool,
}

impl Switches {
    /// Whether a rare switch out of a mode has recurred.
    pub fn has_modes(&self) -> bool {
        self.has_modes
    }

    pub fn push(&mut self, value: f64) -> Phase {
        self.rows += 1;
        if self.values.len() == LEVEL_VALUES {
            self.values.pop_front();
        }
        self.values.push_back(value);
        let change = value - self.level;
        let is_away = change.abs() > JUMP_DEVIATIONS * self.deviation;
        if self.jump.is_none() && is_away && self.rows > LEVEL_VALUES as u64 {
            self.jump = Some(Switch { from: self.level, early: change, late: 0.0, row: self.rows });
        }
        let Some(mut jump) = self.jump.take().filter(|_| is_away) else {
            if self.rows.is_multiple_of(LEVEL_INTERVAL) {
                self.measure();
            }
            return Phase::Steady;
        };
        let age = self.rows - jump.row;
        if age <= COMPARE_AFTER {
            jump.early = change;
        }
        let ends_mode = |it: &Switch| {
            let is_near = |level: &f64| (level - jump.from).abs() <= MODE_SHARE * it.late.abs();
            jump.row - it.row >= RARE_AFTER && self.levels.iter().all(is_near)
        };
        let mut known = self.known.iter().filter(|it| self.has_modes || ends_mode(it));
        if age < COMPARE_AFTER {
            self.jump = Some(jump);
            let may_be = known.any(|it| it.starts_like(jump.from, change));
            return if may_be { Phase::Undecided } else { Phase::Steady };
        }
        let recurs = known.rfind(|it| it.is_like(&jump)).map(ends_mode);
        if age < LASTED_AFTER {
            self.jump = Some(jump);
            return recurs.map_or(Phase::Steady, |_| Phase::Switching);
        }
        let is_large = change.abs() > RAMP_DEVIATIONS * self.deviation;
        self.measure();
        let is_abrupt = (jump.from + jump.early - self.level).abs() <= change.abs() / 4.0
            && change.abs() > JUMP_DEVIATIONS * self.deviation;
        if !is_large && !is_abrupt {
            return Phase::Steady;
        }
        self.remember(Switch { late: change, ..jump });
        self.has_modes |= recurs.is_some();
        recurs.map_or(Phase::Steady, |ends_mode| Phase::Switched { ends_mode })
    }

    fn remember(&mut self, switch: Switch) {
        self.known.retain(|it| !it.is_like(&switch));
        if self.known.len() == MAX_SWITCHES {
            self.known.remove(0);
        }
        self.known.push(switch);
    }

    fn measure(&mut self) {
        self.levels.truncate(MODE_LEVELS - 1);
        self.levels.push_front(self.level);
        let mut values: Vec<f64> = self.values.iter().copied().collect();
        self.level = quantile(&mut values, 0.5);
        values.iter_mut().for_each(|value| *value = (*value - self.level).abs());
        self.deviation = quantile(&mut values, 0.5);
    }
}
