//! Location and scale that are robust against outliers.
//!
//! ```
//! use tidewire_models::numeric::{quantile, robust};
//!
//! let mut values: Vec<f64> = (0..200).map(|i| f64::from(i % 5)).collect();
//! values.push(1_000_000.0);
//! let (centre, scale) = robust(&values);
//! assert_eq!(centre, 2.0);
//! assert!(scale < 2.0);
//! assert_eq!(quantile(&[4.0, 1.0, 3.0, 2.0, 5.0], 0.5), 3.0);
//! ```

/// For normal values, the standard deviation is this times the median absolute deviation (MAD).
const MAD_TO_DEVIATION: f64 = 1.4826;

/// Each lag of an autocorrelation costs a pass over the values, so their number is bounded.
const MAX_LAG: usize = 1000;

/// The mean; zero for no values.
pub(crate) fn mean(values: &[f64]) -> f64 {
    if values.is_empty() {
        return 0.0;
    }
    values.iter().sum::<f64>() / values.len() as f64
}

/// Mean and population standard deviation; zeros for no values.
pub fn mean_std(values: &[f64]) -> (f64, f64) {
    if values.is_empty() {
        return (0.0, 0.0);
    }
    let count = values.len() as f64;
    let mean = mean(values);
    let variance = values.iter().map(|value| (value - mean).powi(2)).sum::<f64>() / count;
    (mean, variance.sqrt())
}

/// The number of independent values that say as much as this autocorrelated series.
pub fn effective_size(values: &[f64]) -> f64 {
    let (mean, deviation) = mean_std(values);
    let squares = deviation * deviation * values.len() as f64;
    let correlation = |lag: usize| {
        values.iter().zip(&values[lag..]).map(|(a, b)| (a - mean) * (b - mean)).sum::<f64>()
            / squares
    };

    // The sum ends at the first lag that does not correlate.
    let positive = (1..values.len().min(MAX_LAG)).map(correlation).take_while(|value| *value > 0.0);
    values.len() as f64 / (1.0 + 2.0 * positive.sum::<f64>())
}

/// The q-quantile by linear interpolation; zero for no values.
pub fn quantile(values: &[f64], q: f64) -> f64 {
    let mut sorted = values.to_vec();
    sorted.sort_unstable_by(f64::total_cmp);
    quantile_of_sorted(&sorted, q)
}

/// The q-quantile of values in ascending order, by linear interpolation; zero for no values.
pub fn quantile_of_sorted(sorted: &[f64], q: f64) -> f64 {
    let Some(last) = sorted.len().checked_sub(1) else { return 0.0 };
    let rank = q.clamp(0.0, 1.0) * last as f64;
    let low = rank.floor() as usize;
    let high = rank.ceil() as usize;
    sorted[low] + (sorted[high] - sorted[low]) * (rank - low as f64)
}

/// Median and scale, where the scale is the larger of 1.4826 x MAD (consistent with the standard
/// deviation of normal values) and half the winsorised deviation: a signal that rests half of the
/// time has a MAD near zero and still moves.
pub fn robust(values: &[f64]) -> (f64, f64) {
    let centre = quantile(values, 0.5);
    let deviations: Vec<f64> = values.iter().map(|value| (value - centre).abs()).collect();
    let mad = MAD_TO_DEVIATION * quantile(&deviations, 0.5);
    let (_, deviation) = winsorised(values);
    (centre, mad.max(0.5 * deviation))
}

/// Mean and standard deviation after the lowest and the highest 1 % were pulled in.
pub fn winsorised(values: &[f64]) -> (f64, f64) {
    let mut sorted = values.to_vec();
    sorted.sort_unstable_by(f64::total_cmp);
    let low = quantile_of_sorted(&sorted, 0.01);
    let high = quantile_of_sorted(&sorted, 0.99);
    for value in &mut sorted {
        *value = value.clamp(low, high);
    }
    mean_std(&sorted)
}
