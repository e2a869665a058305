//! What every transport shares: the description of an endpoint, the header of a sample, counters.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! This crate holds plain data only. `tidewire-dds`, `tidewire-cyclone` and `tidewire-shm`
//! implement transports with it, and `tidewire-bus` combines them. Start at [`SampleMeta`].
//!
//! ```
//! use tidewire_transport::{EndpointSpec, SampleMeta, HISTORY};
//!
//! let spec = EndpointSpec::new("plant/vibration", "tidewire::sensor::Vibration", true);
//! assert!(spec.keyed);
//! let meta = SampleMeta { flags: HISTORY, ..SampleMeta::default() };
//! assert!(meta.is_history());
//! ```

pub mod buffer;
mod clock;
mod counters;
pub mod dds;
mod deprecated;
mod endpoint;
pub mod history;
mod latch;
pub mod latency;
mod meta;
mod prune;
pub mod rtps;
mod timeout;
mod waiting;

pub use clock::now_ns;
pub use counters::{Arrival, Counter, SequenceGaps};
#[allow(deprecated)]
pub use deprecated::*;
pub use endpoint::{EndpointSpec, is_impatient};
pub use latch::{Latch, RawLatch};
pub use meta::{DISPOSES, HISTORY, HISTORY_START, KIND, Prefix, SampleMeta, is_over};
pub use prune::PruneThreshold;
pub use timeout::deadline_after;
pub use waiting::Waiting;
