//! Queries in SQL, InfluxQL and Flux, compared with the model.

use std::collections::BTreeMap;
use std::fmt::Debug;

use rand::Rng;
use rand::rngs::StdRng;
use serde_json::Value as Json;

use super::model::{Groups, Model, is_in};
use super::node::Node;
use super::script::{DAY, HOUR, MINUTE, TABLES, TOPIC};

/// The tag that distinguishes series, and the field `x`.
pub fn names(table: usize) -> (&'static str, &'static str) {
    if table == TOPIC { ("point", "size") } else { ("host", "x") }
}

pub fn same<T: PartialEq + Debug>(query: &str, found: T, expected: T) -> Result<(), String> {
    if found == expected {
        Ok(())
    } else {
        Err(format!("{query}\n  found    {found:?}\n  expected {expected:?}"))
    }
}

/// The rows of a result, and whether it has a note.
pub fn sql(node: &Node, query: &str) -> Result<(Vec<Json>, bool), String> {
    let (head, text) = node.post("/api/v1/sql", "text/plain", query)?;
    Ok((
        serde_json::from_str(&text).map_err(|error| format!("{error}: {text}"))?,
        head.contains("tidewire-notes"),
    ))
}

/// Reads all rows that a node has.
pub fn rows(node: &Node, model: &mut Model) -> Result<(), String> {
    for (table, name) in TABLES.iter().enumerate() {
        let rows = match sql(node, &format!("SELECT CAST(time AS BIGINT) AS ns, * FROM \"{name}\""))
        {
            Err(error) if error.contains("no topic") => Vec::new(),
            rows => rows?.0,
        };
        let (tag, x) = names(table);
        let row = |row: &Json| {
            let series = row[tag].as_str().unwrap().parse().unwrap();
            ((table, series, row["ns"].as_i64().unwrap()), [row[x].as_f64(), row["y"].as_f64()])
        };
        let mut found = BTreeMap::new();
        for (key, fields) in rows.iter().map(row) {
            if found.insert(key, fields).is_some() {
                return Err(format!("{key:?} is stored twice"));
            }
        }
        model.observe(table, found)?;
    }
    Ok(())
}

/// Queries groups around some row. Where rows have expired, the range is of whole hours.
pub fn groups(node: &Node, model: &Model, random: &mut StdRng) -> Result<(), String> {
    let keys: Vec<_> =
        model.rows.iter().filter(|(_, [x, _])| x.is_some()).map(|(key, _)| *key).collect();
    let Some(&(table, series, time)) = keys.get(random.random_range(0..keys.len().max(1))) else {
        return Ok(());
    };
    let series = random.random_bool(0.3).then_some(series);
    let step = if time - 3 * HOUR < model.horizon { HOUR } else { 15 * MINUTE };
    let (from, far) = (time.div_euclid(step) * step, random.random_bool(0.3));
    let first = if far {
        (time.div_euclid(DAY) - 800) * DAY
    } else {
        from - random.random_range(0..3) * step
    };
    let times = first..from + random.random_range(1..5) * step + if far { 800 * DAY } else { 0 };
    let length = if far {
        DAY
    } else {
        [15 * MINUTE, 30 * MINUTE, HOUR, 2 * HOUR][random.random_range(0..4)]
    };
    // Shorter groups get whole windows there, so only their total is defined.
    let is_exact = length >= HOUR || times.start >= model.horizon;
    let comparable = |groups: Groups| {
        let total =
            |a: [f64; 4], b: [f64; 4]| [a[0] + b[0], a[1] + b[1], a[2].min(b[2]), a[3].max(b[3])];
        if is_exact {
            groups
        } else {
            groups.into_values().reduce(total).map(|all| (0, all)).into_iter().collect()
        }
    };
    let expected = comparable(model.groups(table, series, &times, length));
    let ((tag, x), name, (start, end)) = (names(table), TABLES[table], (times.start, times.end));
    let only = series.map_or(String::new(), |series| format!(" AND {tag} = '{series}'"));
    let functions = format!("count({x}) AS n, sum({x}) AS s, min({x}) AS a, max({x}) AS b");

    let from = format!(
        "FROM \"{name}\" WHERE time >= to_timestamp_nanos({start}) AND time < to_timestamp_nanos({end}){only}"
    );
    let query = format!(
        "SELECT date_bin(INTERVAL '{} minutes', time) AS t, {functions} {from} GROUP BY t",
        length / MINUTE
    );
    let query = format!("SELECT CAST(t AS BIGINT) AS t, n, s, a, b FROM ({query}) WHERE n > 0");
    let (rows, has_note) = sql(node, &query)?;
    let group = |row: &Json| {
        (
            row["t"].as_i64().unwrap(),
            ["n", "s", "a", "b"].map(|it| row[it].as_f64().unwrap_or(f64::NAN)),
        )
    };
    let found: Groups = rows.iter().map(group).collect();
    if !has_note || times.start >= model.horizon {
        same(&query, (&found, has_note), (&model.groups(table, series, &times, length), false))?;
    }
    same(&query, &comparable(found), &expected)?;

    let query = format!("SELECT count(*) AS n {from}");
    let count = model.rows.keys().filter(|key| is_in(key, table, series, &times)).count();
    same(&query, sql(node, &query)?.0[0]["n"].as_u64(), Some(count as u64))?;

    let query = format!(
        "SELECT {functions} FROM \"{name}\" WHERE time >= {start} AND time < {end}{only} GROUP BY time({length}ns) fill(none)"
    );
    let response: Json = serde_json::from_str(&node.influxql(&query)?).unwrap();
    let rows = response["results"][0]["series"][0]["values"].as_array().into_iter().flatten();
    let group = |row: &Json| {
        (row[0].as_i64().unwrap(), [1, 2, 3, 4].map(|at| row[at].as_f64().unwrap_or(f64::NAN)))
    };
    same(&query, &comparable(rows.map(group).collect()), &expected)?;

    let only = series.map_or(String::new(), |series| format!(" and r.{tag} == \"{series}\""));
    let query = format!(
        "from(bucket: \"tidewire\") |> range(start: {}, stop: {}) \
         |> filter(fn: (r) => r._measurement == \"{name}\" and r._field == \"{x}\"{only}) |> sum() |> keep(columns: [\"_value\", \"{tag}\"])",
        start / 1_000_000_000,
        end / 1_000_000_000
    );
    let (head, csv) = node.post("/api/v2/query", "application/vnd.flux", &query)?;
    if times.start >= model.horizon {
        same(&query, head.contains("tidewire-notes"), false)?;
    }
    let column = csv.lines().find_map(|line| line.split(',').position(|cell| cell == "_value"));
    let sums = csv.lines().filter_map(|line| line.split(',').nth(column?)?.parse::<f64>().ok());
    same(&query, sums.sum::<f64>(), expected.values().map(|group| group[1]).sum())
}
