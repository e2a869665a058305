//! The rows that a continuous query has emitted, to find what is new in each result.

use std::collections::BTreeMap;

use serde_json::Value;
use tidewire_query::{ContinuousQuery, TimedRow};

/// A new or updated result row.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    /// Where its window begins, in ns since the Unix epoch.
    pub time: i64,
    /// It updates an earlier row, because data came late.
    pub again: bool,
    /// The columns that distinguish it from other rows of its window.
    pub keys: Vec<(String, Value)>,
    /// The other columns.
    pub values: Vec<(String, Value)>,
}

/// The emitted rows of the recent windows.
#[derive(Debug, Default)]
pub struct EmittedRows {
    known: BTreeMap<i64, Vec<Vec<Value>>>,
}

/// Relative tolerance: sums of the same numbers in another order differ by less.
const TOLERANCE: f64 = 1e-9;

/// At most this many rows are kept for windows that only a counter's next reading can change. Older ones are then emitted anew.
const MAX_WAITING_ROWS: usize = 100_000;

impl EmittedRows {
    /// Takes the rows of some windows, and returns those that are new or have changed.
    pub fn take(&mut self, standing: &ContinuousQuery, found: Vec<TimedRow>) -> Vec<Row> {
        let mut new = Vec::new();
        for own in found.chunk_by(|one, other| one.time == other.time) {
            let time = own[0].time;
            let before = self.known.entry(time).or_default();
            for row in own.iter().filter(|row| !before.iter().any(|old| same(old, &row.values))) {
                let keys = |values: &[Value]| -> Vec<Value> {
                    let keys = values.iter().zip(&standing.keys).filter(|(_, key)| **key);
                    keys.map(|(value, _)| value.clone()).collect()
                };
                let own = keys(&row.values);
                let again = before.iter().any(|old| keys(old) == own);
                let named = standing.columns.iter().cloned().zip(row.values.iter().cloned());
                let (keys, values): (Vec<_>, Vec<_>) =
                    named.zip(&standing.keys).partition(|(_, key)| **key);
                let plain = |all: Vec<((String, Value), &bool)>| {
                    all.into_iter().map(|(it, _)| it).collect()
                };
                new.push(Row { time, again, keys: plain(keys), values: plain(values) });
            }
            *before = own.iter().map(|row| row.values.clone()).collect();
        }
        new
    }

    /// Drops the oldest windows before a time, if they have too many rows.
    pub fn limit_before(&mut self, time: i64) {
        let mut rows = 0;
        let excess = self.known.range(..time).rfind(|(_, window)| {
            rows += window.len();
            rows > MAX_WAITING_ROWS
        });
        if let Some((&start, _)) = excess {
            self.forget(start + 1);
        }
    }

    /// Drops the windows before a time.
    pub fn forget(&mut self, before: i64) {
        self.known = self.known.split_off(&before);
    }
}

fn same(one: &[Value], other: &[Value]) -> bool {
    let float = |value: &Value| value.as_f64().filter(|_| value.is_f64());
    let close = |(one, other): (&Value, &Value)| match (float(one), float(other)) {
        (Some(one), Some(other)) => (one - other).abs() <= TOLERANCE * one.abs().max(other.abs()),
        _ => one == other,
    };
    one.iter().zip(other).all(close)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_new_and_changed_rows_are_emitted() {
        let standing = ContinuousQuery::of_columns(&[("pump", true), ("mean", false)]);
        let row =
            |time, pump: &str, mean: f64| TimedRow { time, values: vec![json!(pump), json!(mean)] };
        let mut emitted = EmittedRows::default();
        let first =
            emitted.take(&standing, vec![row(1, "a", 5.0), row(1, "b", 6.0), row(2, "a", 7.0)]);
        assert_eq!((first.len(), first[0].again), (3, false));
        assert_eq!((&first[0].keys[0].1, &first[0].values[0].1), (&json!("a"), &json!(5.0)));
        let late = emitted
            .take(&standing, vec![row(1, "a", 5.0 + 1e-12), row(1, "b", 6.5), row(1, "c", 1.0)]);
        let updates: Vec<_> =
            late.iter().map(|row| (row.keys[0].1.as_str().unwrap(), row.again)).collect();
        assert_eq!(updates, [("b", true), ("c", false)]);
        emitted.forget(2);
        assert_eq!(emitted.take(&standing, vec![row(1, "c", 1.0), row(2, "a", 7.0)]).len(), 1);
    }
}
