//! Detects a level shift of all fields together.

use serde::{Deserialize, Serialize};

use std::collections::VecDeque;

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
    rows: VecDeque<Vec<f64>>,
    means: Vec<Vec<f64>>,
    /// The mean and the deviation of each field.
    baseline: Option<Vec<(f64, f64)>>,
    away: u32,
    deviations: Vec<f64>,
}

impl State {
    /// Returns the distance of all fields from the baseline in standard deviations, and whether
    /// that is another state. Rows with a missing value are ignored.
    pub fn push(&mut self, row: &[f64]) -> (f64, bool) {
        if row.iter().any(|value| !value.is_finite()) {
            return (0.0, self.away > 0);
        }
        self.rows.push_back(row.to_vec());
        if self.rows.len() > MEAN_ROWS {
            self.rows.pop_front();
        }
        let count = self.rows.len() as f64;
        let mean = |field: usize| self.rows.iter().map(|row| row[field]).sum::<f64>() / count;
        let means: Vec<f64> = (0..row.len()).map(mean).collect();
        let Some(baseline) = &self.baseline else {
            if self.rows.len() == MEAN_ROWS {
                self.means.push(means);
            }
            if self.means.len() + MEAN_ROWS > BASELINE_ROWS {
                self.learn();
            }
            return (0.0, false);
        };
        let away =
            means.iter().zip(baseline).map(|(value, (mean, scale))| (value - mean).abs() / scale);
        self.deviations = away.collect();
        let squares: f64 = self.deviations.iter().map(|it| it * it).sum();
        let score = (squares / row.len().max(1) as f64).sqrt();
        let is_away = score > THRESHOLD;
        self.away = if is_away { self.away + 1 } else { 0 };
        if self.away > RELEARN_ROWS {
            (self.baseline, self.away) = (None, 0);
        }
        (score, is_away)
    }

    /// Each field's distance from the baseline at the last row, in standard deviations.
    pub fn deviations(&self) -> &[f64] {
        &self.deviations
    }

    fn learn(&mut self) {
        let rows = std::mem::take(&mut self.means);
        let count = rows.len() as f64;
        let baseline = (0..rows.first().map_or(0, Vec::len)).map(|field| {
            let mean = rows.iter().map(|row| row[field]).sum::<f64>() / count;
            let variance = rows.iter().map(|row| (row[field] - mean).powi(2)).sum::<f64>() / count;
            (mean, variance.sqrt() + 1e-6 * mean.abs() + 1e-12)
        });
        self.baseline = Some(baseline.collect());
    }
}
