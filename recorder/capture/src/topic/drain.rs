//! Moves the samples of a topic from its readers into the recording. This is the hot path.
//!
//! ```text
//! readers ─► pause ─► waiting queue ─► deduplication ─► append ─► durability service
//! ```
//!
//! Most samples leave the waiting queue in the poll in which they enter it. Only those of ROS 2
//! stay, until the name of their node and their type are known.
//!
//! The rate limit comes after the content filter. A filter that the recorder applies needs the
//! type, so then both follow the queue. Otherwise the rate limit precedes it.
//!
//! A stopping recorder has a *cutoff*: a time, in ns since the Unix epoch, after which received
//! samples are ignored. A *latched* sample is the last one of a durable writer's instance.

use std::collections::VecDeque;

use tidewire_bus::now_ns;
use tidewire_idl::{InstanceState, Sample};
use tidewire_qos::names::ros_topic;
use tidewire_store::TopicId;

use super::filter::ContentFilter;
use super::handover::Handover;
use super::readers::ClassReader;
use super::versions::WriterRoute;
use super::{Appended, NO_SYNC_NEEDED, TopicRecorder};
use crate::durable::{DurabilityThread, TopicFeed};
use crate::error::CaptureError;
use crate::pause::Pauses;
use crate::ros::{RosContext, SimClock};

/// The cutoff of a recorder that is not stopping.
pub(crate) const NO_CUTOFF: i64 = i64::MAX;

/// How much is taken from one reader before the next reader is polled.
const MAX_SAMPLES_PER_POLL: usize = 512;
const MAX_BYTES_PER_POLL: usize = 4 << 20;

/// With this many bytes in the queue, samples no longer wait for the name of their node or for
/// their type.
const MAX_WAITING_BYTES: usize = 64 << 20;

/// How long the samples of a writer wait for its discovery, which tells its version of the type.
const DISCOVERY_TIMEOUT_NS: i64 = 500_000_000;

/// Appends the first samples of a slice to the recording. Without a [`TopicId`] they become rows.
type AppendFn<'a> =
    dyn FnMut(Option<TopicId>, &[Sample]) -> Result<AppendedPrefix, CaptureError> + 'a;

/// The samples that one call of an [`AppendFn`] has dealt with.
pub(crate) struct AppendedPrefix {
    /// This is at least one.
    pub count: usize,
    pub outcome: Appended,
}

impl TopicRecorder {
    /// Polls each reader once. Passes the samples to `append`, and to the `durability` service if
    /// it keeps this topic. Returns how many samples were taken, without those after the cutoff.
    pub(crate) fn drain(
        &mut self,
        cutoff_ns: i64,
        ros: &mut RosContext,
        durability: Option<&DurabilityThread>,
        append: &mut AppendFn<'_>,
    ) -> Result<usize, CaptureError> {
        let taken = self.take_from_readers(cutoff_ns);
        if self.waiting.is_empty() {
            return Ok(taken);
        }

        if let Some(clock) = &mut ros.clock {
            clock.update();
        }
        let feed = match (durability, &self.service_topic) {
            (Some(durability), Some(topic)) => Some(durability.feed_for(topic.clone())),
            _ => None,
        };
        let may_wait = cutoff_ns == NO_CUTOFF;
        let filters_after_queue = self.filter.is_in_recorder();

        let mut batch = std::mem::take(&mut self.spare_batch);
        let mut last_received = 0;
        while let Some(mut sample) = self.dequeue(ros, may_wait) {
            if filters_after_queue && !self.apply_filters(&sample) {
                continue;
            }
            if self.already_recorded.contains(&sample) {
                self.stats.repeated += 1;
                if let Some(feed) = &feed {
                    // The service must get the samples in their order, so the batch goes first.
                    self.flush(&mut batch, last_received, Some(feed), append)?;
                    self.identify(&mut sample);
                    feed.send_repeated(sample);
                }
                continue;
            }

            // The lag counts from the real reception time, which `accept` may replace.
            last_received = sample.info.reception_time;
            self.accept(&mut sample, ros.clock.as_ref());
            batch.push(sample);
        }
        self.flush(&mut batch, last_received, feed.as_ref(), append)?;

        self.spare_batch = batch;
        self.waiting_memory.set(self.waiting_bytes);
        Ok(taken)
    }

    /// Counts what is lost because the recording ends now: the samples that the readers have
    /// refused for lack of memory, and those received by `cutoff_ns` that are not recorded yet.
    pub(crate) fn abandon_backlog(&mut self, cutoff_ns: i64) {
        self.abandoned += self.readers.iter().map(|class| class.reader.refused()).sum::<u64>();
        loop {
            let taken = self.take_from_readers(cutoff_ns);
            self.abandoned += self.waiting.len() as u64;
            self.waiting = VecDeque::new();
            self.waiting_bytes = 0;
            if taken == 0 {
                return;
            }
        }
    }

    /// Moves samples from the readers to the waiting queue. Returns how many were received by
    /// `cutoff_ns`.
    fn take_from_readers(&mut self, cutoff_ns: i64) -> usize {
        let readers = std::mem::take(&mut self.readers);
        let mut taken = 0;
        if let Some(mut handover) = self.handover.take() {
            taken += self.poll(&handover.former_readers, cutoff_ns, Self::admit_former);
            taken += self.poll(&readers, cutoff_ns, |_, sample, _| handover.hold(sample));
            handover.forget(&self.delivered);

            let is_over = handover.is_over() || cutoff_ns != NO_CUTOFF;
            self.handover = Some(handover);
            if is_over {
                self.end_handover(cutoff_ns);
            }
        } else {
            taken += self.poll(&readers, cutoff_ns, Self::admit);
        }
        self.readers = readers;

        if self.skipped.has_latched() && !self.pause.is_paused() {
            self.enqueue_latched();
        }
        taken
    }

    /// Takes a batch from each reader, and passes on the samples that are recorded from it. Returns
    /// how many were received by `cutoff_ns`.
    #[inline]
    fn poll(
        &mut self,
        readers: &[ClassReader],
        cutoff_ns: i64,
        mut pass_on: impl FnMut(&mut Self, Sample, &Pauses),
    ) -> usize {
        let mut taken = 0;
        let mut batch = std::mem::take(&mut self.spare_batch);
        for (index, ClassReader { reader, .. }) in readers.iter().enumerate() {
            reader.take_batch(&mut batch, MAX_SAMPLES_PER_POLL, MAX_BYTES_PER_POLL);
            if batch.is_empty() {
                continue;
            }

            // The pauses are read after the samples, so that they include any pause that began
            // before those arrived.
            let pauses = self.pauses();
            for sample in batch.drain(..).filter(|sample| sample.info.reception_time <= cutoff_ns) {
                taken += 1;
                if self.is_reader_for(readers, index, &sample.info.writer) {
                    pass_on(self, sample, &pauses);
                }
            }
        }
        self.spare_batch = batch;
        taken
    }

    fn admit_former(&mut self, sample: Sample, pauses: &Pauses) {
        self.delivered.note(&sample);
        self.admit(sample, pauses);
    }

    /// Drops the former readers, if there are any, and admits what only the new ones have delivered.
    pub(super) fn end_handover(&mut self, cutoff_ns: i64) {
        let Some(Handover { former_readers, held, .. }) = self.handover.take() else { return };
        // The former readers may have a backlog from before the new ones existed.
        let end_ns = cutoff_ns.min(now_ns());
        while self.poll(&former_readers, end_ns, Self::admit_former) > 0 {}
        for ClassReader { reader, .. } in &former_readers {
            self.lost_by_former_readers += reader.lost();
            self.filtered_in_recorder += reader.filtered();
        }
        self.lost_by_former_readers += self.interrupted_writers.take_missed(&former_readers);
        for writer in self.writer_classes.keys() {
            self.interrupted_writers.note(*writer, &former_readers);
        }

        self.delivered_by_former_readers.include(std::mem::take(&mut self.delivered));
        let pauses = self.pauses();
        for sample in held {
            // The former readers have delivered a dispose without a number, if they had its writer.
            let is_repeated = sample.info.sequence == 0
                && self.delivered_by_former_readers.has_writer(&sample.info.writer);
            if !is_repeated {
                self.admit(sample, &pauses);
            }
        }
    }

    /// The pauses that apply to this topic. Writers of rows and of TRANSIENT topics rely on the
    /// recorder to keep every sample.
    fn pauses(&self) -> Pauses {
        let is_relied_on = self.has_rows() || self.service_topic.is_some();
        if is_relied_on { Pauses::default() } else { self.pause.pauses() }
    }

    /// Enqueues a sample, unless it is a repeat, its writer has the wrong type, or it came during a
    /// pause.
    #[inline]
    fn admit(&mut self, sample: Sample, pauses: &Pauses) {
        if self.delivered_by_former_readers.covers(&sample) {
            return;
        }
        if self.is_durable {
            self.delivered.note(&sample);
        }
        self.note_delivery(sample.info.writer);
        if self.routes.of(&sample.info.writer) == Some(WriterRoute::Replayed) {
            self.filtered_in_recorder += 1;
            return;
        }
        if self.mismatched_writers.contains(&sample.info.writer) {
            self.count_rejected_on_arrival();
            return;
        }
        if pauses.cover(sample.info.reception_time) {
            self.skipped.add(sample, self.is_durable);
            return;
        }

        // What the writer has latched in a pause precedes what it writes after it.
        if self.skipped.has_latched_of(&sample.info.writer) {
            self.enqueue_latched();
        }
        self.enqueue(sample);
    }

    fn enqueue_latched(&mut self) {
        for sample in self.skipped.take_latched() {
            self.enqueue(sample);
        }
    }

    /// Adds a sample to the waiting queue, unless the rate limit can drop it already.
    fn enqueue(&mut self, sample: Sample) {
        let filters_after_queue = self.filter.is_in_recorder();
        if filters_after_queue || self.apply_filters(&sample) {
            self.waiting_bytes += sample.payload.len();
            self.waiting.push_back(sample);
        }
    }

    /// The next sample that need not wait, with the name of its ROS 2 node as its collection point.
    fn dequeue(&mut self, ros: &RosContext, may_wait: bool) -> Option<Sample> {
        let is_ros = ros_topic(&self.bus_topic.name).is_some();
        if may_wait && (self.awaits_writer() || (is_ros && self.should_wait_for(ros))) {
            return None;
        }

        let mut sample = self.waiting.pop_front()?;
        self.waiting_bytes -= sample.payload.len();
        if is_ros
            && !self.proxy_writers.contains(&sample.info.writer)
            && let Some(node) = ros.graph.node_of(&sample.info.writer)
        {
            sample.info.point = node.clone();
        }
        Some(sample)
    }

    /// Whether the oldest sample stays in the queue until its writer is discovered.
    #[inline]
    fn awaits_writer(&mut self) -> bool {
        let Some(Sample { info, .. }) = self.waiting.front() else { return false };
        if self.last_discovered == Some(info.writer) {
            return false;
        }
        if self.writer_classes.contains_key(&info.writer) || self.has_rows() {
            self.last_discovered = Some(info.writer);
            return false;
        }
        let waited_ns = now_ns().saturating_sub(info.reception_time);
        (0..DISCOVERY_TIMEOUT_NS).contains(&waited_ns) && self.may_hold_more()
    }

    fn may_hold_more(&self) -> bool {
        self.waiting_bytes < MAX_WAITING_BYTES && self.waiting_memory.has_room()
    }

    /// Whether the oldest sample stays in the queue until ROS 2 has told more about it.
    #[inline]
    fn should_wait_for(&self, ros: &RosContext) -> bool {
        if !self.may_hold_more() {
            return false;
        }
        // Without the type a filter would reject the sample for good, so the sample waits as long
        // as the request lasts.
        if self.is_type_pending && self.filter.is_set() {
            return true;
        }
        let Some(oldest) = self.waiting.front() else { return false };
        let is_type_pending = self.is_type_pending || self.awaits_version_of(&oldest.info.writer);
        ros.expects_details(oldest, is_type_pending)
    }

    /// Applies the content filter, unless the readers have, and then the rate limit. Returns
    /// whether the sample passes, and counts it if not.
    fn apply_filters(&mut self, sample: &Sample) -> bool {
        if let ContentFilter::InRecorder { compiled, .. } = &self.filter {
            let Some(filter) = compiled else {
                self.count_rejected_on_arrival();
                return false;
            };
            if !filter.passes(sample.info.state, &sample.payload) {
                self.filtered_in_recorder += 1;
                return false;
            }
        }

        match &mut self.throttle {
            Some(throttle) => throttle.passes(&sample.info),
            None => true,
        }
    }

    /// Counts a sample as received, and completes its metadata for the store.
    #[inline]
    fn accept(&mut self, sample: &mut Sample, sim_clock: Option<&SimClock>) {
        // A row carries its own key.
        if !self.has_rows() {
            self.identify(sample);
        }

        let info = &mut sample.info;
        self.stats.received += 1;
        self.stats.disposes += u64::from(info.state != InstanceState::Alive);
        self.source_clocks.observe(info, self.is_durable, sim_clock.is_some());
        // The writer chooses the source time freely, so the difference could overflow.
        self.latency.record(info.reception_time.saturating_sub(info.source_time));

        if let Some(clock) = sim_clock
            && let Some(simulated) = clock.time_at(info.reception_time)
        {
            info.reception_time = simulated;
        }
    }

    /// Empties `batch` into the recording and the durability service.
    fn flush(
        &mut self,
        batch: &mut Vec<Sample>,
        last_received: i64,
        feed: Option<&TopicFeed<'_>>,
        append: &mut AppendFn<'_>,
    ) -> Result<(), CaptureError> {
        let mut remaining = &batch[..];
        let mut last_seq = None;
        while !remaining.is_empty() {
            let AppendedPrefix { count, outcome } = match self.append_first(remaining, append) {
                Ok(prefix) => prefix,
                Err(error) => {
                    self.abandoned += remaining.len() as u64;
                    return Err(error);
                }
            };

            for sample in &remaining[..count] {
                self.count(sample, outcome);
                if let Some(feed) = feed
                    && outcome != Appended::Rejected
                {
                    self.keep_for_late_joiners(sample.clone(), feed);
                }
            }
            if let Appended::At(seq) = outcome {
                last_seq = last_seq.max(Some(seq));
            }
            remaining = &remaining[count..];
        }

        batch.clear();
        if let Some(seq) = last_seq {
            self.end_batch(seq, last_received);
        }
        Ok(())
    }

    /// Appends some of the first samples, all of which go the same way.
    #[inline]
    fn append_first(
        &self,
        samples: &[Sample],
        append: &mut AppendFn<'_>,
    ) -> Result<AppendedPrefix, CaptureError> {
        if self.routes.is_empty() {
            return append(self.store_id, samples);
        }
        let writer = samples[0].info.writer;
        let count = samples.iter().take_while(|sample| sample.info.writer == writer).count();
        match self.routes.of(&writer) {
            Some(WriterRoute::HandedOver) => {
                Ok(AppendedPrefix { count, outcome: Appended::At(NO_SYNC_NEEDED) })
            }
            Some(WriterRoute::Version(version)) => {
                append(Some(self.routes.versions[version].store_id), &samples[..count])
            }
            _ => append(self.store_id, &samples[..count]),
        }
    }

    fn keep_for_late_joiners(&mut self, mut sample: Sample, feed: &TopicFeed<'_>) {
        // IMPORTANT: a row is identified only now, after it was appended. That replaces the
        // writer's collection point, which the row's table needs because it names the site.
        if self.has_rows() {
            self.identify(&mut sample);
        }
        feed.send_new(sample);
    }

    /// Fills in instance and collection point from the payload, where the type is known.
    fn identify(&mut self, sample: &mut Sample) {
        let key_reader = match self.routes.version_of(&sample.info.writer) {
            Some(version) => &self.routes.versions[version].key_reader,
            None => &self.key_reader,
        };
        if let Some(key_reader) = key_reader
            && self.instances.identify(key_reader, sample).is_err()
        {
            self.stats.malformed += 1;
        }
    }
}
