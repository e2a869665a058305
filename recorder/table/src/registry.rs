//! The registry of tables, which numbers their columns and series within one process.
//!
//! Not every [`Table`] holds stored rows. Each sort has its own range of ids, so that caches can
//! tell them apart:
//!
//! | sort | purpose | ids |
//! |---|---|---|
//! | stored | rows that this process stores | from 0 |
//! | unlisted | what a [replaced](Registry::renew) registry creates | from 2^28, in a cycle |
//! | staging | rows that [may be stored elsewhere](Registry::staging) | from 2^29 |
//! | scratch | rows that one batch checks and then discards | from 2^30, in a cycle |
//! | watched | rows that the [write hook](Registry::watch) has yet to see | down from `u32::MAX` |

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::RwLock;

use crate::former_series::FormerSeries;
use crate::name::TableName;
use crate::schema::{Column, Schema};
use crate::series::Series;
use crate::series_memory::{SeriesMemory, SeriesRefusal, SeriesTotal};
use crate::watch::TableFilter;

/// The most distinct tags of a table. Each costs memory in every series.
pub const MAX_TAGS: usize = 1024;

// A range that is used in a cycle ends at twice its first id.
const FIRST_UNLISTED_ID: u32 = 1 << 28;
const FIRST_STAGING_ID: u32 = 1 << 29;
const FIRST_SCRATCH_ID: u32 = 1 << 30;

/// A table without its rows.
#[derive(Debug)]
pub struct Table {
    /// The table's number. For a stored table, this is its index in the registry.
    pub id: u32,
    pub name: TableName,
    pub schema: RwLock<Schema>,
    dropped: AtomicBool,
    watched: bool,
    /// Whether it stands for the tables that a full registry has no room for.
    pub(crate) admits_nothing: bool,
    /// Whether other recorders were asked if this is an event table.
    was_looked_up: AtomicBool,
    /// How many columns a staging table has copied from the stored table of its name.
    copied_columns: AtomicUsize,
    /// The current series. Readers may keep the `Arc` as a snapshot: a writer then changes a copy.
    pub series: RwLock<Arc<Series>>,
    series_memory: SeriesMemory,
    former_series: Arc<FormerSeries>,
}

impl Table {
    fn new(id: u32, name: &TableName) -> Self {
        Self {
            id,
            name: name.clone(),
            schema: RwLock::default(),
            dropped: AtomicBool::new(false),
            watched: false,
            admits_nothing: false,
            was_looked_up: AtomicBool::new(false),
            copied_columns: AtomicUsize::new(0),
            series: RwLock::default(),
            series_memory: SeriesMemory::default(),
            former_series: Arc::default(),
        }
    }

    /// An empty table that counts as dropped.
    fn tombstone(id: u32, name: &TableName) -> Self {
        Self { dropped: AtomicBool::new(true), ..Self::new(id, name) }
    }

    /// A table that is in no registry, and counts as dropped.
    fn unlisted(name: &TableName) -> Self {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let count = COUNT.fetch_add(1, Ordering::Relaxed);
        Self::tombstone(FIRST_UNLISTED_ID + count % FIRST_UNLISTED_ID, name)
    }

    /// A table with the same name, columns and tags, and without series.
    fn empty_copy(&self) -> Self {
        let copy = Self::new(self.id, &self.name);
        copy.copy_columns_and_tags(self);
        copy
    }

    fn copy_columns_and_tags(&self, source: &Self) {
        self.schema.write().clone_from(&source.schema.read());
        self.declare(source.series.read().tags().map(|tag| &**tag));
    }

    /// Whether the table takes rows that the write hook has not seen yet. Its fields may then have
    /// any kinds.
    pub fn is_watched(&self) -> bool {
        self.watched
    }

    /// Whether it belongs to one batch, which discards its rows: see
    /// [`Batch::restrict`](crate::Batch::restrict).
    pub(crate) fn is_scratch(&self) -> bool {
        (FIRST_SCRATCH_ID..2 * FIRST_SCRATCH_ID).contains(&self.id)
    }

    /// Whether it keeps every row, also several of one series and time.
    pub fn is_events(&self) -> bool {
        self.schema.read().arrival().is_some()
    }

    /// Returns `true` once, before other recorders are asked whether it is an event table.
    pub(crate) fn claim_first_lookup(&self) -> bool {
        !self.was_looked_up.swap(true, Ordering::Relaxed)
    }

    /// Whether it was dropped. New rows of this name belong to another table.
    pub fn is_dropped(&self) -> bool {
        self.dropped.load(Ordering::Acquire)
    }

    /// The number of a column, which is created if it is missing.
    pub fn column(&self, column: &Column) -> u32 {
        // The read lock must end with this statement, before the write lock is taken.
        let known = self.schema.read().find(column);
        known.unwrap_or_else(|| {
            let mut schema = self.schema.write();
            let number = schema.add(column);
            self.series_memory.grow_schema_to(schema.bytes());
            number
        })
    }

    /// Declares tags, which fixes their order.
    pub fn declare<'a>(&self, tags: impl Iterator<Item = &'a str>) {
        let mut series = self.series.write();
        // A change copies all series if a reader has them, so it is made only for new tags.
        let new: Vec<&str> = tags.filter(|tag| series.tag(tag).is_none()).collect();
        if !new.is_empty() {
            Arc::make_mut(&mut series).declare(new.into_iter());
        }
    }

    /// Whether a series with these tags keeps the table within [`MAX_TAGS`].
    pub fn takes<'a>(&self, tags: impl Iterator<Item = &'a str> + Clone) -> bool {
        let series = self.series.read();
        let known = series.tags().len();
        // No tag is looked up if there is room even for all of them to be new.
        known + tags.clone().count() <= MAX_TAGS
            || known + tags.filter(|tag| series.tag(tag).is_none()).count() <= MAX_TAGS
    }

    /// Checks a series against all limits. Every writer asks this before it adds one, while what is
    /// stored already is always read.
    ///
    /// # Errors
    /// The series is new, and the table has no room for it.
    #[doc(hidden)]
    pub fn admit<'a>(
        &self,
        tags: impl Iterator<Item = (&'a str, &'a str)> + Clone,
    ) -> Result<(), SeriesRefusal> {
        if !self.takes(tags.clone().map(|(name, _)| name)) {
            return Err(SeriesRefusal::TooManyTags);
        }
        if !self.may_grow() && !self.has_had(tags) {
            return Err(SeriesRefusal::TooManySeries);
        }
        Ok(())
    }

    /// Does for the fields of a row what [`Self::admit`] does for its series.
    ///
    /// # Errors
    /// A field is new, and the table has no room for it.
    #[doc(hidden)]
    pub fn admit_fields<'a>(
        &self,
        mut fields: impl Iterator<Item = &'a str>,
    ) -> Result<(), SeriesRefusal> {
        let schema = self.schema.read();
        // Columns may have been added to the schema directly.
        self.series_memory.grow_schema_to(schema.bytes());
        if self.may_grow() || fields.all(|field| schema.kind(field).is_some()) {
            Ok(())
        } else {
            Err(SeriesRefusal::TooManySeries)
        }
    }

    fn may_grow(&self) -> bool {
        !self.admits_nothing && self.series_memory.may_grow()
    }

    fn has_had<'a>(&self, tags: impl Iterator<Item = (&'a str, &'a str)> + Clone) -> bool {
        let is_present = self.series.read().find(tags.clone()).is_some();
        is_present || self.former_series.contains(&self.name, tags)
    }

    /// Counts memory that the caller keeps for a series against the limit of all series.
    #[doc(hidden)]
    pub fn charge_series(&self, bytes: usize) {
        self.series_memory.charge(bytes);
    }

    /// The number of the series with these tags, which is created if it is missing.
    pub fn number<'a>(&self, tags: impl IntoIterator<Item = (&'a str, &'a str)> + Clone) -> u32 {
        let known = self.series.read().find(tags.clone());
        known.unwrap_or_else(|| self.add_series(|series| series.add(tags)))
    }

    fn add_series<T>(&self, add: impl FnOnce(&mut Series) -> T) -> T {
        let mut series = self.series.write();
        let added = add(Arc::make_mut(&mut series));
        self.series_memory.grow_to(series.bytes());
        added
    }

    /// Does [`Self::number`] for many tag sets, and takes the write lock at most once.
    pub fn number_all<'a, T>(&self, tag_sets: impl Iterator<Item = T> + Clone) -> Vec<u32>
    where
        T: IntoIterator<Item = (&'a str, &'a str)>,
    {
        let snapshot = self.series.read().clone();
        let found: Option<Vec<u32>> = tag_sets.clone().map(|tags| snapshot.find(tags)).collect();
        // With the snapshot alive, `make_mut` would copy all series.
        drop(snapshot);
        if let Some(numbers) = found {
            return numbers;
        }

        self.add_series(|series| {
            series.reserve(tag_sets.size_hint().0);
            tag_sets.map(|tags| series.add(tags)).collect()
        })
    }
}

/// All tables that this process has seen.
#[derive(Debug, Default)]
pub struct Registry {
    list: RwLock<TableList>,
    /// Selects the tables whose rows go to the write hook.
    watch: Arc<OnceLock<TableFilter>>,
    scratch_count: AtomicU32,
    series_total: Arc<SeriesTotal>,
    /// Watched tables count apart, so that they still take the series that full stored tables have.
    watched_total: Arc<SeriesTotal>,
    former_series: Arc<FormerSeries>,
    /// The registry whose columns this one follows, if this is a [staging registry](Self::staging).
    stored: Option<RwLock<Arc<Registry>>>,
}

#[derive(Debug, Default)]
struct TableList {
    /// A dropped table leaves a tombstone here, so that its id is never reused.
    tables: Vec<Arc<Table>>,
    /// The index in `tables` of each table that is not dropped.
    indices: HashMap<TableName, u32>,
    watched: HashMap<TableName, Arc<Table>>,
    /// How far the id of the newest watched table is below `u32::MAX`.
    watched_id_offset: u32,
    /// Whether a [successor](Registry::renew) has taken the registry's place.
    is_replaced: bool,
}

impl Registry {
    /// A registry for rows that are parsed here and may be stored elsewhere. Its tables also have
    /// the columns of the `stored` ones, and can be [forgotten](Self::forget) at any time.
    pub fn staging(stored: Arc<Self>) -> Self {
        // The offset keeps the ids of its watched tables apart from those of `stored`.
        let list = TableList { watched_id_offset: FIRST_STAGING_ID, ..TableList::default() };
        Self { list: list.into(), stored: Some(stored.into()), ..Self::default() }
    }

    /// Has a staging registry follow the [successor](Self::renew) of its stored one.
    #[doc(hidden)]
    pub fn follow(&self, successor: Arc<Self>) {
        if let Some(stored) = &self.stored {
            *stored.write() = successor;
        }
    }

    fn find_stored(&self, name: &TableName) -> Option<Arc<Table>> {
        self.stored.as_ref()?.read().find(name)
    }

    /// Makes a successor in which some tables have their columns and tags, but new numbers and no
    /// series.
    ///
    /// This registry stays as it is for its readers. Those tables count as dropped in it, as do all
    /// that it creates from now on, so that a writer looks them up again in the successor.
    #[doc(hidden)]
    pub fn renew(&self, renewed: &[Arc<Table>]) -> Self {
        // No lock of a table is taken under that of the registry.
        let empty_copies: Vec<Table> = renewed.iter().map(|table| table.empty_copy()).collect();

        let mut list = self.list.write();
        list.is_replaced = true;
        let mut successor = TableList {
            tables: list.tables.clone(),
            indices: list.indices.clone(),
            // Scripts keep their state by the series of these tables.
            watched: list.watched.clone(),
            watched_id_offset: list.watched_id_offset,
            ..TableList::default()
        };

        for (old, copy) in renewed.iter().zip(empty_copies) {
            old.dropped.store(true, Ordering::Release);
            successor.tables[old.id as usize] = Arc::new(Table::tombstone(old.id, &old.name));
            let id = successor.tables.len() as u32;
            let series_memory = SeriesMemory::part_of(&self.series_total, &old.name);
            successor.tables.push(Arc::new(Table { id, series_memory, ..copy }));
            successor.indices.insert(old.name.clone(), id);
        }
        Self {
            list: successor.into(),
            watch: self.watch.clone(),
            series_total: self.series_total.clone(),
            watched_total: self.watched_total.clone(),
            ..Self::default()
        }
    }

    /// The number of series in all tables.
    pub fn series_count(&self) -> usize {
        self.live_tables().iter().map(|table| table.series.read().len()).sum()
    }

    /// This is a copy, since no lock of a table is taken under that of the registry.
    fn live_tables(&self) -> Vec<Arc<Table>> {
        let list = self.list.read();
        let tables = list.indices.values().map(|index| &list.tables[*index as usize]);
        tables.chain(list.watched.values()).cloned().collect()
    }

    /// Empties a staging registry. Its series are still admitted when new ones no longer are.
    #[doc(hidden)]
    pub fn release_series(&self) {
        let tables = self.live_tables();
        self.forget(|_| true);
        for table in tables {
            let series = table.series.read().clone();
            self.former_series.add_all(&table.name, &series);
        }
    }

    /// How much of their memory the series take. From 1 on, writers are refused new ones. Watched
    /// tables do not count: to empty them for their memory would cost scripts their state.
    #[doc(hidden)]
    pub fn series_fill(&self) -> f64 {
        self.series_total.fill()
    }

    pub fn find(&self, name: &TableName) -> Option<Arc<Table>> {
        let list = self.list.read();
        list.indices.get(name).map(|index| list.tables[*index as usize].clone())
    }

    /// Whether a writer may write under this name: its table exists, or a new one fits.
    pub(crate) fn has_room_for(&self, name: &TableName) -> bool {
        let has_room = self.series_total.has_room_for_small_table()
            && self.watched_total.has_room_for_small_table();
        has_room
            || self.find(name).or_else(|| self.find_stored(name)).is_some()
            || self.list.read().watched.contains_key(name)
            || self.former_series.contains_table(name)
    }

    /// A scratch table that admits no series and no field.
    pub(crate) fn refusing_table(&self, name: &TableName) -> Table {
        Table { admits_nothing: true, ..self.scratch(name) }
    }

    /// A table by its name, which is created if it is missing.
    pub fn table(&self, name: &TableName) -> Arc<Table> {
        let table = self.find_or_create(name);
        if let Some(stored) = self.find_stored(name) {
            // Columns are only ever appended, so a count tells which ones are new.
            let schema = stored.schema.read();
            let copied = &table.copied_columns;
            for column in schema.columns().iter().skip(copied.load(Ordering::Acquire)) {
                table.column(column);
            }
            copied.store(schema.columns().len(), Ordering::Release);
        }
        table
    }

    fn find_or_create(&self, name: &TableName) -> Arc<Table> {
        if let Some(table) = self.find(name) {
            return table;
        }
        let mut list = self.list.write();
        // Another thread may have created the table between the two locks.
        if let Some(index) = list.indices.get(name) {
            return list.tables[*index as usize].clone();
        }
        if list.is_replaced {
            return Arc::new(Table::unlisted(name));
        }

        let index = list.tables.len() as u32;
        let first_id = if self.stored.is_some() { FIRST_STAGING_ID } else { 0 };
        let table = Arc::new(self.new_table(first_id + index, name, &self.series_total));
        list.tables.push(table.clone());
        list.indices.insert(name.clone(), index);
        table
    }

    fn new_table(&self, id: u32, name: &TableName, total: &Arc<SeriesTotal>) -> Table {
        Table {
            series_memory: SeriesMemory::part_of(total, name),
            former_series: self.former_series.clone(),
            ..Table::new(id, name)
        }
    }

    /// Sets the rows of some tables aside for a write hook, in all later batches: see
    /// [`Batch::release`](crate::Batch::release). Only the first call has an effect.
    pub fn watch(&self, selects: impl Fn(&TableName) -> bool + Send + Sync + 'static) {
        let _ = self.watch.set(TableFilter::new(selects));
    }

    /// The watched table of a name, which is created if it is missing. Returns `None` if the write
    /// hook does not watch that name.
    pub(crate) fn watched(&self, name: &TableName) -> Option<Arc<Table>> {
        if !self.watch.get()?.matches(name) {
            return None;
        }
        if let Some(table) = self.list.read().watched.get(name) {
            return Some(table.clone());
        }
        let mut list = self.list.write();
        if list.is_replaced {
            return Some(Arc::new(Table { watched: true, ..Table::unlisted(name) }));
        }
        let TableList { watched, watched_id_offset, .. } = &mut *list;
        let table = watched.entry(name.clone()).or_insert_with(|| {
            *watched_id_offset += 1;
            let id = u32::MAX - *watched_id_offset;
            Arc::new(Table { watched: true, ..self.new_table(id, name, &self.watched_total) })
        });
        Some(table.clone())
    }

    /// An empty table that is not registered.
    pub(crate) fn scratch(&self, name: &TableName) -> Table {
        let count = self.scratch_count.fetch_add(1, Ordering::Relaxed);
        Table::new(FIRST_SCRATCH_ID + count % FIRST_SCRATCH_ID, name)
    }

    /// A scratch table with the columns and tags of the registered one, so that it accepts the same
    /// rows.
    pub(crate) fn scratch_copy(&self, name: &TableName) -> Table {
        let watched = self.watch.get().is_some_and(|watch| watch.matches(name));
        let copy = Table { watched, ..self.scratch(name) };
        let registered = self.find(name).or_else(|| self.find_stored(name));
        if !watched && let Some(table) = registered {
            copy.copy_columns_and_tags(&table);
        }
        copy
    }

    /// Drops tables. Existing handles report [`Table::is_dropped`], and the names can be reused.
    pub fn forget(&self, selects: impl Fn(&TableName) -> bool) {
        let mut list = self.list.write();
        let TableList { tables, indices, watched, .. } = &mut *list;
        watched.retain(|name, _| !selects(name));
        for (name, index) in indices.extract_if(|name, _| selects(name)) {
            let table = &mut tables[index as usize];
            table.dropped.store(true, Ordering::Release);
            // The id stays taken. The series are freed with the last handle of the old table.
            *table = Arc::new(Table::tombstone(index, &name));
        }
    }

    /// The registered tables in the order of their ids, with an empty one for each that was
    /// dropped.
    pub fn tables(&self) -> Vec<Arc<Table>> {
        self.list.read().tables.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_staging_table_follows_the_columns_of_the_stored_one() {
        let (stored, name) = (Arc::new(Registry::default()), TableName::new("pump"));
        let staging = Registry::staging(stored.clone());
        assert_eq!(staging.table(&name).schema.read().kind("flow"), None);
        stored.table(&name).column(&Column { name: "flow".into(), kind: crate::Kind::Integer });
        assert_eq!(staging.table(&name).schema.read().kind("flow"), Some(crate::Kind::Integer));
    }
}
