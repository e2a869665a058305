//! Recorders that keep the same rows and survive each other.
//!
//! Each recorder of a cluster has a whole [`Store`](tidewire_store::Store). A
//! [`Cluster`] carries what is written to one of them to all, in one order, and answers when most have it on disk.
//! `order` is what they agree on. `raft` agrees, by way of openraft. `link` talks to the others. `volumes` has old data kept by
//! some of them only.
//! `docs/cluster.md` is what a user reads, and draws the bytes on disk.
//!
//! ```
//! use std::sync::Arc;
//! use tidewire_cluster::{Cluster, ClusterOptions};
//! use tidewire_store::{Store, StoreOptions, TableName, Value};
//!
//! let dir = tempfile::tempdir()?;
//! let store = Arc::new(Store::open(dir.path(), StoreOptions::default())?);
//! let cluster = Cluster::start(&store, ClusterOptions::new("127.0.0.1:0".parse()?))?;
//!
//! let mut batch = store.batch();
//! let rows = batch.rows(&TableName::new("weather"));
//! let (oslo, degrees) = (rows.series([("city", "oslo")]), rows.column("degrees", Value::Float(0.0).kind()));
//! rows.set(degrees, Value::Float(21.5));
//! rows.end(oslo, 1_700_000_000_000_000_000);
//! store.write(batch)?; // most recorders have it on disk now: here, the only one
//! assert_eq!(store.stats().rows, 1);
//! cluster.stop();
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod backup_client;
mod cluster;
mod company;
mod desk;
mod error;
mod gossip;
mod heal;
mod keeper;
mod link;
mod options;
mod order;
mod packed;
mod pieces;
mod raft;
mod room;
mod snapshot;
mod voice;
mod volumes;

pub use backup_client::BackupClient;
pub use cluster::{Cluster, Status, View};
pub use error::ClusterError;
pub use gossip::Gossip;
pub use options::{ClusterOptions, Extensions};
pub use raft::repair::verify;
