//! The records in the buffer's segment files. Each is a length, a CRC-32, and one line without its
//! line feed.

use tidewire_log::{Framing, Layout, PREFIX_BYTES};

pub const MAX_LINE_BYTES: usize = 16 << 20;

/// Empty lines are never written: a length of 0 is a hole in a file that was being written.
pub const LAYOUT: Layout = Layout { lengths: 1..=MAX_LINE_BYTES, uncounted: 0 };

/// Appends the record of a line.
pub fn put(out: &mut Vec<u8>, line: &[u8]) {
    LAYOUT.put(out, |out| out.extend_from_slice(line));
}

/// The size of a line's record.
pub fn framed_len(line: &[u8]) -> usize {
    PREFIX_BYTES + line.len()
}

/// Lets a [`tidewire_log::Scanner`] read the lines in the bytes of a segment.
pub struct SegmentBytes<'a>(pub &'a [u8]);

impl<'a> Framing for SegmentBytes<'a> {
    type Record = &'a [u8];

    /// Returns the line of an intact record, and the offset of the next record.
    fn read(&self, offset: usize) -> Option<(&'a [u8], usize)> {
        let line = LAYOUT.body(self.0.get(offset..)?)?;
        Some((line, offset + framed_len(line)))
    }

    /// Finds the next intact record after a damaged one.
    fn resync(&self, offset: usize) -> Option<usize> {
        // Usually the damaged record's length is intact, so its declared end is tried first.
        let declared_end = LAYOUT.frame_len(self.0.get(offset..)?).map(|len| offset + len);
        let mut candidates = declared_end.into_iter().chain(offset + 1..self.0.len());
        candidates.find(|candidate| self.read(*candidate).is_some())
    }
}

#[cfg(test)]
mod tests {
    use tidewire_log::{Scanner, TornWrite};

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
                let mut records = Scanner::new(SegmentBytes(bytes), 0);
                assert_eq!((records.by_ref().count(), records.end()), (whole, end), "{length}");
            }
        }
    }

    #[test]
    fn any_flipped_bit_costs_one_line() {
        let (bytes, ends) = three();
        for (at, bit) in (ends[0]..ends[1]).flat_map(|at| (0..8).map(move |bit| (at, bit))) {
            let mut bytes = bytes.clone();
            bytes[at] ^= 1 << bit;
            let mut records = Scanner::new(SegmentBytes(&bytes), 0);
            let lines: Vec<_> = records.by_ref().map(|it| (it.record, it.skipped)).collect();
            let expected = [(&b"a f=1"[..], 0), (b"c f=3", ends[1] - ends[0])];
            assert_eq!(
                (&lines[..], records.end()),
                (&expected[..], bytes.len()),
                "{at}, bit {bit}"
            );
        }
    }

    #[test]
    fn a_damaged_last_line_differs_from_a_torn_one() {
        let ends_damaged = |bytes: &[u8]| {
            let mut records = Scanner::new(SegmentBytes(bytes), 0);
            assert_eq!(records.by_ref().count(), 2);
            !LAYOUT.is_torn(bytes, records.end(), TornWrite::Lenient)
        };
        let (mut bytes, ends) = three();
        assert!(!ends_damaged(&bytes[..ends[2] - 1]));
        assert!(!ends_damaged(&[&bytes[..ends[2] - 2], &[0; 9]].concat()));
        bytes[ends[1] + PREFIX_BYTES] ^= 1;
        assert!(ends_damaged(&bytes));
    }
}
