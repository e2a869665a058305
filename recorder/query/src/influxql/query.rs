//! Runs one read-only InfluxQL statement for the [`Engine`](crate::Engine), and returns a [`Table`]
//! as SQL does. Unknown names are errors here, where InfluxDB would return no rows.

use std::sync::Arc;

use tidewire_influxql::statement::{Expr, Listing, Literal, Name, Op, Select, Show, Statement};
use tidewire_influxql::{Options, QueryError as InfluxError, SourceError, parse};
use tidewire_store::{DATABASE, StoreError};

use super::cancel::Stop;
use super::database::DatabaseSource;
use super::result::{database_list, to_table};
use super::ros_names::resolve_ros_names;
use crate::error::{QueryError, quote_hint, verb};
use crate::output::Table;
use crate::source::{Catalog, ReadScope};

/// The memory that one row of an aggregate may need.
const ROW_BYTES: usize = 200;

/// The copies of a result in memory: as read, as series and as a table.
const RESULT_COPIES: usize = 3;

/// Runs one statement within `memory` bytes. The scope's database applies unless the statement names
/// one.
pub(crate) fn query(
    text: &str,
    catalog: Catalog,
    scope: &ReadScope,
    memory: usize,
    stop: &Stop<'_>,
) -> Result<Table, QueryError> {
    let catalog = Arc::new(catalog);
    let mut statement = parse_read_only(text, &catalog)?;
    if let (Statement::Select(select), Some(end)) = (&mut statement, scope.end()) {
        end_before(select, end);
    }
    if let Statement::Show(Show { what: Listing::Databases, .. }) = statement {
        catalog.require_all().map_err(QueryError::of_cluster)?;
        let databases = to_table(&database_list(catalog.databases()), Vec::new())?;
        return Ok(databases.with_missing(catalog.diagnostics.missing_data()));
    }

    let statement = &*resolve_ros_names(&statement, &|name| catalog.ros_topic(name));
    let name = statement.database().or(scope.database()).unwrap_or(DATABASE);
    let database = open_database(&catalog, name, memory)?;
    if let Statement::Show(show) = statement {
        database.check_show(show)?;
    }

    let mut options = Options { strict: true, ..Options::default() };
    options.most_rows = options.most_rows.min(memory / ROW_BYTES);
    options.most_bytes = memory / RESULT_COPIES;
    // If windows went on until now, an old recording would have countless empty ones after its end.
    if let Statement::Select(select) = statement {
        options.end = database.end_time(select, options.now);
    }

    let result =
        database.run(statement, &options, stop).map_err(|error| convert_error(error, memory))?;
    let mut notes = database.notes(result.series.is_empty());
    notes.extend(catalog.diagnostics.warnings());
    Ok(to_table(&result, notes)?.with_missing(catalog.diagnostics.missing_data()))
}

/// Adds `time < end` to the condition, which also applies to subqueries.
fn end_before(select: &mut Select, end: i64) {
    let time = Expr::Name(Name { name: "time".to_owned(), kind: None });
    let is_earlier = Expr::Binary(Op::Less, time.into(), Expr::Literal(Literal::Time(end)).into());
    select.condition = Some(match select.condition.take() {
        Some(condition) => Expr::Binary(Op::And, condition.into(), is_earlier.into()),
        None => is_earlier,
    });
}

/// Parses a text that must be a single statement, and must not modify anything.
fn parse_read_only(text: &str, catalog: &Catalog) -> Result<Statement, QueryError> {
    let mut statements = parse(text).map_err(|mut error| {
        error.help = quote_hint(text, &catalog.names()).or(error.help);
        QueryError::InfluxQl(error)
    })?;
    if statements.len() != 1 {
        return Err(QueryError::Plan(format!(
            "these are {} statements\n  hint: run them one by one",
            statements.len()
        )));
    }
    let statement = statements.remove(0);
    if statement.is_change() {
        return Err(QueryError::Plan(format!(
            "a recording is read-only: SELECT and SHOW work, {} does not",
            verb(text)
        )));
    }
    Ok(statement)
}

fn open_database(
    catalog: &Arc<Catalog>,
    name: &str,
    memory: usize,
) -> Result<DatabaseSource, QueryError> {
    match DatabaseSource::new(catalog.clone(), name, memory) {
        Ok(database) => Ok(database.strict()),
        Err(InfluxError::Read(source)) => Err(unwrap_source_error(source)),
        Err(error) => {
            let names: Vec<&str> =
                catalog.databases().databases.keys().map(String::as_str).collect();
            Err(QueryError::Plan(format!("{error}\n  hint: there are {}", names.join(", "))))
        }
    }
}

/// Converts an error of the executor, with a hint if the limit on memory has caused it.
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
        InfluxError::Read(source) => unwrap_source_error(source),
        other => QueryError::Plan(other.to_string()),
    }
}

/// Recovers an error of this crate's tables, which the executor has passed on in a box.
fn unwrap_source_error(source: SourceError) -> QueryError {
    let source = match source.downcast::<QueryError>() {
        Ok(error) => return *error,
        Err(source) => source,
    };
    match source.downcast::<StoreError>() {
        Ok(error) if matches!(*error, StoreError::GroupUnavailable { .. }) => {
            QueryError::of_cluster(*error)
        }
        Ok(error) => QueryError::Plan(error.to_string()),
        Err(source) => QueryError::Plan(source.to_string()),
    }
}
