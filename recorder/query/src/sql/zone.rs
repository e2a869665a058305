//! Time zones by name.

use std::ops::ControlFlow;

use datafusion::arrow::array::timezone::Tz;
use datafusion::sql::sqlparser::ast::{Expr, Statement, Value, visit_expressions};
use jiff::fmt::temporal::DateTimeParser;
use jiff::tz::TimeZone;

use crate::error::QueryError;

/// Rejects an unknown zone, for which the planner would silently use UTC.
pub(crate) fn check(statement: &Statement) -> Result<(), QueryError> {
    let unknown = visit_expressions(statement, |expr| match of(expr) {
        Some(zone) if zone.parse::<Tz>().is_err() => ControlFlow::Break(zone.to_owned()),
        _ => ControlFlow::Continue(()),
    });
    let ControlFlow::Break(zone) = unknown else { return Ok(()) };
    Err(QueryError::Plan(format!(
        "there is no time zone '{zone}'\n  hint: write its name as 'Europe/Berlin' or 'UTC' is written, \
         or an offset such as '+05:30'"
    )))
}

/// The zone of an Arrow timestamp type: a name or an offset.
pub(crate) fn named(name: &str) -> Option<TimeZone> {
    match name {
        "UTC" => Some(TimeZone::UTC),
        _ => DateTimeParser::new().parse_time_zone(name).ok(),
    }
}

fn of(expr: &Expr) -> Option<&str> {
    let Expr::AtTimeZone { time_zone, .. } = expr else { return None };
    let Expr::Value(value) = &**time_zone else { return None };
    match &value.value {
        Value::SingleQuotedString(zone) => Some(zone),
        _ => None,
    }
}
