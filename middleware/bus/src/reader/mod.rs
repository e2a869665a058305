//! Reading samples.
//!
//! [`Reader`], [`RawReader`] and their cached forms are thin handles of a [`ReaderCore`]. A sample
//! reaches the application in one of two ways:
//!
//! - A sample from this host stays in shared memory until a take finds it there (`take_shm`).
//! - A DDS sample is put into the reader's queue on arrival (`incoming`), and taken from there
//!   (`take_queued`).
//!
//! `take` alternates between the two. Both apply the content filter (`content`) and the policies
//! (`policy_filters`). A cached reader moves what it takes into its `cache`.
//!
//! ```
//! use std::time::Duration;
//! use tidewire_bus::{Participant, RawTopic};
//! use tidewire_qos::Qos;
//!
//! let bus = Participant::builder().domain(tidewire_bus::testing::free_domain()).build()?;
//! let topic = RawTopic::new("log", "Line", false);
//! let (writer, reader) =
//!     (bus.raw_writer(&topic, &Qos::reliable())?, bus.raw_reader(&topic, &Qos::reliable())?);
//! writer.wait_for_readers(1, Duration::from_secs(10))?;
//! for byte in 0..3u8 {
//!     writer.write(&[0, 1, 0, 0, byte, 0, 0, 0], tidewire_bus::now_ns(), None)?;
//! }
//! // The loop of every consumer: take until empty, wait, again.
//! let mut got = Vec::new();
//! while got.len() < 3 {
//!     reader.take_into(&mut got, 100);
//!     bus.wait(Duration::from_millis(100));
//! }
//! assert_eq!((got[2].payload[4], reader.received(), reader.lost()), (2, 3, 0));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod cache;
mod cached;
mod change;
mod content;
mod core;
mod dedup;
mod ended;
mod history;
mod incoming;
mod listen;
mod loaned;
mod methods;
mod monitor;
mod ownership;
mod policy_filters;
mod queue;
mod queued;
mod raw;
mod refused;
mod relief;
mod shared_filters;
mod source_order;
mod status;
mod stream;
mod take;
mod take_queued;
mod take_shm;
mod time_filter;
mod typed;

pub(crate) use cache::{CacheQuery, InstanceScope};
pub use cache::{
    CachedSample, InstanceStateKind, SampleStateKind, SampleStates, States, ViewStateKind,
};
pub use cached::{CachedReader, RawCachedReader};
pub(crate) use change::ChangeHeader;
pub(crate) use core::{ReaderCore, ReaderKind};
pub use loaned::LoanedSample;
pub(crate) use queued::{FilterState, QueuedSample};
pub use raw::RawReader;
pub use relief::Spared;
pub use stream::ReaderStatus;
pub use typed::{Change, Reader, TypedSample};
