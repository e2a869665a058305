//! A recording as InfluxQL sees it: topics beside tables of rows, and answers as tables.

mod ahead;
mod cells;
mod key;
mod known;
mod read;
mod recording;
mod rows;
mod table;

use std::sync::Arc;

use tidewire_influxql::statement::{Listing, Show, Statement};
use tidewire_influxql::{Options, QueryError as Wrong, parse, run};

use crate::error::{QueryError, quote_hint, verb};
use crate::influx::{Stop, Watched};
use crate::pool::Snapshot;
use crate::table::Table;
use crate::topic::{Shape, Topic};

use recording::{Known, Recording};

/// Bytes that a row of a function's values may take on its way.
const ROW: usize = 200;

/// How often the values of an answer are in memory: as read, as answered and as a table.
const COPIES: usize = 3;

/// One database of a recording: its topics and tables of rows.
pub(crate) fn source(
    snapshot: &Arc<Snapshot>,
    database: &str,
    memory: usize,
) -> Result<Box<dyn tidewire_influxql::Source>, QueryError> {
    Ok(Box::new(Recording::new(Known::new(snapshot), Some(database), memory)?))
}

/// The samples of a topic, without its rollups.
pub(crate) fn topic(
    snapshot: &Arc<Snapshot>,
    name: &str,
    memory: usize,
) -> Option<Box<dyn tidewire_influxql::Table>> {
    let summary = snapshot.topics().into_iter().find(|topic| topic.meta.name == name)?;
    let shape = Arc::new(Shape::new(&snapshot.types(name)));
    Some(Box::new(table::Measurement::new(
        Topic::new(&summary, shape, snapshot.clone()).into(),
        memory,
    )))
}

/// Answers one statement about a recording, within so many bytes of memory.
pub(crate) fn answer(
    text: &str,
    snapshot: &Arc<Snapshot>,
    memory: usize,
    stop: &Stop<'_>,
) -> Result<Table, QueryError> {
    let known = Known::new(snapshot);
    let statements = parse(text).map_err(|mut error| {
        error.help = quote_hint(text, &known.names()).or(error.help);
        QueryError::InfluxQl(error)
    })?;
    let [statement] = &statements[..] else {
        return Err(QueryError::Plan(format!(
            "these are {} statements\n  hint: ask them one by one",
            statements.len()
        )));
    };
    if statement.is_change() {
        return Err(QueryError::Plan(format!(
            "a recording is only read: SELECT and SHOW work, {} does not",
            verb(text)
        )));
    }
    if let Statement::Show(Show { what: Listing::Databases, .. }) = statement {
        return known.databases();
    }
    let is_topic = |name: &str| known.topics.iter().any(|topic| topic.meta.name == name);
    let is_table = |name: &str| known.named.iter().any(|table| table.name.name == name);
    let statement = &*crate::influx::with_bus_names(statement, &is_topic, &is_table);
    let database = statement.database().or(snapshot.database());
    let recording = Recording::new(known, database, memory)?;
    if let Statement::Show(show) = statement {
        recording.check(show)?;
    }
    let mut options = Options { strict: true, ..Options::default() };
    options.most_rows = options.most_rows.min(memory / ROW);
    options.most_bytes = memory / COPIES;
    // Else the windows after the end of an old recording would be many, and empty.
    if let Statement::Select(select) = statement {
        options.end = recording.end(select, options.now);
    }
    let answer = run(statement, &Watched { source: &recording, stop }, &options)
        .map_err(|error| meant(error, memory))?;
    let mut notes = recording.notes(answer.series.is_empty());
    notes.extend(snapshot.damage.remarks());
    rows::table(&answer, notes).map_err(|error| QueryError::Plan(error.to_string()))
}

/// The error of this crate, if there is one inside.
fn meant(error: Wrong, memory: usize) -> QueryError {
    match error {
        Wrong::TooLong { .. } => QueryError::Plan(format!(
            "the answer needs more than the {} MiB of memory it may take\n  hint: ask for fewer \
             columns or a shorter time, set a LIMIT, or allow more (`--memory`)",
            memory >> 20
        )),
        Wrong::TooLarge { most } if most == memory / ROW => QueryError::Plan(format!(
            "{error}\n  hint: there may be more of them with more memory (`--memory`)"
        )),
        Wrong::Read(source) => match source.downcast::<QueryError>() {
            Ok(error) => *error,
            Err(source) => QueryError::Plan(source.to_string()),
        },
        other => QueryError::Plan(other.to_string()),
    }
}
