//! The cluster as the store's [`Replicator`].

use std::net::TcpStream;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::{fs, io};

use sha2::{Digest, Sha256};
use tidewire_idl::SampleInfo;
use tidewire_store::correction::Correction;
use tidewire_store::deletion::Deletion;
use tidewire_store::replication::checksum::Comparison;
use tidewire_store::replication::restore::Part;
use tidewire_store::replication::shards::{Service, Shards};
use tidewire_store::replication::{
    Captured, Change, ClusterCondition, ConnectionHandler, IdempotencyKey, Member, MembershipError,
    OnPeerDown, Placement, PlacementChange, Replicator, WriteOutcome,
};
use tidewire_store::volumes::{RemoteFiles, RemoteVolumes};
use tidewire_store::{Batch, StoreError};

use crate::command::CommandHeader;
use crate::proposer::{APPLY_TIMEOUT, Proposer};
use crate::shards::{Load, MemberShards};

/// The file with this recorder's id on the bus, while it has one.
const BUS_ID_FILE: &str = "called";

/// The store's replicator.
#[derive(Debug)]
pub struct RaftReplicator(pub Arc<Proposer>);

impl Replicator for RaftReplicator {
    fn rows(
        &self,
        batch: Vec<u8>,
        key: Option<IdempotencyKey>,
    ) -> Result<WriteOutcome, StoreError> {
        self.0.write(Load::of_rows(&*self.0.open_store()?, &batch)?, key)
    }

    fn write(&self, batch: Batch, key: Option<IdempotencyKey>) -> Result<WriteOutcome, StoreError> {
        self.0.write(Load::Rows(batch.into_runs()), key)
    }

    fn change(&self, change: Change) -> Result<(), StoreError> {
        let before = Replicator::reached(self);
        self.0.change(change)?;
        self.0.unapplied.check_after(before)
    }

    fn delete(&self, deletion: Deletion, resolved: Vec<Change>) -> Result<(), StoreError> {
        let before = Replicator::reached(self);
        self.0.delete(deletion, resolved)?;
        self.0.unapplied.check_after(before)
    }

    fn correct(&self, correction: &Correction) -> Result<(), StoreError> {
        let before = Replicator::reached(self);
        self.0.correct(correction)?;
        self.0.unapplied.check_after(before)
    }

    fn restore(&self, part: Part) -> Result<(), StoreError> {
        self.0.restore(part)
    }

    fn rollups(&self, batch: Vec<u8>, basis: u64) -> Result<Option<u64>, StoreError> {
        let head = CommandHeader { basis: Some(basis), ..Default::default() };
        let done = self.0.propose(head, batch)?;
        Ok((done.outcome == WriteOutcome::Written).then_some(done.index))
    }

    fn captured(&self, captured: Captured) -> Result<u64, StoreError> {
        self.0.capture(captured)
    }

    fn shards(&self) -> Option<Arc<dyn Shards>> {
        Some(Arc::new(MemberShards(self.0.clone())))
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

    fn known(&self, samples: &mut dyn Iterator<Item = &SampleInfo>) -> usize {
        self.0.writers.read().known(samples)
    }

    fn rank(&self, topic: &str) -> usize {
        let known = self.0.membership();
        let weight = |node: u64| {
            let mut hash = Sha256::new_with_prefix(node.to_le_bytes());
            hash.update(topic);
            hash.finalize()
        };
        let own = weight(self.0.node_id);
        let is_in = known.voter_ids().any(|node| node == self.0.node_id);
        let others = known.voter_ids().filter(|node| *node != self.0.node_id);
        // A learner ranks last.
        others.filter(|node| !is_in || weight(*node) > own).count().max(usize::from(!is_in))
    }

    fn is_over(&self) -> bool {
        self.0.raft.metrics().borrow().running_state.is_err()
    }

    fn trouble(&self) -> Option<String> {
        self.0.trouble()
    }

    fn introduce(&self, own: Option<(String, OnPeerDown)>) {
        let file = self.0.dir.join(BUS_ID_FILE);
        let written = match &own {
            Some((bus_id, on_peer_down)) => {
                // The previous run was killed, maybe before the peers knew its id.
                if let Ok(before) = fs::read_to_string(&file) {
                    on_peer_down(&before);
                }
                fs::write(&file, bus_id)
            }
            None => fs::remove_file(&file),
        };
        if let Err(error) = written {
            tracing::debug!(%error, "{}", file.display());
        }
        *self.0.bus_id.lock() = own;
    }

    fn reached(&self) -> u64 {
        *self.0.applied_index.borrow()
    }

    fn acknowledged(&self) -> u64 {
        self.0.acknowledged_index.load(Ordering::Acquire)
    }

    fn wait_for(&self, index: u64) -> bool {
        let wait = |own: Arc<Proposer>| async move { own.wait_applied(index, APPLY_TIMEOUT).await };
        Replicator::reached(self) >= index || self.0.wait(wait).flatten().is_some()
    }

    fn catch_up(&self) {
        if let Some(Some(last)) = self.0.wait(|own| async move { own.leader_last_index().await }) {
            self.wait_for(last);
        }
    }

    fn visit(&self, address: &str) -> io::Result<TcpStream> {
        self.0.link.connect(address, Service::Tasks)
    }

    fn welcome(&self, host: ConnectionHandler) {
        self.0.on_upgrade.lock().insert(Service::Tasks, host);
    }

    fn borrow(&self, volume: u64) -> Result<RemoteFiles, String> {
        self.0.remote_files(volume)
    }

    fn lost(&self) -> u64 {
        self.0.remote.lost.load(Ordering::Acquire)
    }

    fn shares(&self) -> Placement {
        self.0.shares()
    }

    fn arrange(&self, change: PlacementChange) -> Result<(), MembershipError> {
        self.0.arrange(change)
    }

    fn members(&self) -> Vec<Member> {
        self.0.wait(|own| async move { own.members().await }).unwrap_or_default()
    }

    fn condition(&self) -> Option<ClusterCondition> {
        let mut condition = self.0.condition.lock().clone();
        condition.has_leader = self.0.leader().is_some();
        condition.is_leader = self.0.is_leader();
        Some(condition)
    }

    fn compare_replicas(&self, request: u64) -> Option<Vec<Comparison>> {
        self.0.wait(|own| async move { own.poll_comparisons(request).await }).flatten()
    }

    fn members_with_damage(&self) -> Vec<(Member, u64)> {
        self.0.wait(|own| async move { own.members_with_damage().await }).unwrap_or_default()
    }

    fn remove(&self, address: &str) -> Result<(), MembershipError> {
        let address = address.to_owned();
        let removed = self.0.wait(|own| async move { own.remove(address).await });
        removed.unwrap_or_else(|| Err(MembershipError::Alone("this recorder is stopping".into())))
    }
}

/// The replicator after the cluster has stopped. It refuses writes, which would not be replicated.
#[derive(Debug)]
pub struct Stopped {
    pub tier: Option<Arc<dyn RemoteVolumes>>,
    /// So that a last query does not take one group's rows for all.
    pub shards: Arc<dyn Shards>,
}

impl Replicator for Stopped {
    fn rows(&self, _: Vec<u8>, _: Option<IdempotencyKey>) -> Result<WriteOutcome, StoreError> {
        Err(StoreError::Closed)
    }

    fn change(&self, _: Change) -> Result<(), StoreError> {
        Err(StoreError::Closed)
    }

    fn shards(&self) -> Option<Arc<dyn Shards>> {
        Some(self.shards.clone())
    }

    fn tier(&self) -> Option<Arc<dyn RemoteVolumes>> {
        self.tier.clone()
    }

    fn borrow(&self, volume: u64) -> Result<RemoteFiles, String> {
        RemoteVolumes::borrow(&**self.tier.as_ref().ok_or("the recorder has stopped")?, volume)
    }
}
