//! Time zones: `option location`, the argument `location`, and the package `timezone`.

use jiff::tz::{Offset as UtcOffset, TimeZone};
use tidewire_influxql::Value;

use super::Term;
use super::arguments::Arguments;
use crate::error::{Failure, Offset, Result};
use crate::time::Duration;

pub(super) const PACKAGE: &str = "timezone";
pub(super) const FUNCTIONS: [&str; 2] = ["fixed", "location"];

/// A location as Flux has it.
fn record(zone: std::sync::Arc<str>, offset: Duration) -> Term {
    let zone = ("zone".into(), Term::Value(Value::Text(zone)));
    Term::Record([zone, ("offset".into(), Term::Duration(offset))].into())
}

pub(super) fn utc() -> Term {
    record("UTC".into(), Duration::default())
}

/// Calls one of [`FUNCTIONS`].
pub(super) fn call(of: &mut Arguments) -> Result<Term> {
    let argument = if of.name == "fixed" { "offset" } else { "name" };
    let location = match of.require(argument)? {
        (_, Term::Duration(offset)) if argument == "offset" => record("UTC".into(), offset),
        (_, Term::Value(Value::Text(name))) if argument == "name" => {
            record(name, Duration::default())
        }
        (at, _) => return Err(invalid(at)),
    };
    zone(&location, of.at).map(|_| location)
}

pub(super) fn zone(location: &Term, at: Offset) -> Result<TimeZone> {
    let Term::Record(members) = location else { return Err(invalid(at)) };
    let member = |name: &str| members.iter().find(|(own, _)| **own == *name).map(|(_, term)| term);
    let (Some(Term::Value(Value::Text(name))), Some(Term::Duration(offset))) =
        (member("zone"), member("offset"))
    else {
        return Err(invalid(at));
    };
    let seconds = i32::try_from(offset.ns / 1_000_000_000).ok().filter(|_| offset.months == 0);
    match (&**name, seconds.and_then(|seconds| UtcOffset::from_seconds(seconds).ok())) {
        ("UTC", Some(offset)) => Ok(TimeZone::fixed(offset)),
        (_, Some(UtcOffset::UTC)) => TimeZone::get(name).map_err(|_| {
            Failure::new(at, format!("there is no time zone {name:?}"))
                .help("write a name such as \"Europe/Berlin\"")
        }),
        _ => Err(invalid(at)),
    }
}

fn invalid(at: Offset) -> Failure {
    Failure::new(at, "a location is a named time zone, or an offset from UTC of up to a day")
        .help("write timezone.location(name: \"Europe/Berlin\") or timezone.fixed(offset: -8h)")
}
