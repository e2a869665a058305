//! Reconciles the local volumes with the placement: fetches those of which this recorder is a replica, and offloads the rest.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tidewire_store::volumes::{Content, Item, RemoteFile, RemoteFiles, VolumeState};
use tidewire_store::{Store, StoreOptions};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::serve::is_from_tier;
use crate::error::text;
use crate::proposer::{APPLY_TIMEOUT, Proposer};
use crate::raft::idempotency::IdempotencyKeys;
use crate::rpc::{Request, Response};
use crate::snapshot::{BEFORE, DIR};

const TICK: Duration = Duration::from_secs(1);

/// A fetch leaves one part in this many of the free space for new data.
const RESERVE_FRACTION: u64 = 10;

/// A volume from a peer's tier is fetched while one part in this many of the disk stays free: a tier may be larger than the disk.
const TIER_RESERVE_FRACTION: u64 = 4;

/// Runs as long as the cluster does.
pub async fn run(proposer: Arc<Proposer>, store: Arc<Store>) {
    let mut warned = None;
    loop {
        sleep(TICK).await;
        if proposer.raft.metrics().borrow().running_state.is_err() {
            return;
        }
        let (proposer, store) = (proposer.clone(), store.clone());
        let done = spawn_blocking(move || reconcile(&proposer, &store)).await;
        let error = done.unwrap_or_else(|error| Err(error.to_string())).err();
        if let Some(error) = error.as_ref().filter(|error| warned.as_ref() != Some(*error)) {
            tracing::warn!("volumes cannot be moved to their replicas yet: {error}");
        }
        warned = error;
    }
}

/// Does what it can, and returns the first error.
fn reconcile(proposer: &Arc<Proposer>, store: &Store) -> Result<(), String> {
    let own = store.volumes();
    if own.is_empty() {
        return Ok(());
    }
    let keeps = |own: &VolumeState| proposer.is_replica(own.volume.id);
    let mut errors = Vec::new();
    // Fetches come first: peers may be waiting for them.
    let is_lacking = |own: &&VolumeState| own.volume.away.is_some() && !proposer.is_tiered(own);
    let (lacks, others): (Vec<&VolumeState>, Vec<_>) =
        own.iter().filter(is_lacking).partition(|own| keeps(own));
    let outdated = others.iter().chain(&lacks).map(|own| own.volume.id);
    for id in outdated.filter(|id| proposer.is_outdated(*id)) {
        errors.extend(reinstate_last_copy(proposer, id).err());
    }
    let before = store.dir().join(DIR).join(BEFORE);
    for own in lacks.iter().filter(|own| !proposer.is_tiered(own)) {
        errors.extend(fetch(proposer, store, own, &before).err());
    }
    if lacks.is_empty() && before.exists() {
        errors.extend(fs::remove_dir_all(&before).err().map(|error| error.to_string()));
    }
    let saved = proposer.snapshot_index();
    let has_copy = |own: &VolumeState| {
        own.is_ready || proposer.is_tiered(own) || proposer.is_outdated(own.volume.id)
    };
    let spare = own.iter().filter(|own| own.volume.id <= saved && !keeps(own) && has_copy(own));
    let spare: BTreeMap<u64, &VolumeState> = spare.map(|own| (own.volume.id, own)).collect();
    let (stored, silent) = stored_elsewhere(proposer, &spare.keys().copied().collect());
    errors.extend(silent);
    errors.extend(stored.iter().filter_map(|id| give_up_copy(proposer, store, spare[id]).err()));
    errors.into_iter().next().map_or(Ok(()), Err)
}

/// Removes a volume that all its replicas have, from the tier and from the disk.
fn give_up_copy(proposer: &Proposer, store: &Store, own: &VolumeState) -> Result<(), String> {
    let (id, Content { first, last, .. }) = (own.volume.id, own.content);
    if own.is_ready {
        IdempotencyKeys::save(store, first..=last).map_err(text)?;
    }
    let _lock = proposer.volumes.offload_lock.lock();
    if proposer.is_replica(id) {
        return Ok(());
    }
    proposer.tier().map_or(Ok(()), |tier| tier.discard(id))?;
    store.offload_volume(id).map(drop).map_err(text)
}

/// Uses an outdated copy in the tier again if no other recorder has the volume.
fn reinstate_last_copy(proposer: &Arc<Proposer>, id: u64) -> Result<(), String> {
    // The membership in a snapshot is complete, but a recorder may have joined since.
    let is_last = proposer.trouble().is_none()
        && proposer.peer_files(id).is_err_and(|unavailable| unavailable.is_certain);
    let is_lost = proposer.volumes.placement.read().volumes.get(&id).is_some_and(|it| it.lost);
    let Some(tier) = proposer.tier().filter(|_| is_last && !is_lost) else { return Ok(()) };
    tracing::warn!(
        "this recorder has the only copy of volume {id}: repeat the deletes that were made while it was stopped"
    );
    tier.reinstate(id)
}

/// Fetches a volume from a peer, or from the recording that a snapshot replaced.
fn fetch(
    proposer: &Arc<Proposer>,
    store: &Store,
    own: &VolumeState,
    before: &Path,
) -> Result<(), String> {
    let (id, bytes) = (own.volume.id, own.content.bytes);
    if store.free_bytes().is_some_and(|free| free - free / RESERVE_FRACTION < bytes) {
        return Err(format!(
            "the disk has no space for a volume of {bytes} bytes that is placed on this recorder"
        ));
    }
    let changed = store.changed();
    let unavailable = match proposer.peer_files(id) {
        Ok(loans) => {
            check_space_for_tiered(store, &loans)?;
            catch_up_with_lender(proposer)?;
            return store.restore_volume(id, &loans, changed).map(drop).map_err(text);
        }
        Err(unavailable) if before.exists() => unavailable.why,
        Err(unavailable) => return Err(unavailable.why),
    };
    let old = Store::open(before, StoreOptions::default()).map_err(text)?;
    let listed = old.serve_volume(id).map_err(text)?.ok_or(unavailable)?;
    let loan = |(item, file): (Item, fs::File)| RemoteFile {
        path: before.join(item.number.to_string()),
        item,
        file: Arc::new(file),
    };
    let loans: RemoteFiles = Arc::new(listed.into_iter().map(loan).collect());
    store.restore_volume(id, &loans, changed).map(drop).map_err(text)
}

/// The files of a peer that is ahead may have had corrections, which this recorder would apply to them a second time.
fn catch_up_with_lender(proposer: &Arc<Proposer>) -> Result<(), String> {
    let index = proposer.remote.seen.load(Ordering::Acquire);
    match proposer.wait(|own| async move { own.wait_applied(index, APPLY_TIMEOUT).await }) {
        Some(Some(_)) => Ok(()),
        _ => Err("this recorder lags behind the one that has the volume".to_owned()),
    }
}

fn check_space_for_tiered(store: &Store, files: &RemoteFiles) -> Result<(), String> {
    let tiered = files.iter().filter(|file| is_from_tier(file.item.number));
    let bytes: u64 = tiered.map(|file| file.item.bytes).sum();
    let reserve = |free: u64| (free + store.stats().bytes_on_disk) / TIER_RESERVE_FRACTION;
    match store.free_bytes() {
        Some(free) if bytes > 0 && free < bytes + reserve(free) => Err(
            "the disk is too full for more of the other replicas' tiered data; this recorder needs a --tier, too"
                .to_owned(),
        ),
        _ => Ok(()),
    }
}

/// Those of `spare` that all their replicas have, and a replica that does not respond.
fn stored_elsewhere(
    proposer: &Arc<Proposer>,
    spare: &BTreeSet<u64>,
) -> (BTreeSet<u64>, Option<String>) {
    let known = proposer.membership();
    let placement = proposer.volumes.placement.read().clone();
    let mut by_replica: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
    for id in spare {
        for replica in placement.volumes.get(id).into_iter().flat_map(|own| &own.replicas) {
            by_replica.entry(*replica).or_default().push(*id);
        }
    }
    let (mut placed, mut silent) = (spare.clone(), None);
    for (replica, volumes) in by_replica {
        let lacks: BTreeSet<u64> = volumes.iter().copied().collect();
        let address = known.membership().get_node(&replica).map(|node| node.addr.clone());
        let has =
            match address.map(|at| (proposer.call_blocking(&at, Request::Has { volumes }), at)) {
                Some((Ok((Response::Has { volumes }, _)), _)) => volumes,
                Some((_, address)) => {
                    silent = Some(format!("{address} does not report its volumes"));
                    Vec::new()
                }
                None => Vec::new(),
            };
        placed.retain(|id| !lacks.contains(id) || has.contains(id));
    }
    (placed, silent)
}

impl Proposer {
    /// Those of `volumes` that this recorder stores and is a replica of.
    pub fn has(&self, store: &Store, volumes: &[u64]) -> Vec<u64> {
        let _lock = self.volumes.offload_lock.lock();
        let placement = self.volumes.placement.read();
        let is_own =
            |id: &u64| placement.volumes.contains_key(id) && placement.keeps(*id, self.node_id);
        let own = store.volumes().into_iter().filter(|own| volumes.contains(&own.volume.id));
        let stored = own.filter(|own| own.is_ready || self.is_tiered(own));
        stored.map(|own| own.volume.id).filter(is_own).collect()
    }
}
