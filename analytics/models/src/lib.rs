//! Models of normal operation, and how far a window is from it.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! The default model is in [`relations`]. The other kinds are [`detector`]s, which are trained on
//! windows ([`Model::train`]) and score them ([`Scorer`]). Both are saved as a [`model`]. [`bolt`]
//! is a pretrained forecaster.
//!
//! ```
//! use tidewire_models::Normaliser;
//! use tidewire_models::numeric::tail_limit;
//!
//! let quiet: Vec<f64> = (0..100).map(|i| 20.0 + 0.1 * (i as f64).sin()).collect();
//! let normaliser = Normaliser::fit(1, &quiet);
//! let scores: Vec<f64> = quiet.iter().map(|v| normaliser.apply(0, *v).abs()).collect();
//! assert!(normaliser.apply(0, 25.0) > tail_limit(&scores, 1e-6));
//! ```

pub mod bolt;
pub mod chart;
pub mod detector;
mod error;
pub mod model;
pub mod network;
pub mod normalise;
pub mod numeric;
pub mod pca;
pub mod relations;

pub use detector::{Detector, Kind, Memory, Part, Progress, Score, Start, TrainingSet};
pub use error::ModelError;
pub use model::{Header, Model, ModelSpec, Scorer, TrainingRange};
pub use network::FitOptions;
pub use normalise::Normaliser;
pub use pca::Subspace;
