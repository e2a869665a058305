//! All tables as of one moment.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use tidewire_table::part::Cache;
use tidewire_table::{Layer, Registry, Run, TableName, TableView};

use super::file::{File, Parts};
use super::memtable::Memory;
use super::remote::Borrowed;
use crate::StoreError;
use crate::catalog::tables::Catalog;
use crate::index::marks::AllMarks;
use crate::index::rollup::Rollup;
use crate::index::volumes::Volumes;

/// All tables as of one moment. What is written later does not change it.
#[derive(Clone, Debug)]
pub struct Tables {
    pub(crate) registry: Arc<Registry>,
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) parts: Arc<Parts>,
    pub(crate) volumes: Arc<Volumes>,
    pub(crate) borrowed: Arc<Borrowed>,
    pub(crate) cache: Arc<Cache>,
    /// The oldest first.
    pub(crate) memories: Vec<Arc<Memory>>,
    pub(crate) rollups: Arc<[Rollup]>,
    pub(crate) marks: Arc<AllMarks>,
    /// The catalog with the tables that are not to be seen.
    pub(crate) whole: Arc<Catalog>,
}

impl Tables {
    /// The databases and the tables.
    pub fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    /// The same without the tables that are not to be seen.
    pub fn seen_by(mut self, sees: impl Fn(&Catalog, &TableName) -> bool) -> Self {
        let catalog = self.catalog.clone();
        if !catalog.tables.iter().all(|table| sees(&catalog, table)) {
            Arc::make_mut(&mut self.catalog).tables.retain(|table| sees(&catalog, table));
        }
        self
    }

    /// The same with all tables again, to read the rollups of those that are seen.
    pub fn unfiltered(mut self) -> Self {
        self.catalog = self.whole.clone();
        self
    }

    /// The same without the databases that are not to be seen. Those with a table stay.
    pub fn with_databases(mut self, sees: impl Fn(&str) -> bool) -> Self {
        let catalog = self.catalog.clone();
        let stays = |name: &String| sees(name) || catalog.tables_of(name).next().is_some();
        if !catalog.databases.keys().all(stays) {
            Arc::make_mut(&mut self.catalog).databases.retain(|name, _| stays(name));
        }
        self
    }

    /// A table with its rows in a range of time, and maybe some outside of it; `None` if there is
    /// no such table. Its fields and tags are all there ever were: an empty range is enough for them.
    ///
    /// # Errors
    /// A file cannot be read or is damaged.
    pub fn view(
        &self,
        name: &TableName,
        times: &RangeInclusive<i64>,
    ) -> Result<Option<TableView>, StoreError> {
        let mut first = None;
        let view = self.view_past_damage(name, times, &mut |error| {
            first.get_or_insert(error);
        })?;
        first.map_or(Ok(view), Err)
    }

    /// Those rows alone that are here: nobody else is asked.
    pub fn own(mut self) -> Self {
        self.volumes = Arc::default();
        self
    }

    /// The files here, and those of volumes that are not here and have rows that a rollup means.
    pub(crate) fn files_since(
        &self,
        name: Option<&TableName>,
        rollup: &Rollup,
        open: i64,
    ) -> Result<Vec<Arc<File>>, StoreError> {
        let mut files = self.parts.files.clone();
        let away = self.volumes.away().filter(|(volume, own)| {
            own.rows > 0 && rollup.since(volume.seq, (own.first, own.last), open).is_some()
        });
        for (volume, content) in away {
            let own = self.borrowed.tables(volume, &content)?;
            files
                .extend(own.into_iter().filter(|file| name.is_none_or(|name| file.may_have(name))));
        }
        Ok(files)
    }

    /// Whether other recorders or a tier have something of a range of time.
    pub fn is_away(&self, times: &Range<i64>) -> bool {
        self.volumes.away().any(|(_, it)| it.first < times.end && it.last >= times.start)
    }

    /// Whether files may go to other recorders, or are there.
    pub fn borrows(&self) -> bool {
        self.volumes.iter().next().is_some()
    }

    /// The same without the files that are damaged: `damaged` hears of each.
    ///
    /// # Errors
    /// A file cannot be read for another reason.
    pub fn view_past_damage(
        &self,
        name: &TableName,
        times: &RangeInclusive<i64>,
        damaged: &mut dyn FnMut(StoreError),
    ) -> Result<Option<TableView>, StoreError> {
        if !self.catalog.tables.contains(name) {
            return Ok(None);
        }
        let Some(table) = self.registry.find(name) else { return Ok(None) };
        let mut layers = Vec::new();
        let mut files: Vec<_> = self.parts.within(*times.start(), *times.end()).cloned().collect();
        let within = |first, last| first <= *times.end() && last >= *times.start();
        for (volume, content) in self.volumes.away() {
            if within(content.first, content.last) {
                let own = match self.borrowed.tables(volume, &content) {
                    Ok(own) => own,
                    Err(error @ StoreError::Away { .. }) => {
                        damaged(error);
                        continue;
                    }
                    Err(error) => return Err(error),
                };
                let is_meant = |file: &Arc<File>| {
                    within(file.entry.min, file.entry.max) && file.may_have(name)
                };
                files.extend(own.into_iter().filter(is_meant));
            }
        }
        // What is borrowed is as old as if it were here.
        files.sort_by_key(|file| file.entry.seq);
        for file in files {
            match file.open(&self.registry, &self.cache) {
                Ok(part) => {
                    layers.extend(part.of_table(table.id).map(|own| Layer::Part(own.clone())));
                }
                Err(error @ StoreError::Damaged { .. }) => damaged(error),
                // Else others have taken its place since.
                Err(_) if file.is_missing() => {
                    damaged(StoreError::damaged(&file.path, 0, "the file is missing"));
                }
                Err(error) => return Err(error),
            }
        }
        let runs = self.memories.iter().flat_map(|memory| memory.runs(&table));
        let is_in = |run: &Arc<Run>| run.times().is_some_and(|(first, last)| within(first, last));
        layers.extend(runs.filter(is_in).map(Layer::Run));
        Ok(Some(TableView::new(table, layers)))
    }
}
