//! Forecasts of values with times: on a grid, with the days and weeks of a time zone.
//!
//! [`GridForecaster`] turns rows into the equally spaced values that a [`Forecaster`] takes, and
//! mixes a pretrained model into the result. A *backtest* is a forecast from an earlier position,
//! its *origin*. The errors of the backtests decide how much each method and the model count.

use std::sync::Arc;

use crate::calendar::{Calendar, Zone};
use crate::forecaster::{Earned, ForecastOptions, Forecaster};
use crate::grid::{Grid, GridCursor};
use crate::methods::Predictor;
use crate::pretrained::{Prediction, Pretrained};
use crate::transfer::{self, ModelForecast};

/// The most series in one call of a pretrained model.
const MODEL_BATCH: usize = 16;

/// A forecast on a time grid.
#[derive(Clone, Debug, PartialEq)]
pub struct GridForecast {
    /// The grid time of the last row, in ns. The first value is one step later.
    pub made_ns: i64,
    /// The interval between values.
    pub step_ns: i64,
    /// The next values. The ends of their interval are empty while there is too little history.
    pub prediction: Prediction,
    /// The name of the method or model with the largest weight.
    pub method: String,
    /// The recent mean error, relative to the naive forecast's. `None` before the first backtest.
    pub beside_last: Option<f64>,
}

/// Forecasts one series on a time grid.
///
/// Pushing a row only stores it. The backtests run when a forecast is needed, and only the recent
/// ones, so a long history costs little more than a short one.
///
/// ```
/// use tidewire_forecast::{ForecastOptions, Grid, GridForecaster, Zone};
///
/// const HOUR: i64 = 3_600_000_000_000;
/// let hours: Vec<i64> = (0..10 * 24).filter(|hour| !(200..213).contains(hour)).collect();
/// let grid = Grid::fit(&hours.iter().map(|hour| hour * HOUR).collect::<Vec<_>>());
/// let mut forecaster = GridForecaster::new(ForecastOptions::default(), grid, Zone::default());
/// for hour in hours {
///     forecaster.push(hour * HOUR, if hour % 24 == 12 { 100.0 } else { 20.0 });
/// }
/// let next = forecaster.forecast().unwrap();
/// assert!(next.prediction.values[12] > 90.0);
/// ```
#[derive(Clone, Debug)]
pub struct GridForecaster {
    inner: Forecaster,
    cursor: GridCursor,
    zone: Zone,
    /// The name of a pretrained model, and its last forecast.
    model: Option<(Arc<str>, ModelForecast)>,
}

impl GridForecaster {
    /// The backtests of a pretrained model that suffice for a single forecast.
    pub const MODEL_BACKTESTS: usize = 8;

    /// Creates a forecaster without history.
    pub fn new(options: ForecastOptions, grid: Grid, zone: Zone) -> Self {
        Self { inner: Forecaster::new(options), cursor: GridCursor::new(grid), zone, model: None }
    }

    /// Takes the next row in time order; NaN is a missing value. Rows at the same grid time are
    /// averaged.
    pub fn push(&mut self, time: i64, value: f64) {
        let is_first = self.cursor.time.is_none();
        let (steps, value) = self.cursor.advance(time, value);
        if is_first && let Some(start) = self.cursor.time {
            self.inner.series.calendar = Calendar::new(&self.cursor.grid, start, self.zone.clone());
        }
        self.inner.record(steps, value);
    }

    /// Adds an external predictor as a candidate. It must not have been trained on later values.
    pub fn try_too(&mut self, predictor: Arc<dyn Predictor>) {
        self.inner.try_too(predictor);
    }

    /// Runs the backtests that are due. Only the recent ones stay due, so call this after every row
    /// if none may be left out.
    pub fn update(&mut self) {
        self.inner.update();
    }

    /// Simulates trading on the backtests that were run: see [`Forecaster::earned`].
    pub fn earned(&mut self, cost: f64) -> Earned {
        self.update();
        self.inner.earned(cost)
    }

    /// The least value of a forecast: see [`Forecaster::floor`].
    pub fn floor(&self) -> f64 {
        self.inner.floor()
    }

    /// The greatest value of a forecast: see [`Forecaster::ceiling`].
    pub fn ceiling(&self) -> f64 {
        self.inner.ceiling()
    }

    /// The last step of the forecast, and the half-width of its interval if known. `None` if the
    /// series has had no value.
    pub fn farthest(&mut self) -> Option<(f64, Option<f64>)> {
        self.update();
        (!self.inner.is_empty()).then(|| self.inner.farthest())
    }

    /// Forecasts the values after the last row. `None` if the series has had no value.
    pub fn forecast(&mut self) -> Option<GridForecast> {
        self.update();
        if self.inner.is_empty() {
            return None;
        }
        let made_ns = self.cursor.time?;

        let Forecaster { backtests, weights, .. } = &self.inner;
        let (mut prediction, candidate) = self.inner.predict();
        let mut method = candidate.name();
        let mut model_share = 0.0;
        if let Some((name, latest)) = &self.model
            && let Some(model) = latest.current(&self.inner)
        {
            model_share = backtests.pretrained_share(weights);
            prediction = transfer::mix(&prediction, &model, model_share);
            if model_share >= 0.5 {
                method = name.to_string();
            }
        }

        let Prediction { values, low, high } = &mut prediction;
        for value in values.iter_mut().chain(low).chain(high) {
            *value = value.max(self.floor()).min(self.ceiling());
        }

        let beside_last = backtests.relative_error(weights, model_share as f32);
        Some(GridForecast {
            made_ns,
            step_ns: self.cursor.grid.step(),
            prediction,
            method,
            beside_last,
        })
    }

    /// Lets a pretrained model compete in the next forecast of each series. It runs in batches: on
    /// the latest values, and on the origins of at most `backtests` backtests.
    ///
    /// # Errors
    /// The model fails.
    pub fn run_model(
        model: &dyn Pretrained,
        forecasters: &mut [&mut Self],
        backtests: usize,
    ) -> Result<(), String> {
        let mut requests = Vec::new();
        for (series, forecaster) in forecasters.iter_mut().enumerate() {
            forecaster.update();
            let origins = transfer::origins(&forecaster.inner, backtests);
            requests.extend(origins.into_iter().map(|origin| (series, origin)));
        }

        let name: Arc<str> = model.name().into();
        for batch in requests.chunks(MODEL_BATCH) {
            let contexts: Vec<Vec<f64>> = batch
                .iter()
                .map(|&(series, origin)| transfer::context(&forecasters[series].inner, origin))
                .collect();
            let contexts: Vec<&[f64]> = contexts.iter().map(Vec::as_slice).collect();
            let predictions = model.predict(&contexts, transfer::MODEL_STEPS)?;

            for (&(series, origin), prediction) in batch.iter().zip(predictions) {
                let forecaster = &mut forecasters[series];
                if let Some(latest) = transfer::accept(&mut forecaster.inner, origin, &prediction) {
                    forecaster.model = Some((name.clone(), latest));
                }
            }
        }
        Ok(())
    }
}
