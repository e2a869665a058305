//! What all threads of a bridge share.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;

use super::disk::book::Wishes;
use super::disk::depot::{Depot, MANIFEST};
use super::disk::feed::Feed;
use super::{Error, Options};
use crate::BridgeOptions;
use crate::filter::Filter;

pub struct Here {
    pub bridge: BridgeOptions,
    pub filter: Filter,
    pub depot: Depot,
    pub syncs: Syncs,
    /// By site.
    pub links: Mutex<BTreeMap<String, Arc<Mutex<LinkState>>>>,
    /// By feed of another site.
    pub outlets: Mutex<BTreeMap<String, Arc<OutletState>>>,
    /// What keeps samples from the log or the recording now, by who has met it.
    pub troubles: Mutex<BTreeMap<&'static str, String>>,
    pub has_ended: AtomicBool,
}

/// How it goes with a site.
#[derive(Clone, Debug, Default)]
pub struct LinkState {
    pub is_joined: bool,
    pub is_at_limit: bool,
    pub trouble: Option<String>,
    /// Seconds.
    pub round_trip: f64,
    /// Bytes on the wire.
    pub sent: u64,
    /// Old samples that it has for this site.
    pub to_come: u64,
}

/// How far a feed is written onto the bus.
#[derive(Debug, Default)]
pub struct OutletState {
    pub place: AtomicU64,
    /// Samples since the bridge started.
    pub written: AtomicU64,
    pub trouble: Mutex<Option<String>>,
}

/// Counts the times that all logs were put on disk.
#[derive(Default)]
pub struct Syncs {
    begun: AtomicU64,
    done: AtomicU64,
}

impl Syncs {
    /// The first that has all that was added until now.
    pub fn next(&self) -> u64 {
        self.begun.load(Ordering::SeqCst) + 1
    }

    pub fn is_done(&self, sync: u64) -> bool {
        self.done.load(Ordering::SeqCst) >= sync
    }
}

impl Here {
    pub fn open(bridge: &BridgeOptions, options: &Options) -> Result<Self, Error> {
        Ok(Self {
            bridge: bridge.clone(),
            filter: bridge.filter()?,
            depot: Depot::open(&bridge.site, options)?,
            syncs: Syncs::default(),
            links: Mutex::default(),
            outlets: Mutex::default(),
            troubles: Mutex::default(),
            has_ended: AtomicBool::new(false),
        })
    }

    /// Puts all logs on disk. One thread at a time may.
    pub fn sync(&self) -> Result<(), Error> {
        if !self.depot.path(MANIFEST).exists() {
            let what = "the bridge's log has gone while it ran: start the bridge again";
            return Err(Error::folder(&self.depot.options.dir, what));
        }
        let own = self.syncs.begun.fetch_add(1, Ordering::SeqCst) + 1;
        self.depot.feeds().iter().try_for_each(|feed| feed.log.sync())?;
        self.syncs.done.store(own, Ordering::SeqCst);
        Ok(())
    }

    /// Whether other sites get a feed from here.
    pub fn passes_on(&self, feed: &Feed) -> bool {
        (feed.is_own || self.depot.options.relay) && self.filter.passes(&feed.about.topic.name)
    }

    pub fn wishes(&self) -> Wishes {
        let books = self.depot.books.lock();
        Wishes {
            depot: self.depot.id,
            allow: self.bridge.allow.clone(),
            deny: self.bridge.deny.clone(),
            neighbours: books
                .iter()
                .filter(|(_, book)| book.is_met())
                .map(|(site, _)| site.clone())
                .collect(),
        }
    }

    /// Notes how something went, and warns when it begins to fail.
    pub fn note<T, E: std::fmt::Display>(
        &self,
        who: &'static str,
        outcome: Result<T, E>,
    ) -> Option<T> {
        let mut troubles = self.troubles.lock();
        match &outcome {
            Ok(_) => drop(troubles.remove(who)),
            Err(error) if troubles.insert(who, format!("{who}: {error}")).is_none() => {
                tracing::warn!("{who}: {error}")
            }
            Err(_) => {}
        }
        outcome.ok()
    }
}
