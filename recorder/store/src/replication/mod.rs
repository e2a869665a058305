//! Replication: several stores that apply the same writes in the same order.
//!
//! A replicated store passes each write to a [`ReplicatedLog`], which commits it on all replicas.
//! Each replica then calls [`Store::apply_rows`](crate::Store::apply_rows) or
//! [`Store::apply_change`](crate::Store::apply_change). Applying the tail of that log again changes
//! nothing, so a store may resume a little before where it stopped.
//!
//! Consensus and transport are the log's business: see `tidewire-cluster`.
//!
//! ```
//! use std::sync::{Arc, Mutex};
//! use tidewire_store::replication::{Change, ClusterServices, IdempotencyKey, ReplicatedLog, WriteOutcome};
//! use tidewire_store::{Store, StoreError, StoreOptions, TableName, Value};
//!
//! /// Keeps what is written for later.
//! #[derive(Debug, Default)]
//! struct Log(Mutex<Vec<Vec<u8>>>);
//!
//! impl ReplicatedLog for Log {
//!     fn commit_rows(&self, batch: Vec<u8>, _: Option<IdempotencyKey>) -> Result<WriteOutcome, StoreError> {
//!         self.0.lock().unwrap().push(batch);
//!         Ok(WriteOutcome::Written)
//!     }
//!     fn commit_change(&self, _: Change) -> Result<(), StoreError> {
//!         Ok(())
//!     }
//! }
//!
//! let dir = tempfile::tempdir()?;
//! let store = Store::open(dir.path(), StoreOptions::default())?;
//! let log = Arc::new(Log::default());
//! store.set_cluster(Some(ClusterServices::of_log(log.clone())));
//! let mut batch = store.batch();
//! let rows = batch.rows(&TableName::new("weather"));
//! let oslo = rows.series([("city", "oslo")]);
//! let degrees = rows.column("degrees", Value::Float(0.0).kind());
//! rows.set(degrees, Value::Float(21.5));
//! rows.end(oslo, 1_700_000_000_000_000_000);
//! store.write(batch)?;
//! assert_eq!(store.stats().rows, 0);
//!
//! for batch in log.0.lock().unwrap().iter() {
//!     store.apply_rows(batch)?;
//! }
//! assert_eq!(store.stats().rows, 1);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

#[doc(hidden)]
pub mod checksum;
pub(crate) mod command;
mod log;
mod membership;
mod placement;
mod replica_volumes;
mod replicator;
#[doc(hidden)]
pub mod restore;
pub(crate) mod samples;
mod seen;
mod services;
#[doc(hidden)]
pub mod shards;
mod shipping;
pub mod volumes;

use std::path::Path;
use std::sync::Arc;

use crate::base::StoreError;
use crate::index::TierAccess;
use crate::lock::WriterLock;
use crate::reader::StoreReader;

pub use crate::catalog::tables::Table;
#[doc(hidden)]
pub use crate::engine::ExpiryOrder;
#[doc(hidden)]
pub use crate::rows::batch::encode_runs;
pub use crate::rows::batch::tags_of;
pub use command::{Captured, Change, IdempotencyKey, Span, WriteOutcome, deletion};
pub use log::ReplicatedLog;
pub use membership::{ClusterCondition, Member, MembershipError, OnPeerDown};
pub use placement::{Placement, PlacementChange, VolumePlacement};
pub use replica_volumes::ReplicaVolumes;
pub(crate) use replica_volumes::cluster_source;
#[doc(hidden)]
pub use replicator::Replicator;
pub use samples::Samples;
pub use seen::SeenSamples;
pub use services::{
    ClusterServices, ConnectionHandler, Membership, PeerConnections, PlacementControl, Replication,
};

/// Runs `work` while holding the recording's writer lock.
///
/// # Errors
/// [`StoreError::Locked`] if a writer has it open.
pub fn while_closed<T>(dir: &Path, work: impl FnOnce() -> T) -> Result<T, StoreError> {
    let _lock = WriterLock::take(dir)?;
    Ok(work())
}

impl StoreReader {
    /// Opens the recording of a replica, as [`Self::open_tiered`] does. Offloaded volumes are read
    /// through its cluster.
    pub fn open_replica(
        dir: impl AsRef<Path>,
        tier: TierAccess,
        volumes: Arc<dyn ReplicaVolumes>,
    ) -> Result<Self, StoreError> {
        Self::open_with(dir.as_ref(), tier, Some(cluster_source(volumes)))
    }
}
