//! Drops databases, retention policies and tables, and removes rows from files.
//!
//! Rows in memory are flushed first, and then each affected file is rewritten. Writers continue
//! meanwhile. They are paused only for the last step, in which a table is *forgotten*: taken out of
//! the index and the catalog with its columns.

use std::ops::RangeInclusive;
use std::sync::Arc;

use tidewire_table::{POLICY, Table, TableName, part};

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
    pub fn drop_tables(&self, is_named: impl Fn(&TableName) -> bool) -> Result<(), StoreError> {
        let _deleting = self.begin_deletion();
        let _rewrite = self.rewrite_lock.foreground();
        let marks = self.state.lock().tables.marks.clone();
        let is_rollup_of_named = |table: &TableName| {
            source_of(&marks, table)
                .is_some_and(|(source, _)| !marks[&source].is_topic && is_named(&source))
        };
        let is_dropped = |table: &TableName| is_named(table) || is_rollup_of_named(table);
        let dropped: Vec<TableName> = {
            let catalog = self.state.lock().tables.catalog.clone();
            catalog.tables.iter().filter(|table| is_dropped(table)).cloned().collect()
        };
        if dropped.is_empty() {
            return Ok(());
        }

        // A dropped rollup no longer stands for expired rows, and has to be built again.
        let rollups: Vec<_> = dropped.iter().filter_map(|table| source_of(&marks, table)).collect();
        if !rollups.is_empty() {
            self.update_marks(|all_marks| {
                for (source, every) in rollups {
                    let Some(rolled) = all_marks.get_mut(&source) else { continue };
                    rolled.version += 1;
                    rolled.rollups.entry(every).or_default().forget(&Ranges::all());
                }
            })?;
        }

        self.remove_offloaded(&Removal::Tables(&is_dropped))?;
        // The first pass runs beside the writers. The second removes what they wrote to these
        // tables meanwhile.
        self.drop_rows(&is_dropped)?;
        let _pause = WritePause::begin(self);
        self.drop_rows(&is_dropped)?;
        self.forget_tables(&is_dropped)
    }

    /// Removes empty tables from the index and the catalog.
    fn forget_tables(&self, is_dropped: &impl Fn(&TableName) -> bool) -> Result<(), StoreError> {
        self.publish(
            |listing| {
                listing.tables.retain(|_, table| !is_dropped(&table.name()));
                // A topic of the same name keeps its marks.
                let stays =
                    |name: &TableName, rolled: &Rolled| rolled.is_topic || !is_dropped(name);
                if !listing.marks.iter().all(|(name, rolled)| stays(name, rolled)) {
                    Arc::make_mut(&mut listing.marks).retain(|name, rolled| stays(name, rolled));
                }
            },
            |tables| {
                Arc::make_mut(&mut tables.catalog).tables.retain(|name| !is_dropped(name));
                self.registry().forget(is_dropped);
            },
        )
    }

    fn drop_rows(&self, is_dropped: &impl Fn(&TableName) -> bool) -> Result<(), StoreError> {
        self.flush_rows()?;
        for file in self.row_files() {
            let part = self.open_row_file(&file)?;
            if part.tables().iter().any(|table| is_dropped(&table.table().name)) {
                let omit = |table: &Table| is_dropped(&table.name).then_some(OmittedRows::All);
                self.rewrite_row_files(&[file], omit, &|| false)?;
            }
        }
        Ok(())
    }

    /// Removes rows of a table, and the table if neither it nor its rollups have others. An event
    /// table, or one with decimals, outlasts the removal of a time range, as its rows may be
    /// written again.
    pub fn remove_rows(
        &self,
        name: &TableName,
        series: &[u32],
        times: &RangeInclusive<i64>,
    ) -> Result<(), StoreError> {
        let Some(table) = self.registry().find(name) else { return Ok(()) };
        let mut series = series.to_vec();
        series.sort_unstable();
        let _rewrite = self.rewrite_lock.foreground();
        if self.registry().find(name).is_none_or(|current| current.id != table.id) {
            // The table was dropped meanwhile, so these series ids are stale.
            return Ok(());
        }

        let (first, last) = times.clone().into_inner();
        let tags = tags_of(&table.series.read(), &series);
        self.remove_offloaded(&Removal::Rows { table: name, series: &tags, first, last })?;
        self.remove_local_rows(table.id, &series, times)?;

        // InfluxQL's times end just short of the integers'.
        let is_all_time = first <= i64::MIN + 2 && last >= i64::MAX - 1;
        if !is_all_time && table.schema.read().has_special_columns() {
            return Ok(());
        }
        self.forget_if_empty(name, table.id)
    }

    /// Rewrites the files that have some of `series`, which ascend, in a time range.
    fn remove_local_rows(
        &self,
        table_id: u32,
        series: &[u32],
        times: &RangeInclusive<i64>,
    ) -> Result<(), StoreError> {
        let omit = |table: &Table| {
            let rows = part::Without { series, times: times.clone() };
            (table.id == table_id).then_some(OmittedRows::Some(rows))
        };

        self.flush_rows()?;
        for file in self.row_files() {
            if !file.touches(*times.start(), *times.end()) {
                continue;
            }
            let part = self.open_row_file(&file)?;
            let mut stored_series = part.of_table(table_id).flat_map(|stored| stored.series());
            if stored_series.any(|stored| series.binary_search(stored).is_ok()) {
                self.rewrite_row_files(&[file], omit, &|| false)?;
            }
        }
        Ok(())
    }

    fn forget_if_empty(&self, name: &TableName, table_id: u32) -> Result<(), StoreError> {
        let tables = self.tables();
        let mut window_lengths =
            tables.marks.get(name).into_iter().flat_map(|rolled| rolled.rollups.keys());
        let has_rollups =
            window_lengths.any(|every| tables.catalog.tables.contains(&rollup_table(name, *every)));
        if has_rollups || self.has_rows(table_id)? {
            return Ok(());
        }

        // Rows may have come since that check. From here on, a writer waits until this table is
        // gone, and then creates a new one.
        let _pause = WritePause::begin(self);
        if self.has_rows(table_id)? {
            return Ok(());
        }
        self.forget_tables(&|other| other == name)
    }

    /// Whether a table has rows in memory or in a file, or may have some in an offloaded volume.
    fn has_rows(&self, table: u32) -> Result<bool, StoreError> {
        let tables = self.state.lock().tables.clone();
        let has_table = |memtable: &Arc<Memtable>| memtable.runs.contains_key(&table);
        if has_table(&tables.active) || tables.frozen.as_ref().is_some_and(has_table) {
            return Ok(true);
        }
        let name = self.registry().tables().get(table as usize).map(|table| table.name.clone());
        if name.is_some_and(|name| tables.may_be_away(&name)) {
            return Ok(true);
        }
        for file in &tables.parts.files {
            let part = self.open_row_file(file)?;
            if part.of_table(table).next().is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
