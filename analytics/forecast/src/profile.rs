//! The seasonal profile of a series: its typical course over one period.
//!
//! A *phase* is a place within the period, such as a time of day. The fit lays out the last periods
//! as a table, with a row for each period and a column for each phase. In the manner of a median
//! polish, it then explains each value as the *level* of its row plus the *profile* of its column.
//! Medians and trimmed means keep one unusual day out of the result. NaN is a missing value.

use crate::history::{count_known, median};

/// The profile is smoothed over this part of a period to each side, and over this many values at
/// most.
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

        let table = PeriodTable::new(values, period, max_periods);
        let rough_profile = table.profile(&table.chained_levels());
        let levels = table.levels(&rough_profile);
        let mut profile = table.profile(&levels);
        let noise = table.profile_error(&levels, &profile);

        // A trend is no part of the season.
        let slope = table.trend_per_step(&levels);
        for (phase, value) in profile.iter_mut().enumerate() {
            *value -= slope * phase as f64;
        }
        center_and_fill(&mut profile)?;

        // The table's phase 0 is that of `end`. The rotation makes it that of the index 0.
        let mut values = denoise(&profile, NOISE_FACTOR * noise);
        values.rotate_right(end % period);
        Some(Self { values })
    }

    /// The value at an index of the series, in any period.
    pub fn at(&self, index: usize) -> f64 {
        self.values[index % self.values.len()]
    }
}

/// The last periods of a series that have any data.
struct PeriodTable<'a> {
    period: usize,
    /// The newest period comes first. All end at the same phase, so the oldest may lack its start.
    rows: Vec<&'a [f64]>,
    /// How many periods each row lies back.
    ages: Vec<usize>,
}

impl<'a> PeriodTable<'a> {
    fn new(values: &'a [f64], period: usize, max_periods: usize) -> Self {
        let (ages, rows) = values
            .rchunks(period)
            .enumerate()
            .filter(|(_, row)| count_known(row) > 0)
            .take(max_periods)
            .unzip();
        Self { period, rows, ages }
    }

    fn value(&self, row: &[f64], phase: usize) -> f64 {
        (phase + row.len()).checked_sub(self.period).map_or(f64::NAN, |index| row[index])
    }

    /// A first guess of the levels, from each row's typical distance to the next newer one.
    fn chained_levels(&self) -> Vec<f64> {
        let mut level = 0.0;
        let mut levels = vec![level];
        for pair in self.rows.windows(2) {
            let changes = (0..self.period)
                .map(|phase| self.value(pair[1], phase) - self.value(pair[0], phase));
            let change = median(changes);
            level += if change.is_finite() { change } else { 0.0 };
            levels.push(level);
        }
        levels
    }

    /// Each row's typical distance from `profile`.
    fn levels(&self, profile: &[f64]) -> Vec<f64> {
        self.rows
            .iter()
            .map(|row| {
                median((0..self.period).map(|phase| self.value(row, phase) - profile[phase]))
            })
            .collect()
    }

    /// Each phase's typical distance from the rows' `levels`; NaN for a phase without data.
    fn profile(&self, levels: &[f64]) -> Vec<f64> {
        let mut profile = Vec::with_capacity(self.period);
        let mut column = Vec::with_capacity(self.rows.len());
        for phase in 0..self.period {
            let distances =
                self.rows.iter().zip(levels).map(|(row, level)| self.value(row, phase) - level);
            column.clear();
            column.extend(distances.filter(|distance| distance.is_finite()));
            profile.push(trimmed_mean(&mut column));
        }
        profile
    }

    /// The median error of the profile, which falls with the number of rows that it averages.
    fn profile_error(&self, levels: &[f64], profile: &[f64]) -> f64 {
        let deviations = self.rows.iter().zip(levels).flat_map(|(row, level)| {
            (0..self.period)
                .map(move |phase| (self.value(row, phase) - level - profile[phase]).abs())
        });
        median(deviations) / (self.rows.len() as f64 - 1.0).max(1.0).sqrt()
    }

    fn trend_per_step(&self, levels: &[f64]) -> f64 {
        let rises = levels
            .windows(2)
            .zip(self.ages.windows(2))
            .map(|(levels, ages)| (levels[0] - levels[1]) / (ages[1] - ages[0]) as f64);
        let rise_per_period = median(rises);
        if rise_per_period.is_finite() { rise_per_period / self.period as f64 } else { 0.0 }
    }
}

/// Moves the median to zero, and lets a phase without data continue the one before it. `None` if no
/// phase has data.
fn center_and_fill(profile: &mut [f64]) -> Option<()> {
    let center = median(profile.iter().copied());
    // The period wraps around, so its last phase precedes its first.
    let mut last_known = *profile.iter().rfind(|value| value.is_finite())?;
    for value in profile {
        if value.is_finite() {
            last_known = *value;
        }
        *value = last_known - center;
    }
    Some(())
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

    let mut smoothed = Vec::with_capacity(period);
    for (phase, value) in profile.iter().enumerate() {
        // Adding a period lets the neighbourhood wrap around without a negative index.
        let center = phase + period;
        let mut sum = 0.0;
        let mut total_weight = 0.0;
        for neighbour in center - radius..=center + radius {
            let difference = profile[neighbour % period] - value;
            let nearness = (radius + 1 - neighbour.abs_diff(center)) as f64;
            let weight = nearness / (1.0 + (difference / noise).powi(4));
            sum += weight * difference;
            total_weight += weight;
        }
        smoothed.push(value + sum / total_weight);
    }
    smoothed
}
