//! The DDS policies as types, profiles from DDS-XML, and whether a writer and a reader match.
//!
//! This crate models the policies of DDS 1.4 and DDS-XTypes 1.3; the bus enforces them. Start at
//! [`Qos`]. [`load`] and [`Library`] read profiles, [`check`] does the matching, and
//! `profiles/*.xml` are the shipped profiles.
//!
//! ```
//! use tidewire_qos::{Qos, check, load};
//! let offered = load("Telemetry")?.writer_qos("pump1/vibration");
//! assert!(check(&offered, &Qos::reliable()).is_empty());
//! for mismatch in check(&offered, &Qos::event()) {
//!     println!("{mismatch}"); // DURABILITY: offered VOLATILE, requested TRANSIENT_LOCAL; write …
//! }
//! # Ok::<(), tidewire_qos::QosError>(())
//! ```

mod cycles;
pub mod duration;
pub mod error;
/// The patterns of partitions and topic filters.
pub mod fnmatch {
    pub use tidewire_text::pattern::{fnmatch, has_wildcard};
}
mod inherit;
pub mod library;
mod load;
pub mod matching;
pub mod names;
mod octets;
pub mod policy;
pub mod profile;
pub mod ros;
pub mod security;
mod set;
pub mod shipped;
mod suggest;
pub mod support;
pub mod validate;
mod xml;

pub use duration::Duration;
pub use error::{Problem, QosError};
pub use library::Library;
pub use load::load;
pub use matching::{Mismatch, check, partitions_match};
pub use policy::{
    AccessScope, DataRepresentation, DestinationOrder, Durability, DurabilityService,
    EntityFactory, History, Liveliness, LivelinessKind, Ownership, Policy, Presentation,
    ReaderDataLifecycle, Reliability, ResourceLimits, TypeConsistency, TypeConsistencyKind,
    WriterDataLifecycle,
};
pub use profile::Profile;
pub use security::Security;
pub use set::Qos;
pub use validate::Inconsistency;
