//! Keeps the [descriptions](tidewire_store::description) of tables in step with the statements that
//! declare, rename or drop something.

use std::path::Path;

use tidewire_influxql::QueryError;
use tidewire_influxql::statement::{Alteration, Measurement, Statement, Which};
use tidewire_store::description::{Descriptions, change, forget};
use tidewire_store::documents::DocumentsError;

/// Refuses to merge fields that have different units.
pub(super) fn check(dir: &Path, database: &str, statement: &Statement) -> Result<(), QueryError> {
    if let Statement::AlterTable {
        table: Measurement { which: Which::Name(table), .. },
        alteration: Alteration::MergeColumn { from, into },
        ..
    } = statement
        && let units = Descriptions::read(dir).unwrap_or_default().of(database, table).units
        && let (Some(from_unit), Some(unit)) = (units.get(from), units.get(into))
        && from_unit != unit
    {
        return Err(QueryError::new(
            format!("`{from}` is in {from_unit}, and `{into}` in {unit}"),
            format!(
                "import its file again with the column named `{into}`, which converts the values"
            ),
        ));
    }
    Ok(())
}

/// Applies a statement that has succeeded to the descriptions of the recording in `dir`.
pub(super) fn follow(
    dir: &Path,
    database: &str,
    statement: &Statement,
) -> Result<(), DocumentsError> {
    match statement {
        Statement::AlterTable {
            table: Measurement { which: Which::Name(table), .. },
            alteration,
            ..
        } => alter(dir, database, table, alteration),
        Statement::DropMeasurement(table) => forget(dir, database, table),
        Statement::DropDatabase(dropped) => {
            let tables = Descriptions::read(dir)?.tables_of(dropped);
            tables.iter().try_for_each(|table| forget(dir, dropped, table))
        }
        _ => Ok(()),
    }
}

fn alter(
    dir: &Path,
    database: &str,
    table: &str,
    alteration: &Alteration,
) -> Result<(), DocumentsError> {
    if let Alteration::RenameTo(new_name) = alteration {
        let description = Descriptions::read(dir)?.of(database, table);
        change(dir, database, new_name, |successor| *successor = description)?;
        return forget(dir, database, table);
    }
    change(dir, database, table, |description| match alteration {
        Alteration::SetMachine(columns) => description.machine.clone_from(columns),
        Alteration::DropColumns(columns) => {
            columns.iter().for_each(|(name, _if_exists)| description.drop_field(name));
        }
        Alteration::RenameColumn { from, to } | Alteration::MergeColumn { from, into: to } => {
            description.rename_field(from, to);
        }
        _ => {}
    })
}
