//! Chronos-Bolt, a pretrained forecaster.
//!
//! A T5 encoder reads the history in patches of 16 values, and one decoder step gives the deciles
//! of the next 64. A [`Checkpoint`] is the model's two files, [`Bolt`] runs it, [`fine_tune`]
//! adapts it, and [`Hub::pull`] is the only code that downloads.
//!
//! ```no_run
//! use tidewire_forecast::Pretrained;
//! use tidewire_models::bolt::Bolt;
//!
//! let bolt = Bolt::open("chronos-bolt-tiny")?;
//! let load: Vec<f64> = (0..96).map(|hour| f64::from(hour % 24)).collect();
//! let tomorrow = &bolt.predict(&[&load], 24)?[0];
//! assert!(tomorrow.low[0] <= tomorrow.high[0]);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod cache;
mod checkpoint;
mod config;
mod context;
mod error;
mod fine_tune;
mod hub;
mod layers;
mod network;
mod predict;
mod safetensors;
mod sampling;

pub use cache::{Cache, Name};
pub use checkpoint::{Checkpoint, Description};
pub use error::BoltError;
pub use fine_tune::{FineTuned, MIN_STEPS, Stage, TuneOptions, TuneReport, fine_tune};
pub use hub::{Hub, Pulled};
pub use predict::Bolt;
