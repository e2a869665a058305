//! Resolves a `DELETE` or a `DROP SERIES`, for the caller to carry out.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use crate::error::QueryError;
use crate::plan::times::TimeRange;
use crate::run::Options;
use crate::run::series::{PolicyTable, SeriesPredicate, tables};
use crate::source::Source;
use crate::statement::{Delete, Expr, Statement};

/// Points to delete in one measurement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Affected {
    pub policy: String,
    pub measurement: String,
    /// Numbers of series, ascending.
    pub series: Vec<usize>,
    /// In nanoseconds since the Unix epoch.
    pub times: RangeInclusive<i64>,
}

/// Finds what a `DELETE`, `DROP SERIES` or `DROP MEASUREMENT` statement deletes.
///
/// # Errors
/// The condition names fields: series are selected only by tags and time. Other statements are rejected.
pub fn affected(
    statement: &Statement,
    source: &dyn Source,
    options: &Options,
) -> Result<Vec<Affected>, QueryError> {
    let mut affected = Vec::new();
    checked(statement, source, options, &mut |choice, found| {
        let (series, times) = (choice.series(&*found.table)?, choice.times.range());
        if !series.is_empty() {
            affected.push(Affected {
                policy: found.policy,
                measurement: found.name,
                series,
                times,
            });
        }
        Ok(())
    })?;
    Ok(affected)
}

/// Checks a statement that deletes, and visits each measurement that it names.
fn checked(
    statement: &Statement,
    source: &dyn Source,
    options: &Options,
    each: &mut dyn FnMut(&SeriesPredicate, PolicyTable<'_>) -> Result<(), QueryError>,
) -> Result<SeriesPredicate, QueryError> {
    let everything = Delete { from: Vec::new(), condition: None };
    let (delete, name) = match statement {
        Statement::Delete(delete) | Statement::DropSeries(delete) => (delete, None),
        Statement::DropMeasurement(name) => (&everything, Some(name)),
        _ => {
            return Err(QueryError::new("this statement deletes no points", "write DELETE FROM …"));
        }
    };
    let choice = SeriesPredicate::new(delete.condition.as_ref(), options.now)?;
    if matches!(statement, Statement::DropSeries(_)) && choice.times != TimeRange::default() {
        return Err(QueryError::new(
            "DROP SERIES deletes series at all times",
            "write DELETE to delete points of some time",
        ));
    }
    let (mut known, mut any) = (BTreeSet::new(), false);
    for found in tables(source, &delete.from)? {
        if name.is_some_and(|name| *name != found.name) {
            continue;
        }
        any = true;
        known.extend(found.table.tags().iter().cloned());
        each(&choice, found)?;
    }
    // A misspelt tag in `host != 'a'` would delete everything.
    let mut unknown = None;
    if let Some(condition) = delete.condition.as_ref().filter(|_| any) {
        condition.walk(&mut |expr| {
            let name = expr.as_name().filter(|name| !expr.is_time() && !known.contains(&name.name));
            unknown = unknown.or(name);
        });
    }
    match unknown {
        Some(name) => Err(QueryError::new(
            format!("there is no tag `{name}`, so nothing is deleted"),
            format!("there are: {}", known.into_iter().collect::<Vec<_>>().join(", ")),
        )),
        None => Ok(choice),
    }
}

/// The time range of a `DELETE` or `DROP SERIES` statement, and its condition on tags. It reads no rows.
///
/// # Errors
/// As for [`affected`].
pub fn predicate(
    statement: &Statement,
    source: &dyn Source,
    options: &Options,
) -> Result<(RangeInclusive<i64>, Option<Expr>), QueryError> {
    let choice =
        checked(statement, source, options, &mut |choice, found| choice.check(&*found.table))?;
    Ok((choice.times.range(), choice.tags))
}

/// The time range of a condition, and the rest of it with its constants folded. `now` is the time of `now()`.
///
/// # Errors
/// A time is not valid, or is joined by `OR`.
pub fn split_condition(
    condition: Option<&Expr>,
    now: i64,
) -> Result<(RangeInclusive<i64>, Option<Expr>), QueryError> {
    let choice = SeriesPredicate::new(condition, now)?;
    Ok((choice.times.range(), choice.tags))
}
