//! Field names, prepared for fast comparison with the next point.

/// A field's written name, with its delimiter: the `=` in line protocol, quotes in JSON, its length in Protobuf.
#[derive(Debug)]
pub struct Name {
    len: usize,
    /// Its first and its last eight bytes; a shorter name is padded with zeros.
    first: u64,
    last: u64,
    /// The bytes between these. Most names have none, and so need no allocation.
    middle: Box<[u8]>,
    /// The bits of `first` and `last` that are compared.
    mask: u64,
}

impl Name {
    pub fn new(text: &[u8]) -> Self {
        let mut padded = [0; 8];
        let mut bytes = text;
        if text.len() < 8 {
            padded[..text.len()].copy_from_slice(text);
            bytes = &padded;
        }
        let mask = if text.len() < 8 { (1 << (8 * text.len())) - 1 } else { u64::MAX };
        let first = word(bytes).unwrap_or(0);
        let last = word(&bytes[bytes.len() - 8..]).unwrap_or(0);
        let middle = bytes.get(8..bytes.len() - 8).unwrap_or_default().into();
        Self { len: text.len(), first, last, middle, mask }
    }

    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether `line` begins with it. May be a false negative near the end of the input.
    #[inline]
    pub fn begins(&self, line: &[u8]) -> bool {
        let len = self.len;
        let (first, last) = (word(line), line.get(len.saturating_sub(8)..).and_then(word));
        first.is_some_and(|first| first & self.mask == self.first)
            && last.is_some_and(|last| last & self.mask == self.last)
            && (len <= 16 || line[8..len - 8] == *self.middle)
    }
}

/// The first eight bytes.
#[inline]
pub fn word(text: &[u8]) -> Option<u64> {
    text.first_chunk().map(|chunk| u64::from_le_bytes(*chunk))
}
