//! Executes `SHOW`.

use std::collections::BTreeSet;

use crate::error::QueryError;
use crate::result::Series;
use crate::run::Options;
use crate::run::series::{PolicyTable, SeriesPredicate, tables};
use crate::source::{Source, Table};
use crate::statement::{Keys, Listing, Show};
use crate::value::Value;

/// The rows of a listing, each once and in order.
type Rows = BTreeSet<Vec<String>>;

pub(super) fn show(
    show: &Show,
    source: &dyn Source,
    options: &Options,
) -> Result<Vec<Series>, QueryError> {
    match &show.what {
        Listing::Databases => {
            return Err(QueryError::new(
                "a single database cannot list the others",
                "send this query to the server",
            ));
        }
        Listing::Policies => return policies(source),
        _ => {}
    }
    let choice = SeriesPredicate::new(show.condition.as_ref(), options.now)?;
    let found = tables(source, &show.from)?;
    let mut result = Vec::new();
    // Measurements and series are one list, all else is listed by measurement.
    let (one, columns): (bool, &[&str]) = match &show.what {
        Listing::Measurements => (true, &["name"]),
        Listing::Series => (true, &["key"]),
        Listing::TagKeys => (false, &["tagKey"]),
        Listing::TagValues(_) => (false, &["key", "value"]),
        _ => (false, &["fieldKey", "fieldType"]),
    };
    let mut rows = Rows::new();
    for found in found.chunk_by(|a, b| a.name == b.name) {
        for found in found {
            list(&show.what, found, &choice, &mut rows)?;
        }
        if !one {
            let name = Some(found[0].name.clone());
            result.extend(series(name, columns, std::mem::take(&mut rows), show));
        }
    }
    if one {
        let name = (show.what == Listing::Measurements).then(|| "measurements".to_owned());
        result.extend(series(name, columns, rows, show));
    }
    Ok(result)
}

/// The rows of one measurement.
fn list(
    what: &Listing,
    found: &PolicyTable<'_>,
    choice: &SeriesPredicate,
    rows: &mut Rows,
) -> Result<(), QueryError> {
    let table = &*found.table;
    match what {
        Listing::FieldKeys if found.is_implicit_rollup => {}
        Listing::FieldKeys => {
            let field = |field: &crate::source::Field| {
                vec![field.name.clone(), field.kind.name().to_owned()]
            };
            rows.extend(table.fields().iter().map(field));
        }
        Listing::Measurements => {
            if choice.is_open() || choice.measurement(table)? {
                rows.insert(vec![found.name.clone()]);
            }
        }
        Listing::TagKeys if choice.is_open() => {
            rows.extend(table.tags().iter().map(|tag| vec![tag.clone()]));
        }
        Listing::TagKeys => {
            let series = choice.series(table)?;
            for (number, tag) in table.tags().iter().enumerate() {
                if series.iter().any(|series| !table.tag(*series, number).is_empty()) {
                    rows.insert(vec![tag.clone()]);
                }
            }
        }
        Listing::TagValues(keys) => values(keys, table, &choice.series(table)?, rows),
        Listing::Series => {
            let key = |series: usize| vec![key(&found.name, table, series)];
            rows.extend(choice.series(table)?.into_iter().map(key));
        }
        Listing::Databases | Listing::Policies => {}
    }
    Ok(())
}

fn values(keys: &Keys, table: &dyn Table, series: &[usize], rows: &mut Rows) {
    for (number, tag) in table.tags().iter().enumerate() {
        if keys.contains(tag) {
            let values: BTreeSet<&str> =
                series.iter().map(|series| table.tag(*series, number)).collect();
            let values = values.into_iter().filter(|value| !value.is_empty());
            rows.extend(values.map(|value| vec![tag.clone(), value.to_owned()]));
        }
    }
}

/// A series as the line protocol writes it.
fn key(measurement: &str, table: &dyn Table, series: usize) -> String {
    let mut key = String::new();
    let mut push = |text: &str, marks: &[char]| {
        for c in text.chars() {
            if marks.contains(&c) {
                key.push('\\');
            }
            key.push(c);
        }
    };
    push(measurement, &[',', ' ']);
    for (number, tag) in table.tags().iter().enumerate() {
        let value = table.tag(series, number);
        if !value.is_empty() {
            push(",", &[]);
            push(tag, &[',', '=', ' ']);
            push("=", &[]);
            push(value, &[',', '=', ' ']);
        }
    }
    key
}

fn series(name: Option<String>, columns: &[&str], rows: Rows, show: &Show) -> Option<Series> {
    let limit = if show.limit == 0 { usize::MAX } else { show.limit };
    let rows = rows.into_iter().skip(show.offset).take(limit);
    let values: Vec<Value> = rows.flatten().map(|text| Value::Text(text.into())).collect();
    let columns = columns.iter().map(|column| (*column).to_owned()).collect();
    (!values.is_empty()).then_some(Series { name, tags: Vec::new(), columns, values })
}

fn policies(source: &dyn Source) -> Result<Vec<Series>, QueryError> {
    let columns = ["name", "duration", "shardGroupDuration", "replicaN", "default"];
    let mut values = Vec::new();
    for policy in source.policies().map_err(QueryError::Read)? {
        values.extend([
            Value::Text(policy.name.into()),
            Value::Text(go_duration(policy.duration).into()),
            Value::Text(go_duration(policy.shard_duration).into()),
            Value::Integer(1),
            Value::Boolean(policy.default),
        ]);
    }
    let columns = columns.map(str::to_owned).to_vec();
    Ok(vec![Series { name: None, tags: Vec::new(), columns, values }])
}

/// A duration in whole seconds, as Go writes it: `168h0m0s`
fn go_duration(ns: i64) -> String {
    let seconds = ns / 1_000_000_000;
    match (seconds / 3600, seconds / 60 % 60, seconds % 60) {
        (0, 0, seconds) => format!("{seconds}s"),
        (0, minutes, seconds) => format!("{minutes}m{seconds}s"),
        (hours, minutes, seconds) => format!("{hours}h{minutes}m{seconds}s"),
    }
}
