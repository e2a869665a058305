//! The seasonal profile of a series: its typical course over one period.

use crate::history::{count_known, median};

/// The profile is smoothed over this part of a period to each side, and over this many values at most.
const SMOOTHING_DIVISOR: usize = 24;
const MAX_SMOOTHING_RADIUS: usize = 12;

/// Neighbours are averaged unless they differ by this many times the profile's median error.
const NOISE_FACTOR: f64 = 4.0;

/// A value for each phase of a period, around zero.
#[derive(Clone, Debug)]
pub(crate) struct Profile {
    values: Vec<f64>,
}

impl Profile {
    /// Fits to the last `max_periods` periods of `values` that have any data. `end` is the index
    /// after the last value. `None` unless the values span a period.
    pub fn fit(values: &[f64], end: usize, period: usize, max_periods: usize) -> Option<Self> {
        let values = &values[values.iter().position(|value| value.is_finite())?..];
        if values.len() < period {
            return None;
        }
        // The newest first. All end at the same phase.
        let periods = values.rchunks(period).enumerate().filter(|(_, own)| count_known(own) > 0);
        let (ages, periods): (Vec<usize>, Vec<&[f64]>) = periods.take(max_periods).unzip();
        let value = |own: &[f64], phase: usize| {
            (phase + own.len()).checked_sub(period).map_or(f64::NAN, |at| own[at])
        };
        // Median polish: a period's level is its typical distance from the others.
        let mut column = Vec::with_capacity(periods.len());
        let mut across = |phase: usize, levels: &[f64]| {
            column.clear();
            let own = periods.iter().zip(levels).map(|(own, level)| value(own, phase) - level);
            column.extend(own.filter(|value| value.is_finite()));
            trimmed_mean(&mut column)
        };
        let mut levels = vec![0.0];
        for pair in periods.windows(2) {
            let change =
                median((0..period).map(|phase| value(pair[1], phase) - value(pair[0], phase)));
            levels.push(levels[levels.len() - 1] + if change.is_finite() { change } else { 0.0 });
        }
        let rough: Vec<f64> = (0..period).map(|phase| across(phase, &levels)).collect();
        for (level, own) in levels.iter_mut().zip(&periods) {
            *level = median((0..period).map(|phase| value(own, phase) - rough[phase]));
        }
        let mut profile: Vec<f64> = (0..period).map(|phase| across(phase, &levels)).collect();
        let deviations = periods.iter().zip(&levels).flat_map(|(own, level)| {
            let profile = &profile;
            (0..period).map(move |phase| (value(own, phase) - level - profile[phase]).abs())
        });
        let noise = median(deviations) / (periods.len() as f64 - 1.0).max(1.0).sqrt();
        // A trend is no part of the season.
        let rises = levels.windows(2).zip(ages.windows(2));
        let rise =
            median(rises.map(|(level, age)| (level[0] - level[1]) / (age[1] - age[0]) as f64));
        let slope = if rise.is_finite() { rise / period as f64 } else { 0.0 };
        profile.iter_mut().zip(0..).for_each(|(value, phase)| *value -= slope * f64::from(phase));
        let center = median(profile.iter().copied());
        // A phase without data continues the one before it.
        let mut last = *profile.iter().rfind(|value| value.is_finite())?;
        for value in &mut profile {
            last = if value.is_finite() { *value } else { last };
            *value = last - center;
        }
        let mut values = denoise(&profile, NOISE_FACTOR * noise);
        values.rotate_right(end % period);
        Some(Self { values })
    }

    pub fn at(&self, index: usize) -> f64 {
        self.values[index % self.values.len()]
    }
}

/// The mean without the lowest and the highest third; NaN of no values.
fn trimmed_mean(values: &mut [f64]) -> f64 {
    values.sort_unstable_by(f64::total_cmp);
    let cut = values.len() / 3;
    let middle = &values[cut..values.len() - cut];
    middle.iter().sum::<f64>() / middle.len() as f64
}

/// A sigma filter: averages each value with its neighbours that differ by less than about `noise`.
/// Edges and peaks stay.
fn denoise(profile: &[f64], noise: f64) -> Vec<f64> {
    let period = profile.len();
    let radius = (period / SMOOTHING_DIVISOR).min(MAX_SMOOTHING_RADIUS);
    if noise <= 0.0 {
        return profile.to_vec();
    }
    let smooth = |at: usize| {
        let (mut sum, mut total) = (0.0, 0.0);
        for other in at + period - radius..=at + period + radius {
            let difference = profile[other % period] - profile[at];
            let nearness = (radius + 1 - other.abs_diff(at + period)) as f64;
            let weight = nearness / (1.0 + (difference / noise).powi(4));
            (sum, total) = (sum + weight * difference, total + weight);
        }
        profile[at] + sum / total
    };
    (0..period).map(smooth).collect()
}
