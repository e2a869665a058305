//! Hashes of values, and a bounded memory for them.
//!
//! The decoder compares each message with earlier ones, but cannot keep those. It keeps 64-bit
//! hashes of whatever it compares, and takes equal hashes for equal values. They never reach the
//! disk, so they need not be stable across releases.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use tidewire_types::line::ScalarRef;

use super::Field;

/// At least this many of the latest keys are remembered, of which a value of a message takes up to
/// two. The number just fits a hash table of 2¹⁷ entries.
const REMEMBERED_KEYS: usize = 100_000;

pub(super) fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// Hashes the names and values of fields. The result is a sum, so their order does not matter.
pub(super) fn hash_fields<'a, 'f: 'a>(fields: impl IntoIterator<Item = &'a Field<'f>>) -> u64 {
    let hashes = fields.into_iter().map(|(name, value)| hash((name, fingerprint(value))));
    hashes.fold(0, u64::wrapping_add)
}

/// Reduces a value to 64 bits that are the same for equal values.
pub(super) fn fingerprint(value: &ScalarRef<'_>) -> u64 {
    match value {
        ScalarRef::Number(number) => {
            // A publisher may write the same number as 2 and as 2.0.
            let whole = *number as i64;
            if whole as f64 == *number { whole.cast_unsigned() } else { number.to_bits() }
        }
        ScalarRef::Integer(number) => number.cast_unsigned(),
        ScalarRef::UnsignedInteger(number) => *number,
        ScalarRef::Flag(flag) => hash(flag),
        ScalarRef::Text(text) => hash(text),
    }
}

/// A map with hashes as keys, which forgets those that have not been used for long.
///
/// It has two generations. Any use of a key, even reading it, puts it into the newer one. When that
/// is full it becomes the older one, whose former keys are forgotten.
#[derive(Default)]
pub(super) struct RecentHashes<V = u64> {
    newer: HashMap<u64, V>,
    older: HashMap<u64, V>,
}

impl<V: Copy> RecentHashes<V> {
    pub fn get(&mut self, key: u64) -> Option<V> {
        let value = *self.newer.get(&key).or_else(|| self.older.get(&key))?;
        self.insert(key, value);
        Some(value)
    }

    pub fn contains(&mut self, key: u64) -> bool {
        self.get(key).is_some()
    }

    pub fn insert(&mut self, key: u64, value: V) {
        *self.get_or_insert(key, value) = value;
    }

    pub fn get_or_insert(&mut self, key: u64, value: V) -> &mut V {
        if self.newer.len() >= REMEMBERED_KEYS {
            std::mem::swap(&mut self.newer, &mut self.older);
            self.newer.clear();
        }
        self.newer.entry(key).or_insert_with(|| self.older.get(&key).copied().unwrap_or(value))
    }
}

impl RecentHashes {
    /// Remembers the first value of each key, and returns whether `value` is another.
    pub fn differs_from_first(&mut self, key: u64, value: u64) -> bool {
        *self.get_or_insert(key, value) != value
    }
}
