//! Presents objects as block files, each fetched when a query first needs it.

use std::collections::HashMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_store::TopicMeta;
use tidewire_store::volumes::{ReadAt, SamplePacker};

use crate::cache::Cache;
use crate::format::{rows, samples};
use crate::heads::{self, Heads};
use crate::manifest::{Manifest, Object};
use crate::{ObjectStorage, TierError};

/// The object stores of a recording, and its cache.
#[derive(Debug)]
pub struct Fetcher {
    dir: PathBuf,
    cache: Cache,
    /// Counts how often cached heads did not match their object.
    pub stale: AtomicU64,
    places: Mutex<HashMap<String, Arc<ObjectStorage>>>,
}

impl Fetcher {
    pub fn of(recording: &Path) -> Self {
        let (dir, cache) = (recording.to_owned(), Cache::of(recording));
        Self { dir, cache, stale: AtomicU64::new(0), places: Mutex::default() }
    }

    /// The object store at an address, opened once.
    pub fn place(&self, address: &str) -> Result<Arc<ObjectStorage>, TierError> {
        if let Some(place) = self.places.lock().get(address) {
            return Ok(place.clone());
        }
        let place = Arc::new(ObjectStorage::open(address)?);
        Ok(self.places.lock().entry(address.to_owned()).or_insert(place).clone())
    }
}

/// An object that is read as a block file.
#[derive(Debug)]
pub struct RemoteObject {
    fetcher: Arc<Fetcher>,
    place: String,
    seq: u64,
    object: Object,
    heads: Option<Arc<Heads>>,
    file: Mutex<Option<Arc<dyn ReadAt>>>,
}

impl RemoteObject {
    pub fn new(
        fetcher: Arc<Fetcher>,
        manifest: &Manifest,
        object: &Object,
        heads: Option<Arc<Heads>>,
    ) -> Self {
        let (place, seq) = (manifest.place.clone(), manifest.seq);
        let heads = heads.filter(|_| object.head.size > 0);
        Self { fetcher, place, seq, object: object.clone(), heads, file: Mutex::default() }
    }

    /// Fetches the file on first use. Concurrent callers wait.
    pub fn file(&self) -> Result<Arc<dyn ReadAt>, TierError> {
        let mut file = self.file.lock();
        if let Some(file) = &*file {
            return Ok(file.clone());
        }
        let stem = Path::new(&self.object.name).file_stem().unwrap_or_default().to_string_lossy();
        let ending = if self.object.item.samples { "tws" } else { "twp" };
        let (cache, name) = (&self.fetcher.cache, format!("{stem}.{ending}"));
        let encoded = match cache.get(&name) {
            Some(known) => known,
            None => cache.put(&name, self.fetch()?),
        };
        if let Some(heads) = &self.heads {
            let (length, seal) =
                heads::seal(&*encoded).map_err(|error| self.damaged(error.to_string()))?;
            if !heads.fits(&self.object.head, length, seal) {
                Heads::forget(&self.fetcher.dir);
                self.fetcher.stale.fetch_add(1, Ordering::AcqRel);
                let what = "another release of Tidewire has moved it, and this one has to index it again; retry the query";
                return Err(TierError::Object {
                    doing: "read",
                    object: self.address(),
                    what: what.to_owned(),
                });
            }
        }
        Ok(file.insert(encoded).clone())
    }

    fn address(&self) -> String {
        format!("{}/{}", self.place, self.object.name)
    }

    fn damaged(&self, what: String) -> TierError {
        TierError::Damaged { object: self.address(), what }
    }

    fn fetch(&self) -> Result<Vec<u8>, TierError> {
        let place = self.fetcher.place(&self.place)?;
        let bytes = self.object.fetch(&place)?;
        tracing::info!("fetched {}, {} bytes", place.of(&self.object.name), bytes.len());
        self.object.blocks(bytes, self.seq).map_err(|what| self.damaged(what))
    }
}

/// A failed fetch is not damage: the query fails, and can be retried.
fn failed(error: TierError) -> io::Error {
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
        self.file().map_err(failed)?.size()
    }

    fn read_at(&self, into: &mut [u8], offset: u64) -> io::Result<()> {
        if let Some(heads) = &self.heads
            && heads.read_at(&self.object.head, into, offset)?
        {
            return Ok(());
        }
        self.file().map_err(failed)?.read_at(into, offset)
    }
}

impl Object {
    /// Downloads the object, and verifies its length and checksum.
    pub fn fetch(&self, place: &ObjectStorage) -> Result<Bytes, TierError> {
        let bytes = place.get(&self.name)?;
        let what = match (bytes.len() as u64, crc32fast::hash(&bytes)) {
            (length, _) if length != self.item.bytes => "its length differs",
            (_, crc) if crc != self.crc => "its checksum differs",
            _ => return Ok(bytes),
        };
        Err(TierError::Damaged { object: place.of(&self.name), what: what.to_owned() })
    }

    /// Rebuilds the block file from the object's bytes.
    pub fn blocks(&self, bytes: Bytes, seq: u64) -> Result<Vec<u8>, String> {
        if let Some(table) = self.item.tables.first() {
            let encoded = rows::decode(bytes, &table.clone().into(), seq);
            return encoded.map_err(|error| error.to_string());
        }
        // The head of an object that an earlier release has moved describes a file without lags.
        let has_lag = self.head.received.is_some();
        let begin = |meta: &TopicMeta| SamplePacker::new(meta, seq).with_reception_lag(has_lag);
        let mut encoder = None;
        let read = samples::decode(bytes, &mut |meta, sample| {
            encoder.get_or_insert_with(|| begin(meta)).push(&sample);
        });
        let meta = read.map_err(|error| error.to_string())?;
        Ok(encoder.unwrap_or_else(|| begin(&meta)).finish())
    }
}
