//! The types that all DDS backends share with the bus: received samples, discovery and errors.
//!
//! `tidewire-dds` (RustDDS) and `tidewire-cyclone` (Cyclone DDS) build the same interface from
//! these types, so the bus works with either.
//!
//! ```
//! use tidewire_transport::dds::{DdsOptions, representation_of};
//! use tidewire_qos::DataRepresentation;
//!
//! let options = DdsOptions::new(42, "plant/pump1");
//! assert!(options.interfaces.is_empty() && options.peers.is_empty());
//! assert_eq!(representation_of(&[0, 1, 0, 0]), Some(DataRepresentation::Xcdr1));
//! ```

mod discovery;
mod error;
mod options;
mod pressure;
mod sample;

pub use discovery::{DdsEvent, DdsStatus, Discovered, RemoteEndpoint, RemoteParticipant};
pub use error::{DdsError, DdsWriteError};
pub use options::{DdsOptions, DiscoveryRange};
pub use pressure::{Pressure, PressureGauge};
pub use sample::{
    DdsSample, HEADER, RequestId, Sink, Waiters, check_payload, encoding_for, representation_of,
};

#[doc(hidden)]
#[deprecated(note = "use `Waiters`")]
pub use Waiters as Attendance;
