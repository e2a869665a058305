//! Recognises flags and enumerations, whose changes between known values are normal.
//!
//! Such a field can still be anomalous by taking a new value, or by *chattering*: changing more
//! rapidly than it ever has.

use serde::{Deserialize, Serialize};

/// A flag has at most this many values, and keeps each for this many rows on average.
const MAX_VALUES: usize = 8;
const MIN_DWELL: u64 = 5;

/// A flag chatters if its changes in the last 32 rows exceed the earlier maximum by more than this.
const CHATTER_MARGIN: u32 = 1;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Flag {
    /// The distinct values. Once there is one too many, the field is no flag for good.
    values: Vec<f64>,
    last: f64,
    rows: u64,
    changes: u64,
    /// A bit for each of the last 64 rows, set where the value changed. The newest is the lowest.
    recent: u64,
    /// The most changes that any 32 earlier rows had.
    most_changes: u32,
}

impl Flag {
    pub fn is_flag(&self) -> bool {
        self.values.len() <= MAX_VALUES && self.changes * MIN_DWELL <= self.rows
    }

    /// Takes a value. Returns whether the field is a flag that behaves as before: the value is
    /// known, and it does not chatter.
    pub fn push(&mut self, value: f64) -> bool {
        if self.values.len() > MAX_VALUES {
            return false;
        }
        let is_known = self.values.contains(&value);
        if !is_known {
            self.values.push(value);
        }

        let changed = u64::from(self.rows > 0 && value != self.last);
        self.last = value;
        self.recent = self.recent << 1 | changed;
        self.rows += 1;
        self.changes += changed;

        // Only the older half sets the maximum, so that a burst is not compared with itself.
        let older_changes = (self.recent >> 32).count_ones();
        let newer_changes = (self.recent as u32).count_ones();
        self.most_changes = self.most_changes.max(older_changes);
        let chatters = newer_changes > self.most_changes + CHATTER_MARGIN;
        self.is_flag() && is_known && !chatters
    }
}
