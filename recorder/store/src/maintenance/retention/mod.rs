//! Retention: removes the oldest data by age, by the size of the recording and by free space.
//!
//! A run lists the `candidates` (mostly data files), works out how much `space` it has to free, and
//! makes a `plan`: which to remove, and which to *trim* by rewriting them without their oldest
//! data. This file then checks for each step whether something still needs the data, and has
//! `remove` carry it out.

mod candidates;
mod dates;
mod expiring;
mod latched;
mod plan;
mod remove;
mod space;

use std::collections::HashMap;
use std::sync::atomic::Ordering;

use crate::base::{DAY, StoreError};
use crate::engine::Shared;
use crate::index::FileKind;
use crate::samples::{SampleFile, Sealed};
use candidates::{CandidateMemo, ExpiryTarget};
use plan::{ExpiryAction, ExpiryReason, PlannedRemoval, plan_removals};
use space::PendingSpace;

/// A file with only latched samples is left alone for this long. Then later samples may have
/// replaced them.
const LATCHED_RECHECK_NS: i64 = DAY / 24;

/// What retention remembers between runs.
#[derive(Default)]
pub struct RetentionMemo {
    candidates: CandidateMemo,
    pending_space: Option<PendingSpace>,
    /// The numbers of files with only latched samples, and when to check each again.
    latched_until: HashMap<u64, i64>,
}

impl Shared {
    /// Applies the retention limits and logs what is removed. The caller holds the rewrite lock.
    pub fn expire(&self, memo: &mut RetentionMemo) -> Result<(), StoreError> {
        // IMPORTANT: the time is read before the limits, which may have grown by a later time.
        let expiry_time = self.expiry_time();
        let retention = self.retention();
        let candidates = self.expiry_candidates(&retention, expiry_time, &mut memo.candidates)?;
        let stored_bytes: u64 = candidates.iter().map(|candidate| candidate.bytes).sum();
        let free_bytes = self.expected_free_bytes(memo.pending_space.as_ref(), stored_bytes);
        let excess = self.excess_bytes(&retention, stored_bytes, free_bytes);
        self.mark_expired_offloaded()?;

        let now = self.now();
        let mut removals = plan_removals(candidates, now, expiry_time, excess);
        // Files go in the order of writing, so that no overwritten row reappears.
        removals.sort_by_key(|removal| removal.candidate.seq());
        memo.latched_until.retain(|_, until| now < *until);

        let mut freed_bytes = 0;
        for removal in removals {
            let Some(latched) = self.save_latched(&removal, now, memo) else { continue };
            let expiring = self.expiring_data(&retention, &removal, expiry_time);
            // A lack of space overrides both late rows and unfinished rollups.
            let is_forced = removal.reason == ExpiryReason::Space;
            if !is_forced && self.must_stay(&expiring, expiry_time) {
                continue;
            }
            let is_marked = self.mark_expiring(&expiring, is_forced)?;
            if !is_marked {
                continue;
            }
            if is_forced {
                self.note_eviction(&removal, now);
            }

            if let Err(error) = self.carry_out_removal(&removal, &latched, expiry_time) {
                // One file must not block the others.
                tracing::error!(%error, "expired rows could not be removed");
                memo.candidates.damaged.extend(removal.candidate.file_number());
            } else if removal.action == ExpiryAction::Remove {
                freed_bytes += removal.candidate.bytes;
            }
        }

        if freed_bytes > 0
            && let Some(free_bytes) = free_bytes
        {
            let remaining_bytes = stored_bytes.saturating_sub(freed_bytes);
            memo.pending_space = Some(PendingSpace::new(free_bytes + freed_bytes, remaining_bytes));
        }
        Ok(())
    }

    /// The blocks that have to outlast the removal of a whole file: the last samples of latched
    /// topics, which hold however old they are. Returns `None` if the file has nothing else, and so
    /// is to be left alone.
    fn save_latched(
        &self,
        removal: &PlannedRemoval,
        now: i64,
        memo: &mut RetentionMemo,
    ) -> Option<Vec<(u32, Sealed)>> {
        let ExpiryTarget::File(entry) = removal.candidate.target else { return Some(Vec::new()) };
        if memo.latched_until.contains_key(&entry.number) {
            return None;
        }
        if entry.kind != FileKind::Samples || removal.action != ExpiryAction::Remove {
            return Some(Vec::new());
        }
        let Ok(file) = SampleFile::open(&self.dir, entry, false) else { return Some(Vec::new()) };

        let blocks = self.latched_blocks(&file, &|_| true);
        let kept: u64 = blocks.iter().map(|(_, block)| u64::from(block.header.count)).sum();
        if kept > 0 && kept == entry.rows {
            memo.latched_until.insert(entry.number, now.saturating_add(LATCHED_RECHECK_NS));
            return None;
        }
        Some(blocks)
    }

    /// Records up to which time rows are removed for space. Rollups and data from the future do not
    /// count.
    fn note_eviction(&self, removal: &PlannedRemoval, now: i64) {
        let candidate = &removal.candidate;
        if candidate.is_rollup || candidate.min > now {
            return;
        }
        let end = match removal.action {
            ExpiryAction::Remove => candidate.max.saturating_add(1),
            ExpiryAction::Trim(before) => before,
        };
        self.evicted_before.fetch_max(end.min(now), Ordering::AcqRel);
    }
}
