//! Keeps decoded columns of sample files in the cache that all queries of a process share.
//!
//! Within a file, a value belongs to a block, or to a *page* of a block that is ordered by
//! instance. It is named by an *item*: the number of a leaf field in its type, or one of the
//! constants here.

use std::sync::Arc;

use tidewire_table::part::Cache;

use crate::samples::SampleFile;

/// The source times of a block.
pub const BLOCK_TIMES: u32 = u32::MAX;
/// The index of a block by instance.
pub const INSTANCE_INDEX: u32 = u32::MAX - 1;
/// The position of each row of a page in the time order of its block.
pub const PAGE_POSITIONS: u32 = u32::MAX - 2;
/// The source times of a page.
pub const PAGE_TIMES: u32 = u32::MAX - 3;

/// The part of the cache that belongs to one block or page.
#[derive(Clone, Copy)]
pub struct BlockCache<'a> {
    cache: &'a Cache,
    /// The low half is the number of the block. The high half is the page, counted from 1, or 0 for
    /// the whole block.
    owner: u64,
}

impl<'a> BlockCache<'a> {
    pub fn of(file: &'a SampleFile, block: usize) -> Self {
        Self { cache: file.cache.get_or_init(Cache::shared), owner: block as u64 }
    }

    /// Narrows the part of a block to one of its pages.
    pub fn page(self, page: usize) -> Self {
        Self { owner: ((page as u64 + 1) << u32::BITS) | self.owner, ..self }
    }

    pub fn get<T: Send + Sync + 'static>(self, item: u32) -> Option<Arc<T>> {
        self.cache.lookup((self.owner, item))
    }

    /// Stores a value, which counts with `bytes` against the cache's limit.
    pub fn insert<T: Send + Sync + 'static>(self, item: u32, value: &Arc<T>, bytes: usize) {
        self.cache.insert((self.owner, item), value.clone(), bytes);
    }

    /// Returns a cached value, or else decodes and stores it.
    pub fn get_or_decode<T: Send + Sync + 'static>(
        self,
        item: u32,
        bytes: fn(&T) -> usize,
        decode: impl FnOnce() -> Option<T>,
    ) -> Option<Arc<T>> {
        if let Some(value) = self.get(item) {
            return Some(value);
        }
        let value = Arc::new(decode()?);
        self.insert(item, &value, bytes(&value));
        Some(value)
    }
}
