//! Time zones by name.
//!
//! Two libraries read the names: Arrow, for the zone in a timestamp type, and jiff, for calendar
//! arithmetic. A statement may also use an abbreviation, or write a name in any case.

use std::ops::ControlFlow;

use datafusion::arrow::array::timezone::Tz;
use datafusion::sql::sqlparser::ast::{Expr, Statement};
use jiff::fmt::temporal::DateTimeParser;
use jiff::tz::TimeZone;

use super::temporal::literals::quoted;
use super::walk::visit_expressions_mut;
use crate::error::QueryError;

/// Abbreviations that the time zone database lacks, with PostgreSQL's offsets. They do not follow
/// daylight saving.
const ABBREVIATIONS: [(&str, &str); 20] = [
    ("Z", "UTC"),
    ("EDT", "-04:00"),
    ("CST", "-06:00"),
    ("CDT", "-05:00"),
    ("MDT", "-06:00"),
    ("PST", "-08:00"),
    ("PDT", "-07:00"),
    ("AKST", "-09:00"),
    ("AKDT", "-08:00"),
    ("BST", "+01:00"),
    ("CEST", "+02:00"),
    ("EEST", "+03:00"),
    ("MSK", "+03:00"),
    ("HKT", "+08:00"),
    ("JST", "+09:00"),
    ("KST", "+09:00"),
    ("AEST", "+10:00"),
    ("AEDT", "+11:00"),
    ("NZST", "+12:00"),
    ("NZDT", "+13:00"),
];

/// Spells the zones of `AT TIME ZONE` as Arrow does. Rejects an unknown zone, for which the planner
/// would silently use UTC.
pub(super) fn resolve(statement: &mut Statement) -> Result<(), QueryError> {
    let problem = visit_expressions_mut(statement, |expr| {
        let Expr::AtTimeZone { time_zone, .. } = expr else { return ControlFlow::Continue(()) };
        let Some(name) = quoted(time_zone) else {
            return ControlFlow::Break(format!(
                "AT TIME ZONE takes a zone in quotes, not {time_zone}"
            ));
        };
        match arrow_name(name) {
            Some(known) => *name = known,
            None => return ControlFlow::Break(format!("there is no time zone '{name}'")),
        }
        ControlFlow::Continue(())
    });
    let ControlFlow::Break(problem) = problem else { return Ok(()) };
    Err(QueryError::Plan(format!(
        "{problem}\n  hint: write its name as 'Europe/Berlin' or 'UTC' is written, or an offset such as '+05:30'"
    )))
}

/// The zone of an Arrow timestamp type: a name or an offset.
pub(crate) fn named(name: &str) -> Option<TimeZone> {
    match name {
        "UTC" => Some(TimeZone::UTC),
        _ => DateTimeParser::new().parse_time_zone(name).ok(),
    }
}

/// The name by which Arrow knows a zone.
pub(super) fn arrow_name(name: &str) -> Option<String> {
    if name.parse::<Tz>().is_ok() {
        return Some(name.to_owned());
    }
    if let Some((_, offset)) =
        ABBREVIATIONS.iter().find(|(short, _)| short.eq_ignore_ascii_case(name))
    {
        return Some((*offset).to_owned());
    }
    // Arrow minds the case of a name, and jiff does not.
    let zone = TimeZone::get(name).ok()?;
    zone.iana_name().filter(|name| name.parse::<Tz>().is_ok()).map(str::to_owned)
}
