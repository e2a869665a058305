//! Replication: several stores that apply the same writes in the same order.
//!
//! A replicated store passes each write to its [`Replicator`], which commits it on all replicas.
//! Each replica then calls [`Store::apply_rows`](crate::Store::apply_rows) or
//! [`Store::apply_change`](crate::Store::apply_change). Applying the tail of that log again changes
//! nothing, so a store may resume a little before where it stopped.
//!
//! Consensus and transport are the replicator's business: see `tidewire-cluster`.
//!
//! ```
//! use std::sync::{Arc, Mutex};
//! use tidewire_store::replication::{Replicator, Change, IdempotencyKey, WriteOutcome};
//! use tidewire_store::{Store, StoreError, StoreOptions, TableName, Value};
//!
//! /// Keeps what is written for later.
//! #[derive(Debug, Default)]
//! struct Log(Mutex<Vec<Vec<u8>>>);
//!
//! impl Replicator for Log {
//!     fn rows(&self, batch: Vec<u8>, _: Option<IdempotencyKey>) -> Result<WriteOutcome, StoreError> {
//!         self.0.lock().unwrap().push(batch);
//!         Ok(WriteOutcome::Written)
//!     }
//!     fn change(&self, _: Change) -> Result<(), StoreError> {
//!         Ok(())
//!     }
//! }
//!
//! let dir = tempfile::tempdir()?;
//! let store = Store::open(dir.path(), StoreOptions::default())?;
//! let log = Arc::new(Log::default());
//! store.set_replicator(Some(log.clone()));
//! let mut batch = store.batch();
//! let rows = batch.rows(&TableName::new("weather"));
//! let (oslo, degrees) = (rows.series([("city", "oslo")]), rows.column("degrees", Value::Float(0.0).kind()));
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
mod membership;
mod placement;
#[doc(hidden)]
pub mod restore;
pub(crate) mod samples;
mod seen;
#[doc(hidden)]
pub mod shards;
mod shipping;
pub mod volumes;

use std::fmt::Debug;
use std::io;
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;

use tidewire_idl::SampleInfo;
use tidewire_table::Batch;

use crate::base::StoreError;
use crate::correction::Correction;
use crate::deletion::predicate::Deletion;
use crate::index::{Content, RemoteFiles, RemoteVolumes, Removal};
use crate::lock::WriterLock;
use crate::reader::StoreReader;
use crate::rows::to_bytes;

pub use crate::catalog::tables::Table;
#[doc(hidden)]
pub use crate::engine::ExpiryOrder;
#[doc(hidden)]
pub use crate::rows::batch::encode_runs;
pub use crate::rows::batch::tags_of;
pub use command::{Captured, Change, IdempotencyKey, Span, WriteOutcome, deletion};
pub use membership::{ClusterCondition, Member, MembershipError, OnPeerDown};
pub use placement::{Placement, PlacementChange, VolumePlacement};
pub use samples::Samples;
pub use seen::SeenSamples;

/// Commits writes on all replicas. A write that returns an error, as without a quorum, may be
/// applied all the same.
///
/// Only [`Self::rows`] and [`Self::change`] are required. The other methods also let the recorder,
/// the query engine and the server reach the cluster through the store.
pub trait Replicator: Debug + Send + Sync {
    /// Returns once a batch of rows (`docs/reference/file-formats.md` has its bytes) is committed
    /// and this store has applied it. A batch whose key is known is skipped.
    fn rows(&self, batch: Vec<u8>, key: Option<IdempotencyKey>)
    -> Result<WriteOutcome, StoreError>;

    /// Encodes a batch and commits it as [`Self::rows`] does. A sharded cluster splits it first.
    fn write(&self, batch: Batch, key: Option<IdempotencyKey>) -> Result<WriteOutcome, StoreError> {
        match to_bytes(batch)? {
            Some(encoded) => self.rows(encoded, key),
            None => Ok(WriteOutcome::Written),
        }
    }

    /// Access to the other replica groups, if the cluster supports sharding.
    #[doc(hidden)]
    fn shards(&self) -> Option<Arc<dyn shards::Shards>> {
        None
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

    /// Replicates a change of databases, tables or topics.
    fn change(&self, change: Change) -> Result<(), StoreError>;

    /// Replicates a deletion. `resolved` is its effect on this recorder now, for replicas that do
    /// not support predicates.
    fn delete(&self, deletion: Deletion, resolved: Vec<Change>) -> Result<(), StoreError> {
        let _ = deletion;
        resolved.into_iter().try_for_each(|change| self.change(change))
    }

    /// Checks a correction on all replicas, and then replicates it.
    #[doc(hidden)]
    fn correct(&self, correction: &Correction) -> Result<(), StoreError> {
        let what = format!("the replicas do not accept corrections ({correction})");
        Err(StoreError::uncorrectable(what, "send the statement to a running recorder"))
    }

    /// Adds a checked part of another recording, in the groups that own it.
    #[doc(hidden)]
    fn restore(&self, part: restore::Part) -> Result<(), StoreError> {
        let _ = part;
        Err(restore::invalid("the replicas do not accept a restore"))
    }

    /// Replicates rollup rows that were computed when this store had [reached](Self::reached)
    /// `basis`, and returns the basis for further ones. Returns `None` and skips them if rows were
    /// deleted or other rollups written since.
    fn rollups(&self, batch: Vec<u8>, basis: u64) -> Result<Option<u64>, StoreError> {
        self.rows(batch, None).map(|_| Some(basis))
    }

    /// Returns once samples that this recorder has captured from the bus are committed, with the
    /// number of duplicates that other recorders had submitted before.
    fn captured(&self, captured: Captured) -> Result<u64, StoreError> {
        let _ = captured;
        Err(StoreError::Alone { what: "the replicas do not accept samples".to_owned() })
    }

    /// The length of the prefix of one writer's samples that is committed already.
    fn known(&self, samples: &mut dyn Iterator<Item = &SampleInfo>) -> usize {
        let _ = samples;
        0
    }

    /// How many recorders precede this one in submitting a topic's samples. It changes with the
    /// live members.
    fn rank(&self, topic: &str) -> usize {
        let _ = topic;
        0
    }

    /// Whether this recorder has left the cluster, so that no write will ever commit.
    #[doc(alias = "has_left")]
    fn is_over(&self) -> bool {
        false
    }

    /// Why writes fail now, if they do.
    #[doc(alias = "refusal")]
    fn trouble(&self) -> Option<String> {
        None
    }

    /// Announces this recorder's name on the bus to its peers, and registers a callback for the
    /// names of failed peers. `None` ends both.
    #[doc(alias = "announce")]
    fn introduce(&self, announcement: Option<(String, OnPeerDown)>) {
        let _ = announcement;
    }

    /// The index of the last log entry that this store has applied.
    #[doc(alias = "applied_index")]
    fn reached(&self) -> u64 {
        0
    }

    /// The index of the last log entry that this recorder has acknowledged to a client.
    #[doc(hidden)]
    fn acknowledged(&self) -> u64 {
        0
    }

    /// Waits until an entry is applied. Returns `false` on timeout.
    fn wait_for(&self, reached: u64) -> bool {
        let _ = reached;
        true
    }

    /// Waits, with a timeout, until this store has applied what any peer has applied now.
    fn catch_up(&self) {}

    /// Connects to a peer for a distributed query. The store never calls this.
    #[doc(alias = "connect")]
    fn visit(&self, address: &str) -> io::Result<TcpStream> {
        let _ = address;
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Sets the handler for connections that peers make with [`Self::visit`]. The store never calls
    /// this.
    #[doc(alias = "accept")]
    fn welcome(&self, handler: ConnectionHandler) {
        let _ = handler;
    }

    /// The files of an offloaded volume, from a peer that holds it. An unchanged volume yields the
    /// same files again.
    ///
    /// # Errors
    /// No peer can serve it.
    #[doc(alias = "fetch")]
    fn borrow(&self, volume: u64) -> Result<RemoteFiles, String> {
        let _ = volume;
        Err("no peer serves volumes".to_owned())
    }

    /// Counts remote files that became unreadable because their peer failed. A query that failed
    /// meanwhile can be retried.
    fn lost(&self) -> u64 {
        0
    }

    /// Which recorders hold each volume.
    #[doc(alias = "placement")]
    fn shares(&self) -> Placement {
        Placement::default()
    }

    /// Changes the placement. The files follow in the background.
    ///
    /// # Errors
    /// There is no such recorder or volume, or no quorum.
    #[doc(alias = "change_placement")]
    fn arrange(&self, change: PlacementChange) -> Result<(), MembershipError> {
        let _ = change;
        Err(MembershipError::Impossible("it is not in a cluster".to_owned()))
    }

    /// The members of the cluster. Each has one second to respond.
    fn members(&self) -> Vec<Member> {
        Vec::new()
    }

    /// The cluster as this recorder has lately seen it. It asks no peer, so it returns at once.
    #[doc(hidden)]
    fn condition(&self) -> Option<ClusterCondition> {
        None
    }

    /// Has the replicas of each group compare their rows. It returns `None` until they have: repeat
    /// it with the same `request`, which is a random number.
    #[doc(hidden)]
    fn compare_replicas(&self, request: u64) -> Option<Vec<checksum::Comparison>> {
        let _ = request;
        let problems = vec!["this recorder is not running in a cluster".to_owned()];
        Some(vec![checksum::Comparison { problems, ..Default::default() }])
    }

    /// The members, each with the number of its damaged files.
    fn members_with_damage(&self) -> Vec<(Member, u64)> {
        self.members().into_iter().map(|member| (member, 0)).collect()
    }

    /// Removes a member that has stopped permanently.
    ///
    /// # Errors
    /// It still runs, the address is unknown, or there is no quorum.
    fn remove(&self, address: &str) -> Result<(), MembershipError> {
        Err(MembershipError::Unknown { address: address.to_owned(), known: "none".to_owned() })
    }
}

/// Accepts connections from peers.
pub type ConnectionHandler = Box<dyn Fn(TcpStream) + Send + Sync>;

/// Runs `work` while holding the recording's writer lock.
///
/// # Errors
/// [`StoreError::Locked`] if a writer has it open.
pub fn while_closed<T>(dir: &Path, work: impl FnOnce() -> T) -> Result<T, StoreError> {
    let _lock = WriterLock::take(dir)?;
    Ok(work())
}

/// In a cluster, each replica applies committed removals to the volumes that it holds.
impl RemoteVolumes for Arc<dyn Replicator> {
    fn borrow(&self, volume: u64) -> Result<RemoteFiles, String> {
        Replicator::borrow(&**self, volume)
    }

    fn holds(&self, volume: u64) -> bool {
        self.tier().is_some_and(|tier| tier.holds(volume))
    }

    fn discard(&self, volume: u64) -> Result<(), String> {
        self.tier().map_or(Ok(()), |tier| tier.discard(volume))
    }

    fn remove(&self, volume: u64, what: &Removal<'_>) -> Result<Option<Content>, String> {
        match self.tier() {
            Some(tier) if tier.holds(volume) => tier.remove(volume, what),
            _ => Ok(None),
        }
    }
}

impl StoreReader {
    /// Opens the recording of a replica, as [`Self::open`] does. Offloaded volumes are read from
    /// the other replicas.
    pub fn open_among(
        dir: impl AsRef<Path>,
        replicator: Option<Arc<dyn Replicator>>,
    ) -> Result<Self, StoreError> {
        let peers = replicator.map(|replicator| Arc::new(replicator) as Arc<dyn RemoteVolumes>);
        Self::open_with(dir.as_ref(), peers)
    }
}
