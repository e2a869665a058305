//! The take path: picks the source of a reader's next change.
//!
//! There are two sources, which take turns: shared memory, and the reader's queue, where DDS
//! samples wait. On the fast path a shared-memory sample goes to the application without a copy.
//!
//! If it must be ordered among others, as in a backlog under KEEP_LAST, it is *parked*: copied into
//! the queue. Later ones must not overtake it, so all takes then go through the queue until that is
//! empty. A sample that TIME_BASED_FILTER has held back comes when it is due and both sources are
//! empty, or just before its instance ends.

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use tidewire_idl::{Guid, Sample, SampleInfo};
use tidewire_shm::ShmReader;
use tidewire_transport::{SampleMeta, now_ns};

use super::core::{ReaderCore, TakeState};
use super::monitor::MAX_PARKED_SAMPLES;
use super::queued::{FilterState, QueuedSample};
use super::shared_filters::FilterGuard;
use super::take_shm::{BorrowedShmSample, PassedShmSample};
use crate::backend::DdsReader;
use crate::error::ReadError;
use crate::participant::LastPoint;

/// A sample taken this soon after it was written has not been queued, so KEEP_LAST skips the search
/// for newer ones. That search would slow every reader that keeps up.
const NO_BACKLOG_NS: i64 = 100_000;

/// The take path boxes its error, so that it moves as one word.
pub(super) type BoxedError = Box<ReadError>;

/// A payload, not yet copied.
pub(crate) enum TakenPayload<'reader> {
    Shm(BorrowedShmSample<'reader>),
    Queued(Bytes),
}

impl Deref for TakenPayload<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Self::Shm(sample) => sample,
            Self::Queued(bytes) => bytes,
        }
    }
}

impl TakenPayload<'_> {
    pub fn into_bytes(self) -> Bytes {
        match self {
            Self::Shm(sample) => sample.into_bytes(),
            Self::Queued(bytes) => bytes,
        }
    }
}

impl ReaderCore {
    /// The next change, from either transport.
    pub fn take(&self) -> Result<Option<(SampleInfo, TakenPayload<'_>)>, ReadError> {
        let taken = self.take_as(
            |sample, reception_time, last_point| {
                let meta = self.keyed_meta(sample.meta(), &sample);
                (self.cached_info_of(&meta, reception_time, last_point), TakenPayload::Shm(sample))
            },
            |queued, last_point| {
                let point = self.cached_point(last_point, &queued.sample.writer);
                (queued.info(point), TakenPayload::Queued(queued.sample.payload))
            },
        );
        if let Ok(Some((info, _))) = &taken {
            self.note_latency(info);
        }
        taken.map_err(|error| *error)
    }

    /// Appends a run of queued samples to `out` under one lock, if no policy needs them one by one.
    /// Returns their bytes.
    pub fn take_run(&self, out: &mut Vec<Sample>, max: usize, max_bytes: usize) -> usize {
        if !self.incoming.has_queued()
            || !self.incoming.shared_filters.passes_all()
            || self.cache.get().is_some()
        {
            return 0;
        }
        let mut state = self.state.lock();
        if self.takes_via_queue.load(Ordering::Relaxed) {
            return 0;
        }
        let TakeState { shm, point, run, .. } = &mut *state;

        // If shared memory has samples too, half of the batch is left for them.
        let shm_has_samples = shm.as_ref().is_some_and(ShmReader::waits);
        let sources = if shm_has_samples { 2 } else { 1 };
        self.incoming.pop_into(run, max / sources, max_bytes / sources);
        let now = now_ns();
        let mut bytes = 0;
        for queued in run.drain(..) {
            let is_dropped = queued.filter_state == FilterState::Filtered
                || tidewire_transport::is_over(queued.expires, now)
                || self.incoming.is_blocked(&queued.sample.writer);
            if is_dropped {
                continue;
            }
            let info = queued.info(self.cached_point(point, &queued.sample.writer));
            self.note_latency(&info);
            self.received.step();
            bytes += queued.sample.payload.len();
            out.push(Sample { info, payload: queued.sample.payload });
        }
        self.empty_takes.store(0, Ordering::Relaxed);
        bytes
    }

    #[inline]
    fn note_latency(&self, info: &SampleInfo) {
        if let Some(latency) = &self.latency {
            latency.record(info.source_time);
        }
    }

    /// Takes the next change, and converts it with `from_shm` or `from_queue` while the reader is
    /// locked. The former also gets the reception time, and both get the cache of the last
    /// collection point.
    #[inline(always)]
    pub fn take_as<'reader, R>(
        &'reader self,
        from_shm: impl FnOnce(BorrowedShmSample<'reader>, i64, &mut LastPoint) -> R,
        from_queue: impl FnOnce(QueuedSample, &mut LastPoint) -> R,
    ) -> Result<Option<R>, BoxedError> {
        let mut state = self.state.lock();
        if self.takes_via_queue.load(Ordering::Relaxed) {
            return self.take_via_queue(&mut state, from_queue);
        }

        // Every other take tries the queue first, so that neither source starves the other.
        state.dds_first = !state.dds_first;
        if state.dds_first
            && self.incoming.has_queued()
            && let Some(queued) = self.take_queued()
        {
            return Ok(Some(self.deliver_queued(queued, &mut state, from_queue)));
        }

        if let Some(PassedShmSample { sample, reception_time, filter_guard }) =
            self.take_shm(&mut state)?
        {
            if self.must_park(&sample, reception_time, &filter_guard) {
                self.park(&sample, reception_time, filter_guard);
                return self.take_via_queue(&mut state, from_queue);
            }
            drop(filter_guard);
            // `step` allows only one thread at a time, which the lock of `state` ensures.
            self.received.step();
            return Ok(Some(from_shm(sample, reception_time, &mut state.point)));
        }

        if !self.incoming.has_queued() {
            if self.polls_dds.load(Ordering::Relaxed) {
                // Polling may call this reader's listener, whose takes need the lock.
                drop(state);
                self.poll_dds();
                state = self.state.lock();
            } else if !self.incoming.shared_filters.holds_last() {
                return self.finish_empty_take();
            }
        }
        match self.take_queued().or_else(|| self.take_due()) {
            Some(queued) => Ok(Some(self.deliver_queued(queued, &mut state, from_queue))),
            None => self.finish_empty_take(),
        }
    }

    /// Whether a shared-memory sample must go through the queue.
    #[inline]
    fn must_park(
        &self,
        sample: &BorrowedShmSample<'_>,
        reception_time: i64,
        filter_guard: &FilterGuard<'_>,
    ) -> bool {
        if self.keeps_last {
            // The sample has waited, so newer ones may be there to replace it.
            if reception_time.saturating_sub(sample.source_time()) > NO_BACKLOG_NS {
                return true;
            }
            // The queued samples have passed the filters earlier, and so precede it.
            if filter_guard.is_some() && self.incoming.has_queued() {
                return true;
            }
        }
        // The held sample of an instance precedes its dispose or unregister.
        self.incoming.shared_filters.holds_last() && !sample.is_alive()
    }

    /// The slow path: parks the shared-memory samples, and takes from the queue. Under KEEP_LAST
    /// the newest of each instance replace older ones there.
    #[cold]
    fn take_via_queue<R>(
        &self,
        state: &mut TakeState,
        from_queue: impl FnOnce(QueuedSample, &mut LastPoint) -> R,
    ) -> Result<Option<R>, BoxedError> {
        let is_history_pending = self.receive_history(state)?;
        if is_history_pending {
            return self.finish_empty_take();
        }
        // Samples that replace nothing are limited. Beyond that their writers block, as usual.
        let max = if self.keeps_last { usize::MAX } else { MAX_PARKED_SAMPLES };
        self.park_up_to(max, state)?;
        let taken = self.take_queued().or_else(|| self.take_due());
        self.update_take_path();
        match taken {
            Some(queued) => Ok(Some(self.deliver_queued(queued, state, from_queue))),
            None => self.finish_empty_take(),
        }
    }

    /// The result of an empty take: `None`, or an error if the DDS backend has stopped.
    #[inline]
    fn finish_empty_take<R>(&self) -> Result<Option<R>, BoxedError> {
        self.was_emptied.store(true, Ordering::Relaxed);
        match self.participant.check() {
            Ok(()) => Ok(None),
            Err(error) => Err(Box::new(error.into())),
        }
    }

    #[cold]
    fn deliver_queued<R>(
        &self,
        queued: QueuedSample,
        state: &mut TakeState,
        from_queue: impl FnOnce(QueuedSample, &mut LastPoint) -> R,
    ) -> R {
        self.empty_takes.store(0, Ordering::Relaxed);
        self.received.step();
        from_queue(queued, &mut state.point)
    }

    /// Polls the DDS backend if the application is polling, which saves waiting for the receive
    /// thread. A blocking reader finds its samples in the queue.
    fn poll_dds(&self) {
        let is_polling = self.empty_takes.fetch_add(1, Ordering::Relaxed) > 0;
        if is_polling && let Some(dds) = &self.dds {
            dds.pump();
        }
    }

    /// Moves received DDS samples into the queue. Returns whether all of them can be taken now.
    pub(super) fn pump(&self) -> bool {
        self.dds.as_ref().is_none_or(DdsReader::pump_all)
    }

    /// Completes the header of a shared-memory sample with the key hash, which a raw writer may
    /// have left out.
    #[inline]
    pub(super) fn keyed_meta(&self, mut meta: SampleMeta, payload: &[u8]) -> SampleMeta {
        meta.key = self.incoming.key_hash(&meta, payload);
        meta
    }

    /// The metadata of a shared-memory sample, for the application.
    pub fn info_of(&self, meta: &SampleMeta, reception_time: i64) -> SampleInfo {
        info_of(meta, reception_time, self.participant.point_of(&meta.writer))
    }

    /// Like [`info_of`](Self::info_of), with the cached collection point of the last sample.
    pub(super) fn cached_info_of(
        &self,
        meta: &SampleMeta,
        reception_time: i64,
        last_point: &mut LastPoint,
    ) -> SampleInfo {
        info_of(meta, reception_time, self.cached_point(last_point, &meta.writer))
    }

    pub(super) fn cached_point(&self, last_point: &mut LastPoint, writer: &Guid) -> Arc<str> {
        last_point.point_of(&self.participant.points, writer, || self.participant.point_of(writer))
    }
}

fn info_of(meta: &SampleMeta, reception_time: i64, point: Arc<str>) -> SampleInfo {
    SampleInfo {
        source_time: meta.source_time,
        reception_time,
        writer: meta.writer,
        sequence: meta.sequence,
        key: meta.key,
        state: meta.state,
        point,
    }
}
