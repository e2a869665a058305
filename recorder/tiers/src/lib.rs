//! Tiered storage: old rows and samples of a recording as Parquet in an object store, which is a folder or a bucket.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! A recording has [volumes](tidewire_store::volumes). [`offload`] writes one as objects, reads them back, compares,
//! and only then deletes the local files. [`Mover`] does that in the background. For readers, `reader` and `fetch` rebuild
//! a block file from an object when a query needs it, and cache it. Start at `offload.rs`; `format` defines the objects'
//! format, and the user manual is `docs/guides/tiers.md`.
//!
//! ```
//! use std::sync::Arc;
//! use tidewire_store::{Kind, Store, StoreReader, TableName, Value};
//! use tidewire_tiers::{ObjectStorage, install, offload};
//!
//! install(); // once in a process: from now on every reader finds what was moved
//! let dir = tempfile::tempdir()?;
//! let store = Store::open(dir.path().join("run1"), Default::default())?;
//! let mut batch = store.batch();
//! let rows = batch.rows(&TableName::new("tide"));
//! let (pier, level) = (rows.series([("gauge", "pier")]), rows.column("level", Kind::Float));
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
//! let reader = StoreReader::open(dir.path().join("run1"))?;
//! let view = reader.tables().view(&TableName::new("tide"), &(0..=i64::MAX))?.expect("it has a row");
//! assert_eq!(view.series_in(&(0..=i64::MAX)).len(), 1);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod cache;
mod deprecated;
mod error;
mod fetch;
mod format;
mod heads;
mod intent_log;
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
pub use manifest::{Manifest, Object};
pub use mover::{Mover, TieringPolicy, expire};
pub use offload::{Moved, offload};
pub use owner::adopt;
pub use reader::{install, remote_volumes};
pub use recall::recall;
pub use storage::ObjectStorage;
pub use verify::{FailedObject, abandon_lost, verify};
