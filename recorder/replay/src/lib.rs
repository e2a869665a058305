//! Replays a recording onto the bus, with the recorded timing, bytes, keys and QoS.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! Start at [`run`]. A replay has these parts:
//!
//! - `plan` decides what is played: a `track` for each topic or table, and a range of time.
//! - `prefetch` reads the samples in time order. Payloads are passed through without decoding; only
//!   the `rows` of tables are encoded as samples again.
//! - `play` writes each sample when `pace` says that it is due, through its track's `publisher`.
//! - `controller` executes the commands of [`Controls`] and of remote programs.
//! - `bridges` keeps replayed samples from reaching other sites.
//!
//! [`Timeline`] offers the recording in time order to other uses.
//!
//! ```
//! use std::sync::atomic::AtomicBool;
//! use tidewire_bus::{Participant, testing};
//! use tidewire_idl::{Sample, SampleInfo};
//! use tidewire_replay::ReplayOptions;
//! use tidewire_store::{Store, TopicMeta};
//!
//! let dir = tempfile::tempdir()?;
//! let store = Store::open(dir.path(), Default::default())?;
//! let topic = store.register_topic(&TopicMeta::raw("chatter", "std_msgs::msg::String"))?;
//! for i in 0..5 {
//!     let info = SampleInfo {
//!         source_time: i * 1_000_000,
//!         reception_time: 0,
//!         writer: Default::default(),
//!         sequence: i as u64 + 1,
//!         key: Default::default(),
//!         state: Default::default(),
//!         point: "talker".into(),
//!     };
//!     let payload = b"\x00\x01\x00\x00\x03\x00\x00\x00hi\x00".as_slice().into();
//!     store.append(topic, &Sample { info, payload })?;
//! }
//! store.close()?;
//!
//! let bus = Participant::builder().domain(testing::free_domain()).name("replay").build()?;
//! let options = ReplayOptions { rate: 10.0, wait: 0.0, ..ReplayOptions::new(dir.path()) };
//! let summary = tidewire_replay::run(&bus, &options, &AtomicBool::new(false), &mut |_| ())?;
//! assert_eq!((summary.samples, summary.topics[0].bytes), (5, 5 * 11));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod bridges;
mod catalog;
mod changes;
mod clock;
mod controller;
mod controls;
mod damage;
mod deprecated;
mod error;
mod latched;
mod lockstep;
mod offers;
mod options;
mod overrides;
mod pace;
mod plan;
mod play;
mod points;
mod prefetch;
mod publisher;
mod recordings;
mod refusals;
mod remote;
mod report;
mod reviews;
mod rows;
mod selection;
mod services;
mod timeline;
mod track;
mod versions;

pub use bridges::Reach;
pub use controls::{Command, Controls};
pub use damage::Damage;
pub use error::ReplayError;
pub use options::{Remap, ReplayOptions, RunOptions};
pub use play::{run, run_with_options, run_with_reach};
pub use report::{Progress, Summary, TopicSummary};
#[doc(hidden)]
pub use reviews::is_review_table;
pub use timeline::{Selection, Source, Timeline};
