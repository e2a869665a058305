//! Anomaly detection and forecasts, on live topics or on a recording, by the same code.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! This crate trains models from recordings ([`train()`]), runs them on the bus ([`run`]) or on a
//! recording ([`scan`]) and publishes `Anomaly` samples. Topics without a model are compared with
//! their own history ([`OnlineDetector`]); [`score`] matches anomalies with injected faults. Start reading
//! at [`Engine`].
//!
//! ```
//! use tidewire_detect::{DetectError, DetectOptions, DetectStats, Engine};
//!
//! let types = tidewire_types::registry();
//! let none = DetectOptions::default();
//! let engine = Engine::new(&none, &|_, name| types.get(name), DetectStats::default().into());
//! assert!(matches!(engine, Err(DetectError::NoModel)));
//! ```

mod deprecated;
mod discovery;
mod engine;
mod error;
pub mod event;
mod forecast;
mod history;
mod live;
mod online;
pub mod options;
mod past;
mod recording;
pub mod score;
pub mod stats;
mod train;

#[allow(deprecated)]
pub use deprecated::*;
pub use engine::{Engine, Lane};
pub use error::DetectError;
pub use event::{Detection, Events, Phase};
pub use forecast::{ForecastNodeOptions, forecast, forecast_recorded};
pub use history::{scan, scan_explained};
pub use live::{run, run_explained};
pub use online::{Near, OnlineDetector};
pub use options::{DetectOptions, EventOptions, ModelRef, TrainOptions};
pub use stats::{DetectStats, StatsSnapshot};
pub use train::{Trained, learn, train};
