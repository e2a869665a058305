//! Which database and retention policy points go to.

use tidewire_points::Target;
use tidewire_store::tables::Database;
use tidewire_store::{DATABASE, Store, TableName};

use crate::reply::Problem;
use crate::request::Parameters;
use crate::who::{Caller, Permission};

/// Where the points of a request go.
#[derive(Debug)]
pub struct Place {
    database: String,
    policy: String,
    /// How long the policy keeps rows, in nanoseconds; 0 is for ever.
    duration: i64,
}

impl Place {
    /// As `db` and `rp` say.
    pub fn find(store: &Store, caller: &Caller, parameters: &Parameters) -> Result<Self, Problem> {
        let name = parameters.get("db").unwrap_or(DATABASE);
        caller.authorize(Permission::WriteInto(name))?;
        let catalog = store.catalog();
        let Some(database) = catalog.databases.get(name) else {
            // Clients look for these words, and then make the database.
            let make = format!("POST /query with q=CREATE DATABASE {name:?} makes it");
            return Err(Problem::new(404, format!("database not found: {name:?}")).hint(&make));
        };
        let policy = parameters.get("rp").unwrap_or(&database.default);
        let Some(found) = database.policies.get(policy) else {
            let known: Vec<&str> = database.policies.keys().map(String::as_str).collect();
            let text = format!(
                "retention policy not found: {policy:?}; {name:?} has: {}",
                known.join(", ")
            );
            return Err(Problem::new(404, text));
        };
        Ok(Self { database: name.to_owned(), policy: policy.to_owned(), duration: found.duration })
    }

    /// As a bucket of InfluxDB 2 says, `DATABASE` or `DATABASE/POLICY`. Writing makes it.
    pub fn bucket(store: &Store, caller: &Caller, bucket: Option<&str>) -> Result<Self, Problem> {
        let (name, policy) = match bucket.unwrap_or(DATABASE).split_once('/') {
            Some((name, policy)) => (name, Some(policy)),
            None => (bucket.unwrap_or(DATABASE), None),
        };
        if name.is_empty() || name.chars().any(char::is_control) {
            return Err(Problem::new(400, format!("{name:?} is no name for a database")));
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
            return Err(Problem::new(404, text));
        };
        Ok(Self { database: name.to_owned(), policy: policy.to_owned(), duration: found.duration })
    }

    /// A table there.
    pub fn table(&self, name: &str) -> TableName {
        TableName::of(&self.database, &self.policy, name)
    }

    /// For points whose times count in a unit of so many nanoseconds.
    pub fn target(&self, unit: i64) -> Target<'_> {
        let mut target = Target { unit, ..Target::default() };
        (target.database, target.policy) = (&self.database, &self.policy);
        if self.duration > 0 {
            target.since = target.now.saturating_sub(self.duration);
        }
        target
    }
}
