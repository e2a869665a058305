//! A change feed of committed rows and samples, in journal order.
//!
//! A subscriber never blocks a writer. One that falls behind loses events, and can read how many.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::time::Duration;

use bytes::Bytes;
use tidewire_idl::Sample;
use tidewire_table::{Run, Table};

use crate::catalog::TopicMeta;

/// Commits that are queued for each subscriber.
const MAX_QUEUED_COMMITS: usize = 64;

/// Rows or a sample that have been committed.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum FeedEvent {
    Rows(Arc<Table>, Arc<Run>),
    Sample(Arc<TopicMeta>, Sample),
}

impl FeedEvent {
    /// How many rows or samples it has.
    pub fn count(&self) -> u64 {
        match self {
            Self::Rows(_, run) => run.len() as u64,
            Self::Sample(..) => 1,
        }
    }
}

/// A subscription to a store's commits. Dropping it unsubscribes.
///
/// ```
/// use std::time::Duration;
/// use tidewire_store::{FeedEvent, Store, StoreOptions, TableName, Value};
///
/// let dir = tempfile::tempdir()?;
/// let store = Store::open(dir.path(), StoreOptions::default())?;
/// let feed = store.subscribe();
/// let mut batch = store.batch();
/// let rows = batch.rows(&TableName::new("weather"));
/// let oslo = rows.series([("city", "oslo")]);
/// let degrees = rows.column("degrees", Value::Float(0.0).kind());
/// rows.set(degrees, Value::Float(21.5));
/// rows.end(oslo, 1_700_000_000_000_000_000);
/// store.write(batch)?;
///
/// let events = feed.next(Duration::from_secs(10)).expect("it is on disk soon");
/// assert!(matches!(&events[0], FeedEvent::Rows(table, run) if table.name.name == "weather" && run.len() == 1));
/// assert_eq!(feed.take_lost(), 0);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct Feed {
    commits: Receiver<Arc<[FeedEvent]>>,
    lost: Arc<AtomicU64>,
}

impl Feed {
    /// The events of the next commit. `None` on timeout, or if the store is closed.
    pub fn next(&self, timeout: Duration) -> Option<Arc<[FeedEvent]>> {
        self.commits.recv_timeout(timeout).ok()
    }

    /// How many rows and samples were dropped since the last call.
    pub fn take_lost(&self) -> u64 {
        self.lost.swap(0, Ordering::Relaxed)
    }
}

/// The sending end of a [`Feed`].
#[derive(Debug)]
struct Subscriber {
    commits: SyncSender<Arc<[FeedEvent]>>,
    lost: Arc<AtomicU64>,
}

impl Subscriber {
    /// Queues the events of a commit, or counts them as lost if the queue is full. Returns `false`
    /// if the [`Feed`] was dropped.
    fn offer(&self, events: Arc<[FeedEvent]>) -> bool {
        match self.commits.try_send(events) {
            Ok(()) => true,
            Err(TrySendError::Full(events)) => {
                let lost = events.iter().map(FeedEvent::count).sum();
                self.lost.fetch_add(lost, Ordering::Relaxed);
                true
            }
            Err(TrySendError::Disconnected(_)) => false,
        }
    }
}

/// The feed's part of the engine state: subscribers, and events that are not committed yet.
#[derive(Debug, Default)]
pub struct Subscribers {
    subscribers: Vec<Subscriber>,
    /// Each event has its journal seq, and they ascend by it.
    uncommitted: VecDeque<(u64, FeedEvent)>,
}

impl Subscribers {
    pub fn add(&mut self) -> Feed {
        let (sender, commits) = sync_channel(MAX_QUEUED_COMMITS);
        let lost = Arc::new(AtomicU64::new(0));
        self.subscribers.push(Subscriber { commits: sender, lost: lost.clone() });
        Feed { commits, lost }
    }

    /// Queues rows that have just been given a seq.
    pub fn rows(&mut self, seq: u64, runs: &[(Arc<Table>, Arc<Run>)]) {
        if !self.subscribers.is_empty() {
            for (table, run) in runs {
                self.uncommitted.push_back((seq, FeedEvent::Rows(table.clone(), run.clone())));
            }
        }
    }

    /// Queues a sample. Its payload is copied, since it may be a loan from shared memory.
    #[inline]
    pub fn sample(&mut self, seq: u64, topic: &Arc<TopicMeta>, sample: &Sample) {
        if !self.subscribers.is_empty() {
            let payload = Bytes::copy_from_slice(&sample.payload);
            let sample = Sample { info: sample.info.clone(), payload };
            self.uncommitted.push_back((seq, FeedEvent::Sample(topic.clone(), sample)));
        }
    }

    /// Sends the events that are in the journal by now.
    pub fn publish(&mut self, written: u64) {
        let count = self.uncommitted.partition_point(|(seq, _)| *seq <= written);
        if count == 0 {
            return;
        }

        let events: Arc<[FeedEvent]> =
            self.uncommitted.drain(..count).map(|(_, event)| event).collect();
        self.subscribers.retain(|subscriber| subscriber.offer(events.clone()));
        if self.subscribers.is_empty() {
            self.uncommitted = VecDeque::new();
        }
    }
}
