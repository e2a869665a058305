//! Bus → logs, out of which other sites are served.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tidewire_bus::{RawReader, RawTopic, TopicFollower, TopicInfo};
use tidewire_idl::Sample;
use tidewire_qos::{Durability, History, Qos, Reliability};
use zenoh::Wait;
use zenoh::liveliness::LivelinessToken;

use crate::filter::Filter;
use crate::log::{Budget, Kind, Log};
use crate::run::{Bus, TYPE_TIMEOUT, is_bridge};
use crate::serve::FeedServer;
use crate::wire::{feed_key, key_of};
use crate::{BridgeError, BridgeOptions};

/// How long a site may block writers before a warning.
const BLOCKED_WARN_DELAY: Duration = Duration::from_secs(5);

/// Samples of a topic that are read before it is another one's turn.
const SAMPLES_PER_TURN: usize = 4096;

/// Reads the topics that cross and keeps their samples for other sites.
pub struct Outbound {
    site: String,
    run: String,
    bus: Arc<Bus>,
    session: zenoh::Session,
    filter: Filter,
    server: Arc<FeedServer>,
    budget: Arc<Budget>,
    topics: HashMap<String, Feed>,
    /// How many bridges have come that know nothing of feeds.
    older: Arc<AtomicUsize>,
    /// For [`Bus::is_discovery_due`].
    looked: Option<(Instant, u64)>,
    batch: Vec<Sample>,
    _follower: TopicFollower,
}

struct Feed {
    reader: RawReader,
    log: Arc<Mutex<Log>>,
    /// Announces the feed to other sites.
    _token: LivelinessToken,
    /// Samples lost on the bus or dropped from the log, as last counted.
    lost: u64,
    /// Since when another site is too slow, and whether that was logged.
    held: Option<(Instant, bool)>,
    /// How many older bridges were notified on this topic that they get nothing.
    refused: usize,
}

impl Outbound {
    pub fn new(
        options: &BridgeOptions,
        bus: &Arc<Bus>,
        session: &zenoh::Session,
        server: &Arc<FeedServer>,
        older: &Arc<AtomicUsize>,
    ) -> Result<Self, BridgeError> {
        let limit = options.history_mib.saturating_mul(1 << 20);
        let limit = usize::try_from(limit).unwrap_or(usize::MAX);
        Ok(Self {
            site: options.site.clone(),
            run: session.zid().to_string(),
            bus: bus.clone(),
            session: session.clone(),
            filter: options.filter()?,
            server: server.clone(),
            budget: Arc::new(Budget { limit, used: AtomicUsize::new(0) }),
            topics: HashMap::new(),
            older: older.clone(),
            looked: None,
            batch: Vec::new(),
            _follower: bus.follow(options)?,
        })
    }

    /// Opens a reader for each topic that crosses and has a writer that is no bridge.
    pub fn discover(&mut self) -> Result<(), BridgeError> {
        if !self.bus.is_discovery_due(&mut self.looked) {
            return Ok(());
        }
        for topic in self.bus.participant.topics() {
            if self.topics.contains_key(&topic.name) || !self.filter.passes(&topic.name) {
                continue;
            }
            if let Some(feed) = self.open(&topic)? {
                self.topics.insert(topic.name, feed);
            }
        }
        self.review();
        Ok(())
    }

    fn open(&self, topic: &TopicInfo) -> Result<Option<Feed>, BridgeError> {
        let Bus { participant, types, profile } = &*self.bus;
        let Some(writer) = topic.writers.iter().find(|w| !is_bridge(&w.participant_name)) else {
            return Ok(None);
        };
        let reliable = matches!(writer.qos.reliability, Reliability::Reliable { .. });
        let durable = writer.qos.durability >= Durability::TransientLocal;
        // Only the resource limits bound the depth, even for BEST_EFFORT topics, so that bursts cross.
        let whole = Qos::reliable();
        let as_offered = || Qos {
            durability: if durable { Durability::TransientLocal } else { Durability::Volatile },
            reliability: if reliable { whole.reliability } else { Reliability::BestEffort },
            ..whole
        };
        let qos = profile.as_ref().map_or_else(as_offered, |p| p.reader_qos(&topic.name));
        let raw = RawTopic::new(&topic.name, &topic.type_name, topic.keyed);
        let ty = participant.topic_type(topic, types, TYPE_TIMEOUT);
        let Some(reader) = self.bus.reader(&raw, ty.as_ref(), &qos) else { return Ok(None) };
        let depth = match writer.qos.history {
            History::KeepLast(depth) => depth.max(1),
            History::KeepAll => 64,
        };
        let late = if durable { depth } else { 0 };
        let kind = Kind { type_name: topic.type_name.clone(), keyed: topic.keyed, reliable, late };
        if let Some(ty) = ty {
            self.server.set_type(&topic.name, ty);
        }
        let log = self.server.open(&topic.name, kind, &self.budget);
        let key = feed_key(&self.site, &self.run, &topic.name);
        let token = self.session.liveliness().declare_token(key).wait()?;
        Ok(Some(Feed { reader, log, _token: token, lost: 0, held: None, refused: 0 }))
    }

    /// Appends received samples while their logs have space. True if a topic has used up its turn: there may be more.
    pub fn drain(&mut self) -> Result<bool, BridgeError> {
        let (mut taken, mut is_more) = (0, false);
        for (topic, feed) in &mut self.topics {
            let mut is_new = false;
            for left in (0..SAMPLES_PER_TURN).rev() {
                let mut log = feed.log.lock();
                self.batch.clear();
                if !log.has_space() || feed.reader.take_into(&mut self.batch, 1) == 0 {
                    break;
                }
                is_more |= left == 0;
                for sample in self.batch.iter().filter(|sample| self.bus.is_local(sample)) {
                    log.append(sample);
                    (is_new, taken) = (true, taken + 1);
                }
            }
            let older = self.older.load(Ordering::Relaxed);
            if is_new && std::mem::replace(&mut feed.refused, older) != older {
                // An unknown header version makes them log what to do.
                let put = self.session.put(key_of(&self.site, topic), Vec::new());
                put.attachment(r#"{"v":2}"#).wait()?;
            }
        }
        if taken > 0 {
            self.server.count_appended(taken);
        }
        Ok(is_more)
    }

    /// Whether some topic's log is full.
    pub fn is_held(&self) -> bool {
        self.topics.values().any(|feed| !feed.log.lock().has_space())
    }

    /// Counts what the readers still have as unsent.
    pub fn leave(&mut self) {
        for feed in self.topics.values_mut() {
            // Bounded, since writers may never cease.
            for _ in 0..SAMPLES_PER_TURN {
                self.batch.clear();
                if feed.reader.take_into(&mut self.batch, SAMPLES_PER_TURN) == 0 {
                    break;
                }
                let left = self.batch.iter().filter(|sample| self.bus.is_local(sample));
                self.server.count_unsent(left.count() as u64);
            }
        }
        self.batch.clear();
    }

    /// Reports losses, and writers that a site blocks.
    fn review(&mut self) {
        self.server.review();
        for (topic, feed) in &mut self.topics {
            let log = feed.log.lock();
            let lost = feed.reader.lost() + log.outrun();
            let new = lost.saturating_sub(std::mem::replace(&mut feed.lost, lost));
            self.server.count_unsent(new);
            let Some(site) = log.held_by() else {
                feed.held = None;
                continue;
            };
            let (since, warned) = feed.held.get_or_insert_with(|| (Instant::now(), false));
            if since.elapsed() > BLOCKED_WARN_DELAY && !std::mem::replace(warned, true) {
                tracing::warn!(
                    "writers of topic {topic:?} have to wait for site {site:?}: its link or a reader there is \
                     slower than they are"
                );
            }
        }
    }
}
