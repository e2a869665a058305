//! Finds and calls built-in functions.
//!
//! No call reads data: a *stream* is only a plan, with a source and steps. The functions that begin
//! or end a stream, or compute a single value, are in this file. Those that add steps to a stream
//! are in `transforms`.

use tidewire_influxql::Value;
use tidewire_influxql::calendar::{Buckets, Length};

use super::arguments::Arguments;
use super::{
    Bucket, DEFAULT_RESULT, Evaluator, Stream, StreamSource, Term, fold_constants, location,
    schema, transforms,
};
use crate::error::{Failure, Result};
use crate::formula::Formula;
use crate::table::ColumnKind;
use crate::time::{DAY, TimeRange};
use crate::transform::Transform;
use crate::value::{convert, failure_at};

/// The functions that need no import. Each has an arm in [`call`] or in [`transforms::build`].
#[rustfmt::skip]
const BUILTINS: [&str; 52] = [
    "aggregateWindow", "bool", "bottom", "buckets", "contains", "count", "cumulativeSum",
    "derivative", "difference", "distinct", "drop", "duplicate", "fill", "filter", "first",
    "float", "from", "group", "int", "keep", "keys", "last", "limit", "map", "max", "mean",
    "median", "min", "now", "pivot", "quantile", "range", "rename", "set", "sort", "spread",
    "stddev", "string", "sum", "tail", "time", "toBool", "toFloat", "toInt", "toString", "toTime",
    "toUInt", "today", "top", "uint", "window", "yield",
];

/// Returns the name under which [`call`] knows a function. `package` is an import path, or empty.
pub(super) fn find(package: &str, name: &str) -> Option<&'static str> {
    match package {
        "" | "influxdata/influxdb" => BUILTINS.into_iter().find(|known| *known == name),
        "influxdata/influxdb/schema" | "influxdata/influxdb/v1" => schema::find(name),
        location::PACKAGE => location::FUNCTIONS.into_iter().find(|known| *known == name),
        _ => None,
    }
}

pub(super) fn call(evaluator: &mut Evaluator, mut args: Arguments) -> Result<Term> {
    let term = match args.function {
        "from" => from(&mut args)?,
        "buckets" => Term::Stream(Stream::new(StreamSource::Buckets)),
        "range" => range(evaluator, &mut args)?,
        "yield" => yield_result(evaluator, &mut args)?,
        "fixed" | "location" => location::call(&mut args)?,
        "now" => Term::Value(Value::Time(evaluator.now)),
        "today" => today(evaluator),
        "bool" => convert_to(ColumnKind::Boolean, &mut args)?,
        "float" => convert_to(ColumnKind::Double, &mut args)?,
        "int" => convert_to(ColumnKind::Long, &mut args)?,
        "string" => convert_to(ColumnKind::Text, &mut args)?,
        "time" => convert_to(ColumnKind::Time, &mut args)?,
        "uint" => convert_to(ColumnKind::UnsignedLong, &mut args)?,
        "contains" => contains(&mut args)?,
        name if name.starts_with("schema.") => schema::call(evaluator, &mut args)?,
        _ => {
            let mut stream = args.tables()?;
            for transform in transforms::build(evaluator, &mut args)? {
                stream.push_step(args.position, transform)?;
            }
            Term::Stream(stream)
        }
    };
    args.reject_unused()?;
    Ok(term)
}

fn from(args: &mut Arguments) -> Result<Term> {
    // The ID of a bucket is its name.
    let name = if let Some(name) = args.text("bucket")? {
        name
    } else if let Some(id) = args.text("bucketID")? {
        id
    } else {
        return Err(args.missing("bucket").help("write from(bucket: \"tidewire\")"));
    };
    if name.is_empty() {
        return Err(args.error("the bucket has no name"));
    }

    let bucket = Bucket { position: args.position, name, range: None };
    Ok(Term::Stream(Stream::new(StreamSource::Bucket(bucket))))
}

fn range(evaluator: &Evaluator, args: &mut Arguments) -> Result<Term> {
    let mut stream = args.tables()?;
    let start = args.time("start", evaluator.now)?;
    let stop = args.time("stop", evaluator.now)?.unwrap_or(evaluator.now);
    let Some(start) = start else {
        return Err(args.missing("start").help("write range(start: -1h)"));
    };
    if start >= stop {
        let help = "`start` must be before `stop`, which is now if it is not given";
        return Err(args.error("cannot query an empty range").help(help));
    }

    // The range becomes part of the source, ahead of all steps. Only filters allow that swap.
    let has_only_filters =
        stream.steps.iter().all(|step| matches!(step.transform, Transform::Filter(_)));
    match &mut stream.source {
        StreamSource::Bucket(bucket) if bucket.range.is_none() && has_only_filters => {
            bucket.range = Some(TimeRange { start, stop });
            Ok(Term::Stream(stream))
        }
        _ => Err(args
            .error("`range` is allowed only once, right after from()")
            .help("later on filter by time: |> filter(fn: (r) => r._time >= …)")),
    }
}

/// `yield()` makes a stream a result of the query, and passes it on.
fn yield_result(evaluator: &mut Evaluator, args: &mut Arguments) -> Result<Term> {
    let mut stream = args.tables()?;
    let name = args.text_or("name", DEFAULT_RESULT)?;
    if stream.source == StreamSource::Windows {
        return Err(args.error("`yield` is not allowed in aggregateWindow()"));
    }
    evaluator.add_result(name, stream.clone(), args.position)?;
    stream.is_yielded = true;
    Ok(Term::Stream(stream))
}

/// The start of the current day in the query's time zone.
fn today(evaluator: &Evaluator) -> Term {
    let days = Buckets::new(Length::Nanoseconds(DAY), 0, Some(evaluator.zone.clone()));
    let (midnight, _) = days.around(evaluator.now);
    Term::Value(Value::Time(midnight))
}

/// `float(v: …)` and similar functions convert a constant at once, and a row's value later.
fn convert_to(kind: ColumnKind, args: &mut Arguments) -> Result<Term> {
    let input = args.require("v")?;
    Ok(match input.term.into_formula(input.position)? {
        Formula::Value(value) => {
            Term::Value(convert(value, kind).map_err(failure_at(input.position))?)
        }
        formula => Term::Formula(Formula::Convert(kind, Box::new(formula))),
    })
}

fn contains(args: &mut Arguments) -> Result<Term> {
    let value = args.require("value")?;
    let set = args.require("set")?;
    let Term::Array(items) = &set.term else {
        let message = format!("`set` must be an array, not {}", set.term.describe());
        return Err(Failure::new(set.position, message));
    };

    let mut members = Vec::new();
    for item in items.iter() {
        let Term::Value(member) = item else {
            let message = format!("{} cannot be in `set`", item.describe());
            return Err(Failure::new(set.position, message));
        };
        members.push(member.clone());
    }

    let value = value.term.into_formula(value.position)?;
    fold_constants(Formula::In(Box::new(value), members.into()), set.position)
}
