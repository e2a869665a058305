//! Creates and changes databases and their retention policies.
//!
//! These changes do not pass through the journal. They go to the index on disk first, and then to
//! the catalog in memory.

use std::sync::Arc;

use super::shared::Shared;
use crate::base::StoreError;
use crate::catalog::{Database, Policy, put_database};

impl Shared {
    /// Changes a database durably. `None` stands for one that does not exist.
    pub fn change_database(
        &self,
        name: &str,
        change: impl FnOnce(&mut Option<Database>),
    ) -> Result<(), StoreError> {
        let _rewrite = self.rewrite_lock.foreground();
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
        self.change_database(name, |database| {
            database.get_or_insert_default();
        })
    }

    /// Creates or replaces a retention policy, and creates its database if needed.
    pub fn set_policy(
        &self,
        database: &str,
        name: &str,
        policy: Policy,
        is_default: bool,
    ) -> Result<(), StoreError> {
        self.change_database(database, |database| {
            let database = database.get_or_insert_default();
            database.policies.insert(name.to_owned(), policy);
            if is_default {
                database.default = name.to_owned();
            }
        })
    }
}
