//! The cluster as the store, the server and the query engine see it: one trait for each concern.
//!
//! They call it on their own threads, so the methods block. Most only pass the call on to the
//! [`Recorder`]. The traits document what each is for.

use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::{fs, io};

use sha2::{Digest, Sha256};
use tidewire_idl::SampleInfo;
use tidewire_store::correction::Correction;
use tidewire_store::deletion::Deletion;
use tidewire_store::replication::checksum::{Comparison, GroupComparison};
use tidewire_store::replication::restore::Part;
use tidewire_store::replication::shards::{Service, Shards};
use tidewire_store::replication::{
    Captured, Change, ClusterCondition, ConnectionHandler, IdempotencyKey, Member, Membership,
    MembershipError, OnPeerDown, PeerConnections, Placement, PlacementChange, PlacementControl,
    ReplicaVolumes, ReplicatedLog, WriteOutcome,
};
use tidewire_store::volumes::{RemoteFiles, RemoteVolumes};
use tidewire_store::{Batch, StoreError};

use crate::command::{CommandHeader, Fence};
use crate::recorder::{APPLY_TIMEOUT, BusPresence, Recorder};
use crate::shards::{Load, MemberShards};

/// The file with this recorder's id on the bus, while it has one.
const BUS_ID_FILE: &str = "called";

/// The services while the cluster runs.
#[derive(Debug)]
pub struct RunningServices(pub Arc<Recorder>);

impl RunningServices {
    /// Commits a change that may rewrite files. It fails if damage has kept this recorder from
    /// applying an entry meanwhile.
    fn commit_rewrite(
        &self,
        commit: impl FnOnce() -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let applied_before = self.applied_index();
        commit()?;
        self.0.unapplied.check_after(applied_before)
    }
}

impl ReplicatedLog for RunningServices {
    fn commit_rows(
        &self,
        batch: Vec<u8>,
        key: Option<IdempotencyKey>,
    ) -> Result<WriteOutcome, StoreError> {
        self.0.write(Load::of_rows(&*self.0.open_store()?, &batch)?, key)
    }

    fn commit_batch(
        &self,
        batch: Batch,
        key: Option<IdempotencyKey>,
    ) -> Result<WriteOutcome, StoreError> {
        self.0.write(Load::Rows(batch.into_runs()), key)
    }

    fn commit_change(&self, change: Change) -> Result<(), StoreError> {
        self.commit_rewrite(|| self.0.change(change))
    }

    fn commit_deletion(&self, deletion: Deletion, resolved: Vec<Change>) -> Result<(), StoreError> {
        self.commit_rewrite(|| self.0.delete(deletion, resolved))
    }

    fn commit_correction(&self, correction: &Correction) -> Result<(), StoreError> {
        self.commit_rewrite(|| self.0.correct(correction))
    }

    fn commit_restore(&self, part: Part) -> Result<(), StoreError> {
        self.0.restore(part)
    }

    fn commit_rollups(&self, batch: Vec<u8>, basis: u64) -> Result<Option<u64>, StoreError> {
        let header = CommandHeader { basis: Some(basis), ..Default::default() };
        let applied = self.0.propose(header, batch)?;
        Ok((applied.outcome == WriteOutcome::Written).then_some(applied.index))
    }

    fn commit_captured(&self, captured: Captured) -> Result<u64, StoreError> {
        self.0.capture(captured)
    }

    fn committed_prefix(&self, samples: &mut dyn Iterator<Item = &SampleInfo>) -> usize {
        self.0.writers.read().count_known(samples)
    }

    /// Orders the voters by a hash of their id and the topic, so all agree without coordination.
    fn rank(&self, topic: &str) -> usize {
        let membership = self.0.membership();
        if !membership.voter_ids().any(|node| node == self.0.node_id) {
            // A learner ranks last, and never first.
            return membership.voter_ids().count().max(1);
        }

        let weight = |node: u64| {
            let mut hash = Sha256::new_with_prefix(node.to_le_bytes());
            hash.update(topic);
            hash.finalize()
        };
        let own_weight = weight(self.0.node_id);
        membership
            .voter_ids()
            .filter(|node| *node != self.0.node_id && weight(*node) > own_weight)
            .count()
    }

    fn shards(&self) -> Option<Arc<dyn Shards>> {
        Some(Arc::new(MemberShards(self.0.clone())))
    }

    fn is_stopped(&self) -> bool {
        self.0.has_raft_stopped()
    }

    fn error(&self) -> Option<String> {
        self.0.why_unwritable()
    }

    fn applied_index(&self) -> u64 {
        *self.0.applied_index.borrow()
    }

    fn acknowledged_index(&self) -> u64 {
        self.0.acknowledged_index.load(Ordering::Acquire)
    }

    fn wait_for(&self, index: u64) -> bool {
        if self.applied_index() >= index {
            return true;
        }
        let applied = self
            .0
            .block_on(|recorder| async move { recorder.wait_applied(index, APPLY_TIMEOUT).await });
        applied.flatten().is_some()
    }

    fn catch_up(&self) {
        self.0.catch_up_blocking();
    }

    fn require_current(&self) -> Result<(), StoreError> {
        // Only a commit is proof: a leader that has been replaced does not know it at once.
        let fence = self.0.share.group().and_then(Fence::any_version);
        let empty = self.0.propose(CommandHeader { fence, ..Default::default() }, Vec::new())?;
        if !self.wait_for(empty.index) {
            return Err(StoreError::Alone { what: "this recorder lags behind its group".into() });
        }
        Ok(())
    }

    fn entries_behind(&self) -> u64 {
        self.members().iter().find(|member| member.here).map_or(0, |member| member.behind)
    }
}

impl ReplicaVolumes for RunningServices {
    fn open_remote_volume(&self, volume: u64) -> io::Result<RemoteFiles> {
        self.0.remote_files(volume).map_err(io::Error::other)
    }

    fn lost_files(&self) -> u64 {
        self.0.remote_cache.failed_reads.load(Ordering::Acquire)
    }

    fn generation(&self) -> u64 {
        self.0.volumes.generation.load(Ordering::Acquire)
    }

    fn tier(&self) -> Option<Arc<dyn RemoteVolumes>> {
        self.0.tier()
    }

    fn begin_volume(&self, until: i64) -> bool {
        self.0.begin_volume(until)
    }

    fn release_volume(&self, volume: u64) -> bool {
        self.0.release_volume(volume)
    }
}

impl Membership for RunningServices {
    fn members(&self) -> Vec<Member> {
        self.0.members_blocking()
    }

    fn members_with_damage(&self) -> Vec<(Member, u64)> {
        self.0
            .block_on(|recorder| async move { recorder.members_with_damage().await })
            .unwrap_or_default()
    }

    fn condition(&self) -> Option<ClusterCondition> {
        let mut condition = self.0.condition.lock().clone();
        condition.has_leader = self.0.leader().is_some();
        condition.is_leader = self.0.is_leader();
        Some(condition)
    }

    fn compare_replicas(&self, request: u64) -> Option<Vec<Comparison>> {
        Some(self.compare_groups(request)?.into_iter().map(|group| group.comparison).collect())
    }

    fn compare_groups(&self, request: u64) -> Option<Vec<GroupComparison>> {
        self.0
            .block_on(|recorder| async move { recorder.poll_comparisons(request).await })
            .flatten()
    }

    fn remove_member(&self, address: &str) -> Result<(), MembershipError> {
        let address = address.to_owned();
        let removed =
            self.0.block_on(|recorder| async move { recorder.remove_member(address).await });
        removed.unwrap_or_else(|| Err(MembershipError::Alone("this recorder is stopping".into())))
    }

    fn may_others_commit(&self, is_on_bus: &dyn Fn(&str) -> bool) -> bool {
        self.0.may_others_commit(is_on_bus)
    }

    fn advertise(&self, presence: Option<(String, OnPeerDown)>) {
        let file = self.0.dir.join(BUS_ID_FILE);
        let written = match &presence {
            Some((bus_id, on_peer_down)) => {
                // If the file is left, the previous run was killed, maybe before the peers knew its
                // id.
                if let Ok(previous_id) = fs::read_to_string(&file) {
                    on_peer_down(&previous_id);
                }
                fs::write(&file, bus_id)
            }
            None => fs::remove_file(&file),
        };
        if let Err(error) = written {
            tracing::debug!(%error, "{}", file.display());
        }
        *self.0.bus_presence.lock() =
            presence.map(|(id, on_peer_down)| BusPresence { id, on_peer_down });
    }
}

impl PlacementControl for RunningServices {
    fn placement(&self) -> Placement {
        self.0.describe_placement()
    }

    fn change_placement(&self, change: PlacementChange) -> Result<(), MembershipError> {
        self.0.change_placement(change)
    }
}

impl PeerConnections for RunningServices {
    fn connect(&self, address: &str) -> io::Result<TcpStream> {
        self.0.link.connect(address, Service::Tasks)
    }

    fn set_connection_handler(&self, handler: ConnectionHandler) {
        self.0.upgrade_handlers.lock().insert(Service::Tasks, handler);
    }
}

/// The services after the cluster has stopped. They refuse writes, which would not be replicated.
#[derive(Debug)]
pub struct StoppedServices {
    pub tier: Option<Arc<dyn RemoteVolumes>>,
    /// This is kept so that a last query does not take one group's rows for all.
    pub shards: Arc<dyn Shards>,
}

impl ReplicatedLog for StoppedServices {
    fn commit_rows(
        &self,
        _: Vec<u8>,
        _: Option<IdempotencyKey>,
    ) -> Result<WriteOutcome, StoreError> {
        Err(StoreError::Closed)
    }

    fn commit_change(&self, _: Change) -> Result<(), StoreError> {
        Err(StoreError::Closed)
    }

    fn shards(&self) -> Option<Arc<dyn Shards>> {
        Some(self.shards.clone())
    }
}

impl ReplicaVolumes for StoppedServices {
    fn tier(&self) -> Option<Arc<dyn RemoteVolumes>> {
        self.tier.clone()
    }

    fn open_remote_volume(&self, volume: u64) -> io::Result<RemoteFiles> {
        let tier =
            self.tier.as_deref().ok_or_else(|| io::Error::other("the recorder has stopped"))?;
        RemoteVolumes::borrow(tier, volume).map_err(io::Error::other)
    }
}

impl Membership for StoppedServices {}
impl PlacementControl for StoppedServices {}
impl PeerConnections for StoppedServices {}
