//! Detects the seasonal period of a series.

const MIN_PERIOD: usize = 4;

const MIN_AUTOCORRELATION: f64 = 0.2;

/// The seasonal period, from the autocorrelation of the first differences. `None` if there is none,
/// or if the values cover fewer than three periods.
pub fn season(values: &[f64]) -> Option<usize> {
    let steps: Vec<f64> = values.windows(2).map(|pair| pair[1] - pair[0]).collect();
    let count = steps.len();
    if count < 3 * MIN_PERIOD {
        return None;
    }
    let mean = steps.iter().sum::<f64>() / count as f64;
    let steps: Vec<f64> = steps.into_iter().map(|step| step - mean).collect();
    let along = |lag: usize| {
        let sum: f64 = steps[lag..].iter().zip(&steps).map(|(one, other)| one * other).sum();
        sum / (count - lag) as f64
    };
    let own = along(0);
    if own <= 0.0 {
        return None;
    }
    let lags = (1..count / 3 + 1).map(|lag| (lag, along(lag) / own));
    // Short lags correlate too: look only beyond the first zero crossing.
    let lags = lags
        .skip_while(|(_, correlation)| *correlation > 0.0)
        .filter(|(lag, _)| *lag >= MIN_PERIOD);
    let best = lags.max_by(|one, other| one.1.total_cmp(&other.1));
    best.filter(|(_, correlation)| *correlation > MIN_AUTOCORRELATION).map(|(lag, _)| lag)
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
