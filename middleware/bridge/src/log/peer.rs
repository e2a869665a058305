//! The state of a neighbouring site: what it subscribes to, and what it has acknowledged.

use std::collections::BTreeMap;
use std::time::Instant;

use serde::{Deserialize, Serialize};

use super::feed::Feed;
use super::ranges::Ranges;
use crate::Routes;
use crate::filter::Filter;

/// What this release has added to version 1 of the protocol: lists of writers, interests and clocks.
pub const REVISION: u32 = 1;

/// What a site announces in the handshake.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subscription {
    /// The id of its log on disk. With a new one it has nothing.
    #[serde(rename = "depot")]
    pub store_id: u64,
    /// The id of its log in memory, which is new with each start.
    #[serde(default)]
    pub memory_id: Option<u64>,
    pub allow: Vec<String>,
    pub deny: Vec<String>,
    /// Its own neighbours, whose samples need not be relayed to it.
    pub neighbours: Vec<String>,
    /// Its [`REVISION`]. That of release 0.1 is 0.
    #[serde(default)]
    pub revision: u32,
    #[serde(default)]
    pub takes_uploads: bool,
    /// Patterns of topics that it takes only while it has a reader.
    #[serde(default)]
    pub on_demand: Vec<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct PeerState {
    /// `None` until it has connected.
    #[serde(rename = "wishes")]
    pub subscription: Option<Subscription>,
    /// The indexes that are in its log, by feed.
    pub has: BTreeMap<String, Ranges>,
    /// When it last responded, in ns since 1970.
    pub heard: Option<i64>,
    /// When this start of the bridge began to keep samples for it, in ns since 1970.
    #[serde(skip)]
    pub admitted: i64,
    /// How far its clock is ahead of this site's, in ns.
    #[serde(default)]
    pub clock_offset: i64,
    /// When it greeted, as long as no round trip has measured its clock since.
    #[serde(skip)]
    pub unmeasured_since: Option<Instant>,
    /// Caches [`Self::wants`], by feed, for one generation of the routes.
    #[serde(skip)]
    wanted: BTreeMap<String, bool>,
    #[serde(skip)]
    routes_generation: usize,
}

impl PeerState {
    /// The part that is worth a disk write when it changes.
    pub fn saved_part<'a>((site, peer): (&'a String, &'a Self)) -> impl PartialEq + 'a {
        let heard_minute = peer.heard.map(|ns| ns / 60_000_000_000);
        (site, &peer.subscription, &peer.has, heard_minute, peer.clock_offset / 100_000_000)
    }

    pub fn has_connected(&self) -> bool {
        self.subscription.is_some()
    }

    pub fn takes_uploads(&self) -> bool {
        self.subscription.as_ref().is_some_and(|subscription| subscription.takes_uploads)
    }

    /// Whether it takes every sample of a topic that is sent to it.
    pub fn takes_in_full(&self, topic: &str) -> bool {
        self.subscription.as_ref().is_some_and(|wishes| {
            let left_out = [&wishes.deny[..], &wishes.on_demand].concat();
            Filter::new(&wishes.allow, &left_out).is_ok_and(|filter| filter.passes(topic))
        })
    }

    pub fn subscribe(&mut self, subscription: Subscription) {
        self.subscription = Some(subscription);
        self.wanted.clear();
    }

    /// Learns that its clock showed `remote` at some time between `sent` and `received` by this site's clock.
    ///
    /// The offset changes only if it cannot be right, and then as near to 0 as possible. So clocks that agree are never corrected.
    pub fn observe_clock(&mut self, remote: i64, sent: Option<i64>, received: i64) {
        self.unmeasured_since = sent.is_none().then(Instant::now);
        let least = remote.saturating_sub(received);
        let most = sent.map_or(i64::MAX, |sent| remote.saturating_sub(sent)).max(least);
        if !(least..=most).contains(&self.clock_offset) {
            self.clock_offset = 0.clamp(least, most);
        }
    }

    /// Whether this site gets a feed.
    pub fn wants(&mut self, site: &str, feed: &Feed, routes: &Routes) -> bool {
        let generation = routes.generation();
        if std::mem::replace(&mut self.routes_generation, generation) != generation {
            self.wanted.clear();
        }
        if let Some(wanted) = self.wanted.get(&feed.key) {
            return *wanted;
        }
        let wanted = self.name_of(site, feed, routes).is_some();
        self.wanted.insert(feed.key.clone(), wanted);
        wanted
    }

    /// The name under which this site gets a feed, if it does. No feed returns to a site on its route, so there are no loops.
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
        let Some(subscription) = &self.subscription else { return Some(name) };
        let has_own_link =
            !feed.is_own && subscription.neighbours.iter().any(|it| it == meta.origin());
        let filter = Filter::new(&subscription.allow, &subscription.deny).ok()?;
        (!has_own_link && filter.passes(&name)).then_some(name)
    }

    pub fn of(&mut self, key: &str) -> &mut Ranges {
        if !self.has.contains_key(key) {
            self.has.insert(key.to_owned(), Ranges::default());
        }
        self.has.get_mut(key).expect("it is there now")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
