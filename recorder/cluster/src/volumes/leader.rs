//! The leader's part: it begins volumes and assigns their replicas.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use tidewire_store::Store;
use tidewire_store::replication::Member;
use tidewire_store::store::now_ns;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::plan::{Disk, Planner, Volume};
use super::{PlacedVolume, Placement, PlacementCommand};
use crate::proposer::Proposer;

const ROUND_INTERVAL: Duration = Duration::from_secs(2);

/// Volumes that get new replicas in one round.
const MAX_CHANGES_PER_ROUND: usize = 64;

/// A volume has at least one part in this many of all bytes, which bounds their number.
const MIN_VOLUME_FRACTION: u64 = 64;

const VOLUME_BYTES: (u64, u64) = (64 << 10, 16 << 30);

/// Runs as long as the cluster does.
pub async fn run(proposer: Arc<Proposer>, store: Arc<Store>) {
    // The last known capacity of each member's disk.
    let mut capacity = HashMap::new();
    loop {
        sleep(ROUND_INTERVAL).await;
        if proposer.raft.metrics().borrow().running_state.is_err() {
            return;
        }
        if !proposer.is_leader() {
            continue;
        }
        let placement = proposer.volumes.placement.read().clone();
        let known = proposer.membership();
        let voters = known.voter_ids().count();
        if placement.volumes.is_empty() && voters <= placement.copies {
            continue;
        }
        let nodes = known.nodes().map(|(id, node)| (node.addr.clone(), *id)).collect();
        let members = proposer.members().await;
        let (proposer, store) = (proposer.clone(), store.clone());
        let round = move || {
            arrange(&proposer, &store, &placement, &nodes, &members, &mut capacity);
            capacity
        };
        capacity = spawn_blocking(round).await.unwrap_or_default();
    }
}

fn arrange(
    proposer: &Arc<Proposer>,
    store: &Store,
    placement: &Placement,
    nodes: &HashMap<String, u64>,
    members: &[Member],
    capacity: &mut HashMap<u64, u64>,
) {
    let has_volumes = |member: &Member| member.answers && member.volumes.is_some();
    if placement.volumes.is_empty() && !members.iter().all(has_volumes) {
        // An older release would not understand the commands.
        return;
    }
    let mut disks = BTreeMap::new();
    for member in members.iter().filter(|member| member.votes) {
        let Some(node) = nodes.get(&member.address) else { continue };
        if let Some(free) = member.free_bytes {
            capacity.insert(*node, member.bytes_on_disk + free);
        }
        let takes = member.answers && !member.full && capacity.contains_key(node);
        let disk = Disk {
            capacity: capacity.get(node).copied().unwrap_or_default(),
            takes,
            leaves: placement.leaving.contains(node),
        };
        disks.insert(*node, disk);
    }
    let own = store.volumes();
    let bytes: HashMap<u64, u64> =
        own.iter().map(|own| (own.volume.id, own.content.bytes)).collect();
    let volume = |(id, placed): (&u64, &PlacedVolume)| Volume {
        id: *id,
        bytes: bytes.get(id).copied().unwrap_or_default(),
        replicas: placed.replicas.clone(),
    };
    let there = placement.volumes.iter().filter(|(_, placed)| !placed.lost);
    let volumes: Vec<Volume> = there.map(volume).collect();
    let copies = placement.copies;
    let mut planner = Planner::new(&disks, &volumes);
    if disks.len() > copies {
        let away: u64 = own.iter().filter_map(|own| own.volume.away).map(|away| away.bytes).sum();
        let here = members.iter().find(|member| member.here);
        let all = here.map_or(0, |here| here.bytes_on_disk) + away;
        let enough = (all / MIN_VOLUME_FRACTION).clamp(VOLUME_BYTES.0, VOLUME_BYTES.1);
        let latest =
            now_ns().saturating_sub_unsigned(placement.after_s.saturating_mul(1_000_000_000));
        if let Some(until) = store.next_volume(latest, enough) {
            let replicas = planner.begin(enough, copies);
            if replicas.len() == copies {
                proposer.propose_placement(PlacementCommand::Begin { until, replicas });
            }
        }
    }
    for (volume, replicas) in planner.changes(&volumes, copies, MAX_CHANGES_PER_ROUND) {
        if !proposer.propose_placement(PlacementCommand::Assign { volume, replicas }) {
            break;
        }
    }
}
