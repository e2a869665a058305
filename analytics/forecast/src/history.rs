//! The recent values of a series.

/// Equally spaced values; NaN is a missing one. A value's position is the number of values before it.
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
        let at = position.checked_sub(self.start);
        at.and_then(|at| self.values.get(at)).copied().unwrap_or(f64::NAN)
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
        self.values.last_mut().into_iter().for_each(|last| *last = value);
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

    /// Frees the values before a position, once they are a quarter of all.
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
    let mut last = f64::NAN;
    let known = values.iter().skip_while(|value| !value.is_finite());
    let filled = known.map(|value| {
        last = if value.is_finite() { *value } else { last };
        last
    });
    filled.collect()
}

/// As [`forward_fill`], but with a straight line across each gap, which keeps a trend.
pub(crate) fn interpolate(values: &[f64]) -> Vec<f64> {
    let mut filled = forward_fill(values);
    let values = &values[values.len() - filled.len()..];
    let mut before = 0;
    for (at, value) in values.iter().enumerate().filter(|(_, value)| value.is_finite()) {
        for (step, missing) in filled[before..at].iter_mut().enumerate().skip(1) {
            let share = step as f64 / (at - before) as f64;
            *missing = (1.0 - share) * values[before] + share * value;
        }
        before = at;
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
