//! Resolves the database and retention policy of a write.

use tidewire_points::Target;
use tidewire_store::tables::Database;
use tidewire_store::{DATABASE, Store, TableName};

use crate::auth::{Caller, Permission};
use crate::request::Parameters;
use crate::response::ApiError;

/// Where the points of a request are written.
#[derive(Debug)]
pub struct Destination {
    database: String,
    policy: String,
    /// The retention period in nanoseconds; 0 is unlimited.
    duration: i64,
}

impl Destination {
    /// From the parameters `db` and `rp`.
    pub fn find(store: &Store, caller: &Caller, parameters: &Parameters) -> Result<Self, ApiError> {
        let name = parameters.get("db").unwrap_or(DATABASE);
        caller.authorize(Permission::WriteInto(name))?;
        let catalog = store.catalog();
        let Some(database) = catalog.databases.get(name) else {
            // Clients match on these words, and then create the database.
            let make = format!("POST /query with q=CREATE DATABASE {name:?} creates it");
            return Err(ApiError::new(404, format!("database not found: {name:?}")).hint(&make));
        };
        let policy = parameters.get("rp").unwrap_or(&database.default);
        let Some(found) = database.policies.get(policy) else {
            let known: Vec<&str> = database.policies.keys().map(String::as_str).collect();
            let text = format!(
                "retention policy not found: {policy:?}; {name:?} has: {}",
                known.join(", ")
            );
            return Err(ApiError::new(404, text));
        };
        Ok(Self { database: name.to_owned(), policy: policy.to_owned(), duration: found.duration })
    }

    /// From an InfluxDB 2 bucket, `DATABASE` or `DATABASE/POLICY`. A missing database is created.
    pub fn bucket(store: &Store, caller: &Caller, bucket: Option<&str>) -> Result<Self, ApiError> {
        let (name, policy) = match bucket.unwrap_or(DATABASE).split_once('/') {
            Some((name, policy)) => (name, Some(policy)),
            None => (bucket.unwrap_or(DATABASE), None),
        };
        if name.is_empty() || name.chars().any(char::is_control) {
            return Err(ApiError::new(400, format!("{name:?} is not a valid name for a database")));
        }
        caller.authorize(Permission::WriteInto(name))?;
        let known = match store.catalog().databases.get(name) {
            Some(known) => known.clone(),
            None => {
                caller.authorize(Permission::CreateDatabase(name)).map(|()| Database::default())?
            }
        };
        let policy = policy.unwrap_or(&known.default);
        let Some(found) = known.policies.get(policy) else {
            let text = format!("bucket not found: {name:?} has no retention policy {policy:?}");
            return Err(ApiError::new(404, text));
        };
        Ok(Self { database: name.to_owned(), policy: policy.to_owned(), duration: found.duration })
    }

    /// The full name of a table in this destination.
    pub fn table(&self, name: &str) -> TableName {
        TableName::of(&self.database, &self.policy, name)
    }

    /// For points whose timestamps have a unit of `unit` nanoseconds.
    pub fn target(&self, unit: i64) -> Target<'_> {
        let mut target = Target { unit, ..Target::default() };
        (target.database, target.policy) = (&self.database, &self.policy);
        if self.duration > 0 {
            target.since = target.now.saturating_sub(self.duration);
        }
        target
    }
}
