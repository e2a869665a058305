//! The model of a recorder: a map of rows, each with the optional fields `x` and `y`.
//!
//! Rows never expire from the model, because aggregates over them must stay right through the
//! hourly rollup. The model only knows which rows a recorder is allowed to lack.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::script::{Fields, HOUR, Key, TOPIC, round_down};

/// The aggregates of the field `x` in a group of rows.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Aggregates {
    pub count: f64,
    pub sum: f64,
    pub min: f64,
    pub max: f64,
}

impl Aggregates {
    pub fn merge(self, other: Self) -> Self {
        Self {
            count: self.count + other.count,
            sum: self.sum + other.sum,
            min: self.min.min(other.min),
            max: self.max.max(other.max),
        }
    }
}

/// Aggregates by the start time of their group.
pub type Groups = BTreeMap<i64, Aggregates>;

#[derive(Default)]
pub struct Model {
    /// All rows that were written and not deleted.
    pub rows: BTreeMap<Key, Fields>,
    /// The rows that some node no longer has.
    pub expired: BTreeSet<Key>,
    /// No row from this time on may have expired.
    pub horizon: i64,
}

impl Model {
    /// Whether the result of a write is defined. A value in a window with expired rows cannot be
    /// changed, and samples do not overwrite.
    pub fn is_write_defined(&self, key: &Key, fields: &Fields) -> bool {
        let Some(old) = self.rows.get(key) else { return true };
        if key.table == TOPIC {
            return false;
        }
        let hour = round_down(key.time, HOUR);
        old == fields || !self.has_expired(key.table, &(hour..hour + HOUR))
    }

    /// A field that the new row lacks keeps its old value.
    pub fn write(&mut self, key: Key, new: Fields) {
        let old = self.rows.entry(key).or_default();
        *old = [new[0].or(old[0]), new[1].or(old[1])];
    }

    pub fn delete(&mut self, table: usize, series: Option<u8>, times: &Range<i64>) {
        self.rows.retain(|key, _| !key.is_in(table, series, times));
        self.expired.retain(|key| !key.is_in(table, series, times));
    }

    /// Replaces each row, or removes it. That includes those for which only rollups stand.
    pub fn change_rows(&mut self, change: impl Fn(Key, Fields) -> Option<(Key, Fields)>) {
        let expired = std::mem::take(&mut self.expired);
        for (old_key, fields) in std::mem::take(&mut self.rows) {
            let Some((key, fields)) = change(old_key, fields) else { continue };
            self.rows.insert(key, fields);
            if expired.contains(&old_key) {
                self.expired.insert(key);
            }
        }
    }

    pub fn has_table(&self, table: usize) -> bool {
        self.rows.keys().any(|key| key.table == table)
    }

    pub fn has_field(&self, table: usize, field: usize) -> bool {
        self.rows.iter().any(|(key, fields)| key.table == table && fields[field].is_some())
    }

    pub fn has_expired(&self, table: usize, times: &Range<i64>) -> bool {
        self.expired.iter().any(|key| key.is_in(table, None, times))
    }

    /// Checks the rows that a node has of a table, and notes which have expired. Only rows before
    /// the horizon may be missing, whole or in part.
    pub fn observe(
        &mut self,
        table: usize,
        mut found: BTreeMap<Key, Fields>,
    ) -> Result<(), String> {
        for (key, fields) in self.rows.iter().filter(|(key, _)| key.table == table) {
            // A row whose only field was dropped is still there.
            let is_whole = found.get(key) == Some(fields);
            let stored = found.remove(key).unwrap_or_default();
            let is_part = stored
                .iter()
                .zip(fields)
                .all(|(stored, written)| stored.is_none() || stored == written);
            if !(is_whole || is_part && key.time < self.horizon) {
                return Err(format!("{key:?} is {stored:?}, not {fields:?}"));
            }
            if !is_whole {
                self.expired.insert(*key);
            }
        }

        if found.is_empty() {
            Ok(())
        } else {
            Err(format!("rows that were never written, or deleted: {found:?}"))
        }
    }

    /// Aggregates `x` in groups of the duration `length`.
    pub fn groups(
        &self,
        table: usize,
        series: Option<u8>,
        times: &Range<i64>,
        length: i64,
    ) -> Groups {
        let mut groups = Groups::new();
        for (key, [x, _]) in self.rows.iter().filter(|(key, _)| key.is_in(table, series, times)) {
            let Some(x) = *x else { continue };
            let row = Aggregates { count: 1.0, sum: x, min: x, max: x };
            let start = round_down(key.time, length);
            groups.entry(start).and_modify(|group| *group = group.merge(row)).or_insert(row);
        }
        groups
    }
}
