//! The model of the recorder: a map of rows.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use super::script::{Fields, HOUR, Key, TOPIC};

/// Count, sum, least and greatest of `x`, by the start of a group.
pub type Groups = BTreeMap<i64, [f64; 4]>;

#[derive(Default)]
pub struct Model {
    /// All that were written and not deleted. Rollups stand for those that have expired.
    pub rows: BTreeMap<Key, Fields>,
    /// Those that some node no longer has.
    pub expired: BTreeSet<Key>,
    /// No row from this time on may have expired.
    pub horizon: i64,
}

impl Model {
    /// Whether the result of a write is defined. A value in a window with expired rows cannot be changed, and samples do not overwrite.
    pub fn takes(&self, key: &Key, fields: &Fields) -> bool {
        let hour = key.2.div_euclid(HOUR) * HOUR;
        self.rows.get(key).is_none_or(|old| {
            key.0 != TOPIC && (old == fields || !self.has_expired(key.0, &(hour..hour + HOUR)))
        })
    }

    pub fn write(&mut self, key: Key, new: Fields) {
        let old = self.rows.entry(key).or_default();
        *old = [new[0].or(old[0]), new[1].or(old[1])];
    }

    pub fn delete(&mut self, table: usize, series: Option<u8>, times: &Range<i64>) {
        self.rows.retain(|key, _| !is_in(key, table, series, times));
        self.expired.retain(|key| !is_in(key, table, series, times));
    }

    pub fn has_expired(&self, table: usize, times: &Range<i64>) -> bool {
        self.expired.iter().any(|key| is_in(key, table, None, times))
    }

    /// Takes the rows that a node has of a table. Only those before the horizon may lack, whole or in part.
    pub fn observe(
        &mut self,
        table: usize,
        mut found: BTreeMap<Key, Fields>,
    ) -> Result<(), String> {
        for (key, fields) in self.rows.iter().filter(|(key, _)| key.0 == table) {
            let own = found.remove(key).unwrap_or_default();
            let is_part = own.iter().zip(fields).all(|(own, whole)| own.is_none() || own == whole);
            if own != *fields && !(is_part && key.2 < self.horizon) {
                return Err(format!("{key:?} is {own:?}, not {fields:?}"));
            }
            self.expired.extend((own != *fields).then_some(*key));
        }
        if found.is_empty() {
            Ok(())
        } else {
            Err(format!("rows that were never written, or deleted: {found:?}"))
        }
    }

    pub fn groups(
        &self,
        table: usize,
        series: Option<u8>,
        times: &Range<i64>,
        length: i64,
    ) -> Groups {
        let mut groups = Groups::new();
        for (key, [x, _]) in self.rows.iter().filter(|(key, _)| is_in(key, table, series, times)) {
            let Some(x) = *x else { continue };
            let [count, sum, min, max] =
                groups.entry(key.2.div_euclid(length) * length).or_insert([0.0, 0.0, x, x]);
            (*count, *sum, *min, *max) = (*count + 1.0, *sum + x, min.min(x), max.max(x));
        }
        groups
    }
}

pub fn is_in(key: &Key, table: usize, series: Option<u8>, times: &Range<i64>) -> bool {
    key.0 == table && series.is_none_or(|series| series == key.1) && times.contains(&key.2)
}
