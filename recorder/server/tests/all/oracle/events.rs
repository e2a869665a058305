//! An event table with a decimal field. It gets each row of the other tables twice, and the deletes of the first one.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde_json::{Value as Json, json};

use super::check::{same, sql};
use super::node::Node;
use super::script::{HOUR, Key};

pub const EVENTS: &str = "e";

/// The field `n` of an event is unique.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Event {
    time: i64,
    n: u64,
    series: u8,
}

/// All that were written and not deleted, by time and arrival.
#[derive(Default)]
pub struct Events {
    all: BTreeSet<Event>,
    count: u64,
}

/// It has more digits than a float, and from 10 on more than 64 bits.
fn price(n: u64) -> String {
    format!("{n}.{n:018}")
}

impl Events {
    /// Adds events, and returns them as CSV, if there are any. A rollup cannot tell a late event from an expired one of its time.
    pub fn add(&mut self, keys: impl Iterator<Item = Key> + Clone, horizon: i64) -> Option<String> {
        let is_new = |&(_, series, time): &Key| {
            time >= horizon + HOUR
                || !self.all.iter().any(|it| (it.series, it.time) == (series, time))
        };
        let keys: Vec<Key> = keys.clone().chain(keys).filter(is_new).collect();
        let mut csv = "time,host,n,p\n".to_owned();
        for (_, series, time) in &keys {
            self.count += 1;
            self.all.insert(Event { time: *time, n: self.count, series: *series });
            csv += &format!("{time},{series},{},{}\n", self.count, price(self.count));
        }
        (!keys.is_empty()).then_some(csv)
    }

    pub fn delete(&mut self, series: Option<u8>, times: &Range<i64>) {
        self.all
            .retain(|it| !(times.contains(&it.time) && series.is_none_or(|own| own == it.series)));
    }

    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Some of the values of `n` so far.
    pub fn middle_numbers(&self) -> Range<u64> {
        self.count / 2..self.count * 3 / 4
    }

    pub fn delete_numbers(&mut self, numbers: &Range<u64>, times: &Range<i64>) {
        self.all.retain(|it| !(numbers.contains(&it.n) && times.contains(&it.time)));
    }

    pub fn set_series(&mut self, from: u8, to: u8, times: &Range<i64>) {
        for event in std::mem::take(&mut self.all) {
            let moves = event.series == from && times.contains(&event.time);
            self.all.insert(if moves { Event { series: to, ..event } } else { event });
        }
    }

    /// Only rows before the horizon may have expired.
    pub fn check(&self, node: &Node, horizon: i64) -> Result<(), String> {
        let query = format!("SELECT CAST(time AS BIGINT) AS ns, * FROM {EVENTS} ORDER BY time");
        let rows = match sql(node, &query) {
            Err(error) if error.contains("no topic") => return same(&query, self.all.len(), 0),
            rows => rows?.0,
        };
        let row = |it: &Event| json!({"ns": it.time, "host": it.series.to_string(), "n": it.n as f64, "p": price(it.n)});
        let found: Vec<Json> = rows.iter().map(|it| json!({"ns": it["ns"], "host": it["host"], "n": it["n"].as_f64(), "p": it["p"]})).collect();
        let expected = self.all.iter().filter(|it| it.time >= horizon || found.contains(&row(it)));
        same(&query, &found, &expected.map(row).collect())?;
        if self.all.is_empty() {
            return Ok(());
        }

        // Count, sum, first and last of each series and hour.
        let mut groups: BTreeMap<(String, i64), [f64; 4]> = BTreeMap::new();
        for it in &self.all {
            let n = it.n as f64;
            let group = groups
                .entry((it.series.to_string(), it.time.div_euclid(HOUR) * HOUR))
                .or_insert([0.0, 0.0, n, n]);
            *group = [group[0] + 1.0, group[1] + n, group[2], n];
        }
        let functions = "count(n) AS c, sum(n) AS s, first(n) AS f, last(n) AS l";
        let query = format!(
            "SELECT host, date_bin(INTERVAL '1 hour', time) AS t, {functions} FROM {EVENTS} GROUP BY host, t"
        );
        let query = format!("SELECT host, CAST(t AS BIGINT) AS t, c, s, f, l FROM ({query})");
        let number = |value: &Json| value.as_f64().unwrap_or(f64::NAN);
        let key =
            |host: &Json, time: &Json| (host.as_str().unwrap().to_owned(), time.as_i64().unwrap());
        let group = |row: &Json| {
            (key(&row["host"], &row["t"]), ["c", "s", "f", "l"].map(|it| number(&row[it])))
        };
        same(&query, &sql(node, &query)?.0.iter().map(group).collect(), &groups)?;

        let (first, last) = (self.all.first().unwrap().time, self.all.last().unwrap().time);
        let start = first.max(last - 1000 * HOUR).div_euclid(HOUR) * HOUR;
        groups.retain(|(_, time), _| *time >= start);
        let query = format!(
            "SELECT {functions} FROM {EVENTS} WHERE time >= {start} AND time < {} GROUP BY time(1h), host fill(none)",
            last.div_euclid(HOUR) * HOUR + HOUR
        );
        let response: Json = serde_json::from_str(&node.influxql(&query)?).unwrap();
        let found =
            response["results"][0]["series"].as_array().into_iter().flatten().flat_map(|series| {
                let rows = series["values"].as_array().into_iter().flatten();
                rows.map(|row| {
                    (key(&series["tags"]["host"], &row[0]), [1, 2, 3, 4].map(|at| number(&row[at])))
                })
            });
        same(&query, &found.collect(), &groups)
    }
}
