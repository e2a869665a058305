//! What is typical of a series: its period, its longest silence, how long a value stands still.
//!
//! Training chooses its windows and its rules from this. A *run* is a stretch of consecutive rows
//! with the same value.
//!
//! ```
//! use tidewire_stream::{Row, SeriesProfile};
//!
//! let mut profile = SeriesProfile::default();
//! for i in 0..100_i64 {
//!     let value = (i / 2) as f64; // every value comes twice
//!     profile.observe(&Row { time: i * 1_000, sequence: i as u64, values: vec![value] });
//! }
//! assert_eq!(profile.period(), Some(1_000));
//! assert_eq!(profile.longest_run(), [2]);
//! ```

use crate::Row;

/// Running statistics of one series' rows, in time order.
#[derive(Clone, Debug, Default)]
pub struct SeriesProfile {
    rows: u64,
    first_time: Option<i64>,
    last: Option<Row>,
    longest_gap: i64,
    /// A sample of the intervals between rows: one in `stride` is kept.
    intervals: Vec<i64>,
    stride: u64,
    /// For each field: its current run, its longest, and the rows that repeated the value before.
    run: Vec<u32>,
    longest_run: Vec<u32>,
    repeats: Vec<u64>,
    /// The same three counts for rows that are equal in all fields.
    row_run: u32,
    longest_row_run: u32,
    row_repeats: u64,
    positive: Vec<bool>,
}

/// Intervals kept for the median; beyond it every second one is dropped and the stride doubled.
const MAX_INTERVALS: usize = 4096;

impl SeriesProfile {
    /// Takes the next row in time order.
    pub fn observe(&mut self, row: &Row) {
        self.rows += 1;
        let Some(previous) = self.last.replace(row.clone()) else {
            self.start_with(row);
            return;
        };
        // Writers may send any timestamp.
        self.observe_interval(row.time.saturating_sub(previous.time));
        self.observe_values(&previous.values, &row.values);
    }

    fn start_with(&mut self, row: &Row) {
        self.first_time = Some(row.time);
        self.stride = 1;
        self.run = vec![1; row.values.len()];
        self.longest_run = vec![1; row.values.len()];
        self.repeats = vec![0; row.values.len()];
        self.row_run = 1;
        self.longest_row_run = 1;
        self.positive = row.values.iter().map(|value| *value > 0.0).collect();
    }

    fn observe_interval(&mut self, interval: i64) {
        self.longest_gap = self.longest_gap.max(interval);
        if !self.rows.is_multiple_of(self.stride) {
            return;
        }

        self.intervals.push(interval);
        if self.intervals.len() > MAX_INTERVALS {
            self.intervals = self.intervals.iter().copied().skip(1).step_by(2).collect();
            self.stride *= 2;
        }
    }

    fn observe_values(&mut self, previous: &[f64], values: &[f64]) {
        for (field, (old, new)) in previous.iter().zip(values).enumerate() {
            self.run[field] = if old == new { self.run[field].saturating_add(1) } else { 1 };
            self.longest_run[field] = self.longest_run[field].max(self.run[field]);
            self.repeats[field] += u64::from(old == new);
            self.positive[field] &= *new > 0.0;
        }

        let is_repeat = previous == values;
        self.row_run = if is_repeat { self.row_run.saturating_add(1) } else { 1 };
        self.longest_row_run = self.longest_row_run.max(self.row_run);
        self.row_repeats += u64::from(is_repeat);
    }

    /// Rows seen.
    pub fn rows(&self) -> u64 {
        self.rows
    }

    /// Times of the first and the last row, ns.
    pub fn range(&self) -> Option<(i64, i64)> {
        Some((self.first_time?, self.last.as_ref()?.time))
    }

    /// Median interval between rows, ns; `None` below two rows.
    pub fn period(&self) -> Option<i64> {
        self.interval(0.5)
    }

    /// The q-quantile of the intervals between rows, ns; `None` below two rows.
    pub fn interval(&self, q: f64) -> Option<i64> {
        let mut sorted = self.intervals.clone();
        sorted.sort_unstable();
        let last = sorted.len().checked_sub(1)?;
        sorted.get((q.clamp(0.0, 1.0) * last as f64).round() as usize).copied()
    }

    /// Longest interval between two rows, ns.
    pub fn longest_gap(&self) -> i64 {
        self.longest_gap
    }

    /// For each field, the most consecutive rows with one and the same value.
    pub fn longest_run(&self) -> &[u32] {
        &self.longest_run
    }

    /// Most consecutive rows that were equal in all fields.
    pub fn longest_row_run(&self) -> u32 {
        self.longest_row_run
    }

    /// For each field, the share of rows that repeat the value before.
    pub fn repeat_shares(&self) -> Vec<f64> {
        self.repeats.iter().map(|repeats| *repeats as f64 / self.rows.max(1) as f64).collect()
    }

    /// Share of rows that repeat the row before in all fields.
    pub fn row_repeat_share(&self) -> f64 {
        self.row_repeats as f64 / self.rows.max(1) as f64
    }

    /// For each field, whether every value was above zero.
    pub fn positive(&self) -> &[bool] {
        &self.positive
    }
}
