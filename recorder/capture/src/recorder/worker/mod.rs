//! The recorder's thread: its state, its main loop and its shutdown.
//!
//! Each turn of the loop looks for new topics and writers (`discovery`), moves samples from the
//! readers towards the store (`writing`, which retries through `persist`), advances the current
//! snapshot (`snapshots`), and notes what has reached the disk. A turn that finds nothing to do
//! sleeps until the bus has news.
//!
//! A *problem* is something that the recorder cannot do, but that does not end the recording.

mod discovery;
mod network;
mod persist;
mod snapshots;
mod writing;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_bus::{DiscoveryTimer, Participant, now_ns};
use tidewire_idl::TypeRegistry;
use tidewire_qos::Profile;
use tidewire_store::Store;

use super::shared::RecorderState;
use crate::cluster_feed::ClusterFeed;
use crate::durable::DurabilityThread;
use crate::error::CaptureError;
use crate::options::{CaptureOptions, SnapshotOptions, StartOptions};
use crate::pause::PauseSwitch;
use crate::receipts::ReceiptSender;
use crate::ros::RosContext;
use crate::rows::RowBuffer;
use crate::selection::TopicSelection;
use crate::snapshots::buffer::SnapshotBuffer;
use crate::snapshots::lister::SnapshotLister;
use crate::snapshots::range::RangeLister;
use crate::snapshots::ring::Ring;
use crate::topic::TopicRecorder;
use crate::types::TypeResolver;
use crate::upload::UploadImporter;

/// The public handles promise counters that are no older than this, while samples arrive.
const STATS_INTERVAL: Duration = Duration::from_millis(100);

/// The longest sleep on a silent bus. A few counters change without a wake-up, such as that of
/// filtered samples, and a reader gives up on a durability service without one.
const IDLE_SLEEP: Duration = Duration::from_secs(2);

/// The disk usage is measured less often than that, since measuring walks the recording's files.
const DISK_USAGE_INTERVAL: Duration = Duration::from_secs(1);

/// When stopping, this much silence on all topics means that everything has arrived.
const QUIET_PERIOD: Duration = Duration::from_millis(150);

/// How often pending acknowledgements of the cluster are polled.
const ACK_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// A poll that takes this many samples has found a fast writer that packs them into datagrams, and
/// no backlog.
const DATAGRAM_SAMPLES: Range<usize> = 8..256;

pub(super) struct RecorderWorker {
    selection: TopicSelection,
    pause: PauseSwitch,
    participant: Participant,
    store: Arc<Store>,
    options: CaptureOptions,
    types: TypeResolver,
    ros: RosContext,
    /// The QoS that readers request instead of what the writers offer.
    profile: Option<Profile>,
    /// Patterns of the topics whose writers are never slowed down.
    never_block: Vec<String>,
    shared: Arc<RecorderState>,
    /// Topics are never removed, so the buffers refer to each by its index here.
    topics: Vec<TopicRecorder>,
    /// Only a recorder that acts as durability service has one.
    durability: Option<DurabilityThread>,
    topic_indices: HashMap<String, usize>,
    /// Only a recorder in a cluster has one.
    cluster_feed: Option<ClusterFeed>,
    /// Samples of line protocol that are to become rows of tables.
    row_buffer: RowBuffer,
    /// Tells the writers of rows what is on disk. It is created for the first topic of rows.
    receipts: Option<ReceiptSender>,
    /// Only a recorder in snapshot mode has one.
    snapshot_buffer: Option<SnapshotBuffer>,
    snapshot_lister: SnapshotLister,
    /// A recorder with a daily budget has these in place of the buffer.
    ring: Option<Ring>,
    range_lister: Option<RangeLister>,
    /// Stores the snapshots that other sites upload.
    importer: UploadImporter,
    /// The problems and warnings that were already logged.
    reported: HashSet<String>,
    /// How far the journal was synced in the last turn.
    synced_seq: u64,
    bytes_on_disk: u64,
    disk_measured_at: Option<Instant>,
}

impl RecorderWorker {
    /// Starts the threads that assist the recorder. No topic is recorded before [`Self::run`].
    pub fn new(
        participant: &Participant,
        store: Arc<Store>,
        options: CaptureOptions,
        types: TypeRegistry,
        start_options: StartOptions,
        shared: Arc<RecorderState>,
    ) -> Result<Self, CaptureError> {
        let StartOptions {
            profile,
            snapshot_after,
            never_block,
            topic_types,
            exclude_topic_types,
            max_bytes_per_day,
            pause,
        } = start_options;

        let durability = match options.durable.clone() {
            Some(durable_options) => {
                // The reader is opened before anything is recorded, so that new samples reach the
                // service through its feed only.
                let recording = store.reader_without_peers()?;
                Some(DurabilityThread::start(
                    participant,
                    recording,
                    durable_options,
                    profile.clone(),
                )?)
            }
            None => None,
        };
        let (mut snapshot_buffer, mut ring, mut range_lister) = (None, None, None);
        if let Some(bytes_per_day) = max_bytes_per_day {
            // Without snapshots, nothing would ever need the samples that are left out.
            let no_snapshots = || SnapshotOptions { max_bytes: 0, ..SnapshotOptions::default() };
            let snapshots = options.snapshot.clone().unwrap_or_else(no_snapshots);
            ring = Some(Ring::new(snapshots, snapshot_after, bytes_per_day));
            range_lister = Some(RangeLister::start(store.clone()).map_err(CaptureError::Thread)?);
        } else if let Some(snapshots) = options.snapshot.clone() {
            snapshot_buffer = Some(SnapshotBuffer::new(snapshots, snapshot_after));
        }

        Ok(Self {
            ros: RosContext::new(participant, options.use_sim_time)?,
            cluster_feed: ClusterFeed::start(&store, participant)?,
            selection: TopicSelection::new(participant, &options, topic_types, exclude_topic_types),
            pause,
            importer: UploadImporter::start(store.clone()).map_err(CaptureError::Thread)?,
            participant: participant.clone(),
            store,
            options,
            types: TypeResolver::new(types),
            profile,
            never_block,
            shared,
            topics: Vec::new(),
            durability,
            topic_indices: HashMap::new(),
            reported: HashSet::new(),
            row_buffer: RowBuffer::default(),
            receipts: None,
            snapshot_buffer,
            ring,
            range_lister,
            snapshot_lister: SnapshotLister::default(),
            synced_seq: 0,
            bytes_on_disk: 0,
            disk_measured_at: None,
        })
    }

    /// Records until a stop or an error, and closes the recording. Returns the first error.
    pub fn run(mut self) -> Result<(), CaptureError> {
        let mut result = self.record();
        self.report_undescribed();
        self.abandon_backlog();
        if result.is_ok() {
            result = self.finish_snapshot();
        }

        // These steps run even after an error: what was taken must reach the disk.
        let rows_written = self.write_rows();
        let closed = self.close();

        let result = result.and(rows_written).and(closed);
        if let Err(error) = &result {
            tracing::error!(%error, "recording ended");
        }
        result
    }

    /// The main loop.
    fn record(&mut self) -> Result<(), CaptureError> {
        let shared = self.shared.clone();
        let wake_on_sync: Arc<dyn Fn() + Send + Sync> = Arc::new(move || shared.wake());
        self.store.listen_for_syncs(&wake_on_sync);

        let start = Instant::now();
        let mut discovery = DiscoveryTimer::default();
        let mut stats_due = start;
        let mut last_progress = start;
        let mut are_stats_current = false;
        loop {
            // Both counters are read before the work. So whatever arrives or is discovered during
            // this turn prevents the sleep, and is handled in the next turn.
            let epoch = self.participant.epoch();
            if self.follow_network() {
                discovery = DiscoveryTimer::default();
                continue;
            }
            if self.ros.has_news() {
                discovery.hurry();
            }
            if discovery.poll(&self.participant) {
                self.discover();
                are_stats_current = false;
            }
            if self.awaits_discovery() {
                discovery.hurry();
            }

            // The request is read before the samples. If it is set, this drain holds none of them
            // back, and so may be the last.
            let stop_request = self.shared.stop_request();
            let taken = self.drain()?;
            if DATAGRAM_SAMPLES.contains(&taken) {
                // The next datagram is near. If the receive thread waits for this core, it goes
                // first, and need not wake this one.
                std::thread::yield_now();
            }
            let has_replicated = self.replicate();
            let has_written_snapshot = self.advance_snapshot()?;
            let has_progressed = taken > 0 || has_replicated || has_written_snapshot;
            let has_acknowledged = self.acknowledge_synced();
            are_stats_current &= !has_progressed && !has_acknowledged;

            let now = Instant::now();
            if now >= stats_due {
                are_stats_current = true;
                self.report_import_error();
                self.publish_stats(self.store.acknowledged());
                stats_due = now + STATS_INTERVAL;
            }
            if has_progressed {
                last_progress = now;
            }

            let is_replicated = self.cluster_feed.as_ref().is_none_or(ClusterFeed::is_done);
            if let Some(stop) = stop_request {
                let is_quiet =
                    !has_progressed && now >= stop.cutoff.min(last_progress + QUIET_PERIOD);
                // A backlog that still moves is written to its end, however slow the disk is.
                let is_stuck = taken == 0 && stop.is_overdue(now);
                if (is_quiet && is_replicated) || is_stuck {
                    return Ok(());
                }
            }

            if !has_progressed {
                let mut timeout = discovery.time_left().min(self.longest_sleep(is_replicated));
                if !are_stats_current {
                    timeout = timeout.min(stats_due.saturating_duration_since(now));
                }
                self.participant.wait_since(epoch, timeout);
            }
        }
    }

    /// Whether work is under way that ends with the time, or with no wake-up.
    fn has_timers(&self) -> bool {
        self.shared.stop_request().is_some()
            || self.cluster_feed.is_some()
            || self.durability.is_some()
            || self.receipts.is_some()
            || self.snapshot_buffer.as_ref().is_some_and(SnapshotBuffer::is_busy)
            || self.ring.as_ref().is_some_and(Ring::is_busy)
            || self.snapshot_lister.is_waiting()
            || self.topics.iter().any(TopicRecorder::holds_samples)
    }

    /// How long an idle turn may sleep. The bus, the store and the public handles wake the thread.
    fn longest_sleep(&self, is_replicated: bool) -> Duration {
        let mut sleep = if self.has_timers() { QUIET_PERIOD / 4 } else { IDLE_SLEEP };
        if let Some(until_rows_due) = self.row_buffer.time_left() {
            sleep = sleep.min(until_rows_due);
        }
        if !is_replicated {
            sleep = sleep.min(ACK_POLL_INTERVAL);
        }
        sleep
    }

    /// Tells the topics, and the writers of rows, how far the journal is synced. Returns whether
    /// that is further than before.
    fn acknowledge_synced(&mut self) -> bool {
        let synced_seq = self.store.acknowledged();
        let now = now_ns();
        for topic in &mut self.topics {
            topic.acknowledge(synced_seq, now);
        }
        self.send_receipts();
        std::mem::replace(&mut self.synced_seq, synced_seq) != synced_seq
    }

    fn send_receipts(&mut self) {
        if let Some(receipts) = &mut self.receipts {
            receipts.send(self.topics.iter_mut().filter_map(TopicRecorder::receipts));
        }
    }

    /// Reports a problem once, in the log and in the counters.
    fn report(&mut self, problem: String) {
        if self.warn_once(&problem) {
            self.shared.stats.lock().problems.push(problem);
        }
    }

    /// Logs a warning unless it was logged before. Returns whether it is new.
    fn warn_once(&mut self, warning: &str) -> bool {
        let is_new = self.reported.insert(warning.to_owned());
        if is_new {
            tracing::warn!("{warning}");
        }
        is_new
    }

    fn report_import_error(&mut self) {
        if let Some(error) = self.importer.take_error() {
            self.report(format!("cannot import what other sites have sent: {error}"));
        }
    }

    /// Updates the counters that the public handles read.
    fn publish_stats(&mut self, synced_seq: u64) {
        if self.disk_measured_at.is_none_or(|measured| measured.elapsed() >= DISK_USAGE_INTERVAL) {
            self.bytes_on_disk = self.store.stats().bytes_on_disk;
            self.disk_measured_at = Some(Instant::now());
        }
        // Buffered samples grow too old even while no new ones arrive.
        if let Some(snapshot_buffer) = &mut self.snapshot_buffer {
            snapshot_buffer.trim(now_ns());
        }
        if let Some(ring) = &mut self.ring {
            ring.trim(now_ns());
        }
        self.count_listed_ranges();

        let mut stats = self.shared.stats.lock();
        let of_ring = self.ring.as_ref().map(Ring::stats);
        stats.snapshot = of_ring.or(self.snapshot_buffer.as_ref().map(SnapshotBuffer::stats));
        stats.topics.clear();
        let mut skipped = BTreeMap::new();
        for topic in &mut self.topics {
            topic.update_stats(synced_seq);
            stats.topics.push(topic.stats.clone());
            if topic.skipped.count() > 0 {
                skipped.insert(topic.stats.topic.clone(), topic.skipped.count());
            }
        }
        *self.shared.skipped.lock() = skipped;
        stats.bytes_on_disk = self.bytes_on_disk;
        stats.durable = self.durability.as_ref().map(DurabilityThread::stats);
    }

    /// Accounts for the samples that the main loop has left behind.
    fn abandon_backlog(&mut self) {
        let cutoff_ns = self.shared.stop_request().map_or_else(now_ns, |stop| stop.cutoff_ns);
        for topic in &mut self.topics {
            topic.abandon_backlog(cutoff_ns);
        }

        let uncommitted = self.cluster_feed.as_ref().map_or(0, ClusterFeed::pending_samples);
        if uncommitted > 0 {
            self.report(format!("the last {uncommitted} samples are not confirmed by the cluster"));
        }
    }

    /// Syncs the store, publishes the final counters, and closes the store unless it has another
    /// owner. A failed sync skips none of these steps.
    fn close(mut self) -> Result<(), CaptureError> {
        let synced = self.store.sync();
        self.list_snapshots();
        if let Some(range_lister) = &mut self.range_lister {
            range_lister.finish();
        }

        let synced_seq = match &synced {
            Ok(seq) => *seq,
            Err(_) => self.store.acknowledged(),
        };
        // The final counters get a fresh measurement.
        self.disk_measured_at = None;
        self.publish_stats(synced_seq);
        self.send_receipts();

        // The importer's thread is an owner of the store, too.
        drop(self.importer);
        let closed = Arc::into_inner(self.store).map_or(Ok(()), Store::close);
        synced?;
        Ok(closed?)
    }
}
