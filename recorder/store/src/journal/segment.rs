//! A journal segment: its header, its name, and a scan of its records that reports all damage.
//!
//! A segment is one file of the write-ahead log, named after the sequence number (*seq*) of its
//! first record. The catalog has the same format with other magic bytes.
//!
//! Invalid bytes at the end of the last segment are a *torn* write, which is normal after a crash.
//! So is a hole after its last mark: a power cut may keep a later sector of what was not synced, and
//! lose an earlier one. Other invalid bytes before valid records are *damage*.

use std::ops::Range;
use std::path::{Path, PathBuf};

use tidewire_log::{Frame, Framing, Scanner, Segments, has_unwritten_sector};

use super::record::{Record, Step, put_at, resync, step, u32_at, u64_at};
use crate::base::StoreError;

/// Bytes in front of the first record.
pub const HEADER: usize = 40;
const VERSION: u32 = 1;
/// First bytes of a journal segment.
pub const JOURNAL_MAGIC: [u8; 8] = *b"TWJRNL\r\n";
/// First bytes of the catalog.
pub const CATALOG_MAGIC: [u8; 8] = *b"TWCATL\r\n";
/// File name extension of a segment.
pub const EXTENSION: &str = "twj";

/// Offsets in the header. The checksum covers everything before it.
mod header_field {
    pub const MAGIC: usize = 0;
    pub const VERSION: usize = 8;
    pub const LENGTH: usize = 12;
    pub const FIRST_SEQ: usize = 16;
    pub const FOLLOWS: usize = 24;
    pub const CRC: usize = 36;
}

/// A segment's header. `follows` is the last seq on disk when the segment was made: the segment
/// before it must hold every seq up to there, and whatever it holds beyond was never acknowledged
/// and is written again here. Seqs jump between two openings of a recording, so `follows` is not
/// always `first_seq - 1`.
pub fn header(magic: [u8; 8], first_seq: u64, follows: u64) -> [u8; HEADER] {
    let mut out = [0u8; HEADER];
    put_at(&mut out, header_field::MAGIC, magic);
    put_at(&mut out, header_field::VERSION, VERSION.to_le_bytes());
    put_at(&mut out, header_field::LENGTH, (HEADER as u32).to_le_bytes());
    put_at(&mut out, header_field::FIRST_SEQ, first_seq.to_le_bytes());
    put_at(&mut out, header_field::FOLLOWS, follows.to_le_bytes());
    let crc = crc32fast::hash(&out[..header_field::CRC]);
    put_at(&mut out, header_field::CRC, crc.to_le_bytes());
    out
}

/// The result of checking a header.
#[derive(Debug, PartialEq, Eq)]
pub enum SegmentHeader {
    /// The header is valid. [`header`] explains its fields.
    Good { first_seq: u64, follows: u64 },
    /// The file is shorter than a header: it was created, but no commit reached it.
    Short,
    /// The header is damaged, for this reason.
    Bad(String),
}

/// Checks the header at the start of a file's bytes.
pub fn read_header(bytes: &[u8], magic: [u8; 8]) -> SegmentHeader {
    if bytes.len() < HEADER {
        return SegmentHeader::Short;
    }
    if !bytes.starts_with(&magic) {
        return SegmentHeader::Bad("the first 8 bytes are not those of a Tidewire journal".into());
    }
    if crc32fast::hash(&bytes[..header_field::CRC]) != u32_at(bytes, header_field::CRC) {
        return SegmentHeader::Bad("the header's checksum is wrong".into());
    }
    let version = u32_at(bytes, header_field::VERSION);
    if version != VERSION {
        return SegmentHeader::Bad(format!("journal version {version} is not known"));
    }

    SegmentHeader::Good {
        first_seq: u64_at(bytes, header_field::FIRST_SEQ),
        follows: u64_at(bytes, header_field::FOLLOWS),
    }
}

/// A segment as the directory lists it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SegmentFile {
    pub first_seq: u64,
    pub path: PathBuf,
}

/// Path of the segment that starts at `first_seq`.
pub fn path(journal: &Path, first_seq: u64) -> PathBuf {
    Segments::new(journal, EXTENSION).path(first_seq)
}

/// The segments of a journal folder in order.
pub fn list(journal: &Path) -> Result<Vec<SegmentFile>, StoreError> {
    let files =
        Segments::new(journal, EXTENSION).list().map_err(StoreError::io(journal, "list"))?;
    Ok(files.into_iter().map(|(first_seq, path)| SegmentFile { first_seq, path }).collect())
}

/// Bytes in the middle of a segment that are no record, with valid records after them, or the loss
/// of records known to have been on disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Damage {
    pub offset: u64,
    pub what: String,
    /// How many samples and batches of rows are lost.
    pub lost: u64,
    /// The seq of the first of them, if any is lost.
    pub first_lost: Option<u64>,
}

impl Damage {
    /// Damage that has cost the records after the seq `last_read`, up to the seq `last_written`.
    fn between(offset: u64, cause: &str, last_read: u64, last_written: u64) -> Self {
        let lost = last_written.saturating_sub(last_read);
        let first_lost = (lost > 0).then(|| last_read + 1);
        let what = match first_lost {
            None => format!("{cause}; no sample is missing"),
            Some(first) => {
                format!("{cause}; {lost} samples are lost (journal seq {first} to {last_written})")
            }
        };
        Self { offset, what, lost, first_lost }
    }
}

/// What a walk over a segment found beside its records.
#[derive(Debug, Default)]
pub struct Walk {
    /// Offset of the first byte after the last valid record.
    pub end: u64,
    /// Bytes after `end`: a torn write that no commit acknowledged.
    pub torn: u64,
    pub damage: Vec<Damage>,
    /// The seq of the last sample or batch of rows. Without any, it is the one that the walk began
    /// with.
    pub last_seq: u64,
}

/// Tells the generic [`Scanner`] how to find the records in a segment's bytes.
struct SegmentFraming<'a>(&'a [u8]);

impl<'a> Framing for SegmentFraming<'a> {
    type Record = Record<'a>;

    #[inline]
    fn read(&self, offset: usize) -> Option<(Record<'a>, usize)> {
        let Step::Record(record, end) = step(self.0, offset) else { return None };
        Some((record, end))
    }

    fn resync(&self, offset: usize) -> Option<usize> {
        resync(self.0, offset)
    }
}

/// Walks the records from offset `from`, calling `each(offset, record)`.
///
/// `last_seq` is the last seq before `from`. `next_follows` is the field `follows` in the header of
/// the next segment, if there is one: the seq at which this segment has to end.
pub fn walk<'a>(
    bytes: &'a [u8],
    from: usize,
    last_seq: u64,
    next_follows: Option<u64>,
    each: impl FnMut(u64, Record<'a>),
) -> Walk {
    walk_piece(bytes, 0, from, last_seq, next_follows, each)
}

/// Calls `each` like [`walk`] with every valid record of a segment, even with those that do not count.
pub fn for_each_record<'a>(bytes: &'a [u8], mut each: impl FnMut(u64, Record<'a>)) {
    for frame in Scanner::new(SegmentFraming(bytes), HEADER) {
        each(frame.offset as u64, frame.record);
    }
}

/// Walks like [`walk`] through `bytes` that begin at `piece_offset` in their segment. All other
/// offsets are those in the piece.
pub fn walk_piece<'a>(
    bytes: &'a [u8],
    piece_offset: u64,
    from: usize,
    last_seq: u64,
    next_follows: Option<u64>,
    mut each: impl FnMut(u64, Record<'a>),
) -> Walk {
    let mut walk = Walk { last_seq, end: from as u64, ..Walk::default() };
    let mut scanner = Scanner::new(SegmentFraming(bytes), from);
    while let Some(Frame { offset, skipped, record }) = scanner.next() {
        let seq = record.seq();
        if skipped > 0 {
            // Only the journal's records have seqs, and only the journal has marks.
            let is_in_last_journal_segment = seq.is_some() && next_follows.is_none();
            if is_in_last_journal_segment
                && is_torn_hole(bytes, piece_offset, offset - skipped..offset)
            {
                break;
            }

            // The first record after the damage tells which seqs were written before it.
            let last_written = match record {
                Record::Mark { durable } => durable,
                _ => seq.map_or(walk.last_seq, |seq| seq.saturating_sub(1)),
            };
            let start = (offset - skipped) as u64;
            let cause = format!("{skipped} bytes are not a journal record");
            walk.damage.push(Damage::between(start, &cause, walk.last_seq, last_written));
        }

        // The rest is from a failed commit, which was repeated in the next segment.
        if let Some(seq) = seq
            && let Some(follows) = next_follows
            && seq > follows
        {
            break;
        }

        // A seq may not go back: such a record is a remnant, not a new sample.
        if seq.is_none_or(|seq| seq > walk.last_seq) {
            walk.last_seq = seq.unwrap_or(walk.last_seq);
            each(offset as u64, record);
        }
        walk.end = scanner.end() as u64;
    }

    match next_follows {
        Some(follows) if walk.last_seq < follows => {
            let cause = "the segment ends early";
            walk.damage.push(Damage::between(walk.end, cause, walk.last_seq, follows));
        }
        Some(_) => {}
        None => walk.torn = bytes.len() as u64 - walk.end,
    }
    walk
}

/// Whether a gap lacks a sector, and no later mark says that it has been synced.
fn is_torn_hole(piece: &[u8], piece_offset: u64, gap: Range<usize>) -> bool {
    let mut later = Scanner::new(SegmentFraming(piece), gap.end);
    has_unwritten_sector(&piece[gap.clone()], piece_offset + gap.start as u64)
        && !later.any(|frame| matches!(frame.record, Record::Mark { .. }))
}

#[cfg(test)]
mod tests {
    use tidewire_idl::{Guid, InstanceState, KeyHash};

    use super::*;
    use crate::journal::record::{SampleHead, mark, put_sample};

    /// Header and samples `1..=n` of 10 bytes each, a mark in front of every fourth.
    fn segment(n: u64) -> (Vec<u8>, Vec<usize>) {
        let mut out = header(JOURNAL_MAGIC, 1, 0).to_vec();
        let mut offsets = Vec::new();
        for seq in 1..=n {
            if seq % 4 == 1 {
                out.extend_from_slice(&mark(seq - 1));
            }
            offsets.push(out.len());
            let head = SampleHead {
                seq,
                series: 0,
                source_time: seq as i64,
                reception_time: 0,
                sequence: seq,
                writer: Guid::default(),
                key: KeyHash::default(),
                state: InstanceState::Alive,
            };
            put_sample(&mut out, &head, &[seq as u8; 10]);
        }
        (out, offsets)
    }

    fn seqs(bytes: &[u8], next_follows: Option<u64>) -> (Vec<u64>, Walk) {
        let mut seqs = Vec::new();
        let walk = walk(bytes, HEADER, 0, next_follows, |_, record| {
            if let Record::Sample { head, .. } = record {
                seqs.push(head.seq);
            }
        });
        (seqs, walk)
    }

    #[test]
    fn header_round_trips_and_refuses_flips() {
        let good = header(JOURNAL_MAGIC, 9, 7);
        assert_eq!(
            read_header(&good, JOURNAL_MAGIC),
            SegmentHeader::Good { first_seq: 9, follows: 7 }
        );
        assert_eq!(read_header(&good[..39], JOURNAL_MAGIC), SegmentHeader::Short);
        for i in 0..HEADER {
            let mut bad = good;
            bad[i] ^= 1;
            assert!(matches!(read_header(&bad, JOURNAL_MAGIC), SegmentHeader::Bad(_)), "byte {i}");
        }
    }

    #[test]
    fn every_torn_tail_is_cut_at_the_last_whole_record() {
        let (bytes, offsets) = segment(9);
        for len in HEADER..bytes.len() {
            let whole = offsets.iter().filter(|&&o| o + 90 <= len).count() as u64;
            let (found, walk) = seqs(&bytes[..len], None);
            assert_eq!(found, (1..=whole).collect::<Vec<_>>(), "cut at {len}");
            assert!(walk.damage.is_empty());
            assert_eq!(walk.end + walk.torn, len as u64);
        }
    }

    #[test]
    fn a_bad_record_in_the_middle_is_reported_with_its_offset_and_the_rest_survives() {
        let (bytes, offsets) = segment(9);
        for (i, &offset) in offsets[..8].iter().enumerate() {
            let mut bad = bytes.clone();
            bad[offset + 20] ^= 1;
            let (found, walk) = seqs(&bad, None);
            let expected: Vec<u64> = (1..=9).filter(|&s| s != i as u64 + 1).collect();
            assert_eq!(found, expected);
            assert_eq!(walk.damage.len(), 1);
            assert_eq!(walk.damage[0].offset, offset as u64);
            assert!(walk.damage[0].what.contains("1 samples are lost"), "{:?}", walk.damage);
        }
    }

    #[test]
    fn a_sector_that_a_power_cut_has_lost_ends_the_journal_unless_it_was_synced() {
        const SECTOR: usize = 512;
        let (mut bytes, offsets) = segment(8);
        bytes[offsets[4]..SECTOR].fill(0);

        let (found, torn) = seqs(&bytes, None);
        assert_eq!(found, [1, 2, 3, 4]);
        assert_eq!((torn.end, torn.damage), (offsets[4] as u64, vec![]));
        let piece = &bytes[offsets[1]..];
        assert_eq!(walk_piece(piece, offsets[1] as u64, 0, 1, None, |_, _| {}).last_seq, 4);

        let marked = [&bytes[..], &mark(8)].concat();
        for (found, synced) in [seqs(&bytes, Some(8)), seqs(&marked, None)] {
            assert_eq!(found, [1, 2, 3, 4, 6, 7, 8]);
            assert_eq!(synced.damage.len(), 1);
        }
    }

    #[test]
    fn records_known_to_have_been_on_disk_are_missed() {
        let (bytes, offsets) = segment(9);
        let (found, walk) = seqs(&bytes[..offsets[7]], Some(9));
        assert_eq!(found.len(), 7);
        assert!(walk.damage[0].what.contains("2 samples are lost (journal seq 8 to 9)"));
    }

    #[test]
    fn records_written_again_in_the_next_segment_are_not_doubled() {
        let (bytes, _) = segment(9);
        let (found, walk) = seqs(&bytes, Some(6));
        assert_eq!(found, (1..=6).collect::<Vec<_>>());
        assert!(walk.damage.is_empty());
    }
}
