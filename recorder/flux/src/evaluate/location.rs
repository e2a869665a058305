//! Time zones: `option location`, the argument `location`, and the package `timezone`.
//!
//! In Flux, a *location* is a record such as `{zone: "Europe/Berlin", offset: 0h}`. It may have
//! either a named zone or an offset here, but not both.

use jiff::tz::{Offset as UtcOffset, TimeZone};
use tidewire_influxql::Value;

use super::arguments::Arguments;
use super::term::{Term, find_member};
use crate::error::{Failure, QueryOffset, Result};
use crate::time::{Duration, SECOND};

pub(super) const PACKAGE: &str = "timezone";
pub(super) const FUNCTIONS: [&str; 2] = ["fixed", "location"];

fn record(zone: std::sync::Arc<str>, offset: Duration) -> Term {
    let zone = ("zone".into(), Term::Value(Value::Text(zone)));
    let offset = ("offset".into(), Term::Duration(offset));
    Term::Record([zone, offset].into())
}

pub(super) fn utc() -> Term {
    record("UTC".into(), Duration::default())
}

/// Calls `timezone.fixed(offset: …)` or `timezone.location(name: …)`.
pub(super) fn call(args: &mut Arguments) -> Result<Term> {
    let is_fixed = args.function == "fixed";
    let argument = args.require(if is_fixed { "offset" } else { "name" })?;
    let location = match argument.term {
        Term::Duration(offset) if is_fixed => record("UTC".into(), offset),
        Term::Value(Value::Text(name)) if !is_fixed => record(name, Duration::default()),
        _ => return Err(invalid(argument.position)),
    };

    // An invalid location is reported at this call, not where it is used.
    to_zone(&location, args.position)?;
    Ok(location)
}

pub(super) fn to_zone(location: &Term, position: QueryOffset) -> Result<TimeZone> {
    let Some((name, offset)) = name_and_offset(location) else { return Err(invalid(position)) };
    if name == "UTC" {
        return Ok(TimeZone::fixed(offset));
    }
    if offset != UtcOffset::UTC {
        return Err(invalid(position));
    }
    TimeZone::get(name).map_err(|_| {
        Failure::new(position, format!("there is no time zone {name:?}"))
            .help("write a name such as \"Europe/Berlin\"")
    })
}

fn name_and_offset(location: &Term) -> Option<(&str, UtcOffset)> {
    let Term::Record(members) = location else { return None };
    let Term::Value(Value::Text(name)) = find_member(members, "zone")? else { return None };
    let Term::Duration(Duration { months: 0, ns }) = find_member(members, "offset")? else {
        return None;
    };
    let seconds = i32::try_from(ns / SECOND).ok()?;
    Some((name, UtcOffset::from_seconds(seconds).ok()?))
}

fn invalid(position: QueryOffset) -> Failure {
    Failure::new(position, "a location is a named time zone, or an offset from UTC of up to a day")
        .help("write timezone.location(name: \"Europe/Berlin\") or timezone.fixed(offset: -8h)")
}
