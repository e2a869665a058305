//! Follows the journal while another process writes it, and returns the records that are new.
//!
//! The journal is a series of files, its *segments*, whose records have ascending sequence numbers
//! (*seqs*). The header of each segment names the seq that it *follows*. Anything beyond that in
//! the segment before is from a failed commit, and does not count.

use std::fs::File;
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

use bytes::Bytes;

use super::problems::log_once;
use crate::base::{JOURNAL, Problem, StoreError};
use crate::journal::follows;
use crate::journal::record::{Record, SampleHead};
use crate::journal::segment::{self, HEADER, JOURNAL_MAGIC, SegmentFile, SegmentHeader};
use crate::reader::snapshot::Snapshot;

/// The journal is read in pieces of this size, so that one buffered sample pins no more than that.
const PIECE_BYTES: usize = 1 << 20;

/// New records of the journal.
#[derive(Default)]
pub struct JournalRecords {
    pub samples: Vec<JournalSample>,
    pub batches: Vec<JournalBatch>,
}

pub struct JournalSample {
    pub head: SampleHead,
    pub payload: Bytes,
}

/// An encoded batch of rows.
pub struct JournalBatch {
    pub seq: u64,
    pub bytes: Bytes,
}

impl JournalRecords {
    /// Adds a record that was decoded from `piece`, and shares its bytes.
    fn push(&mut self, piece: &Bytes, record: Record<'_>) {
        match record {
            Record::Sample { head, payload } => {
                self.samples.push(JournalSample { head, payload: piece.slice_ref(payload) });
            }
            Record::Rows { seq, batch } => {
                self.batches.push(JournalBatch { seq, bytes: piece.slice_ref(batch) });
            }
            _ => {}
        }
    }
}

/// The open segments of a journal, and how far each has been read.
#[derive(Debug, Default)]
pub struct JournalFollower {
    segments: Vec<OpenSegment>,
    last_seq: u64,
}

impl JournalFollower {
    /// The seq up to which the journal has been read.
    pub fn last_seq(&self) -> u64 {
        self.last_seq
    }

    /// Identifies the open segments, the oldest first.
    pub fn inodes(&self) -> Vec<u64> {
        self.segments.iter().map(|segment| segment.inode).collect()
    }

    /// Makes the next [`Self::read`] start at the beginning.
    pub fn rewind(&mut self) {
        for segment in &mut self.segments {
            segment.offset = 0;
            segment.last_seq = 0;
        }
        self.last_seq = 0;
    }

    /// Opens new segments and closes removed ones. If records were taken back, it drops all that
    /// the snapshot has from the journal.
    pub fn open_segments(&mut self, snapshot: &mut Snapshot) -> Result<(), StoreError> {
        let journal = snapshot.dir.join(JOURNAL);
        'list_again: loop {
            let listed = segment::list(&journal)?;
            let mut segments = Vec::with_capacity(listed.len());
            for SegmentFile { first_seq, path } in listed {
                let file = match File::open(&path) {
                    Ok(file) => file,
                    Err(e) if e.kind() == io::ErrorKind::NotFound => {
                        // The writer has just removed it. Keep the progress in the others.
                        self.segments.append(&mut segments);
                        continue 'list_again;
                    }
                    Err(e) => return Err(StoreError::io(&path, "open")(e)),
                };
                let meta = file.metadata().map_err(StoreError::io(&path, "read"))?;
                let inode = meta.ino();

                let Some(known) = self.take_segment(inode, &path) else {
                    segments.push(OpenSegment {
                        first_seq,
                        path,
                        file,
                        inode,
                        offset: 0,
                        last_seq: 0,
                    });
                    continue;
                };
                if meta.len() < known.offset {
                    // The writer has truncated a failed commit: read everything again.
                    self.segments.clear();
                    self.last_seq = 0;
                    snapshot.tail.clear();
                    snapshot.tables.active = Default::default();
                    continue 'list_again;
                }
                segments.push(known);
            }

            self.segments = segments;
            return Ok(());
        }
    }

    /// Removes a segment from the list, if this very file is open already.
    fn take_segment(&mut self, inode: u64, path: &Path) -> Option<OpenSegment> {
        let position =
            self.segments.iter().position(|open| open.inode == inode && open.path == path)?;
        Some(self.segments.remove(position))
    }

    /// Reads the records that were added to the open segments since the last call.
    pub fn read(&mut self, problems: &mut Vec<Problem>) -> Result<JournalRecords, StoreError> {
        let mut records = JournalRecords::default();
        for i in 0..self.segments.len() {
            let next_follows = match self.segments.get(i + 1) {
                Some(next) => next.follows()?,
                None => None,
            };
            let segment = &mut self.segments[i];
            // The first seq comes from the file's name, so it may be anything.
            let before_segment = segment.first_seq.saturating_sub(1);
            segment.last_seq = segment.last_seq.max(self.last_seq).max(before_segment);
            segment.read(next_follows, &mut records, problems)?;
            self.last_seq = self.last_seq.max(segment.last_seq);
        }
        Ok(records)
    }
}

#[derive(Debug)]
struct OpenSegment {
    first_seq: u64,
    path: PathBuf,
    file: File,
    inode: u64,
    /// Where the next record begins, or 0 until the header has been read.
    offset: u64,
    /// Records up to this seq have been read, here or in an earlier segment.
    last_seq: u64,
}

impl OpenSegment {
    /// The seq that this segment follows, or `None` if its header is incomplete or damaged.
    fn follows(&self) -> Result<Option<u64>, StoreError> {
        let mut header = [0; HEADER];
        match self.file.read_exact_at(&mut header, 0) {
            Ok(()) => {}
            Err(e) if e.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
            Err(e) => return Err(StoreError::io(&self.path, "read")(e)),
        }
        Ok(follows(&header))
    }

    /// Reads to the end, or to a record that is not whole yet.
    fn read(
        &mut self,
        next_follows: Option<u64>,
        records: &mut JournalRecords,
        problems: &mut Vec<Problem>,
    ) -> Result<(), StoreError> {
        let len = self.file.metadata().map_err(StoreError::io(&self.path, "read"))?.len();
        if self.offset == 0 {
            if len < HEADER as u64 {
                return Ok(());
            }
            self.check_header(problems)?;
            self.offset = HEADER as u64;
        }

        let mut piece_bytes = PIECE_BYTES;
        while self.offset < len {
            let remaining = len - self.offset;
            let piece = self.read_piece(remaining.min(piece_bytes as u64) as usize)?;
            let is_last_piece = piece.len() as u64 == remaining;
            let consumed =
                self.decode_piece(&piece, is_last_piece, next_follows, records, problems);
            self.offset += consumed;
            if is_last_piece {
                break;
            }
            // If nothing was consumed, the next record is longer than the piece.
            piece_bytes = if consumed == 0 { 2 * piece_bytes } else { PIECE_BYTES };
        }
        Ok(())
    }

    fn check_header(&self, problems: &mut Vec<Problem>) -> Result<(), StoreError> {
        let mut header = [0; HEADER];
        self.file.read_exact_at(&mut header, 0).map_err(StoreError::io(&self.path, "read"))?;
        if let SegmentHeader::Bad(what) = segment::read_header(&header, JOURNAL_MAGIC) {
            let remedy = "its records are still read; run `tidewire verify`";
            log_once(problems, Problem::new(&self.path, 0, what, remedy));
        }
        Ok(())
    }

    fn read_piece(&self, len: usize) -> Result<Bytes, StoreError> {
        let mut piece = vec![0; len];
        self.file
            .read_exact_at(&mut piece, self.offset)
            .map_err(StoreError::io(&self.path, "read"))?;
        Ok(piece.into())
    }

    /// Decodes the whole records in a piece, and returns how many of its bytes they take.
    fn decode_piece(
        &mut self,
        piece: &Bytes,
        is_last_piece: bool,
        next_follows: Option<u64>,
        records: &mut JournalRecords,
        problems: &mut Vec<Problem>,
    ) -> u64 {
        // The walk reports a loss if it ends before the expected seq, as all but the last piece do.
        let expected_seq = if is_last_piece { next_follows } else { None };
        let last_valid_seq = next_follows.unwrap_or(u64::MAX);
        let walk =
            segment::walk_piece(piece, self.offset, 0, self.last_seq, expected_seq, |_, record| {
                if record.seq().is_some_and(|seq| seq <= last_valid_seq) {
                    records.push(piece, record);
                }
            });

        for damage in walk.damage {
            let offset = self.offset + damage.offset;
            log_once(problems, Problem::journal(&self.path, &segment::Damage { offset, ..damage }));
        }
        // The records of a failed commit do not count as read: the next segment repeats them.
        self.last_seq = self.last_seq.max(walk.last_seq.min(last_valid_seq));
        walk.end
    }
}

#[cfg(test)]
mod tests {
    use std::ops::RangeInclusive;

    use super::*;
    use crate::journal::record::put_sample;

    /// Writes a segment of which each piece has two whole samples.
    fn write_segment(dir: &Path, seqs: RangeInclusive<u64>) -> OpenSegment {
        let first_seq = *seqs.start();
        let mut bytes = segment::header(JOURNAL_MAGIC, first_seq, first_seq - 1).to_vec();
        for seq in seqs {
            let head = SampleHead {
                seq,
                series: 0,
                source_time: 0,
                reception_time: 0,
                sequence: seq,
                writer: Default::default(),
                key: Default::default(),
                state: Default::default(),
            };
            put_sample(&mut bytes, &head, &vec![0; PIECE_BYTES * 2 / 5]);
        }
        let path = segment::path(dir, first_seq);
        std::fs::write(&path, bytes).unwrap();
        let file = File::open(&path).unwrap();
        OpenSegment { first_seq, path, file, inode: 0, offset: 0, last_seq: 0 }
    }

    fn read_seqs(segments: Vec<OpenSegment>) -> Vec<u64> {
        let records = JournalFollower { segments, last_seq: 0 }.read(&mut Vec::new()).unwrap();
        records.samples.iter().map(|sample| sample.head.seq).collect()
    }

    #[test]
    fn a_long_commit_that_was_retried_is_read_once() {
        let dir = tempfile::tempdir().unwrap();
        let failed = write_segment(dir.path(), 1..=4);
        let retried = write_segment(dir.path(), 2..=4);
        assert_eq!(read_seqs(vec![failed, retried]), [1, 2, 3, 4]);
    }

    #[test]
    fn a_segment_that_is_named_zero_hides_no_records() {
        let dir = tempfile::tempdir().unwrap();
        let misnamed = OpenSegment { first_seq: 0, ..write_segment(dir.path(), 1..=1) };
        assert_eq!(read_seqs(vec![misnamed, write_segment(dir.path(), 2..=2)]), [1, 2]);
    }
}
