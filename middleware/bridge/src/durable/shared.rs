//! What all threads of a bridge share.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;

use super::disk::feed::Feed;
use super::disk::log_store::{LogStore, MANIFEST};
use super::disk::peer_state::Subscription;
use super::{Error, Options};
use crate::BridgeOptions;
use crate::filter::Filter;

pub struct Shared {
    pub bridge: BridgeOptions,
    pub filter: Filter,
    pub store: LogStore,
    pub syncs: Syncs,
    /// By site.
    pub links: Mutex<BTreeMap<String, Arc<Mutex<LinkState>>>>,
    /// By feed of another site.
    pub outlets: Mutex<BTreeMap<String, Arc<OutletState>>>,
    /// Current errors that keep samples from the log or the recording, by activity.
    pub troubles: Mutex<BTreeMap<&'static str, String>>,
    pub has_ended: AtomicBool,
}

/// The state of the link to a site.
#[derive(Clone, Debug, Default)]
pub struct LinkState {
    pub is_joined: bool,
    pub is_at_limit: bool,
    pub trouble: Option<String>,
    /// Seconds.
    pub round_trip: f64,
    /// Bytes on the wire.
    pub sent: u64,
    /// The site's backlog for this one, in samples.
    pub to_come: u64,
}

/// How far a feed is written onto the bus.
#[derive(Debug, Default)]
pub struct OutletState {
    pub index: AtomicU64,
    /// Samples since the bridge started.
    pub written: AtomicU64,
    pub trouble: Mutex<Option<String>>,
}

/// Counts the rounds in which all logs are synced.
#[derive(Default)]
pub struct Syncs {
    begun: AtomicU64,
    done: AtomicU64,
}

impl Syncs {
    /// The first round that covers everything appended so far.
    pub fn next(&self) -> u64 {
        self.begun.load(Ordering::SeqCst) + 1
    }

    pub fn is_done(&self, sync: u64) -> bool {
        self.done.load(Ordering::SeqCst) >= sync
    }
}

impl Shared {
    pub fn open(bridge: &BridgeOptions, options: &Options) -> Result<Self, Error> {
        Ok(Self {
            bridge: bridge.clone(),
            filter: bridge.filter()?,
            store: LogStore::open(&bridge.site, options)?,
            syncs: Syncs::default(),
            links: Mutex::default(),
            outlets: Mutex::default(),
            troubles: Mutex::default(),
            has_ended: AtomicBool::new(false),
        })
    }

    /// Syncs all logs. Only one thread may call it at a time.
    pub fn sync(&self) -> Result<(), Error> {
        if !self.store.path(MANIFEST).exists() {
            let what = "the bridge's log was removed while it ran: restart the bridge";
            return Err(Error::folder(&self.store.options.dir, what));
        }
        let own = self.syncs.begun.fetch_add(1, Ordering::SeqCst) + 1;
        self.store.feeds().iter().try_for_each(|feed| feed.log.sync())?;
        self.syncs.done.store(own, Ordering::SeqCst);
        Ok(())
    }

    /// Whether other sites get a feed from here.
    pub fn passes_on(&self, feed: &Feed) -> bool {
        (feed.is_own || self.store.options.relay) && self.filter.passes(&feed.meta.topic.name)
    }

    pub fn subscription(&self) -> Subscription {
        let peers = self.store.peers.lock();
        Subscription {
            store_id: self.store.id,
            allow: self.bridge.allow.clone(),
            deny: self.bridge.deny.clone(),
            neighbours: peers
                .iter()
                .filter(|(_, peer)| peer.has_connected())
                .map(|(site, _)| site.clone())
                .collect(),
        }
    }

    /// Records the outcome of an activity, and logs a warning when it begins to fail.
    pub fn note<T, E: std::fmt::Display>(
        &self,
        activity: &'static str,
        outcome: Result<T, E>,
    ) -> Option<T> {
        let mut troubles = self.troubles.lock();
        match &outcome {
            Ok(_) => drop(troubles.remove(activity)),
            Err(error) if troubles.insert(activity, format!("{activity}: {error}")).is_none() => {
                tracing::warn!("{activity}: {error}")
            }
            Err(_) => {}
        }
        outcome.ok()
    }
}
