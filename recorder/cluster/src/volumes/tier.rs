//! Tiers in a cluster. Each replica of a volume moves its own copy to its own tier, and applies
//! deletions to it.
//!
//! A *tier* is object storage for old data. The code that fills it asks the cluster for two things:
//! to begin a volume on all replicas, and whether a volume may leave the disk.

use std::sync::Arc;

use tidewire_store::volumes::{RemoteVolumes, VolumeState};

use super::PlacementCommand;
use crate::raft::idempotency::IdempotencyKeys;
use crate::recorder::Recorder;

impl Recorder {
    /// This recorder's tier, once it has begun to use one.
    pub fn tier(&self) -> Option<Arc<dyn RemoteVolumes>> {
        if let Some(tier) = self.volumes.tier.get() {
            return Some(tier.clone());
        }
        let found = self.tier_access.find(self.dir.parent()?)?;
        Some(self.volumes.tier.get_or_init(|| found).clone())
    }

    /// Whether this recorder has a volume in its tier instead of on its disk.
    pub fn is_tiered(&self, state: &VolumeState) -> bool {
        state.volume.away.is_some() && self.tier().is_some_and(|tier| tier.holds(state.volume.id))
    }

    /// Whether this recorder has a current copy of a volume, on its disk or in its tier.
    pub fn has_copy(&self, state: &VolumeState) -> bool {
        state.volume.away.is_none() || self.is_tiered(state)
    }

    /// Whether the copy in this recorder's tier may have missed a deletion or correction.
    pub fn is_outdated(&self, volume: u64) -> bool {
        self.tier().is_some_and(|tier| tier.is_outdated(volume))
    }

    /// Whether this recorder has yet to fetch a volume, or to give it up.
    pub fn is_moving(&self, state: &VolumeState) -> bool {
        self.has_copy(state) != self.is_replica(state.volume.id)
            || self.is_outdated(state.volume.id)
    }

    /// Begins a volume on all voters, and returns whether that was committed. The leader then
    /// reduces its replicas to the replication factor.
    pub fn begin_volume(self: &Arc<Self>, until: i64) -> bool {
        if self.why_unwritable().is_some() {
            return false;
        }
        let members = self.members_blocking();
        // An older release would not understand the command.
        if members.iter().any(|member| member.answers && member.volumes.is_none()) {
            return false;
        }
        let replicas = self.membership().voter_ids().collect();
        self.propose_placement(PlacementCommand::Begin { until, replicas })
    }

    /// Whether this recorder may move a volume to its tier now. If so, it saves the
    /// Idempotency-Keys in that volume, which it needs at a start.
    pub fn release_volume(self: &Arc<Self>, volume: u64) -> bool {
        let Some(store) = self.store.upgrade() else { return false };
        if !self.is_replica(volume) || volume > self.snapshot_index() || self.is_outdated(volume) {
            return false;
        }
        let states = store.volumes();
        let Some(state) = states.iter().find(|state| state.volume.id == volume && state.is_ready)
        else {
            return false;
        };

        if let Err(error) = IdempotencyKeys::save(&store, state.content.first..=state.content.last)
        {
            tracing::warn!("volume {volume} stays on the disk: {error}");
            return false;
        }
        true
    }

    /// Returns the last entry that Raft's snapshot covers. A volume's id is an entry's index too.
    ///
    /// IMPORTANT: only volumes up to this entry leave the disk. After a crash later entries are
    /// applied again, and this recorder must be able to see whether the volume already has their
    /// samples.
    pub fn snapshot_index(&self) -> u64 {
        self.raft.metrics().borrow().snapshot.map_or(0, |id| id.index)
    }
}
