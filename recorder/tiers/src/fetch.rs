//! Presents Parquet objects as the store's data files, each fetched when a query first needs it.
//!
//! An object is downloaded, verified, converted back to a data file and cached on the disk. Reads
//! of only that file's *head*, which is its header and its block directory, are answered from a
//! copy in the recording and fetch nothing.

use std::collections::{HashMap, HashSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use parquet::errors::ParquetError;
use tidewire_store::TopicMeta;
use tidewire_store::volumes::{ReadAt, SamplePacker};

use crate::cache::FileCache;
use crate::format::{rows, samples};
use crate::heads::{FileIdentity, HeadsFile};
use crate::manifest::{Manifest, Object};
use crate::{ObjectStorage, TierError};

/// The object stores of a recording, and its cache.
#[derive(Debug)]
pub struct Fetcher {
    dir: PathBuf,
    cache: FileCache,
    /// Rises whenever the heads were found outdated, so that readers reopen their volumes.
    pub heads_generation: AtomicU64,
    /// The names of those heads files. A recording that cannot be written still has them.
    outdated_heads: Mutex<HashSet<String>>,
    /// The open stores, by address.
    storages: Mutex<HashMap<String, Arc<ObjectStorage>>>,
}

impl Fetcher {
    pub fn of(recording: &Path) -> Self {
        Self {
            dir: recording.to_owned(),
            cache: FileCache::of(recording),
            heads_generation: AtomicU64::new(0),
            outdated_heads: Mutex::default(),
            storages: Mutex::default(),
        }
    }

    /// Opens a heads file, unless it is gone or outdated.
    pub fn open_heads(&self, name: &str) -> Option<HeadsFile> {
        if self.outdated_heads.lock().contains(name) {
            return None;
        }
        HeadsFile::open(&self.dir, name)
    }

    /// Stops using the heads of all volumes. If one is wrong, any other may be, and each would fail
    /// another read.
    fn give_up_heads(&self) {
        let mut outdated = self.outdated_heads.lock();
        if outdated.is_empty() {
            tracing::warn!(
                "another release has moved data to the tier, so its objects are now fetched also for counts and series; to avoid that, run `tidewire tier --back` and move them again"
            );
        }
        outdated.extend(HeadsFile::remove_all(&self.dir));
        self.heads_generation.fetch_add(1, Ordering::AcqRel);
    }

    /// The object store at an address, opened once.
    pub fn storage(&self, address: &str) -> Result<Arc<ObjectStorage>, TierError> {
        if let Some(storage) = self.storages.lock().get(address) {
            return Ok(storage.clone());
        }
        // The lock is not held while a store is opened. If two threads race, the first one's stays.
        let storage = Arc::new(ObjectStorage::open(address)?);
        Ok(self.storages.lock().entry(address.to_owned()).or_insert(storage).clone())
    }
}

/// An object that is read as a data file.
#[derive(Debug)]
pub struct RemoteObject {
    fetcher: Arc<Fetcher>,
    /// The address of the object store.
    place: String,
    /// The last journal sequence number of the object's volume, which the data file records.
    seq: u64,
    object: Object,
    /// The local file with this object's head, if there is one.
    heads: Option<Arc<HeadsFile>>,
    /// The data file, once it is fetched.
    file: Mutex<Option<Arc<dyn ReadAt>>>,
}

impl RemoteObject {
    pub fn new(
        fetcher: Arc<Fetcher>,
        manifest: &Manifest,
        object: &Object,
        heads: Option<Arc<HeadsFile>>,
    ) -> Self {
        let has_head = object.head.size > 0;
        Self {
            fetcher,
            place: manifest.place.clone(),
            seq: manifest.seq,
            object: object.clone(),
            heads: if has_head { heads } else { None },
            file: Mutex::default(),
        }
    }

    /// Fetches the file on first use. Concurrent callers wait.
    pub fn file(&self) -> Result<Arc<dyn ReadAt>, TierError> {
        let mut file = self.file.lock();
        if let Some(file) = &*file {
            return Ok(file.clone());
        }

        let cache = &self.fetcher.cache;
        let name = self.cache_name();
        let rebuilt = match cache.get(&name) {
            Some(cached) => cached,
            None => cache.put(&name, self.fetch()?),
        };
        self.check_head(&*rebuilt)?;
        *file = Some(rebuilt.clone());
        Ok(rebuilt)
    }

    fn cache_name(&self) -> String {
        let stem = Path::new(&self.object.name).file_stem().unwrap_or_default().to_string_lossy();
        let extension = if self.object.item.samples { "tws" } else { "twp" };
        format!("{stem}.{extension}")
    }

    /// Fails if the stored head describes another file than the rebuilt one.
    ///
    /// A release may convert an object differently than the one that moved it. The query has then
    /// read a wrong directory and cannot go on. The heads are given up, so that its retry succeeds.
    fn check_head(&self, rebuilt: &dyn ReadAt) -> Result<(), TierError> {
        let Some(heads) = &self.heads else { return Ok(()) };
        let identity =
            FileIdentity::read(rebuilt).map_err(|error| self.damaged(error.to_string()))?;
        if heads.describes(&self.object.head, &identity) {
            return Ok(());
        }

        self.fetcher.give_up_heads();
        let what =
            "another release of Tidewire has moved it, and its index here was outdated; try again";
        Err(TierError::Object { doing: "read", object: self.address(), what: what.to_owned() })
    }

    fn address(&self) -> String {
        format!("{}/{}", self.place, self.object.name)
    }

    fn damaged(&self, what: String) -> TierError {
        TierError::Damaged { object: self.address(), what }
    }

    fn fetch(&self) -> Result<Vec<u8>, TierError> {
        let storage = self.fetcher.storage(&self.place)?;
        let bytes = self.object.fetch(&storage)?;
        tracing::info!("fetched {}, {} bytes", storage.of(&self.object.name), bytes.len());
        self.object.blocks(bytes, self.seq).map_err(|what| self.damaged(what))
    }
}

/// A failed fetch is not damage: the query fails, and can be retried.
fn to_io_error(error: TierError) -> io::Error {
    match error {
        TierError::Damaged { .. } => io::Error::other(error),
        error => io::Error::new(io::ErrorKind::NotConnected, error),
    }
}

impl ReadAt for RemoteObject {
    fn size(&self) -> io::Result<u64> {
        if self.heads.is_some() {
            return Ok(self.object.head.length);
        }
        self.file().map_err(to_io_error)?.size()
    }

    fn read_at(&self, into: &mut [u8], offset: u64) -> io::Result<()> {
        if let Some(heads) = &self.heads
            && heads.read_at(&self.object.head, into, offset)?
        {
            return Ok(());
        }
        self.file().map_err(to_io_error)?.read_at(into, offset)
    }
}

impl Object {
    /// Downloads the object, and verifies its length and checksum.
    pub fn fetch(&self, storage: &ObjectStorage) -> Result<Bytes, TierError> {
        let bytes = storage.get(&self.name)?;
        let what = if bytes.len() as u64 != self.item.bytes {
            "its length differs"
        } else if crc32fast::hash(&bytes) != self.crc {
            "its checksum differs"
        } else {
            return Ok(bytes);
        };
        Err(TierError::Damaged { object: storage.of(&self.name), what: what.to_owned() })
    }

    /// Rebuilds the data file from the object's bytes. `seq` is that of the object's manifest.
    pub fn blocks(&self, bytes: Bytes, seq: u64) -> Result<Vec<u8>, String> {
        let data_file = match self.table() {
            Some(table) => rows::decode(bytes, &table, seq),
            None => self.sample_file(bytes, seq),
        };
        data_file.map_err(|error| error.to_string())
    }

    fn sample_file(&self, bytes: Bytes, seq: u64) -> Result<Vec<u8>, ParquetError> {
        // The file must match its head. If an earlier release has moved the object, that describes
        // blocks that do not note how late their samples were received.
        let has_lag = self.head.received.is_some();
        let new_packer =
            |meta: &TopicMeta| SamplePacker::new(meta, seq).with_reception_lag(has_lag);

        // The topic is stored in the object, so it is known only once decoding has begun.
        let mut packer = None;
        let meta = samples::decode(bytes, &mut |meta, sample| {
            packer.get_or_insert_with(|| new_packer(meta)).push(&sample);
        })?;
        Ok(packer.unwrap_or_else(|| new_packer(&meta)).finish())
    }
}
