//! The history of *rewrites*, the commands that delete or correct stored data.
//!
//! A recorder that installs a snapshot skips entries of the log, and its own copies of volumes miss
//! their rewrites. The log is purged by then. So the state machine keeps the rewrites apart, and a
//! snapshot brings them along. They are forgotten once no copy in the group can need them.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};
use tidewire_store::correction::{Correction, LogPosition};
use tidewire_store::deletion::Deletion;
use tidewire_store::replication::Change;
use tidewire_store::replication::shards::{ShardMap, Share};
use tidewire_store::volumes::Volume;
use tidewire_store::{Store, StoreError};

/// The history grows while a recorder is down, and is saved every few seconds. Beyond this, its
/// oldest rewrites are forgotten although a copy may need them.
const MAX_REWRITES: usize = 10_000;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Rewrite {
    Deletion(Deletion),
    Correction(Box<Correction>),
    /// A change that [removes rows](removes_rows).
    Change(Change),
    /// The end of a move between groups, after which the rows of other owners are removed.
    Purge {
        old: Box<ShardMap>,
        new: Box<Share>,
    },
}

/// A rewrite and its place in the log.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LoggedRewrite {
    pub position: LogPosition,
    /// The last volume that had begun by then. A later one is made of the rewritten rows.
    pub newest_volume: Option<u64>,
    pub rewrite: Rewrite,
}

/// Which rewrites a copy of a volume has had.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct CopyPosition {
    /// It has had all up to this entry, and maybe later ones. A deletion can be repeated.
    pub applied: u64,
    /// It has had all up to this correction, and no later correction.
    pub correction: Option<LogPosition>,
}

/// Why a copy cannot be brought up to date.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unrepeatable {
    #[error("it is not known which deletions and corrections it has missed")]
    Forgotten,
    #[error("it has missed a DELETE by value, which needs the other volumes too")]
    DeletionByValue,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct RewriteHistory {
    /// Rewrites up to this entry may be forgotten.
    complete_after: u64,
    /// The oldest comes first. Those from before the first volume are left out.
    rewrites: VecDeque<LoggedRewrite>,
}

pub fn removes_rows(change: &Change) -> bool {
    !matches!(
        change,
        Change::CreateDatabase { .. } | Change::SetPolicy { .. } | Change::Topic { .. }
    )
}

impl Rewrite {
    /// Whether rows go elsewhere: to another name, series or group. A query that sees only part of
    /// that would miss them, or have them twice.
    pub fn is_correction(&self) -> bool {
        matches!(self, Self::Correction(_) | Self::Purge { .. })
    }
}

impl LoggedRewrite {
    pub fn apply(&self, store: &Store) -> Result<(), StoreError> {
        match &self.rewrite {
            Rewrite::Deletion(deletion) => store.apply_deletion(deletion),
            Rewrite::Correction(correction) => store.apply_correction(correction, self.position),
            Rewrite::Change(change) => store.apply_change(change.clone()),
            Rewrite::Purge { old, new } => store.apply_map(old, &new.map, new.group),
        }
    }

    /// Whether it judges rows of a volume by their values. A later volume may overwrite those.
    fn tests_values_in(&self, volume: &Volume) -> bool {
        matches!(&self.rewrite, Rewrite::Correction(correction) if correction.tests_values_before(volume.until))
    }
}

impl RewriteHistory {
    /// Begins a history in a group that has had no rewrite after this entry.
    pub fn beginning_after(entry: u64) -> Self {
        Self { complete_after: entry, rewrites: VecDeque::new() }
    }

    pub fn is_empty(&self) -> bool {
        self.rewrites.is_empty()
    }

    pub fn add(&mut self, rewrite: LoggedRewrite) {
        self.rewrites.push_back(rewrite);
        if self.rewrites.len() > MAX_REWRITES {
            self.forget_through(self.rewrites[0].position.entry);
        }
    }

    pub fn forget_through(&mut self, entry: u64) {
        while let Some(oldest) = self.rewrites.pop_front_if(|oldest| oldest.position.entry <= entry)
        {
            self.complete_after = self.complete_after.max(oldest.position.entry);
        }
    }

    /// Returns the rewrites that bring a copy up to date, in their order. `is_logged` is `false`
    /// for a volume from before the cluster, whose id is no entry.
    pub fn missed_by(
        &self,
        copy: CopyPosition,
        volume: &Volume,
        is_logged: bool,
    ) -> Result<Vec<LoggedRewrite>, Unrepeatable> {
        let has_begun_since = is_logged && volume.id > self.complete_after;
        if copy.applied < self.complete_after && !has_begun_since {
            return Err(Unrepeatable::Forgotten);
        }

        let is_own_correction = |logged: &LoggedRewrite| Some(logged.position) == copy.correction;
        let contained = self.rewrites.iter().position(is_own_correction).map_or(0, |at| at + 1);
        let mut missed = Vec::new();
        for logged in self.rewrites.iter().skip(contained) {
            let precedes_volume = is_logged && logged.newest_volume < Some(volume.id);
            if logged.position.entry <= copy.applied || precedes_volume {
                continue;
            }
            if logged.tests_values_in(volume) {
                return Err(Unrepeatable::DeletionByValue);
            }
            missed.push(logged.clone());
        }
        Ok(missed)
    }
}

#[cfg(test)]
mod tests {
    use tidewire_store::TableName;
    use tidewire_store::correction::Action;

    use super::*;

    const VOLUME: Volume = Volume { id: 20, seq: 0, until: 100, away: None };

    fn at(entry: u64) -> LogPosition {
        LogPosition { entry, session: 1, number: entry }
    }

    /// Has a deletion before [`VOLUME`] in the same entry, and a renaming between two later ones.
    fn history() -> RewriteHistory {
        let table = TableName::new("oven");
        let deletion = || Rewrite::Deletion(Deletion::of(&table, false, &(0..=9)));
        let action = Action::RenameTable { to: "kiln".into() };
        let renaming = Correction::new(std::slice::from_ref(&table), action);

        let mut history = RewriteHistory::default();
        for (entry, newest_volume, rewrite) in [
            (20, 5, deletion()),
            (30, 20, deletion()),
            (40, 20, Rewrite::Correction(renaming.into())),
            (50, 20, deletion()),
        ] {
            let newest_volume = Some(newest_volume);
            history.add(LoggedRewrite { position: at(entry), newest_volume, rewrite });
        }
        history
    }

    fn missed(
        history: &RewriteHistory,
        applied: u64,
        correction: Option<u64>,
    ) -> Result<Vec<u64>, Unrepeatable> {
        let copy = CopyPosition { applied, correction: correction.map(at) };
        let missed = history.missed_by(copy, &VOLUME, true)?;
        Ok(missed.iter().map(|logged| logged.position.entry).collect())
    }

    #[test]
    fn a_copy_repeats_nothing_from_before_its_volume_or_its_last_correction() {
        assert_eq!(missed(&history(), 10, None), Ok(vec![30, 40, 50]));
        assert_eq!(missed(&history(), 30, None), Ok(vec![40, 50]));
        assert_eq!(missed(&history(), 10, Some(40)), Ok(vec![50]));
    }

    #[test]
    fn a_copy_from_before_the_history_is_refused() {
        let mut history = history();
        history.forget_through(35);
        assert_eq!(missed(&history, 29, None), Err(Unrepeatable::Forgotten));
        assert_eq!(missed(&history, 30, None), Ok(vec![40, 50]));
    }
}
