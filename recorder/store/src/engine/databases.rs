//! Creating and changing databases and retention policies.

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
}
