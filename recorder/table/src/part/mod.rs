//! Part files: immutable, sorted and compressed blocks with the rows of any tables.
//!
//! A file is self-describing: its directory names its tables, columns and series, and lists every block. See `docs/reference/file-formats.md`.
//!
//! ```
//! use std::sync::Arc;
//! use tidewire_table::part::{Cache, Part, PartWriter};
//! use tidewire_table::{Batch, Registry, TableName, Value};
//!
//! let registry = Arc::new(Registry::default());
//! let mut batch = Batch::new(registry.clone());
//! let rows = batch.rows(&TableName::new("tide"));
//! let (pier, level) = (rows.series([("gauge", "pier")]), rows.column("level", Value::Float(0.0).kind()));
//! for hour in 0..24 {
//!     rows.set(level, Value::Float(hour as f64 / 10.0));
//!     rows.end(pier, hour * 3_600_000_000_000);
//! }
//!
//! let mut writer = PartWriter::new(1, Vec::new());
//! for (table, run) in batch.into_runs() {
//!     writer.write(&table, &run);
//! }
//! let file = tempfile::NamedTempFile::new()?;
//! std::fs::write(file.path(), writer.finish().bytes)?;
//!
//! let part = Part::open(file.path(), 1, &registry, Arc::new(Cache::new(1 << 20)))?;
//! assert_eq!(part.tables()[0].rows(), 24);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod cache;
mod directory;
mod merge;
mod read;
mod read_at;
mod renumber;
mod repair;
mod salvage;
mod stored;
mod write;

pub use cache::{Cache, CacheLookups};
pub use directory::ColumnStats;
pub use merge::{Without, merge, merge_runs};
pub use read::{BlockRows, Part, PartTable};
pub use read_at::ReadAt;
pub use renumber::renumber;
pub use repair::{Repaired, flipped, repair};
pub use salvage::Cost;
pub use write::{Finished, PartWriter};

/// First and last bytes of a file.
pub const MAGIC: [u8; 8] = *b"TWPART\r\n";
/// Bytes in front of the first block: the magic, the version (u32) and zero.
const HEADER_BYTES: usize = 16;
/// Bytes after the directory: its offset (u64), length and CRC-32 (u32 each), and the magic.
const TRAILER_BYTES: usize = 24;
const VERSION: u32 = 1;

#[doc(hidden)]
#[deprecated(note = "use `ColumnStats`")]
pub type Known<'a> = ColumnStats<'a>;

#[doc(hidden)]
#[deprecated(note = "use `Repaired`")]
pub type Mended = Repaired;

#[doc(hidden)]
#[deprecated(note = "use `repair`")]
pub use repair::repair as mend;

#[doc(hidden)]
#[deprecated(note = "use `merge_runs`")]
pub use merge_runs as hand_over;
