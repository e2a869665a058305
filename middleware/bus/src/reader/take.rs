//! The take path: picks the transport with the next sample, and applies the filters.

use std::ops::Deref;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use tidewire_idl::{Guid, Sample, SampleInfo};
use tidewire_shm::{ShmError, ShmReader, ShmSample, SubscriberPort};
use tidewire_transport::buffer;
use tidewire_transport::dds::DdsSample;
use tidewire_transport::{SampleMeta, now_ns};

use super::core::{ReaderCore, TakeState};
use super::dedup::Deduplicator;
use super::monitor::MAX_PARKED_SAMPLES;
use super::policy_filters::Change;
use super::queued::{FilterState, QueuedSample};
use super::shared_filters::FilterGuard;
use crate::backend::DdsReader;
use crate::error::ReadError;
use crate::participant::LastPoint;

/// A sample taken this soon after it was written has not been queued, so KEEP_LAST skips the search
/// for newer ones. That search would slow every reader that keeps up.
const NO_BACKLOG_NS: i64 = 100_000;

pub(super) type Shm<'reader> = ShmSample<&'reader SubscriberPort>;

/// A shared-memory sample, its reception time, and the lock of the filters that it passed.
pub(super) type FilteredShm<'reader> = (Shm<'reader>, i64, FilterGuard<'reader>);

/// A payload, not yet copied.
pub(crate) enum Payload<'reader> {
    Shm(Shm<'reader>),
    Dds(Bytes),
}

impl Deref for Payload<'_> {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        match self {
            Self::Shm(sample) => sample,
            Self::Dds(bytes) => bytes,
        }
    }
}

impl Payload<'_> {
    pub fn into_bytes(self) -> Bytes {
        match self {
            Self::Shm(sample) => sample.into_bytes(),
            Self::Dds(bytes) => bytes,
        }
    }
}

impl ReaderCore {
    /// The next change, from either transport.
    pub fn take(&self) -> Result<Option<(SampleInfo, Payload<'_>)>, ReadError> {
        let taken = self.take_as(
            |sample, reception_time, last| {
                let mut meta = sample.meta();
                meta.key = self.incoming.instance(&meta, &sample);
                (self.info_at(&meta, reception_time, last), Payload::Shm(sample))
            },
            |arrived, last| {
                let point = self.point(last, &arrived.sample.writer);
                (arrived.info(point), Payload::Dds(arrived.sample.payload))
            },
        );
        if let Ok(Some((info, _))) = &taken {
            self.note_latency(info);
        }
        taken.map_err(|error| *error)
    }

    /// Appends a run of queued samples to `out` under one lock, if no policy needs them one by one. Returns their bytes.
    pub fn take_run(&self, out: &mut Vec<Sample>, max: usize, max_bytes: usize) -> usize {
        if !self.incoming.waits()
            || !self.incoming.shared_filters.is_open()
            || self.cache.get().is_some()
        {
            return 0;
        }
        let mut state = self.state.lock();
        if self.behind.load(Ordering::Relaxed) {
            return 0;
        }
        let TakeState { shm, point, run, .. } = &mut *state;
        // Shared memory must get its turn, too.
        let is_shared = shm.as_ref().is_some_and(ShmReader::waits);
        let share = if is_shared { 2 } else { 1 };
        self.incoming.pop_into(run, max / share, max_bytes / share);
        let now = now_ns();
        let mut bytes = 0;
        for arrived in run.drain(..) {
            let is_dropped = arrived.filter_state == FilterState::Filtered
                || tidewire_transport::is_over(arrived.expires, now)
                || self.incoming.is_blocked(&arrived.sample.writer);
            if is_dropped {
                continue;
            }
            let info = arrived.info(self.point(point, &arrived.sample.writer));
            self.note_latency(&info);
            self.received.step();
            bytes += arrived.sample.payload.len();
            out.push(Sample { info, payload: arrived.sample.payload });
        }
        self.idle.store(0, Ordering::Relaxed);
        bytes
    }

    #[inline]
    fn note_latency(&self, info: &SampleInfo) {
        if let Some((stopwatch, since)) = &self.stopwatch
            && info.source_time >= *since
        {
            stopwatch.note(now_ns() - info.source_time, 1);
        }
    }

    /// The next change, converted by `shm` or `dds`. The transports take turns.
    #[inline(always)]
    pub fn take_as<'reader, R>(
        &'reader self,
        shm: impl FnOnce(Shm<'reader>, i64, &mut LastPoint) -> R,
        dds: impl FnOnce(QueuedSample, &mut LastPoint) -> R,
    ) -> Result<Option<R>, BoxedError> {
        let mut state = self.state.lock();
        if self.behind.load(Ordering::Relaxed) {
            return self.take_newest(&mut state, dds);
        }
        state.dds_first = !state.dds_first;
        if state.dds_first
            && self.incoming.waits()
            && let Some(arrived) = self.take_dds()
        {
            return Ok(Some(self.arrived(arrived, &mut state, dds)));
        }
        if let Some((sample, time, filter_guard)) = self.take_shm(&mut state)? {
            if self.is_behind(&sample, time, &filter_guard) {
                self.park(&sample, time, filter_guard);
                return self.take_newest(&mut state, dds);
            }
            drop(filter_guard);
            // Under the lock of `state`.
            self.received.step();
            return Ok(Some(shm(sample, time, &mut state.point)));
        }
        if !self.incoming.waits() {
            if self.polls_dds.load(Ordering::Relaxed) {
                drop(state);
                self.poll_dds();
                state = self.state.lock();
            } else if !self.incoming.shared_filters.holds() {
                return self.nothing();
            }
        }
        match self.take_dds().or_else(|| self.take_due()) {
            Some(arrived) => Ok(Some(self.arrived(arrived, &mut state, dds))),
            None => self.nothing(),
        }
    }

    /// Whether a shared-memory sample must go through the queue: newer samples may replace it under
    /// KEEP_LAST, and samples filtered earlier precede it, as does the held sample of an instance
    /// that ends.
    #[inline]
    fn is_behind(&self, sample: &Shm<'_>, time: i64, filter_guard: &FilterGuard<'_>) -> bool {
        let has_waited = || time.saturating_sub(sample.source_time()) > NO_BACKLOG_NS;
        (self.keeps_last && (has_waited() || (filter_guard.is_some() && self.incoming.waits())))
            || (self.incoming.shared_filters.holds() && !sample.is_alive())
    }

    /// Under KEEP_LAST with a backlog: moves shared-memory samples into the DDS queue, where the
    /// newest of each instance replace older ones, and takes from there.
    #[cold]
    fn take_newest<R>(
        &self,
        state: &mut TakeState,
        dds: impl FnOnce(QueuedSample, &mut LastPoint) -> R,
    ) -> Result<Option<R>, BoxedError> {
        if self.align(state)? {
            return self.nothing();
        }
        // Samples that replace nothing are limited. Beyond that their writers block, as usual.
        let max = if self.keeps_last { usize::MAX } else { MAX_PARKED_SAMPLES };
        self.park_up_to(max, state)?;
        let taken = self.take_dds().or_else(|| self.take_due());
        self.catch_up();
        match taken {
            Some(arrived) => Ok(Some(self.arrived(arrived, state, dds))),
            None => self.nothing(),
        }
    }

    /// Moves shared-memory samples into the queue until it has `max` entries.
    pub(super) fn park_up_to(&self, max: usize, state: &mut TakeState) -> Result<(), BoxedError> {
        while self.incoming.waiting() < max
            && let Some((sample, time, filter_guard)) = self.take_shm(state)?
        {
            self.park(&sample, time, filter_guard);
        }
        Ok(())
    }

    pub(super) fn park(
        &self,
        sample: &Shm<'_>,
        reception_time: i64,
        filter_guard: FilterGuard<'_>,
    ) {
        let mut arrived = self.copied(&sample.meta(), sample, reception_time);
        if self.incoming.filters_after_history() {
            arrived.filter_state = FilterState::Pending;
        }
        self.incoming.park(arrived);
        drop(filter_guard);
    }

    /// Copies a shared-memory sample that passed the filters.
    fn copied(&self, meta: &SampleMeta, payload: &[u8], reception_time: i64) -> QueuedSample {
        let SampleMeta { writer, sequence, source_time, state, expires, .. } = *meta;
        let key = self.incoming.instance(meta, payload);
        let payload = buffer::copied(payload);
        let sample = DdsSample { writer, sequence, source_time, key, state, payload };
        let (filter_state, disposes) = (FilterState::Passed, meta.disposes());
        QueuedSample { sample, reception_time, expires, filter_state, disposes }
    }

    /// The result of an empty take: `None`, or an error if the DDS backend has stopped.
    #[inline]
    fn nothing<R>(&self) -> Result<Option<R>, BoxedError> {
        self.was_emptied.store(true, Ordering::Relaxed);
        match self.participant.check() {
            Ok(()) => Ok(None),
            Err(error) => Err(Box::new(error.into())),
        }
    }

    #[cold]
    fn arrived<R>(
        &self,
        arrived: QueuedSample,
        state: &mut TakeState,
        dds: impl FnOnce(QueuedSample, &mut LastPoint) -> R,
    ) -> R {
        self.idle.store(0, Ordering::Relaxed);
        self.received.step();
        dds(arrived, &mut state.point)
    }

    /// Polls the DDS backend if the application is polling, which saves waiting for the receive
    /// thread. A blocking reader finds its samples in the queue.
    fn poll_dds(&self) {
        if self.idle.fetch_add(1, Ordering::Relaxed) > 0
            && let Some(dds) = &self.dds
        {
            dds.pump();
        }
    }

    /// Moves received DDS samples into the queue. Returns whether all of them can be taken now.
    pub(super) fn pump(&self) -> bool {
        self.dds.as_ref().is_none_or(DdsReader::pump_all)
    }

    /// The next shared-memory sample and its reception time.
    #[inline(always)]
    pub(super) fn take_shm(
        &self,
        state: &mut TakeState,
    ) -> Result<Option<FilteredShm<'_>>, BoxedError> {
        let (Some(port), TakeState { shm: Some(shm), tracks, .. }) = (&self.port, state) else {
            return Ok(None);
        };
        let guarded = self.timed || self.durable || self.incoming.may_filter();
        while let Some(sample) = shm.take_from(port).map_err(|error| boxed(*error))? {
            let now = now_ns();
            if !guarded && sample.is_ordinary() {
                return Ok(Some((sample, now, None)));
            }
            if let Some(filter_guard) =
                self.apply_filters((shm, tracks), &sample.meta(), &sample, now)
            {
                return Ok(Some((sample, now, filter_guard)));
            }
        }
        if tracks.needs_pruning() {
            tracks.forget(|writer| shm.is_there(writer));
        }
        Ok(None)
    }

    /// Whether a sample on shared memory is delivered at `now`.
    fn apply_filters(
        &self,
        (shm, tracks): (&ShmReader, &mut Deduplicator),
        meta: &SampleMeta,
        payload: &[u8],
        now: i64,
    ) -> Option<FilterGuard<'_>> {
        let new = match self.durable {
            true => tracks.is_new(meta, || shm.generation()),
            false => !meta.is_history(),
        };
        if !new
            || self.incoming.is_blocked(&meta.writer)
            || !self.incoming.pass_content(meta.state, payload)
        {
            return None;
        }
        let mut change = Change::of(meta);
        change.key = self.incoming.instance(meta, payload);
        if !self.incoming.record_live(&change, payload) {
            return None;
        }
        self.incoming.renew(&change, true, meta.source_time, now);
        if self.incoming.filters_after_history() {
            return Some(None);
        }
        let copy = || self.copied(meta, payload, now);
        let filter_guard = self.incoming.apply_filters(&change, now, &self.participant, copy);
        if filter_guard.is_none() {
            self.incoming.discount(&change.key);
            self.record_filtered(&change);
        }
        filter_guard
    }

    fn take_dds(&self) -> Option<QueuedSample> {
        while let Some(arrived) = self.incoming.pop() {
            let change = arrived.change();
            let passes = match arrived.filter_state {
                FilterState::Filtered => false,
                FilterState::Pending if !self.incoming.shared_filters.is_open() => {
                    let copy = || arrived.clone();
                    self.incoming
                        .apply_filters(&change, now_ns(), &self.participant, copy)
                        .is_some()
                }
                _ => {
                    arrived.expires == 0 || !tidewire_transport::is_over(arrived.expires, now_ns())
                }
            };
            if !passes {
                self.record_filtered(&change);
                continue;
            }
            return Some(match self.incoming.shared_filters.holds() && arrived.is_end() {
                true => self.last_or(arrived),
                false => arrived,
            });
        }
        None
    }

    /// Returns the instance's held sample and requeues `end`, or returns `end` if none is held.
    #[cold]
    fn last_or(&self, mut end: QueuedSample) -> QueuedSample {
        let last = self.incoming.shared_filters.release(&end);
        match last.filter(|last| !tidewire_transport::is_over(last.expires, now_ns())) {
            Some(last) => {
                end.filter_state = FilterState::Passed;
                self.incoming.put_back(end);
                self.behind.store(true, Ordering::Relaxed);
                self.incoming.recount(&last.sample.key);
                last
            }
            None => end,
        }
    }

    /// Takes a held sample that is due. Call it only when nothing else is queued, since that might
    /// be newer.
    fn take_due(&self) -> Option<QueuedSample> {
        if !self.incoming.shared_filters.holds() {
            return None;
        }
        let now = now_ns();
        while let Some(arrived) = self.incoming.shared_filters.due(now, || self.incoming.waits()) {
            if !tidewire_transport::is_over(arrived.expires, now) {
                self.incoming.recount(&arrived.sample.key);
                return Some(arrived);
            }
        }
        None
    }

    pub fn info_of(&self, meta: &SampleMeta, reception_time: i64) -> SampleInfo {
        info_of(meta, reception_time, self.participant.point_of(&meta.writer))
    }

    /// Like [`info_of`](Self::info_of), with the cached collection point of the last sample.
    pub(super) fn info_at(
        &self,
        meta: &SampleMeta,
        reception_time: i64,
        last: &mut LastPoint,
    ) -> SampleInfo {
        info_of(meta, reception_time, self.point(last, &meta.writer))
    }

    pub(super) fn point(&self, last: &mut LastPoint, writer: &Guid) -> Arc<str> {
        last.point_of(&self.participant.points, writer, || self.participant.point_of(writer))
    }
}

/// Boxed, so that the error moves as one word.
pub(super) type BoxedError = Box<ReadError>;

#[cold]
fn boxed(error: ShmError) -> BoxedError {
    Box::new(ReadError::Shm(error))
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
