//! All feeds of a bridge, and how far each peer and the recording have consumed them.
//!
//! A *feed* is the log of one site's writers that share a topic, a type and a QoS. A *peer* is a
//! site that this bridge keeps samples for. The store is either wholly in memory or wholly in a
//! folder, from which it recovers at the start.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, RwLock, RwLockUpgradableReadGuard};
use tidewire_bus::{Waker, now_ns};
use tidewire_log::sync::SyncTimer;

use super::disk::folder::LogFolder;
use super::disk::journal::{self, SharedJournal};
use super::disk::{load, save};
use super::feed::{self, Feed, FeedStorage, FeedTreatment};
use super::memory::HistoryBudget;
use super::peer::{PeerState, Peers, SavedPeers, Subscription};
use super::ranges::Ranges;
use super::topic::{FeedMeta, FeedSource, UPLOADS};
use super::{Log, random_id};
use crate::forwarding::TopicRule;
use crate::loss::Loss;
use crate::signal::Listeners;
use crate::{BridgeOptions, Error, Options, Routes};

/// Bytes of a segment, unless the whole log is small.
const SEGMENT_BYTES: u64 = 8 << 20;

/// Space is freed by whole segments, so a log with a size limit has room for at least this many.
const MIN_SEGMENTS_PER_LIMIT: u64 = 16;

/// The number of feeds is bounded, since any program on zenoh can announce more.
const MAX_FEEDS: usize = 4096;

/// How long an empty feed is remembered after another has replaced it: its entries might come
/// again.
const FORMER_FEED_TTL_NS: i64 = 30 * 86_400_000_000_000;

const PEERS_FILE: &str = "sites.json";
const RECORDED_FILE: &str = "recorded.json";

pub struct LogStore {
    /// The name of this site.
    pub site: String,
    /// Tells this log from an earlier or later one of the same site.
    pub id: u64,
    pub options: Options,
    routes: Arc<Routes>,
    /// `None` if the log is in memory.
    pub folder: Option<LogFolder>,
    /// `None` if the log is in memory.
    journal: Option<Mutex<SharedJournal>>,
    /// Says when [`Self::sync`] is due.
    pub sync_timer: Arc<SyncTimer>,
    history_budget: Arc<HistoryBudget>,
    /// The feeds in the order of their creation. None is removed while the bridge runs.
    feeds: RwLock<Vec<Arc<Feed>>>,
    /// The state of each peer, by the name of its site.
    pub peers: Mutex<Peers>,
    /// `peers` as last saved.
    saved_peers: Mutex<Option<SavedPeers>>,
    /// The index up to which the recording has each feed.
    pub recorded: Mutex<BTreeMap<String, u64>>,
    /// How often a site was forgotten.
    pub forgotten: AtomicU64,
    /// The senders of all links, which are woken when a feed is created that they may have to send.
    pub senders: Listeners,
    new_feed_waker: OnceLock<Waker>,
}

impl LogStore {
    pub fn open(
        bridge: &BridgeOptions,
        options: &Options,
        routes: Arc<Routes>,
    ) -> Result<Self, Error> {
        let folder = options.log_dir().map(|dir| LogFolder::open(dir, &bridge.site)).transpose()?;
        let journal_bytes = segment_bytes(options) / 2;
        let journal = options.log_dir().map(|dir| SharedJournal::new(dir, journal_bytes).into());
        let store = Self {
            site: bridge.site.clone(),
            id: folder.as_ref().map_or_else(random_id, |folder| folder.id),
            options: options.clone(),
            routes,
            folder,
            journal,
            sync_timer: Arc::default(),
            history_budget: HistoryBudget::of_mib(bridge.history_mib),
            feeds: RwLock::default(),
            peers: Mutex::default(),
            recorded: Mutex::default(),
            saved_peers: Mutex::default(),
            forgotten: AtomicU64::new(0),
            senders: Listeners::default(),
            new_feed_waker: OnceLock::new(),
        };
        if let Some(folder) = &store.folder {
            store.recover(folder)?;
        }

        for site in &options.sites {
            store.admit(site);
        }
        for site in store.peers.lock().keys() {
            store.routes.add_site(site);
        }
        store.save_peers()?;
        Ok(store)
    }

    fn recover(&self, folder: &LogFolder) -> Result<(), Error> {
        *self.peers.lock() = load(&folder.dir.join(PEERS_FILE))?.unwrap_or_default();
        *self.recorded.lock() = load(&folder.dir.join(RECORDED_FILE))?.unwrap_or_default();
        journal::replay(folder, feed::saved_until)?;
        for meta in folder.feeds()? {
            self.open_feed(meta)?;
        }
        self.remove_expired_feeds(folder)?;
        self.forget_marked_sites()?;

        // IMPORTANT: this comes before any append. A power failure may have lost acknowledged
        // entries, and their indexes are reused.
        self.clamp_consumers_to_logs();
        Ok(())
    }

    /// Removes the empty feeds that others have replaced long ago.
    fn remove_expired_feeds(&self, folder: &LogFolder) -> Result<(), Error> {
        for feed in self.feeds() {
            let is_long_replaced = self.feeds().iter().any(|later| {
                later.meta.follows(&feed.meta) && later.meta.created < now_ns() - FORMER_FEED_TTL_NS
            });
            if is_long_replaced && feed.log.size() == 0 && !feed.has_writers() {
                self.feeds.write().retain(|other| other.key != feed.key);
                folder.remove_feed(&feed.key)?;
            }
        }
        Ok(())
    }

    /// Makes the peers and the recording claim no index beyond the end of a log, and no feed that
    /// is gone.
    fn clamp_consumers_to_logs(&self) {
        let ends: BTreeMap<_, _> =
            self.feeds().iter().map(|feed| (feed.key.clone(), feed.log.next_index())).collect();

        for peer in self.peers.lock().values_mut() {
            peer.delivered.retain(|key, _| ends.contains_key(key));
            for (key, delivered) in &mut peer.delivered {
                delivered.truncate(ends[key]);
            }
        }

        let mut recorded = self.recorded.lock();
        recorded.retain(|key, _| ends.contains_key(key));
        for (key, index) in recorded.iter_mut() {
            *index = ends[key].min(*index);
        }
    }

    pub fn is_in_memory(&self) -> bool {
        self.folder.is_none()
    }

    pub fn dir(&self) -> Option<&Path> {
        self.folder.as_ref().map(|folder| &*folder.dir)
    }

    /// Fails if the folder has been removed.
    pub fn check_folder(&self) -> Result<(), Error> {
        self.folder.as_ref().map_or(Ok(()), LogFolder::check)
    }

    /// The kind of source that this site's own feeds have.
    pub fn source(&self) -> FeedSource {
        if self.is_in_memory() { FeedSource::Memory } else { FeedSource::Disk }
    }

    pub fn feeds(&self) -> Vec<Arc<Feed>> {
        self.feeds_from(0)
    }

    /// The feeds after the first `known`. A caller that counts those it has seen gets only the new
    /// ones.
    pub fn feeds_from(&self, known: usize) -> Vec<Arc<Feed>> {
        self.feeds.read()[known..].to_vec()
    }

    /// The feeds of one topic of a site, the newest first.
    pub fn feeds_of(&self, site: &str, topic: &str) -> Vec<Arc<Feed>> {
        let feeds = self.feeds.read();
        let matching =
            feeds.iter().filter(|feed| feed.meta.origin() == site && feed.meta.topic.name == topic);
        let mut matching: Vec<_> = matching.cloned().collect();
        matching.sort_by_key(|feed| std::cmp::Reverse(feed.meta.created));
        matching
    }

    /// The feed with this description, which is created if it is new.
    pub fn open_feed(&self, meta: FeedMeta) -> Result<Arc<Feed>, Error> {
        let key = meta.key();

        // This lock excludes other creators, but lets readers go on while the files are created.
        let feeds = self.feeds.upgradable_read();
        if let Some(known) = feeds.iter().find(|feed| feed.key == key) {
            return Ok(known.clone());
        }
        if feeds.len() >= MAX_FEEDS {
            return Err(Error::TooManyFeeds(MAX_FEEDS));
        }

        let dir = self.folder.as_ref().map(|folder| folder.feed_dir(&key));
        let storage = match &dir {
            Some(dir) => FeedStorage::Disk {
                dir,
                segment_bytes: segment_bytes(&self.options),
                timer: self.sync_timer.clone(),
            },
            None => FeedStorage::Memory(self.history_budget.clone()),
        };
        let treatment = self.treatment_of(&meta);
        let feed = Arc::new(Feed::open(meta, treatment, storage)?);
        tracing::debug!(feed = feed.key, topic = feed.meta.topic.name, "a feed is open");

        RwLockUpgradableReadGuard::upgrade(feeds).push(feed.clone());
        if feed.is_sent {
            self.senders.raise();
        }
        if let Some(waker) = self.new_feed_waker.get() {
            waker.wake();
        }
        Ok(feed)
    }

    /// Has each new feed wake the thread that waits on the bus, which starts the outlets.
    pub fn wake_on_new_feed(&self, waker: Waker) {
        self.new_feed_waker.get_or_init(|| waker);
    }

    /// Decides what this site does with a feed: one of uploads, one of its own, or one of another
    /// site.
    fn treatment_of(&self, meta: &FeedMeta) -> FeedTreatment {
        let topic = &meta.topic.name;
        let is_own = meta.origin() == self.site;
        let local_name = topic.clone();
        if topic == UPLOADS {
            let rule = TopicRule { priority: i32::MIN, compress: true, ..TopicRule::default() };
            return FeedTreatment {
                is_own,
                is_sent: is_own,
                is_received: !is_own,
                local_name,
                rule,
            };
        }

        let routes = &self.routes;
        if is_own {
            let is_sent = routes.outwards().passes(topic);
            let rule = routes.own_rule(topic);
            return FeedTreatment { is_own, is_sent, is_received: false, local_name, rule };
        }

        // A program's samples reach all bridges that it is linked to, and have no numbers by which
        // to tell a repeat.
        let is_relayed =
            self.options.relay && meta.source != FeedSource::Program && !meta.is_addressed;
        FeedTreatment {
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

    /// Begins to keep samples for a site. A log in memory owes it only the history of what was
    /// written before.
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
                peer.delivered_mut(&feed.key).add(0..feed.log.next_index());
            }
        }
    }

    /// Notes what a site subscribes to, when it has accepted a session.
    pub fn subscribe(&self, site: &str, subscription: Subscription) {
        self.admit(site);
        let feeds = self.feeds();
        let mut peers = self.peers.lock();
        let peer = peers.entry(site.to_owned()).or_default();

        let has_new_log = peer.subscription.as_ref().is_some_and(|before| {
            before.store_id != subscription.store_id || before.memory_id != subscription.memory_id
        });
        let is_peer_in_memory = subscription.memory_id.is_some();
        peer.subscribe(subscription);
        peer.heard = Some(now_ns());

        if has_new_log {
            for feed in feeds {
                self.reset_delivery(site, peer, &feed, is_peer_in_memory);
            }
        }
    }

    /// Decides what a peer that has lost its log gets of a feed.
    fn reset_delivery(
        &self,
        site: &str,
        peer: &mut PeerState,
        feed: &Feed,
        is_peer_in_memory: bool,
    ) {
        if !self.is_in_memory() && !is_peer_in_memory {
            // Between two logs on disk, all that is left is sent again.
            peer.delivered.remove(&feed.key);
        } else if feed.has_history() {
            owe_history(peer.delivered_mut(&feed.key), feed);
        } else if self.is_in_memory() {
            // The backlog is dropped: the site may have published some of it before, and cannot
            // tell which.
            if peer.wants(site, feed, &self.routes) {
                let lacking = peer.delivered_mut(&feed.key).count_missing(feed.log.indexes());
                feed.count_dropped(lacking, Loss::SiteRestarted);
            }
            peer.delivered_mut(&feed.key).add(0..feed.log.next_index());
        }
    }

    /// Saves how far the recording has each feed. Only then may trimming remove those entries.
    pub fn save_recorded(&self, indexes: BTreeMap<String, u64>) -> Result<(), Error> {
        if let Some(dir) = self.dir() {
            save(&dir.join(RECORDED_FILE), &indexes)?;
        }
        *self.recorded.lock() = indexes;
        Ok(())
    }

    /// Saves the state of the peers, if it has changed.
    pub fn save_peers(&self) -> Result<(), Error> {
        self.save_peers_if(|saved, peers| !saved.has_all_of(peers))
    }

    /// Saves the state of the peers, if it has changed enough to be worth a write.
    pub fn save_peers_if_due(&self) -> Result<(), Error> {
        self.save_peers_if(SavedPeers::is_due)
    }

    fn save_peers_if(&self, is_needed: impl Fn(&SavedPeers, &Peers) -> bool) -> Result<(), Error> {
        let Some(dir) = self.dir() else { return Ok(()) };
        let peers = self.peers.lock().clone();
        let mut saved_peers = self.saved_peers.lock();
        if saved_peers.as_ref().is_none_or(|saved| is_needed(saved, &peers)) {
            save(&dir.join(PEERS_FILE), &peers)?;
            *saved_peers = Some(SavedPeers::new(peers));
        }
        Ok(())
    }

    /// Makes all earlier appends of all feeds durable.
    pub fn sync(&self) -> Result<(), Error> {
        let Some(journal) = &self.journal else { return Ok(()) };
        let mut journal = journal.lock();
        let feeds = self.feeds();
        let mut records = Vec::new();
        let mut copied = Vec::new();
        for feed in &feeds {
            if let Log::Disk(log) = &feed.log
                && let Some(copy) = log.sync_or_copy()?
            {
                copy.encode(&feed.key, &mut records);
                copied.push((log, copy.until));
            }
        }
        if records.is_empty() {
            return Ok(());
        }

        if let Err(error) = journal.commit(&records) {
            tracing::debug!(%error, "the feeds are synced one by one, and the journal begins anew");
            self.sync_each_feed()?;
            journal.rewind();
        }
        for (log, until) in copied {
            log.confirm_synced(until);
        }
        Ok(())
    }

    fn sync_each_feed(&self) -> Result<(), Error> {
        self.feeds().iter().try_for_each(|feed| feed.log.sync())
    }

    /// Leaves everything in the feeds' own files, when the bridge has stopped.
    pub fn close(&self) -> Result<(), Error> {
        if let Some(journal) = &self.journal {
            self.sync_each_feed()?;
            journal.lock().remove()?;
        }
        self.save_peers()
    }

    /// Drops the state of the sites that the operator has asked to forget.
    pub fn forget_marked_sites(&self) -> Result<(), Error> {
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

    /// Empties the lists of a site's writers, except those that come from its log `store_id`.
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

fn segment_bytes(options: &Options) -> u64 {
    let share = options.max_size.map_or(u64::MAX, |max| max / MIN_SEGMENTS_PER_LIMIT);
    share.min(SEGMENT_BYTES)
}

/// Makes a site lack a feed's history again, but not the samples that the history has replaced.
fn owe_history(delivered: &mut Ranges, feed: &Feed) {
    match feed.history(u64::MAX) {
        Ok(history) => delivered.remove(history.iter().map(|stored| stored.index)),
        // The sender will meet the same error, and report it.
        Err(_) => *delivered = Ranges::default(),
    }
}
