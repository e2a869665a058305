//! The statistics of a field's last residuals, and how large they get in healthy rows.
//!
//! A *residual* is a standardised value minus its prediction. Two statistics are taken over each of
//! four windows of the last rows: the *mean*, which shows a shift, and the *size* (root mean
//! square), which also shows scatter. Training fits [`Limits`] to them, and detection asks for the
//! [`Excess`] over those. The *unit* is the size of all healthy residuals of the field.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::numeric::{effective_size, mean_std, quantile};

/// Residuals are watched over these numbers of rows: a strong fault shows at once, and a weak one
/// in the mean of many.
const WIDTHS: [usize; 4] = [1, 4, 16, 48];
const MAX_WIDTH: usize = WIDTHS[WIDTHS.len() - 1];
/// These index the two shortest windows in [`WIDTHS`].
const LAST_ROW: usize = 0;
const LAST_FEW: usize = 1;

/// A limit is this quantile of the healthy statistic, so that a few faulty rows in training do not
/// decide it.
pub const HEALTHY_SHARE: f64 = 0.995;
/// A limit is also at least this many standard deviations, which for normal noise exceeds the
/// quantile.
pub const MIN_DEVIATIONS: f64 = 3.5;
/// A spike is part of a machine's work if most parts of the history have one. There are so many
/// parts, or one for each day.
const PEAK_PARTS: usize = 10;
/// Few independent rows have not shown how far a statistic goes. Its limit grows by this over their
/// number.
const SHORT_TRAINING_MARGIN: f64 = 10.0;
/// Beside a base model, the limits of a new machine are at most this many times the size of its
/// residuals.
const MAX_ADAPTED_UNITS: f32 = 5.0;
/// The limits of a base model count as those of residuals that are at most this many times as large
/// as the new machine's.
const MAX_BASE_UNITS: f32 = 2.0;
/// Residuals below this share of a field's deviation are no fault, however exact a relation was.
const MIN_UNIT: f64 = 0.01;
/// A flag is right or wrong. A prediction that misses it by this share of its step still says the
/// same.
const FLAG_SHARE: f32 = 0.3;

/// A statistic counts as at most this multiple of the last few residuals, so that an alarm ends
/// with its cause.
const MAX_AFTERGLOW: f32 = 1.5;
/// A fault has ended when the last few residuals are this share of the earlier ones.
const RECOVERED_SHARE: f32 = 0.35;
/// A fault is fading when the last residual is this share of the last few.
const FADING_SHARE: f32 = 0.5;
/// The number of independent rows is estimated from at most so many.
const MAX_CORRELATED_ROWS: usize = 1000;

/// The mean and the root mean square over each of [`WIDTHS`].
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Statistics {
    means: [f32; WIDTHS.len()],
    sizes: [f32; WIDTHS.len()],
}

/// The last residuals of a field, newest first.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RecentResiduals(VecDeque<f32>);

impl RecentResiduals {
    pub fn push(&mut self, residual: f32) {
        self.0.truncate(MAX_WIDTH - 1);
        self.0.push_front(residual);
    }

    /// Forgets the residuals of a fault that has ended, which would keep the long statistics high.
    pub fn forget_fault(&mut self, statistics: &Statistics) {
        let [_, recent, longer @ ..] = statistics.sizes;
        if longer.iter().any(|size| recent < RECOVERED_SHARE * size) {
            self.keep_last_few();
        }
    }

    pub fn keep_last_few(&mut self) {
        self.0.truncate(WIDTHS[LAST_FEW]);
    }

    /// The statistics of the residuals less an offset. A window that is not full yet is padded with
    /// zeros.
    pub fn statistics(&self, offset: f32) -> Statistics {
        let mut statistics = Statistics::default();
        let mut sum = 0.0;
        let mut squares = 0.0;
        let mut taken = 0;
        for (window, width) in WIDTHS.into_iter().enumerate() {
            // Each window contains the one before it, so the sums carry over.
            let end = width.min(self.0.len());
            for residual in self.0.range(taken..end) {
                sum += residual - offset;
                squares += (residual - offset) * (residual - offset);
            }
            taken = end;
            statistics.means[window] = sum / width as f32;
            statistics.sizes[window] = (squares / width as f32).sqrt();
        }
        statistics
    }

    /// The mean and the standard deviation of the residuals.
    pub fn moments(&self) -> (f32, f32) {
        let (mean, deviation) = mean_std(&Vec::from_iter(self.0.iter().copied().map(f64::from)));
        (mean as f32, deviation as f32)
    }
}

/// The statistic that is highest against its limit.
#[derive(Clone, Copy, Debug, Default)]
pub struct Excess {
    /// The statistic divided by its limit.
    pub score: f32,
    /// The size of the residuals, if they lie on both sides of the prediction.
    pub scatter: Option<f32>,
    /// The last residual is normal, and far smaller than those before it.
    pub is_fading: bool,
}

/// How large the residuals of one field by one predictor get in healthy rows.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Limits {
    /// The root mean square of the healthy residuals.
    unit: f32,
    /// The limit of each statistic.
    highest: Statistics,
}

impl Limits {
    /// Fits to healthy residuals in time order. Each limit covers a high quantile of its statistic,
    /// normal noise, and one recurring spike in its window.
    pub fn fit(residuals: &[f32], rows_per_day: f64) -> Self {
        let by_row = statistics_of(residuals);
        let unit = f64::from(unit_of(residuals));
        let spike = recurring_peak(residuals, rows_per_day);

        let mut highest = Statistics::default();
        for (window, width) in WIDTHS.into_iter().enumerate() {
            let width = width as f64;
            let means: Vec<f64> = by_row.iter().map(|row| row.means[window].into()).collect();
            let sizes: Vec<f64> = by_row.iter().map(|row| row.sizes[window].into()).collect();
            let margin = 1.0 + SHORT_TRAINING_MARGIN / independent_rows(&means);

            let standard_error = (unit / width.sqrt()).max(rms(&means) + MIN_UNIT);
            let distances: Vec<f64> = means.iter().map(|mean| mean.abs()).collect();
            let mean_limit = quantile(&distances, HEALTHY_SHARE)
                .max(MIN_DEVIATIONS * standard_error)
                .max(spike / width);
            highest.means[window] = (margin * mean_limit) as f32;

            // The size of n values of normal noise has a relative standard error of 1 / sqrt(2 n).
            let noise_size = unit * (1.0 + MIN_DEVIATIONS / (2.0 * width).sqrt());
            let spike_size = spike / width.sqrt();
            let size_limit =
                quantile(&sizes, HEALTHY_SHARE).max(noise_size).max(spike_size).max(mean_limit);
            highest.sizes[window] = (margin * size_limit) as f32;
        }
        Self { unit: unit as f32, highest }
    }

    pub fn unit(&self) -> f32 {
        self.unit
    }

    fn iter_mut(&mut self) -> impl Iterator<Item = &mut f32> {
        self.highest.means.iter_mut().chain(&mut self.highest.sizes)
    }

    pub fn widen(&mut self, factor: f32) {
        for limit in self.iter_mut() {
            *limit *= factor;
        }
    }

    /// Widens the limits of a flag: a field that has only two values, which are `step` apart.
    pub fn allow_for_flag(&mut self, step: f32) {
        for limit in self.iter_mut() {
            *limit = limit.max(FLAG_SHARE * step);
        }
    }

    /// Joins the limits of a new machine with those of a base model.
    pub fn adapt_to(&mut self, mut base: Self) {
        // The wide margin for a short history is not needed, since the base model has seen the
        // other conditions.
        let highest = MAX_ADAPTED_UNITS * self.unit;
        // A machine that is much more exact than those of the base keeps its own size of limits.
        let base_share = (MAX_BASE_UNITS * self.unit / base.unit).min(1.0);
        for (limit, base_limit) in self.iter_mut().zip(base.iter_mut()) {
            *limit = limit.min(highest).max(base_share * *base_limit);
        }
    }

    /// The score of the last few residuals alone. The limit is 1.
    pub fn score_of_last_few(&self, statistics: &Statistics) -> f32 {
        let mean = statistics.means[LAST_FEW].abs() / self.highest.means[LAST_FEW];
        mean.max(statistics.sizes[LAST_FEW] / self.highest.sizes[LAST_FEW])
    }

    pub fn excess(&self, statistics: &Statistics) -> Excess {
        let Statistics { means, sizes } = statistics;
        let is_fading =
            sizes[LAST_ROW] < self.highest.sizes[LAST_ROW].min(FADING_SHARE * sizes[LAST_FEW]);

        let mut excess = Excess { is_fading, ..Excess::default() };
        for window in 0..WIDTHS.len() {
            // A shorter window caps the statistics, so that they fall as soon as a fault ends.
            let cap = if window > LAST_FEW { LAST_FEW } else { LAST_ROW };
            let mean = means[window].abs().min(MAX_AFTERGLOW * means[cap].abs());
            let size = sizes[window].min(MAX_AFTERGLOW * sizes[cap]);

            let mean_score = mean / self.highest.means[window];
            let score = mean_score.max(size / self.highest.sizes[window]);
            if score > excess.score {
                let is_scattered = score > mean_score && 2.0 * means[window].abs() < sizes[window];
                excess =
                    Excess { score, scatter: is_scattered.then_some(sizes[window]), is_fading };
            }
        }
        excess
    }
}

/// The size of the spikes that come again and again. At many rows a second they are too few for a
/// quantile, and would still be false alarms.
fn recurring_peak(residuals: &[f32], rows_per_day: f64) -> f64 {
    let part_rows = residuals.len().div_ceil(PEAK_PARTS).min(rows_per_day as usize).max(1);
    let peaks = residuals
        .chunks(part_rows)
        .map(|part| part.iter().map(|residual| f64::from(residual.abs())).fold(0.0, f64::max));
    quantile(&Vec::from_iter(peaks), 0.5)
}

/// The usual size of some residuals, which is never 0.
pub fn unit_of(residuals: &[f32]) -> f32 {
    let residuals = Vec::from_iter(residuals.iter().copied().map(f64::from));
    (rms(&residuals) + MIN_UNIT) as f32
}

/// The statistics after each residual.
pub fn statistics_of(residuals: &[f32]) -> Vec<Statistics> {
    let mut recent = RecentResiduals::default();
    let mut by_row = Vec::with_capacity(residuals.len());
    for residual in residuals {
        recent.push(*residual);
        by_row.push(recent.statistics(0.0));
    }
    by_row
}

fn rms(values: &[f64]) -> f64 {
    let (mean, deviation) = mean_std(values);
    mean.hypot(deviation)
}

/// How many independent values these autocorrelated ones are worth.
fn independent_rows(values: &[f64]) -> f64 {
    let stride = values.len().div_ceil(MAX_CORRELATED_ROWS).max(1);
    effective_size(&Vec::from_iter(values.iter().copied().step_by(stride))).max(1.0)
}
