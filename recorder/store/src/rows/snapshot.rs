//! A snapshot of all tables, from which a query takes the view of each table that it reads.
//!
//! A view stacks *layers* of rows, of which later ones overwrite earlier ones: the files in the
//! order of their writes, and then the runs in the memtables. Files may be local, or in an
//! *offloaded volume*, a portion of old data on another recorder or in an object store.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tidewire_table::part::Cache;
use tidewire_table::{Layer, Registry, Table, TableName, TableView};

use super::file::{Parts, RowFile};
use super::memtable::Memtable;
use super::remote::Borrowed;
use super::state::TableState;
use crate::base::StoreError;
use crate::catalog::tables::Catalog;
use crate::index::{AllMarks, Content, Rollup, Volume, Volumes};

/// A snapshot of all tables. Later writes do not change it.
#[derive(Clone, Debug)]
pub struct Tables {
    /// The columns and series of each table.
    pub(crate) registry: Arc<Registry>,
    /// The databases and tables that are visible.
    pub(crate) catalog: Arc<Catalog>,
    /// The local files.
    pub(crate) parts: Arc<Parts>,
    pub(crate) volumes: Arc<Volumes>,
    /// The open files of offloaded volumes.
    pub(crate) borrowed: Arc<Borrowed>,
    /// What [`Borrowed::generation`] was before the snapshot was taken.
    pub(crate) generation: u64,
    pub(crate) cache: Arc<Cache>,
    /// The memtables that have rows, the oldest first.
    pub(crate) memtables: Vec<Arc<Memtable>>,
    pub(crate) rollups: Arc<[Rollup]>,
    /// The marks say for which times each rollup is up to date.
    pub(crate) marks: Arc<AllMarks>,
    /// The catalog including hidden tables.
    pub(crate) whole: Arc<Catalog>,
    /// See [`Self::counting_replaced_files`].
    pub(crate) replaced_files: Option<Arc<AtomicU64>>,
}

impl Tables {
    /// A snapshot with only the names of tables, whose rows are elsewhere.
    #[doc(hidden)]
    pub fn without_rows(catalog: Arc<Catalog>) -> Self {
        let state = TableState { catalog, ..TableState::default() };
        state.snapshot(&Arc::default(), &Arc::new(Cache::new(0)))
    }

    /// The columns and series of a table.
    #[doc(hidden)]
    pub fn table(&self, name: &TableName) -> Option<Arc<Table>> {
        if self.catalog.tables.contains(name) { self.registry.find(name) } else { None }
    }

    /// Restricts the snapshot to the data that this replica is responsible for: local files, and
    /// its own objects in a tier.
    pub(crate) fn held(mut self) -> Self {
        let source = self.borrowed.source();
        let holds = |volume: u64| source.as_ref().is_some_and(|source| source.holds(volume));
        self.volumes = self.volumes.only(holds).into();
        self
    }

    /// Counts the views that fail because the writer has replaced a file since the snapshot. A
    /// newer snapshot has its successor.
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
        // The shared catalog is copied only if there is something to hide.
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
    /// no such table. Its fields and tags are all there ever were: an empty range is enough for
    /// them.
    pub fn view(
        &self,
        name: &TableName,
        times: &RangeInclusive<i64>,
    ) -> Result<Option<TableView>, StoreError> {
        let mut first_damage = None;
        let view = self.view_past_damage(name, times, &mut |error| {
            first_damage.get_or_insert(error);
        })?;
        match first_damage {
            Some(error) => Err(error),
            None => Ok(view),
        }
    }

    /// Restricts the snapshot to local data, without offloaded volumes.
    pub fn own(mut self) -> Self {
        self.volumes = Arc::default();
        self
    }

    /// The local files, and those of offloaded volumes with rows that a rollup needs: rows that are
    /// newer than the rollup, or have times from `open_from` on. With a `name`, it skips remote
    /// files that are known to lack that table.
    pub(crate) fn files_since(
        &self,
        name: Option<&TableName>,
        rollup: &Rollup,
        open_from: i64,
    ) -> Result<Vec<Arc<RowFile>>, StoreError> {
        let mut files = self.parts.files.clone();
        for (volume, content) in self.volumes.away() {
            let times = (content.first, content.last);
            if content.rows == 0 || rollup.since(volume.seq, times, open_from).is_none() {
                continue;
            }
            let mut remote = self.remote_files(volume, &content)?;
            if let Some(name) = name {
                remote.retain(|file| file.may_have(name));
            }
            files.extend(remote);
        }
        Ok(files)
    }

    /// Whether an offloaded volume overlaps a time range.
    pub fn is_away(&self, times: &Range<i64>) -> bool {
        self.volumes
            .away()
            .any(|(_, content)| content.first < times.end && content.last >= times.start)
    }

    /// Whether the recording has volumes, so that files may be remote.
    pub fn borrows(&self) -> bool {
        self.volumes.iter().next().is_some()
    }

    /// Returns a view like [`Self::view`], but skips damaged files and reports each to `damaged`.
    /// It does the same with offloaded volumes if this process has no access to any.
    ///
    /// # Errors
    /// A file is unreadable for another reason.
    pub fn view_past_damage(
        &self,
        name: &TableName,
        times: &RangeInclusive<i64>,
        damaged: &mut dyn FnMut(StoreError),
    ) -> Result<Option<TableView>, StoreError> {
        let Some(table) = self.table(name) else { return Ok(None) };
        let files = self.files_within(name, times, damaged)?;
        let mut layers = self.file_layers(&table, files, damaged)?;

        for run in self.memtables.iter().flat_map(|memtable| memtable.runs(&table)) {
            if run.times().is_some_and(|(first, last)| overlaps(times, first, last)) {
                layers.push(Layer::Run(run));
            }
        }
        Ok(Some(TableView::new(table, layers)))
    }

    /// The local and remote files that may have rows of a table at some times, the oldest write
    /// first.
    fn files_within(
        &self,
        name: &TableName,
        times: &RangeInclusive<i64>,
        damaged: &mut dyn FnMut(StoreError),
    ) -> Result<Vec<Arc<RowFile>>, StoreError> {
        let mut files: Vec<_> = self.parts.within(*times.start(), *times.end()).cloned().collect();
        for (volume, content) in self.volumes.away() {
            if !overlaps(times, content.first, content.last) {
                continue;
            }
            match self.remote_files(volume, &content) {
                Ok(mut remote) => {
                    remote.retain(|file| {
                        file.touches(*times.start(), *times.end()) && file.may_have(name)
                    });
                    files.extend(remote);
                }
                Err(error @ StoreError::Away { .. }) => damaged(error),
                Err(error) => return Err(error),
            }
        }

        // Remote files take the same place in the order of overwrites as local ones.
        files.sort_by_key(|file| file.entry.seq);
        Ok(files)
    }

    /// Opens files, and returns a layer for each one that has the table. Fails if the writer has
    /// replaced one since the snapshot.
    fn file_layers(
        &self,
        table: &Table,
        files: Vec<Arc<RowFile>>,
        damaged: &mut dyn FnMut(StoreError),
    ) -> Result<Vec<Layer>, StoreError> {
        let mut layers = Vec::new();
        let mut replaced = None;
        for file in files {
            match file.open(&self.registry, &self.cache) {
                Ok(part) => {
                    layers.extend(part.of_table(table.id).map(|rows| Layer::Part(rows.clone())));
                }
                Err(error @ StoreError::Damaged { .. }) => damaged(error),
                Err(_) if file.is_missing() => {
                    damaged(StoreError::damaged(&file.path, 0, "the file is missing"));
                }
                // The other files are opened all the same, so that the next attempt cannot lose one
                // of them.
                Err(error) if error.is_not_found() => replaced = Some(error),
                Err(error) => return Err(error),
            }
        }

        replaced.map_or(Ok(layers), |error| Err(self.as_replaced(error)))
    }

    /// The row files of an offloaded volume, unless they are too new for the snapshot's own rows.
    fn remote_files(
        &self,
        volume: &Volume,
        content: &Content,
    ) -> Result<Vec<Arc<RowFile>>, StoreError> {
        let files = self.borrowed.tables(volume, content)?;
        let is_own = || self.borrowed.source().is_some_and(|source| source.holds(volume.id));
        if self.borrowed.generation() == self.generation || is_own() {
            return Ok(files);
        }
        let what = "they have been corrected or moved since the query began; retry".to_owned();
        Err(self.as_replaced(StoreError::Unlent { first: content.first, last: content.last, what }))
    }

    /// Counts an error that a newer snapshot would not have.
    fn as_replaced(&self, error: StoreError) -> StoreError {
        if let Some(count) = &self.replaced_files {
            count.fetch_add(1, Ordering::AcqRel);
        }
        error
    }
}

fn overlaps(times: &RangeInclusive<i64>, first: i64, last: i64) -> bool {
    first <= *times.end() && last >= *times.start()
}
