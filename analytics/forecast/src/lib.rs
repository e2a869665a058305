//! Time-series forecasts with prediction intervals.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! [`Forecaster`] backtests several methods, and uses the one with the lowest recent error.

mod deprecated;
mod forecaster;
mod ridge;
mod season;

#[allow(deprecated)]
pub use deprecated::*;
pub use forecaster::{Earned, Forecast, ForecastOptions, Forecaster, Method, Predictor};
pub use ridge::Ridge;
