//! One thread follows the store and hands on what it brings.

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_query::{Live, Sight};
use tidewire_store::{Feed, Store};
use tokio::sync::mpsc::{Receiver, Sender, channel, error::TrySendError};

use super::frames::{Form, Frames, names, thin};
use crate::reply::Problem;

/// How often subscribers get what has come. Fewer and larger messages leave more time to the recorder.
const TICK: Duration = Duration::from_millis(100);

/// Messages a second that all subscribers get together. If there are more of them, each hears less often.
const MESSAGES: f64 = 500.0;

/// Bytes a second that all subscribers get together, about. On two cores this takes less than a tenth of the
/// recorder's rate. If there is more, each gets fewer rows.
const BYTES: f64 = 10e6;

/// To make a byte takes as long as to send so many.
const MAKING: f64 = 4.0;

/// Bytes of a row, before there was one.
const ROW: f64 = 300.0;

/// Messages that wait for a subscriber.
const AHEAD: usize = 32;

/// Bytes of the names and patterns of one subscription. One thread matches them for all subscribers.
const MAX_PATTERN_BYTES: usize = 64 << 10;

/// Status 400 if there are too many.
pub fn check_patterns(patterns: &[String]) -> Result<(), Problem> {
    match patterns.iter().map(|pattern| pattern.len() + 1).sum::<usize>() > MAX_PATTERN_BYTES {
        true => Err(Problem::new(
            400,
            format!("the names of tables may have {MAX_PATTERN_BYTES} bytes together: use `*`"),
        )),
        false => Ok(()),
    }
}

/// Hands news to subscribers. Its thread runs while there are some.
#[derive(Debug)]
pub struct Hub {
    store: Weak<Store>,
    /// Rows of a table in a second.
    most: usize,
    groups: Arc<Mutex<Vec<Group>>>,
}

/// What a subscriber gets.
#[derive(Clone, Debug)]
pub enum Message {
    /// Rows of tables.
    Rows(Bytes),
    /// It was too slow, and missed so many rows.
    Missed(u64),
}

/// Subscribers that want the same, and get the same messages.
#[derive(Debug)]
struct Group {
    tables: Sight,
    /// What they may see of these.
    sight: Sight,
    form: Form,
    subscribers: Vec<Subscriber>,
}

#[derive(Debug)]
struct Subscriber {
    messages: Sender<Message>,
    missed: u64,
}

impl Group {
    fn wants(&self, table: &str) -> bool {
        self.tables.sees(table) && self.sight.sees(table)
    }
}

impl Hub {
    pub fn new(store: &Arc<Store>, most: usize) -> Self {
        Self { store: Arc::downgrade(store), most, groups: Arc::default() }
    }

    /// Follows the topics and tables whose names fit one of the patterns.
    pub fn subscribe(&self, patterns: Vec<String>, sight: Sight, form: Form) -> Receiver<Message> {
        let (messages, received) = channel(AHEAD);
        let tables = Sight::only(patterns);
        let mut groups = self.groups.lock();
        let is_first = groups.is_empty();
        let subscriber = Subscriber { messages, missed: 0 };
        let same = |group: &&mut Group| {
            (&group.tables, &group.sight, group.form) == (&tables, &sight, form)
        };
        match groups.iter_mut().find(same) {
            Some(group) => group.subscribers.push(subscriber),
            None => groups.push(Group { tables, sight, form, subscribers: vec![subscriber] }),
        }
        if is_first && let Some(store) = self.store.upgrade() {
            let (feed, all) = (store.follow(), self.groups.clone());
            let (store, most) = (self.store.clone(), self.most);
            drop(groups);
            let run = move || hand_on(&store, &feed, &all, most);
            if let Err(error) = std::thread::Builder::new().name("http-live".into()).spawn(run) {
                tracing::error!(%error, "subscribers get nothing");
                self.groups.lock().clear();
            }
        }
        received
    }

    /// How many there are.
    pub fn subscribers(&self) -> usize {
        self.groups.lock().iter().map(|group| group.subscribers.len()).sum()
    }
}

/// Runs until nobody subscribes any more, or the store is closed.
fn hand_on(store: &Weak<Store>, feed: &Feed, all: &Mutex<Vec<Group>>, most: usize) {
    // The recorder goes first where both want a processor.
    let _ = rustix::process::nice(5);
    let (mut live, mut last) = (Live::default(), Instant::now());
    let (mut row_bytes, mut tick) = (ROW, TICK);
    loop {
        let mut news = Vec::new();
        let until = last + tick;
        while let Some(patience) = until.checked_duration_since(Instant::now()) {
            match feed.next(patience) {
                Some(commit) => news.extend(commit.iter().cloned()),
                None if Instant::now() < until => return all.lock().clear(),
                None => {}
            }
        }
        let seconds = last.elapsed().as_secs_f64();
        last = Instant::now();
        let missed = feed.take_lost();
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
        tick = TICK.max(Duration::from_secs_f64(subscribers as f64 / MESSAGES));
        let wanted = |table: &str| groups.iter().any(|group| group.wants(table));
        let names = names(&news, &catalog, &wanted);
        let readers = names.values().map(|name| {
            let groups = groups.iter().filter(|group| group.wants(name));
            groups.map(|group| group.subscribers.len()).sum()
        });
        let most = (most as f64).min(affordable(readers, row_bytes)) * seconds;
        let most = most.ceil() as usize;
        let (news, thinned) = thin(news, &names, most);
        let tables = live.tables(&news, &catalog, &wanted, most);
        let mut frames = Frames::new(tables, thinned, most);
        for group in &mut *groups {
            let frame = frames.of(group.form, &|table| group.wants(table));
            for subscriber in &mut group.subscribers {
                subscriber.missed += missed;
                send(subscriber, frame.clone());
            }
        }
        row_bytes = frames.row_bytes().unwrap_or(row_bytes);
    }
}

/// Rows a second of each table that there is time for, when so many read each.
fn affordable(readers: impl Iterator<Item = usize>, row_bytes: f64) -> f64 {
    // A sum of nothing is -0.
    let times = readers.fold(0.0, |sum, count| sum + MAKING + count as f64);
    BYTES / (row_bytes * times)
}

/// Never waits: a subscriber that does not keep up hears later what it has missed.
fn send(subscriber: &mut Subscriber, frame: Option<(Bytes, u64)>) {
    if subscriber.missed > 0
        && subscriber.messages.capacity() > AHEAD / 2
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
        let rows = |tables, readers| affordable(std::iter::repeat_n(readers, tables), 100.0);
        assert!(rows(1, 1) > 10_000.0);
        let (some, many) = (rows(1, 200), rows(20, 200));
        assert!(some > 100.0 && (19.9..20.1).contains(&(some / many)), "{some}, {many}");
        assert_eq!(rows(0, 0), f64::INFINITY);
    }
}
