//! The Cyclone DDS backend of the bus: endpoints that carry serialised payloads unchanged.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! This crate has the same interface as `tidewire-dds`. `cyclors` builds Cyclone DDS 11, which is
//! C, with cmake. Payloads are opaque: the caller computes keys. The bus uses it with its cargo
//! feature `cyclone`. Start at [`DdsParticipant`]; a received sample passes through `serdata`, then
//! `cache`.
//!
//! | To learn about | read |
//! |---|---|
//! | joining a domain | `participant`, `domain`, `config`, `security` |
//! | discovery and matches | `discovery`, `listener`, `event`, `matches`, `types` |
//! | sending | `writer`, `batch`, `burst`, `packer` |
//! | receiving | `reader`, `serdata`, `cache`, `lookahead` |
//! | slowing down remote writers | `throttle`, `proxy_writer` |
//! | working with Fast DDS | `first_sample`, `request_reader`, `farewell` |
//! | working with earlier releases | `name`, `alias` |
//!
//! ```
//! use tidewire_cyclone::{DdsOptions, DdsParticipant};
//!
//! let participant = DdsParticipant::start(DdsOptions::new(231, "doc/example"))?;
//! assert_eq!(participant.discovered().writers.len(), 0);
//! # Ok::<(), tidewire_cyclone::DdsError>(())
//! ```

mod alias;
mod anchor;
mod batch;
mod burst;
mod cache;
mod callback;
mod config;
mod discovery;
mod domain;
mod endpoint;
mod endpoint_record;
mod error;
mod event;
mod farewell;
mod first_sample;
mod listener;
mod lookahead;
mod matches;
mod name;
mod neighbours;
mod packer;
mod participant;
mod proxy_writer;
mod qos;
mod reader;
mod request_reader;
mod security;
mod serdata;
mod sertype;
mod shared;
mod sys;
mod throttle;
mod types;
mod writer;

pub use burst::{begin_burst, end_burst, flush_burst, has_unsent_burst};
pub use participant::DdsParticipant;
pub use reader::DdsReader;
pub use tidewire_transport::dds::{
    DdsError, DdsEvent, DdsOptions, DdsSample, DdsStatus, DdsWriteError, Discovered,
    RemoteEndpoint, RemoteParticipant, Sink,
};
pub use writer::DdsWriter;
