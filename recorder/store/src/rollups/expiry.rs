//! No row expires before it is rolled up, and the marks say where rows have expired.

use std::ops::Range;
use std::sync::atomic::Ordering;

use tidewire_table::TableName;

use super::coverage::{configured_rollups, window_ranges};
use crate::base::StoreError;
use crate::engine::Shared;
use crate::index::marks::add;
use crate::index::{Floors, Kind, Ranges, Rollup, Source, source_of};
use crate::rows::Tables;

/// Rows of a table, or samples of a topic, that are about to expire.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expiring {
    /// A topic counts as a table of the default database.
    pub table: TableName,
    pub is_topic: bool,
    /// Their times, in ns since the Unix epoch.
    pub times: Range<i64>,
    /// None of them has a later journal seq.
    pub seq: u64,
}

impl Tables {
    /// The window lengths of the rollups that are configured for some rows, and whether each one has them.
    pub(crate) fn rolled_up(&self, rows: &Expiring) -> Result<Vec<(i64, bool)>, StoreError> {
        let Expiring { table, is_topic, times, seq } = rows;
        let rolled = self.marks.get(table);
        if Rollup::is_one(table) || rolled.is_some_and(|it| it.is_topic && !is_topic) {
            return Ok(Vec::new());
        }
        let title = if *is_topic { table.name.clone() } else { self.catalog.title(table) };
        let has = |(every, rollup): (i64, &Rollup)| {
            let Some(marks) = rolled.and_then(|it| it.rollups.get(&every)) else {
                return Ok((every, false));
            };
            // Windows that have expired themselves are not built.
            let times = times.start.max(rollup.from)..times.end;
            let mut has = times.is_empty()
                || *seq <= rollup.through
                    && times.end <= rollup.until
                    && !marks.dirty.outward(every).overlaps(&times);
            if has && !is_topic {
                has =
                    !window_ranges(&self.changed(table, rollup, i64::MAX)?, every).overlaps(&times);
            }
            Ok((every, has))
        };
        configured_rollups(&self.rollups, &title).into_iter().map(has).collect()
    }
}

impl Shared {
    /// Marks rows as expired unless a rollup still needs them. With `must`, such rows are marked as lost.
    pub fn mark_expiring(&self, all: &[Expiring], must: bool) -> Result<bool, StoreError> {
        let tables = self.tables();
        let mut rolled_up = Vec::with_capacity(all.len());
        for rows in all {
            let rollups = tables.rolled_up(rows)?;
            if !must
                && (rollups.iter().any(|(_, has)| !has) || self.has_late_samples(&tables, rows))
            {
                return Ok(false);
            }
            rolled_up.push(rollups);
        }
        self.raise_floors(&Floors::new(all.iter().map(|rows| {
            (Source { name: rows.table.clone(), is_topic: rows.is_topic }, rows.times.end)
        })));
        let is_marked = |rows: &Expiring| {
            tables.marks.contains_key(&rows.table)
                || source_of(&tables.marks, &rows.table).is_some()
        };
        if !all.iter().any(is_marked) {
            return Ok(true);
        }
        self.update_marks(|marks| {
            for (rows, rollups) in all.iter().zip(rolled_up) {
                let times = Ranges::from(rows.times.clone());
                let own = source_of(marks, &rows.table).filter(|_| !rows.is_topic);
                if let Some((source, every)) = own {
                    let Some(rolled) = marks.get_mut(&source) else { continue };
                    rolled.version += 1;
                    rolled.rollups.entry(every).or_default().forget(&times.outward(every));
                    continue;
                }
                let rolled = marks.get_mut(&rows.table).filter(|it| it.is_topic == rows.is_topic);
                for (every, marks) in rolled.into_iter().flat_map(|it| &mut it.rollups) {
                    let has = rollups.contains(&(*every, true));
                    let from = tables.rollups.iter().filter(|it| it.every == *every);
                    let from = from.map(|it| it.from).max().filter(|_| has).unwrap_or(i64::MAX);
                    add(&mut marks.expired, &times.within(&(from..i64::MAX).into()));
                    add(&mut marks.lost, &times.within(&(i64::MIN..from).into()));
                }
            }
        })?;
        Ok(true)
    }

    /// Whether a file may have samples that came after a rollup, in the windows of some that are about to expire. Those windows are dirty.
    fn has_late_samples(&self, tables: &Tables, rows: &Expiring) -> bool {
        let rollups = configured_rollups(&tables.rollups, &rows.table.name);
        rows.is_topic
            && rollups.into_iter().any(|(every, rollup)| {
                let windows = Ranges::from(rows.times.clone()).outward(every);
                self.index.lock().listing.parts.iter().any(|file| {
                    file.kind == Kind::Samples
                        && file.seq > rollup.through
                        && windows.overlaps(&(file.min..file.max.saturating_add(1)))
                })
            })
    }

    /// Marks data in other recorders' volumes that is past its retention. They remove it without notice.
    pub fn mark_expired_offloaded(&self) -> Result<(), StoreError> {
        let (tables, retention) = (self.tables(), self.retention());
        let away = tables.volumes.away().map(|(_, it)| it.first..it.last.saturating_add(1));
        let away: Ranges = away.collect();
        if away.is_empty() || !self.is_replica.load(Ordering::Acquire) {
            return Ok(());
        }
        let mut changes = Vec::new();
        for (source, rolled) in tables.marks.iter() {
            let age = if rolled.is_topic {
                retention.age(&source.name)
            } else {
                self.table_max_age(&retention, source)
            };
            let Some(age) = age else { continue };
            // Rounded up, so that the marks change seldom.
            let step = i64::try_from(age.as_nanos() / 64).unwrap_or(i64::MAX).max(1);
            let old = away.within(&Ranges::from(i64::MIN..self.cutoff(Some(age))).outward(step));
            if rolled.rollups.values().any(|marks| !old.minus(&marks.expired).is_empty()) {
                changes.push((source, old));
            }
        }
        if changes.is_empty() {
            return Ok(());
        }
        self.update_marks(|all| {
            for (source, old) in changes {
                let rollups =
                    all.get_mut(source).into_iter().flat_map(|it| it.rollups.values_mut());
                rollups.for_each(|marks| add(&mut marks.expired, &old));
            }
        })
    }
}
