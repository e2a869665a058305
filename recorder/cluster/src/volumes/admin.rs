//! Shows and changes the *placement*, for `tidewire cluster`: which recorders store each volume of
//! old data.
//!
//! Operators name recorders by address, and the Raft log names them by node id. A change is
//! validated here, since a command cannot be refused once it is in the log.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use tidewire_store::replication::{
    Member, MembershipError, Placement, PlacementChange, VolumePlacement,
};
use tidewire_store::volumes::{Content, VolumeState};
use tokio::time::{sleep, timeout};

use super::PlacementCommand;
use crate::recorder::{APPLY_TIMEOUT, Recorder};

const STATUS_POLL_INTERVAL: Duration = Duration::from_millis(50);

impl Recorder {
    /// Lists the settings, and each volume that is not lost with its content and its replicas.
    pub fn describe_placement(&self) -> Placement {
        let placement = self.volumes.placement.read().clone();
        let addresses: HashMap<u64, String> = self.addresses();
        let contents: HashMap<u64, Content> = self
            .local_volumes()
            .into_iter()
            .map(|state| (state.volume.id, state.content))
            .collect();

        let mut volumes = Vec::new();
        for (id, placed) in placement.volumes.iter().filter(|(_, placed)| !placed.lost) {
            let Content { first, last, rows, samples, bytes, .. } =
                contents.get(id).copied().unwrap_or_default();
            let keepers =
                placed.replicas.iter().filter_map(|node| addresses.get(node)).cloned().collect();
            volumes.push(VolumePlacement {
                volume: *id,
                first,
                last,
                rows,
                samples,
                bytes,
                keepers,
            });
        }
        Placement { copies: placement.copies, after_s: placement.after_s, volumes }
    }

    /// Validates a change and proposes it.
    pub fn change_placement(
        self: &Arc<Self>,
        change: PlacementChange,
    ) -> Result<(), MembershipError> {
        let members = self.members_blocking();
        if let Some(old) = members.iter().find(|member| member.answers && member.volumes.is_none())
        {
            let what =
                format!("{} runs an older release, which does not support this", old.address);
            return impossible(what);
        }

        let addresses = self.addresses();
        let command = match change {
            PlacementChange::All { copies: Some(0), .. } => {
                return impossible("a volume needs a replica: copies must be at least 1".into());
            }
            PlacementChange::All { copies, after_s } => {
                PlacementCommand::Configure { copies, after_s }
            }
            PlacementChange::Drain { address, stays } => {
                PlacementCommand::Drain { node: node_at(&addresses, &address)?, stays }
            }
            PlacementChange::GiveUp { volume } => {
                self.require_lost(volume, &members)?;
                PlacementCommand::GiveUp { volume }
            }
            PlacementChange::Move { volume, from, to } => {
                self.plan_move(volume, &from, &to, &addresses)?
            }
        };

        if !self.propose_placement(command) {
            let reason = self.why_unwritable().unwrap_or_else(|| "no response".into());
            return Err(MembershipError::Alone(reason));
        }
        Ok(())
    }

    /// Fails unless all members respond, and none of them has a copy of the volume that can be used.
    fn require_lost(
        self: &Arc<Self>,
        volume: u64,
        members: &[Member],
    ) -> Result<(), MembershipError> {
        if !self.volumes.placement.read().volumes.contains_key(&volume) {
            return Err(unknown_volume(volume));
        }
        if let Some(silent) = members.iter().find(|member| !member.answers) {
            return impossible(format!(
                "{} may have it: start it, or remove it if it is permanently lost (tidewire \
                 cluster remove)",
                silent.address
            ));
        }

        // IMPORTANT: this comes first, or a copy that is restored in between would be overlooked.
        if let Some(busy) = members.iter().find(|member| self.may_restore(member, volume)) {
            return impossible(format!(
                "{} is catching up, and may have volume {volume} afterwards: wait for that",
                busy.address
            ));
        }

        let is_here =
            |state: &VolumeState| state.volume.id == volume && state.volume.away.is_none();
        // A cached failure may be outdated.
        let is_served =
            || self.remote_files(volume).is_ok() || self.list_from_peers(volume).is_ok();
        if self.local_volumes().iter().any(is_here) || is_served() {
            return impossible(format!(
                "volume {volume} is available: there is nothing to give up"
            ));
        }
        Ok(())
    }

    /// Whether a member lags behind this recorder, or has a copy that is yet to be brought up to date.
    fn may_restore(self: &Arc<Self>, member: &Member, volume: u64) -> bool {
        let own_index = *self.applied_index.borrow();
        let peer = self.peer(&member.address);
        let caught_up = async move {
            loop {
                match peer.status().await {
                    Some(status) if status.applied >= own_index => return status,
                    _ => sleep(STATUS_POLL_INTERVAL).await,
                }
            }
        };
        let status = self.block_on(|_| async { timeout(APPLY_TIMEOUT, caught_up).await.ok() });
        status.flatten().is_none_or(|status| status.restorable_volumes.contains(&volume))
    }

    /// Returns the command that moves one replica of a volume between two addresses.
    fn plan_move(
        &self,
        volume: u64,
        from: &str,
        to: &str,
        addresses: &HashMap<u64, String>,
    ) -> Result<PlacementCommand, MembershipError> {
        let old = node_at(addresses, from)?;
        let new = node_at(addresses, to)?;
        let placed = self.volumes.placement.read().volumes.get(&volume).cloned();
        let mut replicas = placed.ok_or_else(|| unknown_volume(volume))?.replicas;

        if old == new {
            return impossible(format!("{from} is named twice"));
        }
        if !replicas.remove(&old) {
            return impossible(format!("{from} has no replica of volume {volume}"));
        }
        if !replicas.insert(new) {
            return impossible(format!("{to} already has a replica of volume {volume}"));
        }
        Ok(PlacementCommand::Assign { volume, replicas })
    }

    /// Returns the address of each member, by its node id.
    fn addresses(&self) -> HashMap<u64, String> {
        self.membership().nodes().map(|(id, node)| (*id, node.addr.clone())).collect()
    }

    /// Returns the volumes that the store knows, including those that it has offloaded.
    fn local_volumes(&self) -> Vec<VolumeState> {
        self.store.upgrade().map(|store| store.volumes()).unwrap_or_default()
    }
}

fn node_at(addresses: &HashMap<u64, String>, address: &str) -> Result<u64, MembershipError> {
    if let Some((node, _)) = addresses.iter().find(|(_, known)| *known == address) {
        return Ok(*node);
    }
    let mut known: Vec<&str> = addresses.values().map(String::as_str).collect();
    known.sort_unstable();
    Err(MembershipError::Unknown { address: address.to_owned(), known: known.join(", ") })
}

fn impossible<T>(what: String) -> Result<T, MembershipError> {
    Err(MembershipError::Impossible(what))
}

fn unknown_volume(volume: u64) -> MembershipError {
    MembershipError::Impossible(format!(
        "there is no volume {volume}: see tidewire cluster volumes"
    ))
}
