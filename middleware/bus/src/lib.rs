//! Publish and subscribe with typed or raw writers and readers: DDS between hosts, shared memory
//! within a host.
//!
//! A reader receives each sample once, whichever transport carried it. A writer whose readers are
//! all on this host sends no DDS data. Start at [`Participant`], then [`Writer`] and [`Reader`].
//!
//! ```
//! use std::time::Duration;
//!
//! use tidewire_bus::{Participant, qos::Qos};
//! use tidewire_types::sensor::Temperature;
//!
//! let domain = 7;
//! # let domain = tidewire_bus::testing::free_domain();
//! let bus = Participant::builder().domain(domain).name("bakery").build()?;
//! let reader = bus.reader::<Temperature>("temperature", &Qos::reliable())?;
//! let writer = bus.writer::<Temperature>("temperature", &Qos::reliable())?;
//!
//! writer.wait_for_readers(1, Duration::from_secs(10))?;
//! writer.write(&Temperature { point: "oven".into(), celsius: 180.5 })?;
//!
//! let sample = reader.recv_timeout(Duration::from_secs(10))?.expect("just written");
//! assert_eq!(sample.data.celsius, 180.5);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! `Temperature` is a built-in type. For a type of your own, describe it in IDL and let
//! [`tidewire_idl::codegen`] generate the struct in a build script, as `examples/own-type` does.
//! [`RawWriter`] and [`RawReader`] carry encoded samples whose type the program does not know.
//!
//! # RustDDS and two functions of glibc
//!
//! RustDDS has no hooks into its event loop. So on Linux with glibc, this crate brings its own
//! definitions of two functions, which the linker prefers to glibc's. On RustDDS's threads:
//!
//! - `epoll_wait` reports an interruption (EINTR) as "no events". RustDDS would otherwise stop
//!   receiving for good when the process is suspended and resumed.
//! - `recvmsg` passes the fragments of large samples to Tidewire's reassembly, which bounds their
//!   memory.
//!
//! Every call in the same executable or library reaches them, whichever backend is in use. On other
//! threads they are the plain system calls: unlike glibc's, they are no cancellation points, and
//! `LD_PRELOAD` does not intercept them. Other shared libraries keep calling glibc.
//!
//! # Leaving out RustDDS
//!
//! A program that enables the feature `cyclone` can build without RustDDS and both replacements:
//!
//! ```toml
//! # .cargo/config.toml
//! [build]
//! rustflags = ["--cfg", "tidewire_no_rustdds"]
//! rustdocflags = ["--cfg", "tidewire_no_rustdds"]
//! ```
//!
//! [`Backend::Cyclone`] is then the default, and asking for RustDDS gives [`BusError::NotBuiltIn`].
//! The variable `RUSTFLAGS` overrides that file, so repeat the flag wherever you set it.

mod backend;
mod deadline;
mod deprecated;
mod durable;
#[doc(hidden)]
pub mod environment;
mod error;
mod followers;
mod keys;
mod liveliness;
#[doc(hidden)]
pub mod origin;
mod participant;
#[doc(hidden)]
pub mod qos_class;
mod reader;
#[doc(hidden)]
pub mod receipts;
#[doc(hidden)]
pub mod scope;
pub mod select;
mod status;
mod stream;
mod support;
pub mod testing;
#[doc(hidden)]
pub mod type_offers;
mod waitset;
pub mod why;
mod writer;

/// The topic on which `tidewire up` reports resource changes of its nodes. It is neither recorded
/// nor bridged.
pub const STEPS_TOPIC: &str = "_tidewire/resources";

pub use backend::{BACKEND_VARIABLE, Backend};
pub use deadline::DeadlineMissed;
#[allow(deprecated)]
pub use deprecated::*;
pub use durable::{AnswerError, DurabilityService, HistoryRequest};
pub use error::{BusError, ReadError, WriteError};
pub use followers::TopicFollower;
pub use liveliness::{LivelinessChanged, LivelinessLost};
pub use participant::{
    Builder, EndpointInfo, Event, Participant, ParticipantInfo, RawTopic, TopicInfo, Transports,
};
#[doc(hidden)]
pub use participant::{DiscoveryTimer, Waker};
#[doc(hidden)]
pub use reader::Spared;
pub use reader::{
    CachedReader, CachedSample, Change, InstanceStateKind, LoanedSample, RawCachedReader,
    RawReader, Reader, ReaderStatus, SampleStateKind, SampleStates, States, TypedSample,
    ViewStateKind,
};
pub use status::{
    IncompatibleQos, Matched, RejectedReason, SampleLost, SampleRejected, StatusMask,
};
pub use waitset::{Condition, GuardCondition, ReadCondition, StatusCondition, WaitSet};
pub use writer::{Loan, RawWriter, WriteBatch, Writer, WriterStatus, trim_writers};

pub use tidewire_filter::{Filter, FilterError};
pub use tidewire_idl::{Guid, InstanceState, KeyHash, Sample, SampleInfo};
/// Policies and profiles, so that a program needs no other crate for them.
pub use tidewire_qos as qos;
pub use tidewire_shm::{Segment, other_users};
pub use tidewire_transport::dds::representation_of;
pub use tidewire_transport::{Waiting, latency, now_ns};
