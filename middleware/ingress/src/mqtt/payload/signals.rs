//! Joins the values that a JSON or Sparkplug message has for one series into a row for each time.
//!
//! A *signal* is a named value that may have its own time: a Sparkplug metric, or a list element
//! such as `{"id": "flow", "v": 1.5}`. Its name becomes a column, and the signals of one time share
//! a row. *Labels* are the texts and ids beside the list.
//!
//! A table holds one value for each field of a *slot*, which is a series at one time. A different
//! value for the same slot therefore gets a *shift* of some nanoseconds, and so another row.

use std::borrow::Cow;
use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};

use super::hashing::{hash, hash_fields};
use super::repair::normalize_tags;
use super::revisions::OwnRow;
use super::rows::{RowEmitter, RowTime};
use super::turns::{self, Reading, Turn};
use super::{Field, Fields};
use crate::Reject;

/// One value of a signal, with its quality and whatever else the source says of it.
pub(super) struct Signal<'a> {
    pub name_hash: u64,
    /// This many of the first fields are equal for a value that is sent again. The others, such as
    /// a message id, are ignored in comparisons.
    pub essential_fields: usize,
    pub time: Option<i64>,
    pub fields: Fields<'a>,
    /// The place of the value in its message, which [`emit_message`] fills in.
    pub turn: Turn,
}

impl<'a> Signal<'a> {
    fn essentials(&self) -> &[Field<'a>] {
        &self.fields[..self.essential_fields]
    }
}

/// What a message, or an element of it, holds for one series.
#[derive(Default)]
pub(super) struct SeriesValues<'a> {
    pub tags: Vec<(&'a str, Cow<'a, str>)>,
    /// The fields that are no signals, and are stored once, at `time`. If there are any, they
    /// include the labels.
    pub own_row: OwnRow<'a>,
    pub time: Option<i64>,
    /// These tell where the signals come from, and so are repeated in each of their rows.
    pub labels: Fields<'a>,
    pub signals: Vec<Signal<'a>>,
}

/// Identifies a row of a series. Rows are emitted in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct RowKey {
    time: Option<i64>,
    /// Each further value of a signal begins a row, even an equal one, since it may be an event.
    occurrence: u32,
    shift: u32,
}

/// Emits all that a message holds.
///
/// # Errors
/// The message has too many rows.
pub(super) fn emit_message(
    mut series: Vec<SeriesValues<'_>>,
    table: &str,
    rows: &mut RowEmitter<'_>,
) -> Result<(), Reject> {
    // The shift of a value depends on the later ones in its message, so all are compared first.
    let mut readings = Vec::new();
    for values in &mut series {
        values.add_readings(table, &mut readings);
    }
    turns::assign(readings, rows.collisions());

    for values in series {
        values.emit(table, rows)?;
    }
    Ok(())
}

fn normalized<'t>(tags: &'t [(&str, Cow<'_, str>)]) -> Vec<(&'t str, &'t str)> {
    let mut tags = tags.iter().map(|(name, value)| (*name, &**value)).collect();
    normalize_tags(&mut tags);
    tags
}

impl<'a> SeriesValues<'a> {
    /// Lists the values that have a time. The others get distinct arrival times, and cannot
    /// collide.
    fn add_readings<'s>(&'s mut self, table: &str, readings: &mut Vec<Reading<'s>>) {
        let series = hash((table, normalized(&self.tags)));
        if let Some(time) = self.time
            && !self.own_row.fields.is_empty()
        {
            let track = hash((series, self.own_row.origin.identity));
            let value_hash = hash_fields(&self.own_row.fields);
            readings.push(Reading { track, time, value_hash, turn: &mut self.own_row.turn });
        }

        let labels = hash_fields(&self.labels);
        for signal in &mut self.signals {
            let Some(time) = signal.time else { continue };
            let track = hash((series, labels, signal.name_hash));
            let value_hash = hash_fields(signal.essentials());
            readings.push(Reading { track, time, value_hash, turn: &mut signal.turn });
        }
    }

    fn emit(mut self, table: &str, rows: &mut RowEmitter<'_>) -> Result<(), Reject> {
        let tags = std::mem::take(&mut self.tags);
        let tags = normalized(&tags);
        let series = hash((table, &tags));

        let own_key = self.place_own_row(series, rows);
        let mut signals_by_row = self.group_signals(series, rows)?;
        if let Some(own_key) = own_key {
            // The own row is emitted even if no signal joins it.
            signals_by_row.entry(own_key).or_default();
        }

        for (key, signal_fields) in signals_by_row {
            let OwnRow { mut fields, repeated, .. } = if Some(key) == own_key {
                std::mem::take(&mut self.own_row)
            } else {
                OwnRow { fields: self.labels.clone(), ..OwnRow::default() }
            };
            let time = RowTime { stated: key.time, shift: key.shift, repeated: repeated.len() };
            let has_signals = !signal_fields.is_empty();
            fields.extend(signal_fields);
            // The repeated fields must be last, since they are cut off for an ordinary table.
            fields.extend(repeated);

            // Gateways send unchanged signals again with their old times, which needs no warning.
            if !has_signals {
                rows.warn_if_repeated(table, &tags, &fields, time);
            }
            rows.put_at(table, tags.clone(), fields, time)?;
        }
        Ok(())
    }

    /// Finds the shift of the own row. Returns `None` if that has no fields.
    fn place_own_row(&mut self, series: u64, rows: &mut RowEmitter<'_>) -> Option<RowKey> {
        if self.own_row.fields.is_empty() {
            return None;
        }
        let shift = match self.time {
            Some(time) => rows.place(hash((series, time)), &mut self.own_row),
            None => 0,
        };
        Some(RowKey { time: self.time, occurrence: 0, shift })
    }

    /// Takes the signals, and returns their fields by the row that they belong to.
    fn group_signals(
        &mut self,
        series: u64,
        rows: &mut RowEmitter<'_>,
    ) -> Result<BTreeMap<RowKey, Fields<'a>>, Reject> {
        let mut signals_by_row = BTreeMap::<RowKey, Fields<'a>>::new();
        let mut sources_by_time = HashMap::new();
        let mut occurrences = HashMap::new();
        for signal in std::mem::take(&mut self.signals) {
            let earlier = occurrences.entry((signal.time, signal.name_hash)).or_insert(0);
            let mut key = RowKey { time: signal.time, occurrence: *earlier, shift: 0 };
            *earlier += 1;

            if let Some(time) = signal.time {
                let slot = hash((series, time));
                let other_source = match sources_by_time.entry(time) {
                    Entry::Occupied(known) => *known.get(),
                    Entry::Vacant(new) => *new.insert(self.other_source(slot, rows)?),
                };
                key.shift = rows.collisions().shift_of_signal(
                    slot,
                    other_source,
                    signal.name_hash,
                    signal.turn,
                    signal.essentials(),
                );
            }
            signals_by_row.entry(key).or_default().extend(signal.fields);
        }
        Ok(signals_by_row)
    }

    /// Returns the hash of the labels if the slot already has different ones. The signals then come
    /// from another source, and need rows of their own.
    fn other_source(&self, slot: u64, rows: &mut RowEmitter<'_>) -> Result<Option<u64>, Reject> {
        // Comparing long labels at many times must be bounded, just as storing them is.
        rows.charge(&self.labels)?;
        let collides = rows.collisions().collides(slot, &self.labels);
        Ok(collides.then(|| hash_fields(&self.labels)))
    }
}
