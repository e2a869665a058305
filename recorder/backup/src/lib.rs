//! Consistent, incremental backups of a recording, also while another process writes it.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! A repository is a folder or a bucket. `chunks/` has the contents of files, in pieces named by
//! their SHA-256. `backups/` has one manifest for each backup, which is written last.
//! `docs/guides/backup.md` is the guide.
//!
//! ```
//! use tidewire_backup::Repository;
//! use tidewire_store::{Kind, Store, StoreOptions, TableName, Value};
//!
//! let dir = tempfile::tempdir()?;
//! let store = Store::open(dir.path().join("plant"), StoreOptions::default())?;
//! let mut batch = store.batch();
//! let rows = batch.rows(&TableName::new("tide"));
//! let pier = rows.series([("gauge", "pier")]);
//! let level = rows.column("level", Kind::Float);
//! rows.set(level, Value::Float(1.5));
//! rows.end(pier, 1_700_000_000_000_000_000);
//! store.wait(store.write(batch)?)?;
//!
//! let repository = Repository::open(&dir.path().join("backups").display().to_string())?;
//! let made = repository.back_up(store.dir(), None, &mut |_| {})?;
//! repository.restore(&made.backup, &dir.path().join("restored"), &mut |_| {})?;
//! assert_eq!(Store::open(dir.path().join("restored"), StoreOptions::default())?.stats().rows, 1);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod backup;
mod deprecated;
mod error;
mod groups;
mod id;
mod lock;
mod manifest;
mod owner;
mod policy;
mod prune;
mod repository;
mod restore;
mod upload;

pub use backup::BackupReport;
#[allow(deprecated)]
pub use deprecated::*;
pub use error::BackupError;
pub use groups::{serve_checkpoints, serve_checkpoints_with};
pub use manifest::Backup;
pub use policy::PrunePolicy;
pub use prune::{PruneReport, PruneStage};
pub use repository::{Progress, Repository};
