//! Reading volumes that are in an object store.

use std::collections::HashMap;
use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tidewire_store::TableName;
use tidewire_store::volumes::{Content, RemoteFile, RemoteFiles, RemoteVolumes, Removal};

use crate::fetch::{Fetcher, RemoteObject};
use crate::heads::Heads;
use crate::manifest::{FOLDER, Manifest, Object, numbers};
use crate::{ObjectStorage, TierError, remove, replica};

/// Gives a recording's readers access to the volumes that it has moved to an object store.
#[derive(Debug)]
pub struct Tiers {
    pub(crate) dir: PathBuf,
    fetcher: Arc<Fetcher>,
    known: Mutex<HashMap<u64, (Stamp, RemoteFiles)>>,
    /// Held while objects of a volume are replaced: a sweep would take the new ones for leftovers.
    pub(crate) replacing: Mutex<()>,
}

/// Identifies a version of a manifest and its heads.
type Stamp = (u64, i64, i64, u64, u64);

/// All readers of a recording share one.
static INSTANCES: Mutex<Vec<Weak<Tiers>>> = Mutex::new(Vec::new());

/// Registers tiered storage in this process, so that every reader finds moved data.
pub fn install() {
    tidewire_store::volumes::set_remote_finder(remote_volumes);
}

/// Access to the volumes that a recording has moved, if it has moved any.
pub fn remote_volumes(dir: &Path) -> Option<Arc<dyn RemoteVolumes>> {
    dir.join(FOLDER).is_dir().then(|| Tiers::of(dir) as Arc<dyn RemoteVolumes>)
}

impl Tiers {
    /// The shared instance for a recording.
    pub(crate) fn of(dir: &Path) -> Arc<Self> {
        let mut known = INSTANCES.lock();
        known.retain(|own| own.strong_count() > 0);
        if let Some(own) = known.iter().filter_map(Weak::upgrade).find(|own| own.dir == dir) {
            return own;
        }
        let fetcher = Fetcher::of(dir).into();
        let own = Arc::new(Self {
            dir: dir.to_owned(),
            fetcher,
            known: Mutex::default(),
            replacing: Mutex::default(),
        });
        known.push(Arc::downgrade(&own));
        own
    }

    pub(crate) fn place(&self, address: &str) -> Result<Arc<ObjectStorage>, TierError> {
        self.fetcher.place(address)
    }

    pub(crate) fn manifest(&self, volume: u64) -> Result<Manifest, TierError> {
        let path = Manifest::path(&self.dir, volume);
        let lacks = || TierError::io("read", &path)(ErrorKind::NotFound.into());
        Manifest::read(&self.dir, volume)?.ok_or_else(lacks)
    }

    /// An object as a block file, which is fetched when it is first read.
    pub(crate) fn remote_object(&self, manifest: &Manifest, object: &Object) -> RemoteObject {
        RemoteObject::new(self.fetcher.clone(), manifest, object, None)
    }

    pub(crate) fn loans(&self, volume: u64) -> Result<RemoteFiles, TierError> {
        let path = Manifest::path(&self.dir, volume);
        let meta = fs::metadata(&path).map_err(TierError::io("read", &path))?;
        let stale = self.fetcher.stale.load(Ordering::Acquire);
        let stamp = (meta.ino(), meta.mtime(), meta.mtime_nsec(), meta.len(), stale);
        let mut known = self.known.lock();
        if let Some((_, loans)) = known.get(&volume).filter(|(own, _)| *own == stamp) {
            return Ok(loans.clone());
        }
        let loans = self.open(volume)?;
        known.insert(volume, (stamp, loans.clone()));
        Ok(loans)
    }

    fn open(&self, volume: u64) -> Result<RemoteFiles, TierError> {
        let manifest = self.manifest(volume)?;
        let heads = Heads::open(&self.dir, &manifest.heads).map(Arc::new);
        let loan = |object: &Object| {
            let path = format!("{}/{}", manifest.place, object.name).into();
            let file = RemoteObject::new(self.fetcher.clone(), &manifest, object, heads.clone());
            RemoteFile { item: object.item.clone(), path, file: Arc::new(file) }
        };
        Ok(Arc::new(manifest.objects.iter().map(loan).collect()))
    }
}

impl RemoteVolumes for Tiers {
    fn borrow(&self, volume: u64) -> Result<RemoteFiles, String> {
        if replica::is_elsewhere(&self.dir, volume) {
            return Err("other recorders have it: query a running recorder, at /api/v1/sql".into());
        }
        self.loans(volume).map_err(|error| error.to_string())
    }

    fn borrow_once(&self, volume: u64) -> Result<RemoteFiles, String> {
        self.open(volume).map_err(|error| error.to_string())
    }

    fn may_have(&self, volume: u64, table: &TableName) -> bool {
        self.loans(volume).map_or(true, |loans| {
            loans.iter().any(|loan| !loan.item.samples && loan.item.may_have(table))
        })
    }

    fn holds(&self, volume: u64) -> bool {
        replica::holds(&self.dir, volume)
    }

    fn is_outdated(&self, volume: u64) -> bool {
        replica::is_outdated(&self.dir, volume)
    }

    fn mark_outdated(&self) -> Result<(), String> {
        let mark = |volume| replica::mark_outdated(&self.dir, volume);
        let marked = numbers(&self.dir, "json").and_then(|all| all.into_iter().try_for_each(mark));
        marked.map_err(|error| error.to_string())
    }

    fn reinstate(&self, volume: u64) -> Result<(), String> {
        replica::unmark(&self.dir, volume).map_err(|error| error.to_string())
    }

    fn discard(&self, volume: u64) -> Result<(), String> {
        let _replacing = self.replacing.lock();
        self.known.lock().remove(&volume);
        crate::offload::discard(self, volume).map_err(|error| error.to_string())
    }

    fn remove(&self, volume: u64, what: &Removal<'_>) -> Result<Option<Content>, String> {
        if replica::is_elsewhere(&self.dir, volume) {
            return Ok(None);
        }
        remove::from(self, volume, what).map(Some).map_err(|error| error.to_string())
    }
}
