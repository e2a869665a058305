//! The registry of tables, which numbers their columns and series within one process.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::RwLock;

use crate::name::TableName;
use crate::schema::{Column, Schema};
use crate::series::Series;
use crate::watch::Watch;

/// The most distinct tags of a table. Each costs memory in every series.
pub const MAX_TAGS: usize = 1024;

/// Scratch tables take their numbers from here on, in a cycle: above the stored tables and below the watched ones.
const SCRATCH_IDS: u32 = 1 << 30;

/// The tables of a staging registry take their numbers from here on, so that caches tell them from stored ones.
const STAGING_IDS: u32 = 1 << 29;

/// Tables that a [replaced](Registry::renew) registry creates take their numbers from here on, in a cycle, for the same reason.
const UNLISTED_IDS: u32 = 1 << 28;

/// A table without its rows.
#[derive(Debug)]
pub struct Table {
    /// Its index in the registry.
    pub id: u32,
    pub name: TableName,
    pub schema: RwLock<Schema>,
    dropped: AtomicBool,
    watched: bool,
    was_looked_up: AtomicBool,
    /// In a staging registry: how many columns of the stored table it has copied.
    copied_columns: AtomicUsize,
    /// Its current series. Readers may keep the `Arc` as a snapshot.
    pub series: RwLock<Arc<Series>>,
}

impl Table {
    fn new(id: u32, name: &TableName, dropped: bool) -> Self {
        let (name, dropped) = (name.clone(), AtomicBool::new(dropped));
        let (schema, series, copied_columns, was_looked_up) = Default::default();
        Self { id, name, dropped, watched: false, was_looked_up, copied_columns, schema, series }
    }

    /// A table that is in no registry, and counts as dropped.
    fn unlisted(name: &TableName) -> Self {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        Self::new(UNLISTED_IDS + COUNT.fetch_add(1, Ordering::Relaxed) % UNLISTED_IDS, name, true)
    }

    /// A table with the same name, columns and tags, and without series.
    fn empty_copy(&self) -> Self {
        let copy = Self::new(self.id, &self.name, false);
        copy.schema.write().clone_from(&self.schema.read());
        copy.declare(self.series.read().tags().map(|tag| &**tag));
        copy
    }

    /// Whether it is a staging table for rows that the write hook has not seen yet. Its fields may have any kinds.
    pub fn is_watched(&self) -> bool {
        self.watched
    }

    /// Whether it belongs to one batch, which discards its rows: see [`Batch::restrict`](crate::Batch::restrict).
    pub(crate) fn is_scratch(&self) -> bool {
        (SCRATCH_IDS..2 * SCRATCH_IDS).contains(&self.id)
    }

    /// Whether it keeps every row, also several of one series and time.
    pub fn is_events(&self) -> bool {
        self.schema.read().arrival().is_some()
    }

    /// Returns `true` once, before other recorders are asked whether it is an event table.
    pub(crate) fn is_first_lookup(&self) -> bool {
        !self.was_looked_up.swap(true, Ordering::Relaxed)
    }

    /// Whether it was dropped. New rows of this name belong to another table.
    pub fn is_dropped(&self) -> bool {
        self.dropped.load(Ordering::Acquire)
    }

    /// The number of a column, which is created if it is missing.
    pub fn column(&self, column: &Column) -> u32 {
        let known = self.schema.read().find(column);
        known.unwrap_or_else(|| self.schema.write().add(column))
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
        known + tags.clone().count() <= MAX_TAGS
            || known + tags.filter(|tag| series.tag(tag).is_none()).count() <= MAX_TAGS
    }

    /// The number of the series with these tags, which is created if it is missing.
    pub fn number<'a>(&self, tags: impl IntoIterator<Item = (&'a str, &'a str)> + Clone) -> u32 {
        let known = self.series.read().find(tags.clone());
        known.unwrap_or_else(|| Arc::make_mut(&mut self.series.write()).add(tags))
    }

    pub fn number_all<'a, T>(&self, all: impl Iterator<Item = T> + Clone) -> Vec<u32>
    where
        T: IntoIterator<Item = (&'a str, &'a str)>,
    {
        let known = self.series.read().clone();
        let found: Option<Vec<u32>> = all.clone().map(|tags| known.find(tags)).collect();
        drop(known);
        found.unwrap_or_else(|| {
            let mut series = self.series.write();
            let series = Arc::make_mut(&mut series);
            series.reserve(all.size_hint().0);
            all.map(|tags| series.add(tags)).collect()
        })
    }
}

/// All tables that this process has seen.
#[derive(Debug, Default)]
pub struct Registry {
    inner: RwLock<Inner>,
    watch: Arc<OnceLock<Watch>>,
    scratch_tables: AtomicU32,
    /// Set for a [staging registry](Self::staging).
    stored: Option<RwLock<Arc<Registry>>>,
}

#[derive(Debug, Default)]
struct Inner {
    tables: Vec<Arc<Table>>,
    names: HashMap<TableName, u32>,
    /// The staging tables. Their numbers count down from the highest.
    watched: HashMap<TableName, Arc<Table>>,
    next_watched: u32,
    /// Another registry has taken its place.
    is_replaced: bool,
}

impl Registry {
    /// A registry for rows that are parsed here and may be stored elsewhere. Its tables also have the columns of the `stored`
    /// ones, and can be [forgotten](Self::forget) at any time.
    pub fn staging(stored: Arc<Self>) -> Self {
        let inner = Inner { next_watched: STAGING_IDS, ..Inner::default() };
        Self { inner: inner.into(), stored: Some(stored.into()), ..Self::default() }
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

    /// Makes a successor in which some tables have their columns and tags, but new numbers and no series.
    ///
    /// This registry stays as it is for its readers. Those tables count as dropped in it, as do all that it creates from now on, so
    /// that a writer looks them up again in the successor.
    #[doc(hidden)]
    pub fn renew(&self, renewed: &[Arc<Table>]) -> Self {
        // No lock of a table is taken under that of the registry.
        let empty_copies: Vec<Table> = renewed.iter().map(|table| table.empty_copy()).collect();
        let mut inner = self.inner.write();
        inner.is_replaced = true;
        let mut next = Inner {
            tables: inner.tables.clone(),
            names: inner.names.clone(),
            // Scripts keep their state by the series of these tables.
            watched: inner.watched.clone(),
            next_watched: inner.next_watched,
            ..Inner::default()
        };
        for (old, copy) in renewed.iter().zip(empty_copies) {
            old.dropped.store(true, Ordering::Release);
            next.tables[old.id as usize] = Arc::new(Table::new(old.id, &old.name, true));
            let id = next.tables.len() as u32;
            next.tables.push(Arc::new(Table { id, ..copy }));
            next.names.insert(old.name.clone(), id);
        }
        Self { inner: next.into(), watch: self.watch.clone(), ..Self::default() }
    }

    /// The number of series in all tables.
    pub fn series_count(&self) -> usize {
        let inner = self.inner.read();
        let tables = inner.names.values().map(|at| &inner.tables[*at as usize]);
        let tables: Vec<Arc<Table>> = tables.chain(inner.watched.values()).cloned().collect();
        drop(inner);
        tables.iter().map(|table| table.series.read().len()).sum()
    }

    pub fn find(&self, name: &TableName) -> Option<Arc<Table>> {
        let inner = self.inner.read();
        inner.names.get(name).map(|id| inner.tables[*id as usize].clone())
    }

    /// A table by its name, which is created if it is missing.
    pub fn table(&self, name: &TableName) -> Arc<Table> {
        let table = self.find_or_create(name);
        if let Some(stored) = self.find_stored(name) {
            let (schema, copied) = (stored.schema.read(), &table.copied_columns);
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
        let mut inner = self.inner.write();
        if let Some(id) = inner.names.get(name) {
            return inner.tables[*id as usize].clone();
        }
        if inner.is_replaced {
            return Arc::new(Table::unlisted(name));
        }
        let id = inner.tables.len() as u32;
        let first_id = if self.stored.is_some() { STAGING_IDS } else { 0 };
        let table = Arc::new(Table::new(first_id + id, name, false));
        inner.tables.push(table.clone());
        inner.names.insert(name.clone(), id);
        table
    }

    /// Stages the rows of some tables for a write hook, in all later batches: see [`Batch::release`](crate::Batch::release). Only the
    /// first call has an effect.
    pub fn watch(&self, which: impl Fn(&TableName) -> bool + Send + Sync + 'static) {
        let _ = self.watch.set(Watch(Box::new(which)));
    }

    /// The staging table for a watched name.
    pub(crate) fn watched(&self, name: &TableName) -> Option<Arc<Table>> {
        if !self.watch.get()?.0(name) {
            return None;
        }
        if let Some(table) = self.inner.read().watched.get(name) {
            return Some(table.clone());
        }
        let mut inner = self.inner.write();
        if inner.is_replaced {
            return Some(Arc::new(Table { watched: true, ..Table::unlisted(name) }));
        }
        let Inner { watched, next_watched, .. } = &mut *inner;
        let table = watched.entry(name.clone()).or_insert_with(|| {
            *next_watched += 1;
            Arc::new(Table { watched: true, ..Table::new(u32::MAX - *next_watched, name, false) })
        });
        Some(table.clone())
    }

    /// An empty table that is not registered.
    pub(crate) fn scratch(&self, name: &TableName) -> Table {
        let count = self.scratch_tables.fetch_add(1, Ordering::Relaxed);
        Table::new(SCRATCH_IDS + count % SCRATCH_IDS, name, false)
    }

    /// The same with the columns and tags of the registered table, so that it accepts the same rows.
    pub(crate) fn scratch_copy(&self, name: &TableName) -> Table {
        let watched = self.watch.get().is_some_and(|watch| watch.0(name));
        let copy = Table { watched, ..self.scratch(name) };
        let known = self.find(name).or_else(|| self.find_stored(name));
        if let Some(table) = known.filter(|_| !watched) {
            copy.schema.write().clone_from(&table.schema.read());
            copy.declare(table.series.read().tags().map(|tag| &**tag));
        }
        copy
    }

    /// Drops tables. Existing handles report [`Table::is_dropped`], and the names can be reused.
    pub fn forget(&self, which: impl Fn(&TableName) -> bool) {
        let mut inner = self.inner.write();
        let Inner { tables, names, watched, .. } = &mut *inner;
        watched.retain(|name, _| !which(name));
        names.retain(|name, id| {
            let is_dropped = which(name);
            if is_dropped {
                let table = &mut tables[*id as usize];
                table.dropped.store(true, Ordering::Release);
                // Its number stays taken. Its series are freed with the last handle.
                *table = Arc::new(Table::new(*id, name, true));
            }
            !is_dropped
        });
    }

    pub fn tables(&self) -> Vec<Arc<Table>> {
        self.inner.read().tables.clone()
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
