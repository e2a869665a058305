//! The executor: from a statement to its result.
//!
//! `select` drives a `SELECT`. It binds the plan to each table (`bind`) and groups their series
//! (`filter`, `group`). Then it either reads the rows of each group (`raw`) or computes functions
//! of them (`calls`), and evaluates the columns (`rows`). `show` and `delete` need only to know
//! which series exist (`series`).

mod aggregate;
mod bind;
mod calls;
mod delete;
mod fill;
mod filter;
mod group;
mod narrow;
mod raw;
mod rows;
mod scan;
mod select;
mod series;
mod show;
mod subquery;
mod transform;
pub(crate) mod window;

use tidewire_text::duration::system_time_ns;

use crate::error::QueryError;
use crate::plan::times::TimeRange;
use crate::plan::{InheritedClauses, plan_select};
use crate::result::QueryResult;
use crate::source::Source;
use crate::statement::Statement;

pub use delete::{Affected, affected, predicate, split_condition};

/// The clock and the limits with which a statement runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// The time of `now()`, in nanoseconds since the Unix epoch.
    pub now: i64,
    /// The end of `GROUP BY time(…)` if the statement has none. `None`: now.
    pub end: Option<i64>,
    /// Unknown names are errors. InfluxDB treats them as fields and tags without a value.
    pub strict: bool,
    /// The maximum rows of a result, and of what subqueries and functions hold in memory.
    pub most_rows: usize,
    /// The maximum bytes of the values and column names of a result or a subquery.
    pub most_bytes: usize,
    /// The caller computes with the rows of the result, so the source is notified through
    /// [`miss`](crate::Table::miss), as for a function or a subquery.
    pub computes: bool,
}

impl Default for Options {
    /// The system clock, InfluxDB's behaviour, and 10 million rows of any length.
    fn default() -> Self {
        Self {
            now: system_time_ns(),
            end: None,
            strict: false,
            most_rows: 10_000_000,
            most_bytes: usize::MAX,
            computes: false,
        }
    }
}

/// Executes `SELECT` and `SHOW`.
///
/// # Errors
/// The statement is semantically invalid, its result would be too large, or reading fails.
/// Statements that change something are rejected, and so is `SHOW DATABASES`: they are for the
/// caller.
pub fn run(
    statement: &Statement,
    source: &dyn Source,
    options: &Options,
) -> Result<QueryResult, QueryError> {
    match statement {
        Statement::Select(select) => {
            require_one_database(statement)?;
            let plan = plan_select(select, source, options, InheritedClauses::default())?;
            let constraints = select::OuterConstraints {
                times: TimeRange::default(),
                group_tags: &[],
                max_rows: options.most_rows,
                max_bytes: options.most_bytes,
            };
            let series = select::run_select(&plan, &constraints)?;
            Ok(QueryResult { series, zone: plan.zone, ..QueryResult::default() })
        }
        Statement::Show(show) => {
            require_one_database(statement)?;
            Ok(QueryResult {
                series: show::run_show(show, source, options)?,
                ..QueryResult::default()
            })
        }
        _ => Err(QueryError::new(
            "this statement modifies data",
            "send it to a server that accepts writes",
        )),
    }
}

/// Rejects a statement that reads several databases.
fn require_one_database(statement: &Statement) -> Result<(), QueryError> {
    let databases = statement.databases();
    match databases.iter().find(|name| **name != databases[0]) {
        Some(other) => Err(QueryError::new(
            format!("the statement reads two databases, `{}` and `{other}`", databases[0]),
            "send a separate query to each of them",
        )),
        None => Ok(()),
    }
}
