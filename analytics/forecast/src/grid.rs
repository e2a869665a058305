//! The time grid of a series: equally spaced times that its rows are assigned to.
//!
//! The forecasting methods need equally spaced values, but real rows have jitter, pauses and
//! repeated times. [`Grid::fit`] finds the step behind them, and a [`GridCursor`] moves each row to
//! its grid time. All times are in nanoseconds.
//!
//! A *coarse clock* gives successive rows the same time, as a logger does that writes ten rows a
//! second but only whole seconds. Each of its rows counts as one step.

use std::f64::consts::TAU;

use crate::history::History;

pub(crate) const SECOND: i64 = 1_000_000_000;
pub(crate) const MINUTE: i64 = 60 * SECOND;
pub(crate) const DAY: i64 = 1440 * MINUTE;

/// The last rows whose jitter is averaged to find the grid's phase.
const PHASE_ROWS: usize = 64;

/// Equally spaced times.
///
/// ```
/// use tidewire_forecast::Grid;
///
/// let rows = [(0, 1.0), (10, 2.0), (10, 4.0), (20, 5.0), (50, 6.0), (60, 7.0)];
/// let grid = Grid::fit(&rows.map(|(time, _)| time));
/// assert_eq!(grid.step(), 10);
/// assert_eq!(format!("{:?}", grid.resample(rows, 100)), "[1.0, 3.0, 5.0, NaN, NaN, 6.0, 7.0]");
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grid {
    /// Any one of the grid's times.
    pub(crate) origin: i64,
    step: i64,
    /// The resolution of a clock that is too coarse for its rows: several have the same time.
    pub(crate) tick: Option<i64>,
}

impl Grid {
    /// [`Self::fit`] looks at this many of the last rows.
    pub const FIT_ROWS: usize = 1024;

    /// The grid of rows at these ascending times in ns. Pauses, repeated times and jitter do not
    /// change it. Without two different times the step is one second.
    pub fn fit(times: &[i64]) -> Self {
        let times = &times[times.len().saturating_sub(Self::FIT_ROWS)..];
        let last = times.last().copied().unwrap_or(0);
        let intervals = sorted_intervals(times, 1);
        let Some(&upper_quartile) = intervals.get(intervals.len().saturating_sub(1) * 3 / 4) else {
            return Self { origin: last, step: SECOND, tick: None };
        };
        let repeats = times.len() - 1 - intervals.len();

        // Rows that follow each other at once belong to one time.
        let mut intervals = sorted_intervals(times, (upper_quartile / 8).max(1));
        let typical = intervals[(intervals.len() - 1) / 2];

        // If at least every second row repeats a time, the clock is coarse.
        if typical <= SECOND && repeats >= intervals.len() {
            intervals.retain(|interval| *interval <= 2 * typical);
            let step = intervals.iter().sum::<i64>() / (intervals.len() + repeats) as i64;
            return Self { origin: last, step: step.max(1), tick: Some(typical) };
        }

        // Leave out the pauses.
        intervals.retain(|interval| interval.abs_diff(typical) <= typical.unsigned_abs() / 4 * 3);
        let exact = intervals.iter().filter(|interval| **interval == typical).count();
        let is_regular = 10 * exact >= 9 * intervals.len();
        let step = if is_regular { typical } else { round_mean(&intervals) };
        Self { origin: fit_origin(times, step), step, tick: None }
    }

    /// The interval between its times, in ns.
    pub fn step(&self) -> i64 {
        self.step
    }

    /// Whether rows fall on the same times of both grids.
    pub fn agrees_with(&self, other: &Self) -> bool {
        let shift = self.nearest(other.origin).abs_diff(other.origin);
        (self.step, self.tick) == (other.step, other.tick) && shift <= self.step.unsigned_abs() / 20
    }

    /// The values of rows in time order at the last `max_len` times of the grid: the mean where
    /// there are several, NaN where there is none.
    pub fn resample(&self, rows: impl IntoIterator<Item = (i64, f64)>, max_len: usize) -> Vec<f64> {
        let mut cursor = GridCursor::new(*self);
        let mut values = History::default();
        for (time, value) in rows {
            match cursor.advance(time, value) {
                (0, mean) => values.replace_last(mean),
                (steps, value) => {
                    values.skip((steps - 1).min(max_len), max_len);
                    values.push(value);
                    values.forget(values.end().saturating_sub(max_len));
                }
            }
        }
        values.before(values.end(), max_len).to_vec()
    }

    /// The nearest time of the grid.
    fn nearest(&self, time: i64) -> i64 {
        let past = (i128::from(time) - i128::from(self.origin)).rem_euclid(self.step.into()) as i64;
        let ahead = self.step - past;
        if past >= ahead { time.saturating_add(ahead) } else { time.saturating_sub(past) }
    }
}

/// The intervals between rows, without the rows that come within `min` of the one before.
fn sorted_intervals(times: &[i64], min: i64) -> Vec<i64> {
    let bursts = times.chunk_by(|time, next| next.saturating_sub(*time) < min);
    let starts: Vec<i64> = bursts.map(|burst| burst[0]).collect();
    let mut intervals: Vec<i64> =
        starts.windows(2).map(|pair| pair[1].saturating_sub(pair[0])).collect();
    intervals.sort_unstable();
    intervals
}

/// The roundest interval that lies within the uncertainty of the mean: 60 s, not 59.998 s.
fn round_mean(intervals: &[i64]) -> i64 {
    let count = intervals.len() as f64;
    let mean = intervals.iter().map(|interval| *interval as f64).sum::<f64>() / count;
    let jitter =
        intervals.iter().map(|interval| (*interval as f64 - mean).abs()).sum::<f64>() / count;
    let tolerance = 3.0 * jitter / count.sqrt();

    let powers_of_ten = (0..=9).rev().map(|power| 10_i64.pow(power));
    for unit in [DAY, 60 * MINUTE, MINUTE, 10 * SECOND].into_iter().chain(powers_of_ten) {
        let rounded = ((mean / unit as f64).round() as i64).saturating_mul(unit);
        if rounded > 0 && (rounded as f64 - mean).abs() <= tolerance {
            return rounded;
        }
    }
    mean as i64
}

/// The time of the grid near the last row: that row's own unless the rows have jitter.
fn fit_origin(times: &[i64], step: i64) -> i64 {
    let times = &times[times.len().saturating_sub(PHASE_ROWS)..];
    let last = times[times.len() - 1];
    let phases = times.iter().map(|time| time.saturating_sub(last).rem_euclid(step));
    if phases.clone().rev().take(4).all(|phase| phase == 0) {
        return last;
    }

    // Phases wrap around at the step, so they are averaged as angles.
    let mut sin_sum = 0.0;
    let mut cos_sum = 0.0;
    for phase in phases {
        let (sin, cos) = (phase as f64 / step as f64 * TAU).sin_cos();
        sin_sum += sin;
        cos_sum += cos;
    }
    let mean = last.saturating_add((f64::atan2(sin_sum, cos_sum) / TAU * step as f64) as i64);

    // A multiple of the step, such as the full minute, is preferred if it is near.
    let round = Grid { origin: 0, step, tick: None }.nearest(mean);
    if round.abs_diff(mean) <= step.unsigned_abs() / 10 { round } else { mean }
}

/// Assigns rows in time order to the times of a grid.
#[derive(Clone, Debug)]
pub(crate) struct GridCursor {
    pub grid: Grid,
    /// The grid time of the last row.
    pub time: Option<i64>,
    mean: RunningMean,
}

impl GridCursor {
    pub fn new(grid: Grid) -> Self {
        Self { grid, time: None, mean: RunningMean::default() }
    }

    /// Takes a row. Returns the steps since the row before, and the mean value at its grid time.
    pub fn advance(&mut self, time: i64, value: f64) -> (usize, f64) {
        let Grid { step, tick, .. } = self.grid;
        let time = if tick.is_some() { time } else { self.grid.nearest(time) };
        let steps = match (self.time.map(|last| time.saturating_sub(last)), tick) {
            (None, _) => 1,
            // The rows of a coarse clock follow each other, unless there is a pause.
            (Some(interval), Some(tick)) if interval <= 2 * tick => 1,
            (Some(interval), _) => (interval / step).max(0) as usize,
        };
        if steps > 0 {
            self.time = Some(time);
            self.mean = RunningMean::default();
        }
        (steps, self.mean.add(value))
    }
}

/// The mean of the values that are not missing.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RunningMean {
    mean: f64,
    count: f64,
}

impl RunningMean {
    /// Returns the mean so far, or NaN.
    pub fn add(&mut self, value: f64) -> f64 {
        if value.is_finite() {
            self.count += 1.0;
            self.mean += value / self.count - self.mean / self.count;
        }
        if self.count > 0.0 { self.mean } else { f64::NAN }
    }
}
