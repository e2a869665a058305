//! Fits a store's buffers and caches into the memory limit of its node.

use tidewire_store::StoreOptions;
use tidewire_table::part::Cache;

/// Limits a store's buffers and this process's cache to fractions of `memory`.
pub fn fit(options: StoreOptions, memory: Option<u64>) -> StoreOptions {
    Cache::limit_shared(fraction(memory, 8, Cache::SHARED_BYTES));
    StoreOptions {
        commit_bytes: fraction(memory, 64, options.commit_bytes),
        max_backlog_bytes: fraction(memory, 16, options.max_backlog_bytes),
        max_unsealed_bytes: fraction(memory, 6, options.max_unsealed_bytes),
        ..options
    }
}

/// A node's memory limit divided by `divisor`, but at most `max_bytes`. That is also the result
/// without a limit.
pub fn fraction(memory: Option<u64>, divisor: u64, max_bytes: usize) -> usize {
    match memory {
        Some(limit) => (limit / divisor).min(max_bytes as u64) as usize,
        None => max_bytes,
    }
}
