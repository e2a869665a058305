//! The mechanism under all of Tidewire's logs: the journal, the Raft log, the bridge's log and the
//! client's buffer.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! A log is a folder of numbered [`Segments`], each a sequence of checksummed frames. Its owner
//! supplies the [`Framing`] and the policy: when to roll, and what to do about damage. All logs
//! share one rule for when to [`sync`], and one reserve of space on their [`disk`].
//!
//! ```
//! use tidewire_log::{Layout, Segments};
//!
//! const LAYOUT: Layout = Layout { lengths: 1..=1024, uncounted: 0 };
//! let dir = tempfile::tempdir()?;
//! let segments = Segments::new(dir.path(), "log");
//! let mut frame = Vec::new();
//! LAYOUT.put(&mut frame, |body| body.extend(b"record"));
//! tidewire_log::append(&segments.create(1, b"")?, 0, &frame)?;
//! assert_eq!(LAYOUT.body(&std::fs::read(segments.path(1))?), Some(&b"record"[..]));
//! # Ok::<(), std::io::Error>(())
//! ```

pub mod disk;
pub mod files;
mod frame;
mod lock;
pub mod note;
pub mod output;
mod segment;
pub mod sync;
mod zero_fill;

pub use frame::{Frame, Framing, Layout, PREFIX_BYTES, Scanner, TornWrite};
pub use lock::{FolderLock, LockError};
pub use segment::{CommitWriter, Segments, append, append_with, truncate};
pub use zero_fill::{ZERO_FILL_BYTES, has_unwritten_sector, is_torn_gap, write_over_zeros};
