//! Part files: immutable, sorted and compressed blocks with the rows of any tables.
//!
//! A file is a header, blocks, a directory and a trailer. A *block* has consecutive rows of one
//! table, with a separately checksummed *stream* of bytes for each column. The *directory* names
//! the tables, columns and series, and lists every block, so a file describes itself. See
//! `docs/development/file-formats.md`.
//!
//! ```
//! use std::sync::Arc;
//! use tidewire_table::part::{Cache, Part, PartWriter};
//! use tidewire_table::{Batch, Registry, TableName, Value};
//!
//! let registry = Arc::new(Registry::default());
//! let mut batch = Batch::new(registry.clone());
//! let rows = batch.rows(&TableName::new("tide"));
//! let pier = rows.series([("gauge", "pier")]);
//! let level = rows.column("level", Value::Float(0.0).kind());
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
mod layout;
mod merge;
mod read;
mod read_at;
mod renumber;
mod repair;
mod salvage;
mod statistics;
mod stored;
mod table;
mod write;

pub use cache::{Cache, CacheLookups};
pub use layout::MAGIC;
pub use merge::{Without, merge, merge_runs};
pub use read::Part;
pub use read_at::ReadAt;
pub use renumber::renumber;
pub use repair::{Repaired, flipped, repair};
pub use salvage::Cost;
pub use statistics::ColumnStats;
pub use table::{BlockRows, PartTable};
pub use write::{Finished, PartWriter};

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
