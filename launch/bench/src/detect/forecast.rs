//! Measures forecasts as `tidewire forecast` makes them, against *seasonal naive*, which repeats
//! the last day. An *origin* is the first row that a forecast has to predict.

use std::path::Path;

use tidewire_forecast::{ForecastOptions, Grid, GridForecaster, Pretrained, Zone};
use tidewire_models::bolt::Bolt;

use super::bolt::MODEL;
use super::{fail, read};
use crate::{BenchError, Figure};

const DAY_NS: i64 = 86_400_000_000_000;

/// A forecast with the model takes long, so it is tried at one origin in this many.
const MODEL_ORIGIN_DIVISOR: usize = 7;

/// How forecasts are tried on the columns of a data set.
pub struct Trial {
    pub name: &'static str,
    pub rows_per_day: usize,
    /// The rows that each forecast predicts.
    pub steps: usize,
    pub first_origin: usize,
    /// The rows between two origins.
    pub interval: usize,
    /// Whether a forecast knows only the `first_origin` rows before its origin.
    pub is_cold: bool,
    /// The error of Chronos-Bolt alone, on other files of the data set.
    pub best_known: f64,
}

impl Trial {
    /// The error without a model, and with it if it has been pulled, as far as their names contain
    /// `only`.
    pub fn run(&self, columns: &[Vec<f64>], only: &str) -> Result<Vec<Figure>, BenchError> {
        let mut figures = Vec::new();
        let name = format!("{}: forecast error over that of seasonal naive", self.name);
        if name.contains(only) {
            let error = self.error(columns, self.interval, None)?;
            let peer = "Chronos-Bolt, on other files";
            figures.push(Figure::of_runs(name, "", &[error], peer, &[self.best_known]));
        }
        let name = format!("{}, with {MODEL}: the same error", self.name);
        if name.contains(only)
            && let Ok(model) = Bolt::open(MODEL)
        {
            let interval = self.interval * MODEL_ORIGIN_DIVISOR;
            let with = self.error(columns, interval, Some(&model))?;
            let without = self.error(columns, interval, None)?;
            figures.push(Figure::of_runs(name, "", &[with], "without the model", &[without]));
        }
        Ok(figures)
    }

    /// Returns the mean absolute scaled error (MASE) of the columns, over that of seasonal naive.
    fn error(
        &self,
        columns: &[Vec<f64>],
        interval: usize,
        model: Option<&dyn Pretrained>,
    ) -> Result<f64, BenchError> {
        let day = self.rows_per_day;
        let step_ns = DAY_NS / day as i64;
        let options = ForecastOptions { steps: self.steps, ..ForecastOptions::default() };
        let empty = GridForecaster::new(options, Grid::fit(&[0, step_ns]), Zone::default());

        let mut ours = 0.0;
        let mut naive = 0.0;
        for (index, column) in columns.iter().enumerate() {
            let scale = mean_change(column, day);
            if scale == 0.0 {
                continue;
            }

            let mut forecaster = empty.clone();
            let mut next_row = 0;
            // Each column has other origins, so that together they cover all times of day.
            let first_origin = self.first_origin + index * interval / columns.len();
            for origin in (first_origin..column.len().saturating_sub(self.steps)).step_by(interval)
            {
                if self.is_cold {
                    forecaster = empty.clone();
                    next_row = origin - self.first_origin;
                }
                for (row, value) in (next_row..).zip(&column[next_row..origin]) {
                    forecaster.push(row as i64 * step_ns, *value);
                }
                next_row = origin;

                if let Some(model) = model {
                    GridForecaster::run_model(
                        model,
                        &mut [&mut forecaster],
                        GridForecaster::MODEL_BACKTESTS,
                    )
                    .map_err(fail)?;
                }
                let next = forecaster.forecast().ok_or_else(|| fail("a column has no numbers"))?;
                for (ahead, value) in next.prediction.values.iter().enumerate() {
                    let actual = column[origin + ahead];
                    ours += (value - actual).abs() / scale;
                    naive += (column[origin - day + ahead % day] - actual).abs() / scale;
                }
            }
        }
        if naive == 0.0 {
            return Err(fail(format!("{}: too few rows for a forecast", self.name)));
        }
        Ok(ours / naive)
    }
}

/// Returns how much a value differs from the one `lag` rows earlier, on average.
fn mean_change(column: &[f64], lag: usize) -> f64 {
    let changes = column.iter().zip(column.iter().skip(lag)).map(|(old, new)| (new - old).abs());
    changes.sum::<f64>() / column.len() as f64
}

/// The columns of a CSV file, without the first, which is the time, and without the label
/// `anomaly`.
pub fn columns(file: &Path) -> Result<Vec<Vec<f64>>, BenchError> {
    let text = read(file)?;
    let mut lines = text.lines();
    let names = lines.next().unwrap_or_default().split(',').skip(1);
    let mut columns = vec![Vec::new(); names.take_while(|name| *name != "anomaly").count()];
    for (line, number) in lines.zip(2..) {
        let mut cells = line.split(',').skip(1).map(|cell| cell.parse::<f64>().ok());
        for column in &mut columns {
            let value = cells.next().flatten().filter(|value| value.is_finite());
            let missing = || fail(format!("{}: line {number} lacks a number", file.display()));
            column.push(value.ok_or_else(missing)?);
        }
    }
    Ok(columns)
}
