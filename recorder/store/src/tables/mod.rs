//! The tables of a recording: what is in memory and in the journal, and the files behind it.
//!
//! ```
//! use tidewire_store::{Store, StoreOptions, TableName, Value};
//!
//! let dir = tempfile::tempdir()?;
//! let store = Store::open(dir.path(), StoreOptions::default())?;
//! let mut batch = store.batch();
//! let rows = batch.rows(&TableName::new("weather"));
//! let (oslo, degrees) = (rows.series([("city", "oslo")]), rows.column("degrees", Value::Float(0.0).kind()));
//! rows.set(degrees, Value::Float(21.5));
//! rows.end(oslo, 1_700_000_000_000_000_000);
//! let seq = store.write(batch)?;
//! store.wait(seq)?; // now it is on disk
//!
//! // Anyone may read beside the writer.
//! let reader = tidewire_store::StoreReader::open(dir.path())?;
//! assert_eq!(reader.tables().catalog(), store.tables().catalog());
//! let view = store.tables().view(&TableName::new("weather"), &(i64::MIN..=i64::MAX))?;
//! assert_eq!(view.expect("it has a row").series_in(&(0..=i64::MAX)), [oslo]);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod change;
mod compact;
mod copy;
mod expire;
mod flush;
pub(crate) mod index;
mod keep;
mod memory;
mod merge;
mod names;
mod output;
mod parts;
pub(crate) mod share;
mod snapshot;
mod write;

pub(crate) use change::Turn;
pub(crate) use flush::Flusher;
pub(crate) use keep::selects;
pub(crate) use merge::{FULL, Merger};
pub(crate) use parts::{File, Parts, failed};

pub use compact::{Compacted, compact};
pub use keep::{Free, Keep, Rule, fits, names_database};
pub use memory::Memory;
pub use names::Named;
pub use share::{OnPacked, Packed, PackedFile, Parcel};
pub use snapshot::{Catalog, Database, Policy, Tables};
pub use write::TableState;
pub(crate) use write::Whose;
pub(crate) use write::bytes;
