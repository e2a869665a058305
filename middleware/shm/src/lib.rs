//! The shared-memory transport: zero-copy samples between the processes of one host.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! This crate carries samples over iceoryx2. It discovers local participants through one locked
//! file each, wakes them with a futex, and cleans up after killed ones. Start at [`ShmDomain`],
//! then [`ShmWriter`] and [`ShmReader`].
//!
//! | To learn about | read |
//! |---|---|
//! | joining and discovery | `domain`, `control`, `presence`, `matching` |
//! | sending | `writer`, `routes`, `publisher`, `backpressure`, `linger` |
//! | receiving | `reader`, `sample`, `reorder`, `history_gaps` |
//! | waiting for samples | `wake`, `doorbell`, `spin` |
//! | killed processes | `janitor`, `alarm`, `deaths`, `empty_segments` |
//! | memory and its layout | `service`, `wire`, `backing`, `map` |
//!
//! ```
//! use tidewire_idl::Guid;
//! use tidewire_shm::{ShmDomain, ShmOptions};
//! use tidewire_transport::{EndpointSpec, SampleMeta};
//!
//! # let root = tempfile::tempdir().unwrap();
//! # let options = ShmOptions { root: Some(root.path().join("shm")), ..ShmOptions::default() };
//! let domain = ShmDomain::join(7, [1; 12], "plant/pump1", &options)?;
//! let spec = EndpointSpec::new("plant/log", "tidewire::event::Log", true);
//! let mut reader = domain.reader(&spec, Guid([2; 16]))?;
//! let mut writer = domain.writer(&spec, Guid([1; 16]))?;
//! writer.send(&SampleMeta { sequence: 1, ..SampleMeta::default() }, b"\0\x01\0\0hello")?;
//! assert_eq!(&reader.take()?.expect("just sent")[4..], b"hello");
//! # Ok::<(), tidewire_shm::ShmError>(())
//! ```

mod alarm;
mod aligned;
mod backing;
mod backpressure;
mod control;
mod deaths;
mod deprecated;
mod directory;
mod domain;
mod doorbell;
mod empty_segments;
mod error;
mod hash;
mod history_gaps;
mod janitor;
mod linger;
mod liveliness;
mod loan;
mod map;
mod matching;
mod name;
mod options;
mod presence;
mod publisher;
mod reader;
mod reorder;
mod routes;
mod sample;
mod segments;
mod service;
mod spin;
mod subscribers;
mod wake;
mod wire;
mod writer;

#[allow(deprecated)]
pub use deprecated::*;
pub use domain::{LocalEndpoint, LocalParticipant, ShmDomain};
#[doc(hidden)]
pub use doorbell::Doorbell;
pub use error::ShmError;
pub use liveliness::{WriterStrengths, WriterWatch, now as monotonic_ns};
pub use loan::ShmLoan;
pub use options::{ShmOptions, other_users};
pub use presence::{ANNOUNCED_MAX, announced_len};
pub use reader::ShmReader;
pub use routes::ReaderId;
pub use sample::{ShmSample, SubscriberPort};
pub use segments::Segment;
pub use writer::{Delivered, ShmWriter};
