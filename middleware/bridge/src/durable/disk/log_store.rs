//! A bridge's folder: all feeds, and how far each neighbour and the recording have consumed them.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Mutex, RwLock};
use serde::{Deserialize, Serialize};
use tidewire_bus::now_ns;
use tidewire_log::{FolderLock, LockError};

use super::feed::{Feed, FeedMeta};
use super::peer_state::PeerState;
use super::{RESERVE, load, random, save};
use crate::durable::{Error, Options};
use crate::signal::Signal;

const FORMAT: u32 = 1;

/// Bytes of a segment, unless the whole log is small.
const SEGMENT_BYTES: u64 = 8 << 20;

/// Bounded, since any program on zenoh can announce more.
const MAX_FEEDS: usize = 4096;

/// How long an empty feed is remembered after another has replaced it: its entries might come again.
const FORMER_FEED_TTL_NS: i64 = 30 * 86_400_000_000_000;

/// What makes a folder a bridge's.
pub const MANIFEST: &str = "bridge.json";

/// The folder with a marker file for each site that is to be forgotten.
pub const FORGET: &str = "forget";

#[derive(Serialize, Deserialize)]
struct Manifest {
    format: u32,
    site: String,
    id: u64,
}

pub struct LogStore {
    pub site: String,
    pub id: u64,
    pub options: Options,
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
    _lock: FolderLock,
}

impl LogStore {
    pub fn open(site: &str, options: &Options) -> Result<Self, Error> {
        let (dir, path) = (&options.dir, options.dir.join(MANIFEST));
        fs::create_dir_all(dir).map_err(Error::io("make", dir))?;
        let is_ours = |name: &String| matches!(&**name, "lock" | "bridge.tmp" | "lost+found");
        if !path.exists() && !dir.join("feeds").is_dir() && !names(dir)?.iter().all(is_ours) {
            let what = "it has other files: give the bridge's log a folder of its own";
            return Err(Error::folder(dir, what));
        }
        let lock = lock(dir)?;
        let manifest = match load(&path)? {
            Some(manifest) => manifest,
            None => {
                let manifest = Manifest { format: FORMAT, site: site.to_owned(), id: random() };
                save(&path, &manifest).map(|()| manifest)?
            }
        };
        if manifest.format > FORMAT {
            return Err(Error::folder(dir, "a newer release of Tidewire has written it"));
        }
        if manifest.site != site {
            let other = manifest.site;
            let what = format!("it is the log of site `{other}`: use that name, or another folder");
            return Err(Error::folder(dir, what));
        }
        let store = Self {
            site: manifest.site,
            id: manifest.id,
            options: options.clone(),
            feeds: RwLock::default(),
            peers: Mutex::new(load(&dir.join("sites.json"))?.unwrap_or_default()),
            recorded: Mutex::new(load(&dir.join("recorded.json"))?.unwrap_or_default()),
            saved: Mutex::default(),
            forgotten: AtomicU64::new(0),
            events: Signal::default(),
            _lock: lock,
        };
        let all = store.path("feeds");
        fs::create_dir_all(&all).map_err(Error::io("make", &all))?;
        let read = |name: String| load(&all.join(name).join("feed.json")).transpose();
        let described = names(&all)?.into_iter().filter_map(read);
        let mut described: Vec<FeedMeta> = described.collect::<Result<_, _>>()?;
        described.sort_by_key(|meta| meta.created);
        described.into_iter().try_for_each(|meta| store.feed(meta).map(drop))?;
        for feed in store.feeds() {
            let newest = store.newest(feed.meta.origin(), &feed.meta.topic.name);
            let replaced = newest.filter(|it| it.key != feed.key).map(|it| it.meta.created);
            if feed.log.size() == 0 && replaced.is_some_and(|at| at < now_ns() - FORMER_FEED_TTL_NS)
            {
                store.feeds.write().retain(|other| other.key != feed.key);
                fs::remove_dir_all(&feed.dir).map_err(Error::io("remove", &feed.dir))?;
            }
        }
        store.forget()?;
        let mut peers = store.peers.lock();
        for site in &options.sites {
            peers.entry(site.clone()).or_default();
        }
        // IMPORTANT: before any append. A power failure may have lost acknowledged entries, and their indexes are reused.
        let ends: BTreeMap<_, _> =
            store.feeds().iter().map(|it| (it.key.clone(), it.log.next())).collect();
        for peer in peers.values_mut() {
            peer.has.retain(|key, has| ends.get(key).map(|end| has.cut(*end)).is_some());
        }
        drop(peers);
        let clamp = |key: &String, at: &mut u64| ends.get(key).map(|end| *at = (*at).min(*end));
        store.recorded.lock().retain(|key, at| clamp(key, at).is_some());
        store.save_peers()?;
        Ok(store)
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.options.dir.join(name)
    }

    /// Reserves some disk space for when the disk is full, unless that is done.
    pub fn reserve(&self) {
        let path = self.path(RESERVE);
        if !path.exists() {
            // On a full disk the reserve is shorter, or missing.
            let _ = fs::write(path, vec![0xff; 256 << 10]);
        }
    }

    pub fn feeds(&self) -> Vec<Arc<Feed>> {
        self.feeds_from(0)
    }

    /// The feeds after the first `known`.
    pub fn feeds_from(&self, known: usize) -> Vec<Arc<Feed>> {
        self.feeds.read()[known..].to_vec()
    }

    /// The feed with this description, which is created if it is new.
    pub fn feed(&self, meta: FeedMeta) -> Result<Arc<Feed>, Error> {
        let (key, feeds) = (meta.key(), self.feeds.upgradable_read());
        if let Some(known) = feeds.iter().find(|feed| feed.key == key) {
            return Ok(known.clone());
        }
        if feeds.len() >= MAX_FEEDS {
            let what = "it has 4,096 topics of all sites: deny some";
            return Err(Error::folder(&self.options.dir, what));
        }
        let segment = self.options.max_size.map_or(u64::MAX, |max| max / 16).min(SEGMENT_BYTES);
        let (is_own, rule) = (meta.origin() == self.site, self.options.rule(&meta.topic.name));
        let feed =
            Arc::new(Feed::open(&self.path("feeds").join(key), meta, is_own, rule, segment)?);
        parking_lot::RwLockUpgradableReadGuard::upgrade(feeds).push(feed.clone());
        self.events.raise();
        Ok(feed)
    }

    /// The last feed that a site has begun for a topic.
    pub fn newest(&self, site: &str, topic: &str) -> Option<Arc<Feed>> {
        let feeds = self.feeds.read();
        let same =
            feeds.iter().filter(|it| it.meta.origin() == site && it.meta.topic.name == topic);
        same.max_by_key(|feed| feed.meta.created).cloned()
    }

    /// The earlier feeds of the same topic and site.
    pub fn former(&self, feed: &Feed) -> Vec<Arc<Feed>> {
        self.feeds.read().iter().filter(|other| feed.meta.follows(&other.meta)).cloned().collect()
    }

    pub fn is_newest(&self, feed: &Feed) -> bool {
        self.newest(feed.meta.origin(), &feed.meta.topic.name).is_some_and(|it| it.key == feed.key)
    }

    pub fn save_peers(&self) -> Result<(), Error> {
        let peers = self.peers.lock().clone();
        let mut saved = self.saved.lock();
        if saved.as_ref().is_none_or(|saved| {
            !saved.iter().map(PeerState::saved_part).eq(peers.iter().map(PeerState::saved_part))
        }) {
            save(&self.path("sites.json"), &peers)?;
            *saved = Some(peers);
        }
        Ok(())
    }

    /// Drops the state of the sites that the operator has asked to forget.
    pub fn forget(&self) -> Result<(), Error> {
        let dir = self.path(FORGET);
        for site in if dir.exists() { names(&dir)? } else { Vec::new() } {
            self.peers.lock().remove(&site);
            self.forgotten.fetch_add(1, Ordering::Relaxed);
            self.save_peers()?;
            fs::remove_file(dir.join(site)).map_err(Error::io("empty", &dir))?;
        }
        Ok(())
    }
}

fn names(dir: &Path) -> Result<Vec<String>, Error> {
    let name = |entry: std::io::Result<fs::DirEntry>| {
        Ok(entry?.file_name().to_string_lossy().into_owned())
    };
    fs::read_dir(dir).and_then(|all| all.map(name).collect()).map_err(Error::io("list", dir))
}

fn lock(dir: &Path) -> Result<FolderLock, Error> {
    // `is_taken` holds the lock for a moment.
    for _ in 0..20 {
        match FolderLock::exclusive(dir) {
            Ok(lock) => return Ok(lock),
            Err(LockError::Held(_)) => std::thread::sleep(std::time::Duration::from_millis(25)),
            Err(LockError::Io(action, error)) => {
                return Err(Error::io(action, &dir.join(FolderLock::FILE))(error));
            }
        }
    }
    Err(Error::folder(dir, "another bridge is running with this folder"))
}

/// Whether a bridge is running with this folder.
pub fn is_taken(dir: &Path) -> bool {
    matches!(FolderLock::shared(dir), Err(LockError::Held(_)))
}
