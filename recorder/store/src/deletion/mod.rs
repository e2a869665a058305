//! Deleting rows and samples by a predicate, together with their rollups.
//!
//! A deletion is resolved where it is applied. In a cluster it goes through the log as it is, so it removes exactly the rows that
//! came before it.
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
pub(crate) mod predicate;
mod remote;
mod rollups;
mod samples;
mod tables;

use std::ops::RangeInclusive;
use std::sync::atomic::Ordering;

use parking_lot::MutexGuard;
use tidewire_table::{DATABASE, POLICY, TableName, TableView};

use crate::base::{StoreError, now_ns};
use crate::engine::Shared;
use crate::index::marks::add;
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
        let (database, first, last) = (table.database.clone(), *times.start(), *times.end());
        Self { database, targets: vec![target], condition: Vec::new(), first, last, now: now_ns() }
    }

    pub(crate) fn times(&self) -> RangeInclusive<i64> {
        self.first..=self.last
    }
}

/// A table or topic that a deletion selects.
pub(crate) struct SelectedSource {
    pub table: TableName,
    pub is_topic: bool,
    pub keeps_rollups: bool,
    /// Empty for a topic.
    pub series: Vec<u32>,
    /// Where it may have matching rows.
    pub extent: Ranges,
}

impl Shared {
    /// Blocks the building of rollups until the guard is dropped, and invalidates those that are being computed.
    pub fn begin_deletion(&self) -> MutexGuard<'_, ()> {
        let deleting = self.deletion_lock.lock();
        self.deletion_count.fetch_add(1, Ordering::AcqRel);
        // IMPORTANT: a concurrent restore of a volume must be discarded.
        self.change_count.fetch_add(1, Ordering::AcqRel);
        deleting
    }

    /// Returns the number of deleted samples. With `is_replica`, offloaded volumes are left to their holders.
    pub(crate) fn delete_where(
        &self,
        predicate: &Predicate<'_>,
        is_replica: bool,
    ) -> Result<u64, StoreError> {
        let _deleting = self.begin_deletion();
        let all = self.tables();
        let tables = if is_replica { all.clone().held() } else { all.clone() };
        let mut selected = self.select(&tables, predicate, false)?;
        let times = predicate.deletion.times();
        for one in selected.iter_mut().filter(|_| is_replica) {
            let away = all.volumes.away().map(|(_, it)| it.first..it.last.saturating_add(1));
            one.extent = one.extent.union(&away.collect::<Ranges>().within(&times.clone().into()));
        }
        self.mark_deleted(&tables, &selected, predicate.deletion)?;
        let mut samples = 0;
        for one in &selected {
            if !one.keeps_rollups {
                self.delete_windows(&tables, one, predicate)?;
            }
            if one.is_topic {
                let filter = SampleFilter::new(predicate);
                let holds = |meta: &_, point: &_, payload: &_| filter.holds(meta, point, payload);
                let which = Some(&holds as _).filter(|_| !predicate.deletion.condition.is_empty());
                samples += self.remove_samples(&one.table.name, &times, which)?;
            } else if !one.series.is_empty() {
                self.remove_rows(&one.table, &one.series, &times)?;
            }
        }
        self.unmark_deleted(&tables, &selected, predicate.deletion)?;
        Ok(samples)
    }

    /// The tables and topics that a deletion selects. Rollups that go with their table count only `with_rollups`.
    pub(crate) fn select(
        &self,
        tables: &Tables,
        predicate: &Predicate<'_>,
        with_rollups: bool,
    ) -> Result<Vec<SelectedSource>, StoreError> {
        let (deletion, catalog) = (predicate.deletion, tables.catalog());
        let default = catalog.databases.get(DATABASE).map_or(POLICY, |it| &it.default);
        let mut selected = Vec::new();
        for table in catalog.tables_of(&deletion.database) {
            let Some(target) = predicate.target(table, false, default) else { continue };
            if target.policy.is_none() && !with_rollups && source_of(&tables.marks, table).is_some()
            {
                continue;
            }
            let Some(view) = tables.view(table, &deletion.times())? else { continue };
            let (series, keeps_rollups) =
                (matching(&view, predicate, &deletion.times()), target.keeps_rollups);
            let extent = if series.is_empty() { Ranges::default() } else { Ranges::of(&view) };
            let extent = extent.within(&deletion.times().into());
            let table = table.clone();
            selected.push(SelectedSource { table, is_topic: false, keeps_rollups, series, extent });
        }
        for table in self.topic_names().into_iter().map(TableName::new) {
            if let Some(&Target { keeps_rollups, .. }) = predicate.target(&table, true, default) {
                let (series, extent) = (Vec::new(), deletion.times().into());
                selected.push(SelectedSource {
                    table,
                    is_topic: true,
                    keeps_rollups,
                    series,
                    extent,
                });
            }
        }
        Ok(selected)
    }

    /// Removes the rows of some series of one table. The windows of its rollups whose rows exist are built again.
    pub fn delete(
        &self,
        name: &TableName,
        series: &[u32],
        times: &RangeInclusive<i64>,
    ) -> Result<(), StoreError> {
        let _deleting = self.begin_deletion();
        let tables = self.tables();
        let own = source_of(&tables.marks, name);
        if own.is_some() || tables.marks.contains_key(name) {
            self.update_marks(|all| {
                let Some(rolled) = all.get_mut(own.as_ref().map_or(name, |(source, _)| source))
                else {
                    return;
                };
                rolled.version += 1;
                for (every, marks) in &mut rolled.rollups {
                    let fixed = tables.rollups.iter().map(|rollup| rollup.fixed).max();
                    let gone = marks.gone().union(&(i64::MIN..fixed.unwrap_or(i64::MIN)).into());
                    let times = Ranges::from(times.clone());
                    match &own {
                        Some((_, own)) if own == every => add(&mut marks.dirty, &times),
                        Some(_) => {}
                        None => add(&mut marks.dirty, &times.minus(&gone)),
                    }
                }
            })?;
        }
        self.remove_rows(name, series, times)
    }
}

/// The series of a view that match a deletion, ascending.
fn matching(view: &TableView, predicate: &Predicate<'_>, times: &RangeInclusive<i64>) -> Vec<u32> {
    let all = view.all_series();
    let mut series = view.series_in(times);
    series.retain(|series| {
        predicate.holds(|tag| all.tag(tag).map_or("", |tag| all.value(*series, tag)))
    });
    series.sort_unstable();
    series
}
