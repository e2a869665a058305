//! Reconciles the local volumes with the placement: fetches those of which this recorder is a
//! replica, and offloads the rest.
//!
//! A copy that the placement does not ask for is *spare*. It is given up only after all replicas
//! have confirmed theirs. A copy may also be in this recorder's *tier*, its object storage. Such a
//! copy is *outdated* if a snapshot has made the recorder skip changes of its rows.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tidewire_store::volumes::{Content, Item, RemoteFile, RemoteFiles, VolumeState};
use tidewire_store::{Store, StoreError, StoreOptions};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::fetch::VolumeUnavailable;
use super::serve::is_from_tier;
use crate::raft::files::CLUSTER_DIR;
use crate::raft::idempotency::IdempotencyKeys;
use crate::recorder::{APPLY_TIMEOUT, Recorder};
use crate::rpc::{Request, Response};
use crate::snapshot::REPLACED_DIR;

const TICK: Duration = Duration::from_secs(1);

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
    #[error("this recorder lags behind the one that has the volume")]
    Lagging,
    #[error("{address} does not report its volumes")]
    SilentReplica { address: String },
    #[error("{0}")]
    Tier(String),
    #[error(transparent)]
    Unavailable(#[from] VolumeUnavailable),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error(transparent)]
    Task(#[from] tokio::task::JoinError),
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

/// Does what it can, and returns the first error.
fn reconcile(recorder: &Arc<Recorder>, store: &Store) -> Result<(), ReconcileError> {
    let states = store.volumes();
    if states.is_empty() {
        return Ok(());
    }

    let mut errors = Vec::new();
    // Fetches come first: peers may be waiting for them.
    fetch_missing(recorder, store, &states, &mut errors);
    give_up_spare(recorder, store, &states, &mut errors);
    errors.into_iter().next().map_or(Ok(()), Err)
}

fn fetch_missing(
    recorder: &Arc<Recorder>,
    store: &Store,
    states: &[VolumeState],
    errors: &mut Vec<ReconcileError>,
) {
    let absent =
        states.iter().filter(|state| state.volume.away.is_some() && !recorder.is_tiered(state));
    let (missing, unassigned): (Vec<&VolumeState>, Vec<_>) =
        absent.partition(|state| recorder.is_replica(state.volume.id));

    for state in unassigned.iter().chain(&missing) {
        if recorder.is_outdated(state.volume.id)
            && let Err(error) = reinstate_last_copy(recorder, state.volume.id)
        {
            errors.push(error);
        }
    }

    let replaced_dir = store.dir().join(CLUSTER_DIR).join(REPLACED_DIR);
    for state in &missing {
        // The copy in the tier may have been reinstated just now.
        if !recorder.is_tiered(state)
            && let Err(error) = fetch(recorder, store, state, &replaced_dir)
        {
            errors.push(error);
        }
    }
    if missing.is_empty()
        && replaced_dir.exists()
        && let Err(error) = fs::remove_dir_all(&replaced_dir)
    {
        errors.push(error.into());
    }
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
        state.is_ready || recorder.is_tiered(state) || recorder.is_outdated(state.volume.id)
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
        if let Err(error) = give_up_copy(recorder, store, spare[&id]) {
            errors.push(error);
        }
    }
}

/// Removes a volume that all its replicas have, from the tier and from the disk.
fn give_up_copy(
    recorder: &Recorder,
    store: &Store,
    state: &VolumeState,
) -> Result<(), ReconcileError> {
    let id = state.volume.id;
    if state.is_ready {
        let Content { first, last, .. } = state.content;
        IdempotencyKeys::save(store, first..=last)?;
    }

    // This recorder may have become a replica meanwhile, and confirmed the volume to a peer.
    let _lock = recorder.volumes.offload_lock.lock();
    if recorder.is_replica(id) {
        return Ok(());
    }
    if let Some(tier) = recorder.tier() {
        tier.discard(id).map_err(ReconcileError::Tier)?;
    }
    store.offload_volume(id)?;
    Ok(())
}

/// Uses an outdated copy in the tier again if no other recorder has the volume.
fn reinstate_last_copy(recorder: &Arc<Recorder>, id: u64) -> Result<(), ReconcileError> {
    // The membership in a snapshot is complete, but a recorder may have joined since.
    let is_last = recorder.why_unwritable().is_none()
        && matches!(recorder.peer_files(id), Err(VolumeUnavailable::NoPeerHasIt { .. }));
    let is_lost =
        recorder.volumes.placement.read().volumes.get(&id).is_some_and(|placed| placed.lost);
    let Some(tier) = recorder.tier() else { return Ok(()) };
    if !is_last || is_lost {
        return Ok(());
    }

    tracing::warn!(
        "this recorder has the only copy of volume {id}: repeat the deletes that were made while \
         it was stopped"
    );
    tier.reinstate(id).map_err(ReconcileError::Tier)
}

/// Fetches a volume from a peer, or from the recording that a snapshot replaced.
fn fetch(
    recorder: &Arc<Recorder>,
    store: &Store,
    state: &VolumeState,
    replaced_dir: &Path,
) -> Result<(), ReconcileError> {
    let id = state.volume.id;
    let bytes = state.content.bytes;
    if store.free_bytes().is_some_and(|free| free - free / RESERVE_FRACTION < bytes) {
        return Err(ReconcileError::NoSpace { bytes });
    }

    // By this count the store notices a change of its rows during the copy, which the copy may
    // lack.
    let change_count = store.change_count();
    match recorder.peer_files(id) {
        Ok(files) => {
            check_space_for_tiered(store, &files)?;
            catch_up_with_source(recorder)?;
            store.restore_volume(id, &files, change_count)?;
        }
        Err(unavailable) if replaced_dir.exists() => {
            let replaced = Store::open(replaced_dir, StoreOptions::default())?;
            let listed = replaced.serve_volume(id)?.ok_or(unavailable)?;
            store.restore_volume(id, &as_remote_files(listed, replaced_dir), change_count)?;
        }
        Err(unavailable) => return Err(unavailable.into()),
    }
    Ok(())
}

fn as_remote_files(listed: Vec<(Item, fs::File)>, dir: &Path) -> RemoteFiles {
    let files = listed.into_iter().map(|(item, file)| RemoteFile {
        path: dir.join(item.number.to_string()),
        item,
        file: Arc::new(file),
    });
    Arc::new(files.collect())
}

/// The files of a peer that is ahead may have had corrections, which this recorder would apply to
/// them a second time.
fn catch_up_with_source(recorder: &Arc<Recorder>) -> Result<(), ReconcileError> {
    let index = recorder.remote_cache.highest_served_index.load(Ordering::Acquire);
    let applied = recorder
        .block_on(|recorder| async move { recorder.wait_applied(index, APPLY_TIMEOUT).await });
    match applied.flatten() {
        Some(_) => Ok(()),
        None => Err(ReconcileError::Lagging),
    }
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
