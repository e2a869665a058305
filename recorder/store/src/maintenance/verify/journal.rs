//! Verifies the journal's records, also against the catalog and the index.

use std::path::{Path, PathBuf};
use std::{fs, io};

use super::VerifyReport;
use super::shard::Marks;
use crate::base::{JOURNAL, LIVE_COPY, Manifest, Problem, StoreError, UNLISTED};
use crate::catalog::Catalog;
use crate::index::Listing;
use crate::journal::follows;
use crate::journal::record::Record;
use crate::journal::segment::{self, HEADER, Head, JOURNAL_MAGIC};
use crate::lock::WriterLock;
use crate::recovery::coverage;
use crate::v1::{ShardKey, period_ns, period_of};

pub struct Segment {
    pub path: PathBuf,
    pub first_seq: u64,
    pub bytes: Vec<u8>,
}

/// Reads all segments at one go; a live writer may remove some meanwhile.
pub fn read(dir: &Path, report: &mut VerifyReport) -> Result<Vec<Segment>, StoreError> {
    let mut segments = Vec::new();
    for file in segment::list(&dir.join(JOURNAL))? {
        match fs::read(&file.path) {
            Ok(bytes) => {
                segments.push(Segment { path: file.path, first_seq: file.first_seq, bytes });
            }
            Err(e) if e.kind() == io::ErrorKind::NotFound => {}
            Err(e) => {
                let what = format!("cannot be read: {e}");
                let remedy = "check the disk and the file's permissions";
                report.problems.push(Problem::new(&file.path, 0, what, remedy));
            }
        }
    }
    Ok(segments)
}

/// Checks that the journal begins where the index ends. The listing must be newer than the segments.
pub fn continuity(
    dir: &Path,
    segments: &[Segment],
    listing: &Listing,
    report: &mut VerifyReport,
) -> Result<(), StoreError> {
    let contents: Vec<&[u8]> = segments.iter().map(|segment| &segment.bytes[..]).collect();
    // A running writer has files that it is about to list.
    let is_settled =
        || WriterLock::look(dir).is_ok() && Listing::read(dir).is_ok_and(|now| now == *listing);
    if let Some(path) = coverage::only_copy(dir, listing, &contents)?.filter(|_| is_settled()) {
        report.problems.push(Problem::new(&path, 0, UNLISTED, LIVE_COPY));
    }
    // Shards of format 1 keep their own watermarks.
    if let Some(follows) = coverage::gap(listing, &contents).filter(|_| report.shards == 0) {
        let from = listing.through.max(listing.sealed) + 1;
        let what = format!(
            "the journal has a gap: seq {from} to {follows} are neither in a segment nor in a listed file"
        );
        let remedy = "put the missing segment back, or restore a backup";
        report.problems.push(Problem::new(&segments[0].path, 24, what, remedy));
    }
    Ok(())
}

pub fn verify(
    segments: &[Segment],
    manifest: &Manifest,
    catalog: Option<&Catalog>,
    marks: &Marks,
    sealed: u64,
    report: &mut VerifyReport,
) {
    let period_ns = period_ns(manifest);
    let mut last_seq = 0;
    for (i, segment) in segments.iter().enumerate() {
        report.segments += 1;
        let path = &segment.path;
        match segment::read_header(&segment.bytes, JOURNAL_MAGIC) {
            Head::Good { first_seq, .. } if first_seq == segment.first_seq => {}
            Head::Good { first_seq, .. } => {
                let what = format!("its header says it begins at journal seq {first_seq}");
                let remedy = "restore the file's name: the 20-digit seq";
                report.problems.push(Problem::new(path, 16, what, remedy));
            }
            Head::Short => {
                report.torn_bytes += segment.bytes.len() as u64;
                continue;
            }
            Head::Bad(what) => {
                let remedy = "its records are still read on the next opening";
                report.problems.push(Problem::new(path, 0, what, remedy));
            }
        }
        let next_follows = segments.get(i + 1).and_then(|next| follows(&next.bytes));
        let before = last_seq.max(segment.first_seq.saturating_sub(1));
        let (mut waiting, mut unknown) = (0, None);
        let each = |offset, record: Record<'_>| {
            let Record::Sample { head, .. } = record else { return };
            let series = catalog.and_then(|c| c.series.get(head.series as usize));
            let Some(series) = series else {
                unknown.get_or_insert((offset, head.series));
                return;
            };
            let partition = manifest.partition.name(&series.point).into();
            let key = ShardKey { period: period_of(head.source_time, period_ns), partition };
            let mark = marks.get(&(key, head.series)).copied().unwrap_or(0);
            waiting += u64::from(head.seq > mark.max(sealed));
        };
        let walk = segment::walk(&segment.bytes, HEADER, before, next_follows, each);
        last_seq = walk.last_seq;
        report.journal_samples += waiting;
        report.torn_bytes += walk.torn;
        report.problems.extend(walk.damage.iter().map(|d| Problem::journal(path, d)));
        if let (Some((offset, series)), true) = (unknown, catalog.is_some()) {
            let what = format!("a record is of series {series}, which the catalog lacks");
            let remedy = "restore catalog.twl from a copy of the recording";
            report.problems.push(Problem::new(path, offset, what, remedy));
        }
    }
}
