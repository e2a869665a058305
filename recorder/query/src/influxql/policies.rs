//! Creates and drops databases, and creates, alters and drops their retention policies.
//!
//! A `CREATE` succeeds again if what exists is what it describes. The `names` that a statement is
//! checked against are those of the whole cluster.

use tidewire_influxql::QueryError;
use tidewire_influxql::statement::NewPolicy;
use tidewire_store::tables::{self, Policy};
use tidewire_store::{DATABASE, POLICY, Store};

use super::errors::write_error;
use crate::source::StoredNames;

/// The duration of a retention policy that keeps its rows for ever.
const UNLIMITED: i64 = 0;

pub(super) fn create_database(
    store: &Store,
    names: &StoredNames<'_>,
    name: &str,
    policy: Option<&NewPolicy>,
) -> Result<(), QueryError> {
    let Some(policy) = policy else { return store.create_database(name).map_err(write_error) };
    let policy_name = if policy.name.is_empty() { POLICY } else { &policy.name };
    if let Some(existing) = names.databases().databases.get(name) {
        let described = Policy { duration: policy.duration.unwrap_or(UNLIMITED) };
        if existing.default == policy_name && existing.policies.get(policy_name) == Some(&described)
        {
            return Ok(());
        }
        return Err(QueryError::new(
            "retention policy conflicts with an existing policy",
            format!(
                "the database exists; change it with ALTER RETENTION POLICY \"{}\" ON \"{name}\" DURATION …",
                existing.default
            ),
        ));
    }

    let is_default = true;
    set_policy(store, name, policy_name, policy, is_default)?;

    // The store gives a new database the standard policy too, but it is to have only this one.
    if policy_name != POLICY {
        store.drop_policy(name, POLICY).map_err(write_error)
    } else {
        Ok(())
    }
}

pub(super) fn drop_database(store: &Store, name: &str) -> Result<(), QueryError> {
    store.drop_database(name).map_err(write_error)?;
    // The default database always exists.
    if name == DATABASE {
        store.create_database(name).map_err(write_error)?;
    }
    Ok(())
}

pub(super) fn create_policy(
    store: &Store,
    names: &StoredNames<'_>,
    database: &str,
    policy: &NewPolicy,
) -> Result<(), QueryError> {
    let catalog = names.databases();
    let existing = find_database(&catalog, database)?;
    let duration = policy.duration.unwrap_or(UNLIMITED);
    if existing.policies.get(&policy.name).is_some_and(|current| current.duration != duration) {
        return Err(QueryError::new(
            format!("retention policy `{}` already exists and has another duration", policy.name),
            "change it with ALTER RETENTION POLICY, or choose another name",
        ));
    }
    set_policy(store, database, &policy.name, policy, policy.default)
}

pub(super) fn alter_policy(
    store: &Store,
    names: &StoredNames<'_>,
    database: &str,
    policy: &NewPolicy,
) -> Result<(), QueryError> {
    let catalog = names.databases();
    let existing = find_database(&catalog, database)?;
    let name = &policy.name;
    let Some(current) = existing.policies.get(name) else {
        let names: Vec<&str> = existing.policies.keys().map(String::as_str).collect();
        return Err(QueryError::new(
            format!("retention policy not found: {name}"),
            format!("there are: {}", names.join(", ")),
        ));
    };
    let duration = policy.duration.or(Some(current.duration));
    set_policy(store, database, name, &NewPolicy { duration, ..policy.clone() }, policy.default)
}

/// Creates or changes a policy, unless it holds rollups, whose retention is configured elsewhere.
fn set_policy(
    store: &Store,
    database: &str,
    name: &str,
    policy: &NewPolicy,
    make_default: bool,
) -> Result<(), QueryError> {
    if store.rollups().iter().any(|rollup| rollup.policy() == name) {
        return Err(QueryError::new(
            format!("`{name}` has rollups"),
            "say how long they are kept with `--rollup`",
        ));
    }
    let policy = Policy { duration: policy.duration.unwrap_or(UNLIMITED) };
    store.set_policy(database, name, policy, make_default).map_err(write_error)
}

pub(super) fn drop_policy(
    store: &Store,
    names: &StoredNames<'_>,
    database: &str,
    name: &str,
) -> Result<(), QueryError> {
    let catalog = names.databases();
    let existing = find_database(&catalog, database)?;
    if existing.default == name {
        return Err(QueryError::new(
            format!("`{name}` is the default retention policy of `{database}`"),
            "make another one the default first: ALTER RETENTION POLICY … DEFAULT",
        ));
    }
    store.drop_policy(database, name).map_err(write_error)
}

fn find_database<'a>(
    catalog: &'a tables::Catalog,
    name: &str,
) -> Result<&'a tables::Database, QueryError> {
    catalog.databases.get(name).ok_or_else(|| QueryError::NoDatabase(name.to_owned()))
}
