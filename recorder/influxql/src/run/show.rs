//! Executes `SHOW`, which lists the retention policies, measurements, series, tags or fields of a
//! database. Measurements of the same name in several retention policies are listed as one.

use std::collections::BTreeSet;

use crate::error::QueryError;
use crate::result::Series;
use crate::run::Options;
use crate::run::series::{PolicyTable, SeriesPredicate, open_in_policies};
use crate::source::{Source, Table};
use crate::statement::{Keys, Listing, Show};
use crate::value::Value;

/// The rows of a listing, each once and in order.
type ListedRows = BTreeSet<Vec<String>>;

pub(super) fn run_show(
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
        Listing::Policies => return list_policies(source),
        _ => {}
    }

    let predicate = SeriesPredicate::new(show.condition.as_ref(), options.now)?;
    let measurements = open_in_policies(source, &show.from)?;

    // Measurements and series are one list, and all else is listed by measurement.
    if matches!(show.what, Listing::Measurements | Listing::Series) {
        let name = (show.what == Listing::Measurements).then(|| "measurements".to_owned());
        return Ok(Vec::from_iter(listing(name, &measurements, &predicate, show)?));
    }
    let mut result = Vec::new();
    for same_name in measurements.chunk_by(|a, b| a.name == b.name) {
        let name = Some(same_name[0].name.clone());
        result.extend(listing(name, same_name, &predicate, show)?);
    }
    Ok(result)
}

/// Lists some measurements as one series of the result. Returns `None` if that has no rows.
fn listing(
    name: Option<String>,
    measurements: &[PolicyTable<'_>],
    predicate: &SeriesPredicate,
    show: &Show,
) -> Result<Option<Series>, QueryError> {
    let mut rows = ListedRows::new();
    for measurement in measurements {
        add_rows(&show.what, measurement, predicate, &mut rows)?;
    }

    let limit = if show.limit == 0 { usize::MAX } else { show.limit };
    let rows = rows.into_iter().skip(show.offset).take(limit);
    let values: Vec<Value> = rows.flatten().map(|text| Value::Text(text.into())).collect();
    if values.is_empty() {
        return Ok(None);
    }
    Ok(Some(Series { name, tags: Vec::new(), columns: column_names(&show.what), values }))
}

fn column_names(what: &Listing) -> Vec<String> {
    let names: &[&str] = match what {
        Listing::Measurements => &["name"],
        Listing::Series => &["key"],
        Listing::TagKeys => &["tagKey"],
        Listing::TagValues(_) => &["key", "value"],
        _ => &["fieldKey", "fieldType"],
    };
    names.iter().map(|name| (*name).to_owned()).collect()
}

/// Adds the rows that one measurement contributes to a listing.
fn add_rows(
    what: &Listing,
    measurement: &PolicyTable<'_>,
    predicate: &SeriesPredicate,
    rows: &mut ListedRows,
) -> Result<(), QueryError> {
    let table = &*measurement.table;
    match what {
        // The fields of a rollup are listed only if the statement names its retention policy.
        Listing::FieldKeys if measurement.is_implicit_rollup => {}
        Listing::FieldKeys => {
            for field in table.fields() {
                rows.insert(vec![field.name.clone(), field.kind.name().to_owned()]);
            }
        }
        Listing::Measurements => {
            if predicate.selects_everything() || predicate.matches_measurement(table)? {
                rows.insert(vec![measurement.name.clone()]);
            }
        }
        Listing::TagKeys if predicate.selects_everything() => {
            rows.extend(table.tags().iter().map(|tag| vec![tag.clone()]));
        }
        Listing::TagKeys => {
            let series = predicate.matching_series(table)?;
            for (tag_index, tag) in table.tags().iter().enumerate() {
                if series.iter().any(|series| !table.tag(*series, tag_index).is_empty()) {
                    rows.insert(vec![tag.clone()]);
                }
            }
        }
        Listing::TagValues(keys) => {
            add_tag_values(keys, table, &predicate.matching_series(table)?, rows)
        }
        Listing::Series => {
            for series in predicate.matching_series(table)? {
                rows.insert(vec![series_key(&measurement.name, table, series)]);
            }
        }
        Listing::Databases | Listing::Policies => {}
    }
    Ok(())
}

fn add_tag_values(keys: &Keys, table: &dyn Table, series: &[usize], rows: &mut ListedRows) {
    for (tag_index, tag) in table.tags().iter().enumerate() {
        if keys.contains(tag) {
            let values: BTreeSet<&str> =
                series.iter().map(|series| table.tag(*series, tag_index)).collect();
            let values = values.into_iter().filter(|value| !value.is_empty());
            rows.extend(values.map(|value| vec![tag.clone(), value.to_owned()]));
        }
    }
}

/// A series as the line protocol writes it: `cpu,host=a,site=b`.
fn series_key(measurement: &str, table: &dyn Table, series: usize) -> String {
    const SPECIAL_IN_MEASUREMENTS: &[char] = &[',', ' '];
    const SPECIAL_IN_TAGS: &[char] = &[',', '=', ' '];

    let mut key = String::new();
    push_escaped(&mut key, measurement, SPECIAL_IN_MEASUREMENTS);
    for (tag_index, tag) in table.tags().iter().enumerate() {
        let value = table.tag(series, tag_index);
        if !value.is_empty() {
            key.push(',');
            push_escaped(&mut key, tag, SPECIAL_IN_TAGS);
            key.push('=');
            push_escaped(&mut key, value, SPECIAL_IN_TAGS);
        }
    }
    key
}

fn push_escaped(out: &mut String, text: &str, special: &[char]) {
    for c in text.chars() {
        if special.contains(&c) {
            out.push('\\');
        }
        out.push(c);
    }
}

fn list_policies(source: &dyn Source) -> Result<Vec<Series>, QueryError> {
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
