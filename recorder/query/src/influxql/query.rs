//! One read-only statement over a recording, with the result as a [`Table`].

use std::sync::Arc;

use tidewire_influxql::statement::{Listing, Show, Statement};
use tidewire_influxql::{Options, QueryError as InfluxError, parse};
use tidewire_store::{DATABASE, StoreError};

use super::cancel::Stop;
use super::database::Database;
use super::result::{database_list, table};
use super::ros_names::resolve_ros_names;
use crate::error::{QueryError, quote_hint, verb};
use crate::output::Table;
use crate::source::Catalog;

/// The memory that one row of an aggregate may need.
const ROW_BYTES: usize = 200;

/// The copies of a result in memory: as read, as series and as a table.
const RESULT_COPIES: usize = 3;

/// Runs one statement within `memory` bytes. `database` applies unless the statement names one.
pub(crate) fn query(
    text: &str,
    catalog: Catalog,
    database: Option<&str>,
    memory: usize,
    stop: &Stop<'_>,
) -> Result<Table, QueryError> {
    let catalog = Arc::new(catalog);
    let statements = parse(text).map_err(|mut error| {
        error.help = quote_hint(text, &catalog.names()).or(error.help);
        QueryError::InfluxQl(error)
    })?;
    let [statement] = &statements[..] else {
        return Err(QueryError::Plan(format!(
            "these are {} statements\n  hint: run them one by one",
            statements.len()
        )));
    };
    if statement.is_change() {
        return Err(QueryError::Plan(format!(
            "a recording is read-only: SELECT and SHOW work, {} does not",
            verb(text)
        )));
    }
    if let Statement::Show(Show { what: Listing::Databases, .. }) = statement {
        catalog.require_all().map_err(QueryError::of_cluster)?;
        return Ok(table(&database_list(catalog.databases()), Vec::new())?
            .with_damaged(catalog.diagnostics.damaged()));
    }
    let statement = &*resolve_ros_names(statement, &|name| catalog.ros_topic(name));
    let database = statement.database().or(database).unwrap_or(DATABASE);
    let database = Database::new(catalog.clone(), database, memory)
        .map_err(|error| {
            if matches!(error, InfluxError::Read(_)) {
                return convert_error(error, memory);
            }
            let names: Vec<&str> =
                catalog.databases().databases.keys().map(String::as_str).collect();
            QueryError::Plan(format!("{error}\n  hint: there are {}", names.join(", ")))
        })?
        .strict();
    if let Statement::Show(show) = statement {
        database.check(show)?;
    }
    let mut options = Options { strict: true, ..Options::default() };
    options.most_rows = options.most_rows.min(memory / ROW_BYTES);
    options.most_bytes = memory / RESULT_COPIES;
    // Otherwise an old recording would have countless empty windows after its end.
    if let Statement::Select(select) = statement {
        options.end = database.end_time(select, options.now);
    }
    let answer =
        database.run(statement, &options, stop).map_err(|error| convert_error(error, memory))?;
    let mut notes = database.notes(answer.series.is_empty());
    notes.extend(catalog.diagnostics.warnings());
    Ok(table(&answer, notes)?.with_damaged(catalog.diagnostics.damaged()))
}

/// Unwraps this crate's error, and adds hints on memory.
fn convert_error(error: InfluxError, memory: usize) -> QueryError {
    match error {
        InfluxError::TooLong { .. } => QueryError::Plan(format!(
            "the result needs more than the {} MiB of memory it may take\n  hint: select fewer \
             columns or a shorter time, set a LIMIT, or allow more (`--memory`)",
            memory >> 20
        )),
        InfluxError::TooLarge { most } if most == memory / ROW_BYTES => {
            QueryError::Plan(format!("{error}\n  hint: more memory raises this limit (`--memory`)"))
        }
        InfluxError::Read(source) => match source.downcast::<QueryError>() {
            Ok(error) => *error,
            Err(source) => match source.downcast::<StoreError>() {
                Ok(error) if matches!(*error, StoreError::GroupUnavailable { .. }) => {
                    QueryError::of_cluster(*error)
                }
                Ok(error) => QueryError::Plan(error.to_string()),
                Err(source) => QueryError::Plan(source.to_string()),
            },
        },
        other => QueryError::Plan(other.to_string()),
    }
}
