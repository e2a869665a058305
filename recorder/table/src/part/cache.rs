//! A cache of decoded columns, so that repeated reads of a file need not decompress them again.
//!
//! It approximates "least recently used" with two generations. New and used entries go to the young
//! one. When that has half of the capacity, it becomes the old one, and the former old one is
//! dropped.

use std::any::Any;
use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};

use hashbrown::DefaultHashBuilder;
use parking_lot::Mutex;
use tidewire_memory::Share;

use super::table::BlockRows;
use crate::cells::Cells;

/// The number of a file, and the index of a stream (an encoded column of a block) in it.
pub type StreamKey = (u64, u32);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct EntryKey {
    cache_id: u64,
    file: u64,
    stream: u32,
}

// These estimates of memory count against the limit.
const BYTES_PER_ENTRY: usize = 64;
const BYTES_PER_SERIES: usize = 12;

/// What the cache holds for a stream.
#[derive(Clone, Debug)]
pub enum Decoded {
    Rows(Arc<BlockRows>),
    Cells(Arc<Cells>),
    /// A column of a sample file, and its size in bytes.
    Other(Arc<dyn Any + Send + Sync>, usize),
}

impl Decoded {
    fn bytes(&self) -> usize {
        let content = match self {
            Self::Rows(rows) => size_of_val(&rows.times[..]) + BYTES_PER_SERIES * rows.ends.len(),
            Self::Cells(cells) => cells.bytes(),
            Self::Other(_, bytes) => *bytes,
        };
        BYTES_PER_ENTRY + content
    }
}

/// Keeps the most recently used columns of many files, up to a byte limit.
#[derive(Debug)]
pub struct Cache {
    /// Distinguishes its entries from those of other caches that share the memory.
    id: u64,
    generations: Arc<Mutex<Generations>>,
}

const SHARED_MEMORY: Share = Share::one_in(8).at_most(Cache::SHARED_BYTES);

/// The memory of all caches made by [`Cache::shared`].
static SHARED: LazyLock<Arc<Mutex<Generations>>> =
    LazyLock::new(|| Generations::new(SHARED_MEMORY.bytes()));

type Generation = HashMap<EntryKey, Decoded, DefaultHashBuilder>;

/// The entries of one cache, or of all shared ones.
#[derive(Debug, Default)]
struct Generations {
    /// The byte limit of both generations together.
    capacity: usize,
    young: Generation,
    old: Generation,
    young_bytes: usize,
    lookups: CacheLookups,
}

/// How often a column was in the cache, and how often it had to be decoded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CacheLookups {
    pub hits: u64,
    pub misses: u64,
}

impl Cache {
    /// The default limit of all shared caches of a process that has ample memory: see
    /// [`Cache::limit_shared`].
    pub const SHARED_BYTES: usize = 512 << 20;

    /// A cache with a byte limit of its own.
    pub fn new(bytes: usize) -> Self {
        Self { id: 0, generations: Generations::new(bytes) }
    }

    /// A cache that shares one limit with all others of this kind in the process.
    pub fn shared() -> Self {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        Self { id: NEXT_ID.fetch_add(1, Ordering::Relaxed), generations: SHARED.clone() }
    }

    /// Sets the byte limit of all shared caches of this process, and empties them.
    pub fn limit_shared(bytes: usize) {
        *SHARED.lock() = Generations { capacity: bytes, ..Generations::default() };
    }

    /// Fits all shared caches into a memory limit of the process that has changed.
    pub fn refit_shared() {
        Self::limit_shared(SHARED_MEMORY.bytes());
    }

    /// The lookups of all caches that share its memory.
    pub fn lookups(&self) -> CacheLookups {
        self.generations.lock().lookups
    }

    fn entry_key(&self, (file, stream): StreamKey) -> EntryKey {
        EntryKey { cache_id: self.id, file, stream }
    }

    pub(super) fn get(&self, key: StreamKey) -> Option<Decoded> {
        let mut generations = self.generations.lock();
        let found = generations.get(self.entry_key(key));
        match found {
            Some(_) => generations.lookups.hits += 1,
            None => generations.lookups.misses += 1,
        }
        found
    }

    pub(super) fn put(&self, key: StreamKey, decoded: Decoded) {
        self.generations.lock().put(self.entry_key(key), decoded);
    }

    /// What [`Self::insert`] has stored under this key, unless it was evicted.
    pub fn lookup<T: Any + Send + Sync>(&self, key: (u64, u32)) -> Option<Arc<T>> {
        let Decoded::Other(value, _) = self.get(key)? else { return None };
        value.downcast().ok()
    }

    /// Stores a column of another kind of file. It counts with `bytes` against the limit.
    pub fn insert<T: Any + Send + Sync>(&self, key: (u64, u32), value: Arc<T>, bytes: usize) {
        self.put(key, Decoded::Other(value, bytes));
    }

    /// Evicts the columns of a file.
    pub fn forget(&self, file: u64) {
        self.generations.lock().evict(|key| key.cache_id == self.id && key.file == file);
    }
}

impl Drop for Cache {
    fn drop(&mut self) {
        self.generations.lock().evict(|key| key.cache_id == self.id);
    }
}

impl Generations {
    fn new(capacity: usize) -> Arc<Mutex<Self>> {
        Arc::new(Mutex::new(Self { capacity, ..Self::default() }))
    }

    fn get(&mut self, key: EntryKey) -> Option<Decoded> {
        if let Some(found) = self.young.get(&key) {
            return Some(found.clone());
        }
        let found = self.old.remove(&key)?;
        self.put(key, found.clone());
        Some(found)
    }

    fn put(&mut self, key: EntryKey, decoded: Decoded) {
        let bytes = decoded.bytes();
        if self.young_bytes + bytes > self.capacity / 2 {
            self.old = std::mem::take(&mut self.young);
            self.young_bytes = 0;
        }
        // An entry that is larger than a whole generation is not kept.
        if bytes <= self.capacity / 2 {
            self.young_bytes += bytes;
            self.young.insert(key, decoded);
        }
    }

    fn evict(&mut self, selects: impl Fn(&EntryKey) -> bool) {
        self.old.retain(|key, _| !selects(key));
        let evicted = self.young.extract_if(|key, _| selects(key));
        self.young_bytes -= evicted.map(|(_, decoded)| decoded.bytes()).sum::<usize>();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shared_caches_keep_their_entries_apart_within_one_limit() {
        let block = || Decoded::Rows(Arc::new(BlockRows { times: vec![0; 1000], ends: vec![] }));
        Cache::limit_shared(100 * block().bytes());
        let caches: Vec<Cache> = (0..10).map(|_| Cache::shared()).collect();
        caches[0].put((1, 0), block());
        assert!(caches[0].get((1, 0)).is_some() && caches[1].get((1, 0)).is_none());
        caches.iter().for_each(|cache| (0..50).for_each(|stream| cache.put((2, stream), block())));
        let entries = || {
            let generations = SHARED.lock();
            generations.young.len() + generations.old.len()
        };
        assert!((50..=100).contains(&entries()));
        drop(caches);
        assert_eq!(entries(), 0);
    }
}
