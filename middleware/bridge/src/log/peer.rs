//! What a bridge knows of a *peer*, which is a site that it has a link to or expects one to: the
//! topics that the peer subscribes to, the entries that it has acknowledged, and its clock.
//!
//! A log on disk saves this state, so that sending resumes after a restart. The `rename` attributes
//! keep the names that are in those files and on the wire.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use super::feed::Feed;
use super::ranges::Ranges;
use crate::Routes;
use crate::filter::Filter;

/// What this release has added to version 1 of the protocol: lists of writers, interests and
/// clocks.
pub const REVISION: u32 = 1;

/// The positions and the clock of a peer change all the time, and are saved only this often. After a
/// crash the samples of that time are sent again, and the peer drops them.
const SAVE_INTERVAL: Duration = Duration::from_secs(15);

// The time of the last response and the clock offset are worth a write only if they change by these
// steps.
const SAVED_HEARD_STEP_NS: u64 = 3_600_000_000_000;
const SAVED_CLOCK_STEP_NS: u64 = 100_000_000;
const SAVED_TRAFFIC_STEP_BYTES: u64 = 1 << 20;

const NANOS_PER_DAY: i64 = 86_400_000_000_000;

/// What a site announces in the handshake.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subscription {
    /// The id of the site's log on disk. A new id means that the site has lost what it had.
    #[serde(rename = "depot")]
    pub store_id: u64,
    /// The id of the site's log in memory, which is new with each start.
    #[serde(default)]
    pub memory_id: Option<u64>,
    /// Patterns of the topics that the site takes, unless `deny` matches them.
    pub allow: Vec<String>,
    pub deny: Vec<String>,
    /// The site's own peers, whose samples need not be relayed to it.
    pub neighbours: Vec<String>,
    /// The site's [`REVISION`]. That of release 0.1 is 0.
    #[serde(default)]
    pub revision: u32,
    /// Whether the site has an inbox for snapshots.
    #[serde(default)]
    pub takes_uploads: bool,
    /// Patterns of topics that it takes only while it has a reader.
    #[serde(default)]
    pub on_demand: Vec<String>,
    /// Whether the site reads batches that are compressed with the history of their lane. Releases
    /// before 0.3 do not.
    #[serde(default)]
    pub keeps_history: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct PeerState {
    /// `None` until the peer has connected.
    #[serde(rename = "wishes")]
    pub subscription: Option<Subscription>,
    /// For each feed's key, the indexes of this site's log that need not be sent to the peer: it
    /// has acknowledged them, or they were given up.
    #[serde(rename = "has")]
    pub delivered: BTreeMap<String, Ranges>,
    /// When it last responded, in ns since 1970.
    pub heard: Option<i64>,
    /// When this start of the bridge began to keep samples for it, in ns since 1970.
    #[serde(skip)]
    pub admitted: i64,
    /// How far its clock is ahead of this site's, in ns.
    #[serde(default)]
    pub clock_offset: i64,
    /// Its release, as it last reported. Those before 0.3 report none.
    #[serde(default)]
    pub version: Option<String>,
    /// The free space on its disk, as it last reported.
    #[serde(default)]
    pub free_bytes: Option<u64>,
    #[serde(default)]
    pub received: DailyBytes,
    /// When it greeted, as long as no round trip has measured its clock since.
    #[serde(skip)]
    pub unmeasured_since: Option<Instant>,
    /// Caches [`Self::wants`], by feed, for one generation of the routes.
    #[serde(skip)]
    wanted: BTreeMap<String, bool>,
    /// The generation of the routes for which `wanted` is valid.
    #[serde(skip)]
    routes_generation: usize,
}

/// Counts the bytes of one day of UTC.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DailyBytes {
    /// In days since 1970.
    day: i64,
    bytes: u64,
}

impl DailyBytes {
    pub fn add(&mut self, bytes: u64, now: i64) {
        *self = Self { day: now.div_euclid(NANOS_PER_DAY), bytes: self.on_day_of(now) + bytes };
    }

    pub fn on_day_of(self, now: i64) -> u64 {
        if self.day == now.div_euclid(NANOS_PER_DAY) { self.bytes } else { 0 }
    }
}

/// The state of each peer, by the name of its site.
pub type Peers = BTreeMap<String, PeerState>;

/// The peers as they were last saved.
pub struct SavedPeers {
    peers: Peers,
    saved_at: Instant,
}

impl SavedPeers {
    pub fn new(peers: Peers) -> Self {
        Self { peers, saved_at: Instant::now() }
    }

    /// Whether saving `peers` would change nothing.
    pub fn has_all_of(&self, peers: &Peers) -> bool {
        !self.differs(peers, |saved, peer| {
            saved.has_progressed(peer)
                || saved.heard != peer.heard
                || saved.received != peer.received
        })
    }

    /// Whether `peers` have changed enough to be worth a write.
    pub fn is_due(&self, peers: &Peers) -> bool {
        let may_save_progress = self.saved_at.elapsed() >= SAVE_INTERVAL;
        self.differs(peers, |saved, peer| may_save_progress && saved.has_progressed(peer))
    }

    /// Whether the sites or their subscriptions have changed, or a peer that `has_changed`.
    fn differs(&self, peers: &Peers, has_changed: impl Fn(&PeerState, &PeerState) -> bool) -> bool {
        let mut pairs = self.peers.values().zip(peers.values());
        !self.peers.keys().eq(peers.keys())
            || pairs.any(|(saved, peer)| {
                saved.subscription != peer.subscription || has_changed(saved, peer)
            })
    }
}

impl PeerState {
    /// Whether a `later` state has other positions, or quite other times.
    fn has_progressed(&self, later: &Self) -> bool {
        let heard_step = self.heard.unwrap_or(0).abs_diff(later.heard.unwrap_or(0));
        self.delivered != later.delivered
            || self.version != later.version
            || self.received.bytes.abs_diff(later.received.bytes) >= SAVED_TRAFFIC_STEP_BYTES
            || heard_step >= SAVED_HEARD_STEP_NS
            || self.clock_offset.abs_diff(later.clock_offset) >= SAVED_CLOCK_STEP_NS
    }

    pub fn has_connected(&self) -> bool {
        self.subscription.is_some()
    }

    pub fn has_log_on_disk(&self) -> bool {
        self.subscription.as_ref().is_some_and(|subscription| subscription.memory_id.is_none())
    }

    pub fn takes_uploads(&self) -> bool {
        self.subscription.as_ref().is_some_and(|subscription| subscription.takes_uploads)
    }

    /// Whether the peer takes every sample of a topic that is sent to it.
    pub fn takes_in_full(&self, topic: &str) -> bool {
        let Some(subscription) = &self.subscription else { return false };
        let left_out = [&subscription.deny[..], &subscription.on_demand].concat();
        Filter::new(&subscription.allow, &left_out).is_ok_and(|filter| filter.passes(topic))
    }

    pub fn subscribe(&mut self, subscription: Subscription) {
        self.subscription = Some(subscription);
        self.wanted.clear();
    }

    /// Learns that the peer's clock showed `remote` at some time between `sent` and `received` by
    /// this site's clock. A greeting answers no message, and so has no `sent`.
    ///
    /// The offset changes only if it cannot be right, and then as near to 0 as possible. So clocks
    /// that agree are never corrected.
    pub fn observe_clock(&mut self, remote: i64, sent: Option<i64>, received: i64) {
        self.unmeasured_since = sent.is_none().then(Instant::now);
        let min_offset = remote.saturating_sub(received);
        let max_offset = sent.map_or(i64::MAX, |sent| remote.saturating_sub(sent)).max(min_offset);
        if !(min_offset..=max_offset).contains(&self.clock_offset) {
            self.clock_offset = 0.clamp(min_offset, max_offset);
        }
    }

    /// Whether the peer, whose name is `site`, gets a feed.
    pub fn wants(&mut self, site: &str, feed: &Feed, routes: &Routes) -> bool {
        let generation = routes.generation();
        if self.routes_generation != generation {
            self.routes_generation = generation;
            self.wanted.clear();
        }

        if let Some(wanted) = self.wanted.get(&feed.key) {
            return *wanted;
        }
        let wanted = self.name_of(site, feed, routes).is_some();
        self.wanted.insert(feed.key.clone(), wanted);
        wanted
    }

    /// The topic name under which the peer gets a feed, if it does. No feed returns to a site on
    /// its route, so there are no loops.
    pub fn name_of(&self, site: &str, feed: &Feed, routes: &Routes) -> Option<String> {
        let meta = &feed.meta;
        if !feed.is_sent || meta.route.iter().any(|passed| passed == site) {
            return None;
        }
        if feed.is_upload() {
            return self.takes_uploads().then(|| meta.topic.name.clone());
        }

        let name = if feed.is_own {
            routes.name_for(site, &meta.topic.name)?
        } else {
            meta.topic.name.clone()
        };

        // Until a peer has said what it wants, everything is kept for it.
        let Some(subscription) = &self.subscription else { return Some(name) };
        let has_own_link = !feed.is_own
            && subscription.neighbours.iter().any(|neighbour| neighbour == meta.origin());
        let filter = Filter::new(&subscription.allow, &subscription.deny).ok()?;
        (!has_own_link && filter.passes(&name)).then_some(name)
    }

    /// The indexes of a feed that need not be sent to the peer.
    pub fn delivered_mut(&mut self, feed_key: &str) -> &mut Ranges {
        // `entry` would allocate a key on each call.
        if !self.delivered.contains_key(feed_key) {
            self.delivered.insert(feed_key.to_owned(), Ranges::default());
        }
        self.delivered.get_mut(feed_key).expect("it is there now")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_site_is_saved_at_once_progress_later_and_an_idle_link_not() {
        let office = PeerState { heard: Some(1), ..PeerState::default() };
        let mut peers = Peers::from([("office".to_owned(), office)]);
        assert!(SavedPeers::new(Peers::new()).is_due(&peers));

        let mut saved = SavedPeers::new(peers.clone());
        saved.saved_at -= SAVE_INTERVAL;
        peers.get_mut("office").unwrap().heard = Some(600_000_000_000);
        assert!(!saved.is_due(&peers) && !saved.has_all_of(&peers));

        peers.get_mut("office").unwrap().delivered_mut("feed").add(0..5);
        assert!(saved.is_due(&peers));
        saved.saved_at += 100 * SAVE_INTERVAL;
        assert!(!saved.is_due(&peers));
    }

    #[test]
    fn a_clock_is_corrected_only_as_far_as_it_must_be_wrong() {
        let mut peer = PeerState::default();
        peer.observe_clock(1_050, Some(1_000), 1_060);
        assert_eq!(peer.clock_offset, 0);
        peer.observe_clock(9_050, None, 2_060);
        assert_eq!(peer.clock_offset, 6_990);
        // A response that was held up for long says little.
        peer.observe_clock(10_050, Some(3_000), 20_000);
        assert_eq!(peer.clock_offset, 6_990);
        peer.observe_clock(21_050, Some(21_000), 21_060);
        assert_eq!(peer.clock_offset, 0, "its clock has been set");
        peer.observe_clock(50, Some(22_000), 22_060);
        assert_eq!(peer.clock_offset, -21_950);
    }
}
