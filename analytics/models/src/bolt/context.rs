//! The *context* of a forecast: the end of a series that Chronos-Bolt reads, and its
//! standardisation.

/// Maps a series to mean 0 and deviation 1, and back.
#[derive(Clone, Copy, Debug)]
pub(super) struct SeriesScale {
    /// The largest magnitude. The other two are in this unit, so that no square overflows or
    /// vanishes.
    unit: f64,
    mean: f64,
    deviation: f64,
}

impl SeriesScale {
    /// Standardises a value. One that is not finite is missing, and becomes NaN.
    pub fn apply(&self, value: f64) -> f32 {
        if !value.is_finite() {
            return f32::NAN;
        }
        if self.is_constant() {
            return 0.0;
        }
        ((value / self.unit - self.mean) / self.deviation) as f32
    }

    /// Converts an output of the network to the unit of the series, without overflowing to
    /// infinity.
    pub fn invert(&self, value: f32) -> f64 {
        ((f64::from(value) * self.deviation + self.mean) * self.unit).clamp(f64::MIN, f64::MAX)
    }

    pub fn is_constant(&self) -> bool {
        self.deviation == 0.0
    }
}

/// The end of a series, with at least one finite value.
#[derive(Clone, Copy, Debug)]
pub(super) struct SeriesContext<'a> {
    pub values: &'a [f64],
    pub scale: SeriesScale,
}

impl<'a> SeriesContext<'a> {
    /// The last `length` values, from the first finite one on. `None` if none is finite.
    pub fn new(series: &'a [f64], length: usize) -> Option<Self> {
        let values = last(series, length);
        let values = &values[values.iter().position(|value| value.is_finite())?..];

        let finite = values.iter().filter(|value| value.is_finite());
        let count = finite.clone().count() as f64;
        let unit = finite.clone().fold(f64::MIN_POSITIVE, |unit, value| unit.max(value.abs()));
        let mean = finite.clone().map(|value| value / unit).sum::<f64>() / count;
        let variance = finite.map(|value| (value / unit - mean).powi(2)).sum::<f64>() / count;
        Some(Self { values, scale: SeriesScale { unit, mean, deviation: variance.sqrt() } })
    }
}

/// The last `length` values, or all.
pub(super) fn last(series: &[f64], length: usize) -> &[f64] {
    &series[series.len().saturating_sub(length)..]
}
