//! A threshold beyond everything seen, from the shape of the tail.
//!
//! ```
//! use tidewire_models::numeric::tail_limit;
//!
//! let calm: Vec<f64> = (0..1000).map(|i| (i as f64 * 0.618).fract()).collect();
//! let limit = tail_limit(&calm, 1e-6);
//! assert!(limit > 1.0 && limit < 1.5, "{limit}");
//! ```

use super::stats::quantile_of_sorted;

/// This share of the highest scores counts as the tail.
const TAIL_SHARE: f64 = 0.02;

/// A limit is at least this multiple of the highest score.
const MIN_MARGIN: f64 = 1.1;

/// The level that scores exceed with probability `risk`, by peaks over threshold with an
/// exponential tail: above the 98 % quantile `u`, excesses are taken as exponential with their mean
/// `b`, so `limit = u + b ln(0.02 / risk)` (the generalised Pareto law with shape 0; Siffer et al.,
/// "Anomaly detection in streams with extreme value theory", KDD 2017). Never below 1.1 x the
/// highest score seen; infinite when there are no scores.
pub fn tail_limit(scores: &[f64], risk: f64) -> f64 {
    let mut sorted: Vec<f64> = scores.iter().copied().filter(|score| score.is_finite()).collect();
    sorted.sort_unstable_by(f64::total_cmp);
    let Some(highest) = sorted.last().copied() else { return f64::INFINITY };

    let tail_start = quantile_of_sorted(&sorted, 1.0 - TAIL_SHARE);
    let excesses: Vec<f64> = sorted
        .iter()
        .filter(|score| **score > tail_start)
        .map(|score| score - tail_start)
        .collect();
    let mean_excess = excesses.iter().sum::<f64>() / excesses.len().max(1) as f64;
    (tail_start + mean_excess * (TAIL_SHARE / risk).ln()).max(MIN_MARGIN * highest)
}
