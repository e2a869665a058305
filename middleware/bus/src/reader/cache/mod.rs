//! The reader cache: samples by instance, with the states of DDS 1.4, 2.2.2.5.1.
//!
//! It is a layer above the plain `take`. Each read, wait or periodic check first *fills* the cache:
//! it moves new samples into the [`InstanceStore`]. Methods that cannot return an error ignore a
//! failure of that step, which the next read reports.

mod fill;
mod instance;
mod kinds;
mod select;
mod store;
#[cfg(test)]
mod tests;

use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use tidewire_idl::{KeyHash, KeyReader};
use tidewire_qos::Qos;
use tidewire_transport::now_ns;

use super::change::ChangeHeader;
use super::core::ReaderCore;
use crate::error::ReadError;
use crate::status::SampleRejected;

use instance::NewChange;
pub use kinds::{
    CachedSample, InstanceStateKind, SampleStateKind, SampleStates, States, ViewStateKind,
};
use select::EntryId;
pub(crate) use select::{CacheQuery, InstanceScope, SelectedSample};
use store::InstanceStore;

pub(crate) struct ReaderCache {
    state: Mutex<CacheState>,
    keys: Option<KeyReader>,
    /// Filtered-out changes that still register or unregister their writers.
    filtered: Mutex<Vec<ChangeHeader>>,
    /// Whether a sample arrived since the last read or take (DATA_AVAILABLE).
    has_new_data: AtomicBool,
    /// Whether a sample waits when the cache is full, instead of being dropped.
    reliable: bool,
}

struct CacheState {
    store: InstanceStore,
    /// RELIABLE only: a sample that waits for capacity, and blocks all later ones.
    blocked: Option<NewChange>,
    rejected: SampleRejected,
}

/// What becomes of the samples that a query returns.
#[derive(Clone, Copy)]
pub(crate) enum CacheAccess {
    /// They stay in the cache, marked as read.
    Read,
    /// They are removed.
    Take,
}

impl ReaderCache {
    /// `keys` reads the keys of a keyed topic.
    pub fn new(qos: &Qos, keys: Option<KeyReader>) -> Self {
        Self {
            state: Mutex::new(CacheState {
                store: InstanceStore::new(qos),
                blocked: None,
                rejected: SampleRejected::default(),
            }),
            keys,
            filtered: Mutex::default(),
            has_new_data: AtomicBool::new(false),
            reliable: qos.reliability.is_reliable(),
        }
    }

    /// Decodes the samples that `query` selects. It then marks or removes them.
    ///
    /// # Errors
    /// The error of `decode`. That sample is dropped, and nothing else changes.
    pub fn get<R>(
        &self,
        reader: &ReaderCore,
        query: &CacheQuery<'_>,
        access: CacheAccess,
        mut decode: impl FnMut(&SelectedSample) -> Result<R, ReadError>,
    ) -> Result<Vec<R>, ReadError> {
        let mut state = self.lock_and_fill(reader)?;
        if let InstanceScope::One(handle) = query.scope
            && !state.store.instances.contains_key(&handle)
        {
            return Err(ReadError::Instance { topic: reader.spec.topic.clone(), handle });
        }
        self.has_new_data.store(false, Ordering::Release);
        let selected = state.store.select(query);
        let mut decoded = Vec::with_capacity(selected.len());
        for sample in &selected {
            match decode(sample) {
                Ok(value) => decoded.push(value),
                Err(error) => {
                    let EntryId { handle, order } = sample.id;
                    state.store.remove_broken(handle, order, self.keys.is_some());
                    return Err(error);
                }
            }
        }

        match access {
            CacheAccess::Read => state.store.mark_read(&selected),
            CacheAccess::Take => state.store.remove_selected(&selected),
        }
        Ok(decoded)
    }

    /// Whether `query` selects any sample.
    pub fn has(&self, reader: &ReaderCore, query: &CacheQuery<'_>) -> bool {
        self.lock_and_fill(reader).is_ok_and(|state| state.store.has(query))
    }

    pub fn has_new_data(&self, reader: &ReaderCore) -> bool {
        self.refresh(reader);
        self.has_new_data.load(Ordering::Acquire)
    }

    /// Whether the cache has the instance with this key hash.
    pub fn knows(&self, reader: &ReaderCore, handle: KeyHash) -> Result<bool, ReadError> {
        Ok(self.lock_and_fill(reader)?.store.instances.contains_key(&handle))
    }

    /// The serialised key of an instance, if it is known.
    pub fn key(&self, reader: &ReaderCore, handle: KeyHash) -> Result<Option<Bytes>, ReadError> {
        let state = self.lock_and_fill(reader)?;
        Ok(state.store.instances.get(&handle).and_then(|instance| instance.key.clone()))
    }

    /// Keeps the cache current between reads.
    pub fn monitor(&self, reader: &ReaderCore, now: i64) {
        // If the lock is held, its holder fills the cache. The next read reports any error.
        if let Some(mut state) = self.state.try_lock() {
            let _ = self.fill(&mut state, reader, now);
        }
    }

    /// Whether samples or instances can expire. A cache that is in use counts as such.
    pub fn may_purge(&self) -> bool {
        self.state.try_lock().is_none_or(|state| state.store.may_purge())
    }

    /// Reads SAMPLE_REJECTED, and resets its change count.
    pub fn read_rejected(&self, reader: &ReaderCore) -> SampleRejected {
        self.refresh(reader);
        let mut state = self.state.lock();
        let rejected = state.rejected;
        state.rejected.total_change = 0;
        rejected
    }

    pub fn is_rejected_new(&self, reader: &ReaderCore) -> bool {
        self.refresh(reader);
        self.state.lock().rejected.total_change != 0
    }

    fn refresh(&self, reader: &ReaderCore) {
        drop(self.lock_and_fill(reader));
    }

    fn lock_and_fill(&self, reader: &ReaderCore) -> Result<MutexGuard<'_, CacheState>, ReadError> {
        let mut state = self.state.lock();
        self.fill(&mut state, reader, now_ns())?;
        Ok(state)
    }
}
