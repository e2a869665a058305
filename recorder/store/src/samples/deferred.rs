//! The sample files that have blocks whose compression was deferred, because the store was behind.
//!
//! Such blocks were written with their large payloads uncompressed. Maintenance finds their files
//! here, and rewrites them later.

use std::collections::BTreeMap;
use std::time::Instant;

use super::directory::Directory;

/// Deferred compression's part of the engine state.
#[derive(Debug, Default)]
pub struct DeferredFiles {
    /// The bytes of deferred blocks by file number. A file is added just before the index lists it.
    files: BTreeMap<u64, u64>,
    /// When an encoder last deferred a block.
    pub last_deferral: Option<Instant>,
    /// Bytes of deferred blocks that were compressed since the store was opened.
    pub compressed_bytes: u64,
}

impl DeferredFiles {
    /// Notes a file if it has deferred blocks.
    pub fn add(&mut self, number: u64, directory: &Directory) {
        let bytes = directory.deferred_bytes();
        if bytes > 0 {
            self.files.insert(number, bytes);
        }
    }

    pub fn remove(&mut self, number: u64) {
        self.files.remove(&number);
    }

    pub fn contains(&self, number: u64) -> bool {
        self.files.contains_key(&number)
    }

    pub fn is_empty(&self) -> bool {
        self.files.is_empty()
    }

    /// The size of all blocks that still wait for compression.
    pub fn bytes(&self) -> u64 {
        self.files.values().sum()
    }
}
