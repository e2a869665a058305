//! Measures forecasts on the ETT data set: hourly loads and temperatures of a transformer, for two
//! years. The baseline repeats the last value. An *origin* is the time at which a forecast is made.

use std::path::Path;

use tidewire_forecast::{ForecastOptions, Grid, GridForecaster, Ridge, Zone};

use super::fail;
use super::forecast::{Trial, columns};
use crate::{BenchError, Figure};

// The usual split has 12, 4 and 4 months. These are the hours at which its parts end.
const TRAINING_END: usize = 8640;
const VALIDATION_END: usize = 11_520;
const TEST_END: usize = 14_400;

const INPUT_HOURS: usize = 504;
const HORIZON_HOURS: usize = 96;
/// This was chosen on the validation set.
const RIDGE_PENALTY: f64 = 0.03;

// Forecasts of one day begin after so many hours, and are made twice a day.
const FIRST_ORIGIN: usize = 400;
const ORIGIN_INTERVAL: usize = 12;

const HOUR_NS: i64 = 3_600_000_000_000;

const FOUR_DAYS_NAME: &str = "ETTh1, 96 hours ahead, all columns: mean squared error";
const ONE_DAY_NAME: &str = "ETTh1, 24 hours ahead: mean error beside the last value";

const FIRST_DAYS: Trial = Trial {
    name: "ETT, a day ahead from 96 rows",
    rows_per_day: 24,
    steps: 24,
    first_origin: 96,
    interval: 53,
    is_cold: true,
    best_known: 0.87,
};

/// Measures on `ETTh1.csv`. Forecasts from 96 rows also use `ETTh2.csv` if it lies beside it.
pub fn run(file: &Path, only: &str) -> Result<Vec<Figure>, BenchError> {
    let mut series = columns(file)?;
    if series.first().is_none_or(|column| column.len() < TEST_END) {
        return Err(fail(format!("{}: it has no 14,400 hours of numbers", file.display())));
    }
    let mut figures = Vec::new();
    if FOUR_DAYS_NAME.contains(only) {
        figures.push(four_days_ahead(&series)?);
    }
    if ONE_DAY_NAME.contains(only) {
        figures.push(one_day_ahead(&series));
    }
    let second = file.with_file_name("ETTh2.csv");
    if second.exists() {
        series.extend(columns(&second)?);
    }
    figures.extend(FIRST_DAYS.run(&series, only)?);
    Ok(figures)
}

/// Forecasts by a ridge regression with one set of weights for all columns.
fn four_days_ahead(columns: &[Vec<f64>]) -> Result<Figure, BenchError> {
    let standardised: Vec<Vec<f64>> = columns.iter().map(|column| standardise(column)).collect();
    let training: Vec<&[f64]> = standardised.iter().map(|column| &column[..TRAINING_END]).collect();
    let ridge = Ridge::learn_all(&training, INPUT_HOURS, HORIZON_HOURS, RIDGE_PENALTY)
        .ok_or_else(|| fail("nothing to learn"))?;

    let mut our_error = 0.0;
    let mut baseline_error = 0.0;
    let mut count = 0.0;
    for column in &standardised {
        for origin in VALIDATION_END..=TEST_END - HORIZON_HOURS {
            let next = ridge.next(&column[origin - INPUT_HOURS..origin]).unwrap_or_default();
            for (predicted, truth) in next.iter().zip(&column[origin..origin + HORIZON_HOURS]) {
                our_error += (predicted - truth).powi(2);
                baseline_error += (column[origin - 1] - truth).powi(2);
                count += 1.0;
            }
        }
    }
    Ok(Figure::of_runs(
        FOUR_DAYS_NAME,
        "",
        &[our_error / count],
        "the last value",
        &[baseline_error / count],
    ))
}

/// Scales a column so that its training set has the mean 0 and the deviation 1.
fn standardise(column: &[f64]) -> Vec<f64> {
    let training = &column[..TRAINING_END];
    let mean = training.iter().sum::<f64>() / training.len() as f64;
    let squares = training.iter().map(|value| (value - mean).powi(2)).sum::<f64>();
    let deviation = (squares / training.len() as f64).sqrt();
    column.iter().map(|value| (value - mean) / deviation).collect()
}

/// Forecasts as `tidewire forecast` does. The result is the geometric mean over the columns.
fn one_day_ahead(columns: &[Vec<f64>]) -> Figure {
    let logarithms = columns.iter().map(|column| error_over_baseline(column).ln());
    let mean = (logarithms.sum::<f64>() / columns.len() as f64).exp();
    Figure::of_runs(ONE_DAY_NAME, "", &[mean], "the last value", &[1.0])
}

fn error_over_baseline(column: &[f64]) -> f64 {
    let options = ForecastOptions::default();
    let mut forecaster = GridForecaster::new(options, Grid::fit(&[0, HOUR_NS]), Zone::default());
    let mut our_error = 0.0;
    let mut baseline_error = 0.0;
    for (hour, value) in column.iter().enumerate() {
        forecaster.push(hour as i64 * HOUR_NS, *value);
        let is_origin = hour >= FIRST_ORIGIN && hour.is_multiple_of(ORIGIN_INTERVAL);
        if !is_origin || hour + options.steps >= column.len() {
            continue;
        }

        let next = forecaster.forecast().map(|next| next.prediction.values).unwrap_or_default();
        for (predicted, truth) in next.iter().zip(&column[hour + 1..]) {
            our_error += (predicted - truth).abs();
            baseline_error += (value - truth).abs();
        }
    }
    our_error / baseline_error
}
