//! Shows and changes the placement, for `tidewire cluster`.

use std::collections::HashMap;
use std::sync::Arc;

use tidewire_store::replication::{MembershipError, Placement, PlacementChange, VolumePlacement};
use tidewire_store::volumes::{Content, VolumeState};

use super::{PlacedVolume, PlacementCommand};
use crate::proposer::Proposer;

impl Proposer {
    pub fn shares(&self) -> Placement {
        let placement = self.volumes.placement.read().clone();
        let addresses: HashMap<u64, String> = self.addresses();
        let own = self.store.upgrade().map(|store| store.volumes()).unwrap_or_default();
        let own: HashMap<u64, Content> =
            own.into_iter().map(|own| (own.volume.id, own.content)).collect();
        let share = |(id, placed): (&u64, &PlacedVolume)| {
            let Content { first, last, rows, samples, bytes, .. } =
                own.get(id).copied().unwrap_or_default();
            let keepers =
                placed.replicas.iter().filter_map(|it| addresses.get(it)).cloned().collect();
            VolumePlacement { volume: *id, first, last, rows, samples, bytes, keepers }
        };
        let volumes = placement.volumes.iter().filter(|(_, it)| !it.lost).map(share).collect();
        Placement { copies: placement.copies, after_s: placement.after_s, volumes }
    }

    fn addresses(&self) -> HashMap<u64, String> {
        self.membership().nodes().map(|(id, node)| (*id, node.addr.clone())).collect()
    }

    /// Validates a change and proposes it.
    pub fn arrange(self: &Arc<Self>, change: PlacementChange) -> Result<(), MembershipError> {
        let members = self.wait(|own| async move { own.members().await }).unwrap_or_default();
        let impossible = |what| Err(MembershipError::Impossible(what));
        if let Some(old) = members.iter().find(|it| it.answers && it.volumes.is_none()) {
            let what =
                format!("{} runs an older release, which does not support this", old.address);
            return impossible(what);
        }
        let addresses = self.addresses();
        let node = |address: String| {
            let known = addresses.iter().find(|(_, known)| **known == address);
            known.map(|(node, _)| *node).ok_or_else(|| {
                let mut known: Vec<&str> = addresses.values().map(String::as_str).collect();
                known.sort_unstable();
                MembershipError::Unknown { address, known: known.join(", ") }
            })
        };
        let command = match change {
            PlacementChange::All { copies: Some(0), .. } => {
                return impossible("a volume needs a replica: copies must be at least 1".into());
            }
            PlacementChange::All { copies, after_s } => {
                PlacementCommand::Configure { copies, after_s }
            }
            PlacementChange::Drain { address, stays } => {
                PlacementCommand::Drain { node: node(address)?, stays }
            }
            PlacementChange::GiveUp { volume } => {
                if !self.volumes.placement.read().volumes.contains_key(&volume) {
                    return Err(unknown(volume));
                }
                if let Some(silent) = members.iter().find(|it| !it.answers) {
                    return impossible(format!(
                        "{} may have it: start it, or remove it if it is permanently lost (tidewire cluster remove)",
                        silent.address
                    ));
                }
                let own = self.store.upgrade().map(|store| store.volumes()).unwrap_or_default();
                let is_here = |it: &VolumeState| it.volume.id == volume && it.volume.away.is_none();
                if own.iter().any(is_here) || self.remote_files(volume).is_ok() {
                    return impossible(format!(
                        "volume {volume} is available: there is nothing to give up"
                    ));
                }
                PlacementCommand::GiveUp { volume }
            }
            PlacementChange::Move { volume, from, to } => {
                let (old, new) = (node(from.clone())?, node(to.clone())?);
                let placed = self.volumes.placement.read().volumes.get(&volume).cloned();
                let mut replicas = placed.ok_or_else(|| unknown(volume))?.replicas;
                if old == new {
                    return impossible(format!("{from} is named twice"));
                }
                if !replicas.remove(&old) {
                    return impossible(format!("{from} has no replica of volume {volume}"));
                }
                if !replicas.insert(new) {
                    return impossible(format!("{to} already has a replica of volume {volume}"));
                }
                PlacementCommand::Assign { volume, replicas }
            }
        };
        let alone =
            || MembershipError::Alone(self.trouble().unwrap_or_else(|| "no response".into()));
        self.propose_placement(command).then_some(()).ok_or_else(alone)
    }
}

fn unknown(volume: u64) -> MembershipError {
    MembershipError::Impossible(format!(
        "there is no volume {volume}: see tidewire cluster volumes"
    ))
}
