//! Reconciles the local volumes with the placement: fetches those of which this recorder is a replica, and offloads the rest.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tidewire_store::volumes::{Content, Item, RemoteFile, RemoteFiles, VolumeState};
use tidewire_store::{Store, StoreError, StoreOptions};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::proposer::Proposer;
use crate::raft::idempotency::IdempotencyKeys;
use crate::rpc::{Request, Response};
use crate::snapshot::{BEFORE, DIR};

const TICK: Duration = Duration::from_secs(1);

/// A fetch leaves one part in this many of the free space for new data.
const RESERVE_FRACTION: u64 = 10;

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
    let lacks: Vec<&VolumeState> =
        own.iter().filter(|own| own.volume.away.is_some() && keeps(own)).collect();
    let before = store.dir().join(DIR).join(BEFORE);
    for own in &lacks {
        errors.extend(fetch(proposer, store, own, &before).err());
    }
    if lacks.is_empty() && before.exists() {
        errors.extend(fs::remove_dir_all(&before).err().map(|error| error.to_string()));
    }
    // IMPORTANT: only volumes before the last snapshot are offloaded. After a crash later entries are applied again, and this
    // recorder must be able to see whether the volume already has their samples.
    let saved = proposer.raft.metrics().borrow().snapshot.map_or(0, |id| id.index);
    let spare = own.iter().filter(|own| own.is_ready && own.volume.id <= saved && !keeps(own));
    let spare: BTreeMap<u64, Content> = spare.map(|own| (own.volume.id, own.content)).collect();
    let (stored, silent) = stored_elsewhere(proposer, &spare.keys().copied().collect());
    errors.extend(silent);
    for id in stored {
        let Content { first, last, .. } = spare[&id];
        let offload = || {
            IdempotencyKeys::save(store, first..=last)?;
            let _lock = proposer.volumes.offload_lock.lock();
            match proposer.volumes.placement.read().keeps(id, proposer.node_id) {
                true => Ok(false),
                false => store.offload_volume(id),
            }
        };
        errors.extend(offload().err().map(|error: StoreError| error.to_string()));
    }
    errors.into_iter().next().map_or(Ok(()), Err)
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
    let (changed, text) = (store.changed(), |error: StoreError| error.to_string());
    let unavailable = match proposer.remote_files(id) {
        Ok(loans) => return store.restore_volume(id, &loans, changed).map(drop).map_err(text),
        Err(why) if before.exists() => why,
        Err(why) => return Err(why),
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
        let own = store.volumes().into_iter().filter(|own| own.is_ready).map(|own| own.volume.id);
        own.filter(|id| volumes.contains(id) && is_own(id)).collect()
    }
}
