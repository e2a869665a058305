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

    /// Replaces each row, or removes it. That includes those for which only rollups stand.
    pub fn change_rows(&mut self, change: impl Fn(Key, Fields) -> Option<(Key, Fields)>) {
        let expired = std::mem::take(&mut self.expired);
        for (old_key, fields) in std::mem::take(&mut self.rows) {
            let Some((key, fields)) = change(old_key, fields) else { continue };
            self.rows.insert(key, fields);
            self.expired.extend(expired.contains(&old_key).then_some(key));
        }
    }

    pub fn has_table(&self, table: usize) -> bool {
        self.rows.keys().any(|key| key.0 == table)
    }

    pub fn has_field(&self, table: usize, field: usize) -> bool {
        self.rows.iter().any(|(key, fields)| key.0 == table && fields[field].is_some())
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
            // A row whose only field was dropped is still there.
            let is_whole = found.get(key) == Some(fields);
            let own = found.remove(key).unwrap_or_default();
            let is_part = own.iter().zip(fields).all(|(own, whole)| own.is_none() || own == whole);
            if !(is_whole || is_part && key.2 < self.horizon) {
                return Err(format!("{key:?} is {own:?}, not {fields:?}"));
            }
            self.expired.extend((!is_whole).then_some(*key));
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
