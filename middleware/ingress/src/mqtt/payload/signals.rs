//! Joins the values of one series into a row for each time.

use std::collections::{BTreeMap, HashMap};

use super::collisions::{hash, hash_fields};
use super::rows::{RowTime, Rows, normalize_tags};
use super::{Field, Fields};
use crate::Reject;

/// One value of a signal, with its quality and whatever else the source says of it.
pub(super) struct Signal<'a> {
    pub name_hash: u64,
    /// This many of the first fields are equal for a value that is sent again.
    pub essential: usize,
    pub time: Option<i64>,
    pub fields: Fields<'a>,
}

/// What a message, or an element of it, holds for one series.
#[derive(Default)]
pub(super) struct SeriesValues<'a> {
    pub tags: Vec<(&'a str, &'a str)>,
    /// These are stored once, at `time`. They include the labels, unless they are empty.
    pub fields: Fields<'a>,
    pub time: Option<i64>,
    /// These tell where the signals come from, and so are repeated in each of their rows.
    pub labels: &'a [Field<'a>],
    pub signals: Vec<Signal<'a>>,
}

impl<'a> SeriesValues<'a> {
    /// # Errors
    /// The message has too many rows.
    pub fn emit(mut self, table: &str, rows: &mut Rows<'_>) -> Result<(), Reject> {
        normalize_tags(&mut self.tags);
        let series = hash((table, &self.tags));
        let mut own_time = RowTime { own: self.time, shift: 0 };
        if let Some(time) = self.time {
            own_time.shift = rows.collisions().shift_of_row(hash((series, time)), &self.fields);
        }
        let mut by_time = self.signals_by_time(series, rows)?;
        if !self.fields.is_empty() {
            by_time.entry(own_time).or_default();
        }
        for (time, signals) in by_time {
            let has_own_fields = time == own_time && !self.fields.is_empty();
            let mut row = if has_own_fields {
                std::mem::take(&mut self.fields)
            } else {
                self.labels.to_vec()
            };
            if signals.is_empty() {
                rows.put_at(table, self.tags.clone(), row, time)?;
                continue;
            }
            row.extend(signals);
            rows.put_signals(table, self.tags.clone(), row, time)?;
        }
        Ok(())
    }

    fn signals_by_time(
        &mut self,
        series: u64,
        rows: &mut Rows<'_>,
    ) -> Result<BTreeMap<RowTime, Fields<'a>>, Reject> {
        let mut by_time = BTreeMap::<RowTime, Fields<'a>>::new();
        let mut sources = HashMap::new();
        let mut occurrences = HashMap::new();
        for signal in std::mem::take(&mut self.signals) {
            let mut time = RowTime { own: signal.time, shift: 0 };
            if let Some(own) = signal.time {
                let slot = hash((series, own));
                if !sources.contains_key(&own) {
                    // Comparing long labels at many times must be bounded as storing them is.
                    rows.charge(self.labels)?;
                }
                let collisions = rows.collisions();
                let source = *sources.entry(own).or_insert_with(|| {
                    collisions.is_taken(slot, self.labels).then(|| hash_fields(self.labels))
                });
                time.shift = collisions.shift_of_signal(
                    slot,
                    source,
                    signal.name_hash,
                    &signal.fields[..signal.essential],
                );
            }
            let earlier = occurrences.entry((time, signal.name_hash)).or_insert(0);
            match signal.time {
                // The message has this very value twice.
                Some(_) if *earlier > 0 => continue,
                Some(_) => {}
                // Each further value begins a row, which gets its own arrival time.
                None => time.shift = *earlier,
            }
            *earlier += 1;
            by_time.entry(time).or_default().extend(signal.fields);
        }
        Ok(by_time)
    }
}
