//! The package `influxdata/influxdb/schema`, which lists the contents of a bucket.
//!
//! Each function expands to a stream of ordinary steps. `source::list` recognises these exact
//! sequences and answers them without reading rows, so the two files must change together.

use std::sync::Arc;

use tidewire_influxql::Value;
use tidewire_influxql::statement::Op;

use super::arguments::Arguments;
use super::{Bucket, Evaluator, Stream, StreamSource, Term, transforms};
use crate::error::Result;
use crate::formula::Formula;
use crate::time::{DAY, TimeRange};
use crate::transform::{ColumnSelection, Pivot, Transform};

/// Without `start`, a listing covers this much time before now.
const DEFAULT_LOOKBACK: i64 = 30 * DAY;

const FUNCTIONS: [&str; 8] = [
    "schema.fieldKeys",
    "schema.fieldsAsCols",
    "schema.measurementFieldKeys",
    "schema.measurementTagKeys",
    "schema.measurementTagValues",
    "schema.measurements",
    "schema.tagKeys",
    "schema.tagValues",
];

pub(super) fn find(name: &str) -> Option<&'static str> {
    FUNCTIONS.into_iter().find(|known| known.strip_prefix("schema.") == Some(name))
}

/// Calls one of [`FUNCTIONS`].
pub(super) fn call(evaluator: &mut Evaluator, args: &mut Arguments) -> Result<Term> {
    if args.function == "schema.fieldsAsCols" {
        return fields_as_columns(args);
    }

    let mut stream = Stream::new(StreamSource::Bucket(bucket(args, evaluator.now)?));
    if let Some(filter) = row_filter(evaluator, args)? {
        stream.push_step(args.position, Transform::Filter(filter))?;
    }

    let listing = match args.function {
        "schema.measurements" => list_values("_measurement".into()),
        "schema.fieldKeys" | "schema.measurementFieldKeys" => list_values("_field".into()),
        "schema.tagValues" | "schema.measurementTagValues" => {
            list_values(args.required_text("tag")?)
        }
        // Only `tagKeys` and `measurementTagKeys` remain.
        _ => list_key_names(),
    };
    for transform in listing {
        stream.push_step(args.position, transform)?;
    }
    Ok(Term::Stream(stream))
}

fn fields_as_columns(args: &mut Arguments) -> Result<Term> {
    let mut stream = args.tables()?;
    let pivot = Pivot {
        row_key: vec!["_time".into()],
        column_key: vec!["_field".into()],
        value_column: "_value".into(),
    };
    stream.push_step(args.position, Transform::Pivot(pivot))?;
    Ok(Term::Stream(stream))
}

fn bucket(args: &mut Arguments, now: i64) -> Result<Bucket> {
    let name = args.required_text("bucket")?;
    let start = args.time("start", now)?.unwrap_or(now.saturating_sub(DEFAULT_LOOKBACK));
    let stop = args.time("stop", now)?.unwrap_or(now);
    if start >= stop {
        return Err(args.error("cannot query an empty range"));
    }
    Ok(Bucket { position: args.position, name, range: Some(TimeRange { start, stop }) })
}

/// Returns the filter for the argument `measurement` or `predicate`, whichever the function takes.
fn row_filter(evaluator: &mut Evaluator, args: &mut Arguments) -> Result<Option<Formula>> {
    match args.function {
        "schema.measurements" => Ok(None),
        "schema.measurementFieldKeys"
        | "schema.measurementTagKeys"
        | "schema.measurementTagValues" => {
            let column = Formula::Column("_measurement".into());
            let name = Formula::Value(Value::Text(args.required_text("measurement")?));
            Ok(Some(Formula::Binary(Op::Equal, Box::new(column), Box::new(name))))
        }
        _ => match args.take("predicate") {
            Some(callback) => transforms::predicate(evaluator, callback).map(Some),
            None => Ok(None),
        },
    }
}

/// The steps that list the distinct values of a column.
fn list_values(column: Arc<str>) -> [Transform; 3] {
    [
        Transform::Keep(ColumnSelection::Listed(vec![column.clone()])),
        Transform::Group { columns: Vec::new(), except: false },
        Transform::Distinct(column),
    ]
}

/// The steps that list the names of all columns in group keys.
fn list_key_names() -> [Transform; 3] {
    let column: Arc<str> = "_value".into();
    [
        Transform::Keys(column.clone()),
        Transform::Keep(ColumnSelection::Listed(vec![column.clone()])),
        Transform::Distinct(column),
    ]
}
