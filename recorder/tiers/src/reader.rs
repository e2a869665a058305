//! Connects the store to the volumes that it has moved to an object store.
//!
//! The store knows only the trait [`RemoteVolumes`]. [`Tiers`] implements it: it lends the store a
//! file for each object in a volume's manifest, and passes deletions on to the objects. No object
//! is fetched before its file is read.

use std::collections::HashMap;
use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use tidewire_store::TableName;
use tidewire_store::volumes::{
    Content, RemoteFile, RemoteFiles, RemoteVolumes, Removal, TierAccess,
};

use crate::fetch::{Fetcher, RemoteObject};
use crate::manifest::{FOLDER, MANIFEST_EXTENSION, Manifest, Object, numbers};
use crate::{ObjectStorage, TierError, remove, replica};

/// Gives a recording's readers access to the volumes that it has moved to an object store.
#[derive(Debug)]
pub struct Tiers {
    /// The recording's folder.
    pub(crate) dir: PathBuf,
    fetcher: Arc<Fetcher>,
    open_volumes: Mutex<HashMap<u64, OpenVolume>>,
    /// Held while objects of a volume are replaced: a sweep would take the new ones for leftovers.
    pub(crate) replacing: Mutex<()>,
}

/// The files of a volume, which are reused until its version changes.
#[derive(Debug)]
struct OpenVolume {
    version: VolumeVersion,
    files: RemoteFiles,
}

/// The metadata of a volume's manifest file, which shows when any process has replaced it.
#[derive(Debug, PartialEq, Eq)]
struct VolumeVersion {
    inode: u64,
    modified_seconds: i64,
    modified_nanoseconds: i64,
    len: u64,
    /// Changes when the *heads*, the local copies of the files' directories, were found outdated.
    heads_generation: u64,
}

/// All readers of a recording share one [`Tiers`].
static INSTANCES: Mutex<Vec<Weak<Tiers>>> = Mutex::new(Vec::new());

/// A store, a reader or a query engine that is opened with this finds moved data.
pub const TIERS: TierAccess = TierAccess::new(remote_volumes);

/// Gives every store and reader of this process [`TIERS`], as programs for version 0.1 expect.
#[doc(hidden)]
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
        let mut instances = INSTANCES.lock();
        instances.retain(|tiers| tiers.strong_count() > 0);
        if let Some(tiers) =
            instances.iter().filter_map(Weak::upgrade).find(|tiers| tiers.dir == dir)
        {
            return tiers;
        }

        let fetcher = Fetcher::of(dir).into();
        let tiers = Arc::new(Self {
            dir: dir.to_owned(),
            fetcher,
            open_volumes: Mutex::default(),
            replacing: Mutex::default(),
        });
        instances.push(Arc::downgrade(&tiers));
        tiers
    }

    pub(crate) fn storage(&self, address: &str) -> Result<Arc<ObjectStorage>, TierError> {
        self.fetcher.storage(address)
    }

    pub(crate) fn manifest(&self, volume: u64) -> Result<Manifest, TierError> {
        let path = Manifest::path(&self.dir, volume);
        let not_found = || TierError::io("read", &path)(ErrorKind::NotFound.into());
        Manifest::read(&self.dir, volume)?.ok_or_else(not_found)
    }

    /// An object as a data file, which is fetched when it is first read.
    pub(crate) fn remote_object(&self, manifest: &Manifest, object: &Object) -> RemoteObject {
        RemoteObject::new(self.fetcher.clone(), manifest, object, None)
    }

    /// A file for each object of a volume. Readers share them, and so fetch each object once.
    pub(crate) fn files(&self, volume: u64) -> Result<RemoteFiles, TierError> {
        let version = self.version(volume)?;
        let mut open_volumes = self.open_volumes.lock();
        if let Some(open) = open_volumes.get(&volume)
            && open.version == version
        {
            return Ok(open.files.clone());
        }
        let files = self.open(volume)?;
        open_volumes.insert(volume, OpenVolume { version, files: files.clone() });
        Ok(files)
    }

    fn version(&self, volume: u64) -> Result<VolumeVersion, TierError> {
        let path = Manifest::path(&self.dir, volume);
        let meta = fs::metadata(&path).map_err(TierError::io("read", &path))?;
        Ok(VolumeVersion {
            inode: meta.ino(),
            modified_seconds: meta.mtime(),
            modified_nanoseconds: meta.mtime_nsec(),
            len: meta.len(),
            heads_generation: self.fetcher.heads_generation.load(Ordering::Acquire),
        })
    }

    fn open(&self, volume: u64) -> Result<RemoteFiles, TierError> {
        let manifest = self.manifest(volume)?;
        let heads = self.fetcher.open_heads(&manifest.heads).map(Arc::new);
        let remote_file = |object: &Object| {
            let path = format!("{}/{}", manifest.place, object.name).into();
            let file = RemoteObject::new(self.fetcher.clone(), &manifest, object, heads.clone());
            RemoteFile { item: object.item.clone(), path, file: Arc::new(file) }
        };
        Ok(Arc::new(manifest.objects.iter().map(remote_file).collect()))
    }
}

impl RemoteVolumes for Tiers {
    fn borrow(&self, volume: u64) -> Result<RemoteFiles, String> {
        if replica::is_elsewhere(&self.dir, volume) {
            return Err("other recorders have it: query a running recorder, at /api/v1/sql".into());
        }
        self.files(volume).map_err(|error| error.to_string())
    }

    fn borrow_once(&self, volume: u64) -> Result<RemoteFiles, String> {
        self.open(volume).map_err(|error| error.to_string())
    }

    fn lost_files(&self) -> u64 {
        self.fetcher.heads_generation.load(Ordering::Acquire)
    }

    fn may_have(&self, volume: u64, table: &TableName) -> bool {
        // A volume that cannot be opened may have any table.
        let Ok(files) = self.files(volume) else { return true };
        files.iter().any(|file| !file.item.samples && file.item.may_have(table))
    }

    fn holds(&self, volume: u64) -> bool {
        replica::holds(&self.dir, volume)
    }

    fn verify(&self, volume: u64) -> std::io::Result<()> {
        crate::verify::verify_volume(self, volume).map_err(std::io::Error::other)
    }

    fn is_outdated(&self, volume: u64) -> bool {
        replica::is_outdated(&self.dir, volume)
    }

    fn mark_outdated(&self) -> Result<(), String> {
        let volumes = numbers(&self.dir, MANIFEST_EXTENSION).map_err(|error| error.to_string())?;
        for volume in volumes {
            replica::mark_outdated(&self.dir, volume).map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    fn reinstate(&self, volume: u64) -> Result<(), String> {
        replica::unmark_outdated(&self.dir, volume).map_err(|error| error.to_string())
    }

    fn discard(&self, volume: u64) -> Result<(), String> {
        let _replacing = self.replacing.lock();
        self.open_volumes.lock().remove(&volume);
        crate::offload::discard(self, volume).map_err(|error| error.to_string())
    }

    fn remove(&self, volume: u64, removal: &Removal<'_>) -> Result<Option<Content>, String> {
        if replica::is_elsewhere(&self.dir, volume) {
            return Ok(None);
        }
        remove::apply(self, volume, removal).map(Some).map_err(|error| error.to_string())
    }
}
