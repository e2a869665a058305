//! Fan-out: one thread reads the feed of all groups and broadcasts to all subscribers.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_query::{ClusterFeed, Live, ReadScope};
use tidewire_store::Store;
use tokio::sync::mpsc::{Receiver, Sender, channel, error::TrySendError};

use super::frames::{Frames, MessageFormat, limit_rows, names};
use crate::response::ApiError;

/// How often subscribers get new rows. Fewer and larger messages leave more CPU time to the recorder.
const TICK: Duration = Duration::from_millis(100);

/// For all subscribers together. With more subscribers, each gets messages less often.
const MAX_MESSAGES_PER_SECOND: f64 = 500.0;

/// For all subscribers together, approximately. On two cores this costs less than a tenth of the recorder's write rate.
/// Beyond it, each gets fewer rows.
const MAX_BYTES_PER_SECOND: f64 = 10e6;

/// Encoding a byte takes as long as sending this many.
const ENCODING_COST: f64 = 4.0;

/// The estimate until a row has been encoded.
const INITIAL_ROW_BYTES: f64 = 300.0;

/// The capacity of a subscriber's queue.
const QUEUE_MESSAGES: usize = 32;

/// Bytes of the names and patterns of one subscription. One thread matches them for all subscribers.
const MAX_PATTERN_BYTES: usize = 64 << 10;

/// Status 400 if there are too many.
pub fn check_patterns(patterns: &[String]) -> Result<(), ApiError> {
    match patterns.iter().map(|pattern| pattern.len() + 1).sum::<usize>() > MAX_PATTERN_BYTES {
        true => Err(ApiError::new(
            400,
            format!("the table names may have at most {MAX_PATTERN_BYTES} bytes together: use `*`"),
        )),
        false => Ok(()),
    }
}

/// Broadcasts new rows. Its thread runs only while there are subscribers.
#[derive(Debug)]
pub struct Hub {
    store: Weak<Store>,
    /// Rows per second and table.
    limit: usize,
    groups: Arc<Mutex<Vec<Group>>>,
}

/// What a subscriber gets.
#[derive(Clone, Debug)]
pub enum Message {
    Rows(Bytes),
    /// The subscriber was too slow, and missed this many rows.
    Missed(u64),
    /// The groups of the cluster whose rows do not arrive from now on.
    Unavailable(Vec<String>),
}

/// Subscribers with equal subscriptions, which share messages.
#[derive(Debug)]
struct Group {
    tables: ReadScope,
    /// What their tokens may read.
    scope: ReadScope,
    form: MessageFormat,
    subscribers: Vec<Subscriber>,
}

#[derive(Debug)]
struct Subscriber {
    messages: Sender<Message>,
    missed: u64,
    /// The last [`Message::Unavailable`] that it got.
    unavailable: Vec<String>,
}

impl Group {
    fn wants(&self, table: &str) -> bool {
        self.tables.sees(table) && self.scope.sees(table)
    }
}

impl Hub {
    pub fn new(store: &Arc<Store>, limit: usize) -> Self {
        Self { store: Arc::downgrade(store), limit, groups: Arc::default() }
    }

    /// Subscribes to the topics and tables that match one of the patterns.
    pub fn subscribe(
        &self,
        patterns: Vec<String>,
        scope: ReadScope,
        form: MessageFormat,
    ) -> Receiver<Message> {
        let (messages, received) = channel(QUEUE_MESSAGES);
        let tables = ReadScope::only(patterns);
        let mut groups = self.groups.lock();
        let is_first = groups.is_empty();
        let subscriber = Subscriber { messages, missed: 0, unavailable: Vec::new() };
        let same = |group: &&mut Group| {
            (&group.tables, &group.scope, group.form) == (&tables, &scope, form)
        };
        match groups.iter_mut().find(same) {
            Some(group) => group.subscribers.push(subscriber),
            None => groups.push(Group { tables, scope, form, subscribers: vec![subscriber] }),
        }
        if is_first && let Some(store) = self.store.upgrade() {
            drop(groups);
            let feed = match store.shards() {
                Some(_) => tokio::task::block_in_place(|| ClusterFeed::new(&store)),
                None => ClusterFeed::new(&store),
            };
            let (store, all, limit) = (self.store.clone(), self.groups.clone(), self.limit);
            let run = move || broadcast(&store, &feed, &all, limit);
            if let Err(error) = std::thread::Builder::new().name("http-live".into()).spawn(run) {
                tracing::error!(%error, "subscribers get nothing");
                self.groups.lock().clear();
            }
        }
        received
    }

    pub fn subscribers(&self) -> usize {
        self.groups.lock().iter().map(|group| group.subscribers.len()).sum()
    }
}

/// Runs until the last subscriber has left or the store is closed.
fn broadcast(store: &Weak<Store>, feed: &ClusterFeed, all: &Mutex<Vec<Group>>, limit: usize) {
    // The recorder has priority on the CPU.
    let _ = rustix::process::nice(5);
    let (mut live, mut last) = (Live::default(), Instant::now());
    let (mut row_bytes, mut tick) = (INITIAL_ROW_BYTES, TICK);
    loop {
        let mut news = Vec::new();
        let until = last + tick;
        while let Some(cancel) = until.checked_duration_since(Instant::now()) {
            match feed.next(cancel) {
                Some(commit) => news.extend(commit.iter().cloned()),
                None if Instant::now() < until => return all.lock().clear(),
                None => {}
            }
        }
        let seconds = last.elapsed().as_secs_f64();
        last = Instant::now();
        let (missed, unavailable) = (feed.take_lost(), feed.missing());
        let Some(catalog) = store.upgrade().map(|store| store.catalog()) else {
            return all.lock().clear();
        };
        let mut groups = all.lock();
        groups.retain_mut(|group| {
            group.subscribers.retain(|subscriber| !subscriber.messages.is_closed());
            !group.subscribers.is_empty()
        });
        if groups.is_empty() {
            return;
        }
        let subscribers: usize = groups.iter().map(|group| group.subscribers.len()).sum();
        tick = TICK.max(Duration::from_secs_f64(subscribers as f64 / MAX_MESSAGES_PER_SECOND));
        let wanted = |table: &str| groups.iter().any(|group| group.wants(table));
        let names = names(&news, &catalog, &wanted);
        let readers = names.values().map(|name| {
            let groups = groups.iter().filter(|group| group.wants(name));
            groups.map(|group| group.subscribers.len()).sum()
        });
        let limit = (limit as f64).min(affordable_row_rate(readers, row_bytes)) * seconds;
        let limit = limit.ceil() as usize;
        let (news, dropped) = limit_rows(news, &names, limit);
        let tables = live.tables(&news, &catalog, &wanted, limit);
        let mut frames = Frames::new(tables, dropped, limit);
        for group in &mut *groups {
            let frame = frames.of(group.form, &|table| group.wants(table));
            for subscriber in &mut group.subscribers {
                subscriber.missed += missed;
                if subscriber.unavailable != unavailable
                    && subscriber
                        .messages
                        .try_send(Message::Unavailable(unavailable.clone()))
                        .is_ok()
                {
                    subscriber.unavailable.clone_from(&unavailable);
                }
                send(subscriber, frame.clone());
            }
        }
        row_bytes = frames.row_bytes().unwrap_or(row_bytes);
    }
}

/// The rows per second and table that fit the byte budget, given the number of subscribers of each table.
fn affordable_row_rate(readers: impl Iterator<Item = usize>, row_bytes: f64) -> f64 {
    // The sum of an empty iterator is -0.
    let times = readers.fold(0.0, |sum, count| sum + ENCODING_COST + count as f64);
    MAX_BYTES_PER_SECOND / (row_bytes * times)
}

/// Never blocks: a slow subscriber is notified later of the rows that it missed.
fn send(subscriber: &mut Subscriber, frame: Option<(Bytes, u64)>) {
    if subscriber.missed > 0
        && subscriber.messages.capacity() > QUEUE_MESSAGES / 2
        && subscriber.messages.try_send(Message::Missed(subscriber.missed)).is_ok()
    {
        subscriber.missed = 0;
    }
    if let Some((frame, rows)) = frame {
        match subscriber.missed {
            0 => match subscriber.messages.try_send(Message::Rows(frame)) {
                Ok(()) | Err(TrySendError::Closed(_)) => {}
                Err(TrySendError::Full(_)) => subscriber.missed += rows,
            },
            _ => subscriber.missed += rows,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_readers_get_fewer_rows() {
        let rows =
            |tables, readers| affordable_row_rate(std::iter::repeat_n(readers, tables), 100.0);
        assert!(rows(1, 1) > 10_000.0);
        let (some, many) = (rows(1, 200), rows(20, 200));
        assert!(some > 100.0 && (19.9..20.1).contains(&(some / many)), "{some}, {many}");
        assert_eq!(rows(0, 0), f64::INFINITY);
    }
}
