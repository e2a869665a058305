//! Finds what the journal has lost. The next opening replays the rest.

use std::collections::BTreeMap;
use std::fs;

use super::{Damage, Repair, log};
use crate::base::{JOURNAL, StoreError};
use crate::files::{OsFiles, replace};
use crate::journal::follows;
use crate::journal::record::{PREFIX, Record, SAMPLE_FIXED, u32_at, u64_at};
use crate::journal::segment::{self, HEADER, Head, JOURNAL_MAGIC};
use crate::maintenance::verify::journal::Segment;

impl Repair<'_> {
    pub fn read_journal(&mut self) -> Result<Vec<Segment>, StoreError> {
        let mut segments = Vec::new();
        for file in segment::list(&self.dir.join(JOURNAL))? {
            let path = file.path;
            let mut bytes = fs::read(&path).map_err(StoreError::io(&path, "read"))?;
            self.advance(bytes.len() as u64);
            let flips = log::correct_bit_flips(&mut bytes);
            let mended = flips.iter().map(|at| Damage::new(&path, *at, FLIPPED)).collect();
            if !flips.is_empty() && self.quarantine(&path, mended)? {
                replace(&OsFiles, &path, &bytes).map_err(StoreError::io(&path, "write"))?;
            }
            segments.push(Segment { path, first_seq: file.first_seq, bytes });
        }
        Ok(segments)
    }

    pub fn journal(&mut self, segments: &[Segment]) -> Result<(), StoreError> {
        let mut last_seq = 0;
        for (at, segment) in segments.iter().enumerate() {
            let mut damage = Vec::new();
            match segment::read_header(&segment.bytes, JOURNAL_MAGIC) {
                Head::Good { first_seq, .. } if first_seq == segment.first_seq => {}
                Head::Good { .. } => {
                    let what = "the file name does not match its header";
                    damage.push(Damage::new(&segment.path, 16, what));
                }
                Head::Short => continue,
                Head::Bad(what) => damage.push(Damage::new(&segment.path, 0, what)),
            }
            let follows = segments.get(at + 1).and_then(|next| follows(&next.bytes));
            let before = last_seq.max(segment.first_seq.saturating_sub(1));
            let mut lost: BTreeMap<u32, Damage> = BTreeMap::new();
            let walk = segment::walk(&segment.bytes, HEADER, before, follows, |offset, record| {
                let Record::Sample { head, .. } = record else { return };
                let known = self.catalog.series.get(head.series as usize);
                if known.is_none_or(|series| series.is_lost()) {
                    let what = format!("series {} is not in the catalog", head.series);
                    let new = || Damage::new(&segment.path, offset, what);
                    let own = lost.entry(head.series).or_insert_with(new);
                    own.samples += 1;
                    spread(own, head.source_time);
                }
            });
            last_seq = walk.last_seq;
            damage.extend(lost.into_values());
            damage.extend(walk.damage.iter().map(|gap| self.gap(segment, gap)));
            if walk.torn > 0 {
                let what = format!(
                    "the last {} bytes are not a complete record: a write that was interrupted before it was acknowledged",
                    walk.torn
                );
                damage.push(Damage::new(&segment.path, walk.end, what));
            }
            if !damage.is_empty() {
                self.replays |= self.quarantine(&segment.path, damage)?;
            }
        }
        Ok(())
    }

    /// Attributes the records in a damaged range to a topic and times, as far as possible.
    fn gap(&self, segment: &Segment, gap: &segment::Damage) -> Damage {
        let mut damage = Damage::new(&segment.path, gap.offset, gap.what.clone());
        damage.samples = gap.lost;
        let bytes = segment.bytes.get(gap.offset as usize + PREFIX..).unwrap_or_default();
        // The first of them may be readable but for its payload.
        if bytes.len() > SAMPLE_FIXED && bytes[0] == 1 && gap.lost > 0 {
            let (series, seq) = (u32_at(bytes, 4), u64_at(bytes, 8));
            if gap.what.contains(&format!("journal seq {seq} to ")) {
                damage.names.extend(self.name_of(series));
                spread(&mut damage, u64_at(bytes, 16) as i64);
            }
        }
        if damage.first.is_none() && gap.lost > 0 {
            // They came between these two.
            let (mut before, mut after) = (None, None);
            segment::walk(&segment.bytes, HEADER, 0, None, |offset, record| {
                if let Record::Sample { head, .. } = record {
                    match offset < gap.offset {
                        true => before = Some(head.source_time),
                        false => after = after.or(Some(head.source_time)),
                    }
                }
            });
            before.into_iter().chain(after).for_each(|time| spread(&mut damage, time));
        }
        damage
    }
}

/// The report of one flipped bit under a checksum.
pub const FLIPPED: &str = "a flipped bit; it is corrected";

/// Extends the time range of a loss.
pub fn spread(damage: &mut Damage, time: i64) {
    damage.first = Some(damage.first.map_or(time, |first| first.min(time)));
    damage.last = Some(damage.last.map_or(time, |last| last.max(time)));
}
