//! Reconciles the local volumes with the placement: fetches those of which this recorder is a
//! replica, and offloads the rest.
//!
//! A copy that the placement does not ask for is *spare*. It is given up only after all replicas
//! have confirmed theirs. A copy may also be in this recorder's *tier*, its object storage. Such a
//! copy is *outdated* from the installation of a snapshot until it is known to have missed nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tidewire_store::activity::Work;
use tidewire_store::volumes::{Content, RemoteFiles, VolumeState};
use tidewire_store::{Store, StoreError};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::fetch::VolumeUnavailable;
use super::own_copy::{OwnCopy, OwnCopyError};
use super::serve::is_from_tier;
use crate::raft::idempotency::IdempotencyKeys;
use crate::recorder::Recorder;
use crate::rpc::{Request, Response};

const TICK: Duration = Duration::from_secs(1);
const HISTORY_INTERVAL: Duration = Duration::from_secs(10);

/// A fetch leaves one part in this many of the free space for new data.
const RESERVE_FRACTION: u64 = 10;

/// A volume from a peer's tier is fetched while one part in this many of the disk stays free: a
/// tier may be larger than the disk.
const TIER_RESERVE_FRACTION: u64 = 4;

/// Why a volume cannot be moved now. The next round tries again.
#[derive(Debug, thiserror::Error)]
enum ReconcileError {
    #[error("the disk has no space for a volume of {bytes} bytes that is placed on this recorder")]
    NoSpace { bytes: u64 },
    #[error(
        "the disk is too full for more of the other replicas' tiered data; this recorder needs a \
         --tier, too"
    )]
    NeedsTier,
    #[error("this recorder has not caught up with a leader")]
    Lagging,
    #[error("{address} does not report its volumes")]
    SilentReplica { address: String },
    #[error("{0}")]
    Tier(String),
    #[error(transparent)]
    Unavailable(#[from] VolumeUnavailable),
    #[error(transparent)]
    OwnCopy(#[from] OwnCopyError),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error(transparent)]
    Task(#[from] tokio::task::JoinError),
}

impl ReconcileError {
    /// Whether a copy that is set aside is needed, and cannot be brought up to date.
    fn is_unusable_copy(&self) -> bool {
        matches!(self, Self::OwnCopy(error) if !matches!(error, OwnCopyError::Lagging))
    }
}

/// Runs as long as the cluster does.
pub async fn run(recorder: Arc<Recorder>, store: Arc<Store>) {
    let mut last_problem = None;
    loop {
        sleep(TICK).await;
        if recorder.has_raft_stopped() {
            return;
        }

        let recorder = recorder.clone();
        let store = store.clone();
        let round = spawn_blocking(move || reconcile(&recorder, &store));
        let result = round.await.unwrap_or_else(|error| Err(error.into()));

        let problem = result.err().map(|error| error.to_string());
        if problem != last_problem
            && let Some(error) = &problem
        {
            tracing::warn!("volumes cannot be moved to their replicas yet: {error}");
        }
        last_problem = problem;
    }
}

/// Keeps the history of rewrites short, for as long as the cluster runs.
pub async fn run_history_upkeep(recorder: Arc<Recorder>) {
    loop {
        sleep(HISTORY_INTERVAL).await;
        shorten_history(&recorder).await;
    }
}

/// Forgets the rewrites that no member's copies can have missed.
async fn shorten_history(recorder: &Recorder) {
    if recorder.volumes.history.lock().is_empty() {
        return;
    }
    let mut needed_after = recorder.rewrites_needed_after();
    for peer in recorder.other_members() {
        let reported = peer.status().await.and_then(|status| status.rewrites_needed_after);
        let Some(reported) = reported else { return };
        needed_after = needed_after.min(reported);
    }
    recorder.volumes.history.lock().forget_through(needed_after);
}

/// Does what it can, and returns the first error.
fn reconcile(recorder: &Arc<Recorder>, store: &Store) -> Result<(), ReconcileError> {
    let states = store.volumes();
    if states.is_empty() {
        return Ok(());
    }

    // Fetches come first: peers may be waiting for them.
    let mut errors = obtain_absent(recorder, store, &states);
    give_up_spare(recorder, store, &states, &mut errors);
    errors.extend(give_up_outvoted(recorder, store, &states).err());
    errors.extend(release_needless_copies(recorder, store).err().map(ReconcileError::Io));
    errors.into_iter().next().map_or(Ok(()), Err)
}

/// Gets the volumes that this recorder lacks, and reports its own copies that cannot be used.
fn obtain_absent(
    recorder: &Arc<Recorder>,
    store: &Store,
    states: &[VolumeState],
) -> Vec<ReconcileError> {
    let mut errors = Vec::new();
    let mut unusable = BTreeSet::new();
    for state in states.iter().filter(|state| !recorder.has_copy(state)) {
        let Err(error) = obtain(recorder, store, state) else { continue };
        if error.is_unusable_copy() {
            unusable.insert(state.volume.id);
        }
        errors.push(error);
    }

    *recorder.volumes.unusable_copies.lock() = unusable;
    let failure = errors.iter().find(|error| error.is_unusable_copy());
    store.activity().note_outcome(Work::Snapshot, failure);
    errors
}

/// Gets a volume of which this recorder is a replica, or of which it has the last copy.
fn obtain(
    recorder: &Arc<Recorder>,
    store: &Store,
    state: &VolumeState,
) -> Result<(), ReconcileError> {
    let id = state.volume.id;
    let is_replica = recorder.is_replica(id);
    let own_copy = if recorder.is_lost(id) { None } else { OwnCopy::find(recorder, state.volume) };
    match &own_copy {
        Some(own_copy) if own_copy.reinstate()? => return Ok(()),
        None if !is_replica => return Ok(()),
        _ => {}
    }

    // By this count the store notices a change of its rows during the copy, which the copy may
    // lack.
    let change_count = store.change_count();
    let unavailable = match recorder.list_from_peers(id) {
        Ok(_) if !is_replica => return Ok(()),
        Ok(files) => {
            check_space(store, state)?;
            check_space_for_tiered(store, &files)?;
            // The peer may be ahead by a deletion, and its copy would then differ from the others
            // at this recorder's entry. Once that is applied here, the count has changed.
            if !recorder.catch_up_blocking() {
                return Err(ReconcileError::Lagging);
            }
            store.restore_volume(id, &files, change_count)?;
            return Ok(());
        }
        Err(unavailable) => unavailable,
    };

    let is_wanted = |own_copy: &OwnCopy<'_>| match unavailable {
        VolumeUnavailable::NoPeerHasIt { .. } => true,
        VolumeUnavailable::PeersFailed { .. } => is_replica && !own_copy.is_suspect(),
        VolumeUnavailable::Lagging | VolumeUnavailable::Tier(_) => false,
    };
    let Some(own_copy) = own_copy.filter(is_wanted) else { return Err(unavailable.into()) };
    check_space(store, state)?;
    Ok(own_copy.restore(store)?)
}

/// Gives up the copies that are set aside, of volumes that this recorder has again or that are
/// lost.
fn release_needless_copies(recorder: &Recorder, store: &Store) -> std::io::Result<()> {
    if recorder.volumes.set_aside.lock().is_empty() {
        return Ok(());
    }
    let present = store.volumes().into_iter().filter(|state| recorder.has_copy(state));
    let present: BTreeSet<u64> = present.map(|state| state.volume.id).collect();
    recorder.release_own_copies(|id| present.contains(&id) || recorder.is_lost(id))
}

/// Removes the copies that differ from the majority. The next round fetches them again.
fn give_up_outvoted(
    recorder: &Recorder,
    store: &Store,
    states: &[VolumeState],
) -> Result<(), ReconcileError> {
    for state in states.iter().filter(|state| state.volume.id <= recorder.snapshot_index()) {
        let id = state.volume.id;
        if recorder.volumes.outvoted.lock().remove(&id) {
            tracing::warn!(
                "this recorder's copy of volume {id} differs from the majority, and is fetched again"
            );
            remove_copy(recorder, store, state, || true)?;
        }
    }
    Ok(())
}

fn give_up_spare(
    recorder: &Arc<Recorder>,
    store: &Store,
    states: &[VolumeState],
    errors: &mut Vec<ReconcileError>,
) {
    // A later volume stays, because a crash would have its entries applied again.
    let snapshot_index = recorder.snapshot_index();
    let has_copy = |state: &VolumeState| {
        let is_in_tier = recorder.is_tiered(state) || recorder.is_outdated(state.volume.id);
        state.is_ready || is_in_tier || OwnCopy::find(recorder, state.volume).is_some()
    };
    let mut spare = BTreeMap::new();
    for state in states {
        let id = state.volume.id;
        if id <= snapshot_index && !recorder.is_replica(id) && has_copy(state) {
            spare.insert(id, state);
        }
    }

    let (confirmed, silence) = confirmed_by_replicas(recorder, spare.keys().copied().collect());
    errors.extend(silence);
    for id in confirmed {
        // This recorder may have become a replica meanwhile, and confirmed the volume to a peer.
        errors.extend(remove_copy(recorder, store, spare[&id], || !recorder.is_replica(id)).err());
    }
}

/// Removes a volume that other recorders have, from the tier and from the disk. `is_unwanted` has
/// the last word, while the volume cannot be confirmed to a peer.
fn remove_copy(
    recorder: &Recorder,
    store: &Store,
    state: &VolumeState,
    is_unwanted: impl FnOnce() -> bool,
) -> Result<(), ReconcileError> {
    let id = state.volume.id;
    if state.is_ready {
        let Content { first, last, .. } = state.content;
        IdempotencyKeys::save(store, first..=last)?;
    }

    let _lock = recorder.volumes.offload_lock.lock();
    if !is_unwanted() {
        return Ok(());
    }
    // IMPORTANT: objects that are partly deleted must not be on an inventory.
    recorder.release_own_copies(|own| own == id)?;
    if let Some(tier) = recorder.tier() {
        tier.discard(id).map_err(ReconcileError::Tier)?;
    }
    store.offload_volume(id)?;
    Ok(())
}

fn check_space(store: &Store, state: &VolumeState) -> Result<(), ReconcileError> {
    let bytes = state.content.bytes;
    if store.free_bytes().is_some_and(|free| free - free / RESERVE_FRACTION < bytes) {
        return Err(ReconcileError::NoSpace { bytes });
    }
    Ok(())
}

fn check_space_for_tiered(store: &Store, files: &RemoteFiles) -> Result<(), ReconcileError> {
    let tiered = files.iter().filter(|file| is_from_tier(file.item.number));
    let bytes: u64 = tiered.map(|file| file.item.bytes).sum();
    let reserve = |free: u64| (free + store.stats().bytes_on_disk) / TIER_RESERVE_FRACTION;
    match store.free_bytes() {
        Some(free) if bytes > 0 && free < bytes + reserve(free) => Err(ReconcileError::NeedsTier),
        _ => Ok(()),
    }
}

/// Returns those of the volumes `ids` that all their replicas have, and an error if a replica does
/// not respond.
fn confirmed_by_replicas(
    recorder: &Arc<Recorder>,
    mut ids: BTreeSet<u64>,
) -> (BTreeSet<u64>, Option<ReconcileError>) {
    let membership = recorder.membership();
    let placement = recorder.volumes.placement.read().clone();
    let mut by_replica: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
    for id in &ids {
        let Some(placed) = placement.volumes.get(id) else { continue };
        for replica in &placed.replicas {
            by_replica.entry(*replica).or_default().push(*id);
        }
    }

    let mut silence = None;
    for (replica, volumes) in by_replica {
        let mut unconfirmed: BTreeSet<u64> = volumes.iter().copied().collect();
        // A replica that is no longer a member confirms nothing.
        if let Some(node) = membership.membership().get_node(&replica) {
            match recorder.call_blocking(&node.addr, Request::Has { volumes }) {
                Ok((Response::Has { volumes }, _)) => {
                    unconfirmed.retain(|id| !volumes.contains(id))
                }
                _ => silence = Some(ReconcileError::SilentReplica { address: node.addr.clone() }),
            }
        }
        ids.retain(|id| !unconfirmed.contains(id));
    }
    (ids, silence)
}

impl Recorder {
    /// Returns those of `volumes` that this recorder stores and is a replica of. The peer that asks
    /// may then give up its own copies.
    pub fn confirm_volumes(&self, store: &Store, volumes: &[u64]) -> Vec<u64> {
        let _lock = self.volumes.offload_lock.lock();
        let placement = self.volumes.placement.read();
        store
            .volumes()
            .into_iter()
            .filter(|state| volumes.contains(&state.volume.id))
            .filter(|state| state.is_ready || self.is_tiered(state))
            .map(|state| state.volume.id)
            .filter(|id| placement.volumes.contains_key(id) && placement.keeps(*id, self.node_id))
            .collect()
    }
}
