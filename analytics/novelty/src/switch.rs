//! Remembers how a field switches between operating modes, as when a pump starts each morning. The
//! history in which events are searched is too short to hold the last such start.
//!
//! The *level* of a field is the median of its last values, and a *jump* begins when a value is far
//! from it. A jump that lasts is a *switch*, and is remembered. A later jump that starts from the
//! same level and moves alike is recognised after a few values, so that it raises no event.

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

/// A switch replaces a known one whose pace is within this share of its own.
const SAME_SHARE: f64 = 0.25;

/// Beyond this many, the switch that was seen least recently is forgotten.
const MAX_SWITCHES: usize = 64;

/// What a value is part of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SwitchPhase {
    /// No known switch.
    Steady,
    /// A jump that may turn out to be a known switch.
    Undecided,
    /// A known switch that is under way.
    Switching,
    /// The last value of a known switch. `ends_mode` says that it is rare and ends a long stay in
    /// one mode.
    Switched { ends_mode: bool },
}

/// A switch, or a jump that may become one.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Switch {
    /// The level before it.
    from: f64,
    /// The change after [`COMPARE_AFTER`] values, and after [`LASTED_AFTER`].
    early: f64,
    late: f64,
    /// The row at which it last began.
    row: u64,
}

impl Switch {
    /// Whether a change begins near the level at which this switch did, and goes the same way.
    fn starts_like(&self, from: f64, change: f64) -> bool {
        (from - self.from).abs() <= self.late.abs() / 4.0 && change * self.late > 0.0
    }

    /// Whether another jump starts like this switch, and at half to twice its pace.
    fn is_like(&self, other: &Self) -> bool {
        self.starts_like(other.from, other.early)
            && (0.5..=2.0).contains(&(other.early / self.early))
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Switches {
    /// The last values, oldest first.
    values: VecDeque<f64>,
    rows: u64,
    /// The level stands still while a jump is followed.
    level: f64,
    /// The earlier levels, newest first.
    levels: VecDeque<f64>,
    /// The median absolute deviation of the values from the level.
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

    /// Whether the last value is part of a known switch that is made at once, and not on a ramp.
    pub fn is_in_abrupt_switch(&self) -> bool {
        let jump = self.jump.filter(|jump| self.rows - jump.row >= COMPARE_AFTER);
        let known = jump.and_then(|jump| self.recognise(&jump));
        known.is_some_and(|known| (known.late - known.early).abs() <= known.late.abs() / 4.0)
    }

    pub fn push(&mut self, value: f64) -> SwitchPhase {
        self.rows += 1;
        if self.values.len() == LEVEL_VALUES {
            self.values.pop_front();
        }
        self.values.push_back(value);

        let change = value - self.level;
        self.jump = self.continue_jump(change);
        let Some(jump) = self.jump else {
            if self.rows.is_multiple_of(LEVEL_INTERVAL) {
                self.measure_level();
            }
            return SwitchPhase::Steady;
        };

        let age = self.rows - jump.row;
        if age < COMPARE_AFTER {
            let may_be_known =
                self.candidates(&jump).any(|known| known.starts_like(jump.from, change));
            if may_be_known { SwitchPhase::Undecided } else { SwitchPhase::Steady }
        } else if age < LASTED_AFTER {
            if self.recognise(&jump).is_some() {
                SwitchPhase::Switching
            } else {
                SwitchPhase::Steady
            }
        } else {
            self.jump = None;
            self.complete(Switch { late: change, ..jump })
        }
    }

    /// The jump that a value belongs to, given its `change` from the level.
    fn continue_jump(&self, change: f64) -> Option<Switch> {
        if !self.is_jump(change) {
            return None;
        }
        match self.jump {
            Some(jump) if self.rows - jump.row <= COMPARE_AFTER => {
                Some(Switch { early: change, ..jump })
            }
            Some(jump) => Some(jump),
            // The level is not known yet.
            None if self.rows <= LEVEL_VALUES as u64 => None,
            None => Some(Switch { from: self.level, early: change, late: 0.0, row: self.rows }),
        }
    }

    fn is_jump(&self, change: f64) -> bool {
        change.abs() > JUMP_DEVIATIONS * self.deviation
    }

    /// The known switches that a jump may repeat. Until the field has shown that it has modes, only
    /// those count that would end one.
    fn candidates(&self, jump: &Switch) -> impl DoubleEndedIterator<Item = &Switch> {
        self.known.iter().filter(move |known| self.has_modes || self.ends_mode(known, jump))
    }

    /// The most recently seen switch that a jump repeats.
    fn recognise(&self, jump: &Switch) -> Option<&Switch> {
        self.candidates(jump).rfind(|known| known.is_like(jump))
    }

    /// Whether `known` is rare, and the field has long stayed at the level that `jump` leaves.
    fn ends_mode(&self, known: &Switch, jump: &Switch) -> bool {
        let tolerance = MODE_SHARE * known.late.abs();
        jump.row - known.row >= RARE_AFTER
            && self.levels.iter().all(|level| (level - jump.from).abs() <= tolerance)
    }

    /// Moves the level to where a jump has lasted, and remembers the jump if it is a switch.
    fn complete(&mut self, jump: Switch) -> SwitchPhase {
        // These two need the levels and the deviation from before the jump.
        let phase = match self.recognise(&jump) {
            Some(known) => SwitchPhase::Switched { ends_mode: self.ends_mode(known, &jump) },
            None => SwitchPhase::Steady,
        };
        let is_large = jump.late.abs() > RAMP_DEVIATIONS * self.deviation;

        // An abrupt jump came near its new level early, and stands out from the noise there too.
        self.measure_level();
        let left_after_early = (jump.from + jump.early - self.level).abs();
        let is_abrupt = left_after_early <= jump.late.abs() / 4.0 && self.is_jump(jump.late);
        if !is_large && !is_abrupt {
            return SwitchPhase::Steady;
        }

        self.remember(jump);
        self.has_modes |= phase != SwitchPhase::Steady;
        phase
    }

    fn remember(&mut self, switch: Switch) {
        // A switch of twice the size is only just like this one, and has to stay known itself.
        let is_same = |known: &Switch| (known.early / switch.early - 1.0).abs() <= SAME_SHARE;
        self.known.retain(|known| !(known.is_like(&switch) && is_same(known)));
        if self.known.len() == MAX_SWITCHES {
            self.known.remove(0);
        }
        self.known.push(switch);
    }

    fn measure_level(&mut self) {
        self.levels.truncate(MODE_LEVELS - 1);
        self.levels.push_front(self.level);

        let mut values: Vec<f64> = self.values.iter().copied().collect();
        self.level = quantile(&mut values, 0.5);
        for value in &mut values {
            *value = (*value - self.level).abs();
        }
        self.deviation = quantile(&mut values, 0.5);
    }
}
