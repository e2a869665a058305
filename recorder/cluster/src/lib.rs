//! Replication of a recording across recorders, with Raft.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! Each recorder has a whole [`Store`](tidewire_store::Store), which is Raft's state machine. A
//! [`Cluster`] turns each write into a `command`. The `proposer` forwards it to the leader, whose
//! `batcher` appends it to the `raft` log. The write returns once a quorum has committed it.
//!
//! - `startup` assembles a `recorder`, the state that all tasks share, and starts those tasks.
//! - `rpc` connects the recorders, and `rpc_handler` responds to their requests.
//! - `snapshot` catches up followers that lag too far.
//! - `volumes` places old data on some recorders only.
//! - `checksums` proves that the replicas agree.
//! - `shards` divides the series among several such Raft groups.
//!
//! `docs/concepts/replication.md` has the guarantees and the files on disk.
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
//! let oslo = rows.series([("city", "oslo")]);
//! let degrees = rows.column("degrees", Value::Float(0.0).kind());
//! rows.set(degrees, Value::Float(21.5));
//! rows.end(oslo, 1_700_000_000_000_000_000);
//! store.write(batch)?; // committed by a quorum: here, by the only recorder
//! assert_eq!(store.stats().rows, 1);
//! cluster.stop();
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod backup_client;
mod batcher;
mod checksums;
mod chunks;
mod cluster;
mod command;
mod correction;
mod deprecated;
pub mod environment;
mod error;
mod expiry;
mod failure_detector;
mod file_shipping;
mod gossip;
mod heal;
mod identity;
mod join;
mod leader_state;
mod maintenance;
mod members;
mod old_peers;
mod options;
mod proposer;
mod raft;
mod recorder;
mod rpc;
mod rpc_handler;
mod services;
mod session;
mod shards;
mod snapshot;
mod startup;
mod tasks;
mod volumes;
mod watch;

pub use backup_client::BackupClient;
pub use cluster::{Cluster, Status, View, is_group_name};
pub use environment::SHARDS;
pub use error::ClusterError;
pub use gossip::Gossip;
#[doc(hidden)]
pub use leader_state::{LeaderState, Leadership};
pub use options::{ClusterOptions, Extensions, WantedSharding};
pub use raft::repair::verify;
#[doc(hidden)]
pub use rpc::fuzzing;
pub use shards::ShardClient;
