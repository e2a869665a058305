//! Deleting rows and samples by a predicate, together with their rollups.
//!
//! A deletion is resolved where it is applied. In a cluster it goes through the log as it is, so it
//! removes exactly the rows that came before it.
//!
//! There are no tombstones: the affected files are rewritten one by one. So the rollups are marked
//! dirty first, and a crash halfway leaves none that is wrongly trusted.
//!
//! ```
//! use tidewire_store::deletion::{Deletion, Term, Text};
//! use tidewire_store::{Kind, Store, StoreOptions, TableName, Value};
//!
//! let dir = tempfile::tempdir()?;
//! let store = Store::open(dir.path(), StoreOptions::default())?;
//! let mut batch = store.batch();
//! let rows = batch.rows(&TableName::new("cpu"));
//! let usage = rows.column("usage", Kind::Float);
//! for host in ["a", "test"] {
//!     let series = rows.series([("host", host)]);
//!     rows.set(usage, Value::Float(0.5));
//!     rows.end(series, 1_000);
//! }
//! store.write(batch)?;
//! let deletion = Deletion {
//!     condition: vec![Term::Tag("host".into(), Text::Is("test".into()))],
//!     ..Deletion::of(&TableName::new("cpu"), false, &(0..=i64::MAX))
//! };
//! store.delete_where(&deletion)?;
//! assert_eq!(store.stats().rows, 1);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod count;
mod gone_series;
mod keys;
mod marks;
pub(crate) mod predicate;
mod remote;
mod rollups;
mod samples;
mod tables;

use std::ops::RangeInclusive;
use std::sync::atomic::Ordering;

use parking_lot::MutexGuard;
use tidewire_table::{DATABASE, POLICY, TableName};

use crate::base::{StoreError, now_ns};
use crate::engine::Shared;
use crate::index::{Ranges, source_of};
use crate::rows::Tables;
use keys::SampleFilter;
use predicate::Predicate;

pub use predicate::{Deletion, Target, Term, Text};
pub(crate) use tables::WritePause;

impl Deletion {
    /// All rows of a table, or samples of a topic, in a range of time.
    pub fn of(table: &TableName, is_topic: bool, times: &RangeInclusive<i64>) -> Self {
        let target = Target {
            name: Text::Is(table.name.clone()),
            policy: (!is_topic).then(|| table.policy.clone()),
            tables: !is_topic,
            topics: is_topic,
            keeps_rollups: false,
        };
        Self {
            database: table.database.clone(),
            targets: vec![target],
            condition: Vec::new(),
            first: *times.start(),
            last: *times.end(),
            now: now_ns(),
        }
    }

    pub(crate) fn times(&self) -> RangeInclusive<i64> {
        self.first..=self.last
    }
}

/// A table or topic that a deletion selects.
pub(crate) struct SelectedSource {
    pub table: TableName,
    pub is_topic: bool,
    /// The rows count as expired, so their rollups stay.
    pub keeps_rollups: bool,
    /// The numbers of a table's matching series, ascending. A topic has none.
    pub series: Vec<u32>,
    /// The times at which matching rows may be.
    pub extent: Ranges,
}

impl Shared {
    /// Blocks the building of rollups until the guard is dropped, and invalidates those that are
    /// being computed.
    pub fn begin_deletion(&self) -> MutexGuard<'_, ()> {
        let deleting = self.deletion_lock.lock();
        self.deletion_count.fetch_add(1, Ordering::AcqRel);
        // IMPORTANT: a concurrent restore of a volume must be discarded.
        self.change_count.fetch_add(1, Ordering::AcqRel);
        deleting
    }

    /// Applies a deletion and returns the number of deleted samples. With `is_replica`, offloaded
    /// volumes are left to their holders.
    pub(crate) fn delete_where(
        &self,
        predicate: &Predicate<'_>,
        is_replica: bool,
    ) -> Result<u64, StoreError> {
        let _deleting = self.begin_deletion();
        let times = predicate.deletion.times();
        let snapshot = self.tables();
        let tables = if is_replica { snapshot.clone().held() } else { snapshot.clone() };
        let mut selected = self.select(&tables, predicate, false)?;
        if is_replica {
            // The marks have to cover what other replicas delete from their volumes, too.
            let offloaded = snapshot.offloaded_times().within(&times.clone().into());
            for source in &mut selected {
                source.extent = source.extent.union(&offloaded);
            }
        }

        self.mark_deleted(&tables, &selected, predicate.deletion)?;
        let mut samples = 0;
        for source in &selected {
            if !source.keeps_rollups {
                self.delete_windows(&tables, source, predicate)?;
            }
            if source.is_topic {
                samples += self.remove_matching_samples(&source.table.name, predicate)?;
            } else if !source.series.is_empty() {
                self.remove_rows(&source.table, &source.series, &times)?;
            }
        }
        self.unmark_deleted(&tables, &selected, predicate.deletion)?;
        Ok(samples)
    }

    fn remove_matching_samples(
        &self,
        topic: &str,
        predicate: &Predicate<'_>,
    ) -> Result<u64, StoreError> {
        let times = predicate.deletion.times();
        if predicate.deletion.condition.is_empty() {
            return self.remove_samples(topic, &times, None);
        }
        let filter = SampleFilter::new(predicate);
        self.remove_samples(
            topic,
            &times,
            Some(&|meta, point, payload| filter.holds(meta, point, payload)),
        )
    }

    /// The tables and topics that a deletion selects. Rollups that go with their table count only
    /// `with_rollups`.
    pub(crate) fn select(
        &self,
        tables: &Tables,
        predicate: &Predicate<'_>,
        with_rollups: bool,
    ) -> Result<Vec<SelectedSource>, StoreError> {
        let times = predicate.deletion.times();
        let catalog = tables.catalog();
        let topic_policy =
            catalog.databases.get(DATABASE).map_or(POLICY, |database| &database.default);
        let mut selected = Vec::new();

        for table in catalog.tables_of(&predicate.deletion.database) {
            let Some(target) = predicate.target(table, false, topic_policy) else { continue };
            // A rollup goes with its table, unless the target names the rollup's own policy.
            if target.policy.is_none() && !with_rollups && source_of(&tables.marks, table).is_some()
            {
                continue;
            }
            let Some(view) = tables.view(table, &times)? else { continue };
            let series = predicate.matching_series(&view, &times);
            let stored = if series.is_empty() { Ranges::default() } else { Ranges::of(&view) };
            selected.push(SelectedSource {
                table: table.clone(),
                is_topic: false,
                keeps_rollups: target.keeps_rollups,
                series,
                extent: stored.within(&times.clone().into()),
            });
        }

        for table in self.topic_names().into_iter().map(TableName::new) {
            let Some(target) = predicate.target(&table, true, topic_policy) else { continue };
            selected.push(SelectedSource {
                table,
                is_topic: true,
                keeps_rollups: target.keeps_rollups,
                series: Vec::new(),
                extent: times.clone().into(),
            });
        }
        Ok(selected)
    }

    /// Removes the rows of some series of one table. The windows of its rollups whose rows exist
    /// are built again.
    pub fn delete(
        &self,
        name: &TableName,
        series: &[u32],
        times: &RangeInclusive<i64>,
    ) -> Result<(), StoreError> {
        let _deleting = self.begin_deletion();
        let tables = self.tables();
        self.mark_for_rebuild(&tables, name, &times.clone().into())?;
        self.remove_rows(name, series, times)
    }
}
