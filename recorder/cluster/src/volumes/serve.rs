//! Serves the files of volumes to peers that do not store them.
//!
//! A peer lists a volume, and then reads ranges of its files by their numbers. Listed files are
//! kept open, so they stay readable even if the store replaces them. A volume that this recorder
//! has moved to its *tier*, its object storage, is served from there.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use sha2::{Digest, Sha256};
use tidewire_store::volumes::{Item, ReadAt, RemoteFile};
use tidewire_store::{Problem, Store, StoreError};

/// How long an unread file stays open. The recording may have removed it meanwhile.
const IDLE_TIMEOUT: Duration = Duration::from_secs(900);

/// One request gets at most so many bytes.
pub const MAX_READ_BYTES: u64 = 4 << 20;

/// An open file of a tier takes disk space even after the tier's cache has evicted it.
const MAX_OPEN_TIER_FILES: usize = 16;

/// This bit is set in the numbers of files in a tier, and in no others.
const TIER_BIT: u64 = 1 << 62;

/// The rest of such a number is this much of a hash, which stays below [`TIER_BIT`].
const TIER_HASH_BYTES: usize = 7;

#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    #[error("its files have changed")]
    FilesChanged,
    #[error("{0}")]
    Damaged(Problem),
    #[error("{0}")]
    Tier(String),
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

/// Open files that peers may read, by their numbers.
#[derive(Debug, Default)]
pub struct ServedFiles(Mutex<HashMap<u64, OpenFile>>);

#[derive(Debug)]
struct OpenFile {
    file: Arc<dyn ReadAt>,
    last_used: Instant,
}

impl OpenFile {
    fn new(file: Arc<dyn ReadAt>) -> Self {
        Self { file, last_used: Instant::now() }
    }
}

pub fn is_from_tier(number: u64) -> bool {
    number & TIER_BIT != 0
}

/// Returns the files of a volume as peers see them, or `None` unless it is served from the tier.
fn tier_files(store: &Store, volume: u64) -> Result<Option<Vec<RemoteFile>>, ServeError> {
    let is_offloaded = store
        .volumes()
        .iter()
        .any(|state| state.volume.id == volume && state.volume.away.is_some());
    let Some(tier) =
        store.tier_access().find(store.dir()).filter(|tier| is_offloaded && tier.holds(volume))
    else {
        return Ok(None);
    };

    let mut files = Vec::new();
    for object in tier.borrow_once(volume).map_err(ServeError::Tier)?.iter() {
        let item = Item {
            number: tier_file_number(object),
            bytes: object.file.size()?,
            ..object.item.clone()
        };
        files.push(RemoteFile { item, ..object.clone() });
    }
    Ok(Some(files))
}

/// An object never changes, so its address gives its number.
fn tier_file_number(object: &RemoteFile) -> u64 {
    let hash = Sha256::digest(object.path.as_os_str().as_encoded_bytes());
    let number = hash[..TIER_HASH_BYTES].iter().fold(0, |high, byte| high << 8 | u64::from(*byte));
    number | TIER_BIT
}

impl ServedFiles {
    /// Lists the files of a volume, and opens those on the disk. Returns `None` if the volume is
    /// not here.
    pub fn list(&self, store: &Store, volume: u64) -> Result<Option<Vec<Item>>, ServeError> {
        let Some(listed) = store.serve_volume(volume)? else {
            let files = tier_files(store, volume)?;
            return Ok(files.map(|files| files.into_iter().map(|file| file.item).collect()));
        };

        // A damaged volume is not served: the other replicas have it intact.
        let is_listed = |file: &std::path::Path| {
            let stem = file.file_stem().unwrap_or_default().to_string_lossy();
            listed.iter().any(|(item, _)| stem.ends_with(&format!("-{}", item.number)))
        };
        if let Some(problem) = store.damage().into_iter().find(|problem| is_listed(&problem.file)) {
            return Err(ServeError::Damaged(problem));
        }

        let mut files = self.0.lock();
        let mut items = Vec::with_capacity(listed.len());
        for (item, file) in listed {
            let open = files.entry(item.number).or_insert_with(|| OpenFile::new(Arc::new(file)));
            open.last_used = Instant::now();
            items.push(item);
        }
        Ok(Some(items))
    }

    /// Opens a file of the tier, in place of the least recently read one.
    fn open_from_tier(&self, store: &Store, volume: u64, number: u64) -> Result<(), ServeError> {
        let objects = tier_files(store, volume)?.unwrap_or_default();
        let Some(object) = objects.iter().find(|object| object.item.number == number) else {
            return Ok(());
        };

        let mut files = self.0.lock();
        let from_tier = files.iter().filter(|(number, _)| is_from_tier(**number));
        if from_tier.clone().count() >= MAX_OPEN_TIER_FILES
            && let Some((&oldest, _)) = from_tier.min_by_key(|(_, open)| open.last_used)
        {
            files.remove(&oldest);
        }
        files.entry(number).or_insert(OpenFile::new(object.file.clone()));
        Ok(())
    }

    /// Closes idle files, which frees the disk space of removed ones.
    pub fn close_idle(&self) {
        self.0.lock().retain(|_, open| open.last_used.elapsed() < IDLE_TIMEOUT);
    }

    /// Reads a range of a file that [`Self::list`] has listed, with the size `listed_size`.
    pub fn read(
        &self,
        store: &Store,
        volume: u64,
        number: u64,
        listed_size: Option<u64>,
        offset: u64,
        length: u64,
    ) -> Result<Bytes, ServeError> {
        let file = match self.use_open_file(number) {
            Some(file) => file,
            // This recorder may have restarted since it listed the files.
            None => {
                if is_from_tier(number) {
                    self.open_from_tier(store, volume, number)?;
                } else {
                    self.list(store, volume)?;
                }
                self.use_open_file(number).ok_or(ServeError::FilesChanged)?
            }
        };
        // After a snapshot the same number means another file.
        if listed_size.is_some_and(|listed| file.size().is_ok_and(|size| size != listed)) {
            return Err(ServeError::FilesChanged);
        }

        let mut bytes = vec![0; length.min(MAX_READ_BYTES) as usize];
        file.read_at(&mut bytes, offset)?;
        Ok(bytes.into())
    }

    fn use_open_file(&self, number: u64) -> Option<Arc<dyn ReadAt>> {
        let mut files = self.0.lock();
        let open = files.get_mut(&number)?;
        open.last_used = Instant::now();
        Some(open.file.clone())
    }
}
