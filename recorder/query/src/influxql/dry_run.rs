//! Says what a `DELETE`, `UPDATE` or `ALTER TABLE` would do, and changes nothing.

use tidewire_influxql::statement::{Alteration, Measurement, Statement, Which};
use tidewire_influxql::{Options, QueryError};
use tidewire_store::StoreError;

use super::change::{PlannedChange, RowChange, count_deleted, plan_change};
use super::correct::Corrector;
use super::describe;
use super::errors::{read_error, write_error};
use super::ros_names::resolve_ros_names;
use crate::source::{OpenStore, ReadScope};

/// Returns a sentence on the effect of a statement, or the reason why it would be refused.
pub(super) fn effect(
    open: &OpenStore,
    statement: &Statement,
    database: &str,
    scope: &ReadScope,
    options: &Options,
) -> Result<String, QueryError> {
    if let Some(log) = open.store.replicated_log() {
        log.require_current().map_err(write_error)?;
    }
    let names = open.names().map_err(write_error)?;
    let statement = &*resolve_ros_names(statement, &|name| names.ros_topic(database, name, scope));
    describe::check(open.store.dir(), database, statement)?;
    // As in InfluxDB, a real DELETE ignores a table that does not exist. That would hide a typo here.
    if let Statement::Delete(delete) = statement {
        let catalog = names.synced_catalog(database).map_err(read_error)?;
        let corrector =
            Corrector { catalog: &catalog, database, policy: scope.policy(), now: options.now };
        delete.from.iter().try_for_each(|table| corrector.require_table(table))?;
    }
    let planned = plan_change(open, &names, statement, database, scope.policy(), options)?;

    let rows = match selected_rows(open, &planned)? {
        Some(1) => "1 row".to_owned(),
        Some(count) => format!("{count} rows"),
        None => "the matching rows, which this recorder cannot count,".to_owned(),
    };
    match statement {
        Statement::Delete(delete) => {
            let tables = table_names(&delete.from);
            let rollups = match planned.change {
                RowChange::Deletion { has_rollups: true, .. } => ", and their rollups",
                _ => "",
            };
            Ok(format!("this deletes {rows} from {tables}{rollups}"))
        }
        Statement::Update { table, tag, value, .. } => {
            Ok(format!("this sets `{tag}` to '{value}' in {rows} of {}", table_name(table)))
        }
        Statement::AlterTable { alteration: Alteration::SetMachine(_), table, .. } => {
            Ok(format!("this changes what identifies a machine in {}", table_name(table)))
        }
        Statement::AlterTable { table, alteration, .. } => match planned.change {
            RowChange::Nothing => Ok("this changes nothing".to_owned()),
            _ => Ok(alteration_effect(&table_name(table), alteration)),
        },
        _ => Err(QueryError::new(
            "this statement has no dry run",
            "only DELETE, UPDATE and ALTER TABLE have one",
        )),
    }
}

/// Counts the rows that a `DELETE` or an `UPDATE` selects. Fails if the store would refuse the change.
fn selected_rows(open: &OpenStore, planned: &PlannedChange) -> Result<Option<u64>, QueryError> {
    if !planned.has_all_rows {
        return Ok(None);
    }
    let correction = match &planned.change {
        RowChange::Correction(correction) => correction,
        RowChange::Deletion { deletion, .. } => return Ok(count_deleted(open, deletion).ok()),
        RowChange::Nothing => return Ok(None),
    };

    let tables = open.store.tables();
    let removed = match correction.dry_run(&tables) {
        Err(refusal @ StoreError::Uncorrectable { .. }) => return Err(write_error(refusal)),
        outcome => outcome.ok(),
    };
    let selected = match correction.deletion_of_retagged_rows() {
        Some(deletion) => deletion.dry_run(&tables).ok(),
        None => removed,
    };
    Ok(selected.map(|selected| selected.rows))
}

fn alteration_effect(table: &str, alteration: &Alteration) -> String {
    match alteration {
        Alteration::DropColumns(columns) => {
            let names: Vec<String> = columns.iter().map(|(name, _)| format!("`{name}`")).collect();
            format!("this deletes all values of {} from {table}", names.join(", "))
        }
        Alteration::RenameColumn { from, to } => {
            format!("this renames `{from}` to `{to}` in {table}")
        }
        Alteration::RenameTo(to) => format!("this renames {table} to `{to}`"),
        Alteration::ChangeType { name, to } => {
            format!("this converts all values of `{name}` in {table} to {}", to.name())
        }
        Alteration::MergeColumn { from, into } => {
            format!("this moves all values of `{from}` into `{into}` in {table}")
        }
        _ => format!("this alters {table}"),
    }
}

fn table_names(tables: &[Measurement]) -> String {
    if tables.is_empty() {
        return "all tables and topics".to_owned();
    }
    tables.iter().map(table_name).collect::<Vec<_>>().join(", ")
}

fn table_name(table: &Measurement) -> String {
    match &table.which {
        Which::Name(name) => format!("`{name}`"),
        Which::Pattern(pattern) => format!("the tables and topics that match /{}/", pattern.text()),
    }
}
