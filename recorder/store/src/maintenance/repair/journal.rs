//! The steps of a repair for the journal, the write-ahead log.
//!
//! They correct flipped bits, and find out what else its segments have lost. They drop no record:
//! at its end the repair opens the recording, which replays all that are readable.

use std::collections::BTreeMap;
use std::fs;

use super::{Damage, Repair, log};
use crate::base::{JOURNAL, StoreError};
use crate::files::{OsFiles, replace};
use crate::journal::follows;
use crate::journal::record::{PREFIX, Record, SAMPLE_FIXED, u32_at, u64_at};
use crate::journal::segment::{self, HEADER, JOURNAL_MAGIC, SegmentHeader};
use crate::maintenance::verify::journal::{FIRST_SEQ_OFFSET, Segment};

// The body of a sample's record begins with its kind, and has these fields.
const SAMPLE_KIND: u8 = 1;
const SERIES_OFFSET: usize = 4;
const SEQ_OFFSET: usize = 8;
const SOURCE_TIME_OFFSET: usize = 16;

impl Repair<'_> {
    /// Reads all segments with their flipped bits corrected, and writes the corrections back.
    pub fn read_journal(&mut self) -> Result<Vec<Segment>, StoreError> {
        let mut segments = Vec::new();
        for file in segment::list(&self.dir.join(JOURNAL))? {
            let path = file.path;
            let mut bytes = fs::read(&path).map_err(StoreError::io(&path, "read"))?;
            self.advance(bytes.len() as u64);

            let flips = log::correct_bit_flips(&mut bytes);
            let corrected =
                flips.iter().map(|offset| Damage::flipped_bit(&path, *offset)).collect();
            if !flips.is_empty() && self.quarantine(&path, corrected)? {
                replace(&OsFiles, &path, &bytes).map_err(StoreError::io(&path, "write"))?;
            }
            segments.push(Segment { path, first_seq: file.first_seq, bytes });
        }
        Ok(segments)
    }

    /// Records the losses of each segment. The catalog has to be repaired first.
    pub fn check_journal(&mut self, segments: &[Segment]) -> Result<(), StoreError> {
        let mut last_seq = 0;
        for (position, segment) in segments.iter().enumerate() {
            let mut damage = Vec::new();
            match segment::read_header(&segment.bytes, JOURNAL_MAGIC) {
                SegmentHeader::Good { first_seq, .. } if first_seq == segment.first_seq => {}
                SegmentHeader::Good { .. } => {
                    let what = "the file name does not match its header";
                    damage.push(Damage::new(&segment.path, FIRST_SEQ_OFFSET, what));
                }
                SegmentHeader::Short => continue,
                SegmentHeader::Bad(what) => damage.push(Damage::new(&segment.path, 0, what)),
            }

            // The header of the next segment tells up to which seq this one was on disk.
            let next_follows = segments.get(position + 1).and_then(|next| follows(&next.bytes));
            let seq_before = last_seq.max(segment.first_seq.saturating_sub(1));
            let mut lost_by_series: BTreeMap<u32, Damage> = BTreeMap::new();
            let count_unknown_series = |offset, record: Record<'_>| {
                let Record::Sample { head, .. } = record else { return };
                let series = self.catalog.series.get(head.series as usize);
                if series.is_none_or(|series| series.is_lost()) {
                    let loss = lost_by_series.entry(head.series).or_insert_with(|| {
                        let what = format!("series {} is not in the catalog", head.series);
                        Damage::new(&segment.path, offset, what)
                    });
                    loss.samples += 1;
                    loss.include_time(head.source_time);
                }
            };
            let walk = segment::walk(
                &segment.bytes,
                HEADER,
                seq_before,
                next_follows,
                count_unknown_series,
            );
            last_seq = walk.last_seq;

            damage.extend(lost_by_series.into_values());
            damage.extend(walk.damage.iter().map(|gap| self.loss_in_gap(segment, gap)));
            if walk.torn > 0 {
                let what = format!(
                    "the last {} bytes are not a complete record: a write that was interrupted before it was acknowledged",
                    walk.torn
                );
                damage.push(Damage::new(&segment.path, walk.end, what));
            }
            if !damage.is_empty() {
                self.needs_replay |= self.quarantine(&segment.path, damage)?;
            }
        }
        Ok(())
    }

    /// Attributes the records in a damaged range to a topic and times, as far as possible.
    fn loss_in_gap(&self, segment: &Segment, gap: &segment::Damage) -> Damage {
        let mut damage = Damage::new(&segment.path, gap.offset, gap.what.clone());
        damage.samples = gap.lost;
        if gap.lost == 0 {
            return damage;
        }

        // The first record may be intact but for its payload. It is trusted if it has the first
        // lost seq.
        let body = segment.bytes.get(gap.offset as usize + PREFIX..).unwrap_or_default();
        if body.len() > SAMPLE_FIXED && body[0] == SAMPLE_KIND {
            let seq = u64_at(body, SEQ_OFFSET);
            if gap.first_lost == Some(seq) {
                damage.names.extend(self.topic_name(u32_at(body, SERIES_OFFSET)));
                damage.include_time(u64_at(body, SOURCE_TIME_OFFSET) as i64);
                return damage;
            }
        }

        for time in neighbouring_times(segment, gap.offset) {
            damage.include_time(time);
        }
        damage
    }
}

/// The source times of the last sample before a gap and of the first one after it, if they exist.
fn neighbouring_times(segment: &Segment, gap_offset: u64) -> impl Iterator<Item = i64> {
    let mut before = None;
    let mut after = None;
    segment::for_each_record(&segment.bytes, |offset, record| {
        let Record::Sample { head, .. } = record else { return };
        if offset < gap_offset {
            before = Some(head.source_time);
        } else if after.is_none() {
            after = Some(head.source_time);
        }
    });
    before.into_iter().chain(after)
}
