//! What is not written but changed: databases, policies, and rows that go.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use tidewire_table::{POLICY, TableName, part};

use super::index::put_database;
use super::merge::Gone;
use super::parts::File;
use super::{Database, Memory, Policy};
use crate::StoreError;
use crate::agree::tags_of;
use crate::rollups::marks::{rollup_table, source_of};
use crate::rollups::{Ranges, Rolled};
use crate::store::state::Shared;
use crate::volumes::Removal;

/// Counts those who wait for the files: joining some of them can wait.
pub struct Turn<'a>(&'a Shared);

impl<'a> Turn<'a> {
    pub fn wait(shared: &'a Shared) -> (Self, parking_lot::MutexGuard<'a, ()>) {
        shared.changes.fetch_add(1, Ordering::AcqRel);
        (Self(shared), shared.changing.lock())
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        self.0.changes.fetch_sub(1, Ordering::AcqRel);
    }
}

/// Makes writers wait while it lives.
struct Pause<'a>(&'a Shared);

impl<'a> Pause<'a> {
    fn begin(shared: &'a Shared) -> Self {
        shared.state.lock().paused += 1;
        Self(shared)
    }
}

impl Drop for Pause<'_> {
    fn drop(&mut self) {
        self.0.state.lock().paused -= 1;
        self.0.progress.notify_all();
    }
}

impl Shared {
    /// Changes a database, on disk when this returns. `None` is one that does not exist.
    fn change_database(
        &self,
        name: &str,
        change: impl FnOnce(&mut Option<Database>),
    ) -> Result<(), StoreError> {
        let (_turn, _work) = Turn::wait(self);
        let mut database = self.state.lock().tables.catalog.databases.get(name).cloned();
        change(&mut database);
        self.index.lock().set_database(name, database.clone())?;
        let catalog = &mut self.state.lock().tables.catalog;
        if catalog.databases.get(name) != database.as_ref() {
            put_database(&mut Arc::make_mut(catalog).databases, name, database);
        }
        Ok(())
    }

    pub fn create_database(&self, name: &str) -> Result<(), StoreError> {
        self.change_database(name, |database| *database = Some(database.take().unwrap_or_default()))
    }

    pub fn set_policy(
        &self,
        database: &str,
        name: &str,
        policy: Policy,
        default: bool,
    ) -> Result<(), StoreError> {
        self.change_database(database, |database| {
            let database = database.get_or_insert_default();
            database.policies.insert(name.to_owned(), policy);
            if default {
                database.default = name.to_owned();
            }
        })
    }

    pub fn drop_policy(&self, database: &str, name: &str) -> Result<(), StoreError> {
        self.drop_tables(|table| table.database == database && table.policy == name)?;
        self.change_database(database, |database| {
            if let Some(database) = database {
                database.policies.remove(name);
                if database.default == name {
                    // Rows have to be somewhere.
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
        let (_turn, _work) = Turn::wait(self);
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
        self.remove_away(&Removal::Tables(&which))?;
        // Most of the work is done while others write. What they have written to these tables
        // meanwhile goes as well.
        self.drop_rows(&which)?;
        let _pause = Pause::begin(self);
        self.drop_rows(&which)?;
        self.forget(&which)
    }

    /// Takes tables that have no rows out of the list.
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
                self.registry.forget(which);
            },
        )
    }

    fn drop_rows(&self, which: &impl Fn(&TableName) -> bool) -> Result<(), StoreError> {
        self.flush_all()?;
        for file in self.files() {
            let part = file.open(&self.registry, &self.cache)?;
            if part.tables().iter().any(|table| which(&table.table().name)) {
                let gone = |table: &tidewire_table::Table| which(&table.name).then_some(Gone::All);
                self.rewrite(&[file], gone, &|| false)?;
            }
        }
        Ok(())
    }

    /// Removes rows of a table, and the table if neither it nor its rollups have others.
    pub fn remove_rows(
        &self,
        name: &TableName,
        series: &[u32],
        times: &RangeInclusive<i64>,
    ) -> Result<(), StoreError> {
        let Some(table) = self.registry.find(name) else { return Ok(()) };
        let mut series = series.to_vec();
        series.sort_unstable();
        let without = part::Without { series: &series, times: times.clone() };
        let _turn = Turn::wait(self);
        if self.registry.find(name).is_none_or(|now| now.id != table.id) {
            // Dropped meanwhile; these series are of another table by now.
            return Ok(());
        }
        let (first, last) = (*times.start(), *times.end());
        let tags = tags_of(&table.series.read(), &series);
        self.remove_away(&Removal::Rows { table: name, series: &tags, first, last })?;
        self.flush_all()?;
        for file in self.files() {
            if !file.touches(*times.start(), *times.end()) {
                continue;
            }
            let part = file.open(&self.registry, &self.cache)?;
            if part
                .of_table(table.id)
                .flat_map(|own| own.series())
                .any(|own| series.binary_search(own).is_ok())
            {
                let gone = |own: &tidewire_table::Table| {
                    (own.id == table.id).then(|| Gone::Some(without.clone()))
                };
                self.rewrite(&[file], gone, &|| false)?;
            }
        }
        let tables = self.tables();
        let mut rollups = tables.marks.get(name).into_iter().flat_map(|it| it.rollups.keys());
        if rollups.any(|every| tables.catalog.tables.contains(&rollup_table(name, *every)))
            || self.has_rows(table.id)?
        {
            return Ok(());
        }
        // Whoever writes to it now makes another table, once this one is gone.
        let _pause = Pause::begin(self);
        if self.has_rows(table.id)? { Ok(()) } else { self.forget(&|other| other == name) }
    }

    fn has_rows(&self, table: u32) -> Result<bool, StoreError> {
        let tables = self.state.lock().tables.clone();
        let has = |memory: &Arc<Memory>| memory.runs.contains_key(&table);
        if has(&tables.active) || tables.frozen.as_ref().is_some_and(has) {
            return Ok(true);
        }
        let name = self.registry.tables().get(table as usize).map(|table| table.name.clone());
        if name.is_some_and(|name| tables.may_be_away(&name)) {
            return Ok(true);
        }
        for file in &tables.parts.files {
            let part = file.open(&self.registry, &self.cache)?;
            if part.of_table(table).next().is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    pub fn files(&self) -> Vec<Arc<File>> {
        self.state.lock().tables.parts.files.clone()
    }

    /// Returns once all rows written so far are in files.
    pub fn flush_all(&self) -> Result<(), StoreError> {
        let mut state = self.state.lock();
        state.flush_wanted += 1;
        let wanted = state.flush_wanted;
        self.flush.notify_all();
        while state.flush_done < wanted {
            if let Some(refusal) = state.part_refusal.as_ref().or(state.journal_refusal.as_ref()) {
                return Err(refusal.error(self.options.min_free_bytes));
            }
            if state.flusher_done {
                return Err(StoreError::Closed);
            }
            self.progress.wait(&mut state);
        }
        Ok(())
    }
}
