//! The reader cache: samples by instance, with the states of DDS 1.4, 2.2.2.5.1.
//!
//! It is a layer above the plain `take`. Each read, wait or periodic check first moves new samples
//! into the [`InstanceStore`].

mod instance;
mod kinds;
mod select;
mod store;
#[cfg(test)]
mod tests;

use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use tidewire_idl::{Guid, InstanceState, KeyHash, KeyReader};
use tidewire_qos::Qos;
use tidewire_transport::now_ns;

use super::core::ReaderCore;
use super::policy_filters::Change;
use super::take::Payload;
use crate::error::ReadError;
use crate::status::{RejectedReason, SampleRejected};

use instance::NewChange;
pub use kinds::{
    CachedSample, InstanceStateKind, SampleStateKind, SampleStates, States, ViewStateKind,
};
use select::EntryId;
pub(crate) use select::{CacheQuery, InstanceScope, SelectedSample};
use store::InstanceStore;

/// Samples moved into the cache per call, so that a fast writer cannot starve the reader.
const FILL_BATCH_SAMPLES: usize = 4096;

pub(crate) struct Cache {
    inner: Mutex<Inner>,
    keys: Option<KeyReader>,
    /// Filtered-out changes that still register or unregister their writers.
    filtered: Mutex<Vec<Change>>,
    /// Whether a sample arrived since the last read or take (DATA_AVAILABLE).
    has_new_data: AtomicBool,
    /// Whether a sample waits when the cache is full, instead of being dropped.
    reliable: bool,
}

struct Inner {
    store: InstanceStore,
    /// RELIABLE only: a sample that waits for capacity, and blocks all later ones.
    waiting: Option<NewChange>,
    rejected: SampleRejected,
}

impl Cache {
    /// `keys` reads the keys of a keyed topic.
    pub fn new(qos: &Qos, keys: Option<KeyReader>) -> Self {
        Self {
            inner: Mutex::new(Inner {
                store: InstanceStore::new(qos),
                waiting: None,
                rejected: SampleRejected::default(),
            }),
            keys,
            filtered: Mutex::default(),
            has_new_data: AtomicBool::new(false),
            reliable: qos.reliability.is_reliable(),
        }
    }

    /// Decodes the samples that `query` selects. They are marked as read, or removed if `take`.
    ///
    /// # Errors
    /// The error of `decode`. That sample is dropped, and nothing else changes.
    pub fn get<R>(
        &self,
        reader: &ReaderCore,
        query: &CacheQuery<'_>,
        take: bool,
        mut decode: impl FnMut(&SelectedSample) -> Result<R, ReadError>,
    ) -> Result<Vec<R>, ReadError> {
        let mut inner = self.up_to_date(reader)?;
        if let InstanceScope::One(handle) = query.scope
            && !inner.store.instances.contains_key(&handle)
        {
            return Err(ReadError::Instance { topic: reader.spec.topic.clone(), handle });
        }
        self.has_new_data.store(false, Ordering::Release);
        let selected = inner.store.choose(query);
        let mut made = Vec::with_capacity(selected.len());
        for sample in &selected {
            match decode(sample) {
                Ok(value) => made.push(value),
                Err(error) => {
                    let EntryId { handle, order } = sample.id;
                    inner.store.remove_broken(handle, order, self.keys.is_some());
                    return Err(error);
                }
            }
        }
        if take {
            inner.store.remove_selected(&selected);
        } else {
            inner.store.mark(&selected);
        }
        Ok(made)
    }

    pub fn has(&self, reader: &ReaderCore, query: &CacheQuery<'_>) -> bool {
        // The next read reports the error.
        self.up_to_date(reader).is_ok_and(|inner| inner.store.has(query))
    }

    pub fn has_new_data(&self, reader: &ReaderCore) -> bool {
        // The next read reports the error.
        drop(self.up_to_date(reader));
        self.has_new_data.load(Ordering::Acquire)
    }

    pub fn knows(&self, reader: &ReaderCore, handle: KeyHash) -> Result<bool, ReadError> {
        Ok(self.up_to_date(reader)?.store.instances.contains_key(&handle))
    }

    pub fn key(&self, reader: &ReaderCore, handle: KeyHash) -> Result<Option<Bytes>, ReadError> {
        let inner = self.up_to_date(reader)?;
        Ok(inner.store.instances.get(&handle).and_then(|instance| instance.key.clone()))
    }

    /// Keeps the cache current between reads.
    pub fn monitor(&self, reader: &ReaderCore, now: i64) {
        // If the lock is held, its holder fills the cache. The next read reports any error.
        if let Some(mut inner) = self.inner.try_lock() {
            let _ = self.fill(&mut inner, reader, now);
        }
    }

    pub fn read_rejected(&self, reader: &ReaderCore) -> SampleRejected {
        drop(self.up_to_date(reader));
        let mut inner = self.inner.lock();
        let rejected = inner.rejected;
        inner.rejected.total_change = 0;
        rejected
    }

    pub fn is_rejected_new(&self, reader: &ReaderCore) -> bool {
        drop(self.up_to_date(reader));
        self.inner.lock().rejected.total_change != 0
    }

    fn up_to_date(&self, reader: &ReaderCore) -> Result<MutexGuard<'_, Inner>, ReadError> {
        let mut inner = self.inner.lock();
        self.fill(&mut inner, reader, now_ns())?;
        Ok(inner)
    }

    /// Moves new samples in, then handles the writers that are gone.
    fn fill(&self, inner: &mut Inner, reader: &ReaderCore, now: i64) -> Result<(), ReadError> {
        let (mut came, rejected) = (false, inner.rejected.total);
        let mut all = self.drain(inner, reader, now, &mut came)?;
        reader.refresh_matches();
        let writers = inner.store.writers();
        let gone: Vec<Guid> = writers.filter(|w| !reader.is_writing(w)).copied().collect();
        let (mut ended, mut held) = (false, false);
        if !gone.is_empty() {
            // Their last samples come first, including those still in the backend.
            let arrived = reader.pump();
            all = self.drain(inner, reader, now, &mut came)? && arrived;
            // So do their samples that TIME_BASED_FILTER holds.
            gone.iter()
                .for_each(|writer| held |= all && reader.incoming.shared_filters.expedite(writer));
            all = all && (!held || self.drain(inner, reader, now, &mut came)?);
            if all {
                gone.iter().for_each(|writer| ended |= inner.store.remove_writer(writer, now));
            }
        }
        let purged = inner.store.purge(now);
        if came || ended {
            self.has_new_data.store(true, Ordering::Release);
        }
        // Wake other waiters for what this thread detected. Samples have woken them already, unless
        // they exceeded one batch.
        if ended || held || purged || inner.rejected.total != rejected || (came && !all) {
            reader.participant.wakeups.wake();
        }
        Ok(())
    }

    /// Sets `came` if any sample arrived. Returns whether the queue is now empty.
    fn drain(
        &self,
        inner: &mut Inner,
        reader: &ReaderCore,
        now: i64,
        came: &mut bool,
    ) -> Result<bool, ReadError> {
        for _ in 0..FILL_BATCH_SAMPLES {
            let waited = inner.waiting.take();
            let again = waited.is_some();
            let new_change = match waited {
                Some(new_change) => Some(new_change),
                None => reader.take_new_change()?,
            };
            // Filtered-out changes that preceded this one are applied first.
            for change in self.filtered.lock().drain(..) {
                inner.store.note(&change, now);
            }
            let Some(new_change) = new_change else { return Ok(true) };
            match inner.store.check_limits(&new_change) {
                Ok(()) => {
                    *came = true;
                    inner.store.insert(new_change, now, |new_change| self.key_of(new_change));
                }
                Err(reason) => {
                    if !again {
                        inner.reject(reason, new_change.info.key);
                    }
                    // Taking frees no instance, so waiting for one could last forever.
                    if self.reliable && reason != RejectedReason::ByInstancesLimit {
                        inner.waiting = Some(new_change);
                        return Ok(false);
                    }
                }
            }
        }
        Ok(false)
    }

    fn key_of(&self, new_change: &NewChange) -> Option<Bytes> {
        match new_change.info.state {
            InstanceState::Alive => {
                self.keys.as_ref()?.key_payload(&new_change.payload).ok().map(Bytes::from)
            }
            // Fails if the writer sent only the key hash.
            _ => self.keys.as_ref()?.key_hash_of_key(&new_change.payload).ok().map(|_| {
                // Copy it: the key lives as long as the instance, and must not pin the transport's buffer.
                Bytes::copy_from_slice(&new_change.payload)
            }),
        }
    }
}

impl Inner {
    fn reject(&mut self, reason: RejectedReason, instance: KeyHash) {
        self.rejected.total += 1;
        self.rejected.total_change += 1;
        self.rejected.last_reason = reason;
        self.rejected.last_instance = instance;
    }
}

impl ReaderCore {
    /// Records a filtered-out change, whose writer still counts as a writer of the instance.
    #[cold]
    pub(super) fn record_filtered(&self, change: &Change) {
        if let Some(cache) = self.cache.get() {
            cache.filtered.lock().push(*change);
        }
    }

    fn take_new_change(&self) -> Result<Option<NewChange>, ReadError> {
        let taken = self.take_as(
            |sample, reception_time, last| {
                let meta = sample.meta();
                let info = self.info_at(&meta, reception_time, last);
                let (expires, disposes) = (meta.expires, meta.disposes());
                NewChange { info, payload: Payload::Shm(sample).into_bytes(), expires, disposes }
            },
            |arrived, last| {
                let point = self.point(last, &arrived.sample.writer);
                let info = arrived.info(point);
                let (expires, disposes) = (arrived.expires, arrived.disposes);
                NewChange { info, payload: arrived.sample.payload, expires, disposes }
            },
        );
        taken.map_err(|error| *error)
    }

    /// Whether a writer may still send to this reader. One that is not matched yet counts, because
    /// its first samples may precede its discovery.
    fn is_writing(&self, writer: &Guid) -> bool {
        if self.statuses.is_matched(writer) {
            return true;
        }
        if self.statuses.has_left(writer) || self.participant.is_local(&writer.prefix()) {
            return false;
        }
        let known = |dds: &crate::backend::DdsParticipant| {
            dds.with_discovered(|known| known.writers.contains_key(writer))
        };
        self.participant.dds.as_ref().is_some_and(known)
            || self.participant.own_writer(writer).is_some()
    }
}
