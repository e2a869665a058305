//! What a participant knows of the domain's followers: programs that subscribe to new topics.
//!
//! A writer that waits before its first sample asks who follows its topic, and whether discovery
//! has had time to find them all. Followers announce themselves with [markers](super::marker). A
//! relay is a follower that forwards topics to other sites.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tidewire_qos::names::matches;
use tidewire_transport::Prefix;
use tidewire_transport::dds::DdsEvent;

use super::marker::{EXCLUDE, Marker, RELAY, discover_markers};
use crate::participant::{ParticipantCore, TopicInfo};
use crate::select::selects;

/// Prefix of Tidewire's internal topics, which are never followed.
const RESERVED_PREFIX: &str = "_tidewire/";

/// How long DDS discovery may take to find remote participants and their markers. RustDDS announces
/// a participant 100 ms after its creation, peers respond within 10 ms, and endpoints follow at
/// once. The rest allows for packet loss and load. Shared memory knows local participants
/// immediately.
const DISCOVERY_TIME: Duration = Duration::from_millis(500);

/// How long a participant of which no reader is known may take to announce some. Fast DDS offers
/// its endpoints so soon after itself that we often miss the offer, and it repeats that a second
/// later.
const SLOW_DISCOVERY_TIME: Duration = Duration::from_millis(1500);

/// A participant announces its readers together, so all are known this long after the first.
const READER_BURST_TIME: Duration = Duration::from_millis(100);

pub(crate) struct FollowerTracker {
    /// When this participant started, or last found one with which it shares no memory.
    discovery_start: Mutex<Instant>,
    /// For each participant on another host or of another vendor, the time by which its readers
    /// are known. Entries that have passed are dropped when the next one is added.
    pub(super) readers_due: Mutex<BTreeMap<Prefix, Instant>>,
    markers: Mutex<DiscoveryCache<Marker>>,
    topics: Mutex<DiscoveryCache<TopicInfo>>,
    /// Followers that timed out. They get a shorter timeout until they subscribe to a topic.
    pub(super) slow_followers: Mutex<BTreeSet<Prefix>>,
}

impl Default for FollowerTracker {
    fn default() -> Self {
        Self {
            discovery_start: Mutex::new(Instant::now()),
            readers_due: Mutex::default(),
            markers: Mutex::new(DiscoveryCache::new()),
            topics: Mutex::new(DiscoveryCache::new()),
            slow_followers: Mutex::default(),
        }
    }
}

impl FollowerTracker {
    /// Updates the times by which discovery is taken to be complete.
    pub fn on_discovery_event(&self, core: &ParticipantCore, event: &DdsEvent) {
        let now = Instant::now();
        match event {
            DdsEvent::ParticipantFound(found)
                if found.prefix != core.prefix && !core.is_local(&found.prefix) =>
            {
                *self.discovery_start.lock() = now;
                let mut readers_due = self.readers_due.lock();
                readers_due.retain(|_, due| *due > now);
                readers_due.insert(found.prefix, now + SLOW_DISCOVERY_TIME);
            }
            DdsEvent::ReaderFound(reader) => {
                if let Some(due) = self.readers_due.lock().get_mut(&reader.guid.prefix()) {
                    *due = (now + READER_BURST_TIME).min(*due);
                }
            }
            _ => {}
        }
    }

    /// Whether discovery has had time to find all followers and readers.
    pub(super) fn has_discovery_settled(&self, core: &ParticipantCore) -> bool {
        if core.dds.is_none() {
            return true;
        }
        let now = Instant::now();
        let knows_participants = self.discovery_start.lock().elapsed() >= DISCOVERY_TIME;
        knows_participants && self.readers_due.lock().values().all(|due| *due <= now)
    }

    /// Whether this participant itself relays any topics.
    pub(super) fn is_relay(&self, core: &ParticipantCore) -> bool {
        let markers = self.markers(core);
        markers.iter().any(|marker| marker.sign == RELAY && marker.follower == core.prefix)
    }

    pub fn relays_of(&self, core: &ParticipantCore, topic: &str) -> BTreeSet<Prefix> {
        self.followers_of(core, topic, &[RELAY])
    }

    /// The live participants that select `topic` with one of these signs, and do not exclude it.
    pub(super) fn followers_of(
        &self,
        core: &ParticipantCore,
        topic: &str,
        signs: &[u8],
    ) -> BTreeSet<Prefix> {
        if topic.starts_with(RESERVED_PREFIX) {
            return BTreeSet::new();
        }
        let markers = self.markers(core);
        markers
            .iter()
            .filter(|marker| signs.contains(&marker.sign) && selects(&marker.pattern, topic))
            .map(|marker| marker.follower)
            .filter(|follower| !excludes(&markers, follower, topic) && core.is_alive(follower))
            .collect()
    }

    fn markers(&self, core: &ParticipantCore) -> Arc<[Marker]> {
        let changes = core.changes();
        self.markers.lock().get(changes, || discover_markers(core))
    }

    pub(super) fn topics(&self, core: &ParticipantCore) -> Arc<[TopicInfo]> {
        let changes = core.changes();
        self.topics.lock().get(changes, || core.topics())
    }
}

fn excludes(markers: &[Marker], follower: &Prefix, topic: &str) -> bool {
    markers.iter().any(|marker| {
        marker.follower == *follower && marker.sign == EXCLUDE && matches(&marker.pattern, topic)
    })
}

/// A list that is derived from discovery, and rebuilt only after discovery has changed.
struct DiscoveryCache<T> {
    /// The [change count](ParticipantCore::changes) at which `items` was built.
    built_at: Option<u64>,
    items: Arc<[T]>,
}

impl<T> DiscoveryCache<T> {
    fn new() -> Self {
        Self { built_at: None, items: [].into() }
    }

    /// `changes` is read before `build` runs, so a concurrent change triggers another rebuild.
    fn get(&mut self, changes: u64, build: impl FnOnce() -> Vec<T>) -> Arc<[T]> {
        if self.built_at != Some(changes) {
            self.items = build().into();
            self.built_at = Some(changes);
        }
        self.items.clone()
    }
}
