//! Online novelty detection in time series, without training.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! [`Watch`] is the detector. It scores each field alone (`channel`) and all fields together
//! (`joint`), and turns the scores into findings with a start and an end.

mod baseline;
mod cadence;
mod channel;
mod counter;
mod covariance;
mod creep;
mod direction;
mod experience;
mod field;
mod finding;
mod flag;
mod fourier;
mod joint;
mod level;
mod motion;
mod period;
mod quantile;
mod quota;
mod silence;
mod spectrum;
mod state;
mod stuck;
mod switch;
mod watch;

pub use cadence::{Cadence, Interval};
pub use counter::Counter;
pub use covariance::invert;
#[doc(hidden)]
pub use direction::nearest_equal;
pub use experience::Tolerance;
pub use field::{Field, FieldOptions, Judgement};
pub use finding::{Finding, Kind, Likeness};
pub use quota::Quota;
pub use silence::Silence;
pub use spectrum::{KnownBands, Tone};
pub use state::State;
pub use stuck::Stuck;
pub use watch::Watch;

/// The version of a serialised [`Watch`]. One of another version must not be restored.
pub const STATE_VERSION: u32 = 4;

/// The false alarms a day that are allowed by default.
pub const DEFAULT_SENSITIVITY: f64 = 0.3;
