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
use tidewire_store::volumes::{Content, Lend, Loan, Loans, Removal};

use crate::far::{Far, Reach};
use crate::heads::Heads;
use crate::manifest::{FOLDER, Manifest, Object};
use crate::{Place, TierError, remove};

/// What a recording has moved to an object store, for its readers.
#[derive(Debug)]
pub struct Tiers {
    pub(crate) dir: PathBuf,
    reach: Arc<Reach>,
    known: Mutex<HashMap<u64, (Stamp, Loans)>>,
    /// Held while objects of a volume are replaced: a sweep would take the new ones for leftovers.
    pub(crate) replacing: Mutex<()>,
}

/// Tells versions of a manifest and its heads apart.
type Stamp = (u64, i64, i64, u64, u64);

/// All readers of a recording share one.
static KNOWN: Mutex<Vec<Weak<Tiers>>> = Mutex::new(Vec::new());

/// Has this process find what any recording has moved, wherever it is read.
pub fn install() {
    tidewire_store::volumes::lend_by(lender);
}

/// What lends the volumes that a recording has moved, if it has moved any.
pub fn lender(dir: &Path) -> Option<Arc<dyn Lend>> {
    dir.join(FOLDER).is_dir().then(|| Tiers::of(dir) as Arc<dyn Lend>)
}

impl Tiers {
    /// Those of a recording.
    pub(crate) fn of(dir: &Path) -> Arc<Self> {
        let mut known = KNOWN.lock();
        known.retain(|own| own.strong_count() > 0);
        if let Some(own) = known.iter().filter_map(Weak::upgrade).find(|own| own.dir == dir) {
            return own;
        }
        let reach = Reach::of(dir).into();
        let own = Arc::new(Self {
            dir: dir.to_owned(),
            reach,
            known: Mutex::default(),
            replacing: Mutex::default(),
        });
        known.push(Arc::downgrade(&own));
        own
    }

    pub(crate) fn place(&self, address: &str) -> Result<Arc<Place>, TierError> {
        self.reach.place(address)
    }

    /// What is known of a volume that was moved.
    pub(crate) fn manifest(&self, volume: u64) -> Result<Manifest, TierError> {
        let path = Manifest::path(&self.dir, volume);
        let lacks = || TierError::io("read", &path)(ErrorKind::NotFound.into());
        Manifest::read(&self.dir, volume)?.ok_or_else(lacks)
    }

    /// An object as a file of blocks, which is fetched when it is first read.
    pub(crate) fn far(&self, manifest: &Manifest, object: &Object) -> Far {
        Far::new(self.reach.clone(), manifest, object, None)
    }

    pub(crate) fn loans(&self, volume: u64) -> Result<Loans, TierError> {
        let path = Manifest::path(&self.dir, volume);
        let meta = fs::metadata(&path).map_err(TierError::io("read", &path))?;
        let stale = self.reach.stale.load(Ordering::Acquire);
        let stamp = (meta.ino(), meta.mtime(), meta.mtime_nsec(), meta.len(), stale);
        let mut known = self.known.lock();
        if let Some((_, loans)) = known.get(&volume).filter(|(own, _)| *own == stamp) {
            return Ok(loans.clone());
        }
        let manifest = self.manifest(volume)?;
        let heads = Heads::open(&self.dir, &manifest.heads).map(Arc::new);
        let loan = |object: &Object| {
            let path = format!("{}/{}", manifest.place, object.name).into();
            let file = Far::new(self.reach.clone(), &manifest, object, heads.clone());
            Loan { item: object.item.clone(), path, file: Arc::new(file) }
        };
        let loans: Loans = Arc::new(manifest.objects.iter().map(loan).collect());
        known.insert(volume, (stamp, loans.clone()));
        Ok(loans)
    }
}

impl Lend for Tiers {
    fn borrow(&self, volume: u64) -> Result<Loans, String> {
        self.loans(volume).map_err(|error| error.to_string())
    }

    fn may_have(&self, volume: u64, table: &TableName) -> bool {
        self.loans(volume).map_or(true, |loans| {
            loans.iter().any(|loan| !loan.item.samples && loan.item.may_have(table))
        })
    }

    fn remove(&self, volume: u64, what: &Removal<'_>) -> Result<Option<Content>, String> {
        remove::from(self, volume, what).map(Some).map_err(|error| error.to_string())
    }
}
