//! Validates time zones.

use std::ops::ControlFlow;

use datafusion::arrow::array::timezone::Tz;
use datafusion::sql::sqlparser::ast::{Expr, Statement, Value, visit_expressions};

use crate::error::QueryError;

/// Rejects an unknown zone, for which the planner would silently use UTC.
pub(crate) fn check(statement: &Statement) -> Result<(), QueryError> {
    let unknown = visit_expressions(statement, |expr| match named(expr) {
        Some(zone) if zone.parse::<Tz>().is_err() => ControlFlow::Break(zone.to_owned()),
        _ => ControlFlow::Continue(()),
    });
    let ControlFlow::Break(zone) = unknown else { return Ok(()) };
    Err(QueryError::Plan(format!(
        "there is no time zone '{zone}'\n  hint: write its name as 'Europe/Berlin' or 'UTC' is written, \
         or an offset such as '+05:30'"
    )))
}

fn named(expr: &Expr) -> Option<&str> {
    let Expr::AtTimeZone { time_zone, .. } = expr else { return None };
    let Expr::Value(value) = &**time_zone else { return None };
    match &value.value {
        Value::SingleQuotedString(zone) => Some(zone),
        _ => None,
    }
}
