//! Carries out the InfluxQL statements that modify databases, retention policies or rows.
//!
//! Rows are changed in one of two ways. A `DELETE` by tags and time becomes a *deletion*. One that
//! tests fields, an `UPDATE` and an `ALTER TABLE` become a *correction*, which rewrites files.

use tidewire_influxql::statement::Statement;
use tidewire_influxql::{Options, QueryError};
use tidewire_store::StoreError;
use tidewire_store::correction::Correction;
use tidewire_store::deletion::Deletion;

use super::correct::Corrector;
use super::deletion::deletion_without_targets;
use super::describe;
use super::errors::{read_error, write_error};
use super::policies::{alter_policy, create_database, create_policy, drop_database, drop_policy};
use super::ros_names::resolve_ros_names;
use crate::source::{OpenStore, ReadScope, StoredNames};

/// Applies a statement to `database`, unless it names another. A `DELETE` that names no retention
/// policy applies to that of the scope, or to all. Returns what a `DELETE` has removed.
pub(super) fn apply(
    open: &OpenStore,
    statement: &Statement,
    database: &str,
    scope: &ReadScope,
    options: &Options,
) -> Result<Option<Removed>, QueryError> {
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

    describe::check(store.dir(), database, statement)?;
    let mut deleted = None;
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
            deleted = change_rows(open, names, statement, database, scope.policy(), options)?;
            Ok(())
        }
        _ => Err(QueryError::new("this statement changes nothing", "run it as a query")),
    }?;

    describe::follow(store.dir(), database, statement).map_err(|error| {
        let remedy = "units and machines are kept there; everything else has been changed";
        QueryError::new(error.to_string(), remedy)
    })?;
    Ok(deleted)
}

/// What a `DELETE` has removed.
pub(super) struct Removed {
    rows: u64,
    /// InfluxDB has no such statement, so no client expects its bare result.
    pub tests_fields: bool,
    has_rollups: bool,
}

impl Removed {
    pub fn note(&self) -> String {
        let Self { rows, .. } = *self;
        let noun = if rows == 1 { "row" } else { "rows" };
        let uncounted =
            if self.has_rollups { ", besides any that only rollups still had" } else { "" };
        format!("deleted {rows} {noun}{uncounted}")
    }
}

/// How a statement changes rows.
pub(super) enum RowChange {
    Correction(Correction),
    Deletion {
        deletion: Deletion,
        has_rollups: bool,
    },
    /// This is an `ALTER TABLE` that changes no rows.
    Nothing,
}

/// A statement that has been checked against the tables.
pub(super) struct PlannedChange {
    pub change: RowChange,
    /// With several groups, this recorder has only some of the rows.
    pub has_all_rows: bool,
}

/// Returns what a `DELETE` has removed, if this recorder can count it.
fn change_rows(
    open: &OpenStore,
    names: &StoredNames<'_>,
    statement: &Statement,
    database: &str,
    policy: Option<&str>,
    options: &Options,
) -> Result<Option<Removed>, QueryError> {
    let store = &*open.store;
    let planned = plan_change(open, names, statement, database, policy, options)?;
    let is_counted = matches!(statement, Statement::Delete(_)) && planned.has_all_rows;
    match planned.change {
        RowChange::Correction(correction) => {
            let removed = if is_counted { correction.dry_run(&store.tables()).ok() } else { None };
            store.correct(&correction).map_err(write_error)?;
            Ok(removed.map(|removed| Removed {
                rows: removed.rows,
                tests_fields: true,
                has_rollups: false,
            }))
        }
        RowChange::Deletion { deletion, has_rollups } => {
            // Rows that cannot be read can still be deleted.
            let count = if is_counted { count_deleted(open, &deletion).ok() } else { None };
            store.delete_where(&deletion).map_err(write_error)?;
            Ok(count.map(|rows| Removed { rows, tests_fields: false, has_rollups }))
        }
        RowChange::Nothing => Ok(None),
    }
}

/// The plan keeps no snapshot, which would keep the old files on the disk.
pub(super) fn plan_change(
    open: &OpenStore,
    names: &StoredNames<'_>,
    statement: &Statement,
    database: &str,
    policy: Option<&str>,
    options: &Options,
) -> Result<PlannedChange, QueryError> {
    let catalog = names.synced_catalog(database).map_err(read_error)?;
    let has_all_rows = catalog.session().is_none();
    let corrector = Corrector { catalog: &catalog, database, policy, now: options.now };
    if let Some(correction) = corrector.correction(statement)? {
        return Ok(PlannedChange { change: RowChange::Correction(correction), has_all_rows });
    }
    let (Statement::Delete(delete) | Statement::DropSeries(delete)) = statement else {
        return Ok(PlannedChange { change: RowChange::Nothing, has_all_rows });
    };

    let has_rollups = catalog.has_rollups();
    let deletion = deletion_without_targets(catalog, database, statement, options)?;
    let targets = if delete.from.is_empty() {
        vec![names.deletion_target(database, policy, None)]
    } else {
        delete.from.iter().map(|from| names.deletion_target(database, policy, Some(from))).collect()
    };
    let deletion = Deletion { targets, now: open.store.now(), ..deletion };
    Ok(PlannedChange { change: RowChange::Deletion { deletion, has_rollups }, has_all_rows })
}

/// The rows and samples that a deletion would remove now, without the windows of rollups.
pub(super) fn count_deleted(open: &OpenStore, deletion: &Deletion) -> Result<u64, StoreError> {
    open.store.sync()?;
    let snapshot = open.pool.snapshot(&ReadScope::all())?;
    deletion.count_all(&snapshot)
}
