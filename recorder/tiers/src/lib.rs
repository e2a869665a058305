//! Old rows and samples of a recording as Parquet in an object store: a folder or a bucket.
//!
//! A recording has [volumes](tidewire_store::volumes). [`send`] writes one as objects, reads them back, compares, and only then
//! gives the volume away. `lend` and `far` are for readers: an object becomes a file of blocks again when a question
//! needs it, and stays in a cache for the next one. [`Moving`] does all that while the recording grows. Start at `send.rs`;
//! `form` says what objects look like, and `docs/tiers.md` what people are told.
//!
//! ```
//! use std::sync::Arc;
//! use tidewire_store::{Kind, Store, StoreReader, TableName, Value};
//! use tidewire_tiers::{Place, install, send};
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
//! let archive = Place::open(&dir.path().join("archive").display().to_string())?;
//! let moved = send(&store, &archive, i64::MAX, &|| false, &mut |_| {})?;
//! assert_eq!((moved.rows, moved.objects), (1, 1));
//! store.close()?;
//!
//! let reader = StoreReader::open(dir.path().join("run1"))?;
//! let view = reader.tables().view(&TableName::new("tide"), &(0..=i64::MAX))?.expect("it has a row");
//! assert_eq!(view.series_in(&(0..=i64::MAX)).len(), 1);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod cache;
mod columns;
mod error;
mod far;
mod form;
mod heads;
mod home;
mod keep;
mod lend;
mod load;
pub mod manifest;
mod notes;
mod owner;
mod place;
mod remove;
mod send;
mod verify;

pub use error::TierError;
pub use home::bring_back;
pub use keep::{Moving, Wanted, expire};
pub use lend::{install, lender};
pub use manifest::{Manifest, Object};
pub use owner::adopt;
pub use place::Place;
pub use send::{Moved, send};
pub use verify::{Wrong, give_up, verify};
