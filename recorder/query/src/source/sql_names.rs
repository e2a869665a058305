//! The SQL names of all tables, kept between statements. Working them out costs more than a small query once there are thousands.

use std::sync::{Arc, Mutex, PoisonError, Weak};

use crate::source::{Catalog, TableId, TableSource};

/// Each reader of the pool, each database and each read scope has names of its own.
const MAX_CACHED: usize = 16;

#[derive(Default)]
pub(crate) struct SqlNameCache(Mutex<Vec<Arc<SqlNames>>>);

pub(crate) struct SqlNames {
    /// In the order of [`Catalog::tables`].
    pub names: Arc<[String]>,
    ids: Vec<TableId>,
    /// What they were made from. The weak reference keeps the address from being used again.
    row_tables: Weak<tidewire_store::tables::Catalog>,
    topics: Vec<String>,
    database: Option<String>,
}

impl SqlNameCache {
    pub fn of(&self, catalog: &Catalog) -> Arc<SqlNames> {
        // The list is consistent whenever the lock is free.
        let cached = || self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(names) = cached().iter().find(|names| names.are_of(catalog)) {
            return names.clone();
        }
        let new = Arc::new(SqlNames::new(catalog));
        let mut cached = cached();
        cached.retain(|names| names.row_tables.strong_count() > 0);
        cached.truncate(MAX_CACHED - 1);
        cached.insert(0, new.clone());
        new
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
