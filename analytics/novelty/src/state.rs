//! Detects a level shift of all fields together.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

/// Rows that form the baseline, and rows per moving mean.
const BASELINE_ROWS: usize = 400;
const MEAN_ROWS: usize = 10;

/// Standard deviations from the baseline that count as another state.
pub const THRESHOLD: f64 = 3.0;

/// After this many rows the other state becomes the new baseline.
const RELEARN_ROWS: u32 = 2000;

/// Compares the level of several fields with one fixed baseline.
///
/// [`Watch`](crate::Watch) does not use it: its own view of the level knows operating modes.
///
/// ```
/// use tidewire_novelty::State;
///
/// let mut state = State::default();
/// let row = |at: i32| [f64::from(at % 7), f64::from(at % 5) + if at < 600 { 0.0 } else { 9.0 }];
/// let first = (0..800).find(|at| state.push(&row(*at)).1);
/// assert!((600..610).contains(&first.unwrap()));
/// ```
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct State {
    /// The last rows, which the moving means cover.
    rows: VecDeque<Vec<f64>>,
    /// The moving means that are collected while there is no baseline.
    means: Vec<Vec<f64>>,
    baseline: Option<Vec<FieldBaseline>>,
    /// Consecutive rows in another state.
    rows_away: u32,
    deviations: Vec<f64>,
}

/// The mean and the standard deviation of one field's moving mean.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct FieldBaseline {
    mean: f64,
    deviation: f64,
}

impl FieldBaseline {
    fn fit(rows: &[Vec<f64>], field: usize) -> Self {
        let count = rows.len() as f64;
        let mean = rows.iter().map(|row| row[field]).sum::<f64>() / count;
        let variance = rows.iter().map(|row| (row[field] - mean).powi(2)).sum::<f64>() / count;
        // The small terms keep the deviation of a constant field above zero.
        Self { mean, deviation: variance.sqrt() + 1e-6 * mean.abs() + 1e-12 }
    }

    fn distance(&self, value: f64) -> f64 {
        (value - self.mean).abs() / self.deviation
    }
}

impl State {
    /// Returns the distance of all fields from the baseline in standard deviations, and whether
    /// that is another state. Rows with a missing value are ignored.
    pub fn push(&mut self, row: &[f64]) -> (f64, bool) {
        if row.iter().any(|value| !value.is_finite()) {
            return (0.0, self.rows_away > 0);
        }
        let means = self.update_means(row);
        let Some(baseline) = &self.baseline else {
            self.learn(means);
            return (0.0, false);
        };

        self.deviations =
            baseline.iter().zip(means).map(|(field, mean)| field.distance(mean)).collect();
        let squares: f64 = self.deviations.iter().map(|deviation| deviation * deviation).sum();
        let score = (squares / row.len().max(1) as f64).sqrt();

        let is_away = score > THRESHOLD;
        self.rows_away = if is_away { self.rows_away + 1 } else { 0 };
        if self.rows_away > RELEARN_ROWS {
            self.baseline = None;
            self.rows_away = 0;
        }
        (score, is_away)
    }

    /// Each field's distance from the baseline at the last row, in standard deviations.
    pub fn deviations(&self) -> &[f64] {
        &self.deviations
    }

    /// Takes a row, and returns the moving mean of each field.
    fn update_means(&mut self, row: &[f64]) -> Vec<f64> {
        self.rows.push_back(row.to_vec());
        if self.rows.len() > MEAN_ROWS {
            self.rows.pop_front();
        }
        let count = self.rows.len() as f64;
        (0..row.len())
            .map(|field| self.rows.iter().map(|row| row[field]).sum::<f64>() / count)
            .collect()
    }

    /// Collects moving means, and fits the baseline once they cover enough rows.
    fn learn(&mut self, means: Vec<f64>) {
        if self.rows.len() == MEAN_ROWS {
            self.means.push(means);
        }
        if self.means.len() + MEAN_ROWS > BASELINE_ROWS {
            let collected = std::mem::take(&mut self.means);
            let fields = collected.first().map_or(0, Vec::len);
            self.baseline =
                Some((0..fields).map(|field| FieldBaseline::fit(&collected, field)).collect());
        }
    }
}
