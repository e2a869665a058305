//! The history that the network reads, and its standardisation.

/// Maps a series to mean 0 and deviation 1, and back.
#[derive(Clone, Copy, Debug)]
pub(super) struct Scale {
    /// The largest magnitude. The other two are in this unit, so that no square overflows or vanishes.
    unit: f64,
    mean: f64,
    deviation: f64,
}

impl Scale {
    /// NaN for a missing value.
    pub fn apply(&self, value: f64) -> f32 {
        match value.is_finite() {
            true if self.is_constant() => 0.0,
            true => ((value / self.unit - self.mean) / self.deviation) as f32,
            false => f32::NAN,
        }
    }

    pub fn invert(&self, value: f32) -> f64 {
        ((f64::from(value) * self.deviation + self.mean) * self.unit).clamp(f64::MIN, f64::MAX)
    }

    pub fn is_constant(&self) -> bool {
        self.deviation == 0.0
    }
}

/// The end of a series, with at least one finite value.
#[derive(Clone, Copy, Debug)]
pub(super) struct Context<'a> {
    pub values: &'a [f64],
    pub scale: Scale,
}

impl<'a> Context<'a> {
    /// The last `length` values, from the first finite one on.
    pub fn of(series: &'a [f64], length: usize) -> Option<Self> {
        let values = last(series, length);
        let values = &values[values.iter().position(|value| value.is_finite())?..];
        let finite = || values.iter().filter(|value| value.is_finite());
        let count = finite().count() as f64;
        let unit = finite().fold(f64::MIN_POSITIVE, |unit, value| unit.max(value.abs()));
        let mean = finite().map(|value| value / unit).sum::<f64>() / count;
        let variance = finite().map(|value| (value / unit - mean).powi(2)).sum::<f64>() / count;
        Some(Self { values, scale: Scale { unit, mean, deviation: variance.sqrt() } })
    }
}

/// The last `length` values, or all.
pub(super) fn last(series: &[f64], length: usize) -> &[f64] {
    &series[series.len().saturating_sub(length)..]
}
