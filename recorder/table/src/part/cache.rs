//! A cache of decoded columns.

use std::any::Any;
use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};

use hashbrown::DefaultHashBuilder;
use parking_lot::Mutex;

use super::read::BlockRows;
use crate::cells::Cells;

/// The number of a file, and the index of a stream in it.
pub type Key = (u64, u32);

#[derive(Clone, Debug)]
pub enum Decoded {
    Rows(Arc<BlockRows>),
    Cells(Arc<Cells>),
    /// A column of a sample file, and its size in bytes.
    Other(Arc<dyn Any + Send + Sync>, usize),
}

impl Decoded {
    fn bytes(&self) -> usize {
        64 + match self {
            Self::Rows(rows) => 8 * rows.times.len() + 12 * rows.ends.len(),
            Self::Cells(cells) => cells.bytes(),
            Self::Other(_, bytes) => *bytes,
        }
    }
}

/// Keeps the most recently used columns of many files, up to a byte limit.
#[derive(Debug)]
pub struct Cache {
    /// Distinguishes its entries from those of other caches that share the memory.
    id: u64,
    inner: Arc<Mutex<Inner>>,
}

/// The memory of all caches made by [`Cache::shared`].
static SHARED: LazyLock<Arc<Mutex<Inner>>> = LazyLock::new(|| Inner::new(Cache::SHARED_BYTES));

type Generation = HashMap<(u64, Key), Decoded, DefaultHashBuilder>;

/// Two generations: a used entry moves to the young one. When that is full, it replaces the old one.
#[derive(Debug, Default)]
struct Inner {
    capacity: usize,
    young: Generation,
    old: Generation,
    bytes: usize,
    lookups: CacheLookups,
}

/// How often a column was in the cache, and how often it had to be decoded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CacheLookups {
    pub hits: u64,
    pub misses: u64,
}

impl Cache {
    /// The default limit of all shared caches of a process: see [`Cache::limit_shared`].
    pub const SHARED_BYTES: usize = 512 << 20;

    /// A cache with a byte limit of its own.
    pub fn new(bytes: usize) -> Self {
        Self { id: 0, inner: Inner::new(bytes) }
    }

    /// A cache that shares one limit with all others of this kind in the process.
    pub fn shared() -> Self {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        Self { id: NEXT_ID.fetch_add(1, Ordering::Relaxed), inner: SHARED.clone() }
    }

    /// Sets the byte limit of all shared caches of this process.
    pub fn limit_shared(bytes: usize) {
        *SHARED.lock() = Inner { capacity: bytes, ..Inner::default() };
    }

    /// The lookups of all caches that share its memory.
    pub fn lookups(&self) -> CacheLookups {
        self.inner.lock().lookups
    }

    pub(super) fn get(&self, key: Key) -> Option<Decoded> {
        let mut inner = self.inner.lock();
        let found = inner.get((self.id, key));
        match found {
            Some(_) => inner.lookups.hits += 1,
            None => inner.lookups.misses += 1,
        }
        found
    }

    pub(super) fn put(&self, key: Key, decoded: Decoded) {
        self.inner.lock().put((self.id, key), decoded);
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
    pub fn forget(&self, part: u64) {
        self.inner.lock().evict(|(id, (of, _))| *id == self.id && *of == part);
    }
}

impl Drop for Cache {
    fn drop(&mut self) {
        self.inner.lock().evict(|(id, _)| *id == self.id);
    }
}

impl Inner {
    fn new(capacity: usize) -> Arc<Mutex<Self>> {
        Arc::new(Mutex::new(Self { capacity, ..Self::default() }))
    }

    fn get(&mut self, key: (u64, Key)) -> Option<Decoded> {
        if let Some(found) = self.young.get(&key) {
            return Some(found.clone());
        }
        let found = self.old.remove(&key)?;
        self.put(key, found.clone());
        Some(found)
    }

    fn put(&mut self, key: (u64, Key), decoded: Decoded) {
        let bytes = decoded.bytes();
        if self.bytes + bytes > self.capacity / 2 {
            self.old = std::mem::take(&mut self.young);
            self.bytes = 0;
        }
        if bytes <= self.capacity / 2 {
            self.bytes += bytes;
            self.young.insert(key, decoded);
        }
    }

    fn evict(&mut self, which: impl Fn(&(u64, Key)) -> bool) {
        self.old.retain(|key, _| !which(key));
        let evicted = self.young.extract_if(|key, _| which(key));
        self.bytes -= evicted.map(|(_, decoded)| decoded.bytes()).sum::<usize>();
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
            let inner = SHARED.lock();
            inner.young.len() + inner.old.len()
        };
        assert!((50..=100).contains(&entries()));
        drop(caches);
        assert_eq!(entries(), 0);
    }
}
