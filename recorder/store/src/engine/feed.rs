//! What comes in, for those who watch it live.
//!
//! Followers get what is on disk, in the order of the journal. One that does not keep up misses something, and is
//! told how much: it never holds up a writer.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, SyncSender, TrySendError, sync_channel};
use std::time::Duration;

use bytes::Bytes;
use tidewire_idl::Sample;
use tidewire_table::{Run, Table};

use crate::catalog::TopicMeta;

/// Commits that wait for a follower.
const AHEAD: usize = 64;

/// Something that was recorded.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum News {
    /// Rows of a table.
    Rows(Arc<Table>, Arc<Run>),
    /// A sample of a topic.
    Sample(Arc<TopicMeta>, Sample),
}

impl News {
    /// How many rows or samples it has.
    pub fn count(&self) -> u64 {
        match self {
            Self::Rows(_, run) => run.len() as u64,
            Self::Sample(..) => 1,
        }
    }
}

/// Follows a store until it is dropped.
///
/// ```
/// use std::time::Duration;
/// use tidewire_store::{News, Store, StoreOptions, TableName, Value};
///
/// let dir = tempfile::tempdir()?;
/// let store = Store::open(dir.path(), StoreOptions::default())?;
/// let feed = store.follow();
/// let mut batch = store.batch();
/// let rows = batch.rows(&TableName::new("weather"));
/// let (oslo, degrees) = (rows.series([("city", "oslo")]), rows.column("degrees", Value::Float(0.0).kind()));
/// rows.set(degrees, Value::Float(21.5));
/// rows.end(oslo, 1_700_000_000_000_000_000);
/// store.write(batch)?;
///
/// let news = feed.next(Duration::from_secs(10)).expect("it is on disk soon");
/// assert!(matches!(&news[0], News::Rows(table, run) if table.name.name == "weather" && run.len() == 1));
/// assert_eq!(feed.take_lost(), 0);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct Feed {
    commits: Receiver<Arc<[News]>>,
    lost: Arc<AtomicU64>,
}

impl Feed {
    /// What the next commit brings; `None` if nothing comes in this time, or the store is closed.
    pub fn next(&self, patience: Duration) -> Option<Arc<[News]>> {
        self.commits.recv_timeout(patience).ok()
    }

    /// How many rows and samples were missed since this was asked last.
    pub fn take_lost(&self) -> u64 {
        self.lost.swap(0, Ordering::Relaxed)
    }
}

#[derive(Debug)]
struct Follower {
    commits: SyncSender<Arc<[News]>>,
    lost: Arc<AtomicU64>,
}

/// Followers, and what is not on disk yet.
#[derive(Debug, Default)]
pub struct Followers {
    all: Vec<Follower>,
    waiting: VecDeque<(u64, News)>,
}

impl Followers {
    pub fn add(&mut self) -> Feed {
        let (sender, commits) = sync_channel(AHEAD);
        let lost = Arc::new(AtomicU64::new(0));
        self.all.push(Follower { commits: sender, lost: lost.clone() });
        Feed { commits, lost }
    }

    /// Takes in rows that have just got a place in the journal.
    pub fn rows(&mut self, seq: u64, runs: &[(Arc<Table>, Arc<Run>)]) {
        if !self.all.is_empty() {
            let news = |(table, run): &(Arc<Table>, Arc<Run>)| {
                (seq, News::Rows(table.clone(), run.clone()))
            };
            self.waiting.extend(runs.iter().map(news));
        }
    }

    /// The same for a sample. Its payload is copied: it may lie in memory that is lent.
    #[inline]
    pub fn sample(&mut self, seq: u64, topic: &Arc<TopicMeta>, sample: &Sample) {
        if !self.all.is_empty() {
            let payload = Bytes::copy_from_slice(&sample.payload);
            let sample = Sample { info: sample.info.clone(), payload };
            self.waiting.push_back((seq, News::Sample(topic.clone(), sample)));
        }
    }

    /// Hands on what is on disk by now.
    pub fn tell(&mut self, acknowledged: u64) {
        let count = self.waiting.partition_point(|(seq, _)| *seq <= acknowledged);
        if count == 0 {
            return;
        }
        let news: Arc<[News]> = self.waiting.drain(..count).map(|(_, news)| news).collect();
        self.all.retain(|follower| match follower.commits.try_send(news.clone()) {
            Ok(()) => true,
            Err(TrySendError::Full(news)) => {
                let lost = news.iter().map(News::count).sum();
                follower.lost.fetch_add(lost, Ordering::Relaxed);
                true
            }
            Err(TrySendError::Disconnected(_)) => false,
        });
        if self.all.is_empty() {
            self.waiting = VecDeque::new();
        }
    }
}
