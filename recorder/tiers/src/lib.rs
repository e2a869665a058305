//! Tiered storage: old rows and samples of a recording as Parquet in an object store, which is a
//! folder or a bucket.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! A recording divides its old data into [volumes](tidewire_store::volumes). [`offload`] writes a
//! volume as objects, reads them back, compares, and only then deletes the local files. A
//! [`Manifest`] lists the objects of each volume. [`Mover`] moves and expires data in the
//! background.
//!
//! Queries read only *data files*, which have the store's own format. So `reader` and `fetch`
//! rebuild a data file from an object when a query needs it, and cache it.
//!
//! Start at `offload.rs`. `format` defines the objects' format, and the user manual is
//! `docs/guides/tiers.md`.
//!
//! ```
//! use std::sync::Arc;
//! use tidewire_store::{Kind, Store, StoreReader, TableName, Value};
//! use tidewire_tiers::{ObjectStorage, TIERS, offload};
//!
//! let dir = tempfile::tempdir()?;
//! let store = Store::open_tiered(dir.path().join("run1"), Default::default(), TIERS)?;
//! let mut batch = store.batch();
//! let rows = batch.rows(&TableName::new("tide"));
//! let pier = rows.series([("gauge", "pier")]);
//! let level = rows.column("level", Kind::Float);
//! rows.set(level, Value::Float(1.5));
//! rows.end(pier, 1_700_000_000_000_000_000);
//! store.write(batch)?;
//! store.flush()?;
//!
//! let archive = ObjectStorage::open(&dir.path().join("archive").display().to_string())?;
//! let moved = offload(&store, &archive, i64::MAX, &|| false, &mut |_| {})?;
//! assert_eq!((moved.rows, moved.objects), (1, 1));
//! store.close()?;
//!
//! let reader = StoreReader::open_tiered(dir.path().join("run1"), TIERS)?;
//! let view = reader.tables().view(&TableName::new("tide"), &(0..=i64::MAX))?.expect("it has a row");
//! assert_eq!(view.series_in(&(0..=i64::MAX)).len(), 1);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod cache;
mod deprecated;
mod error;
mod expiry;
mod fetch;
mod format;
mod heads;
mod intent_log;
mod local_files;
pub mod manifest;
mod mover;
mod offload;
mod owner;
mod patrol;
mod reader;
mod recall;
mod remove;
mod replica;
mod schema_object;
mod storage;
mod upload;
mod verify;

#[allow(deprecated)]
pub use deprecated::*;
pub use error::TierError;
pub use expiry::expire;
pub use manifest::{Manifest, Object};
pub use mover::{Mover, TieringPolicy};
pub use offload::{Moved, offload};
pub use owner::adopt;
pub use reader::{TIERS, install, remote_volumes};
pub use recall::recall;
pub use storage::ObjectStorage;
pub use verify::{FailedObject, abandon_lost, verify};
