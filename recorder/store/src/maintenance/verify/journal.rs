//! Verifies the journal (the write-ahead log), also against the catalog and the index.
//!
//! Records are numbered by *seqs*. The header of each segment has its first seq, and the seq that
//! it *follows*: the last one on disk when it was created. That exposes missing records.

use std::borrow::Cow;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::VerifyReport;
use super::v1_env::SealedSeqs;
use crate::base::{JOURNAL, LIVE_COPY, Manifest, Problem, StoreError, UNLISTED};
use crate::catalog::Catalog;
use crate::index::Listing;
use crate::journal::follows;
use crate::journal::record::Record;
use crate::journal::segment::{self, HEADER, JOURNAL_MAGIC, SegmentHeader};
use crate::lock::WriterLock;
use crate::recovery::coverage::{self, SegmentContents};
use crate::v1::{V1EnvKey, period_ns, period_of};

// The offsets of two fields in a segment's header, at which problems are reported.
pub const FIRST_SEQ_OFFSET: u64 = 16;
const FOLLOWS_OFFSET: u64 = 24;

/// A file of the journal, in memory.
pub struct Segment {
    pub path: PathBuf,
    /// The seq in the file's name.
    pub first_seq: u64,
    pub bytes: Vec<u8>,
}

impl SegmentContents for Segment {
    fn follows(&self) -> Option<u64> {
        follows(&self.bytes)
    }

    fn bytes(&self) -> Result<Cow<'_, [u8]>, StoreError> {
        Ok(Cow::Borrowed(&self.bytes))
    }
}

/// Reads all segments at one go; a live writer may remove some meanwhile.
pub fn read(dir: &Path, report: &mut VerifyReport) -> Result<Vec<Segment>, StoreError> {
    let mut segments = Vec::new();
    for file in segment::list(&dir.join(JOURNAL))? {
        match fs::read(&file.path) {
            Ok(bytes) => {
                segments.push(Segment { path: file.path, first_seq: file.first_seq, bytes });
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => {
                let what = format!("cannot be read: {error}");
                let remedy = "check the disk and the file's permissions";
                report.problems.push(Problem::new(&file.path, 0, what, remedy));
            }
        }
    }
    Ok(segments)
}

/// Checks that the journal begins where the index ends. The listing must be newer than the
/// segments.
pub fn verify_continuity(
    dir: &Path,
    segments: &[Segment],
    listing: &Listing,
    report: &mut VerifyReport,
) -> Result<(), StoreError> {
    // A running writer has files that it is about to list.
    let is_settled =
        || WriterLock::look(dir).is_ok() && Listing::read(dir).is_ok_and(|now| now == *listing);
    if let Some(path) = coverage::only_copy(dir, listing, segments)?
        && is_settled()
    {
        report.problems.push(Problem::new(&path, 0, UNLISTED, LIVE_COPY));
    }

    // The index does not know which seqs are in LMDB environments of format 1, so with those a gap
    // is normal.
    if let Some(follows) = coverage::gap(listing, segments)
        && report.shards == 0
    {
        let from = listing.last_row_seq.max(listing.last_sample_seq) + 1;
        let what = format!(
            "the journal has a gap: seq {from} to {follows} are neither in a segment nor in a listed file"
        );
        let remedy = "put the missing segment back, or restore a backup";
        report.problems.push(Problem::new(&segments[0].path, FOLLOWS_OFFSET, what, remedy));
    }
    Ok(())
}

/// Checks every record, and counts the samples that only the journal has: those after both
/// `sealed_seq`, up to which sample files have all, and their entry in `v1_env_seqs`.
pub fn verify_segments(
    segments: &[Segment],
    manifest: &Manifest,
    catalog: Option<&Catalog>,
    v1_env_seqs: &SealedSeqs,
    sealed_seq: u64,
    report: &mut VerifyReport,
) {
    let period_ns = period_ns(manifest);
    let mut last_seq = 0;
    for (i, segment) in segments.iter().enumerate() {
        report.segments += 1;
        let path = &segment.path;
        if !verify_header(segment, report) {
            continue;
        }

        let next_follows = segments.get(i + 1).and_then(|next| follows(&next.bytes));
        let seq_before = last_seq.max(segment.first_seq.saturating_sub(1));
        let mut only_in_journal = 0;
        let mut first_unknown = None;
        let count_sample = |offset, record: Record<'_>| {
            let Record::Sample { head, .. } = record else { return };
            let series = catalog.and_then(|catalog| catalog.series.get(head.series as usize));
            let Some(series) = series else {
                first_unknown.get_or_insert((offset, head.series));
                return;
            };
            let partition = manifest.partition.name(&series.point).into();
            let key = V1EnvKey { period: period_of(head.source_time, period_ns), partition };
            let v1_env_seq = v1_env_seqs.get(&(key, head.series)).copied().unwrap_or(0);
            only_in_journal += u64::from(head.seq > v1_env_seq.max(sealed_seq));
        };
        let walk = segment::walk(&segment.bytes, HEADER, seq_before, next_follows, count_sample);
        last_seq = walk.last_seq;

        report.journal_samples += only_in_journal;
        report.torn_bytes += walk.torn;
        report.problems.extend(walk.damage.iter().map(|damage| Problem::journal(path, damage)));
        if catalog.is_some()
            && let Some((offset, series)) = first_unknown
        {
            let what = format!("a record is of series {series}, which the catalog lacks");
            let remedy = "restore catalog.twl from a copy of the recording";
            report.problems.push(Problem::new(path, offset, what, remedy));
        }
    }
}

/// Returns `false` if the segment ends within its header, and so has no records.
fn verify_header(segment: &Segment, report: &mut VerifyReport) -> bool {
    match segment::read_header(&segment.bytes, JOURNAL_MAGIC) {
        SegmentHeader::Good { first_seq, .. } if first_seq == segment.first_seq => {}
        SegmentHeader::Good { first_seq, .. } => {
            let what = format!("its header says it begins at journal seq {first_seq}");
            let remedy = "restore the file's name: the 20-digit seq";
            report.problems.push(Problem::new(&segment.path, FIRST_SEQ_OFFSET, what, remedy));
        }
        SegmentHeader::Short => {
            report.torn_bytes += segment.bytes.len() as u64;
            return false;
        }
        SegmentHeader::Bad(what) => {
            let remedy = "its records are still read on the next opening";
            report.problems.push(Problem::new(&segment.path, 0, what, remedy));
        }
    }
    true
}
