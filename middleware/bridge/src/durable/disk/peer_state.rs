//! The state of a neighbouring site: what it subscribes to, and what it has acknowledged.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::feed::Feed;
use crate::durable::ranges::Ranges;
use crate::filter::Filter;

/// What a site announces in the handshake.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Subscription {
    /// The id of its log store. With a new one it has nothing.
    #[serde(rename = "depot")]
    pub store_id: u64,
    pub allow: Vec<String>,
    pub deny: Vec<String>,
    /// Its own neighbours, whose samples need not be relayed to it.
    pub neighbours: Vec<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct PeerState {
    /// `None` until it has connected.
    #[serde(rename = "wishes")]
    subscription: Option<Subscription>,
    /// The indexes that are on its disk, by feed.
    pub has: BTreeMap<String, Ranges>,
    /// When it last responded, in ns since 1970.
    pub heard: Option<i64>,
    /// Caches [`Self::wants`], by feed.
    #[serde(skip)]
    wanted: BTreeMap<String, bool>,
}

impl PeerState {
    /// The part that is worth a disk write when it changes.
    pub fn saved_part<'a>((site, peer): (&'a String, &'a Self)) -> impl PartialEq + 'a {
        (site, &peer.subscription, &peer.has, peer.heard.map(|ns| ns / 60_000_000_000))
    }

    pub fn has_connected(&self) -> bool {
        self.subscription.is_some()
    }

    pub fn subscribe(&mut self, subscription: Subscription) {
        if self.subscription.as_ref().is_some_and(|before| before.store_id != subscription.store_id)
        {
            self.has.clear();
        }
        self.subscription = Some(subscription);
        self.wanted.clear();
    }

    /// Whether this site gets a feed. No feed returns to a site on its route, so there are no loops.
    pub fn wants(&mut self, site: &str, feed: &Feed) -> bool {
        let Feed { key, meta, is_own, .. } = feed;
        if let Some(wanted) = self.wanted.get(key) {
            return *wanted;
        }
        let is_subscribed = |subscription: &Subscription| {
            let is_nearer = !is_own && subscription.neighbours.iter().any(|it| it == meta.origin());
            let filter = Filter::new(&subscription.allow, &subscription.deny);
            !is_nearer && filter.is_ok_and(|filter| filter.passes(&meta.topic.name))
        };
        let wanted = !meta.route.iter().any(|it| it == site)
            && self.subscription.as_ref().is_none_or(is_subscribed);
        self.wanted.insert(key.to_owned(), wanted);
        wanted
    }

    pub fn of(&mut self, key: &str) -> &mut Ranges {
        if !self.has.contains_key(key) {
            self.has.insert(key.to_owned(), Ranges::default());
        }
        self.has.get_mut(key).expect("it is there now")
    }
}
