//! Opens and closes the store of a node that writes a recording.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_store::{Store, StoreError, StoreOptions};

use crate::base::{Stop, edition};

/// A wait for the last users of a store is logged after this time.
const USUAL_RELEASE_TIME: Duration = Duration::from_secs(2);

/// The longest wait for the last users of a store. One entry of the Raft log, such as a large
/// DELETE, can take long. After this time, the attempt to open the recording again fails.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(120);

/// What a node does once it has closed its recording.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum AfterClose {
    Exit,
    /// The cluster has made a change that takes effect only when the recording is opened.
    Reopen,
}

/// Opens a recording. `commit_ms` overrides the interval of group commits, each of which is then
/// synced.
pub fn open(
    dir: &Path,
    mut options: StoreOptions,
    commit_ms: Option<u64>,
) -> anyhow::Result<Store> {
    if let Some(commit_ms) = commit_ms {
        options.commit_interval = Duration::from_millis(commit_ms);
    }
    let store = Store::open_tiered(dir, options, edition::current().tier_access(dir)?)?;
    if commit_ms.is_none() {
        store.sync_every(tidewire_log::sync::interval());
    }
    Ok(store)
}

/// Closes a store, or syncs it if it is still shared. Either way all its data is on disk.
pub fn close(store: Arc<Store>) -> Result<(), StoreError> {
    match Arc::try_unwrap(store) {
        Ok(store) => store.close(),
        Err(store) => store.sync().map(drop),
    }
}

/// Waits for work that has outlived its server or cluster. While that holds the store, the
/// recording cannot be opened again.
pub fn wait_until_unshared(store: &Arc<Store>, stop: &Stop) {
    let began = Instant::now();
    let is_unshared = || Arc::strong_count(store) == 1;
    stop.wait_or(|| is_unshared() || began.elapsed() > USUAL_RELEASE_TIME);
    if !is_unshared() {
        tracing::warn!("the recording is opened again once the work that still uses it has ended");
        stop.wait_or(|| is_unshared() || began.elapsed() > RELEASE_TIMEOUT);
    }
}
