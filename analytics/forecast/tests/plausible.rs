//! Forecasts claim nothing that the history speaks against.
//!
//! Each test simulates a series that invites a mistake: a negative level, a cycle that is only
//! chance, or a pulse that grows.

use tidewire_forecast::{ForecastOptions, Grid, GridForecast, GridForecaster, Zone};

use crate::noise;

const MINUTE: i64 = 60_000_000_000;
const STEPS: usize = 40;
const LAST_STEP: usize = STEPS - 1;

/// Forecasts from values that are a minute apart.
fn forecast(values: &[f64]) -> GridForecast {
    let options = ForecastOptions { steps: STEPS, ..ForecastOptions::default() };
    let mut forecaster = GridForecaster::new(options, Grid::fit(&[0, MINUTE]), Zone::default());
    for (value, row) in values.iter().zip(0..) {
        forecaster.push(row * MINUTE, *value);
    }
    forecaster.forecast().unwrap()
}

#[test]
fn a_tank_runs_empty_and_an_account_is_overdrawn() {
    let mut noise = noise();
    let mut falling: Vec<f64> = (0..600).map(|row| f64::from(605 - row) + noise()).collect();

    // A series that has never been negative stops at zero.
    let tank = forecast(&falling).prediction;
    assert_eq!((tank.values[LAST_STEP], tank.low[LAST_STEP]), (0.0, 0.0));

    // A series that has just passed zero keeps falling.
    falling.iter_mut().for_each(|value| *value -= 10.0);
    assert!(forecast(&falling).prediction.values[LAST_STEP] < -20.0);
}

#[test]
fn a_valve_stops_where_it_has_always_stopped() {
    // It travels between 15 and 85, and rests at each end for a varying time.
    let mut opening = Vec::new();
    for rest in [20, 90, 45, 130, 60] {
        opening.extend((15..85).chain(std::iter::repeat_n(85, rest)).map(f64::from));
        opening.extend((16..=85).rev().chain(std::iter::repeat_n(15, 150 - rest)).map(f64::from));
    }
    let reach = |values: &[f64]| {
        let prediction = forecast(values).prediction;
        let lowest = prediction.low.into_iter().fold(f64::INFINITY, f64::min);
        (lowest, prediction.high.into_iter().fold(0.0, f64::max))
    };

    opening.extend((15..80).map(f64::from));
    assert_eq!(reach(&opening).1, 85.0);
    assert_eq!(reach(&opening[..opening.len() - 160]).0, 15.0);

    // Once it has passed that level, that is no limit.
    opening.extend((80..88).map(f64::from));
    assert!(reach(&opening).1 > 88.0);
}

#[test]
fn random_walks_have_no_cycle() {
    let mut noise = noise();
    let mut cycles = 0;
    let mut forecast_error = 0.0;
    let mut naive_error = 0.0;
    for _ in 0..200 {
        let mut level = 50.0;
        let walk = (0..140).map(|_| {
            level += noise();
            level + 0.5 * noise()
        });
        let walk: Vec<f64> = walk.collect();

        let (history, future) = walk.split_at(100);
        let next = forecast(history);
        cycles += usize::from(["cycle", "last season"].contains(&next.method.as_str()));
        for (value, actual) in next.prediction.values.iter().zip(future) {
            forecast_error += (value - actual).abs();
            // The naive forecast repeats the last value.
            naive_error += (history[99] - actual).abs();
        }
    }

    assert!(cycles <= 6, "{cycles}");
    assert!(forecast_error < 1.05 * naive_error, "{}", forecast_error / naive_error);
}

#[test]
fn a_pulse_shortly_before_the_end_is_not_amplified() {
    for pulse_start in (170..195).step_by(3) {
        let mut noise = noise();
        let mut forecaster = tidewire_forecast::Forecaster::new(ForecastOptions::default());
        for row in 0..200 {
            let pulse = if (pulse_start..pulse_start + 5).contains(&row) { 20.0 } else { 0.0 };
            forecaster.push(20.0 + 0.2 * noise() + pulse);
        }

        let values = forecaster.forecast().values;
        let is_plausible = |value: &f64| (15.0..30.0).contains(value);
        assert!(values.iter().all(is_plausible), "from row {pulse_start}: {values:?}");
    }
}
