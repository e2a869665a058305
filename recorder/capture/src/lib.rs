//! Records the bus into a store: any topic from any DDS vendor, with or without a known type.
//!
//! Start at [`Recorder`]. One thread drains the readers of all topics and appends to the store,
//! which can apply backpressure. Samples of line protocol become rows of tables; all others are
//! stored byte for byte.
//!
//! | modules | what they do |
//! |---|---|
//! | `recorder`, `topic` | the thread, and its work for one topic |
//! | `selection`, `pause`, `rate`, `history` | decide which topics and samples are left out |
//! | `types`, `instances`, `ros` | find a sample's type, instance and collection point |
//! | `source_clocks` | warns of writers with wrong clocks |
//! | `rows`, `receipts` | convert line protocol, and tell its writers what is on disk |
//! | `cluster_feed` | replicates samples in a cluster |
//! | `durable` | serves TRANSIENT and PERSISTENT topics to late joiners |
//! | `snapshots`, `upload` | record only around a trigger, and carry that to another site |
//!
//! ```
//! use std::time::Duration;
//! use tidewire_bus::{Participant, testing};
//! use tidewire_capture::{CaptureOptions, Recorder};
//! use tidewire_qos::Qos;
//! use tidewire_store::Store;
//! use tidewire_types::sensor::Temperature;
//!
//! let bus = Participant::builder().domain(testing::free_domain()).name("plant/pump1").build()?;
//! let dir = tempfile::tempdir()?;
//! let store = Store::open(dir.path(), Default::default())?;
//! let recorder =
//!     Recorder::start(&bus, store, CaptureOptions::default(), tidewire_types::registry())?;
//!
//! let writer = bus.writer::<Temperature>("plant/temperature", &Qos::event())?;
//! for i in 0..10 {
//!     writer.write(&Temperature { point: "pump1".into(), celsius: 40.0 + f64::from(i) })?;
//! }
//! while recorder.stats().recorded() < 10 {
//!     std::thread::sleep(Duration::from_millis(10));
//! }
//! let stats = recorder.stop(Duration::from_secs(5))?;
//! assert_eq!(stats.topic("plant/temperature").map(|t| t.acknowledged), Some(10));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod cluster_feed;
mod companions;
mod durable;
mod error;
mod history;
mod instances;
pub mod latency;
mod options;
mod pause;
mod rate;
mod receipts;
mod recorder;
mod ros;
mod rows;
mod selection;
#[doc(hidden)]
pub mod snapshots;
mod source_clocks;
mod stats;
mod topic;
mod types;
#[doc(hidden)]
pub mod upload;

pub use companions::COMPANIONS;
pub use error::CaptureError;
pub use options::{CaptureOptions, DurableOptions, SnapshotOptions, StartOptions, TopicFilter};
pub use pause::PauseSwitch;
pub use rate::RateLimit;
pub use recorder::{Recorder, StatsHandle};
#[doc(hidden)]
pub use rows::{append_rows, store_rows};
pub use stats::{CaptureStats, DurableStats, SnapshotStats, TopicStats};
