//! Field names, prepared for fast comparison with the input.
//!
//! The readers predict that a point has the same fields as the previous one. For a name of up to 16
//! bytes, checking that prediction takes two comparisons of *words*: eight bytes read as one
//! integer.

const WORD_BYTES: usize = 8;

/// A field's name as the client writes it, with its delimiter: the `=` in line protocol, quotes in
/// JSON, its length in Protobuf.
#[derive(Debug)]
pub struct WrittenName {
    len: usize,
    /// The first and the last word may overlap. A name shorter than a word is padded with zeros.
    first_word: u64,
    last_word: u64,
    /// The bytes between the two words. Most names have none, and so need no allocation.
    middle: Box<[u8]>,
    /// The bits of each word that are not padding.
    mask: u64,
}

impl WrittenName {
    #[inline]
    pub fn new(text: &[u8]) -> Self {
        let len = text.len();
        let Some(last_word_start) = len.checked_sub(WORD_BYTES) else {
            let word = text.iter().rev().fold(0, |word, byte| (word << 8) | u64::from(*byte));
            let mask = (1 << (8 * len)) - 1;
            return Self { len, first_word: word, last_word: word, middle: Box::default(), mask };
        };
        Self {
            len,
            first_word: read_word(text).unwrap_or(0),
            last_word: read_word(&text[last_word_start..]).unwrap_or(0),
            middle: text.get(WORD_BYTES..last_word_start).unwrap_or_default().into(),
            mask: u64::MAX,
        }
    }

    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether `input` begins with this name. It is always `false` for input shorter than a word,
    /// so callers need a fallback.
    #[inline]
    pub fn is_prefix_of(&self, input: &[u8]) -> bool {
        let Some(padded) = input.get(..self.len.max(WORD_BYTES)) else { return false };
        let last_word_start = padded.len() - WORD_BYTES;
        let first_word = read_word(padded);
        let last_word = read_word(&padded[last_word_start..]);
        first_word.is_some_and(|word| word & self.mask == self.first_word)
            && last_word.is_some_and(|word| word & self.mask == self.last_word)
            && (self.middle.is_empty() || padded[WORD_BYTES..last_word_start] == *self.middle)
    }
}

/// Reads the first eight bytes as a little-endian integer, if there are that many.
#[inline]
pub fn read_word(bytes: &[u8]) -> Option<u64> {
    bytes.first_chunk().map(|chunk| u64::from_le_bytes(*chunk))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_byte_of_a_name_is_compared_and_no_other() {
        let text = b"abcdefghijklmnopqrstuvwxyz";
        for len in 1..=text.len() {
            let name = WrittenName::new(&text[..len]);
            for changed in 0..text.len() {
                let mut input = *text;
                input[changed] = b'_';
                assert_eq!(name.is_prefix_of(&input), changed >= len, "byte {changed} of {len}");
            }
            for cut in 0..=text.len() {
                let is_long_enough = cut >= len && cut >= WORD_BYTES;
                assert_eq!(name.is_prefix_of(&text[..cut]), is_long_enough, "{cut} for {len}");
            }
        }
    }
}
