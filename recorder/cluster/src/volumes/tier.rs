//! Tiers in a cluster. Each replica of a volume moves its own copy to its own tier, and applies deletions to it.

use std::path::Path;
use std::sync::Arc;

use tidewire_store::volumes::{Content, RemoteVolumes, VolumeState, find_tier};

use super::PlacementCommand;
use crate::identity::Identity;
use crate::proposer::Proposer;
use crate::raft::files;
use crate::raft::idempotency::IdempotencyKeys;
use crate::snapshot::DIR;
use crate::{Cluster, ClusterError};

impl Cluster {
    /// The node id of the recorder of a folder; `None` if that belongs to no cluster.
    ///
    /// # Errors
    /// The recorder's files cannot be read.
    #[doc(hidden)]
    pub fn node_id(dir: &Path) -> Result<Option<u64>, ClusterError> {
        Ok(files::read::<Identity>(&dir.join(DIR).join(Identity::FILE))?.map(|it| it.node))
    }
}

impl Proposer {
    /// This recorder's tier, once it has begun to use one.
    pub fn tier(&self) -> Option<Arc<dyn RemoteVolumes>> {
        if let Some(tier) = self.volumes.tier.get() {
            return Some(tier.clone());
        }
        let found = find_tier(self.dir.parent()?)?;
        Some(self.volumes.tier.get_or_init(|| found).clone())
    }

    pub fn is_tiered(&self, own: &VolumeState) -> bool {
        own.volume.away.is_some() && self.tier().is_some_and(|tier| tier.holds(own.volume.id))
    }

    /// Whether its copy in the tier has to be replaced by that of another replica.
    pub fn is_outdated(&self, volume: u64) -> bool {
        self.tier().is_some_and(|tier| tier.is_outdated(volume))
    }

    /// Whether this recorder has yet to fetch a volume, or to give it up.
    pub fn is_moving(&self, own: &VolumeState) -> bool {
        let is_stored = own.volume.away.is_none() || self.is_tiered(own);
        is_stored != self.is_replica(own.volume.id) || self.is_outdated(own.volume.id)
    }

    /// Begins a volume on all voters. The leader then reduces its replicas to the replication factor.
    pub fn begin_volume(self: &Arc<Self>, until: i64) -> bool {
        if self.trouble().is_some() {
            return false;
        }
        let members = self.wait(|own| async move { own.members().await }).unwrap_or_default();
        // An older release would not understand the command.
        if members.iter().any(|member| member.answers && member.volumes.is_none()) {
            return false;
        }
        let replicas = self.membership().voter_ids().collect();
        self.propose_placement(PlacementCommand::Begin { until, replicas })
    }

    /// Whether this recorder may move a volume to its tier now. If so, it saves what it needs at a start.
    pub fn release_volume(self: &Arc<Self>, volume: u64) -> bool {
        let Some(store) = self.store.upgrade() else { return false };
        if !self.is_replica(volume) || volume > self.snapshot_index() || self.is_outdated(volume) {
            return false;
        }
        let own = store.volumes().into_iter().find(|own| own.volume.id == volume && own.is_ready);
        let Some(Content { first, last, .. }) = own.map(|own| own.content) else { return false };
        let saved = IdempotencyKeys::save(&store, first..=last);
        saved
            .inspect_err(|error| tracing::warn!("volume {volume} stays on the disk: {error}"))
            .is_ok()
    }

    /// IMPORTANT: only volumes up to this entry leave the disk. After a crash later entries are applied again, and this recorder must
    /// be able to see whether the volume already has their samples.
    pub fn snapshot_index(&self) -> u64 {
        self.raft.metrics().borrow().snapshot.map_or(0, |id| id.index)
    }
}
