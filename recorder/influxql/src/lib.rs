//! InfluxQL, the query language of InfluxDB 1: from the text of a statement to its answer.
//!
//! The tables belong to the caller, who describes them by the traits [`Source`] and [`Table`]. This
//! crate stores nothing, knows no network and uses no other crate of Tidewire. [`parse()`] reads a
//! text, [`run()`] answers one statement of it, and [`answer::json`] writes answers as InfluxDB
//! does. Statements that change something are parsed for the caller to carry out; [`affected`]
//! finds what a `DELETE` means. Start reading at `source`, then `plan` and `run/select`.
//!
//! ```
//! use tidewire_influxql::answer::{Epoch, json};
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
//! Answers are the same, with these exceptions. Here they are what one expects:
//!
//! - Numbers: dividing by 0 gives nothing. Whole numbers that outgrow 64 bits become floating point
//!   numbers, `abs()` makes them positive, and dividing them in a subquery does not cut the result
//!   off.
//! - The order of time: with `ORDER BY time DESC`, `fill(previous)` still takes the value of the
//!   time before, `integral()` is no other than without, and the rows of `top()` and `bottom()`
//!   descend as well.
//! - `OFFSET` and `SOFFSET` work alone. `LIMIT` and `fill()` in a subquery look at each of its
//!   series.
//! - `SLIMIT` counts the groups that have rows in the range of time.
//! - `integral()` has the time that other functions have, and a first window with too few rows for
//!   `percentile()` does not end the answer.
//! - Functions of one value can stand in `WHERE`, and `SHOW MEASUREMENTS` can ask for a time.
//!
//! These are errors: a time beside an `OR`, and a retention policy that does not exist.
//!
//! With many rows of one value it is left to chance there which of them `percentile()` picks, and
//! which of equally frequent values `mode()` gives. Here early rows are preferred.
//!
//! There are no `INTO`, `sample()`, `holt_winters()` and `CARDINALITY`, no statements about the
//! server, and a statement reads one database.

pub mod answer;
mod error;
mod formula;
mod parse;
mod plan;
mod run;
mod sketch;
mod source;
pub mod statement;
mod totals;
mod value;

pub use error::{ParseError, QueryError};
pub use formula::Calculation;
pub use parse::{Parameters, parse, parse_with};
pub use run::{Affected, Options, affected, predicate, run};
pub use sketch::{ERROR, Sketch};
pub use source::{
    Cells, Chunk, Column, Field, Piece, Policy, Scan, Source, SourceError, Summary, Table, Take,
    TakePiece,
};
pub use statement::Statement;
pub use totals::Totals;
pub use value::{FieldType, Value};
