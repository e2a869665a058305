//! Commands for anomaly detection, forecasts, alerts and visualisation.

pub mod alert;
pub mod chart;
pub mod detect;
mod fine_tune;
pub mod forecast;
pub mod incident;
pub mod input;
pub mod machines;
pub mod model;
pub mod series;
pub mod train;
mod training_report;
pub mod view;
