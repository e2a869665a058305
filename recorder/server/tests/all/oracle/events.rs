//! The model of an event table, in which rows of the same series and time do not overwrite.
//!
//! It gets two events for each row of the other tables, and the deletions of the first table. An
//! event has a unique number `n` and a decimal price `p`. Events before the horizon may have
//! expired, but still count in aggregates through the rollups.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde_json::{Value as Json, json};

use super::check::{number, same, sql};
use super::node::Node;
use super::script::{HOUR, Key, round_down};

pub const EVENTS: &str = "e";

const FUNCTIONS: &str = "count(n) AS c, sum(n) AS s, first(n) AS f, last(n) AS l";

/// The results of [`FUNCTIONS`].
#[derive(Debug, PartialEq)]
struct EventAggregates {
    count: f64,
    sum: f64,
    first: f64,
    last: f64,
}

/// Aggregates by host and start of the hour.
type HourlyGroups = BTreeMap<(String, i64), EventAggregates>;

/// Adds a row of a query's result. `values` are in the order of [`FUNCTIONS`].
fn insert_group(groups: &mut HourlyGroups, host: &Json, time: &Json, values: [&Json; 4]) {
    let key = (host.as_str().unwrap().to_owned(), time.as_i64().unwrap());
    let [count, sum, first, last] = values.map(number);
    groups.insert(key, EventAggregates { count, sum, first, last });
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Event {
    time: i64,
    n: u64,
    series: u8,
}

impl Event {
    fn as_row(&self) -> Json {
        let host = self.series.to_string();
        json!({"ns": self.time, "host": host, "n": self.n as f64, "p": price(self.n)})
    }
}

/// All events that were written and not deleted, by time and arrival.
#[derive(Default)]
pub struct Events {
    all: BTreeSet<Event>,
    count: u64,
}

/// A price has more digits than a float, and from 10 on more than 64 bits.
fn price(n: u64) -> String {
    format!("{n}.{n:018}")
}

impl Events {
    /// Adds two events for each key, and returns them as CSV, if there are any.
    pub fn add(&mut self, keys: impl Iterator<Item = Key> + Clone, horizon: i64) -> Option<String> {
        // A rollup cannot tell a late event from an expired one of its time, so those are left out.
        let is_new = |&Key { series, time, .. }: &Key| {
            time >= horizon + HOUR
                || !self.all.iter().any(|event| (event.series, event.time) == (series, time))
        };
        let keys: Vec<Key> = keys.clone().chain(keys).filter(is_new).collect();

        let mut csv = "time,host,n,p\n".to_owned();
        for Key { series, time, .. } in &keys {
            self.count += 1;
            self.all.insert(Event { time: *time, n: self.count, series: *series });
            csv += &format!("{time},{series},{},{}\n", self.count, price(self.count));
        }
        (!keys.is_empty()).then_some(csv)
    }

    pub fn delete(&mut self, series: Option<u8>, times: &Range<i64>) {
        self.all.retain(|event| {
            !(times.contains(&event.time) && series.is_none_or(|series| series == event.series))
        });
    }

    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Some of the values of `n` so far.
    pub fn middle_numbers(&self) -> Range<u64> {
        self.count / 2..self.count * 3 / 4
    }

    pub fn delete_numbers(&mut self, numbers: &Range<u64>, times: &Range<i64>) {
        self.all.retain(|event| !(numbers.contains(&event.n) && times.contains(&event.time)));
    }

    pub fn set_series(&mut self, from: u8, to: u8, times: &Range<i64>) {
        for event in std::mem::take(&mut self.all) {
            let moves = event.series == from && times.contains(&event.time);
            self.all.insert(if moves { Event { series: to, ..event } } else { event });
        }
    }

    /// Compares a node's events and their hourly aggregates with this model.
    pub fn check(&self, node: &Node, horizon: i64) -> Result<(), String> {
        let query = format!("SELECT CAST(time AS BIGINT) AS ns, * FROM {EVENTS} ORDER BY time");
        let rows = match sql(node, &query) {
            Err(error) if error.contains("no topic") => return same(&query, self.all.len(), 0),
            result => result?.rows,
        };

        let comparable = |row: &Json| {
            let n = row["n"].as_f64();
            json!({"ns": row["ns"], "host": row["host"], "n": n, "p": row["p"]})
        };
        let found: Vec<Json> = rows.iter().map(comparable).collect();
        let expected = self
            .all
            .iter()
            .filter(|event| event.time >= horizon || found.contains(&event.as_row()));
        same(&query, &found, &expected.map(Event::as_row).collect())?;
        if self.all.is_empty() {
            return Ok(());
        }

        let groups = self.hourly_groups();
        Self::check_sql_groups(node, &groups)?;
        self.check_influxql_groups(node, groups)
    }

    fn hourly_groups(&self) -> HourlyGroups {
        let mut groups = HourlyGroups::new();
        for event in &self.all {
            let n = event.n as f64;
            let key = (event.series.to_string(), round_down(event.time, HOUR));
            let empty = EventAggregates { count: 0.0, sum: 0.0, first: n, last: n };
            let group = groups.entry(key).or_insert(empty);
            group.count += 1.0;
            group.sum += n;
            group.last = n;
        }
        groups
    }

    fn check_sql_groups(node: &Node, expected: &HourlyGroups) -> Result<(), String> {
        let query = format!(
            "SELECT host, date_bin(INTERVAL '1 hour', time) AS t, {FUNCTIONS} \
             FROM {EVENTS} GROUP BY host, t"
        );
        let query = format!("SELECT host, CAST(t AS BIGINT) AS t, c, s, f, l FROM ({query})");

        let mut found = HourlyGroups::new();
        for row in sql(node, &query)?.rows {
            let values = ["c", "s", "f", "l"].map(|column| &row[column]);
            insert_group(&mut found, &row["host"], &row["t"], values);
        }
        same(&query, &found, expected)
    }

    /// Compares the groups of the last 1,000 hours.
    fn check_influxql_groups(&self, node: &Node, mut expected: HourlyGroups) -> Result<(), String> {
        let first = self.all.first().unwrap().time;
        let last = self.all.last().unwrap().time;
        let start = round_down(first.max(last - 1000 * HOUR), HOUR);
        let end = round_down(last, HOUR) + HOUR;
        expected.retain(|(_, time), _| *time >= start);
        let query = format!(
            "SELECT {FUNCTIONS} FROM {EVENTS} WHERE time >= {start} AND time < {end} \
             GROUP BY time(1h), host fill(none)"
        );

        let response: Json = serde_json::from_str(&node.influxql(&query)?).unwrap();
        let mut found = HourlyGroups::new();
        for series in response["results"][0]["series"].as_array().into_iter().flatten() {
            for row in series["values"].as_array().into_iter().flatten() {
                let values = [1, 2, 3, 4].map(|column| &row[column]);
                insert_group(&mut found, &series["tags"]["host"], &row[0], values);
            }
        }
        same(&query, &found, &expected)
    }
}
