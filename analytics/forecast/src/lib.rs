//! Time-series forecasts with prediction intervals.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! [`Forecaster`] backtests several methods on equally spaced values, and combines them by their
//! recent errors. [`GridForecaster`] puts rows on a time [`Grid`] first, adds the daily and weekly
//! seasons of a [`Zone`], and lets a [`Pretrained`] model compete.

mod backtest;
mod calendar;
mod decomposition;
mod deprecated;
mod forecaster;
mod grid;
mod history;
mod limits;
mod linalg;
mod methods;
mod pretrained;
mod profile;
mod ridge;
mod season;
mod series;
mod smoothing;
mod timed;
mod transfer;

pub use calendar::Zone;
#[allow(deprecated)]
pub use deprecated::*;
pub use forecaster::{Earned, Forecast, ForecastOptions, Forecaster};
pub use grid::Grid;
pub use history::forward_fill;
pub use methods::{Method, Predictor};
pub use pretrained::{Prediction, Pretrained};
pub use ridge::Ridge;
pub use timed::{GridForecast, GridForecaster};
