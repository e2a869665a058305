//! All feeds of a bridge, and how far each neighbour and the recording have consumed them.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Mutex, RwLock, RwLockUpgradableReadGuard};
use tidewire_bus::now_ns;

use super::disk::folder::Folder;
use super::disk::{load, save};
use super::feed::{Feed, Storage, Treatment};
use super::memory::HistoryBudget;
use super::peer::{PeerState, Subscription};
use super::random;
use super::ranges::Ranges;
use super::topic::{FeedMeta, FeedSource, UPLOADS};
use crate::forwarding::Rule;
use crate::loss::Loss;
use crate::signal::Signal;
use crate::{BridgeOptions, Error, Options, Routes};

/// Bytes of a segment, unless the whole log is small.
const SEGMENT_BYTES: u64 = 8 << 20;

/// Bounded, since any program on zenoh can announce more.
const MAX_FEEDS: usize = 4096;

/// How long an empty feed is remembered after another has replaced it: its entries might come again.
const FORMER_FEED_TTL_NS: i64 = 30 * 86_400_000_000_000;

const PEERS_FILE: &str = "sites.json";
const RECORDED_FILE: &str = "recorded.json";

pub struct LogStore {
    pub site: String,
    pub id: u64,
    pub options: Options,
    routes: Arc<Routes>,
    /// `None` if the log is in memory.
    pub folder: Option<Folder>,
    history_budget: Arc<HistoryBudget>,
    /// In the order of their creation. None is removed while the bridge runs.
    feeds: RwLock<Vec<Arc<Feed>>>,
    /// By site.
    pub peers: Mutex<BTreeMap<String, PeerState>>,
    /// `peers` as last saved.
    saved: Mutex<Option<BTreeMap<String, PeerState>>>,
    /// The index up to which the recording has each feed.
    pub recorded: Mutex<BTreeMap<String, u64>>,
    /// How often a site was forgotten.
    pub forgotten: AtomicU64,
    /// Raised when a feed is created or grows, or a site responds.
    pub events: Signal,
}

impl LogStore {
    pub fn open(
        bridge: &BridgeOptions,
        options: &Options,
        routes: Arc<Routes>,
    ) -> Result<Self, Error> {
        let folder = options.log_dir().map(|dir| Folder::open(dir, &bridge.site)).transpose()?;
        let store = Self {
            site: bridge.site.clone(),
            id: folder.as_ref().map_or_else(random, |folder| folder.id),
            options: options.clone(),
            routes,
            folder,
            history_budget: HistoryBudget::of_mib(bridge.history_mib),
            feeds: RwLock::default(),
            peers: Mutex::default(),
            recorded: Mutex::default(),
            saved: Mutex::default(),
            forgotten: AtomicU64::new(0),
            events: Signal::default(),
        };
        if let Some(folder) = &store.folder {
            store.recover(folder)?;
        }
        options.sites.iter().for_each(|site| store.admit(site));
        store.peers.lock().keys().for_each(|site| store.routes.add_site(site));
        store.save_peers()?;
        Ok(store)
    }

    fn recover(&self, folder: &Folder) -> Result<(), Error> {
        *self.peers.lock() = load(&folder.dir.join(PEERS_FILE))?.unwrap_or_default();
        *self.recorded.lock() = load(&folder.dir.join(RECORDED_FILE))?.unwrap_or_default();
        for meta in folder.feeds()? {
            self.feed(meta)?;
        }
        for feed in self.feeds() {
            let is_long_replaced = self.feeds().iter().any(|later| {
                later.meta.follows(&feed.meta) && later.meta.created < now_ns() - FORMER_FEED_TTL_NS
            });
            if is_long_replaced && feed.log.size() == 0 && !feed.has_writers() {
                self.feeds.write().retain(|other| other.key != feed.key);
                folder.remove_feed(&feed.key)?;
            }
        }
        self.forget()?;
        // IMPORTANT: before any append. A power failure may have lost acknowledged entries, and their indexes are reused.
        let ends: BTreeMap<_, _> =
            self.feeds().iter().map(|feed| (feed.key.clone(), feed.log.next())).collect();
        for peer in self.peers.lock().values_mut() {
            peer.has.retain(|key, has| ends.get(key).map(|end| has.cut(*end)).is_some());
        }
        let clamp = |key: &String, at: &mut u64| ends.get(key).map(|end| *at = (*at).min(*end));
        self.recorded.lock().retain(|key, at| clamp(key, at).is_some());
        Ok(())
    }

    pub fn is_in_memory(&self) -> bool {
        self.folder.is_none()
    }

    pub fn dir(&self) -> Option<&Path> {
        self.folder.as_ref().map(|folder| &*folder.dir)
    }

    pub fn check_folder(&self) -> Result<(), Error> {
        self.folder.as_ref().map_or(Ok(()), Folder::check)
    }

    /// What numbers the entries of this site's feeds.
    pub fn source(&self) -> FeedSource {
        if self.is_in_memory() { FeedSource::Memory } else { FeedSource::Disk }
    }

    pub fn feeds(&self) -> Vec<Arc<Feed>> {
        self.feeds_from(0)
    }

    /// The feeds after the first `known`.
    pub fn feeds_from(&self, known: usize) -> Vec<Arc<Feed>> {
        self.feeds.read()[known..].to_vec()
    }

    /// The feeds of one topic of a site, the newest first.
    pub fn feeds_of(&self, site: &str, topic: &str) -> Vec<Arc<Feed>> {
        let all = self.feeds.read();
        let same = all.iter().filter(|it| it.meta.origin() == site && it.meta.topic.name == topic);
        let mut same: Vec<_> = same.cloned().collect();
        same.sort_by_key(|feed| std::cmp::Reverse(feed.meta.created));
        same
    }

    /// The feed with this description, which is created if it is new.
    pub fn feed(&self, meta: FeedMeta) -> Result<Arc<Feed>, Error> {
        let key = meta.key();
        let feeds = self.feeds.upgradable_read();
        if let Some(known) = feeds.iter().find(|feed| feed.key == key) {
            return Ok(known.clone());
        }
        if feeds.len() >= MAX_FEEDS {
            return Err(Error::TooManyFeeds(MAX_FEEDS));
        }
        let dir = self.folder.as_ref().map(|folder| folder.feed_dir(&key));
        let storage = match &dir {
            Some(dir) => {
                let share = self.options.max_size.map_or(u64::MAX, |max| max / 16);
                Storage::Disk { dir, segment_bytes: share.min(SEGMENT_BYTES) }
            }
            None => Storage::Memory(self.history_budget.clone()),
        };
        let treatment = self.treatment_of(&meta);
        let feed = Arc::new(Feed::open(meta, treatment, storage)?);
        tracing::debug!(feed = feed.key, topic = feed.meta.topic.name, "a feed is open");
        RwLockUpgradableReadGuard::upgrade(feeds).push(feed.clone());
        self.events.raise();
        Ok(feed)
    }

    fn treatment_of(&self, meta: &FeedMeta) -> Treatment {
        let topic = &meta.topic.name;
        let is_own = meta.origin() == self.site;
        let local_name = topic.clone();
        if topic == UPLOADS {
            let rule = Rule { priority: i32::MIN, compress: true, ..Rule::default() };
            return Treatment { is_own, is_sent: is_own, is_received: !is_own, local_name, rule };
        }
        let routes = &self.routes;
        if is_own {
            let is_sent = routes.outwards().passes(topic);
            let rule = routes.own_rule(topic);
            return Treatment { is_own, is_sent, is_received: false, local_name, rule };
        }
        // A program's samples reach all bridges that it is linked to, and have no numbers by which to tell a repeat.
        let is_relayed =
            self.options.relay && meta.source != FeedSource::Program && !meta.is_addressed;
        Treatment {
            is_own,
            is_sent: is_relayed && routes.outwards().passes(topic),
            is_received: routes.inwards().passes(topic),
            local_name: routes.local_name(meta.origin(), topic),
            rule: routes.remote_rule(meta.origin(), topic),
        }
    }

    /// Whether a feed has long had no writers, and a later one has taken over its topic.
    pub fn is_replaced(&self, feed: &Feed) -> bool {
        feed.is_abandoned() && self.feeds.read().iter().any(|later| later.meta.follows(&feed.meta))
    }

    /// The earlier feeds of the same topic and site that have no writers any more.
    pub fn former(&self, feed: &Feed) -> Vec<Arc<Feed>> {
        let all = self.feeds.read();
        all.iter().filter(|it| feed.meta.follows(&it.meta) && !it.has_writers()).cloned().collect()
    }

    /// Begins to keep samples for a site. A log in memory owes it only the history of what was written before.
    pub fn admit(&self, site: &str) {
        self.routes.add_site(site);
        let feeds = self.feeds();
        let mut peers = self.peers.lock();
        if peers.contains_key(site) {
            return;
        }
        let peer = peers.entry(site.to_owned()).or_default();
        peer.admitted = now_ns();
        if self.is_in_memory() {
            for feed in feeds.iter().filter(|feed| !feed.has_history()) {
                peer.of(&feed.key).add(0..feed.log.next());
            }
        }
    }

    /// A site has accepted a session.
    pub fn subscribe(&self, site: &str, subscription: Subscription) {
        self.admit(site);
        let feeds = self.feeds();
        let mut peers = self.peers.lock();
        let peer = peers.entry(site.to_owned()).or_default();
        let log_of = |it: &Subscription| (it.store_id, it.memory_id);
        let has_new_log = peer
            .subscription
            .as_ref()
            .is_some_and(|before| log_of(before) != log_of(&subscription));
        let is_peer_in_memory = subscription.memory_id.is_some();
        peer.subscribe(subscription);
        peer.heard = Some(now_ns());
        if !has_new_log {
            return;
        }
        for feed in feeds {
            if !self.is_in_memory() && !is_peer_in_memory {
                peer.has.remove(&feed.key);
            } else if feed.has_history() {
                owe_history(peer.of(&feed.key), &feed);
            } else if self.is_in_memory() {
                // The site may have published some of the backlog before, and cannot tell which.
                if peer.wants(site, &feed, &self.routes) {
                    let lacking = peer.of(&feed.key).lacks(feed.log.indexes());
                    feed.count_dropped(lacking, Loss::SiteRestarted);
                }
                peer.of(&feed.key).add(0..feed.log.next());
            }
        }
    }

    pub fn save_recorded(&self, indexes: BTreeMap<String, u64>) -> Result<(), Error> {
        if let Some(dir) = self.dir() {
            save(&dir.join(RECORDED_FILE), &indexes)?;
        }
        *self.recorded.lock() = indexes;
        Ok(())
    }

    pub fn save_peers(&self) -> Result<(), Error> {
        let Some(dir) = self.dir() else { return Ok(()) };
        let peers = self.peers.lock().clone();
        let mut saved = self.saved.lock();
        if saved.as_ref().is_none_or(|saved| {
            !saved.iter().map(PeerState::saved_part).eq(peers.iter().map(PeerState::saved_part))
        }) {
            save(&dir.join(PEERS_FILE), &peers)?;
            *saved = Some(peers);
        }
        Ok(())
    }

    /// Drops the state of the sites that the operator has asked to forget.
    pub fn forget(&self) -> Result<(), Error> {
        let Some(folder) = &self.folder else { return Ok(()) };
        for site in folder.sites_to_forget()? {
            self.peers.lock().remove(&site);
            self.forgotten.fetch_add(1, Ordering::Relaxed);
            self.drop_writers_of(&site, None);
            self.save_peers()?;
            folder.confirm_forgotten(&site)?;
        }
        Ok(())
    }

    /// Takes a site's writers for gone, unless its log `store_id` has listed them.
    pub fn drop_writers_of(&self, site: &str, store_id: Option<u64>) {
        for feed in self.feeds().iter().filter(|feed| feed.meta.origin() == site) {
            let listed = feed.writers();
            if !listed.writers.is_empty() && Some(listed.store_id) != store_id {
                let mut emptied = (*listed).clone();
                emptied.writers.clear();
                emptied.version = emptied.version.saturating_add(1);
                feed.set_writers(Arc::new(emptied));
            }
        }
    }
}

/// Makes a site lack a feed's history again, but not the samples that the history has replaced.
fn owe_history(has: &mut Ranges, feed: &Feed) {
    match feed.history(u64::MAX) {
        Ok(history) => has.remove(history.iter().map(|stored| stored.index)),
        // The sender will meet the same error, and report it.
        Err(_) => *has = Ranges::default(),
    }
}
