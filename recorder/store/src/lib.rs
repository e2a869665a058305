//! The storage engine of Tidewire, a time-series database.
//!
//! A recording is a folder with samples of DDS topics and rows of tables. Writes go to a
//! write-ahead log, the *journal*, and into memory. Background threads flush them to immutable
//! columnar files, which an LMDB index lists. Compaction merges small files, and retention removes
//! old ones.
//!
//! [`Store`] writes a recording. [`StoreReader`] reads it, in this process or another, and
//! [`fn@verify`] checks it. `docs/development/file-formats.md` has the bytes on disk, and shows why a
//! crash loses nothing that was acknowledged.
//!
//! The modules are layers, and each imports only earlier ones: `files`, `base`, `lock`, `journal`,
//! `catalog`, `index`, `samples`, `v1`, `rows`, `recovery`, `reader`, `engine`, `rollups`,
//! `maintenance`, `deletion`, `correction`, `replication`, `store`, `load`.
//!
//! ```
//! use tidewire_store::{Store, StoreOptions, TopicMeta};
//!
//! let dir = tempfile::tempdir()?;
//! let store = Store::open(dir.path(), StoreOptions::default())?;
//! store.register_topic(&TopicMeta::raw("vibration", "tidewire::sensor::Vibration"))?;
//! assert_eq!(store.stats().topics[0].name, "vibration");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

#[doc(hidden)]
pub mod backup_times;
mod base;
pub mod catalog;
#[doc(hidden)]
pub mod correction;
pub mod deletion;
mod deprecated;
#[doc(hidden)]
pub mod description;
#[doc(hidden)]
pub mod documents;
mod engine;
pub mod files;
#[doc(hidden)]
pub mod fuzzing;
#[doc(hidden)]
pub mod identity;
mod index;
mod journal;
mod load;
mod lock;
#[doc(hidden)]
pub mod machine;
mod maintenance;
pub mod reader;
mod recovery;
pub mod replication;
pub mod rollups;
mod rows;
mod samples;
pub mod store;
mod v1;

#[doc(hidden)]
pub use base::activity;
pub use base::{error, json, manifest, mount, options};
pub use maintenance::{checkpoint, repair};
pub use replication::volumes;

pub use base::error::StoreError;
pub use base::manifest::{FORMAT_VERSION, Manifest};
pub use base::options::{PartitionBy, StoreOptions};
pub use catalog::offers::Offers;
pub use catalog::schema::Schema;
pub use catalog::{TopicId, TopicMeta};
#[allow(deprecated)]
pub use deprecated::*;
pub use load::Load;
pub use maintenance::verify::{self, Problem, Scrub, VerifyReport, verify};
#[doc(hidden)]
pub use reader::chunk::{InstanceReader, PageLeaves};
pub use reader::latched::MAX_LATCHED_DEPTH;
pub use reader::{
    Chunk, Chunks, Leaf, Leaves, Merged, Order, Position, Scan, SharedLeaves, StoreReader, Texts,
    TopicSummary,
};
pub use rollups::Rollup;
#[doc(hidden)]
pub use samples::block::by_instance::{InstanceIndex, InstancePage};
pub use samples::block::header::{BlockHeader, Encoding, Stats};
pub use store::write_hook::{Inspect, WriteHook};
pub use store::{
    AppendedSamples, DeferredCompression, Feed, FeedEvent, Recovery, Store, StoreStats, TopicStats,
};
pub use tables::Tables;
pub use tidewire_table::{
    Batch, Cells, DATABASE, Decimal, DecimalType, Field, Kind, Layer, LogicalType, POLICY, Piece,
    ReadRequest, Rows, Series, TableName, TableView, Value, Values, arrival,
};

/// Tables: snapshots, databases, retention and compaction.
///
/// ```
/// use tidewire_store::{Store, StoreOptions, TableName, Value};
///
/// let dir = tempfile::tempdir()?;
/// let store = Store::open(dir.path(), StoreOptions::default())?;
/// let mut batch = store.batch();
/// let rows = batch.rows(&TableName::new("weather"));
/// let oslo = rows.series([("city", "oslo")]);
/// let degrees = rows.column("degrees", Value::Float(0.0).kind());
/// rows.set(degrees, Value::Float(21.5));
/// rows.end(oslo, 1_700_000_000_000_000_000);
/// let seq = store.write(batch)?;
/// store.wait(seq)?; // now it is on disk
///
/// // A reader needs no lock.
/// let reader = tidewire_store::StoreReader::open(dir.path())?;
/// assert_eq!(reader.tables().catalog(), store.tables().catalog());
/// let view = store.tables().view(&TableName::new("weather"), &(i64::MIN..=i64::MAX))?;
/// assert_eq!(view.expect("it has a row").series_in(&(0..=i64::MAX)), [oslo]);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub mod tables {
    pub use crate::catalog::retention::{Free, Retention, Rule, matches_pattern, names_database};
    pub use crate::catalog::tables::{Catalog, Database, Named, Policy};
    pub use crate::maintenance::compaction::full::{Compacted, compact, compact_tiered};
    pub use crate::rows::memtable::Memtable;
    pub use crate::rows::shipping::{OnPacked, Packed, PackedFile, ShippedFile};
    pub use crate::rows::snapshot::Tables;
    pub use crate::rows::state::TableState;

    #[doc(hidden)]
    #[deprecated(note = "use `Retention`")]
    pub type Keep = Retention;
    #[doc(hidden)]
    #[deprecated(note = "use `Memtable`")]
    pub type Memory = Memtable;
    #[doc(hidden)]
    #[deprecated(note = "use `ShippedFile`")]
    pub type Parcel = ShippedFile;
    #[doc(hidden)]
    #[deprecated(note = "use `matches_pattern`")]
    pub use matches_pattern as fits;
}
