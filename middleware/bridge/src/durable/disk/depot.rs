//! A bridge's folder: all feeds, and how far each neighbour and the recording have come with them.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Mutex, RwLock};
use serde::{Deserialize, Serialize};
use tidewire_bus::now_ns;
use tidewire_log::{FolderLock, LockError};

use super::book::Book;
use super::feed::{About, Feed};
use super::{RESERVE, load, random, save};
use crate::durable::{Error, Options};
use crate::signal::Signal;

const FORMAT: u32 = 1;

/// Bytes of a segment, unless the whole log is small.
const SEGMENT: u64 = 8 << 20;

/// Feeds that a bridge has at most: whoever is on zenoh can make up more.
const FEEDS: usize = 4096;

/// How long, in ns, an empty feed is remembered after another has taken its place: its entries might come again.
const FORMER: i64 = 30 * 86_400_000_000_000;

/// What makes a folder a bridge's.
pub const MANIFEST: &str = "bridge.json";

/// Where those are named that nobody is to wait for any more.
pub const FORGET: &str = "forget";

#[derive(Serialize, Deserialize)]
struct Manifest {
    format: u32,
    site: String,
    id: u64,
}

pub struct Depot {
    pub site: String,
    pub id: u64,
    pub options: Options,
    /// In the order in which they came. None goes while the bridge runs.
    feeds: RwLock<Vec<Arc<Feed>>>,
    /// By site.
    pub books: Mutex<BTreeMap<String, Book>>,
    /// The same as the disk has them.
    saved: Mutex<Option<BTreeMap<String, Book>>>,
    /// The place up to which the recording has each feed.
    pub recorded: Mutex<BTreeMap<String, u64>>,
    /// How often a site was forgotten.
    pub forgotten: AtomicU64,
    /// A feed has come or grown, or a site has answered.
    pub news: Signal,
    _lock: FolderLock,
}

impl Depot {
    pub fn open(site: &str, options: &Options) -> Result<Self, Error> {
        let (dir, path) = (&options.dir, options.dir.join(MANIFEST));
        fs::create_dir_all(dir).map_err(Error::io("make", dir))?;
        let is_ours = |name: &str| matches!(name, "lock" | "bridge.tmp" | "lost+found");
        if !path.exists()
            && !dir.join("feeds").is_dir()
            && !names(dir)?.iter().all(|name| is_ours(name))
        {
            return Err(Error::folder(
                dir,
                "it has other files: give the bridge's log a folder of its own",
            ));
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
            let what = format!(
                "it is the log of site `{}`: say that name, or take another folder",
                manifest.site
            );
            return Err(Error::folder(dir, what));
        }
        let depot = Self {
            site: manifest.site,
            id: manifest.id,
            options: options.clone(),
            feeds: RwLock::default(),
            books: Mutex::new(load(&dir.join("sites.json"))?.unwrap_or_default()),
            recorded: Mutex::new(load(&dir.join("recorded.json"))?.unwrap_or_default()),
            saved: Mutex::default(),
            forgotten: AtomicU64::new(0),
            news: Signal::default(),
            _lock: lock,
        };
        let all = depot.path("feeds");
        fs::create_dir_all(&all).map_err(Error::io("make", &all))?;
        let described = names(&all)?
            .into_iter()
            .filter_map(|name| load(&all.join(name).join("feed.json")).transpose());
        let mut described: Vec<About> = described.collect::<Result<_, _>>()?;
        described.sort_by_key(|about| about.born);
        described.into_iter().try_for_each(|about| depot.feed(about).map(drop))?;
        for feed in depot.feeds() {
            let newest = depot.newest(feed.about.origin(), &feed.about.topic.name);
            if feed.log.size() == 0
                && newest.is_some_and(|it| it.key != feed.key && it.about.born < now_ns() - FORMER)
            {
                depot.feeds.write().retain(|other| other.key != feed.key);
                fs::remove_dir_all(&feed.dir).map_err(Error::io("remove", &feed.dir))?;
            }
        }
        depot.forget()?;
        let mut books = depot.books.lock();
        for site in &options.sites {
            books.entry(site.clone()).or_default();
        }
        // IMPORTANT: before anything is added. A power cut may have taken entries that a site has, and others get their places.
        let ends: BTreeMap<_, _> =
            depot.feeds().iter().map(|it| (it.key.clone(), it.log.next())).collect();
        for book in books.values_mut() {
            book.has.retain(|key, has| ends.get(key).map(|end| has.cut(*end)).is_some());
        }
        drop(books);
        depot
            .recorded
            .lock()
            .retain(|key, at| ends.get(key).map(|end| *at = (*at).min(*end)).is_some());
        depot.save_books()?;
        Ok(depot)
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.options.dir.join(name)
    }

    /// Takes some room on the disk for when it is full, unless it has.
    pub fn reserve(&self) {
        let path = self.path(RESERVE);
        if !path.exists() {
            // What there is no room for is none.
            let _ = fs::write(path, vec![0xff; 256 << 10]);
        }
    }

    pub fn feeds(&self) -> Vec<Arc<Feed>> {
        self.feeds_from(0)
    }

    /// Those that came after the first so many.
    pub fn feeds_from(&self, known: usize) -> Vec<Arc<Feed>> {
        self.feeds.read()[known..].to_vec()
    }

    /// The feed that is described so; it begins if it is new.
    pub fn feed(&self, about: About) -> Result<Arc<Feed>, Error> {
        let (key, feeds) = (about.key(), self.feeds.upgradable_read());
        if let Some(known) = feeds.iter().find(|feed| feed.key == key) {
            return Ok(known.clone());
        }
        if feeds.len() >= FEEDS {
            return Err(Error::folder(
                &self.options.dir,
                "it has 4,096 topics of all sites: deny some",
            ));
        }
        let segment = self.options.max_size.map_or(SEGMENT, |most| (most / 16).min(SEGMENT));
        let (is_own, rule) = (about.origin() == self.site, self.options.rule(&about.topic.name));
        let feed =
            Arc::new(Feed::open(&self.path("feeds").join(key), about, is_own, rule, segment)?);
        parking_lot::RwLockUpgradableReadGuard::upgrade(feeds).push(feed.clone());
        self.news.raise();
        Ok(feed)
    }

    /// The last feed that a site has begun for a topic.
    pub fn newest(&self, site: &str, topic: &str) -> Option<Arc<Feed>> {
        let feeds = self.feeds.read();
        let same =
            feeds.iter().filter(|it| it.about.origin() == site && it.about.topic.name == topic);
        same.max_by_key(|feed| feed.about.born).cloned()
    }

    /// Those of the same topic and site that a feed has taken the place of.
    pub fn former(&self, feed: &Feed) -> Vec<Arc<Feed>> {
        self.feeds.read().iter().filter(|other| feed.about.follows(&other.about)).cloned().collect()
    }

    pub fn is_newest(&self, feed: &Feed) -> bool {
        self.newest(feed.about.origin(), &feed.about.topic.name)
            .is_some_and(|it| it.key == feed.key)
    }

    pub fn save_books(&self) -> Result<(), Error> {
        let books = self.books.lock().clone();
        let mut saved = self.saved.lock();
        if saved
            .as_ref()
            .is_none_or(|saved| !saved.iter().map(Book::gist).eq(books.iter().map(Book::gist)))
        {
            save(&self.path("sites.json"), &books)?;
            *saved = Some(books);
        }
        Ok(())
    }

    /// Closes the books of the sites that somebody has asked to forget.
    pub fn forget(&self) -> Result<(), Error> {
        let dir = self.path(FORGET);
        for site in if dir.exists() { names(&dir)? } else { Vec::new() } {
            self.books.lock().remove(&site);
            self.forgotten.fetch_add(1, Ordering::Relaxed);
            self.save_books()?;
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
