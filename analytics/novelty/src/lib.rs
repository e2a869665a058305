//! Online novelty detection in time series, without training.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! [`Field`] scores the values of one field, [`State`] all fields together, and [`Watch`] turns the
//! scores into findings with a start and an end.

mod baseline;
mod field;
mod quota;
mod silence;
mod state;
mod stuck;
mod watch;

pub use field::{Field, FieldOptions, Judgement};
pub use quota::Quota;
pub use silence::Silence;
pub use state::State;
pub use stuck::Stuck;
pub use watch::{Finding, Kind, Likeness, Watch};
