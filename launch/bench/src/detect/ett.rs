//! The ETT data set: hourly loads and temperatures of a transformer, for two years.

use std::path::Path;

use tidewire_forecast::{ForecastOptions, Grid, GridForecaster, Ridge, Zone};

use super::fail;
use super::forecast::{Trial, columns};
use crate::{BenchError, Figure};

/// The ends of the training, validation and test sets in hours: the usual 12, 4 and 4 months.
const SPLIT: [usize; 3] = [8640, 11_520, 14_400];

/// Input window and horizon (four days) in hours, and the penalty chosen on the validation set.
const INPUTS: usize = 504;
const STEPS: usize = 96;
const PENALTY: f64 = 0.03;

const HOUR_NS: i64 = 3_600_000_000_000;

const DAYS: &str = "ETTh1, 96 hours ahead, all columns: mean squared error";
const DAY: &str = "ETTh1, 24 hours ahead: mean error beside the last value";

const FIRST_DAYS: Trial = Trial {
    name: "ETT, a day ahead from 96 rows",
    rows_per_day: 24,
    steps: 24,
    first: 96,
    interval: 53,
    is_cold: true,
    best_known: 0.87,
};

/// Measures on `ETTh1.csv`. Forecasts from 96 rows also use `ETTh2.csv` if it lies beside it.
pub fn run(file: &Path, only: &str) -> Result<Vec<Figure>, BenchError> {
    let mut all = columns(file)?;
    if all.first().is_none_or(|column| column.len() < SPLIT[2]) {
        return Err(fail(format!("{}: it has no 14,400 hours of numbers", file.display())));
    }
    let mut figures = Vec::new();
    if DAYS.contains(only) {
        figures.push(days(&all)?);
    }
    if DAY.contains(only) {
        figures.push(day(&all));
    }
    let second = file.with_file_name("ETTh2.csv");
    if second.exists() {
        all.extend(columns(&second)?);
    }
    figures.extend(FIRST_DAYS.run(&all, only)?);
    Ok(figures)
}

/// Four days ahead, by one set of weights for all columns.
fn days(columns: &[Vec<f64>]) -> Result<Figure, BenchError> {
    let even: Vec<Vec<f64>> = columns
        .iter()
        .map(|column| {
            let learned = &column[..SPLIT[0]];
            let mean = learned.iter().sum::<f64>() / learned.len() as f64;
            let variance = learned.iter().map(|value| (value - mean).powi(2)).sum::<f64>();
            let deviation = (variance / learned.len() as f64).sqrt();
            column.iter().map(|value| (value - mean) / deviation).collect()
        })
        .collect();
    let learned: Vec<&[f64]> = even.iter().map(|column| &column[..SPLIT[0]]).collect();
    let ridge = Ridge::learn_all(&learned, INPUTS, STEPS, PENALTY)
        .ok_or_else(|| fail("nothing to learn"))?;
    let (mut ours, mut last, mut count) = (0.0, 0.0, 0.0);
    for column in &even {
        for at in SPLIT[1]..=SPLIT[2] - STEPS {
            let next = ridge.next(&column[at - INPUTS..at]).unwrap_or_default();
            for (made, truth) in next.iter().zip(&column[at..at + STEPS]) {
                ours += (made - truth).powi(2);
                last += (column[at - 1] - truth).powi(2);
                count += 1.0;
            }
        }
    }
    Ok(Figure::of_runs(DAYS, "", &[ours / count], "the last value", &[last / count]))
}

/// A day ahead as `tidewire forecast` does it.
fn day(columns: &[Vec<f64>]) -> Figure {
    let ratios = columns.iter().map(|column| {
        let options = ForecastOptions::default();
        let mut forecaster =
            GridForecaster::new(options, Grid::fit(&[0, HOUR_NS]), Zone::default());
        let (mut ours, mut last) = (0.0, 0.0);
        for (at, value) in column.iter().enumerate() {
            forecaster.push(at as i64 * HOUR_NS, *value);
            if at < 400 || at % 12 > 0 || at + options.steps >= column.len() {
                continue;
            }
            let next = forecaster.forecast().map(|next| next.prediction.values).unwrap_or_default();
            for (made, truth) in next.iter().zip(&column[at + 1..]) {
                ours += (made - truth).abs();
                last += (value - truth).abs();
            }
        }
        (ours / last).ln()
    });
    let mean = (ratios.sum::<f64>() / columns.len() as f64).exp();
    Figure::of_runs(DAY, "", &[mean], "the last value", &[1.0])
}
