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

/// A participant that DDS has found lately.
pub(super) struct Newcomer {
    found: Instant,
    /// The time by which its readers are known.
    readers_due: Instant,
}

impl Newcomer {
    /// The time by which its markers and its readers are known.
    fn known_at(&self) -> Instant {
        self.readers_due.max(self.found + DISCOVERY_TIME)
    }
}

pub(crate) struct FollowerTracker {
    started: Instant,
    /// Those that are known by now are dropped when the next one is added.
    pub(super) newcomers: Mutex<BTreeMap<Prefix, Newcomer>>,
    markers: Mutex<DiscoveryCache<Marker>>,
    topics: Mutex<DiscoveryCache<TopicInfo>>,
    /// Followers that timed out. They get a shorter timeout until they subscribe to a topic.
    pub(super) slow_followers: Mutex<BTreeSet<Prefix>>,
}

impl Default for FollowerTracker {
    fn default() -> Self {
        Self {
            started: Instant::now(),
            newcomers: Mutex::default(),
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
            DdsEvent::ParticipantFound(found) if found.prefix != core.prefix => {
                let newcomer = Newcomer { found: now, readers_due: now + SLOW_DISCOVERY_TIME };
                let mut newcomers = self.newcomers.lock();
                newcomers.retain(|_, earlier| earlier.known_at() > now);
                newcomers.insert(found.prefix, newcomer);
            }
            DdsEvent::ReaderFound(reader) => {
                if let Some(newcomer) = self.newcomers.lock().get_mut(&reader.guid.prefix()) {
                    newcomer.readers_due = newcomer.readers_due.min(now + READER_BURST_TIME);
                }
            }
            _ => {}
        }
    }

    /// Whether discovery has had time to find all followers and readers.
    pub(super) fn has_discovery_settled(&self, core: &ParticipantCore) -> bool {
        core.dds.is_none() || self.settles_at(core) <= Instant::now()
    }

    /// Local newcomers do not count, since shared memory knows their endpoints at once. They are
    /// told apart only now, because DDS can find a participant before it has joined shared memory.
    pub(super) fn settles_at(&self, core: &ParticipantCore) -> Instant {
        let newcomers = self.newcomers.lock();
        let remote = newcomers.iter().filter(|(prefix, _)| !core.is_local(prefix));
        let known_at = remote.map(|(_, newcomer)| newcomer.known_at());
        known_at.fold(self.started + DISCOVERY_TIME, Instant::max)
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
