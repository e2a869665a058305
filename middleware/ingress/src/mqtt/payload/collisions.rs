//! Keeps values apart that have the same series, field and time, since a table would hold only the last.
//!
//! The first value keeps its time, and each different one is shifted by a further nanosecond. A value that is sent again gets the
//! same shift again, and so merges with itself. One that returns after another gets a new shift, so that it is the latest.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use tidewire_types::line::ScalarRef;

use super::Field;
use super::turns::Turn;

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
pub(super) struct RecentHashes<V = u64> {
    newer: HashMap<u64, V>,
    older: HashMap<u64, V>,
}

impl<V: Copy> RecentHashes<V> {
    pub fn get(&mut self, key: u64) -> Option<V> {
        let value = *self.newer.get(&key).or_else(|| self.older.get(&key))?;
        Some(*self.get_or_insert(key, value))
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
    /// Whether the key has come with another value first.
    pub fn differs(&mut self, key: u64, value: u64) -> bool {
        *self.get_or_insert(key, value) != value
    }
}

/// A *slot* is the hash of a series and a time.
#[derive(Default)]
pub(super) struct Collisions {
    first_values: RecentHashes,
    ranks: RecentHashes<u32>,
    sequences: RecentHashes<bool>,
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

    /// Whether an earlier message has had the sequence of values with this hash.
    pub fn is_resent(&mut self, sequence: u64) -> bool {
        std::mem::replace(self.sequences.get_or_insert(sequence, false), true)
    }

    /// The shift of a signal's value. `other_source` is the hash of its labels, if the slot has different ones.
    pub fn shift_of_signal(
        &mut self,
        slot: u64,
        other_source: Option<u64>,
        name: u64,
        turn: Turn,
        fields: &[Field<'_>],
    ) -> u32 {
        let signal = hash((slot, other_source, name));
        let value = hash((hash_fields(fields), turn.returns));
        let earliest = if turn.is_latest { self.ranks.get(signal).unwrap_or(0) } else { 0 };
        // A good and a bad value have different fields, yet must not share a row.
        let is_first = !self.first_values.differs(signal, value);
        if is_first && earliest == 0 && other_source.is_none() && !self.is_taken(slot, fields) {
            return 0;
        }
        // The second values of all signals of a source share a row, and so do the third ones.
        let occurrence = self.rank(signal, value, earliest);
        self.rank(slot, hash((other_source, occurrence)), 0)
    }

    /// Numbers the different values of a key, from 1. A value whose number is below `earliest` gets a new one.
    fn rank(&mut self, key: u64, value: u64, earliest: u32) -> u32 {
        let entry = hash((key, value));
        // The count is used too, so that it is not forgotten before its values.
        let count = self.ranks.get(key).unwrap_or(0);
        let known = self.ranks.get(entry).filter(|rank| *rank >= earliest);
        let rank = known.unwrap_or(count.saturating_add(1));
        self.ranks.insert(entry, rank);
        self.ranks.insert(key, count.max(rank));
        rank
    }

    /// A number that no value of the key has.
    pub fn next_rank(&mut self, key: u64) -> u32 {
        let count = self.ranks.get_or_insert(key, 0);
        *count = count.saturating_add(1);
        *count
    }
}
