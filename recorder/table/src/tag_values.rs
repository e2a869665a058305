//! The distinct values of one tag, numbered so that the series index stores each string once.

use std::hash::BuildHasher;

use hashbrown::{DefaultHashBuilder, HashTable};

/// The number of the empty string, which a series has for each tag that it lacks.
pub(crate) const NO_VALUE: u32 = 0;

/// Numbers strings in order of arrival.
///
/// All strings share one buffer. A tag may have millions of values, and each process that opens a
/// file numbers them again.
#[derive(Clone)]
pub(crate) struct TagValues {
    text: String,
    /// Where each string begins, and where the last one ends.
    offsets: Vec<usize>,
    /// All numbers except [`NO_VALUE`], by the hash of their strings.
    numbers: HashTable<u32>,
    hasher: DefaultHashBuilder,
}

impl TagValues {
    pub fn new() -> Self {
        Self {
            text: String::new(),
            // The empty string is there from the start.
            offsets: vec![0, 0],
            numbers: HashTable::new(),
            hasher: DefaultHashBuilder::default(),
        }
    }

    pub fn get(&self, number: u32) -> &str {
        value(&self.text, &self.offsets, number)
    }

    pub fn find(&self, wanted: &str) -> Option<u32> {
        if wanted.is_empty() {
            return Some(NO_VALUE);
        }
        let hash = self.hasher.hash_one(wanted);
        self.numbers.find(hash, |number| self.get(*number) == wanted).copied()
    }

    /// The number of a string, which is added if it is missing.
    pub fn add(&mut self, new: &str) -> u32 {
        if let Some(number) = self.find(new) {
            return number;
        }
        let number = self.offsets.len() as u32 - 1;
        self.text.push_str(new);
        self.offsets.push(self.text.len());
        let hash = |number: &u32| self.hasher.hash_one(value(&self.text, &self.offsets, *number));
        self.numbers.insert_unique(hash(&number), number, hash);
        number
    }

    pub fn bytes(&self) -> usize {
        self.text.len() + size_of_val(&self.offsets[..]) + self.numbers.allocation_size()
    }
}

/// Looks up a string without borrowing the hash table, which needs this while it grows.
fn value<'t>(text: &'t str, offsets: &[usize], number: u32) -> &'t str {
    &text[offsets[number as usize]..offsets[number as usize + 1]]
}
