//! Online novelty detection in time series, without training.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! [`Watch`] is the detector. It scores each field alone (`channel`) and all fields together
//! (`joint`), and turns the scores into findings with a start and an end.
//!
//! A *view* is one way of scoring how new the data is:
//!
//! | module | what the view compares with the past |
//! |---|---|
//! | `field` | the last few values of one field |
//! | `period` | the last period of a field that repeats |
//! | `spectrum` | the power of a fast signal at each frequency |
//! | `shift` | the level of one field, where the next view cannot judge it |
//! | `level` | the moving means of all fields |
//! | `covariance` | the linear relations between the fields |
//! | [`arm`] | the efforts of joints, given their motion |
//!
//! The views take at most ten rows a second (`tick`), and their modules call those rows. Of a
//! faster series, the first three views see all rows too.
//!
//! A detector saves its [`Watch`] with postcard, which stores no names. The order and the types of
//! the fields in all its parts are thus a file format: see [`STATE_VERSION`].

pub mod arm;
mod baseline;
mod cadence;
mod channel;
mod correlation;
mod counter;
mod covariance;
mod creep;
mod direction;
mod distance_profile;
mod event_scorer;
mod excursion;
mod experience;
mod field;
mod field_level;
mod finding;
mod flag;
mod fourier;
mod habit;
mod joint;
mod jumps;
mod level;
mod mahalanobis;
mod motion;
mod nearest;
mod period;
mod quantile;
mod quota;
mod shift;
mod silence;
mod spectrum;
mod state;
mod stuck;
mod switch;
mod tick;
mod watch;
mod watched_field;

pub use cadence::{Cadence, Interval};
pub use counter::Counter;
#[doc(hidden)]
pub use direction::nearest_equal;
pub use experience::Tolerance;
pub use field::{Field, FieldOptions, Judgement};
pub use finding::{Finding, Kind, Likeness};
pub use mahalanobis::invert;
pub use quota::Quota;
pub use silence::Silence;
pub use spectrum::{KnownBands, Tone};
pub use state::State;
pub use stuck::Stuck;
pub use tick::{TICK_NS, Ticker};
pub use watch::Watch;

/// The version of a serialised [`Watch`]. One of another version must not be restored.
pub const STATE_VERSION: u32 = 5;

/// The false alarms a day that are allowed by default.
pub const DEFAULT_SENSITIVITY: f64 = 0.3;
