//! The recent values of a series, and functions for slices that have missing values.
//!
//! NaN stands for a missing value; all finite values are *known*.

/// Equally spaced values; NaN is a missing one. A value's position is the number of values before
/// it.
#[derive(Clone, Debug, Default)]
pub(crate) struct History {
    values: Vec<f64>,
    /// The position of the first value that is kept.
    start: usize,
}

impl History {
    pub fn start(&self) -> usize {
        self.start
    }

    /// The position of the next value.
    pub fn end(&self) -> usize {
        self.start + self.values.len()
    }

    /// NaN if the value is missing or no longer kept.
    pub fn get(&self, position: usize) -> f64 {
        let Some(index) = position.checked_sub(self.start) else {
            return f64::NAN;
        };
        self.values.get(index).copied().unwrap_or(f64::NAN)
    }

    /// Up to `count` values before the position `end`.
    pub fn before(&self, end: usize, count: usize) -> &[f64] {
        let end = end.saturating_sub(self.start).min(self.values.len());
        &self.values[end.saturating_sub(count)..end]
    }

    pub fn push(&mut self, value: f64) {
        self.values.push(value);
    }

    pub fn replace_last(&mut self, value: f64) {
        if let Some(last) = self.values.last_mut() {
            *last = value;
        }
    }

    /// Appends `count` missing values. If they are more than `kept`, all values are forgotten.
    pub fn skip(&mut self, count: usize, kept: usize) {
        if count > kept {
            self.start = self.end() + count;
            self.values.clear();
        } else {
            self.values.resize(self.values.len() + count, f64::NAN);
        }
    }

    /// Frees the values before a position, once they are a quarter of all. It waits that long
    /// because freeing moves all remaining values.
    pub fn forget(&mut self, position: usize) {
        let old = position.saturating_sub(self.start).min(self.values.len());
        if 4 * old > self.values.len() {
            self.values.drain(..old);
            self.start += old;
        }
    }
}

/// The values from the first known one on, with each missing one replaced by the one before it.
pub fn forward_fill(values: &[f64]) -> Vec<f64> {
    let first_known = values.iter().position(|value| value.is_finite()).unwrap_or(values.len());
    let mut filled = values[first_known..].to_vec();
    for index in 1..filled.len() {
        if !filled[index].is_finite() {
            filled[index] = filled[index - 1];
        }
    }
    filled
}

/// The values from the first known one on, with a straight line across each gap, which keeps a
/// trend. A gap at the end repeats the last known value.
pub(crate) fn interpolate(values: &[f64]) -> Vec<f64> {
    let mut filled = forward_fill(values);
    let values = &values[values.len() - filled.len()..];

    let mut previous_known = 0;
    for (index, value) in values.iter().enumerate().filter(|(_, value)| value.is_finite()) {
        for (step, missing) in filled[previous_known..index].iter_mut().enumerate().skip(1) {
            let share = step as f64 / (index - previous_known) as f64;
            *missing = (1.0 - share) * values[previous_known] + share * value;
        }
        previous_known = index;
    }
    filled
}

/// How many values are not missing.
pub(crate) fn count_known(values: &[f64]) -> usize {
    values.iter().filter(|value| value.is_finite()).count()
}

/// The median of the values that are not missing; NaN if there are none.
pub(crate) fn median(values: impl IntoIterator<Item = f64>) -> f64 {
    let mut known: Vec<f64> = values.into_iter().filter(|value| value.is_finite()).collect();
    let count = known.len();
    if count == 0 {
        return f64::NAN;
    }
    let (lower, middle, _) = known.select_nth_unstable_by(count / 2, f64::total_cmp);
    match count % 2 {
        0 => lower.iter().copied().fold(f64::MIN, f64::max).midpoint(*middle),
        _ => *middle,
    }
}
