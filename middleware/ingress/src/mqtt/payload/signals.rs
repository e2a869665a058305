//! Joins the values of one series into a row for each time.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};

use super::Fields;
use super::collisions::{hash, hash_fields};
use super::revisions::OwnRow;
use super::rows::{RowTime, Rows, normalize_tags};
use super::turns::{self, Reading, Turn};
use crate::Reject;

/// One value of a signal, with its quality and whatever else the source says of it.
pub(super) struct Signal<'a> {
    pub name_hash: u64,
    /// This many of the first fields are equal for a value that is sent again.
    pub essential: usize,
    pub time: Option<i64>,
    pub fields: Fields<'a>,
    pub turn: Turn,
}

/// What a message, or an element of it, holds for one series.
#[derive(Default)]
pub(super) struct SeriesValues<'a> {
    pub tags: Vec<(&'a str, Cow<'a, str>)>,
    /// These are stored once, at `time`. They include the labels, unless they are empty.
    pub own: OwnRow<'a>,
    pub time: Option<i64>,
    /// These tell where the signals come from, and so are repeated in each of their rows.
    pub labels: Fields<'a>,
    pub signals: Vec<Signal<'a>>,
}

/// The order of the rows of a series.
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
    mut all: Vec<SeriesValues<'_>>,
    table: &str,
    rows: &mut Rows<'_>,
) -> Result<(), Reject> {
    let mut readings = Vec::new();
    for values in &mut all {
        values.add_readings(table, &mut readings);
    }
    turns::assign(readings, rows.collisions());
    all.into_iter().try_for_each(|values| values.emit(table, rows))
}

fn normalized<'t>(tags: &'t [(&str, Cow<'_, str>)]) -> Vec<(&'t str, &'t str)> {
    let mut tags = tags.iter().map(|(name, value)| (*name, &**value)).collect();
    normalize_tags(&mut tags);
    tags
}

impl<'a> SeriesValues<'a> {
    fn add_readings<'s>(&'s mut self, table: &str, readings: &mut Vec<Reading<'s>>) {
        let series = hash((table, normalized(&self.tags)));
        if let Some(time) = self.time
            && !self.own.fields.is_empty()
        {
            let track = hash((series, self.own.origin.identity));
            let value = hash_fields(&self.own.fields);
            readings.push(Reading { track, time, value, turn: &mut self.own.turn });
        }
        let labels = hash_fields(&self.labels);
        for signal in &mut self.signals {
            let Some(time) = signal.time else { continue };
            let track = hash((series, labels, signal.name_hash));
            let value = hash_fields(&signal.fields[..signal.essential]);
            readings.push(Reading { track, time, value, turn: &mut signal.turn });
        }
    }

    fn emit(mut self, table: &str, rows: &mut Rows<'_>) -> Result<(), Reject> {
        let tags = std::mem::take(&mut self.tags);
        let tags = normalized(&tags);
        let series = hash((table, &tags));
        let has_own_row = !self.own.fields.is_empty();
        let mut own_key = RowKey { time: self.time, occurrence: 0, shift: 0 };
        if has_own_row && let Some(time) = self.time {
            own_key.shift = rows.place(hash((series, time)), &mut self.own);
        }
        let mut by_time = self.signals_by_time(series, rows)?;
        if has_own_row {
            by_time.entry(own_key).or_default();
        }
        for (key, signals) in by_time {
            let OwnRow { mut fields, repeated, .. } = if has_own_row && key == own_key {
                std::mem::take(&mut self.own)
            } else {
                OwnRow { fields: self.labels.clone(), ..OwnRow::default() }
            };
            let time = RowTime { own: key.time, shift: key.shift, repeated: repeated.len() };
            let has_signals = !signals.is_empty();
            fields.extend(signals);
            fields.extend(repeated);
            if has_signals {
                rows.put_signals(table, tags.clone(), fields, time)?;
            } else {
                rows.put_at(table, tags.clone(), fields, time)?;
            }
        }
        Ok(())
    }

    fn signals_by_time(
        &mut self,
        series: u64,
        rows: &mut Rows<'_>,
    ) -> Result<BTreeMap<RowKey, Fields<'a>>, Reject> {
        let mut by_time = BTreeMap::<RowKey, Fields<'a>>::new();
        let mut sources = HashMap::new();
        let mut occurrences = HashMap::new();
        for signal in std::mem::take(&mut self.signals) {
            let earlier = occurrences.entry((signal.time, signal.name_hash)).or_insert(0);
            let mut key = RowKey { time: signal.time, occurrence: *earlier, shift: 0 };
            *earlier += 1;
            if let Some(own) = signal.time {
                let slot = hash((series, own));
                if !sources.contains_key(&own) {
                    // Comparing long labels at many times must be bounded as storing them is.
                    rows.charge(&self.labels)?;
                }
                let collisions = rows.collisions();
                let source = *sources.entry(own).or_insert_with(|| {
                    collisions.is_taken(slot, &self.labels).then(|| hash_fields(&self.labels))
                });
                key.shift = collisions.shift_of_signal(
                    slot,
                    source,
                    signal.name_hash,
                    signal.turn,
                    &signal.fields[..signal.essential],
                );
            }
            by_time.entry(key).or_default().extend(signal.fields);
        }
        Ok(by_time)
    }
}
