//! Keeps values apart that have the same series, field and time, since a table would hold only the last.
//!
//! The first value keeps its time, and each different one is shifted by a further nanosecond. A value that is sent again gets the
//! same shift again, and so merges with itself.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use tidewire_types::line::ScalarRef;

use super::Field;

/// At least this many of the latest keys are remembered, of which a value has up to two. It just fits a hash table of 2¹⁷ entries.
const REMEMBERED_KEYS: usize = 100_000;

pub(super) fn hash(value: impl Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}

/// It does not depend on the order of the fields.
pub(super) fn hash_fields<'a, 'f: 'a>(fields: impl IntoIterator<Item = &'a Field<'f>>) -> u64 {
    let hashes = fields.into_iter().map(|(name, value)| hash((name, fingerprint(value))));
    hashes.fold(0, u64::wrapping_add)
}

pub(super) fn fingerprint(value: &ScalarRef<'_>) -> u64 {
    match value {
        // A publisher may write the same number as 2 and as 2.0.
        ScalarRef::Number(number) if *number as i64 as f64 == *number => {
            (*number as i64).cast_unsigned()
        }
        ScalarRef::Number(number) => number.to_bits(),
        ScalarRef::Integer(number) => number.cast_unsigned(),
        ScalarRef::UnsignedInteger(number) => *number,
        ScalarRef::Flag(flag) => hash(flag),
        ScalarRef::Text(text) => hash(text),
    }
}

/// A map of hashes that forgets the keys that have not been used for long.
#[derive(Default)]
pub(super) struct RecentHashes {
    newer: HashMap<u64, u64>,
    older: HashMap<u64, u64>,
}

impl RecentHashes {
    pub fn get_or_insert(&mut self, key: u64, value: u64) -> &mut u64 {
        if self.newer.len() >= REMEMBERED_KEYS {
            std::mem::swap(&mut self.newer, &mut self.older);
            self.newer.clear();
        }
        self.newer.entry(key).or_insert_with(|| self.older.get(&key).copied().unwrap_or(value))
    }

    /// Whether the key has come with another value first.
    pub fn differs(&mut self, key: u64, value: u64) -> bool {
        *self.get_or_insert(key, value) != value
    }
}

/// A *slot* is the hash of a series and a time.
#[derive(Default)]
pub(super) struct Collisions {
    first_values: RecentHashes,
    ranks: RecentHashes,
}

impl Collisions {
    /// Whether the slot has another value for one of these fields.
    pub fn is_taken(&mut self, slot: u64, fields: &[Field<'_>]) -> bool {
        let mut is_taken = false;
        for (name, value) in fields {
            is_taken |= self.first_values.differs(hash((slot, name)), fingerprint(value));
        }
        is_taken
    }

    /// The shift of fields that stay in one row.
    pub fn shift_of_row(&mut self, slot: u64, fields: &[Field<'_>]) -> u32 {
        if self.is_taken(slot, fields) { self.rank(slot, hash_fields(fields)) } else { 0 }
    }

    /// The shift of a signal's value. `other_source` is the hash of its labels, if the slot has different ones.
    pub fn shift_of_signal(
        &mut self,
        slot: u64,
        other_source: Option<u64>,
        name: u64,
        fields: &[Field<'_>],
    ) -> u32 {
        let signal = hash((slot, other_source, name));
        let value = hash_fields(fields);
        // A good and a bad value have different fields, yet must not share a row.
        let is_first = !self.first_values.differs(signal, value);
        if is_first && other_source.is_none() && !self.is_taken(slot, fields) {
            return 0;
        }
        // The second values of all signals of a source share a row, and so do the third ones.
        let occurrence = self.rank(signal, value);
        self.rank(slot, hash((other_source, occurrence)))
    }

    /// Numbers the different values of a key, from 1.
    fn rank(&mut self, key: u64, value: u64) -> u32 {
        let count = *self.ranks.get_or_insert(key, 0);
        let rank = *self.ranks.get_or_insert(hash((key, value)), count + 1);
        *self.ranks.get_or_insert(key, 0) = count.max(rank);
        rank as u32
    }
}
