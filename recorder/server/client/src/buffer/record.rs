//! One line on disk: its length, a checksum, its text.

/// Length and CRC-32 in front of every text.
const PREFIX: usize = 8;
/// The longest line.
pub const MAX_LINE: usize = 16 << 20;

/// Appends a record.
pub fn put(out: &mut Vec<u8>, line: &[u8]) {
    out.extend_from_slice(&(line.len() as u32).to_le_bytes());
    out.extend_from_slice(&crc32fast::hash(line).to_le_bytes());
    out.extend_from_slice(line);
}

/// Bytes of a line's record.
pub fn length(line: &[u8]) -> usize {
    PREFIX + line.len()
}

/// Walks over records until the bytes end, or hold none.
#[derive(Debug)]
pub struct Records<'a> {
    bytes: &'a [u8],
    /// Where the last record ended.
    pub at: usize,
    /// Bytes of records that are damaged: their text is gone.
    pub damaged: usize,
    /// The bytes may end within a record, so nothing in them is taken for damage.
    is_part: bool,
}

impl<'a> Records<'a> {
    pub fn new(bytes: &'a [u8]) -> Self {
        Self { bytes, at: 0, damaged: 0, is_part: false }
    }

    /// Walks up to the first record that is damaged or incomplete.
    pub fn in_part(bytes: &'a [u8]) -> Self {
        Self { is_part: true, ..Self::new(bytes) }
    }

    /// Whether the rest begins with a complete record whose checksum is wrong. A torn write ends early, or in zeros.
    pub fn ends_damaged(&self) -> bool {
        self.step(self.at).is_some_and(|(_, end)| self.bytes[end - 1] != 0)
    }

    /// The record at `at`, if its length can be one: its text, unless that is damaged, and its end.
    fn step(&self, at: usize) -> Option<(Option<&'a [u8]>, usize)> {
        let prefix: [u8; PREFIX] = *self.bytes.get(at..)?.first_chunk()?;
        let [a, b, c, d, crc @ ..] = prefix;
        let length = u32::from_le_bytes([a, b, c, d]) as usize;
        // Nobody writes an empty line: it is a hole in a file that was being written.
        if !(1..=MAX_LINE).contains(&length) {
            return None;
        }
        let text = self.bytes.get(at + PREFIX..at + PREFIX + length)?;
        let whole = crc32fast::hash(text) == u32::from_le_bytes(crc);
        Some((whole.then_some(text), at + PREFIX + length))
    }
}

impl<'a> Iterator for Records<'a> {
    type Item = &'a [u8];

    fn next(&mut self) -> Option<&'a [u8]> {
        let first = self.step(self.at);
        if let Some((Some(text), end)) = first {
            self.at = end;
            return Some(text);
        }
        if self.is_part {
            return None;
        }
        // The length may be what is damaged: a record begins wherever a checksum is right. With none behind it, this is the end.
        let whole = |at| self.step(at).and_then(|(text, end)| Some((at, text?, end)));
        let behind = first.and_then(|(_, end)| whole(end));
        let (at, text, end) = behind.or_else(|| (self.at + 1..self.bytes.len()).find_map(whole))?;
        self.damaged += at - self.at;
        self.at = end;
        Some(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn three() -> (Vec<u8>, Vec<usize>) {
        let (mut bytes, mut ends) = (Vec::new(), Vec::new());
        for line in ["a f=1", "b f=\"two\nlines\"", "c f=3"] {
            put(&mut bytes, line.as_bytes());
            ends.push(bytes.len());
        }
        (bytes, ends)
    }

    #[test]
    fn a_torn_end_is_not_taken() {
        let (bytes, ends) = three();
        for length in 0..=bytes.len() {
            let whole = ends.iter().filter(|end| **end <= length).count();
            let end = if whole == 0 { 0 } else { ends[whole - 1] };
            // Cut off, and with zeros where nothing was written.
            let hole = [&bytes[..length], &[0; 40]].concat();
            for bytes in [&bytes[..length], &hole[..]] {
                let mut records = Records::new(bytes);
                let found = records.by_ref().count();
                assert!(found == whole && records.at == end, "{length}: {found} {records:?}");
            }
        }
    }

    #[test]
    fn any_flipped_bit_costs_one_line() {
        let (bytes, ends) = three();
        for (at, bit) in (ends[0]..ends[1]).flat_map(|at| (0..8).map(move |bit| (at, bit))) {
            let mut bytes = bytes.clone();
            bytes[at] ^= 1 << bit;
            let mut records = Records::new(&bytes);
            let lines: Vec<_> = records.by_ref().collect();
            assert_eq!(lines, [b"a f=1", b"c f=3"], "byte {at}, bit {bit}");
            assert_eq!((records.at, records.damaged), (bytes.len(), ends[1] - ends[0]));
        }
    }

    #[test]
    fn a_damaged_last_line_is_told_from_a_torn_one() {
        let ends_damaged = |bytes: &[u8]| {
            let mut records = Records::new(bytes);
            assert_eq!(records.by_ref().count(), 2);
            records.ends_damaged()
        };
        let (mut bytes, ends) = three();
        assert!(!ends_damaged(&bytes[..ends[2] - 1]));
        assert!(!ends_damaged(&[&bytes[..ends[2] - 2], &[0; 9]].concat()));
        bytes[ends[1] + PREFIX] ^= 1;
        assert!(ends_damaged(&bytes));
    }
}
