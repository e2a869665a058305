//! Fills a reader's cache: takes new changes from the transports, and applies RESOURCE_LIMITS.
//!
//! It also ends the instances of writers that have left. Such an end must follow the writer's last
//! sample, so it waits for a fill that has emptied every place where one could still be.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use tidewire_idl::{Guid, InstanceState, KeyHash};

use super::instance::NewChange;
use super::{CacheState, ReaderCache};
use crate::error::ReadError;
use crate::reader::change::ChangeHeader;
use crate::reader::core::ReaderCore;
use crate::status::RejectedReason;

/// Samples moved into the cache per call, so that a fast writer cannot starve the reader.
const FILL_BATCH_SAMPLES: usize = 4096;

/// What one fill has done so far.
#[derive(Default)]
struct FillProgress {
    has_inserted: bool,
    /// Whether the reader has nothing left for the cache.
    is_drained: bool,
    /// Whether samples that TIME_BASED_FILTER held back were made due early.
    has_expedited: bool,
    has_ended_instance: bool,
}

impl ReaderCache {
    /// Moves new samples in, then handles the writers that are gone.
    pub(super) fn fill(
        &self,
        state: &mut CacheState,
        reader: &ReaderCore,
        now: i64,
    ) -> Result<(), ReadError> {
        let rejected_before = state.rejected.total;
        let mut progress = FillProgress::default();
        self.drain(state, reader, now, &mut progress)?;
        self.remove_departed_writers(state, reader, now, &mut progress)?;
        let has_purged = state.store.purge(now);

        if progress.has_inserted || progress.has_ended_instance {
            self.has_new_data.store(true, Ordering::Release);
        }

        // Wake other waiters for what this thread detected. Samples have woken them already, unless
        // they exceeded one batch.
        let has_rejected = state.rejected.total != rejected_before;
        let has_backlog = progress.has_inserted && !progress.is_drained;
        if progress.has_ended_instance
            || progress.has_expedited
            || has_purged
            || has_rejected
            || has_backlog
        {
            reader.participant.wakeups.wake();
        }
        Ok(())
    }

    fn remove_departed_writers(
        &self,
        state: &mut CacheState,
        reader: &ReaderCore,
        now: i64,
        progress: &mut FillProgress,
    ) -> Result<(), ReadError> {
        reader.refresh_matches();
        let writers = state.store.writers().copied();
        let departed: Vec<Guid> = writers.filter(|writer| !reader.is_writing(writer)).collect();
        if departed.is_empty() {
            return Ok(());
        }

        // Their last samples come first, including those still in the DDS backend.
        let is_backend_empty = reader.pump();
        self.drain(state, reader, now, progress)?;
        progress.is_drained &= is_backend_empty;
        if !progress.is_drained {
            return Ok(());
        }

        // So do their samples that TIME_BASED_FILTER holds.
        for writer in &departed {
            progress.has_expedited |= reader.incoming.shared_filters.expedite(writer);
        }
        if progress.has_expedited {
            self.drain(state, reader, now, progress)?;
        }

        if progress.is_drained {
            for writer in &departed {
                progress.has_ended_instance |= state.store.remove_writer(writer, now);
            }
        }
        Ok(())
    }

    /// Inserts changes until none is left, a batch is complete, or one must wait for capacity.
    fn drain(
        &self,
        state: &mut CacheState,
        reader: &ReaderCore,
        now: i64,
        progress: &mut FillProgress,
    ) -> Result<(), ReadError> {
        progress.is_drained = false;
        for _ in 0..FILL_BATCH_SAMPLES {
            let is_retry = state.blocked.is_some();
            let next = if is_retry { state.blocked.take() } else { reader.take_new_change()? };

            // Filtered-out changes that preceded this one are applied first.
            for change in self.filtered.lock().drain(..) {
                state.store.apply_filtered(&change, now);
            }
            let Some(new_change) = next else {
                progress.is_drained = true;
                break;
            };

            match state.store.check_limits(&new_change) {
                Ok(()) => {
                    progress.has_inserted = true;
                    state.store.insert(new_change, now, |change| self.serialised_key(change));
                }
                Err(reason) => {
                    if !is_retry {
                        state.reject(reason, new_change.info.key);
                    }
                    // Taking frees no instance, so waiting for one could last forever.
                    if self.reliable && reason != RejectedReason::ByInstancesLimit {
                        state.blocked = Some(new_change);
                        break;
                    }
                }
            }
        }
        Ok(())
    }

    fn serialised_key(&self, change: &NewChange) -> Option<Bytes> {
        let keys = self.keys.as_ref()?;
        if change.info.state == InstanceState::Alive {
            return keys.key_payload(&change.payload).ok().map(Bytes::from);
        }

        // The payload of a dispose or unregister is the key, unless the writer sent only its hash.
        let is_key = keys.key_hash_of_key(&change.payload).is_ok();
        // The key is copied: it lives as long as the instance, and must not pin the transport's
        // buffer.
        is_key.then(|| Bytes::copy_from_slice(&change.payload))
    }
}

impl CacheState {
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
    pub(in crate::reader) fn record_filtered(&self, change: &ChangeHeader) {
        if let Some(cache) = self.cache.get() {
            cache.filtered.lock().push(*change);
        }
    }

    fn take_new_change(&self) -> Result<Option<NewChange>, ReadError> {
        let taken = self.take_as(
            |sample, reception_time, last_point| {
                let meta = self.keyed_meta(sample.meta(), &sample);
                NewChange {
                    info: self.cached_info_of(&meta, reception_time, last_point),
                    payload: sample.into_bytes(),
                    expires: meta.expires,
                    disposes: meta.disposes(),
                }
            },
            |queued, last_point| {
                let point = self.cached_point(last_point, &queued.sample.writer);
                NewChange {
                    info: queued.info(point),
                    payload: queued.sample.payload,
                    expires: queued.expires,
                    disposes: queued.disposes,
                }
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
        let is_discovered = self
            .participant
            .dds
            .as_ref()
            .is_some_and(|dds| dds.with_discovered(|known| known.writers.contains_key(writer)));
        is_discovered || self.participant.own_writer(writer).is_some()
    }
}
