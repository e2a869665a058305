//! The RustDDS backend of the bus: endpoints that carry serialised payloads unchanged.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! This crate handles RTPS discovery, QoS announcement and flow control. Payloads are opaque: the
//! caller computes keys. Start at [`DdsParticipant`], then [`Sink`], which receives a reader's
//! samples.
//!
//! | modules | what they do |
//! |---|---|
//! | `participant`, `reader`, `writer` | the public handles, which share a `state` |
//! | `poll`, `inbox`, `notifier`, `timer` | the receive thread, and which thread takes a sample |
//! | `payload`, `key`, `qos`, `discovery`, `time` | convert to and from RustDDS's types |
//! | `guard`, `fragments`, `cache` | bound the memory that RustDDS takes |
//! | `overrides`, `pacing`, `health` | keep RustDDS running, and notice when it does not |
//!
//! ```
//! use tidewire_dds::{DdsOptions, DdsParticipant};
//!
//! let participant = DdsParticipant::start(DdsOptions::new(231, "doc/example"))?;
//! assert_eq!(participant.discovered().writers.len(), 0);
//! # Ok::<(), tidewire_dds::DdsError>(())
//! ```

mod cache;
mod departures;
mod deprecated;
mod discovery;
mod failure;
mod farewell;
mod fragments;
mod guard;
mod health;
mod inbox;
mod key;
mod notifier;
#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod overrides;
mod pacing;
mod participant;
mod payload;
mod poll;
mod procfs;
mod qos;
mod reader;
mod state;
mod submessage;
mod time;
mod timer;
mod writer;

#[allow(deprecated)]
pub use deprecated::*;
pub use participant::DdsParticipant;
pub use reader::DdsReader;
pub use tidewire_transport::dds::{
    DdsError, DdsEvent, DdsOptions, DdsSample, DdsStatus, DdsWriteError, Discovered,
    RemoteEndpoint, RemoteParticipant, Sink, Waiters,
};
pub use writer::DdsWriter;
