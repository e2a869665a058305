//! Anomaly detection and forecasts, on live topics or on a recording, by the same code.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! This crate trains models from recordings ([`train()`]), runs them on the bus ([`run`]) or on a
//! recording ([`scan`]) and publishes `Anomaly` samples. Topics without a model are compared with
//! their own history ([`OnlineDetector`]), and anomalies are grouped into [`incident`]s. [`score`]
//! matches anomalies with injected faults. Start reading at [`Engine`].
//!
//! A *collection point* is a machine, robot or gateway. A topic has one *series* for each
//! collection point and *group*: the values of its other key fields, or the tags of a line. An
//! *event* is an anomaly over its whole time, and gives one [`Detection`] when it opens and one
//! when it closes.
//!
//! ```
//! use tidewire_detect::{DetectError, DetectOptions, DetectStats, Engine};
//!
//! let types = tidewire_types::registry();
//! let none = DetectOptions::default();
//! let engine = Engine::new(&none, &|_, name| types.get(name), DetectStats::default().into());
//! assert!(matches!(engine, Err(DetectError::NoModel)));
//! ```

mod arrivals;
mod companion_values;
mod deprecated;
mod discovery;
mod engine;
mod error;
pub mod event;
mod fields;
mod forecast;
mod forecast_series;
mod history;
pub mod incident;
mod lane;
mod live;
mod machines;
mod online;
pub mod options;
mod past;
mod point;
mod recording;
pub mod score;
mod series_id;
mod state;
pub mod stats;
mod train;
mod train_companions;
mod train_relations;
mod training_input;
mod versions;

#[allow(deprecated)]
pub use deprecated::*;
pub use engine::Engine;
pub use error::DetectError;
pub use event::{Detection, Events, Phase};
pub use fields::is_measurement;
pub use forecast::recorded::{
    GridSeries, forecast_recorded, forecast_recorded_between, forecast_recorded_with,
    recorded_series,
};
pub use forecast::{ForecastNodeOptions, ForecastSetup, forecast, forecast_sample, forecast_with};
pub use history::{scan, scan_explained, scan_incidents};
pub use lane::Lane;
pub use live::{LiveOptions, run, run_explained, run_with};
pub use online::{Near, OnlineDetector, RowFinding, RowScan, scan_rows, short_number};
pub use options::{DetectOptions, EventOptions, ModelRef, TrainOptions};
pub use state::{StateDir, StateError};
pub use stats::{DetectStats, LiveSnapshot, StatsSnapshot};
pub use train::{Trained, learn, train};
pub use train_relations::{TrainError, TrainedRelations, learn_relations, learn_relations_with};
