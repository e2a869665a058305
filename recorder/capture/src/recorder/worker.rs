//! The recorder's thread: watches discovery, drains readers, appends to the store and updates the counters.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use tidewire_bus::{Participant, Sample, TopicInfo, now_ns};
use tidewire_qos::Profile;
use tidewire_qos::names::{matches, ros_topic};
use tidewire_store::{Store, StoreError, TopicId};

use super::Shared;
use crate::cluster_feed::{ClusterFeed, PollOutcome};
use crate::durable::Durable;
use crate::error::CaptureError;
use crate::options::{CaptureOptions, named};
use crate::pause::PauseSwitch;
use crate::rate::Throttle;
use crate::receipts::ReceiptSender;
use crate::ros::{Described, Ros};
use crate::rows::{self, RowBuffer, RowError};
use crate::selection::TopicSelection;
use crate::snapshots::buffer::{BufferedSample, SnapshotBuffer};
use crate::snapshots::lister::SnapshotLister;
use crate::topic::{Appended, TopicRecorder};
use crate::types::Types;
use crate::upload::importer::Importer;

/// How often discovery is checked even without a change: a topic's type may have been resolved meanwhile.
const DISCOVERY_INTERVAL: Duration = Duration::from_millis(50);

const STATS_INTERVAL: Duration = Duration::from_millis(100);

/// Measuring walks the recording's files.
const DISK_USAGE_INTERVAL: Duration = Duration::from_secs(1);

/// When stopping, this much silence on all topics means that everything has arrived.
const QUIET_PERIOD: Duration = Duration::from_millis(150);

/// How often pending acknowledgements of the cluster or the disk are polled.
const ACK_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// The pause before retrying an append that the store has rejected temporarily.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// A poll that takes this many samples has found a fast writer that packs them into datagrams, and no backlog.
const DATAGRAM_SAMPLES: Range<usize> = 8..256;

/// How much of a snapshot is written before the bus is polled again.
const SNAPSHOT_SAMPLES_PER_POLL: usize = 4096;
const SNAPSHOT_BYTES_PER_POLL: usize = 4 << 20;

pub(super) struct Worker {
    pub selection: TopicSelection,
    pub pause: PauseSwitch,
    pub participant: Participant,
    pub store: Arc<Store>,
    pub options: CaptureOptions,
    pub types: Types,
    pub ros: Ros,
    pub profile: Option<Profile>,
    /// Patterns of the topics whose writers are never slowed down.
    pub never_block: Vec<String>,
    pub shared: Arc<Shared>,
    pub topics: Vec<TopicRecorder>,
    pub durable: Option<Durable>,
    pub by_name: HashMap<String, usize>,
    /// Present in a cluster.
    pub cluster_feed: Option<ClusterFeed>,
    /// Samples that are to become rows.
    pub rows: RowBuffer,
    /// Present once a topic of rows is recorded.
    pub receipts: Option<ReceiptSender>,
    /// Present in snapshot mode.
    pub snapshot_buffer: Option<SnapshotBuffer>,
    pub snapshot_lister: SnapshotLister,
    /// Stores the snapshots that other sites upload.
    pub importer: Importer,
    /// Problems that were already reported.
    pub reported: HashSet<String>,
    pub bytes_on_disk: u64,
    pub measured: Option<Instant>,
}

impl Worker {
    pub fn run(mut self) -> Result<(), CaptureError> {
        let result = self.record();
        self.report_undescribed();
        let cutoff_ns = self.shared.stop_request().map_or_else(now_ns, |it| it.cutoff_ns);
        self.topics.iter_mut().for_each(|topic| topic.abandon_backlog(cutoff_ns));
        if let Some(left) =
            self.cluster_feed.as_ref().map(ClusterFeed::len).filter(|left| *left > 0)
        {
            self.report(format!("the last {left} samples are not confirmed by the cluster"));
        }
        self.snapshot_buffer.iter_mut().for_each(SnapshotBuffer::begin_shutdown);
        // Even after an error: what was taken must reach the disk.
        let result = result.and_then(|()| {
            while self.write_snapshot()? {}
            Ok(())
        });
        let result = result.and(self.write_rows());
        let result = result.and(self.close());
        if let Err(error) = &result {
            tracing::error!(%error, "recording ended");
        }
        result
    }

    fn record(&mut self) -> Result<(), CaptureError> {
        let start = Instant::now();
        let (mut discovery, mut counters, mut busy) = (start, start, start);
        let mut changes = None;
        loop {
            let epoch = self.participant.epoch();
            let now = Instant::now();
            let news = Some(self.participant.changes());
            if now >= discovery || news != changes {
                // Read before discovery runs, so that a change meanwhile is handled in the next iteration.
                changes = news;
                self.discover();
                discovery = now + DISCOVERY_INTERVAL;
            }
            // Read before the samples are: once it is set, none of them is held back.
            let stop_request = self.shared.stop_request();
            let taken = self.drain()?;
            if DATAGRAM_SAMPLES.contains(&taken) {
                // The next datagram is near. If the receive thread waits for this core, it goes first, and need not wake this one.
                std::thread::yield_now();
            }
            let has_taken = taken > 0;
            let moved = has_taken | self.replicate() | self.write_snapshot()?;
            let (acknowledged, at) = (self.store.acknowledged(), now_ns());
            self.topics.iter_mut().for_each(|topic| topic.acknowledge(acknowledged, at));
            self.send_receipts();
            let now = Instant::now();
            if now >= counters {
                if let Some(problem) = self.importer.take_problem() {
                    self.report(problem);
                }
                self.update_stats(self.store.acknowledged());
                counters = now + STATS_INTERVAL;
            }
            if moved {
                busy = now;
            }
            let is_done = self.cluster_feed.as_ref().is_none_or(ClusterFeed::is_done);
            if let Some(stop_request) = stop_request {
                let is_quiet = !moved && now >= stop_request.cutoff.min(busy + QUIET_PERIOD);
                // A backlog is written to its end, however slow the disk is.
                let is_stuck = !has_taken && stop_request.is_overdue(now);
                if is_quiet && is_done || is_stuck {
                    return Ok(());
                }
            }
            if !moved {
                let timeout =
                    discovery.min(counters).saturating_duration_since(now).min(QUIET_PERIOD / 4);
                let timeout = self.rows.time_left().map_or(timeout, |left| left.min(timeout));
                let is_calm = is_done && !self.topics.iter().any(TopicRecorder::is_timed);
                let timeout = if is_calm { timeout } else { timeout.min(ACK_POLL_INTERVAL) };
                self.participant.wait_since(epoch, timeout);
            }
        }
    }

    /// Follows every topic that is to be recorded and has a writer.
    fn discover(&mut self) {
        if let Some(clock) = &mut self.ros.clock {
            clock.update();
            if clock.at(i64::MAX).is_none() {
                return;
            }
        }
        let all = self.participant.topics();
        self.selection.decline_others(&self.participant, &self.options, &all);
        if all.iter().any(|it| ros_topic(&it.name).is_some() && self.is_selected(it))
            && let Err(error) = self.ros.graph.take(&self.participant, &all)
        {
            self.report(format!("cannot discover ROS 2 nodes: {error}"));
        }
        for mut info in all {
            rows::remove_duplicate_writers(&mut info);
            if let Some(snapshot_buffer) = &mut self.snapshot_buffer {
                snapshot_buffer.note_writers(&info.writers);
            }
            if info.writers.is_empty() && !self.by_name.contains_key(&info.name) {
                continue;
            }
            if !self.is_selected(&info) {
                continue;
            }
            let Some(index) = self.by_name.get(&info.name).copied().or_else(|| self.begin(&info))
            else {
                continue;
            };
            let topic = &mut self.topics[index];
            let conflict = topic.conflicting_writer(&info.writers).map(|writer| {
                format!(
                    "topic \"{}\" is recorded with type {}; {} writes it with {}{}, which is not \
                     recorded: give one of them another name",
                    info.name,
                    topic.stats.type_name,
                    writer.participant_name,
                    writer.type_name,
                    if writer.guid.is_keyed() { " (keyed)" } else { " (unkeyed)" },
                )
            });
            let announced =
                |writer: &_| self.types.of_writer(&info.name, writer, &self.participant);
            let checked =
                topic.check_types(&info.writers, &self.participant, announced, &self.store);
            let mismatch = match checked {
                Ok(writer) => writer.map(|writer| {
                    format!(
                        "topic \"{}\": {} writes {} with other members than the topic's first writer, \
                         and is not recorded: give it a topic of its own",
                        info.name, writer.participant_name, writer.type_name,
                    )
                }),
                Err(error) => Some(format!("topic \"{}\": {error}", info.name)),
            };
            let noted = topic.record_offers(&info.writers, &self.participant, &self.store);
            let failed = topic
                .follow(&info.writers, &self.participant, self.profile.as_ref())
                .and(noted)
                .err();
            topic.address_receipts(&info.writers, &self.store);
            let undescribed = self.describe(index, &info).err();
            if undescribed.is_none() {
                self.warn_if_untyped(index, &info);
            }
            if let Some(cluster_feed) = &mut self.cluster_feed {
                self.topics[index]
                    .take_meta()
                    .into_iter()
                    .for_each(|meta| cluster_feed.begin(meta));
            }
            let failed = failed.map(|error| error.to_string());
            for problem in [conflict, mismatch, failed, undescribed].into_iter().flatten() {
                self.report(problem);
            }
        }
    }

    /// A topic that is being recorded stays selected, whichever type a later writer has.
    fn is_selected(&self, info: &TopicInfo) -> bool {
        self.by_name.contains_key(&info.name) || self.selection.includes(&self.options, info)
    }

    /// Gives a topic of ROS 2 the type that its node has described.
    fn describe(&mut self, index: usize, info: &TopicInfo) -> Result<(), String> {
        let (topic, Ros { graph, descriptions, .. }) = (&mut self.topics[index], &mut self.ros);
        if info.type_name != topic.stats.type_name {
            return Ok(());
        }
        let described = descriptions.of(info, topic.ty.as_ref(), graph, &self.participant);
        topic.lacks_type = matches!(described, Described::Pending);
        let failure = match described {
            Described::Pending => return Ok(()),
            Described::Type(ty) => {
                if topic.ty.as_ref().is_none_or(|own| !Arc::ptr_eq(own, &ty) && !own.is_same(&ty)) {
                    let failed = |error| format!("topic \"{}\": {error}", info.name);
                    topic.set_type(ty, &self.store).map_err(failed)?;
                }
                None
            }
            Described::Failed(why) => Some(why),
            Described::Nothing => None,
        };
        check_description(topic, failure.as_deref())
    }

    /// Reports the topics whose types are still being requested when the recording ends.
    fn report_undescribed(&mut self) {
        let pending =
            self.topics.iter().filter(|topic| topic.lacks_type && topic.stats.received > 0);
        let why = Some("its node has not described the type");
        let problems: Vec<String> =
            pending.filter_map(|topic| check_description(topic, why).err()).collect();
        problems.into_iter().for_each(|problem| self.report(problem));
    }

    /// Warns once that a topic has no columns. That is no problem in the counters, since its bytes are recorded.
    fn warn_if_untyped(&mut self, index: usize, info: &TopicInfo) {
        let topic = &self.topics[index];
        if topic.ty.is_some()
            || topic.lacks_type
            || info.writers.is_empty() && topic.stats.received == 0
        {
            return;
        }
        let warning = format!(
            "topic \"{}\" is recorded without columns, since its type {} is unknown: give its definition with --types, \
             or run its writer and the recorder on Cyclone DDS",
            info.name, topic.stats.type_name
        );
        if self.reported.insert(warning.clone()) {
            tracing::warn!("{warning}");
        }
    }

    /// Starts recording a topic; `None` if that fails, or its type lookup is pending.
    fn begin(&mut self, info: &TopicInfo) -> Option<usize> {
        let (known, filter) =
            (self.types.of(info, &self.participant)?, self.options.filter(&info.name));
        let described =
            self.ros.descriptions.of(info, known.as_ref(), &self.ros.graph, &self.participant);
        let lacks_type = matches!(described, Described::Pending);
        let ty = if let Described::Type(ty) = described { Some(ty) } else { known };
        match TopicRecorder::new(info, ty, lacks_type, filter, &self.participant, &self.store) {
            Ok(mut topic) => {
                tracing::info!(topic = info.name, ty = info.type_name, "recording");
                let limit =
                    self.options.max_hz.iter().find(|limit| matches(&limit.topic, &info.name));
                topic.throttle = limit.map(Throttle::new);
                topic.pause = self.pause.clone();
                topic.never_blocks = named(&self.never_block, &info.name);
                if let Some(snapshot_buffer) = &mut self.snapshot_buffer {
                    snapshot_buffer.begin(self.topics.len(), &info.name, &info.type_name);
                } else {
                    self.begin_receipts(&mut topic);
                }
                self.topics.push(topic);
                self.by_name.insert(info.name.clone(), self.topics.len() - 1);
                Some(self.topics.len() - 1)
            }
            Err(error) => {
                self.report(match error {
                    CaptureError::Filter { .. } | CaptureError::FilterType { .. } => {
                        error.to_string()
                    }
                    _ => format!("topic \"{}\": {error}", info.name),
                });
                None
            }
        }
    }

    /// Announces receipts before the topic has a reader, so that its writers know to wait for the first one.
    fn begin_receipts(&mut self, topic: &mut TopicRecorder) {
        if self.receipts.is_none() && topic.has_complete_rows() {
            let sender = ReceiptSender::new(&self.participant);
            let note = |error: &_| tracing::info!(%error, "writers of rows get no receipts");
            self.receipts = sender.inspect_err(note).ok();
        }
        if self.receipts.is_some() && topic.has_complete_rows() {
            topic.keep_receipts();
        }
    }

    fn send_receipts(&mut self) {
        if let Some(receipts) = &mut self.receipts {
            receipts.send(self.topics.iter_mut().filter_map(TopicRecorder::receipts));
        }
    }

    /// Reports a problem once, in the log and in the counters.
    fn report(&mut self, problem: String) {
        if self.reported.insert(problem.clone()) {
            tracing::warn!("{problem}");
            self.shared.stats.lock().problems.push(problem);
        }
    }

    /// Polls every topic once. Returns how many samples arrived that are to be recorded.
    fn drain(&mut self) -> Result<usize, CaptureError> {
        let Self {
            topics, store, shared, durable, rows, cluster_feed, snapshot_buffer, ros, ..
        } = self;
        let cutoff_ns =
            shared.stop_request().map_or(i64::MAX, |stop_request| stop_request.cutoff_ns);
        let mut moved = 0;
        for (at, topic) in topics.iter_mut().enumerate() {
            if cluster_feed.as_ref().is_some_and(ClusterFeed::is_behind) {
                break;
            }
            let is_durable = topic.is_durable;
            let mut append = |id: Option<_>, samples: &[Sample]| {
                let first = &samples[0];
                if let Some(snapshot_buffer) = &mut *snapshot_buffer {
                    let durable = is_durable && id.is_some();
                    snapshot_buffer.add(BufferedSample {
                        topic: at,
                        id,
                        sample: first.clone(),
                        durable,
                    });
                    return Ok((1, Appended::Later));
                }
                match (&mut *cluster_feed, id) {
                    (Some(cluster_feed), id) => Ok((1, cluster_feed.add(at, id, first))),
                    (None, Some(id)) => persist_samples(shared, store, id, samples),
                    (None, None) => {
                        rows.add(at, first);
                        Ok((1, Appended::Later))
                    }
                }
            };
            moved += topic.drain(cutoff_ns, ros, durable.as_ref(), &mut append)?;
            topic.clocks.report_late_rows(store, &topic.table);
        }
        if rows.time_left().is_some_and(|left| left.is_zero()) {
            self.write_rows()?;
        }
        Ok(moved)
    }

    /// Advances the current snapshot, and lists it when it starts and when it is written. Returns whether there was something to
    /// write.
    fn write_snapshot(&mut self) -> Result<bool, CaptureError> {
        let Some(snapshot_buffer) = &mut self.snapshot_buffer else { return Ok(false) };
        if self.shared.snapshot.swap(false, Ordering::AcqRel) {
            snapshot_buffer.request();
        }
        if let Some(started) = snapshot_buffer.advance(Instant::now()) {
            self.snapshot_lister.add(started, 0);
        }
        // The line of an open snapshot precedes its samples, so that they are found after a crash.
        self.list_snapshots();
        let moved = self.append_snapshot_samples()?;
        if let Some(snapshot) = self.snapshot_buffer.as_mut().and_then(SnapshotBuffer::take_written)
        {
            self.write_rows()?;
            tracing::debug!(id = snapshot.id, samples = snapshot.samples(), "wrote a snapshot");
            self.snapshot_lister.add(snapshot, self.store.last_seq());
        }
        Ok(moved)
    }

    fn list_snapshots(&mut self) {
        if let Err(error) = self.snapshot_lister.write(&self.store) {
            self.report(format!("a snapshot is not listed yet: {error}"));
        }
    }

    /// Writes part of the current snapshot. Returns whether there was something to write.
    fn append_snapshot_samples(&mut self) -> Result<bool, CaptureError> {
        let Self { topics, store, shared, rows, snapshot_buffer: Some(snapshot_buffer), .. } = self
        else {
            return Ok(false);
        };
        let (mut moved, mut bytes) = (0, 0);
        while moved < SNAPSHOT_SAMPLES_PER_POLL && bytes < SNAPSHOT_BYTES_PER_POLL
            || snapshot_buffer.is_backlogged()
        {
            let Some(BufferedSample { topic: at, id, sample, .. }) = snapshot_buffer.next() else {
                break;
            };
            moved += 1;
            bytes += sample.payload.len();
            let Some(id) = id else {
                rows.add(at, &sample);
                continue;
            };
            let written = persist(shared, &mut || store.append(id, &sample))?;
            topics[at].count(&sample, written);
            if let Appended::At(seq) = written {
                topics[at].settle(seq, now_ns());
            }
        }
        Ok(moved > 0)
    }

    /// Proposes pending samples to the cluster. Returns whether there was something to do.
    fn replicate(&mut self) -> bool {
        let Some(cluster_feed) = &mut self.cluster_feed else { return false };
        if self.shared.stop_request().is_some() {
            cluster_feed.begin_shutdown();
        }
        let PollOutcome { moved, refusing, invalid } = cluster_feed.poll(&mut self.topics);
        if let Some(refusing) = refusing {
            let mut stats = self.shared.stats.lock();
            if refusing != stats.refusing {
                match &refusing {
                    Some(why) => tracing::error!("recording is blocked: {why}"),
                    None => tracing::info!("the cluster accepts samples again"),
                }
                stats.refusing = refusing;
            }
        }
        for (topic, error) in invalid {
            let stats = &self.topics[topic].stats;
            let problem = format!("topic \"{}\": a sample is not recorded: {error}", stats.topic);
            if stats.rejected == 0 || matches!(error, RowError::Name(_)) {
                self.report(problem);
            }
        }
        moved
    }

    /// Writes the samples that are to become rows.
    fn write_rows(&mut self) -> Result<(), CaptureError> {
        let (samples, mut problems) = (self.rows.take(), Vec::new());
        let Self { topics, store, shared, snapshot_buffer, .. } = self;
        let mut rest = &samples[..];
        while !rest.is_empty() {
            let (mut taken, mut invalid) = (0, Vec::new());
            let written = persist(shared, &mut || {
                let mut batch = store.batch();
                invalid.clear();
                let mut note = |at, error| invalid.push((at, error));
                taken = rows::fill(&mut batch, store, rest, |at| &topics[at].table, &mut note);
                store.write(batch)
            });
            let written = written
                .inspect_err(|_| rest.iter().for_each(|(at, _)| topics[*at].abandoned += 1))?;
            let (done, left) = rest.split_at(taken);
            let mut invalid = invalid.into_iter().peekable();
            for (at, (topic, sample)) in done.iter().enumerate() {
                let topic = &mut topics[*topic];
                let Some((_, error)) = invalid.next_if(|(invalid, _)| *invalid == at) else {
                    topic.count(sample, written);
                    continue;
                };
                // Invalid names are reported even after an earlier malformed sample.
                if topic.stats.rejected == 0 || matches!(error, RowError::Name(_)) {
                    let name = &topic.stats.topic;
                    problems.push(format!("topic \"{name}\": a sample is not recorded: {error}"));
                }
                topic.count(sample, Appended::Rejected);
            }
            if let Appended::At(seq) = written {
                for some in done.chunk_by(|(one, _), (other, _)| one == other) {
                    let (topic, last) = &some[some.len() - 1];
                    // Time in the snapshot buffer does not count as lag.
                    let since =
                        if snapshot_buffer.is_some() { now_ns() } else { last.info.reception_time };
                    topics[*topic].settle(seq, since);
                }
            }
            rest = left;
        }
        problems.into_iter().for_each(|problem| self.report(problem));
        Ok(())
    }

    fn update_stats(&mut self, acknowledged: u64) {
        if self.measured.is_none_or(|at| at.elapsed() >= DISK_USAGE_INTERVAL) {
            self.bytes_on_disk = self.store.stats().bytes_on_disk;
            self.measured = Some(Instant::now());
        }
        if let Some(snapshot_buffer) = &mut self.snapshot_buffer {
            snapshot_buffer.trim(now_ns());
        }
        let mut stats = self.shared.stats.lock();
        stats.snapshot = self.snapshot_buffer.as_ref().map(SnapshotBuffer::stats);
        stats.topics.clear();
        let mut skipped = BTreeMap::new();
        for topic in &mut self.topics {
            topic.update_stats(acknowledged);
            stats.topics.push(topic.stats.clone());
            if topic.skipped.count() > 0 {
                skipped.insert(topic.stats.topic.clone(), topic.skipped.count());
            }
        }
        *self.shared.skipped.lock() = skipped;
        stats.bytes_on_disk = self.bytes_on_disk;
        stats.durable = self.durable.as_ref().map(Durable::stats);
    }

    fn close(mut self) -> Result<(), CaptureError> {
        let acknowledged = self.store.sync();
        self.list_snapshots();
        self.measured = None;
        self.update_stats(*acknowledged.as_ref().unwrap_or(&self.store.acknowledged()));
        self.send_receipts();
        // It shares the store.
        drop(self.importer);
        let closed = Arc::into_inner(self.store).map_or(Ok(()), Store::close);
        acknowledged?;
        Ok(closed?)
    }
}

/// Checks the type that a topic has once its request has ended. `failure` is why its node did not describe it.
fn check_description(topic: &TopicRecorder, failure: Option<&str>) -> Result<(), String> {
    topic.check_filter().map_err(|error| error.to_string())?;
    match failure {
        Some(why) if topic.ty.is_none() => Err(format!(
            "topic \"{}\" is recorded without its type, since {why}: give its definition with --types",
            topic.stats.topic
        )),
        _ => Ok(()),
    }
}

/// Appends as many of the samples as the store takes in one go. One that it rejects is alone.
fn persist_samples(
    shared: &Shared,
    store: &Store,
    topic: TopicId,
    samples: &[Sample],
) -> Result<(usize, Appended), CaptureError> {
    let mut count = 1;
    let appended = persist(shared, &mut || {
        let appended = store.append_batch(topic, samples)?;
        count = appended.count;
        Ok(appended.last_seq)
    })?;
    Ok((count, appended))
}

/// Appends with `put`, and retries as long as the store rejects writes: a sample is never dropped for a full disk,
/// unless the recorder is stopping.
fn persist(
    shared: &Shared,
    put: &mut dyn FnMut() -> Result<u64, StoreError>,
) -> Result<Appended, CaptureError> {
    let mut refused = false;
    loop {
        match put() {
            Ok(seq) => {
                if refused {
                    tracing::info!("the store accepts samples again");
                    shared.stats.lock().refusing = None;
                }
                return Ok(Appended::At(seq));
            }
            Err(error @ StoreError::TooLarge { .. }) => {
                tracing::warn!(%error, "a sample is not recorded");
                return Ok(Appended::Rejected);
            }
            Err(
                error @ (StoreError::DiskFull { .. }
                | StoreError::Refusing { .. }
                | StoreError::Busy { .. }),
            ) => {
                if !refused {
                    tracing::error!(%error, "recording is blocked");
                    shared.stats.lock().refusing = Some(error.to_string());
                    refused = true;
                }
                if shared
                    .stop_request()
                    .is_some_and(|stop_request| stop_request.is_overdue(Instant::now()))
                {
                    return Err(error.into());
                }
                std::thread::sleep(RETRY_DELAY);
            }
            Err(error) => return Err(error.into()),
        }
    }
}
