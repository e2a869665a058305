//! Flux, the query language of InfluxDB 2: the commonly used subset.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! [`execute`] parses and evaluates a query, reads the data through InfluxQL statements that the
//! caller runs, and writes the annotated CSV that InfluxDB 2 clients read. `syntax` has the lexer,
//! parser and AST. `evaluate` turns the AST into streams, `source` pushes down what InfluxQL can
//! do, and `transform` applies the rest in memory.
//!
//! ```
//! use tidewire_flux::{Options, Request, execute};
//! use tidewire_influxql::result::{QueryResult, Series};
//! use tidewire_influxql::statement::Statement;
//! use tidewire_influxql::{QueryError, Value};
//!
//! // One measurement `pump` with one field `flow`, which has two values.
//! let mut run = |statement: &Statement, database: &str| -> Result<QueryResult, QueryError> {
//!     assert_eq!(database, "plant");
//!     let values = match statement {
//!         Statement::Show(_) => vec![Value::from("flow"), Value::from("float")],
//!         _ => vec![Value::Time(0), Value::Float(1.5), Value::Time(1), Value::Float(2.0)],
//!     };
//!     let columns = vec![String::new(), String::new()];
//!     Ok(Series { name: Some("pump".into()), tags: vec![], columns, values }.into())
//! };
//! let request = Request::new("from(bucket: \"plant\") |> range(start: 0, stop: 60)");
//! let mut csv = Vec::new();
//! execute(&request, &Options::default(), &mut run, &mut csv)?;
//! assert_eq!(
//!     String::from_utf8(csv)?.replace("\r\n", "\n"),
//!     "\
//! ,result,table,_start,_stop,_time,_value,_field,_measurement
//! ,_result,0,1970-01-01T00:00:00Z,1970-01-01T00:01:00Z,1970-01-01T00:00:00Z,1.5,flow,pump
//! ,_result,0,1970-01-01T00:00:00Z,1970-01-01T00:01:00Z,1970-01-01T00:00:00.000000001Z,2,flow,pump
//!
//! "
//! );
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # What differs from InfluxDB 2
//!
//! - `median()` and `quantile()` are exact, where InfluxDB estimates them for many values.
//! - Line feeds in strings stay as they are. InfluxDB converts them to CR LF.
//! - Tables come in the order of their group keys where InfluxDB's order is unspecified.
//! - An error about a column lists the existing columns.

mod csv;
mod deprecated;
mod error;
mod evaluate;
mod formula;
mod merge;
mod request;
mod source;
mod syntax;
mod table;
mod time;
mod transform;
mod value;

use std::io::Write;

use tidewire_influxql::QueryError;
use tidewire_influxql::result::QueryResult;
use tidewire_influxql::statement::Statement;

#[allow(deprecated)]
pub use deprecated::*;
pub use error::FluxError;
pub use request::Request;
/// The time of `now()`, and the limits of a result.
pub use tidewire_influxql::Options;

/// Runs an InfluxQL statement on the named database. `SHOW DATABASES` has no database.
pub type StatementRunner<'a> = dyn FnMut(&Statement, &str) -> Result<QueryResult, QueryError> + 'a;

/// Runs a query, and writes its result as annotated CSV.
///
/// If it fails after a part is written, the result ends with an error table, as InfluxDB 2 clients
/// expect.
///
/// # Errors
/// The query is invalid or reading fails before anything is written; or writing to `out` fails.
pub fn execute(
    request: &Request,
    options: &Options,
    run_statement: &mut StatementRunner<'_>,
    out: &mut dyn Write,
) -> Result<(), FluxError> {
    let locate = |failure: error::Failure| failure.locate(&request.text);
    let now = request.now.unwrap_or(options.now);
    let externs = syntax::parse_extern(&request.externs).map_err(locate)?;
    let statements = syntax::parse(&request.text).map_err(locate)?;
    let yields = evaluate::evaluate(externs, &statements, now).map_err(locate)?;

    let limits = table::TableLimits { rows: options.most_rows, bytes: options.most_bytes };
    let mut reader = source::StreamReader { run_statement, limits };
    let mut writer = csv::CsvWriter::new(out, &request.dialect);
    for result in &yields {
        match reader.read(&result.stream).map_err(locate) {
            Ok(tables) => writer.write_result(&result.name, &tables)?,
            Err(error) if writer.has_written => {
                writer.write_error(&error.to_string())?;
                break;
            }
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
