//! The leader's part in placing old data: it begins volumes and assigns their replicas.
//!
//! In each round it polls the members' disks, asks the [`Planner`], and commits the result to the
//! Raft log. The recorders then move the files by themselves.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use tidewire_store::Store;
use tidewire_store::replication::Member;
use tidewire_store::store::now_ns;
use tidewire_store::volumes::VolumeState;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::plan::{Disk, Planner, Volume};
use super::{Placement, PlacementCommand};
use crate::recorder::Recorder;

const ROUND_INTERVAL: Duration = Duration::from_secs(2);

/// Volumes that get new replicas in one round.
const MAX_CHANGES_PER_ROUND: usize = 64;

/// A volume has at least one part in this many of all bytes, which bounds their number.
const MIN_VOLUME_FRACTION: u64 = 64;

const MIN_VOLUME_BYTES: u64 = 64 << 10;

/// A volume of this size is large enough, whatever its fraction of all bytes.
const SUFFICIENT_VOLUME_BYTES: u64 = 16 << 30;

const NS_PER_SECOND: u64 = 1_000_000_000;

/// The last known size of each member's disk, by node id. It outlasts the rounds in which a member
/// does not respond.
type DiskCapacities = HashMap<u64, u64>;

/// Runs as long as the cluster does.
pub async fn run(recorder: Arc<Recorder>, store: Arc<Store>) {
    let mut capacities = DiskCapacities::new();
    loop {
        sleep(ROUND_INTERVAL).await;
        if recorder.has_raft_stopped() {
            return;
        }
        if !recorder.is_leader() {
            continue;
        }

        let placement = recorder.volumes.placement.read().clone();
        let membership = recorder.membership();
        let voters = membership.voter_ids().count();
        if placement.volumes.is_empty() && voters <= placement.copies {
            // Every recorder has to keep everything anyway.
            continue;
        }

        let round = PlacementRound {
            recorder: recorder.clone(),
            store: store.clone(),
            placement,
            node_ids: membership.nodes().map(|(id, node)| (node.addr.clone(), *id)).collect(),
            members: recorder.members().await,
        };
        let task = spawn_blocking(move || {
            round.run(&mut capacities);
            capacities
        });
        capacities = task.await.unwrap_or_default();
    }
}

/// What the leader knows at the start of a round.
struct PlacementRound {
    recorder: Arc<Recorder>,
    store: Arc<Store>,
    placement: Placement,
    /// The node id of each member, by its address.
    node_ids: HashMap<String, u64>,
    members: Vec<Member>,
}

impl PlacementRound {
    fn run(&self, capacities: &mut DiskCapacities) {
        let supports_volumes = |member: &Member| member.answers && member.volumes.is_some();
        if self.placement.volumes.is_empty() && !self.members.iter().all(supports_volumes) {
            // An older release would not understand the commands.
            return;
        }

        let disks = self.disks(capacities);
        let states = self.store.volumes();
        let volumes = self.volumes(&states);
        let mut planner = Planner::new(&disks, &volumes);

        let copies = self.placement.copies;
        if disks.len() > copies {
            self.begin_volume_if_due(&mut planner, &states);
        }
        for (volume, replicas) in planner.changes(&volumes, copies, MAX_CHANGES_PER_ROUND) {
            if !self.recorder.propose_placement(PlacementCommand::Assign { volume, replicas }) {
                break;
            }
        }
    }

    /// Returns the disk of each voter by node id, and notes the capacities that were reported.
    fn disks(&self, capacities: &mut DiskCapacities) -> BTreeMap<u64, Disk> {
        let mut disks = BTreeMap::new();
        for member in self.members.iter().filter(|member| member.votes) {
            let Some(node) = self.node_ids.get(&member.address) else { continue };
            if let Some(free) = member.free_bytes {
                capacities.insert(*node, member.bytes_on_disk + free);
            }
            let disk = Disk {
                capacity: capacities.get(node).copied().unwrap_or_default(),
                accepts_volumes: member.answers && !member.full && capacities.contains_key(node),
                is_draining: self.placement.leaving.contains(node),
            };
            disks.insert(*node, disk);
        }
        disks
    }

    /// Returns the volumes that are not lost, with the sizes that this recorder knows.
    fn volumes(&self, states: &[VolumeState]) -> Vec<Volume> {
        let bytes: HashMap<u64, u64> =
            states.iter().map(|state| (state.volume.id, state.content.bytes)).collect();
        self.placement
            .volumes
            .iter()
            .filter(|(_, placed)| !placed.lost)
            .map(|(id, placed)| Volume {
                id: *id,
                bytes: bytes.get(id).copied().unwrap_or_default(),
                replicas: placed.replicas.clone(),
            })
            .collect()
    }

    /// Begins a volume if there is enough old data for one, and enough recorders can take it.
    fn begin_volume_if_due(&self, planner: &mut Planner, states: &[VolumeState]) {
        let wanted_bytes = (self.total_bytes(states) / MIN_VOLUME_FRACTION)
            .clamp(MIN_VOLUME_BYTES, SUFFICIENT_VOLUME_BYTES);
        let min_age_ns = self.placement.after_s.saturating_mul(NS_PER_SECOND);
        let latest = now_ns().saturating_sub_unsigned(min_age_ns);
        let Some(until) = self.store.next_volume(latest, wanted_bytes) else { return };

        let replicas = planner.begin(wanted_bytes, self.placement.copies);
        if replicas.len() == self.placement.copies {
            self.recorder.propose_placement(PlacementCommand::Begin { until, replicas });
        }
    }

    /// Returns the size of one complete copy of the group's data.
    fn total_bytes(&self, states: &[VolumeState]) -> u64 {
        let offloaded = states.iter().filter_map(|state| state.volume.away);
        let offloaded_bytes: u64 = offloaded.map(|content| content.bytes).sum();
        let this_member = self.members.iter().find(|member| member.here);
        this_member.map_or(0, |member| member.bytes_on_disk) + offloaded_bytes
    }
}
