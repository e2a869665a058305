//! Keeps values apart that have the same series, field and time, since a table would hold only the
//! last.
//!
//! The first value keeps its time, and each different one gets a *shift* of a further nanosecond. A
//! value that is sent again gets the same shift again, and so merges with itself. One that returns
//! after another, as in 1, 0, 1, gets a new shift, so that it is the latest.
//!
//! A *slot* is the hash of a series and a time. A *signal* is a named value, such as a Sparkplug
//! metric, and its *labels* are the texts and ids that tell where it comes from. Signals are placed
//! here one by one, while `revisions` places whole rows.

use super::Field;
use super::hashing::{RecentHashes, fingerprint, hash, hash_fields};
use super::turns::Turn;

/// What recent messages have put into their slots.
#[derive(Default)]
pub(super) struct Collisions {
    /// The first value of each field, and of each signal, in each slot.
    first_values: RecentHashes,
    /// The numberings of [`Self::rank`]. The key of a group has its highest rank, and the hash of a
    /// group and a member has that member's rank.
    ranks: RecentHashes<u32>,
    seen_sequences: RecentHashes<bool>,
}

impl Collisions {
    /// Returns whether the slot has another value for one of these fields. Those that it lacks are
    /// noted as its first values.
    pub fn collides(&mut self, slot: u64, fields: &[Field<'_>]) -> bool {
        let mut collides = false;
        // Every field must be noted, so the loop does not end early.
        for (name, value) in fields {
            collides |=
                self.first_values.differs_from_first(hash((slot, name)), fingerprint(value));
        }
        collides
    }

    /// Notes the hash of a sequence of values, and returns whether an earlier message has had it.
    pub fn note_sequence(&mut self, sequence: u64) -> bool {
        let is_seen = self.seen_sequences.get_or_insert(sequence, false);
        std::mem::replace(is_seen, true)
    }

    /// Returns the shift of a signal's value, which consists of `fields`. `other_source` is the
    /// hash of its labels if the slot has different ones, so that it cannot join the unshifted row.
    pub fn shift_of_signal(
        &mut self,
        slot: u64,
        other_source: Option<u64>,
        name_hash: u64,
        turn: Turn,
        fields: &[Field<'_>],
    ) -> u32 {
        let signal = hash((slot, other_source, name_hash));
        // Each return of a value within its message counts as a different value.
        let value = hash((hash_fields(fields), turn.returns));
        // A value that must be the latest may keep its old rank only if none is higher.
        let min_rank = if turn.is_latest { self.highest_rank(signal) } else { 0 };

        // The signal is compared as a whole, too: a good and a bad value have different fields, yet
        // must not share a row.
        let is_first_value = !self.first_values.differs_from_first(signal, value);
        let may_keep_time = is_first_value && min_rank == 0 && other_source.is_none();
        if may_keep_time && !self.collides(slot, fields) {
            return 0;
        }

        // The second values of all signals of a source share a row, and so do the third ones. The
        // rank of that row in its slot is its shift.
        let rank_in_signal = self.rank(signal, value, min_rank);
        let row = hash((other_source, rank_in_signal));
        self.rank(slot, row, 0)
    }

    /// Reserves a shift that is above all others of the slot.
    pub fn next_shift(&mut self, slot: u64) -> u32 {
        let highest = self.ranks.get_or_insert(slot, 0);
        *highest = highest.saturating_add(1);
        *highest
    }

    /// Numbers the different members of a group, from 1 in the order in which they come. A known
    /// member keeps its rank, unless that is below `min_rank`.
    fn rank(&mut self, group: u64, member: u64, min_rank: u32) -> u32 {
        let member_key = hash((group, member));
        let highest = self.highest_rank(group);
        let rank = match self.ranks.get(member_key) {
            Some(known) if known >= min_rank => known,
            _ => highest.saturating_add(1),
        };

        self.ranks.insert(member_key, rank);
        // The group is written even if it is unchanged, so that it is not forgotten before its
        // members.
        self.ranks.insert(group, highest.max(rank));
        rank
    }

    fn highest_rank(&mut self, group: u64) -> u32 {
        self.ranks.get(group).unwrap_or(0)
    }
}
