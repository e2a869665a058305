//! InfluxQL, the query language of InfluxDB 1: parser, planner and executor.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! The caller supplies the data through the traits [`Source`] and [`Table`]. [`parse()`] turns a
//! query into [statements](statement), [`run()`] executes one of them, and [`result::json`] writes
//! results as InfluxDB does. Statements that change something are parsed for the caller to carry
//! out; [`affected`] finds what a `DELETE` selects.
//!
//! A `SELECT` passes through the modules `parse` (text to syntax tree), `plan` (checks, names and
//! types) and `run` (rows). `formula` evaluates the expressions of single rows. Start reading at
//! `source`, then `plan` and `run/select`.
//!
//! ```
//! use tidewire_influxql::result::{Epoch, json};
//! use tidewire_influxql::{
//!     Cells, Chunk, Column, Field, FieldType, Options, Scan, Source, SourceError, Table, Take,
//!     parse, run,
//! };
//!
//! /// One measurement with one series: a value every second.
//! struct Pump(Vec<String>, Vec<Field>);
//!
//! impl Source for Pump {
//!     fn measurements(&self, _policy: Option<&str>) -> Result<Vec<String>, SourceError> {
//!         Ok(vec!["pump".into()])
//!     }
//!     fn table(
//!         &self,
//!         _policy: Option<&str>,
//!         name: &str,
//!     ) -> Result<Option<Box<dyn Table + '_>>, SourceError> {
//!         Ok(if name == "pump" { Some(Box::new(self)) } else { None })
//!     }
//! }
//!
//! impl Table for &Pump {
//!     fn tags(&self) -> &[String] {
//!         &self.0
//!     }
//!     fn fields(&self) -> &[Field] {
//!         &self.1
//!     }
//!     fn series(&self) -> usize {
//!         1
//!     }
//!     fn tag(&self, _series: usize, _tag: usize) -> &str {
//!         "oslo"
//!     }
//!     fn scan(&self, scan: &Scan<'_>, take: &mut Take<'_>) -> Result<(), SourceError> {
//!         let times = (0..60).map(|second| second * 1_000_000_000);
//!         let times: Vec<i64> = times.filter(|time| scan.times.contains(time)).collect();
//!         let flow: Vec<f64> = times.iter().map(|time| (time / 1_000_000_000) as f64).collect();
//!         let column = Column { cells: Cells::Float(&flow), valid: None };
//!         for series in scan.series {
//!             let columns = vec![column; scan.fields.len()];
//!             let _ = take(*series, &Chunk { times: &times, columns: &columns });
//!         }
//!         Ok(())
//!     }
//! }
//!
//! let pump = Pump(vec!["site".into()], vec![Field::new("flow", FieldType::Float)]);
//! let text = "SELECT mean(flow) FROM pump WHERE time < 1m GROUP BY time(20s), site; SHOW SERIES";
//! let answers: Vec<_> =
//!     parse(text)?.iter().map(|statement| run(statement, &pump, &Options::default())).collect();
//! let json: serde_json::Value = serde_json::from_slice(&json(&answers, Epoch::Seconds))?;
//! let series = &json["results"][0]["series"][0];
//! assert_eq!(series["tags"]["site"], "oslo");
//! assert_eq!(series["values"], serde_json::json!([[0, 9.5], [20, 29.5], [40, 49.5]]));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # What differs from InfluxDB 1.6
//!
//! Results are the same, with these exceptions, where they are what a user would expect:
//!
//! - Numbers: dividing by 0 gives null. Integers that overflow 64 bits become floats, `abs()` makes
//!   them positive, and dividing them in a subquery does not truncate.
//! - Time order: with `ORDER BY time DESC`, `fill(previous)` still takes the earlier value,
//!   `integral()` is the same as without, and the rows of `top()` and `bottom()` descend as well.
//! - `OFFSET` and `SOFFSET` work alone. `LIMIT` and `fill()` in a subquery apply to each of its
//!   series.
//! - `SLIMIT` counts the groups that have rows in the time range.
//! - `integral()` has the same timestamp as other functions, and a first window with too few rows
//!   for `percentile()` does not end the result.
//! - Scalar functions are allowed in `WHERE`, and `SHOW MEASUREMENTS` accepts a time range.
//!
//! These are errors: a time beside an `OR`, and a retention policy that does not exist.
//!
//! Among rows of equal value, InfluxDB leaves unspecified which one `percentile()` selects, and
//! which of equally frequent values `mode()` returns. Here early rows are preferred.
//!
//! There are no `INTO`, `sample()`, `holt_winters()` and `CARDINALITY`, no statements about the
//! server, and a statement reads one database.

pub mod calendar;
mod deprecated;
mod error;
mod formula;
mod parse;
mod plan;
pub mod result;
mod run;
mod sketch;
mod source;
pub mod statement;
mod totals;
mod value;

#[allow(deprecated)]
pub use deprecated::*;
pub use error::{ParseError, QueryError};
pub use formula::Calculation;
pub use parse::{Parameters, parse, parse_with};
pub use run::{Affected, Options, affected, predicate, run, split_condition};
pub use sketch::{ERROR, Sketch};
pub use source::{
    Cells, Chunk, Column, Field, Piece, Policy, Scan, Source, SourceError, Summary, Table, Take,
    TakePiece, Windows,
};
pub use statement::Statement;
pub use totals::Totals;
pub use value::{FieldType, Value};
