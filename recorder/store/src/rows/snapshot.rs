//! Snapshots of all tables.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tidewire_table::part::Cache;
use tidewire_table::{Layer, Registry, Run, Table, TableName, TableView};

use super::file::{Parts, RowFile};
use super::memtable::Memtable;
use super::remote::Borrowed;
use super::state::TableState;
use crate::base::StoreError;
use crate::catalog::tables::Catalog;
use crate::index::{AllMarks, Rollup, Volumes};

/// A snapshot of all tables. Later writes do not change it.
#[derive(Clone, Debug)]
pub struct Tables {
    pub(crate) registry: Arc<Registry>,
    pub(crate) catalog: Arc<Catalog>,
    pub(crate) parts: Arc<Parts>,
    pub(crate) volumes: Arc<Volumes>,
    pub(crate) borrowed: Arc<Borrowed>,
    pub(crate) cache: Arc<Cache>,
    /// The oldest first.
    pub(crate) memtables: Vec<Arc<Memtable>>,
    pub(crate) rollups: Arc<[Rollup]>,
    pub(crate) marks: Arc<AllMarks>,
    /// The catalog including hidden tables.
    pub(crate) whole: Arc<Catalog>,
    /// See [`Self::counting_replaced_files`].
    pub(crate) replaced_files: Option<Arc<AtomicU64>>,
}

impl Tables {
    /// The names of tables whose rows are elsewhere.
    #[doc(hidden)]
    pub fn without_rows(catalog: Arc<Catalog>) -> Self {
        let state = TableState { catalog, ..TableState::default() };
        state.snapshot(&Arc::default(), &Arc::new(Cache::new(0)))
    }

    /// The columns and series of a table.
    #[doc(hidden)]
    pub fn table(&self, name: &TableName) -> Option<Arc<Table>> {
        self.registry.find(name).filter(|_| self.catalog.tables.contains(name))
    }

    /// Restricts the snapshot to the data that this replica is responsible for: local files, and its own objects in a tier.
    pub(crate) fn held(mut self) -> Self {
        let source = self.borrowed.source();
        let holds = |volume: u64| source.as_ref().is_some_and(|source| source.holds(volume));
        self.volumes = self.volumes.only(holds).into();
        self
    }

    /// Counts the views that fail because the writer has replaced a file since the snapshot. A newer snapshot has its successor.
    #[doc(hidden)]
    pub fn counting_replaced_files(mut self, count: Arc<AtomicU64>) -> Self {
        self.replaced_files = Some(count);
        self
    }

    pub fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    /// [`Self::catalog`], whose address stays the same until a table or database changes.
    #[doc(hidden)]
    pub fn shared_catalog(&self) -> &Arc<Catalog> {
        &self.catalog
    }

    /// Hides the tables for which `sees` is false.
    pub fn seen_by(mut self, sees: impl Fn(&Catalog, &TableName) -> bool) -> Self {
        let catalog = self.catalog.clone();
        if !catalog.tables.iter().all(|table| sees(&catalog, table)) {
            Arc::make_mut(&mut self.catalog).tables.retain(|table| sees(&catalog, table));
        }
        self
    }

    /// Shows all tables again, to read the rollups of the visible ones.
    pub fn unfiltered(mut self) -> Self {
        self.catalog = self.whole.clone();
        self
    }

    /// Hides the databases for which `sees` is false, unless they have a visible table.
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

    /// Restricts the snapshot to local data, without offloaded volumes.
    pub fn own(mut self) -> Self {
        self.volumes = Arc::default();
        self
    }

    /// The local files, and those of offloaded volumes with rows that a rollup needs.
    pub(crate) fn files_since(
        &self,
        name: Option<&TableName>,
        rollup: &Rollup,
        open: i64,
    ) -> Result<Vec<Arc<RowFile>>, StoreError> {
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

    /// Whether an offloaded volume overlaps a time range.
    pub fn is_away(&self, times: &Range<i64>) -> bool {
        self.volumes.away().any(|(_, it)| it.first < times.end && it.last >= times.start)
    }

    /// Whether the recording has volumes, so that files may be remote.
    pub fn borrows(&self) -> bool {
        self.volumes.iter().next().is_some()
    }

    /// As [`Self::view`], but skips damaged files and reports each to `damaged`.
    ///
    /// # Errors
    /// A file is unreadable for another reason.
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
                let is_selected = |file: &Arc<RowFile>| {
                    within(file.entry.min, file.entry.max) && file.may_have(name)
                };
                files.extend(own.into_iter().filter(is_selected));
            }
        }
        // Remote files take the same place in the order of overwrites as local ones.
        files.sort_by_key(|file| file.entry.seq);
        let mut replaced = None;
        for file in files {
            match file.open(&self.registry, &self.cache) {
                Ok(part) => {
                    layers.extend(part.of_table(table.id).map(|own| Layer::Part(own.clone())));
                }
                Err(error @ StoreError::Damaged { .. }) => damaged(error),
                Err(_) if file.is_missing() => {
                    damaged(StoreError::damaged(&file.path, 0, "the file is missing"));
                }
                // The other files are opened all the same, so that the next attempt cannot lose one of them.
                Err(error) if error.is_not_found() => replaced = Some(error),
                Err(error) => return Err(error),
            }
        }
        if let Some(error) = replaced {
            if let Some(count) = &self.replaced_files {
                count.fetch_add(1, Ordering::AcqRel);
            }
            return Err(error);
        }
        let runs = self.memtables.iter().flat_map(|memtable| memtable.runs(&table));
        let is_in = |run: &Arc<Run>| run.times().is_some_and(|(first, last)| within(first, last));
        layers.extend(runs.filter(is_in).map(Layer::Run));
        Ok(Some(TableView::new(table, layers)))
    }
}
