//! Reports a recorder's background work, such as flushes and compactions, as log lines and as
//! Prometheus metrics.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::metrics::histogram::Histogram;
use prometheus_client::registry::Registry;
use tidewire_text::size::format_size;

/// The bounds of the duration histogram. They range from the sync of a fast disk to the move of a
/// large volume.
const BUCKET_SECONDS: [f64; 10] = [0.001, 0.003, 0.01, 0.03, 0.1, 0.3, 1.0, 10.0, 100.0, 1000.0];

/// Shorter scrubs and checksums are logged only at the debug level. Those of a small recording end
/// so often that they would flood the log.
const MIN_LOGGED_CHECK: Duration = Duration::from_secs(60);

/// An SD card may pause for a second or two while it erases, but no healthy disk takes this long.
const SLOW_SYNC: Duration = Duration::from_secs(3);

/// A slow write is reported for this long after its end.
const SLOW_SYNC_MEMORY: Duration = Duration::from_secs(15);

/// A kind of background work. It is the label `work` of the metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Work {
    JournalSync,
    RaftSync,
    Flush,
    Compaction,
    Expiry,
    TierMove,
    Scrub,
    Snapshot,
    Election,
    Checksum,
    /// Freeing the memory of series that are gone.
    SeriesRelease,
    /// Applying an entry of the Raft log that may remove rows.
    RaftApply,
    /// Rewriting files for a correction of history.
    Correction,
}

impl Work {
    const ALL: [Self; 13] = [
        Self::JournalSync,
        Self::RaftSync,
        Self::Flush,
        Self::Compaction,
        Self::Expiry,
        Self::TierMove,
        Self::Scrub,
        Self::Snapshot,
        Self::Election,
        Self::Checksum,
        Self::SeriesRelease,
        Self::RaftApply,
        Self::Correction,
    ];

    fn name(self) -> &'static str {
        match self {
            Self::JournalSync => "journal_sync",
            Self::RaftSync => "raft_sync",
            Self::Flush => "flush",
            Self::Compaction => "compaction",
            Self::Expiry => "expiry",
            Self::TierMove => "tier_move",
            Self::Scrub => "scrub",
            Self::Snapshot => "snapshot",
            Self::Election => "election",
            Self::Checksum => "checksum",
            Self::SeriesRelease => "series_release",
            Self::RaftApply => "raft_apply",
            Self::Correction => "correction",
        }
    }

    fn labels(self) -> Labels {
        [("work", self.name())]
    }
}

type Labels = [(&'static str, &'static str); 1];

/// The metrics and the failures of one recorder's background work. Clones share them.
#[derive(Clone, Debug)]
pub struct Activity {
    seconds: Family<Labels, Histogram, fn() -> Histogram>,
    bytes: Family<Labels, Counter>,
    /// The error of each kind of work whose last attempt has failed.
    failures: Arc<Mutex<BTreeMap<Work, String>>>,
    syncs: Arc<Mutex<SyncTimes>>,
}

/// What shows that the disk lags.
#[derive(Debug, Default)]
struct SyncTimes {
    /// When each log has begun the write that it is waiting for.
    running: BTreeMap<Work, Instant>,
    /// The last slow write: when it has ended, and how long it took.
    last_slow: Option<(Instant, Duration)>,
}

impl Default for Activity {
    fn default() -> Self {
        Self {
            seconds: Family::new_with_constructor(|| Histogram::new(BUCKET_SECONDS)),
            bytes: Family::default(),
            failures: Arc::default(),
            syncs: Arc::default(),
        }
    }
}

impl Activity {
    /// Counts a piece of work that ends now, without a line in the log.
    pub fn count(&self, work: Work, began: Instant, bytes: u64) {
        self.seconds.get_or_create(&work.labels()).observe(began.elapsed().as_secs_f64());
        self.bytes.get_or_create(&work.labels()).inc_by(bytes);
    }

    /// Counts and logs a piece of work that ends now.
    pub fn report(&self, work: Work, began: Instant, bytes: u64, subject: impl Display) {
        self.count(work, began, bytes);

        let took = began.elapsed();
        let line = format!("{}: {subject}, {} in {took:.1?}", work.name(), format_size(bytes));
        if matches!(work, Work::Scrub | Work::Checksum) && took < MIN_LOGGED_CHECK {
            tracing::debug!("{line}");
        } else {
            tracing::info!("{line}");
        }
    }

    /// Runs the write of a log, and watches how long the disk takes for it.
    pub fn watch_disk<T>(&self, log: Work, write: impl FnOnce() -> T) -> T {
        let began = Instant::now();
        self.syncs.lock().running.insert(log, began);
        let written = write();

        let took = began.elapsed();
        let mut syncs = self.syncs.lock();
        syncs.running.remove(&log);
        if took >= SLOW_SYNC {
            syncs.last_slow = Some((Instant::now(), took));
        }
        written
    }

    /// How long a write waits for the disk, if that is far too long now or was a moment ago.
    pub fn disk_lag(&self) -> Option<Duration> {
        let syncs = self.syncs.lock();
        let mut waits: Vec<Duration> = syncs.running.values().map(Instant::elapsed).collect();
        if let Some((ended, took)) = syncs.last_slow
            && ended.elapsed() < SLOW_SYNC_MEMORY
        {
            waits.push(took);
        }
        waits.into_iter().max().filter(|wait| *wait >= SLOW_SYNC)
    }

    /// Remembers whether work that is retried by itself has failed this time.
    pub fn note_outcome(&self, work: Work, error: Option<impl Display>) {
        let mut failures = self.failures.lock();
        match error {
            Some(error) => failures.insert(work, error.to_string()),
            None => failures.remove(&work),
        };
    }

    /// A sentence for each kind of work whose last attempt has failed.
    pub fn failures(&self) -> Vec<String> {
        let failures = self.failures.lock();
        failures.iter().map(|(work, error)| format!("{} fails: {error}", work.name())).collect()
    }

    /// Adds the metrics to a registry. `work_failing` keeps the values that it has now.
    pub fn register(&self, registry: &mut Registry) {
        let failing = Family::<Labels, Gauge>::default();
        for work in Work::ALL {
            // Every kind of work gets its series at once, since Prometheus sees no increase in a
            // series that has just appeared.
            drop(self.seconds.get_or_create(&work.labels()));
            drop(self.bytes.get_or_create(&work.labels()));

            let is_failing = self.failures.lock().contains_key(&work);
            failing.get_or_create(&work.labels()).set(is_failing.into());
        }

        registry.register("work_seconds", "Duration of background work", self.seconds.clone());
        registry.register("work_bytes", "Bytes of background work", self.bytes.clone());
        registry.register("work_failing", "1 while background work fails", failing);
    }
}
