//! From a statement to its answer.

mod calls;
mod change;
mod chosen;
mod fill;
pub(crate) mod filter;
mod fold;
mod gather;
mod group;
mod inner;
mod narrow;
mod raw;
mod read;
mod rows;
mod select;
mod show;
mod stream;
pub(crate) mod window;

use std::time::{SystemTime, UNIX_EPOCH};

use crate::answer::Answer;
use crate::error::QueryError;
use crate::plan::times::Times;
use crate::plan::{Outer, plan};
use crate::source::Source;
use crate::statement::Statement;

pub use change::{Affected, affected, predicate};

/// What a statement does not say.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// What `now()` is, in nanoseconds since 1970.
    pub now: i64,
    /// The last time of `GROUP BY time(…)` if the statement does not say. `None`: now.
    pub end: Option<i64>,
    /// Names that nothing has are errors. For InfluxDB they are fields and tags without a value.
    pub strict: bool,
    /// Larger answers are refused, and so are subqueries and functions that hold more rows in
    /// memory.
    pub most_rows: usize,
    /// The same for the values and texts of an answer or a subquery, in bytes.
    pub most_bytes: usize,
    /// The caller computes with the rows of the result, so the source is told of rows that it
    /// [misses](crate::Table::miss), as for a function or a subquery.
    pub computes: bool,
}

impl Default for Options {
    /// The time of this machine, the ways of InfluxDB, and 10 million rows of any length.
    fn default() -> Self {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Self {
            now: i64::try_from(now.as_nanos()).unwrap_or(i64::MAX),
            end: None,
            strict: false,
            most_rows: 10_000_000,
            most_bytes: usize::MAX,
            computes: false,
        }
    }
}

/// Answers `SELECT` and `SHOW`.
///
/// # Errors
/// If the statement asks for something that does not fit together, if its answer would be too
/// large, or if reading fails. Statements that change something are refused, and so is
/// `SHOW DATABASES`: they are for the caller.
pub fn run(
    statement: &Statement,
    source: &dyn Source,
    options: &Options,
) -> Result<Answer, QueryError> {
    match statement {
        Statement::Select(select) => {
            one_database(statement)?;
            let query = plan(select, source, options, Outer::default())?;
            let around = select::Around {
                times: Times::default(),
                by: &[],
                most: options.most_rows,
                bytes: options.most_bytes,
            };
            let series = select::select(&query, &around)?;
            Ok(Answer { series, zone: query.zone, ..Answer::default() })
        }
        Statement::Show(show) => {
            one_database(statement)?;
            Ok(Answer { series: show::show(show, source, options)?, ..Answer::default() })
        }
        _ => Err(QueryError::new(
            "this statement changes something",
            "send it to a server that writes",
        )),
    }
}

/// Refuses to read several databases at once.
fn one_database(statement: &Statement) -> Result<(), QueryError> {
    let named = statement.databases();
    match named.iter().find(|name| **name != named[0]) {
        Some(other) => Err(QueryError::new(
            format!("the statement reads two databases, `{}` and `{other}`", named[0]),
            "ask each of them a question of its own",
        )),
        None => Ok(()),
    }
}
