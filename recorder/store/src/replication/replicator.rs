//! [`Replicator`], the one trait that stood for a whole cluster in version 0.1.
//!
//! Tidewire itself uses [`ClusterServices`]. This file converts between the two, for programs that
//! implement or call the old trait. The table at its end names the successor of each method.

use std::fmt::Debug;
use std::io;
use std::net::TcpStream;
use std::path::Path;
use std::sync::Arc;

use tidewire_idl::SampleInfo;
use tidewire_table::Batch;

use super::command::{Captured, Change, IdempotencyKey, WriteOutcome};
use super::log::ReplicatedLog;
use super::membership::{ClusterCondition, Member, MembershipError, OnPeerDown};
use super::placement::{Placement, PlacementChange};
use super::replica_volumes::{ReplicaVolumes, cluster_source};
use super::services::{
    ClusterServices, ConnectionHandler, Membership, PeerConnections, PlacementControl, Replication,
};
use super::{checksum, restore, shards};
use crate::base::StoreError;
use crate::correction::Correction;
use crate::deletion::predicate::Deletion;
use crate::index::{Content, RemoteFiles, RemoteVolumes, Removal, TierAccess};
use crate::reader::StoreReader;
use crate::rows::to_bytes;

#[doc(hidden)]
pub trait Replicator: Debug + Send + Sync {
    fn rows(&self, batch: Vec<u8>, key: Option<IdempotencyKey>)
    -> Result<WriteOutcome, StoreError>;

    fn write(&self, batch: Batch, key: Option<IdempotencyKey>) -> Result<WriteOutcome, StoreError> {
        match to_bytes(batch)? {
            Some(encoded) => self.rows(encoded, key),
            None => Ok(WriteOutcome::Written),
        }
    }

    fn shards(&self) -> Option<Arc<dyn shards::Shards>> {
        None
    }

    fn tier(&self) -> Option<Arc<dyn RemoteVolumes>> {
        None
    }

    fn begin_volume(&self, until: i64) -> bool {
        let _ = until;
        false
    }

    fn release_volume(&self, volume: u64) -> bool {
        let _ = volume;
        false
    }

    fn change(&self, change: Change) -> Result<(), StoreError>;

    fn delete(&self, deletion: Deletion, resolved: Vec<Change>) -> Result<(), StoreError> {
        let _ = deletion;
        resolved.into_iter().try_for_each(|change| self.change(change))
    }

    fn correct(&self, correction: &Correction) -> Result<(), StoreError> {
        let what = format!("the replicas do not accept corrections ({correction})");
        Err(StoreError::uncorrectable(what, "send the statement to a running recorder"))
    }

    fn restore(&self, part: restore::Part) -> Result<(), StoreError> {
        let _ = part;
        Err(restore::invalid("the replicas do not accept a restore"))
    }

    fn rollups(&self, batch: Vec<u8>, basis: u64) -> Result<Option<u64>, StoreError> {
        self.rows(batch, None).map(|_| Some(basis))
    }

    fn captured(&self, captured: Captured) -> Result<u64, StoreError> {
        let _ = captured;
        Err(StoreError::Alone { what: "the replicas do not accept samples".to_owned() })
    }

    fn known(&self, samples: &mut dyn Iterator<Item = &SampleInfo>) -> usize {
        let _ = samples;
        0
    }

    fn rank(&self, topic: &str) -> usize {
        let _ = topic;
        0
    }

    fn is_over(&self) -> bool {
        false
    }

    fn trouble(&self) -> Option<String> {
        None
    }

    fn introduce(&self, announcement: Option<(String, OnPeerDown)>) {
        let _ = announcement;
    }

    fn reached(&self) -> u64 {
        0
    }

    fn acknowledged(&self) -> u64 {
        0
    }

    fn wait_for(&self, reached: u64) -> bool {
        let _ = reached;
        true
    }

    fn catch_up(&self) {}

    fn visit(&self, address: &str) -> io::Result<TcpStream> {
        let _ = address;
        Err(io::ErrorKind::Unsupported.into())
    }

    fn welcome(&self, handler: ConnectionHandler) {
        let _ = handler;
    }

    fn borrow(&self, volume: u64) -> Result<RemoteFiles, String> {
        let _ = volume;
        Err("no peer serves volumes".to_owned())
    }

    fn lost(&self) -> u64 {
        0
    }

    fn shares(&self) -> Placement {
        Placement::default()
    }

    fn arrange(&self, change: PlacementChange) -> Result<(), MembershipError> {
        let _ = change;
        Err(MembershipError::Impossible("it is not in a cluster".to_owned()))
    }

    fn members(&self) -> Vec<Member> {
        Vec::new()
    }

    fn condition(&self) -> Option<ClusterCondition> {
        None
    }

    fn compare_replicas(&self, request: u64) -> Option<Vec<checksum::Comparison>> {
        let _ = request;
        let problems = vec!["this recorder is not running in a cluster".to_owned()];
        Some(vec![checksum::Comparison { problems, ..Default::default() }])
    }

    fn members_with_damage(&self) -> Vec<(Member, u64)> {
        self.members().into_iter().map(|member| (member, 0)).collect()
    }

    fn remove(&self, address: &str) -> Result<(), MembershipError> {
        Err(MembershipError::Unknown { address: address.to_owned(), known: "none".to_owned() })
    }
}

impl RemoteVolumes for Arc<dyn Replicator> {
    fn borrow(&self, volume: u64) -> Result<RemoteFiles, String> {
        Replicator::borrow(&**self, volume)
    }

    fn holds(&self, volume: u64) -> bool {
        source_of(self).holds(volume)
    }

    fn discard(&self, volume: u64) -> Result<(), String> {
        source_of(self).discard(volume)
    }

    fn remove(&self, volume: u64, what: &Removal<'_>) -> Result<Option<Content>, String> {
        source_of(self).remove(volume, what)
    }
}

fn source_of(replicator: &Arc<dyn Replicator>) -> Arc<dyn RemoteVolumes> {
    cluster_source(Arc::new(FromReplicator(replicator.clone())))
}

impl StoreReader {
    #[doc(hidden)]
    pub fn open_among(
        dir: impl AsRef<Path>,
        replicator: Option<Arc<dyn Replicator>>,
    ) -> Result<Self, StoreError> {
        Self::open_with(dir.as_ref(), TierAccess::default(), replicator.as_ref().map(source_of))
    }
}

impl ClusterServices {
    #[doc(hidden)]
    pub fn from_replicator(replicator: Arc<dyn Replicator>) -> Self {
        Self::of(Arc::new(FromReplicator(replicator)))
    }

    pub(crate) fn into_replicator(self) -> Arc<dyn Replicator> {
        let Self { replication: Replication { log, volumes }, membership, placement, connections } =
            self;
        Arc::new(AsReplicator { log, volumes, membership, placement, connections })
    }
}

/// Implements the five traits by calling the old one.
#[derive(Debug)]
struct FromReplicator(Arc<dyn Replicator>);

/// Implements the old trait by calling the five.
#[derive(Debug)]
struct AsReplicator {
    log: Arc<dyn ReplicatedLog>,
    volumes: Arc<dyn ReplicaVolumes>,
    membership: Arc<dyn Membership>,
    placement: Arc<dyn PlacementControl>,
    connections: Arc<dyn PeerConnections>,
}

/// Implements both adapters from one table of `old => new` methods, so that they cannot disagree.
/// `by` names a field of [`AsReplicator`]. The methods after `and` need more than a new name.
macro_rules! adapters {
    ($(
        impl $concern:ident, by $field:ident {
            $($old:ident => $new:ident($($argument:ident: $type:ty),*) $(-> $output:ty)?;)*
        } $(and { $($other:tt)* })?
    )*) => {
        $(impl $concern for FromReplicator {
            $(fn $new(&self, $($argument: $type),*) $(-> $output)? {
                Replicator::$old(&*self.0, $($argument),*)
            })*
            $($($other)*)?
        })*

        impl Replicator for AsReplicator {
            $($(fn $old(&self, $($argument: $type),*) $(-> $output)? {
                self.$field.$new($($argument),*)
            })*)*

            fn borrow(&self, volume: u64) -> Result<RemoteFiles, String> {
                self.volumes.open_remote_volume(volume).map_err(|error| error.to_string())
            }
        }
    };
}

adapters! {
    impl ReplicatedLog, by log {
        rows => commit_rows(batch: Vec<u8>, key: Option<IdempotencyKey>)
            -> Result<WriteOutcome, StoreError>;
        write => commit_batch(batch: Batch, key: Option<IdempotencyKey>)
            -> Result<WriteOutcome, StoreError>;
        change => commit_change(change: Change) -> Result<(), StoreError>;
        delete => commit_deletion(deletion: Deletion, resolved: Vec<Change>)
            -> Result<(), StoreError>;
        correct => commit_correction(correction: &Correction) -> Result<(), StoreError>;
        restore => commit_restore(part: restore::Part) -> Result<(), StoreError>;
        rollups => commit_rollups(batch: Vec<u8>, basis: u64) -> Result<Option<u64>, StoreError>;
        captured => commit_captured(captured: Captured) -> Result<u64, StoreError>;
        known => committed_prefix(samples: &mut dyn Iterator<Item = &SampleInfo>) -> usize;
        rank => rank(topic: &str) -> usize;
        shards => shards() -> Option<Arc<dyn shards::Shards>>;
        is_over => is_stopped() -> bool;
        trouble => error() -> Option<String>;
        reached => applied_index() -> u64;
        acknowledged => acknowledged_index() -> u64;
        wait_for => wait_for(reached: u64) -> bool;
        catch_up => catch_up();
    } and {
        fn entries_behind(&self) -> u64 {
            self.0.members().iter().find(|member| member.here).map_or(0, |member| member.behind)
        }
    }

    impl ReplicaVolumes, by volumes {
        lost => lost_files() -> u64;
        tier => tier() -> Option<Arc<dyn RemoteVolumes>>;
        begin_volume => begin_volume(until: i64) -> bool;
        release_volume => release_volume(volume: u64) -> bool;
    } and {
        fn open_remote_volume(&self, volume: u64) -> io::Result<RemoteFiles> {
            Replicator::borrow(&*self.0, volume).map_err(io::Error::other)
        }
    }

    impl Membership, by membership {
        members => members() -> Vec<Member>;
        members_with_damage => members_with_damage() -> Vec<(Member, u64)>;
        condition => condition() -> Option<ClusterCondition>;
        compare_replicas => compare_replicas(request: u64) -> Option<Vec<checksum::Comparison>>;
        remove => remove_member(address: &str) -> Result<(), MembershipError>;
        introduce => advertise(announcement: Option<(String, OnPeerDown)>);
    }

    impl PlacementControl, by placement {
        shares => placement() -> Placement;
        arrange => change_placement(change: PlacementChange) -> Result<(), MembershipError>;
    }

    impl PeerConnections, by connections {
        visit => connect(address: &str) -> io::Result<TcpStream>;
        welcome => set_connection_handler(handler: ConnectionHandler);
    }
}
