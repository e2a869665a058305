//! The SQL names of all tables, kept between statements. Working them out costs more than a small
//! query once there are thousands.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use crate::source::{Catalog, TableId, TableSource};

/// Each reader of the pool, each database and each read scope has names of its own.
const MAX_CACHED: usize = 16;

/// The names of the latest catalogs, newest first.
#[derive(Default)]
pub(crate) struct SqlNameCache(Mutex<Vec<Arc<SqlNames>>>);

/// The SQL names of the tables of one catalog.
pub(crate) struct SqlNames {
    /// The names, in the order of [`Catalog::tables`].
    pub names: Arc<[String]>,
    /// The table that each name stands for.
    ids: Vec<TableId>,
    /// This field and the next two are the key of the cache. The row tables are compared by
    /// address, and the weak reference keeps that address from being used again.
    row_tables: Weak<tidewire_store::tables::Catalog>,
    topics: Vec<String>,
    database: Option<String>,
}

impl SqlNameCache {
    /// Returns the names of a catalog, and computes them if they are not cached.
    pub fn of(&self, catalog: &Catalog) -> Arc<SqlNames> {
        if let Some(names) = self.entries().iter().find(|names| names.are_of(catalog)) {
            return names.clone();
        }
        let names = Arc::new(SqlNames::new(catalog));

        let mut entries = self.entries();
        // An entry whose list of row tables has been dropped can never match again.
        entries.retain(|entry| entry.row_tables.strong_count() > 0);
        entries.truncate(MAX_CACHED - 1);
        entries.insert(0, names.clone());
        names
    }

    fn entries(&self) -> MutexGuard<'_, Vec<Arc<SqlNames>>> {
        // The list is consistent whenever the lock is free.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl SqlNames {
    fn new(catalog: &Catalog) -> Self {
        let (names, ids): (Vec<String>, _) = catalog.sql_names().into_iter().unzip();
        Self {
            names: names.into(),
            ids,
            row_tables: Arc::downgrade(catalog.shared_databases()),
            topics: catalog.topic_names().map(str::to_owned).collect(),
            database: catalog.current_database().map(str::to_owned),
        }
    }

    fn are_of(&self, catalog: &Catalog) -> bool {
        std::ptr::eq(self.row_tables.as_ptr(), Arc::as_ptr(catalog.shared_databases()))
            && self.database.as_deref() == catalog.current_database()
            && self.topics.iter().map(String::as_str).eq(catalog.topic_names())
    }

    /// Opens the tables whose names are wanted.
    pub fn open(
        &self,
        catalog: &Catalog,
        is_wanted: impl Fn(&String) -> bool,
    ) -> Vec<Arc<dyn TableSource>> {
        let wanted = self.names.iter().zip(&self.ids).filter(|(name, _)| is_wanted(name));
        wanted.filter_map(|(name, id)| catalog.open_as(name.clone(), id)).collect()
    }
}
