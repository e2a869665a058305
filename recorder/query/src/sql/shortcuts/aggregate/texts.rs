//! Numbers the distinct strings of a column, for `GROUP BY`.
//!
//! Most strings that people group by are short. Such a string is hashed and compared as a fixed
//! number of words, so the work for a row has no branch that depends on its length. Such branches
//! are what makes a general table of strings slow.

use std::hash::{BuildHasher, Hasher};

use datafusion::arrow::array::{Array, ArrayBuilder, ArrayRef, LargeStringBuilder, StringArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::DataType;
use datafusion::common::Result;
use hashbrown::{DefaultHashBuilder, HashTable};

/// The size of a [`TextHead`], the fixed-size form of a string.
const HEAD_BYTES: usize = 32;

/// The last byte of a head holds the length.
const MAX_SHORT_LENGTH: usize = HEAD_BYTES - 1;

/// From `MAX_SHORT_LENGTH - n` on, this has the mask that keeps `n` bytes.
const MASKS: [u8; MAX_SHORT_LENGTH + HEAD_BYTES] = {
    let mut masks = [0; MAX_SHORT_LENGTH + HEAD_BYTES];
    masks.split_at_mut(MAX_SHORT_LENGTH).0.copy_from_slice(&[u8::MAX; MAX_SHORT_LENGTH]);
    masks
};

/// The first bytes of a string, padded with zeros, and its length. All longer strings have the
/// length [`HEAD_BYTES`] here, and have to be compared in full.
#[derive(Clone, Copy, Default, PartialEq)]
struct TextHead([u128; 2]);

impl TextHead {
    /// `bytes` begin with the string, and may go on after it.
    #[inline]
    fn of(bytes: &[u8], length: usize) -> Self {
        // Reading past the string and masking the rest avoids a copy of variable length.
        let words = if bytes.len() >= HEAD_BYTES { words_of(bytes) } else { padded_words(bytes) };
        let masks = words_of(&MASKS[MAX_SHORT_LENGTH - length.min(MAX_SHORT_LENGTH)..]);
        let length_byte = (length.min(HEAD_BYTES) as u128) << (u128::BITS - u8::BITS);
        Self([words[0] & masks[0], (words[1] & masks[1]) | length_byte])
    }
}

#[inline]
fn words_of(bytes: &[u8]) -> [u128; 2] {
    let (words, _) = bytes[..HEAD_BYTES].as_chunks();
    [u128::from_le_bytes(words[0]), u128::from_le_bytes(words[1])]
}

#[cold]
fn padded_words(bytes: &[u8]) -> [u128; 2] {
    let mut padded = [0; HEAD_BYTES];
    padded[..bytes.len()].copy_from_slice(bytes);
    words_of(&padded)
}

#[derive(Default)]
pub(in crate::sql::shortcuts) struct TextNumbers {
    hasher: DefaultHashBuilder,
    numbers: HashTable<u32>,
    /// `heads` and `texts` are both indexed by the number of a string.
    heads: Vec<TextHead>,
    texts: LargeStringBuilder,
    null_number: Option<usize>,
}

impl TextNumbers {
    pub fn len(&self) -> usize {
        self.heads.len()
    }

    pub fn bytes(&self) -> usize {
        self.numbers.allocation_size()
            + self.heads.capacity() * size_of::<TextHead>()
            + self.texts.values_slice().len()
            + size_of_val(self.texts.offsets_slice())
    }

    /// Sets `numbers` to the number of each row. A new string gets the next one.
    pub fn number_rows(&mut self, rows: &StringArray, numbers: &mut Vec<usize>) {
        numbers.clear();
        numbers.reserve(rows.len());
        let bytes = rows.value_data();
        for (row, ends) in rows.value_offsets().windows(2).enumerate() {
            if rows.is_null(row) {
                numbers.push(self.number_of_null());
                continue;
            }
            let start = ends[0] as usize;
            let text = &bytes[start..ends[1] as usize];
            let head = TextHead::of(&bytes[start..], text.len());
            let hash = hash_of(&self.hasher, head, text);
            let known =
                self.numbers.find(hash, |number| self.is_number_of(*number as usize, head, text));
            numbers.push(match known {
                Some(number) => *number as usize,
                None => self.add(hash, head, rows.value(row)),
            });
        }
    }

    /// Whether `text`, which has this head, is the string of this number.
    #[inline]
    fn is_number_of(&self, number: usize, head: TextHead, text: &[u8]) -> bool {
        self.heads[number] == head
            && (text.len() <= MAX_SHORT_LENGTH || text_at(&self.texts, number) == text)
    }

    #[inline(never)]
    fn add(&mut self, hash: u64, head: TextHead, text: &str) -> usize {
        let number = self.len();
        self.heads.push(head);
        self.texts.append_value(text);
        self.numbers.insert_unique(hash, number as u32, |other| {
            let other = *other as usize;
            hash_of(&self.hasher, self.heads[other], text_at(&self.texts, other))
        });
        number
    }

    fn number_of_null(&mut self) -> usize {
        *self.null_number.get_or_insert_with(|| {
            self.heads.push(TextHead::default());
            self.texts.append_null();
            self.heads.len() - 1
        })
    }

    /// The strings in the order of their numbers.
    pub fn into_column(mut self) -> Result<ArrayRef> {
        Ok(cast(&ArrayBuilder::finish(&mut self.texts), &DataType::Utf8)?)
    }
}

#[inline]
fn hash_of(hasher: &DefaultHashBuilder, head: TextHead, text: &[u8]) -> u64 {
    let mut state = hasher.build_hasher();
    state.write_u128(head.0[0]);
    state.write_u128(head.0[1]);
    if text.len() > MAX_SHORT_LENGTH {
        state.write(&text[MAX_SHORT_LENGTH..]);
    }
    state.finish()
}

fn text_at(texts: &LargeStringBuilder, number: usize) -> &[u8] {
    let offsets = texts.offsets_slice();
    &texts.values_slice()[offsets[number] as usize..offsets[number + 1] as usize]
}
