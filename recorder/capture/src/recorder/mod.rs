//! The public handle of a running recorder.

mod worker;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tidewire_bus::{Participant, now_ns};
use tidewire_idl::TypeRegistry;
use tidewire_qos::Profile;
use tidewire_qos::names::ROS_CLOCK;
use tidewire_store::{Store, StoreReader};
use tidewire_text::duration::saturating_nanos;

use crate::cluster_feed::ClusterFeed;
use crate::durable::Durable;
use crate::error::CaptureError;
use crate::options::{CaptureOptions, StartOptions};
use crate::ros::{Ros, SimClock};
use crate::rows::RowBuffer;
use crate::selection::TopicSelection;
use crate::snapshots::buffer::SnapshotBuffer;
use crate::snapshots::lister::{SnapshotLister, finish_interrupted};
use crate::stats::CaptureStats;
use crate::types::Types;
use crate::upload::importer::Importer;
use worker::Worker;

/// How long after the cutoff the recorder waits for a disk or a cluster that takes no samples.
const BACKLOG_TIMEOUT: Duration = Duration::from_secs(5);

/// A recording in progress.
///
/// Records every topic that its options select, including those that appear later, with or without a known type, from
/// any writer. Nothing is dropped here: when the store is slow or the disk is full the recorder waits, its readers'
/// queues fill and RELIABLE writers block.
///
/// Dropping it ends the recording like [`Recorder::stop`] with a drain time of one second.
pub struct Recorder {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<Result<(), CaptureError>>>,
}

#[derive(Default)]
struct Shared {
    stats: Mutex<CaptureStats>,
    /// The topics of which pauses have skipped samples, and how many.
    skipped: Mutex<BTreeMap<String, u64>>,
    /// Set once.
    stop_request: Mutex<Option<StopRequest>>,
    ended: AtomicBool,
    /// A snapshot is requested.
    snapshot: AtomicBool,
}

impl Shared {
    fn stop_request(&self) -> Option<StopRequest> {
        *self.stop_request.lock()
    }
}

/// Flags that the recorder's thread has ended, also on a panic. Otherwise a dead recorder would look alive.
struct ExitGuard(Arc<Shared>);

impl Drop for ExitGuard {
    fn drop(&mut self) {
        self.0.ended.store(true, Ordering::Release);
    }
}

#[derive(Clone, Copy)]
struct StopRequest {
    /// Nothing received later is recorded, in ns since the Unix epoch.
    cutoff_ns: i64,
    /// The same instant on the monotonic clock.
    cutoff: Instant,
}

impl StopRequest {
    /// Whether to abandon the backlog.
    fn is_overdue(&self, now: Instant) -> bool {
        now >= self.cutoff + BACKLOG_TIMEOUT
    }
}

/// A handle to a recorder's counters that outlives it.
#[derive(Clone)]
pub struct StatsHandle(Arc<Shared>);

impl StatsHandle {
    /// As [`Recorder::snapshot`].
    pub fn snapshot(&self) {
        self.0.snapshot.store(true, Ordering::Release);
    }

    /// The counters, at most 100 ms old.
    pub fn get(&self) -> CaptureStats {
        self.0.stats.lock().clone()
    }

    /// How many samples [pauses](crate::PauseSwitch) have skipped, for each topic that has some. They do not count as received.
    pub fn skipped(&self) -> BTreeMap<String, u64> {
        self.0.skipped.lock().clone()
    }
}

impl Recorder {
    /// Starts recording the topics that `options` select into `store`. Types that `types` knows are recorded with their
    /// description, which queries need; a durability service needs it to distinguish instances. Other types are looked
    /// up where the DDS backend reads types from discovery.
    ///
    /// If the store is replicated, several recorders may record the same topics: each sample is stored once.
    ///
    /// The recorder closes the store when it ends. If the store is shared, its last owner does.
    pub fn start(
        participant: &Participant,
        store: impl Into<Arc<Store>>,
        options: CaptureOptions,
        types: TypeRegistry,
    ) -> Result<Self, CaptureError> {
        Self::start_with(participant, store, options, types, None)
    }

    /// Like [`Recorder::start`]; every topic is requested with `profile`'s reader QoS instead of all
    /// that its writers offer.
    pub fn start_with(
        participant: &Participant,
        store: impl Into<Arc<Store>>,
        options: CaptureOptions,
        types: TypeRegistry,
        profile: Option<Profile>,
    ) -> Result<Self, CaptureError> {
        let start_options = StartOptions { profile, ..StartOptions::default() };
        Self::start_with_options(participant, store, options, types, start_options)
    }

    /// Like [`Recorder::start`], with further settings.
    pub fn start_with_options(
        participant: &Participant,
        store: impl Into<Arc<Store>>,
        options: CaptureOptions,
        types: TypeRegistry,
        start_options: StartOptions,
    ) -> Result<Self, CaptureError> {
        let StartOptions {
            profile,
            snapshot_after,
            never_block,
            topic_types,
            exclude_topic_types,
            pause,
        } = start_options;
        let store = store.into();
        if let Err(error) = finish_interrupted(&store) {
            tracing::warn!(%error, "an interrupted snapshot stays unlisted");
        }
        let shared = Arc::new(Shared::default());
        let durable = match options.durable.clone() {
            Some(durable) => {
                // Opened before anything is recorded: new samples reach the service through the feed only.
                let past = StoreReader::open(store.dir())?;
                Some(Durable::start(participant, past, durable, profile.clone())?)
            }
            None => None,
        };
        let snapshot_buffer =
            options.snapshot.clone().map(|snapshot| SnapshotBuffer::new(snapshot, snapshot_after));
        let clock = options.use_sim_time.then(|| SimClock::new(participant)).transpose();
        let clock =
            clock.map_err(|source| CaptureError::Reader { topic: ROS_CLOCK.into(), source })?;
        let worker = Worker {
            ros: Ros { clock, graph: Default::default(), descriptions: Default::default() },
            cluster_feed: ClusterFeed::of(&store, participant)?,
            selection: TopicSelection::new(participant, &options, topic_types, exclude_topic_types),
            pause,
            importer: Importer::start(store.clone()).map_err(CaptureError::Thread)?,
            participant: participant.clone(),
            store,
            options,
            types: Types::new(types),
            profile,
            never_block,
            shared: shared.clone(),
            topics: Vec::new(),
            durable,
            by_name: HashMap::new(),
            reported: HashSet::new(),
            rows: RowBuffer::default(),
            receipts: None,
            snapshot_buffer,
            snapshot_lister: SnapshotLister::default(),
            bytes_on_disk: 0,
            measured: None,
        };
        Self::on_thread(shared, move || worker.run())
    }

    /// Spawns the recorder's thread to run `work`.
    fn on_thread(
        shared: Arc<Shared>,
        work: impl FnOnce() -> Result<(), CaptureError> + Send + 'static,
    ) -> Result<Self, CaptureError> {
        let ended = ExitGuard(shared.clone());
        let thread = std::thread::Builder::new()
            .name("tidewire-record".into())
            .spawn(move || {
                let _ended = ended;
                work()
            })
            .map_err(CaptureError::Thread)?;
        Ok(Self { shared, thread: Some(thread) })
    }

    /// The counters, at most 100 ms old.
    pub fn stats(&self) -> CaptureStats {
        self.shared.stats.lock().clone()
    }

    /// Requests that the snapshot buffer be written, if there is one
    /// ([`CaptureOptions::snapshot`](crate::CaptureOptions)), and returns at once. The counters show when it is done.
    pub fn snapshot(&self) {
        self.handle().snapshot();
    }

    /// A handle to the counters, for other threads.
    pub fn handle(&self) -> StatsHandle {
        StatsHandle(self.shared.clone())
    }

    /// Whether the recorder ended by itself, on an error or a panic that [`Recorder::stop`] returns.
    pub fn has_ended(&self) -> bool {
        self.shared.ended.load(Ordering::Acquire)
    }

    /// Drains the topics until all are quiet or `drain` has passed, then seals and syncs the recording. The returned
    /// counters are final: every recorded sample is acknowledged.
    pub fn stop(self, drain: Duration) -> Result<CaptureStats, CaptureError> {
        self.stop_by(after(drain))
    }

    /// Like [`Recorder::stop`] with an instant, in ns since the Unix epoch: nothing received later
    /// is recorded, even while writers keep writing.
    pub fn stop_by(mut self, cutoff_ns: i64) -> Result<CaptureStats, CaptureError> {
        self.finish(cutoff_ns)?;
        Ok(self.stats())
    }

    fn finish(&mut self, cutoff_ns: i64) -> Result<(), CaptureError> {
        let Some(thread) = self.thread.take() else {
            return Ok(());
        };
        let left = u64::try_from(cutoff_ns.saturating_sub(now_ns())).unwrap_or(0);
        let cutoff = Instant::now() + Duration::from_nanos(left);
        *self.shared.stop_request.lock() = Some(StopRequest { cutoff_ns, cutoff });
        thread.join().map_err(|_| CaptureError::Panicked)?
    }
}

impl Drop for Recorder {
    fn drop(&mut self) {
        if let Err(error) = self.finish(after(Duration::from_secs(1))) {
            tracing::error!(%error, "the recording did not end cleanly");
        }
    }
}

/// The instant `wait` from now, in ns since the Unix epoch.
fn after(wait: Duration) -> i64 {
    now_ns().saturating_add(saturating_nanos(wait))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_ends_the_recording_with_an_error() {
        let recorder =
            Recorder::on_thread(Arc::default(), || panic!("as any bug may end it")).unwrap();
        let deadline = Instant::now() + Duration::from_secs(20);
        while !recorder.has_ended() {
            assert!(Instant::now() < deadline, "the panic went unnoticed");
            std::thread::sleep(Duration::from_millis(1));
        }
        let error = recorder.stop(Duration::ZERO).unwrap_err();
        assert!(matches!(error, CaptureError::Panicked), "{error}");
    }
}
