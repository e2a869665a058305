//! Asks InfluxDB for its databases, retention policies, measurements (its tables) and fields. Read
//! access suffices for all of it.
//!
//! InfluxDB stores each range of time in a *shard* of its own, and a field may have another type in
//! each.

use std::collections::{BTreeMap, BTreeSet};

use tidewire_store::{Kind, Value};

use super::response::{LISTED_ROWS, ResponseCell, query, unexpected};
use super::{CopyError, Selection, Source};
use crate::rows::influx::ddl::{Declared, INTERNAL, quote, stored_name};
use crate::rows::influx::duration::parse_go_duration;

/// InfluxDB prefers the types of a field in this order. The first keeps the field's name.
const KINDS: [Kind; 5] = [Kind::Float, Kind::Integer, Kind::Unsigned, Kind::Text, Kind::Boolean];

#[derive(Debug)]
pub struct RemoteDatabase {
    /// This is the name on the server. `declared` has the name in the recording.
    pub name: String,
    pub declared: Declared,
    /// The duration of a shard for each policy. InfluxDB expires whole shards, so it has rows that
    /// are this much older than a policy's duration.
    pub shard_durations: BTreeMap<String, i64>,
    pub measurements: Vec<RemoteMeasurement>,
}

#[derive(Debug)]
pub struct RemoteMeasurement {
    pub policy: String,
    /// The duration of the policy in ns, or 0 if it is unlimited.
    pub retention: i64,
    pub name: String,
    /// A name comes several times if its type differs between shards.
    pub fields: Vec<RemoteField>,
}

#[derive(Debug)]
pub struct RemoteField {
    pub name: String,
    pub kind: Kind,
    /// The field is read as floats, but has integers in some shards.
    pub has_mixed_numbers: bool,
}

pub fn databases(
    source: &dyn Source,
    selection: &Selection,
) -> Result<Vec<RemoteDatabase>, CopyError> {
    let names = match &selection.database {
        Some(name) => vec![name.clone()],
        None => database_names(source)?,
    };
    names.into_iter().map(|name| describe_database(source, name, selection)).collect()
}

/// Returns notes on the continuous queries of these databases.
pub fn continuous_query_notes(source: &dyn Source, databases: &[RemoteDatabase]) -> Vec<String> {
    let mut notes = Vec::new();
    // The user may not be allowed to see them, which must not stop the copy.
    let _ = show(source, "", "SHOW CONTINUOUS QUERIES", [("name", 0)], |database, [name]| {
        if databases.iter().any(|copied| copied.name == database) {
            let name = name.text()?;
            notes.push(format!(
                "continuous query `{name}` of `{database}` is not copied: a rollup can replace it"
            ));
        }
        Some(())
    });
    notes
}

fn database_names(source: &dyn Source) -> Result<Vec<String>, CopyError> {
    let mut names = Vec::new();
    show(source, "", "SHOW DATABASES", [("name", 0)], |_, [name]| {
        names.push(name.text()?.to_owned());
        Some(())
    })?;
    names.retain(|name| name != INTERNAL);
    Ok(names)
}

fn describe_database(
    source: &dyn Source,
    name: String,
    selection: &Selection,
) -> Result<RemoteDatabase, CopyError> {
    let local_name = stored_name(selection.rename.as_ref().unwrap_or(&name)).to_owned();
    let mut declared = Declared { name: local_name, ..Declared::default() };
    let mut shard_durations = BTreeMap::new();
    let statement = format!("SHOW RETENTION POLICIES ON {}", quote(&name));
    let columns = [("name", 0), ("duration", 1), ("shardGroupDuration", 2), ("default", 4)];
    show(source, &name, &statement, columns, |_, cells| {
        let [policy, duration, shard_duration, is_default] = cells;
        let policy = policy.text()?.to_owned();
        if matches!(is_default, ResponseCell::Other(Value::Boolean(true))) {
            declared.default = Some(policy.clone());
        }
        shard_durations.insert(policy.clone(), parse_go_duration(shard_duration.text()?)?);
        declared.policies.insert(policy, Some(parse_go_duration(duration.text()?)?));
        Some(())
    })?;

    if let Some(policy) = &selection.policy
        && !declared.policies.contains_key(policy)
    {
        let known = declared.policies.keys().cloned().collect::<Vec<_>>().join("`, `");
        let what = format!("`{name}` has no retention policy `{policy}`; there are `{known}`");
        return Err(CopyError::Refused(what));
    }

    let mut measurements = Vec::new();
    for (policy, duration) in &declared.policies {
        if selection.policy.as_ref().is_some_and(|selected| selected != policy) {
            continue;
        }
        let retention = duration.unwrap_or(0);
        for (name, fields) in fields_by_measurement(source, &name, policy)? {
            measurements.push(RemoteMeasurement {
                policy: policy.clone(),
                retention,
                name,
                fields,
            });
        }
    }
    Ok(RemoteDatabase { name, declared, shard_durations, measurements })
}

fn fields_by_measurement(
    source: &dyn Source,
    database: &str,
    policy: &str,
) -> Result<BTreeMap<String, Vec<RemoteField>>, CopyError> {
    // The set brings the types of a field together, in the order of preference.
    let mut found = BTreeSet::new();
    let statement = format!("SHOW FIELD KEYS FROM {}./.*/", quote(policy));
    let columns = [("fieldKey", 0), ("fieldType", 1)];
    show(source, database, &statement, columns, |measurement, [name, type_name]| {
        let name = name.text()?;
        let type_name = type_name.text()?;
        let rank = KINDS.iter().position(|kind| kind.name() == type_name)?;
        // InfluxDB drops the values of such a field, but may list it.
        if name != "time" {
            found.insert((measurement.to_owned(), name.to_owned(), rank));
        }
        Some(())
    })?;

    let mut measurements: BTreeMap<String, Vec<RemoteField>> = BTreeMap::new();
    for (measurement, name, rank) in found {
        let fields = measurements.entry(measurement).or_default();
        let kind = KINDS[rank];
        match fields.last_mut() {
            // InfluxDB converts between types of numbers, so no query tells them apart. A recording
            // reads them as floats too.
            Some(last) if last.name == name && last.kind.is_number() && kind.is_number() => {
                last.kind = Kind::Float;
                last.has_mixed_numbers = true;
            }
            _ => fields.push(RemoteField { name, kind, has_mixed_numbers: false }),
        }
    }
    Ok(measurements)
}

/// Runs a `SHOW` statement. For each row, `visit` gets the name of its series and the cells of the
/// `columns`, and returns `None` if it does not understand them.
///
/// Releases of InfluxDB insert columns, so these are found by name. The index beside each name is
/// for an answer that names none.
fn show<const N: usize>(
    source: &dyn Source,
    database: &str,
    statement: &str,
    columns: [(&str, usize); N],
    mut visit: impl FnMut(&str, [&ResponseCell<'_>; N]) -> Option<()>,
) -> Result<(), CopyError> {
    query(source, database, statement, LISTED_ROWS, &mut |series| {
        for row in &series.values {
            let mut cells = [&ResponseCell::Null; N];
            for (cell, (name, usual_index)) in cells.iter_mut().zip(columns) {
                let found = series.column(name, usual_index).and_then(|index| row.get(index));
                *cell = found
                    .ok_or_else(|| unexpected(&format!("{statement} has no column `{name}`")))?;
            }
            visit(&series.name, cells)
                .ok_or_else(|| unexpected(&format!("{statement} has an unknown value")))?;
        }
        Ok(())
    })?;
    Ok(())
}
