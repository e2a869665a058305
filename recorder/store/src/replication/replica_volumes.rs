//! The remote files of a replica: its *volumes*, partitions of old data, that are not on its disk.
//!
//! They are on other recorders, its *peers*, or in its own *tier*, which is an object store.

use std::fmt::Debug;
use std::io;
use std::sync::Arc;

use crate::index::{Content, RemoteFiles, RemoteVolumes, Removal};

/// Reads the volumes that a replica has offloaded, and says when it may move one to its tier.
pub trait ReplicaVolumes: Debug + Send + Sync {
    /// The files of an offloaded volume, from a peer that holds it. An unchanged volume yields the
    /// same files again.
    ///
    /// # Errors
    /// No peer can serve it.
    fn open_remote_volume(&self, volume: u64) -> io::Result<RemoteFiles> {
        let _ = volume;
        Err(io::Error::other("no peer serves volumes"))
    }

    /// Counts remote files that became unreadable because their peer failed. A query that failed
    /// meanwhile can be retried.
    fn lost_files(&self) -> u64 {
        0
    }

    /// See [`RemoteVolumes::generation`].
    #[doc(hidden)]
    fn generation(&self) -> u64 {
        0
    }

    /// The object store to which this replica offloads volumes (partitions of old data), if it has
    /// one.
    #[doc(hidden)]
    fn tier(&self) -> Option<Arc<dyn RemoteVolumes>> {
        None
    }

    /// Begins a volume on all replicas, for their tiers. Returns `false` if that is up to another
    /// one.
    #[doc(hidden)]
    fn begin_volume(&self, until: i64) -> bool {
        let _ = until;
        false
    }

    /// Whether this replica may move a volume to its tier now.
    #[doc(hidden)]
    fn release_volume(&self, volume: u64) -> bool {
        let _ = volume;
        false
    }
}

/// Lets a store or a reader take its offloaded volumes from a cluster. Each replica applies
/// committed removals only to the volumes in its own tier.
#[derive(Debug)]
struct ClusterSource(Arc<dyn ReplicaVolumes>);

impl RemoteVolumes for ClusterSource {
    fn borrow(&self, volume: u64) -> Result<RemoteFiles, String> {
        self.0.open_remote_volume(volume).map_err(|error| error.to_string())
    }

    fn generation(&self) -> u64 {
        self.0.generation()
    }

    fn holds(&self, volume: u64) -> bool {
        self.0.tier().is_some_and(|tier| tier.holds(volume))
    }

    fn discard(&self, volume: u64) -> Result<(), String> {
        self.0.tier().map_or(Ok(()), |tier| tier.discard(volume))
    }

    fn remove(&self, volume: u64, what: &Removal<'_>) -> Result<Option<Content>, String> {
        match self.0.tier() {
            Some(tier) if tier.holds(volume) => tier.remove(volume, what),
            _ => Ok(None),
        }
    }
}

/// The source of offloaded volumes for a store or a reader in a cluster.
pub fn cluster_source(volumes: Arc<dyn ReplicaVolumes>) -> Arc<dyn RemoteVolumes> {
    Arc::new(ClusterSource(volumes))
}
