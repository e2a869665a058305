//! Snapshots: the samples around a trigger, and the list of them that a recording keeps.
//!
//! A recorder in snapshot mode works like a dashcam. It holds the latest samples in memory, and
//! writes them to the store only on request, or when a trigger topic such as an alarm fires.
//!
//! - `buffer` holds the latest samples;
//! - a `ring` instead writes them all, within a `write_budget`, and its snapshots are a `range`;
//! - `trigger` decides which sample starts a snapshot;
//! - `entry` and `listed` describe one snapshot, and `list` is the file of those descriptions;
//! - `lister` keeps that file in step with the store.
//!
//! ```
//! let dir = tempfile::tempdir()?;
//! assert!(tidewire_capture::snapshots::finished(dir.path())?.is_empty());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

pub(crate) mod buffer;
pub(crate) mod entry;
pub(crate) mod list;
mod listed;
pub(crate) mod lister;
pub(crate) mod range;
pub(crate) mod ring;
mod trigger;
mod write_budget;

pub use entry::{Snapshot, SnapshotState, TimeSpan, TopicExtent, Trigger, Upload, around};
pub use list::finished;
#[doc(hidden)]
pub use list::finished_as_listed;
#[doc(hidden)]
pub use listed::{LeftOut, ListedSnapshot, Outline};
