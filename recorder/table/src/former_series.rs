//! Remembers which series a staging registry has had before it was emptied.
//!
//! Other groups store most of them, so nothing else tells them from new ones once the memory for
//! series has run out.

use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};

use parking_lot::RwLock;
use tidewire_memory::Share;

use crate::name::TableName;
use crate::series::Series;

/// Beyond this the earliest series stay, since they were there before any flood of new ones.
const MEMORY: Share = Share::one_in(64).at_most(16 << 20);

/// A hash, and the free slots of the set.
const ENTRY_BYTES: usize = 16;

#[derive(Debug, Default)]
pub(crate) struct FormerSeries {
    hasher: RandomState,
    hashes: RwLock<HashSet<u64>>,
}

impl FormerSeries {
    pub fn add_all(&self, table: &TableName, all_series: &Series) {
        let mut hashes = self.hashes.write();
        if hashes.len() * ENTRY_BYTES < MEMORY.bytes() {
            hashes.insert(self.hash_of_table(table));
        }
        for series in 0..all_series.len() as u32 {
            if hashes.len() * ENTRY_BYTES >= MEMORY.bytes() {
                return;
            }
            let names = all_series.tags().enumerate();
            let tags = names.map(|(tag, name)| (&**name, all_series.value(series, tag)));
            hashes.insert(self.hash(table, tags));
        }
    }

    pub fn contains<'a>(
        &self,
        table: &TableName,
        tags: impl Iterator<Item = (&'a str, &'a str)>,
    ) -> bool {
        self.hashes.read().contains(&self.hash(table, tags))
    }

    pub fn contains_table(&self, table: &TableName) -> bool {
        self.hashes.read().contains(&self.hash_of_table(table))
    }

    /// This differs from the hash of the table's series without tags.
    fn hash_of_table(&self, table: &TableName) -> u64 {
        !self.hasher.hash_one(table)
    }

    /// The order of the tags does not matter, and an empty one is absent.
    fn hash<'a>(&self, table: &TableName, tags: impl Iterator<Item = (&'a str, &'a str)>) -> u64 {
        let present = tags.filter(|(_, value)| !value.is_empty());
        let hashes = present.map(|tag| self.hasher.hash_one(tag));
        hashes.fold(self.hasher.hash_one(table), u64::wrapping_add)
    }
}
