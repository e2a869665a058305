//! Keeps rows from expiring before they are rolled up, and records where they have expired.
//!
//! Retention calls [`Shared::mark_expiring`] before it removes anything. That updates the *marks*
//! in the index: for each rollup, the times become `expired` if the rollup has those rows and now
//! stands for them, and `lost` if it lacks them.

use std::ops::Range;
use std::sync::atomic::Ordering;

use tidewire_table::TableName;

use super::coverage::{configured_rollups, window_ranges};
use crate::base::StoreError;
use crate::catalog::cutoff;
use crate::engine::Shared;
use crate::index::marks::add;
use crate::index::{AllMarks, FileKind, Floors, Ranges, Rollup, Source, source_of};
use crate::rows::Tables;

/// Offloaded data is marked ahead in steps of this fraction of its retention, so that the marks
/// change seldom.
const MARK_STEP_FRACTION: u128 = 64;

/// Rows of a table, or samples of a topic, that are about to expire.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expiring {
    /// A topic counts as a table of the default database.
    pub table: TableName,
    pub is_topic: bool,
    /// The times of the rows or samples, in ns since the Unix epoch.
    pub times: Range<i64>,
    /// None of them has a later journal seq.
    pub seq: u64,
}

/// The window lengths of the rollups that are configured for some rows.
#[derive(Default)]
pub(crate) struct RollupStatus {
    /// These rollups have all the rows.
    complete: Vec<i64>,
    /// These still need some.
    pub lacking: Vec<i64>,
}

impl Tables {
    /// Finds out which rollups have some rows already.
    pub(crate) fn rollup_status(&self, rows: &Expiring) -> Result<RollupStatus, StoreError> {
        let table = &rows.table;
        let mut status = RollupStatus::default();
        // A table that has the name of a topic has no rollups.
        let is_shadowed =
            !rows.is_topic && self.marks.get(table).is_some_and(|rolled| rolled.is_topic);
        if Rollup::is_one(table) || is_shadowed {
            return Ok(status);
        }

        let title = if rows.is_topic { table.name.clone() } else { self.catalog.title(table) };
        for (every, rollup) in configured_rollups(&self.rollups, &title) {
            if self.is_rolled_up(rows, rollup)? {
                status.complete.push(every);
            } else {
                status.lacking.push(every);
            }
        }
        Ok(status)
    }

    fn is_rolled_up(&self, rows: &Expiring, rollup: &Rollup) -> Result<bool, StoreError> {
        let rolled = self.marks.get(&rows.table);
        let Some(marks) = rolled.and_then(|rolled| rolled.rollups.get(&rollup.every)) else {
            return Ok(false);
        };

        // Windows that have expired themselves are not built.
        let times = rows.times.start.max(rollup.from)..rows.times.end;
        if !times.is_empty() {
            let is_built = rows.seq <= rollup.through && times.end <= rollup.until;
            if !is_built || marks.dirty.outward(rollup.every).overlaps(&times) {
                return Ok(false);
            }
        }

        // A window with newer rows is built again, which needs these too. For topics,
        // `Shared::has_late_samples` checks that.
        if rows.is_topic {
            return Ok(true);
        }
        let changed = self.changed(&rows.table, rollup, i64::MAX)?;
        Ok(!window_ranges(&changed, rollup.every).overlaps(&times))
    }

    /// Whether a table has marks, or is a rollup of one that has.
    pub(crate) fn affects_marks(&self, table: &TableName) -> bool {
        self.marks.contains_key(table) || source_of(&self.marks, table).is_some()
    }

    /// The times at which offloaded volumes have data.
    pub(crate) fn offloaded_times(&self) -> Ranges {
        let contents = self.volumes.away().map(|(_, content)| content);
        contents.map(|content| content.first..content.last.saturating_add(1)).collect()
    }

    /// The times at which an earlier release, which kept no marks, may have expired rows of any
    /// table.
    pub(crate) fn expired_without_marks(&self) -> Ranges {
        let end = self.rollups.iter().map(|rollup| rollup.fixed).max().unwrap_or(i64::MIN);
        Ranges::from(i64::MIN..end)
    }
}

impl Shared {
    /// Marks rows as expired, so that the caller may remove them. Returns `false`, and marks
    /// nothing, if a rollup still needs some. With `is_forced`, such rows are marked as lost
    /// instead.
    pub fn mark_expiring(
        &self,
        expiring: &[Expiring],
        is_forced: bool,
    ) -> Result<bool, StoreError> {
        let tables = self.tables();
        let mut statuses = Vec::with_capacity(expiring.len());
        for rows in expiring {
            let status = tables.rollup_status(rows)?;
            if !is_forced && (!status.lacking.is_empty() || self.has_late_samples(&tables, rows)) {
                return Ok(false);
            }
            statuses.push(status);
        }

        // Other replicas may keep these rows longer, so comparisons have to leave them out.
        let floors = expiring.iter().map(|rows| {
            let source = Source { name: rows.table.clone(), is_topic: rows.is_topic };
            (source, rows.times.end)
        });
        self.raise_floors(&Floors::new(floors));

        if expiring.iter().any(|rows| tables.affects_marks(&rows.table)) {
            self.update_marks(|all_marks| {
                for (rows, status) in expiring.iter().zip(&statuses) {
                    record_expiry(all_marks, rows, status, &tables.rollups);
                }
            })?;
        }
        Ok(true)
    }

    /// Whether a file may have samples that came after a rollup, in the windows of some that are
    /// about to expire. Those windows are dirty.
    fn has_late_samples(&self, tables: &Tables, rows: &Expiring) -> bool {
        if !rows.is_topic {
            return false;
        }
        let rollups = configured_rollups(&tables.rollups, &rows.table.name);
        rollups.into_iter().any(|(every, rollup)| {
            let windows = Ranges::from(rows.times.clone()).outward(every);
            self.index.lock().listing.parts.iter().any(|file| {
                file.kind == FileKind::Samples
                    && file.seq > rollup.through
                    && windows.overlaps(&(file.min..file.max.saturating_add(1)))
            })
        })
    }

    /// Marks data in other recorders' volumes that is past its retention. They remove it without
    /// notice.
    pub fn mark_expired_offloaded(&self) -> Result<(), StoreError> {
        let tables = self.tables();
        let retention = self.retention();
        let offloaded = tables.offloaded_times();
        if offloaded.is_empty() || !self.is_replica.load(Ordering::Acquire) {
            return Ok(());
        }

        // They follow the log. This recorder may lag behind that, and its clock may too.
        let now = self.steady_now().max(self.expiry_time());
        let mut changes = Vec::new();
        for (source, rolled) in tables.marks.iter() {
            let max_age = if rolled.is_topic {
                retention.age(&source.name)
            } else {
                self.table_max_age(&retention, source)
            };
            let Some(max_age) = max_age else { continue };
            let step = i64::try_from(max_age.as_nanos() / MARK_STEP_FRACTION).unwrap_or(i64::MAX);
            let past_retention = Ranges::from(i64::MIN..cutoff(Some(max_age), now));
            let expired = offloaded.within(&past_retention.outward(step.max(1)));
            if rolled.rollups.values().any(|marks| !expired.minus(&marks.expired).is_empty()) {
                changes.push((source, expired));
            }
        }
        if changes.is_empty() {
            return Ok(());
        }

        self.update_marks(|all_marks| {
            for (source, expired) in changes {
                let Some(rolled) = all_marks.get_mut(source) else { continue };
                for marks in rolled.rollups.values_mut() {
                    add(&mut marks.expired, &expired);
                }
            }
        })
    }
}

fn record_expiry(
    all_marks: &mut AllMarks,
    rows: &Expiring,
    status: &RollupStatus,
    rollups: &[Rollup],
) {
    let times = Ranges::from(rows.times.clone());
    if !rows.is_topic
        && let Some((source, every)) = source_of(all_marks, &rows.table)
    {
        // What expires is the windows of a rollup.
        let Some(rolled) = all_marks.get_mut(&source) else { return };
        rolled.version += 1;
        rolled.rollups.entry(every).or_default().forget(&times.outward(every));
        return;
    }

    let Some(rolled) = all_marks.get_mut(&rows.table) else { return };
    if rolled.is_topic != rows.is_topic {
        return;
    }
    for (every, marks) in &mut rolled.rollups {
        // Even a complete rollup stands for the rows only where its own windows have not expired.
        let covered_from = if status.complete.contains(every) {
            let same_length = rollups.iter().filter(|rollup| rollup.every == *every);
            same_length.map(|rollup| rollup.from).max().unwrap_or(i64::MAX)
        } else {
            i64::MAX
        };
        add(&mut marks.expired, &times.within(&(covered_from..i64::MAX).into()));
        add(&mut marks.lost, &times.within(&(i64::MIN..covered_from).into()));
    }
}
