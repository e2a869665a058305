//! Tests of `Forecaster` on simulated series, whose actual values show how good its forecasts are.
//!
//! The band around a forecast should hold nine of ten actual values. The yardstick for the error
//! is the naive forecast, which repeats the last value.

use tidewire_forecast::{ForecastOptions, Forecaster, Method};

use crate::noise;

fn random_walk(mut level: f64) -> impl FnMut(usize) -> f64 {
    let mut noise = noise();
    move |_| {
        level += noise();
        level
    }
}

/// A series that returns to zero: each value keeps the share `persistence` of the one before.
fn mean_reverting(persistence: f64) -> impl FnMut(usize) -> f64 {
    let mut noise = noise();
    let mut level = 0.0;
    move |_| {
        level = persistence * level + noise();
        level
    }
}

fn noisy_sawtooth() -> impl FnMut(usize) -> f64 {
    let mut noise = noise();
    move |row| (row % 48) as f64 / 4.0 + noise()
}

#[derive(Debug)]
struct Backtest {
    /// The error as a multiple of the naive forecast's error.
    relative_error: f64,
    /// The share of actual values within the band.
    coverage: f64,
    final_method: Method,
}

/// Forecasts from every seventh row after a warm-up, and compares with the rows that follow.
fn backtest(series: impl FnMut(usize) -> f64) -> Backtest {
    let steps = 12;
    let mut forecaster = Forecaster::new(ForecastOptions { steps, ..ForecastOptions::default() });
    let values: Vec<f64> = (0..6000).map(series).collect();

    let mut total_error = 0.0;
    let mut naive_error = 0.0;
    let mut inside = 0;
    let mut compared = 0;
    for (row, value) in values.iter().enumerate() {
        forecaster.push(*value);
        if row < 1000 || !row.is_multiple_of(7) || row + steps >= values.len() {
            continue;
        }

        let forecast = forecaster.forecast();
        let farthest = (forecast.values[steps - 1], Some(forecast.widths[steps - 1]));
        assert_eq!(forecaster.farthest(), farthest);
        for (step, actual) in values[row + 1..=row + steps].iter().enumerate() {
            if actual.is_nan() || value.is_nan() {
                continue;
            }
            let error = (forecast.values[step] - actual).abs();
            total_error += error;
            naive_error += (value - actual).abs();
            inside += u32::from(error <= forecast.widths[step]);
            compared += 1;
        }
    }

    Backtest {
        relative_error: total_error / naive_error,
        coverage: f64::from(inside) / f64::from(compared),
        final_method: forecaster.forecast().method,
    }
}

#[test]
fn nine_of_ten_values_lie_in_the_band() {
    let reverting = backtest(mean_reverting(0.8));
    assert!(reverting.relative_error < 0.85, "{reverting:?}");
    assert!((0.87..0.93).contains(&reverting.coverage), "{reverting:?}");
    assert_eq!(reverting.final_method, Method::Ridge);

    let seasonal = backtest(noisy_sawtooth());
    assert!(seasonal.relative_error < 0.3, "{seasonal:?}");
    assert!((0.87..0.93).contains(&seasonal.coverage), "{seasonal:?}");

    // A random walk cannot be forecast.
    let walk = backtest(random_walk(0.0));
    assert!((0.95..1.05).contains(&walk.relative_error), "{walk:?}");
    assert!((0.85..0.95).contains(&walk.coverage), "{walk:?}");
}

#[test]
fn gaps_here_and_there_change_little() {
    let mut sawtooth = noisy_sawtooth();

    let result = backtest(|row| if row % 20 == 7 { f64::NAN } else { sawtooth(row) });

    assert!(result.relative_error < 0.35, "{result:?}");
    assert!(result.coverage > 0.8, "{result:?}");
    assert_ne!(result.final_method, Method::Last);
}

#[test]
fn few_and_missing_values_are_no_trouble() {
    let mut forecaster = Forecaster::new(ForecastOptions::default());
    assert_eq!(forecaster.forecast().values, [0.0; 24]);

    // A single value is repeated, without a band or a comparison with the naive forecast.
    forecaster.push(5.0);
    forecaster.push(f64::NAN);
    let next = forecaster.forecast();
    assert_eq!(next.values, [5.0; 24]);
    assert_eq!(next.widths.len(), 0);
    assert_eq!(next.beside_last, None);

    let mut far = Forecaster::new(ForecastOptions { steps: 1000, ..ForecastOptions::default() });
    (0..6000).for_each(|row| far.push(f64::from(row % 100)));
    assert_eq!(far.forecast().values.len(), 1000);

    // Five years of monthly values are enough to find the season.
    (0..60).for_each(|month| forecaster.push(f64::from(month % 12)));
    assert!((forecaster.forecast().values[3] - 3.0).abs() < 1.0, "{:?}", forecaster.forecast());
}

fn forecaster_after(series: impl FnMut(usize) -> f64) -> Forecaster {
    let mut forecaster =
        Forecaster::new(ForecastOptions { steps: 6, ..ForecastOptions::default() });
    for value in (0..20_000).map(series) {
        forecaster.push(value);
    }
    forecaster
}

/// `earned` tells what trading on the forecasts would have gained, and how much chance explains.
#[test]
fn a_random_walk_yields_no_profit() {
    let cost = 0.5;

    let walk = forecaster_after(random_walk(100.0)).earned(cost);
    assert!(walk.sum <= 2.0 * walk.chance, "{walk:?}");

    // A mean-reverting series can be forecast.
    let reverting = forecaster_after(mean_reverting(0.7)).earned(cost);
    assert!(reverting.sum > 4.0 * reverting.chance, "{reverting:?}");
    assert!(2 * reverting.paid > reverting.trades, "{reverting:?}");
    assert!(reverting.forecasts > 500, "{reverting:?}");
}
