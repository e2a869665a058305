//! Fills missing fields with their last value (last observation carried forward).
//!
//! ```
//! use tidewire_stream::{Carry, Row};
//!
//! let row = |time, a, b| Row { time, sequence: 0, values: vec![a, b] };
//! let none = f64::NAN;
//! let mut rows = vec![row(1, 1.0, none), row(2, none, 5.0), row(3, 2.0, none), row(3, none, 6.0)];
//! let mut carry = Carry::default();
//! assert_eq!(carry.fill(&mut rows), 1); // `b` had no value at first
//! assert_eq!(rows, [row(2, 1.0, 5.0), row(3, 2.0, 6.0)]);
//! ```

use crate::Row;

/// Carries the last value of each field forward within one series.
#[derive(Clone, Debug, Default)]
pub struct Carry {
    /// The last finite value of each field, or NaN if it has had none.
    last: Vec<f64>,
}

impl Carry {
    /// Fills in the missing fields of the next rows, given in time order. Equal times are merged.
    ///
    /// Returns how many were left out because a field had no value yet, or an infinite one.
    pub fn fill(&mut self, rows: &mut Vec<Row>) -> u64 {
        for row in rows.iter_mut() {
            self.last.resize(row.values.len(), f64::NAN);
            for (value, last) in row.values.iter_mut().zip(&mut self.last) {
                if value.is_nan() {
                    *value = *last;
                } else if value.is_finite() {
                    *last = *value;
                }
            }
        }

        // Among rows of one time, the last now has the fields of all. `dedup_by` keeps the first,
        // so the last is swapped into its place.
        rows.dedup_by(|later, kept| {
            let is_same_time = later.time == kept.time;
            if is_same_time {
                std::mem::swap(later, kept);
            }
            is_same_time
        });

        let merged_rows = rows.len();
        rows.retain(Row::is_finite);
        (merged_rows - rows.len()) as u64
    }
}
