//! Fits a store's buffers and caches into the memory limit of its node.

use tidewire_store::StoreOptions;
use tidewire_table::part::Cache;

/// Limits a store's buffers and this process's cache to fractions of `memory`.
pub fn fit(options: StoreOptions, memory: Option<u64>) -> StoreOptions {
    Cache::limit_shared(part(memory, 8, Cache::SHARED_BYTES));
    StoreOptions {
        commit_bytes: part(memory, 64, options.commit_bytes),
        max_backlog_bytes: part(memory, 16, options.max_backlog_bytes),
        max_unsealed_bytes: part(memory, 6, options.max_unsealed_bytes),
        ..options
    }
}

/// One `of`th of a node's memory limit, if it has one, and at most `max` bytes.
pub fn part(memory: Option<u64>, of: u64, max: usize) -> usize {
    memory.map_or(max, |bytes| (bytes / of).min(max as u64) as usize)
}
