//! The package `influxdata/influxdb/schema`, which lists the contents of a bucket.

use std::sync::Arc;

use tidewire_influxql::Value;
use tidewire_influxql::statement::Op;

use super::arguments::Arguments;
use super::{Bucket, Evaluator, Source, Stream, Term};
use crate::error::{Failure, Result};
use crate::formula::Formula;
use crate::transform::{ColumnSelection, Transform};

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

pub(super) fn call(evaluator: &mut Evaluator, of: &mut Arguments) -> Result<Term> {
    let at = of.at;
    if of.name == "schema.fieldsAsCols" {
        let mut stream = of.tables()?;
        let (rows, columns) = (vec!["_time".into()], vec!["_field".into()]);
        stream.then(at, Transform::Pivot { rows, columns, value: "_value".into() })?;
        return Ok(Term::Stream(stream));
    }
    let name = of.name;
    let missing = |what: &str| Failure::new(at, format!("`{name}` needs the argument `{what}`"));
    let bucket = of.text("bucket")?.ok_or_else(|| missing("bucket"))?;
    let month = crate::time::Duration { months: 0, ns: 30 * 24 * 3600 * 1_000_000_000 };
    let start = of.time("start", evaluator.now)?;
    let start = start.unwrap_or_else(|| month.negated().after(evaluator.now));
    let stop = of.time("stop", evaluator.now)?.unwrap_or(evaluator.now);
    if start >= stop {
        return Err(Failure::new(at, "cannot query an empty range"));
    }
    let source = Source::Bucket(Bucket { at, name: bucket, range: Some((start, stop)) });
    let mut stream = Stream { source, steps: Vec::new(), yielded: false };
    if of.name.starts_with("schema.measurementT") || of.name.starts_with("schema.measurementF") {
        let measurement = of.text("measurement")?.ok_or_else(|| missing("measurement"))?;
        let column = Box::new(Formula::Column("_measurement".into()));
        let value = Box::new(Formula::Value(Value::Text(measurement)));
        stream.then(at, Transform::Filter(Formula::Binary(Op::Equal, column, value)))?;
    } else if of.name != "schema.measurements" && of.named.iter().any(|(n, ..)| **n == *"predicate")
    {
        let predicate = evaluator.predicate(of, "predicate")?;
        stream.then(at, Transform::Filter(predicate))?;
    }
    let value: Arc<str> = "_value".into();
    let tag = match of.name {
        "schema.measurements" => "_measurement".into(),
        "schema.fieldKeys" | "schema.measurementFieldKeys" => "_field".into(),
        "schema.tagValues" | "schema.measurementTagValues" => {
            of.text("tag")?.ok_or_else(|| missing("tag"))?
        }
        _ => {
            stream.then(at, Transform::Keys(value.clone()))?;
            stream.then(at, Transform::Keep(ColumnSelection::Listed(vec![value.clone()])))?;
            stream.then(at, Transform::Distinct(value))?;
            return Ok(Term::Stream(stream));
        }
    };
    stream.then(at, Transform::Keep(ColumnSelection::Listed(vec![tag.clone()])))?;
    stream.then(at, Transform::Group { columns: Vec::new(), except: false })?;
    stream.then(at, Transform::Distinct(tag))?;
    Ok(Term::Stream(stream))
}
