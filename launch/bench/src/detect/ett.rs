//! The ETT data set: hourly loads and temperatures of a transformer, for two years.

use std::path::Path;

use tidewire_forecast::{ForecastOptions, Forecaster, Ridge};

use super::{fail, read};
use crate::{BenchError, Figure};

/// The ends of the training, validation and test sets in hours: the usual 12, 4 and 4 months.
const SPLIT: [usize; 3] = [8640, 11_520, 14_400];

/// Input window and horizon (four days) in hours, and the penalty chosen on the validation set.
const INPUTS: usize = 504;
const STEPS: usize = 96;
const PENALTY: f64 = 0.03;

pub fn run(file: &Path) -> Result<Vec<Figure>, BenchError> {
    let text = read(file)?;
    let rows = text.lines().skip(1).map(|line| -> Option<Vec<f64>> {
        line.split(',').skip(1).map(|cell| cell.parse().ok()).collect()
    });
    let rows: Option<Vec<Vec<f64>>> = rows.collect();
    let rows = rows.filter(|rows| rows.len() >= SPLIT[2]);
    let rows =
        rows.ok_or_else(|| fail(format!("{}: it has no 14,400 hours of numbers", file.display())))?;
    let columns: Vec<Vec<f64>> =
        (0..rows[0].len()).map(|at| rows.iter().map(|row| row[at]).collect()).collect();
    Ok(vec![days(&columns)?, day(&columns)])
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
    let name = "ETTh1, 96 hours ahead, all columns: mean squared error";
    Ok(Figure::of_runs(name, "", &[ours / count], "the last value", &[last / count]))
}

/// A day ahead as `tidewire forecast` does it.
fn day(columns: &[Vec<f64>]) -> Figure {
    let ratios = columns.iter().map(|column| {
        let options = ForecastOptions::default();
        let (mut forecaster, mut ours, mut last) = (Forecaster::new(options), 0.0, 0.0);
        for (at, value) in column.iter().enumerate() {
            forecaster.push(*value);
            if at < 400 || at % 12 > 0 || at + options.steps >= column.len() {
                continue;
            }
            for (made, truth) in forecaster.forecast().values.iter().zip(&column[at + 1..]) {
                ours += (made - truth).abs();
                last += (value - truth).abs();
            }
        }
        (ours / last).ln()
    });
    let mean = (ratios.sum::<f64>() / columns.len() as f64).exp();
    Figure::of_runs(
        "ETTh1, 24 hours ahead: mean error beside the last value",
        "",
        &[mean],
        "the last value",
        &[1.0],
    )
}
