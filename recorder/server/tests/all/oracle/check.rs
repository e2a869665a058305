//! Queries a recorder in SQL, InfluxQL and Flux, and compares the results with the model.
//!
//! Rows before the model's horizon may have expired. Aggregates over them come from the hourly
//! rollup, and a result may have a note that says so.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::Range;

use rand::Rng;
use rand::rngs::StdRng;
use serde_json::Value as Json;

use super::model::{Aggregates, Groups, Model};
use super::node::{Node, Response};
use super::script::{DAY, HOUR, Key, MINUTE, QUARTER_HOUR, TABLES, TOPIC, round_down};

/// A wide query reaches this far to both sides of its row.
const WIDE_REACH: i64 = 800 * DAY;

/// Returns the tag that distinguishes the series of a table.
pub fn series_tag(table: usize) -> &'static str {
    if table == TOPIC { "point" } else { "host" }
}

/// Returns the column that has the model's field `x`.
fn x_column(table: usize) -> &'static str {
    if table == TOPIC { "size" } else { "x" }
}

/// Returns the end of a `WHERE` clause that selects one series, or nothing for all series.
pub fn series_condition(table: usize, series: Option<u8>) -> String {
    series.map_or(String::new(), |series| format!(" AND {} = '{series}'", series_tag(table)))
}

/// Reads a number. Anything else becomes NaN, which equals no expected value.
pub fn number(value: &Json) -> f64 {
    value.as_f64().unwrap_or(f64::NAN)
}

/// Compares without a panic, so that a script that fails can be shrunk.
pub fn same<T: PartialEq + Debug>(query: &str, found: T, expected: T) -> Result<(), String> {
    if found == expected {
        Ok(())
    } else {
        Err(format!("{query}\n  found    {found:?}\n  expected {expected:?}"))
    }
}

pub struct SqlResult {
    pub rows: Vec<Json>,
    has_note: bool,
}

pub fn sql(node: &Node, query: &str) -> Result<SqlResult, String> {
    let Response { body, has_note } = node.post("/api/v1/sql", "text/plain", query)?;
    let rows = serde_json::from_str(&body).map_err(|error| format!("{error}: {body}"))?;
    Ok(SqlResult { rows, has_note })
}

/// Compares all rows of a node with the model, which learns from this which rows have expired.
pub fn rows(node: &Node, model: &mut Model) -> Result<(), String> {
    for (table, name) in TABLES.iter().enumerate() {
        let query = format!("SELECT CAST(time AS BIGINT) AS ns, * FROM \"{name}\"");
        let rows = match sql(node, &query) {
            Err(error) if error.contains("no topic") => Vec::new(),
            result => result?.rows,
        };

        let mut found = BTreeMap::new();
        for row in rows {
            let series = row[series_tag(table)].as_str().unwrap().parse().unwrap();
            let key = Key { table, series, time: row["ns"].as_i64().unwrap() };
            let fields = [row[x_column(table)].as_f64(), row["y"].as_f64()];
            if found.insert(key, fields).is_some() {
                return Err(format!("{key:?} is stored twice"));
            }
        }
        model.observe(table, found)?;
    }
    Ok(())
}

/// Compares aggregates around a random row with the model, in each query language.
pub fn groups(node: &Node, model: &Model, random: &mut StdRng) -> Result<(), String> {
    let Some(query) = GroupQuery::random(model, random) else { return Ok(()) };
    let expected = model.groups(query.table, query.series, &query.times, query.length);

    query.check_sql(node, &expected)?;
    query.check_count(node, model)?;
    query.check_influxql(node, &expected)?;
    query.check_flux(node, &expected)
}

/// A query for the aggregates of `x`, grouped by time.
struct GroupQuery {
    table: usize,
    series: Option<u8>,
    times: Range<i64>,
    /// The duration of a group.
    length: i64,
    /// Whether the range begins before the horizon.
    may_have_expired: bool,
}

impl GroupQuery {
    /// Chooses a range around a row that has `x`. Where rows may have expired, it has whole hours.
    fn random(model: &Model, random: &mut StdRng) -> Option<Self> {
        let keys: Vec<_> =
            model.rows.iter().filter(|(_, [x, _])| x.is_some()).map(|(key, _)| *key).collect();
        let &Key { table, series, time } = keys.get(random.random_range(0..keys.len().max(1)))?;
        let series = random.random_bool(0.3).then_some(series);
        let is_wide = random.random_bool(0.3);

        let step = if time - 3 * HOUR < model.horizon { HOUR } else { QUARTER_HOUR };
        let anchor = round_down(time, step);
        let start = if is_wide {
            round_down(time, DAY) - WIDE_REACH
        } else {
            anchor - random.random_range(0..3) * step
        };
        let near_end = anchor + random.random_range(1..5) * step;
        let end = if is_wide { near_end + WIDE_REACH } else { near_end };
        let length = if is_wide {
            DAY
        } else {
            [15 * MINUTE, 30 * MINUTE, HOUR, 2 * HOUR][random.random_range(0..4)]
        };
        Some(Self {
            table,
            series,
            times: start..end,
            length,
            may_have_expired: start < model.horizon,
        })
    }

    /// Reduces groups to what is defined. Over expired rows, groups shorter than an hour get whole
    /// windows of the rollup, so only their total can be compared.
    fn comparable(&self, groups: &Groups) -> Groups {
        if self.length >= HOUR || !self.may_have_expired {
            return groups.clone();
        }
        let total = groups.values().copied().reduce(Aggregates::merge);
        total.into_iter().map(|total| (0, total)).collect()
    }

    fn functions(&self) -> String {
        let x = x_column(self.table);
        format!("count({x}) AS n, sum({x}) AS s, min({x}) AS a, max({x}) AS b")
    }

    fn sql_source(&self) -> String {
        let name = TABLES[self.table];
        let Range { start, end } = self.times;
        let only = series_condition(self.table, self.series);
        format!(
            "FROM \"{name}\" \
             WHERE time >= to_timestamp_nanos({start}) AND time < to_timestamp_nanos({end}){only}"
        )
    }

    fn check_sql(&self, node: &Node, expected: &Groups) -> Result<(), String> {
        let query = format!(
            "SELECT date_bin(INTERVAL '{} minutes', time) AS t, {} {} GROUP BY t",
            self.length / MINUTE,
            self.functions(),
            self.sql_source()
        );
        let query = format!("SELECT CAST(t AS BIGINT) AS t, n, s, a, b FROM ({query}) WHERE n > 0");

        let SqlResult { rows, has_note } = sql(node, &query)?;
        let mut found = Groups::new();
        for row in rows {
            let [count, sum, min, max] = ["n", "s", "a", "b"].map(|column| number(&row[column]));
            found.insert(row["t"].as_i64().unwrap(), Aggregates { count, sum, min, max });
        }

        // A result without a note must be exact, and only expired rows justify a note.
        if !has_note || !self.may_have_expired {
            same(&query, (&found, has_note), (expected, false))?;
        }
        same(&query, self.comparable(&found), self.comparable(expected))
    }

    fn check_count(&self, node: &Node, model: &Model) -> Result<(), String> {
        let query = format!("SELECT count(*) AS n {}", self.sql_source());
        let keys = model.rows.keys().filter(|key| key.is_in(self.table, self.series, &self.times));
        same(&query, sql(node, &query)?.rows[0]["n"].as_u64(), Some(keys.count() as u64))
    }

    fn check_influxql(&self, node: &Node, expected: &Groups) -> Result<(), String> {
        let Self { table, series, times: Range { start, end }, length, .. } = *self;
        let functions = self.functions();
        let name = TABLES[table];
        let only = series_condition(table, series);
        let query = format!(
            "SELECT {functions} FROM \"{name}\" WHERE time >= {start} AND time < {end}{only} \
             GROUP BY time({length}ns) fill(none)"
        );

        let response: Json = serde_json::from_str(&node.influxql(&query)?).unwrap();
        let rows = response["results"][0]["series"][0]["values"].as_array().into_iter().flatten();
        let mut found = Groups::new();
        for row in rows {
            let [count, sum, min, max] = [1, 2, 3, 4].map(|column| number(&row[column]));
            found.insert(row[0].as_i64().unwrap(), Aggregates { count, sum, min, max });
        }

        same(&query, self.comparable(&found), self.comparable(expected))
    }

    /// Compares only the sum over the whole range.
    fn check_flux(&self, node: &Node, expected: &Groups) -> Result<(), String> {
        let Self { table, series, times: Range { start, end }, .. } = *self;
        let name = TABLES[table];
        let tag = series_tag(table);
        let x = x_column(table);
        let only = series.map_or(String::new(), |series| format!(" and r.{tag} == \"{series}\""));
        let query = format!(
            "from(bucket: \"tidewire\") |> range(start: {}, stop: {}) \
             |> filter(fn: (r) => r._measurement == \"{name}\" and r._field == \"{x}\"{only}) \
             |> sum() |> keep(columns: [\"_value\", \"{tag}\"])",
            start / 1_000_000_000,
            end / 1_000_000_000
        );

        let Response { body: csv, has_note } =
            node.post("/api/v2/query", "application/vnd.flux", &query)?;
        if !self.may_have_expired {
            same(&query, has_note, false)?;
        }

        let column = csv.lines().find_map(|line| line.split(',').position(|cell| cell == "_value"));
        let sums = csv.lines().filter_map(|line| line.split(',').nth(column?)?.parse::<f64>().ok());
        same(&query, sums.sum::<f64>(), expected.values().map(|group| group.sum).sum())
    }
}
