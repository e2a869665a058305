//! What is known of a neighbour: what it wants, and what it has.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::feed::Feed;
use crate::durable::ranges::Ranges;
use crate::filter::Filter;

/// What a site says of itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wishes {
    /// Tells its folder from all others. With a new one it has nothing.
    pub depot: u64,
    pub allow: Vec<String>,
    pub deny: Vec<String>,
    /// Its own neighbours. What is written there need not come through others.
    pub neighbours: Vec<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Book {
    /// `None` until it has been here.
    wishes: Option<Wishes>,
    /// The places that are on its disk, by feed.
    pub has: BTreeMap<String, Ranges>,
    /// When it was heard last, in ns since 1970.
    pub heard: Option<i64>,
    /// What follows from the wishes, by feed.
    #[serde(skip)]
    wanted: BTreeMap<String, bool>,
}

impl Book {
    /// What is worth a write to the disk when it changes.
    pub fn gist<'a>((site, book): (&'a String, &'a Self)) -> impl PartialEq + 'a {
        (site, &book.wishes, &book.has, book.heard.map(|ns| ns / 60_000_000_000))
    }

    pub fn is_met(&self) -> bool {
        self.wishes.is_some()
    }

    pub fn meet(&mut self, wishes: Wishes) {
        if self.wishes.as_ref().is_some_and(|before| before.depot != wishes.depot) {
            self.has.clear();
        }
        self.wishes = Some(wishes);
        self.wanted.clear();
    }

    /// Whether the site of this name gets a feed. None goes back to where it has been, so none goes round in circles.
    pub fn wants(&mut self, site: &str, feed: &Feed) -> bool {
        let Feed { key, about, is_own, .. } = feed;
        if let Some(wanted) = self.wanted.get(key) {
            return *wanted;
        }
        let is_wished = |wishes: &Wishes| {
            let is_nearer = !is_own && wishes.neighbours.iter().any(|it| it == about.origin());
            let filter = Filter::new(&wishes.allow, &wishes.deny);
            !is_nearer && filter.is_ok_and(|filter| filter.passes(&about.topic.name))
        };
        let wanted =
            !about.way.iter().any(|it| it == site) && self.wishes.as_ref().is_none_or(is_wished);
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
