//! Carries out the InfluxQL statements that modify databases, retention policies or rows.
//!
//! Rows are changed in one of two ways. A `DELETE` by tags and time becomes a *deletion*. One that
//! tests fields, an `UPDATE` and an `ALTER TABLE` become a *correction*, which rewrites files.

use tidewire_influxql::statement::Statement;
use tidewire_influxql::{Options, QueryError};
use tidewire_store::Store;
use tidewire_store::deletion::Deletion;

use super::correct::Corrector;
use super::deletion::deletion_without_targets;
use super::errors::{read_error, write_error};
use super::policies::{alter_policy, create_database, create_policy, drop_database, drop_policy};
use super::ros_names::resolve_ros_names;
use crate::source::{OpenStore, ReadScope, StoredNames};

/// Applies a statement to `database`, unless it names another. A `DELETE` that names no retention
/// policy applies to that of the scope, or to all.
pub(super) fn apply(
    open: &OpenStore,
    statement: &Statement,
    database: &str,
    scope: &ReadScope,
    options: &Options,
) -> Result<(), QueryError> {
    let store = &*open.store;
    // A change is checked against all that was acknowledged before it.
    if let Some(log) = store.replicated_log() {
        log.require_current().map_err(write_error)?;
    }
    let names = &match statement {
        // These check no names, so they need not ask the other groups of a cluster for theirs.
        Statement::CreateDatabase { policy: None, .. } | Statement::DropDatabase(_) => {
            open.own_names()
        }
        _ => open.names().map_err(write_error)?,
    };
    let statement = &*resolve_ros_names(statement, &|name| names.ros_topic(database, name, scope));

    match statement {
        Statement::AlterPolicy { database, policy } => alter_policy(store, names, database, policy),
        Statement::CreateDatabase { name, policy } => {
            create_database(store, names, name, policy.as_ref())
        }
        Statement::DropDatabase(name) => drop_database(store, name),
        Statement::CreatePolicy { database, policy } => {
            create_policy(store, names, database, policy)
        }
        Statement::DropPolicy { database, name } => drop_policy(store, names, database, name),
        Statement::DropMeasurement(_) if !names.databases().databases.contains_key(database) => {
            Err(QueryError::NoDatabase(database.to_owned()))
        }
        Statement::DropMeasurement(name) => {
            names.drop_measurement(database, name).map_err(write_error)
        }
        Statement::Delete(_)
        | Statement::DropSeries(_)
        | Statement::AlterTable { .. }
        | Statement::Update { .. } => {
            change_rows(store, names, statement, database, scope.policy(), options)
        }
        _ => Err(QueryError::new("this statement changes nothing", "run it as a query")),
    }
}

fn change_rows(
    store: &Store,
    names: &StoredNames<'_>,
    statement: &Statement,
    database: &str,
    policy: Option<&str>,
    options: &Options,
) -> Result<(), QueryError> {
    let catalog = names.synced_catalog(database).map_err(read_error)?;
    let corrector = Corrector { catalog: &catalog, database, policy, now: options.now };
    if let Some(correction) = corrector.correction(statement)? {
        // The snapshot would keep the old files on the disk.
        drop(catalog);
        return store.correct(&correction).map_err(write_error);
    }
    let (Statement::Delete(delete) | Statement::DropSeries(delete)) = statement else {
        // This is an `ALTER TABLE` whose `IF EXISTS` leaves nothing to do.
        return Ok(());
    };

    let deletion = deletion_without_targets(catalog, database, statement, options)?;
    let targets = if delete.from.is_empty() {
        vec![names.deletion_target(database, policy, None)]
    } else {
        delete.from.iter().map(|from| names.deletion_target(database, policy, Some(from))).collect()
    };
    store.delete_where(&Deletion { targets, now: store.now(), ..deletion }).map_err(write_error)
}
