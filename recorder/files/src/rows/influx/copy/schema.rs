//! Asks InfluxDB for its databases, retention policies, measurements and fields. Read access suffices for all of it.

use std::collections::{BTreeMap, BTreeSet};

use tidewire_store::{Kind, Value};
use tidewire_text::duration::{parse_duration, saturating_nanos, sum_terms};

use super::response::{Cell, LISTED_ROWS, query, unexpected};
use super::{CopyError, Selection, Source};
use crate::rows::influx::ddl::{Declared, INTERNAL, quote, stored_name};

/// In the order in which InfluxDB prefers the types of a field. The first keeps the field's name.
const KINDS: [Kind; 5] = [Kind::Float, Kind::Integer, Kind::Unsigned, Kind::Text, Kind::Boolean];

#[derive(Debug)]
pub struct Database {
    /// On the server.
    pub name: String,
    pub declared: Declared,
    /// By policy. InfluxDB expires whole shards, so it has rows that are this much older than a policy's duration.
    pub shard_durations: BTreeMap<String, i64>,
    pub measurements: Vec<Measurement>,
}

#[derive(Debug)]
pub struct Measurement {
    pub policy: String,
    /// That of the policy, in ns; 0 is unlimited.
    pub duration: i64,
    pub name: String,
    /// A name comes several times if its type differs between shards.
    pub fields: Vec<(String, Kind)>,
    /// The indices of float fields that have integers in some shards.
    pub mixed: Vec<usize>,
}

/// Passes on the name of the series and some cells of each row. Releases of InfluxDB insert columns, so these are
/// [found by name](super::response::Series::column).
fn list<const N: usize>(
    source: &dyn Source,
    request: (&str, &str),
    columns: [(&str, usize); N],
    mut take: impl FnMut(&str, [&Cell<'_>; N]) -> Option<()>,
) -> Result<(), CopyError> {
    let statement = request.1;
    query(source, request, LISTED_ROWS, &mut |series| {
        for row in &series.values {
            let mut cells = [&Cell::Null; N];
            for (cell, (name, usual)) in cells.iter_mut().zip(columns) {
                let found = series.column(name, usual).and_then(|at| row.get(at));
                *cell = found
                    .ok_or_else(|| unexpected(&format!("{statement} has no column `{name}`")))?;
            }
            take(&series.name, cells)
                .ok_or_else(|| unexpected(&format!("{statement} has an unknown value")))?;
        }
        Ok(())
    })
}

pub fn databases(source: &dyn Source, selection: &Selection) -> Result<Vec<Database>, CopyError> {
    let mut names = Vec::from_iter(selection.database.clone());
    if names.is_empty() {
        list(source, ("", "SHOW DATABASES"), [("name", 0)], |_, [name]| {
            names.extend(Some(name.text()?.to_owned()).filter(|name| name != INTERNAL));
            Some(())
        })?;
    }
    names.into_iter().map(|name| database(source, name, selection)).collect()
}

fn database(
    source: &dyn Source,
    name: String,
    selection: &Selection,
) -> Result<Database, CopyError> {
    let own = stored_name(selection.rename.as_ref().unwrap_or(&name)).to_owned();
    let mut declared = Declared { name: own, ..Declared::default() };
    let mut shard_durations = BTreeMap::new();
    let statement = format!("SHOW RETENTION POLICIES ON {}", quote(&name));
    let columns = [("name", 0), ("duration", 1), ("shardGroupDuration", 2), ("default", 4)];
    list(
        source,
        (&name, &statement),
        columns,
        |_, [policy, duration, shard_duration, is_default]| {
            let policy = policy.text()?.to_owned();
            if matches!(is_default, Cell::Other(Value::Boolean(true))) {
                declared.default = Some(policy.clone());
            }
            shard_durations.insert(policy.clone(), nanos(shard_duration.text()?)?);
            declared.policies.insert(policy, Some(nanos(duration.text()?)?));
            Some(())
        },
    )?;
    if let Some(policy) =
        selection.policy.as_ref().filter(|it| !declared.policies.contains_key(*it))
    {
        let known = declared.policies.keys().cloned().collect::<Vec<_>>().join("`, `");
        let what = format!("`{name}` has no retention policy `{policy}`; there are `{known}`");
        return Err(CopyError::Refused(what));
    }
    let mut measurements = Vec::new();
    for (policy, duration) in &declared.policies {
        if selection.policy.as_ref().is_none_or(|selected| selected == policy) {
            measurements.extend(fields(source, &name, policy)?.into_iter().map(
                |(name, (fields, mixed))| Measurement {
                    policy: policy.clone(),
                    duration: duration.unwrap_or(0),
                    name,
                    fields,
                    mixed,
                },
            ));
        }
    }
    Ok(Database { name, declared, shard_durations, measurements })
}

/// By measurement, with the indices of the mixed ones.
type Fields = BTreeMap<String, (Vec<(String, Kind)>, Vec<usize>)>;

fn fields(source: &dyn Source, database: &str, policy: &str) -> Result<Fields, CopyError> {
    let mut found = BTreeSet::new();
    let statement = format!("SHOW FIELD KEYS FROM {}./.*/", quote(policy));
    let columns = [("fieldKey", 0), ("fieldType", 1)];
    list(source, (database, &statement), columns, |measurement, [name, kind]| {
        let name = name.text()?;
        let kind = kind.text()?;
        let rank = KINDS.iter().position(|it| it.name() == kind)?;
        // InfluxDB drops the values of such a field, but may list it.
        if name != "time" {
            found.insert((measurement.to_owned(), name.to_owned(), rank));
        }
        Some(())
    })?;
    let mut all = Fields::new();
    for (measurement, name, rank) in found {
        let ((fields, mixed), kind) = (all.entry(measurement).or_default(), KINDS[rank]);
        match fields.last_mut() {
            // InfluxDB converts between types of numbers, so no query tells them apart. A recording reads them as floats too.
            Some((last, known)) if *last == name && known.is_number() && kind.is_number() => {
                *known = Kind::Float;
                mixed.push(fields.len() - 1);
            }
            _ => fields.push((name, kind)),
        }
    }
    Ok(all)
}

/// A duration as Go prints it, such as `168h0m0s`.
fn nanos(text: &str) -> Option<i64> {
    let unit = |unit: &str| parse_duration(&format!("1{unit}")).map(saturating_nanos);
    sum_terms(text, |sum: i64, count, name| sum.checked_add(count.checked_mul(unit(name)?)?))
}

/// Notes on the continuous queries of these databases, if the user may see them.
pub fn continuous_queries(source: &dyn Source, databases: &[Database]) -> Vec<String> {
    let mut notes = Vec::new();
    let _ = list(source, ("", "SHOW CONTINUOUS QUERIES"), [("name", 0)], |database, [name]| {
        if databases.iter().any(|it| it.name == database) {
            let name = name.text()?;
            notes.push(format!(
                "continuous query `{name}` of `{database}` is not copied: a rollup can replace it"
            ));
        }
        Some(())
    });
    notes
}
