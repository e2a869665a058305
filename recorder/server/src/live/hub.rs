//! Broadcasts new rows to live subscribers.
//!
//! One thread reads the *feed*, which has the commits of all replica groups of the cluster. It
//! gathers them for one *tick*, and then sends each subscriber one message. Recording has priority:
//! rows that exceed the limits here, or that a subscriber is too slow for, are left out and
//! counted.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_query::{ClusterFeed, Live, ReadScope};
use tidewire_store::tables::Catalog;
use tidewire_store::{FeedEvent, Store};
use tokio::sync::mpsc::error::TrySendError;
use tokio::sync::mpsc::{Receiver, Sender, channel};

use super::frames::{EncodedFrame, FrameCache, MessageFormat};
use super::selection::WantedSources;
use crate::api_error::ApiError;

/// How often subscribers get new rows. Fewer and larger messages leave more CPU time to the
/// recorder.
const TICK: Duration = Duration::from_millis(100);

/// This is the limit for all subscribers together. With more subscribers, the tick gets longer.
const MAX_MESSAGES_PER_SECOND: f64 = 500.0;

/// This is the approximate limit for all subscribers together. On two cores it costs less than a
/// tenth of the recorder's write rate. Beyond it, each subscriber gets fewer rows.
const MAX_BYTES_PER_SECOND: f64 = 10e6;

/// Encoding a byte takes as long as sending this many.
const ENCODING_COST: f64 = 4.0;

/// The assumed size of a row until one has been encoded.
const INITIAL_ROW_BYTES: f64 = 300.0;

/// The capacity of a subscriber's queue.
const QUEUE_MESSAGES: usize = 32;

/// Bytes of the names and patterns of one subscription. One thread matches them for all
/// subscribers.
const MAX_PATTERN_BYTES: usize = 64 << 10;

/// Fails with status 400 if the table patterns of a subscription are too long together.
pub fn check_patterns(patterns: &[String]) -> Result<(), ApiError> {
    let bytes: usize = patterns.iter().map(|pattern| pattern.len() + 1).sum();
    if bytes > MAX_PATTERN_BYTES {
        let text =
            format!("the table names may have at most {MAX_PATTERN_BYTES} bytes together: use `*`");
        return Err(ApiError::new(400, text));
    }
    Ok(())
}

/// Broadcasts new rows. Its thread runs only while there are subscribers.
#[derive(Debug)]
pub struct LiveHub {
    store: Weak<Store>,
    /// Rows per second and table.
    max_row_rate: usize,
    /// The thread ends when it finds this empty, and the next subscriber starts another.
    audiences: Arc<Mutex<Vec<Audience>>>,
}

/// What a subscriber gets.
#[derive(Clone, Debug)]
pub enum LiveMessage {
    /// New rows, encoded in the subscriber's format.
    Rows(Bytes),
    /// The subscriber was too slow, and missed this many rows.
    Missed(u64),
    /// The groups of the cluster whose rows do not arrive from now on.
    Unavailable(Vec<String>),
}

/// Subscribers with equal subscriptions, which share messages.
#[derive(Debug)]
struct Audience {
    tables: ReadScope,
    /// What their tokens may read.
    scope: ReadScope,
    format: MessageFormat,
    subscribers: Vec<Subscriber>,
}

#[derive(Debug)]
struct Subscriber {
    messages: Sender<LiveMessage>,
    /// The rows that the subscriber has missed and has not been told of yet.
    missed: u64,
    /// The last [`LiveMessage::Unavailable`] that it got.
    unavailable: Vec<String>,
}

impl Audience {
    fn wants(&self, table: &str) -> bool {
        self.tables.sees(table) && self.scope.sees(table)
    }
}

impl LiveHub {
    pub fn new(store: &Arc<Store>, max_row_rate: usize) -> Self {
        Self { store: Arc::downgrade(store), max_row_rate, audiences: Arc::default() }
    }

    /// Subscribes to the topics and tables that match one of the patterns.
    pub fn subscribe(
        &self,
        patterns: Vec<String>,
        scope: ReadScope,
        format: MessageFormat,
    ) -> Receiver<LiveMessage> {
        let (messages, receiver) = channel(QUEUE_MESSAGES);
        let subscriber = Subscriber { messages, missed: 0, unavailable: Vec::new() };
        let tables = ReadScope::only(patterns);

        let mut audiences = self.audiences.lock();
        let is_first = audiences.is_empty();
        let matching = audiences.iter_mut().find(|audience| {
            audience.tables == tables && audience.scope == scope && audience.format == format
        });
        match matching {
            Some(audience) => audience.subscribers.push(subscriber),
            None => {
                audiences.push(Audience { tables, scope, format, subscribers: vec![subscriber] })
            }
        }
        if is_first && let Some(store) = self.store.upgrade() {
            drop(audiences);
            self.start_thread(&store);
        }
        receiver
    }

    fn start_thread(&self, store: &Arc<Store>) {
        // In a sharded cluster, opening the feed may wait for the other groups.
        let feed = match store.shards() {
            Some(_) => tokio::task::block_in_place(|| ClusterFeed::new(store)),
            None => ClusterFeed::new(store),
        };
        let store = self.store.clone();
        let audiences = self.audiences.clone();
        let max_row_rate = self.max_row_rate;
        let run = move || broadcast(&store, &feed, &audiences, max_row_rate);
        if let Err(error) = std::thread::Builder::new().name("http-live".into()).spawn(run) {
            tracing::error!(%error, "subscribers get nothing");
            self.audiences.lock().clear();
        }
    }

    pub fn subscribers(&self) -> usize {
        count_subscribers(self.audiences.lock().iter())
    }
}

/// Runs until the last subscriber has left or the store is closed.
fn broadcast(
    store: &Weak<Store>,
    feed: &ClusterFeed,
    audiences: &Mutex<Vec<Audience>>,
    max_row_rate: usize,
) {
    // The recorder has priority on the CPU.
    let _ = rustix::process::nice(5);
    let mut broadcaster =
        Broadcaster { decoder: Live::default(), max_row_rate, row_bytes: INITIAL_ROW_BYTES };
    let mut tick_start = Instant::now();
    let mut tick_length = TICK;

    while let Some(events) = gather_events(feed, tick_start + tick_length) {
        let seconds = tick_start.elapsed().as_secs_f64();
        tick_start = Instant::now();
        let tick =
            FeedTick { events, seconds, lost_rows: feed.take_lost(), unavailable: feed.missing() };
        let Some(catalog) = store.upgrade().map(|store| store.catalog()) else { break };

        let mut audiences = audiences.lock();
        remove_disconnected(&mut audiences);
        if audiences.is_empty() {
            return;
        }
        let subscribers = count_subscribers(audiences.iter()) as f64;
        tick_length = TICK.max(Duration::from_secs_f64(subscribers / MAX_MESSAGES_PER_SECOND));
        broadcaster.send(tick, &catalog, &mut audiences);
    }

    // The store is closed. Dropping the senders ends all subscriptions.
    audiences.lock().clear();
}

/// Returns `None` if the feed has closed.
fn gather_events(feed: &ClusterFeed, deadline: Instant) -> Option<Vec<FeedEvent>> {
    let mut events = Vec::new();
    while let Some(time_left) = deadline.checked_duration_since(Instant::now()) {
        match feed.next(time_left) {
            Some(commit) => events.extend(commit.iter().cloned()),
            // Only a closed feed returns nothing before its timeout.
            None if Instant::now() < deadline => return None,
            None => {}
        }
    }
    Some(events)
}

fn remove_disconnected(audiences: &mut Vec<Audience>) {
    for audience in audiences.iter_mut() {
        audience.subscribers.retain(|subscriber| !subscriber.messages.is_closed());
    }
    audiences.retain(|audience| !audience.subscribers.is_empty());
}

fn count_subscribers<'a>(audiences: impl Iterator<Item = &'a Audience>) -> usize {
    audiences.map(|audience| audience.subscribers.len()).sum()
}

/// What the feed has brought in one tick.
struct FeedTick {
    events: Vec<FeedEvent>,
    seconds: f64,
    /// The feed itself has dropped these rows, so every subscriber is told of them.
    lost_rows: u64,
    /// The replica groups whose commits do not arrive.
    unavailable: Vec<String>,
}

struct Broadcaster {
    /// Turns events into Arrow batches.
    decoder: Live,
    max_row_rate: usize,
    /// The mean size of an encoded row in the last tick that had any.
    row_bytes: f64,
}

impl Broadcaster {
    fn send(&mut self, tick: FeedTick, catalog: &Catalog, audiences: &mut [Audience]) {
        let is_wanted = |table: &str| audiences.iter().any(|audience| audience.wants(table));
        let sources = WantedSources::find(&tick.events, catalog, &is_wanted);
        let max_rows = (self.row_rate(&sources, audiences) * tick.seconds).ceil() as usize;

        let selected = sources.select(tick.events, max_rows);
        let decoded = self.decoder.tables(&selected.events, catalog, &is_wanted, max_rows);
        let mut frames = FrameCache::new(decoded, selected.dropped_rows, max_rows);

        for audience in audiences {
            let frame = frames.frame(audience.format, &|table| audience.wants(table));
            for subscriber in &mut audience.subscribers {
                subscriber.missed += tick.lost_rows;
                subscriber.report_unavailable(&tick.unavailable);
                subscriber.report_missed();
                if let Some(frame) = &frame {
                    subscriber.send_rows(frame);
                }
            }
        }
        self.row_bytes = frames.row_bytes().unwrap_or(self.row_bytes);
    }

    /// How many rows per second each table may send now.
    fn row_rate(&self, sources: &WantedSources, audiences: &[Audience]) -> f64 {
        let subscriber_counts = sources.names().map(|name| {
            count_subscribers(audiences.iter().filter(|audience| audience.wants(name)))
        });
        (self.max_row_rate as f64).min(affordable_row_rate(subscriber_counts, self.row_bytes))
    }
}

/// The rows per second and table that fit the byte budget, given the number of subscribers of each
/// table.
fn affordable_row_rate(subscriber_counts: impl Iterator<Item = usize>, row_bytes: f64) -> f64 {
    // `sum` would give -0 for no tables, and so a negative rate.
    let cost_per_byte =
        subscriber_counts.fold(0.0, |sum, count| sum + ENCODING_COST + count as f64);
    MAX_BYTES_PER_SECOND / (row_bytes * cost_per_byte)
}

/// None of these methods blocks. A report that does not fit the queue is tried again in the next
/// tick.
impl Subscriber {
    fn report_unavailable(&mut self, groups: &[String]) {
        if self.unavailable == groups {
            return;
        }
        if self.messages.try_send(LiveMessage::Unavailable(groups.to_vec())).is_ok() {
            self.unavailable = groups.to_vec();
        }
    }

    /// Reports missed rows once more than half of the queue is free again.
    fn report_missed(&mut self) {
        if self.missed == 0 || self.messages.capacity() <= QUEUE_MESSAGES / 2 {
            return;
        }
        if self.messages.try_send(LiveMessage::Missed(self.missed)).is_ok() {
            self.missed = 0;
        }
    }

    fn send_rows(&mut self, frame: &EncodedFrame) {
        // No rows follow a gap until the subscriber has been told of it.
        if self.missed > 0 {
            self.missed += frame.rows;
            return;
        }
        let sent = self.messages.try_send(LiveMessage::Rows(frame.bytes.clone()));
        if let Err(TrySendError::Full(_)) = sent {
            self.missed += frame.rows;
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
