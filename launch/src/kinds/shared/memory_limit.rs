//! Fits a store's buffers and caches into the memory limit of its node.

use tidewire_store::StoreOptions;
use tidewire_table::part::Cache;

/// Has a store buffer, and this process cache, no more than fits into so many bytes of memory.
pub fn fit(options: StoreOptions, memory: Option<u64>) -> StoreOptions {
    Cache::limit_shared(part(memory, 8, Cache::SHARED_BYTES));
    StoreOptions {
        commit_bytes: part(memory, 64, options.commit_bytes),
        max_backlog_bytes: part(memory, 16, options.max_backlog_bytes),
        max_unsealed_bytes: part(memory, 6, options.max_unsealed_bytes),
        ..options
    }
}

/// A part of a node's memory in bytes, if it has a limit, and at `most` so many.
pub fn part(memory: Option<u64>, of: u64, max: usize) -> usize {
    memory.map_or(max, |bytes| (bytes / of).min(max as u64) as usize)
}
