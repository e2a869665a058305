//! Detects the seasonal period of a series, in steps, as the peak of its autocorrelation.
//!
//! The methods `cycle` and `last season` use it. Days and weeks come from the calendar instead.

use crate::linalg::dot;

const MIN_PERIOD: usize = 4;

/// The values must cover a period this many times.
const MIN_REPEATS: usize = 3;

/// A period needs this autocorrelation: of the first differences, or else of the values.
const MIN_CORRELATION_OF_DIFFERENCES: f64 = 0.2;
const MIN_CORRELATION_OF_VALUES: f64 = 0.5;

/// By chance alone, the highest of many autocorrelations is nearly this over the root of the number
/// of values.
const CHANCE_DEVIATIONS: f64 = 3.8;

/// A few values that repeat this closely need no further evidence.
const EVIDENT_CORRELATION: f64 = 0.8;

/// The first peak that reaches this share of the highest is the period; the others are multiples.
const PEAK_SHARE: f64 = 0.9;

/// The seasonal period, from the autocorrelation. `None` if there is none, or if the values cover
/// fewer than three periods.
pub fn season(values: &[f64]) -> Option<usize> {
    // Differences have no trend, but noise hides a smooth season in them.
    let differences: Vec<f64> = values.windows(2).map(|pair| pair[1] - pair[0]).collect();
    peak(&differences, MIN_CORRELATION_OF_DIFFERENCES)
        .or_else(|| peak(values, MIN_CORRELATION_OF_VALUES))
}

/// The lag of the autocorrelation's peak, if that is high enough.
fn peak(values: &[f64], min_correlation: f64) -> Option<usize> {
    let count = values.len();
    if count < MIN_REPEATS * MIN_PERIOD {
        return None;
    }

    let correlations = autocorrelations(values)?;
    let &(best_lag, highest) = correlations.iter().max_by(|(_, a), (_, b)| a.total_cmp(b))?;
    let by_chance = CHANCE_DEVIATIONS / ((count - best_lag) as f64).sqrt();
    if highest <= by_chance.clamp(min_correlation, EVIDENT_CORRELATION) {
        return None;
    }

    correlations
        .iter()
        .find(|(lag, correlation)| best_lag % lag == 0 && *correlation >= PEAK_SHARE * highest)
        .map(|(lag, _)| *lag)
}

/// Each lag that could be the period, with its autocorrelation. `None` if the values are constant.
fn autocorrelations(values: &[f64]) -> Option<Vec<(usize, f64)>> {
    let count = values.len();
    let mean = values.iter().sum::<f64>() / count as f64;
    let centered: Vec<f64> = values.iter().map(|value| value - mean).collect();
    let variance = autocovariance(&centered, 0);
    if variance <= 0.0 {
        return None;
    }

    // Short lags correlate too: look only beyond the first zero crossing.
    let correlations = (1..count / MIN_REPEATS + 1)
        .map(|lag| (lag, autocovariance(&centered, lag) / variance))
        .skip_while(|(_, correlation)| *correlation > 0.0)
        .filter(|(lag, _)| *lag >= MIN_PERIOD);
    Some(correlations.collect())
}

fn autocovariance(centered: &[f64], lag: usize) -> f64 {
    let pairs = centered.len() - lag;
    dot(&centered[lag..], &centered[..pairs]) / pairs as f64
}

#[cfg(test)]
mod tests {
    use super::season;

    #[test]
    fn what_repeats_has_a_season() {
        let wave =
            |at: usize| (at as f64 / 24.0 * std::f64::consts::TAU).sin() + (at % 24) as f64 / 50.0;
        let values: Vec<f64> = (0..300).map(wave).collect();
        assert_eq!(season(&values).map(|season| season % 24), Some(0));
        assert_eq!(season(&values[..40]), None);
        assert_eq!(season(&[1.0; 100]), None);
        let noise: Vec<f64> =
            (0..500u64).map(|at| ((at * 7919 + at * at * 31) % 1009) as f64).collect();
        assert_eq!(season(&noise), None);
    }
}
