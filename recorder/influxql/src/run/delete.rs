//! Checks a `DELETE`, `DROP SERIES` or `DROP MEASUREMENT`, and finds what it selects.
//!
//! This crate changes nothing itself. The caller deletes either the series that [`affected`] lists,
//! or by the condition that [`predicate`] returns.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use crate::error::QueryError;
use crate::run::Options;
use crate::run::series::{PolicyTable, SeriesPredicate, open_in_policies};
use crate::source::Source;
use crate::statement::{Delete, Expr, Statement};

/// Points to delete in one measurement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Affected {
    pub policy: String,
    pub measurement: String,
    /// Numbers of series, ascending.
    pub series: Vec<usize>,
    /// The times are in nanoseconds since the Unix epoch.
    pub times: RangeInclusive<i64>,
}

/// Finds what a `DELETE`, `DROP SERIES` or `DROP MEASUREMENT` statement deletes.
///
/// # Errors
/// The condition names fields: series are selected only by tags and time. Other statements are
/// rejected.
pub fn affected(
    statement: &Statement,
    source: &dyn Source,
    options: &Options,
) -> Result<Vec<Affected>, QueryError> {
    let mut affected = Vec::new();
    check_deletion(statement, source, options, &mut |predicate, measurement| {
        let series = predicate.matching_series(&*measurement.table)?;
        let times = predicate.times.range();
        if !series.is_empty() {
            affected.push(Affected {
                policy: measurement.policy,
                measurement: measurement.name,
                series,
                times,
            });
        }
        Ok(())
    })?;
    Ok(affected)
}

/// Checks a statement that deletes, and visits each measurement that it names.
fn check_deletion(
    statement: &Statement,
    source: &dyn Source,
    options: &Options,
    visit: &mut dyn FnMut(&SeriesPredicate, PolicyTable<'_>) -> Result<(), QueryError>,
) -> Result<SeriesPredicate, QueryError> {
    let everything = Delete { from: Vec::new(), condition: None };
    let (delete, only_measurement) = match statement {
        Statement::Delete(delete) | Statement::DropSeries(delete) => (delete, None),
        Statement::DropMeasurement(name) => (&everything, Some(name)),
        _ => {
            return Err(QueryError::new("this statement deletes no points", "write DELETE FROM …"));
        }
    };

    let predicate = SeriesPredicate::new(delete.condition.as_ref(), options.now)?;
    if matches!(statement, Statement::DropSeries(_)) && !predicate.times.is_unbounded() {
        return Err(QueryError::new(
            "DROP SERIES deletes series at all times",
            "write DELETE to delete points of some time",
        ));
    }

    let mut known_tags = BTreeSet::new();
    let mut has_table = false;
    for measurement in open_in_policies(source, &delete.from)? {
        if only_measurement.is_some_and(|name| *name != measurement.name) {
            continue;
        }
        has_table = true;
        known_tags.extend(measurement.table.tags().iter().cloned());
        visit(&predicate, measurement)?;
    }

    if has_table && let Some(condition) = &delete.condition {
        reject_unknown_tags(condition, known_tags)?;
    }
    Ok(predicate)
}

/// Without this check, a misspelt tag in `host != 'a'` would delete everything.
fn reject_unknown_tags(condition: &Expr, known_tags: BTreeSet<String>) -> Result<(), QueryError> {
    let mut first_unknown = None;
    condition.walk(&mut |expr| {
        if let Expr::Name(name) = expr
            && !expr.is_time()
            && !known_tags.contains(&name.name)
        {
            first_unknown.get_or_insert(name);
        }
    });
    let Some(name) = first_unknown else { return Ok(()) };

    let help = if known_tags.is_empty() {
        "there are none at all".to_owned()
    } else {
        format!("there are: {}", Vec::from_iter(known_tags).join(", "))
    };
    Err(QueryError::new(format!("there is no tag `{name}`, so nothing is deleted"), help))
}

/// The time range of a `DELETE` or `DROP SERIES` statement, and its condition on tags. It reads no
/// rows.
///
/// # Errors
/// It fails for the same reasons as [`affected`].
pub fn predicate(
    statement: &Statement,
    source: &dyn Source,
    options: &Options,
) -> Result<(RangeInclusive<i64>, Option<Expr>), QueryError> {
    let predicate = check_deletion(statement, source, options, &mut |predicate, measurement| {
        predicate.reject_fields(&*measurement.table)
    })?;
    Ok((predicate.times.range(), predicate.tags))
}

/// The time range of a condition, and the rest of it with its constants folded. `now` is the time
/// of `now()`.
///
/// # Errors
/// A time is not valid, or is joined by `OR`.
pub fn split_condition(
    condition: Option<&Expr>,
    now: i64,
) -> Result<(RangeInclusive<i64>, Option<Expr>), QueryError> {
    let predicate = SeriesPredicate::new(condition, now)?;
    Ok((predicate.times.range(), predicate.tags))
}
