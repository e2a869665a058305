//! Resolves the database and retention policy that a write names, and checks that the caller may
//! write there.

use tidewire_points::Target;
use tidewire_store::tables::Database;
use tidewire_store::{DATABASE, Store, TableName};

use crate::api_error::ApiError;
use crate::auth::{Caller, Permission};
use crate::request::Parameters;

/// A destination as a request names it. What it leaves out is the default.
#[derive(Debug)]
pub enum DestinationName {
    /// A database that must exist, as in InfluxDB 1.
    Existing { database: Option<String>, policy: Option<String> },
    /// `DATABASE` or `DATABASE/POLICY`, as in InfluxDB 2. The write creates a missing database.
    Bucket(Option<String>),
}

impl DestinationName {
    /// Reads the parameters `db` and `rp`.
    pub fn existing(parameters: &Parameters) -> Self {
        Self::Existing {
            database: parameters.get("db").map(str::to_owned),
            policy: parameters.get("rp").map(str::to_owned),
        }
    }

    pub fn bucket(name: Option<&str>) -> Self {
        Self::Bucket(name.map(str::to_owned))
    }

    pub(super) fn resolve(&self, store: &Store, caller: &Caller) -> Result<Destination, ApiError> {
        match self {
            Self::Existing { database, policy } => {
                let database = database.as_deref().unwrap_or(DATABASE);
                Destination::existing(store, caller, database, policy.as_deref())
            }
            Self::Bucket(name) => {
                Destination::bucket(store, caller, name.as_deref().unwrap_or(DATABASE))
            }
        }
    }
}

/// Where the points of a request are written.
#[derive(Debug)]
pub struct Destination {
    database: String,
    policy: String,
    /// The retention period in nanoseconds; 0 is unlimited.
    duration: i64,
}

impl Destination {
    fn existing(
        store: &Store,
        caller: &Caller,
        name: &str,
        policy: Option<&str>,
    ) -> Result<Self, ApiError> {
        caller.authorize(Permission::WriteInto(name))?;
        let catalog = store.catalog();
        let Some(database) = catalog.databases.get(name) else {
            // Clients match on these words, and then create the database.
            let remedy = format!("POST /query with q=CREATE DATABASE {name:?} creates it");
            return Err(ApiError::new(404, format!("database not found: {name:?}")).hint(&remedy));
        };

        let policy = policy.unwrap_or(&database.default);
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

    fn bucket(store: &Store, caller: &Caller, bucket: &str) -> Result<Self, ApiError> {
        let (name, policy) = match bucket.split_once('/') {
            Some((name, policy)) => (name, Some(policy)),
            None => (bucket, None),
        };
        if name.is_empty() || name.chars().any(char::is_control) {
            return Err(ApiError::new(400, format!("{name:?} is not a valid name for a database")));
        }

        caller.authorize(Permission::WriteInto(name))?;
        let database = match store.catalog().databases.get(name) {
            Some(database) => database.clone(),
            None => {
                caller.authorize(Permission::CreateDatabase(name))?;
                Database::default()
            }
        };

        let policy = policy.unwrap_or(&database.default);
        let Some(found) = database.policies.get(policy) else {
            let text = format!("bucket not found: {name:?} has no retention policy {policy:?}");
            return Err(ApiError::new(404, text));
        };
        Ok(Self { database: name.to_owned(), policy: policy.to_owned(), duration: found.duration })
    }

    /// The full name of a table in this destination.
    pub fn table(&self, name: &str) -> TableName {
        TableName::of(&self.database, &self.policy, name)
    }

    /// The parser's settings: where points go, the unit of their timestamps, and the time before
    /// which they are refused as expired.
    pub fn target(&self, unit_ns: i64) -> Target<'_> {
        let mut target = Target {
            database: &self.database,
            policy: &self.policy,
            unit: unit_ns,
            ..Target::default()
        };
        if self.duration > 0 {
            target.since = target.now.saturating_sub(self.duration);
        }
        target
    }
}
