//! The rows that a continuous query has emitted, to find what is new in each result.
//!
//! Recent windows are queried again and again, since late data may change them. A result row is
//! emitted only if the previous result of its window did not have it.

use std::collections::BTreeMap;

use serde_json::Value;
use tidewire_query::{ContinuousQuery, TimedRow};

/// A new or updated result row.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    /// Where its window begins, in ns since the Unix epoch.
    pub time: i64,
    /// Whether this updates an earlier row, because data came late.
    pub again: bool,
    /// The columns that distinguish it from other rows of its window.
    pub keys: Vec<(String, Value)>,
    /// The other columns.
    pub values: Vec<(String, Value)>,
}

/// The emitted rows of the recent windows.
#[derive(Debug, Default)]
pub struct EmittedRows {
    /// The last result of each window, by the window's start.
    windows: BTreeMap<i64, Vec<Vec<Value>>>,
}

/// Relative tolerance: sums of the same numbers in another order differ by less.
const TOLERANCE: f64 = 1e-9;

/// At most this many rows are kept for windows that only a counter's next reading can change. Older
/// ones are then emitted anew.
const MAX_WAITING_ROWS: usize = 100_000;

impl EmittedRows {
    /// Takes the results of some windows, and returns the rows that are new or have changed. The
    /// rows of one window must be adjacent.
    pub fn take(&mut self, query: &ContinuousQuery, results: Vec<TimedRow>) -> Vec<Row> {
        let mut changed = Vec::new();
        for window in results.chunk_by(|one, other| one.time == other.time) {
            let previous = self.windows.entry(window[0].time).or_default();
            for row in window {
                if previous.iter().any(|old| rows_match(old, &row.values)) {
                    continue;
                }
                let is_update =
                    previous.iter().any(|old| keys(query, old).eq(keys(query, &row.values)));
                changed.push(name_columns(query, row, is_update));
            }
            *previous = window.iter().map(|row| row.values.clone()).collect();
        }
        changed
    }

    /// Drops the oldest windows before a time, if they have too many rows.
    pub fn limit_before(&mut self, time: i64) {
        let mut rows = 0;
        for (&start, window) in self.windows.range(..time).rev() {
            rows += window.len();
            if rows > MAX_WAITING_ROWS {
                self.forget(start + 1);
                return;
            }
        }
    }

    /// Drops the windows before a time.
    pub fn forget(&mut self, before: i64) {
        self.windows = self.windows.split_off(&before);
    }
}

/// The values that identify a row within its window.
fn keys<'a>(query: &ContinuousQuery, row: &'a [Value]) -> impl Iterator<Item = &'a Value> {
    row.iter().zip(&query.keys).filter(|(_, is_key)| **is_key).map(|(value, _)| value)
}

/// Pairs each value of a result row with the name of its column, and sets the keys apart.
fn name_columns(query: &ContinuousQuery, row: &TimedRow, is_update: bool) -> Row {
    let mut keys = Vec::new();
    let mut values = Vec::new();
    for ((name, value), is_key) in query.columns.iter().zip(&row.values).zip(&query.keys) {
        let column = (name.clone(), value.clone());
        if *is_key {
            keys.push(column);
        } else {
            values.push(column);
        }
    }
    Row { time: row.time, again: is_update, keys, values }
}

fn rows_match(one: &[Value], other: &[Value]) -> bool {
    one.iter().zip(other).all(|(one, other)| values_match(one, other))
}

/// Two floats match within [`TOLERANCE`]. All other values, integers too, must be equal.
fn values_match(one: &Value, other: &Value) -> bool {
    if one.is_f64()
        && other.is_f64()
        && let Some(one) = one.as_f64()
        && let Some(other) = other.as_f64()
    {
        return (one - other).abs() <= TOLERANCE * one.abs().max(other.abs());
    }
    one == other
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
