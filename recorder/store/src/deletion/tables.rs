//! Drops databases, retention policies and tables, and removes rows from files.

use std::ops::RangeInclusive;
use std::sync::Arc;

use tidewire_table::{POLICY, TableName, part};

use crate::base::StoreError;
use crate::engine::Shared;
use crate::index::{Ranges, Removal, Rolled, rollup_table, source_of};
use crate::maintenance::compaction::rewrite::OmittedRows;
use crate::rows::{Memtable, tags_of};

/// Holds back writers of rows until it is dropped.
pub(crate) struct WritePause<'a>(&'a Shared);

impl<'a> WritePause<'a> {
    pub(crate) fn begin(shared: &'a Shared) -> Self {
        shared.state.lock().flush.pause_writes();
        Self(shared)
    }
}

impl Drop for WritePause<'_> {
    fn drop(&mut self) {
        self.0.state.lock().flush.resume_writes();
        self.0.progress.notify_all();
    }
}

impl Shared {
    pub fn drop_policy(&self, database: &str, name: &str) -> Result<(), StoreError> {
        self.drop_tables(|table| table.database == database && table.policy == name)?;
        self.change_database(database, |database| {
            if let Some(database) = database {
                database.policies.remove(name);
                if database.default == name {
                    // A database always has a default policy.
                    database.default = POLICY.to_owned();
                    database.policies.entry(POLICY.to_owned()).or_default();
                }
            }
        })
    }

    pub fn drop_database(&self, name: &str) -> Result<(), StoreError> {
        self.drop_tables(|table| table.database == name)?;
        self.change_database(name, |database| *database = None)
    }

    /// Removes tables with their rows, columns and rollups.
    pub fn drop_tables(&self, named: impl Fn(&TableName) -> bool) -> Result<(), StoreError> {
        let _deleting = self.begin_deletion();
        let _rewrite = self.rewrite_lock.foreground();
        let marks = self.state.lock().tables.marks.clone();
        let is_rollup = |table: &TableName| {
            source_of(&marks, table)
                .is_some_and(|(source, _)| !marks[&source].is_topic && named(&source))
        };
        let which = |table: &TableName| named(table) || is_rollup(table);
        let dropped: Vec<TableName> = {
            let catalog = self.state.lock().tables.catalog.clone();
            catalog.tables.iter().filter(|table| which(table)).cloned().collect()
        };
        if dropped.is_empty() {
            return Ok(());
        }
        let rollups: Vec<_> = dropped.iter().filter_map(|table| source_of(&marks, table)).collect();
        if !rollups.is_empty() {
            self.update_marks(|all| {
                for (source, every) in rollups {
                    let Some(rolled) = all.get_mut(&source) else { continue };
                    rolled.version += 1;
                    rolled.rollups.entry(every).or_default().forget(&Ranges::all());
                }
            })?;
        }
        self.remove_offloaded(&Removal::Tables(&which))?;
        // The first pass runs beside the writers. The second removes what they wrote to these tables meanwhile.
        self.drop_rows(&which)?;
        let _pause = WritePause::begin(self);
        self.drop_rows(&which)?;
        self.forget(&which)
    }

    /// Removes empty tables from the index and the catalog.
    fn forget(&self, which: &impl Fn(&TableName) -> bool) -> Result<(), StoreError> {
        self.publish(
            |listing| {
                listing.tables.retain(|_, table| !which(&table.name()));
                let stays = |name: &TableName, rolled: &Rolled| rolled.is_topic || !which(name);
                if !listing.marks.iter().all(|(name, rolled)| stays(name, rolled)) {
                    Arc::make_mut(&mut listing.marks).retain(|name, rolled| stays(name, rolled));
                }
            },
            |tables| {
                Arc::make_mut(&mut tables.catalog).tables.retain(|name| !which(name));
                self.registry().forget(which);
            },
        )
    }

    fn drop_rows(&self, which: &impl Fn(&TableName) -> bool) -> Result<(), StoreError> {
        self.flush_rows()?;
        for file in self.row_files() {
            let part = file.open(&self.registry(), &self.cache)?;
            if part.tables().iter().any(|table| which(&table.table().name)) {
                let omit =
                    |table: &tidewire_table::Table| which(&table.name).then_some(OmittedRows::All);
                self.rewrite_row_files(&[file], omit, &|| false)?;
            }
        }
        Ok(())
    }

    /// Removes rows of a table, and the table if neither it nor its rollups have others. An event table, or one with
    /// decimals, outlasts the removal of a time range, as its rows may be written again.
    pub fn remove_rows(
        &self,
        name: &TableName,
        series: &[u32],
        times: &RangeInclusive<i64>,
    ) -> Result<(), StoreError> {
        let Some(table) = self.registry().find(name) else { return Ok(()) };
        let mut series = series.to_vec();
        series.sort_unstable();
        let without = part::Without { series: &series, times: times.clone() };
        let _rewrite = self.rewrite_lock.foreground();
        if self.registry().find(name).is_none_or(|now| now.id != table.id) {
            // The table was dropped meanwhile, so these series ids are stale.
            return Ok(());
        }
        let (first, last) = (*times.start(), *times.end());
        let tags = tags_of(&table.series.read(), &series);
        self.remove_offloaded(&Removal::Rows { table: name, series: &tags, first, last })?;
        self.flush_rows()?;
        for file in self.row_files() {
            if !file.touches(*times.start(), *times.end()) {
                continue;
            }
            let part = file.open(&self.registry(), &self.cache)?;
            if part
                .of_table(table.id)
                .flat_map(|own| own.series())
                .any(|own| series.binary_search(own).is_ok())
            {
                let omit = |own: &tidewire_table::Table| {
                    (own.id == table.id).then(|| OmittedRows::Some(without.clone()))
                };
                self.rewrite_row_files(&[file], omit, &|| false)?;
            }
        }
        // InfluxQL's times end just short of the integers'.
        let is_range = first > i64::MIN + 2 || last < i64::MAX - 1;
        if is_range && table.schema.read().has_special_columns() {
            return Ok(());
        }
        let tables = self.tables();
        let mut rollups = tables.marks.get(name).into_iter().flat_map(|it| it.rollups.keys());
        if rollups.any(|every| tables.catalog.tables.contains(&rollup_table(name, *every)))
            || self.has_rows(table.id)?
        {
            return Ok(());
        }
        // A concurrent writer waits until this table is gone, and then creates a new one.
        let _pause = WritePause::begin(self);
        if self.has_rows(table.id)? { Ok(()) } else { self.forget(&|other| other == name) }
    }

    fn has_rows(&self, table: u32) -> Result<bool, StoreError> {
        let tables = self.state.lock().tables.clone();
        let has = |memtable: &Arc<Memtable>| memtable.runs.contains_key(&table);
        if has(&tables.active) || tables.frozen.as_ref().is_some_and(has) {
            return Ok(true);
        }
        let name = self.registry().tables().get(table as usize).map(|table| table.name.clone());
        if name.is_some_and(|name| tables.may_be_away(&name)) {
            return Ok(true);
        }
        for file in &tables.parts.files {
            let part = file.open(&self.registry(), &self.cache)?;
            if part.of_table(table).next().is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
