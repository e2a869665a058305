//! Makes the rows of one message valid, and gives them a time.

use std::collections::HashSet;

use tidewire_bus::receipts::ARRIVAL_FIELD;
use tidewire_line::MAX_COLUMNS;
use tidewire_types::line::{RowRef, ScalarRef, write_tags};

use super::collisions::{Collisions, hash};
use super::revisions::{OwnRow, Revisions};
use super::{Field, Fields};
use crate::mqtt::buffer::Stamp;
use crate::mqtt::stats::{BrokerStats, Count};
use crate::{IngressOptions, Reason, Reject};

/// What the rows of one message may take. Tags and shared members are repeated in each.
const MAX_MESSAGE_BYTES: usize = 64 << 20;

/// `tidewire::line::Cell` bounds the name of a field.
pub(super) const MAX_NAME_BYTES: usize = 255;

/// What a row, and each field, takes beside its texts.
const OVERHEAD_BYTES: usize = 32;

/// Rows whose series and time are remembered. Beyond it all are forgotten.
const MAX_RECENT_ROWS: usize = 1 << 16;

/// A clock that is further behind the last arrival time has been set back.
const MAX_CLOCK_LEAD: i64 = 1_000_000_000;

/// Takes the table, the times and the row.
pub(in crate::mqtt) type Emit<'a> =
    &'a mut dyn FnMut(&str, Stamp, &RowRef<'_>) -> Result<(), Reject>;

/// The time that a message gives a row.
#[derive(Clone, Copy, Hash)]
pub(super) struct RowTime {
    /// Without one, the row gets its arrival time.
    pub own: Option<i64>,
    /// The nanoseconds that keep it apart from other rows of its series and time.
    pub shift: u32,
    /// This many of its last fields are in one of those rows already.
    pub repeated: usize,
}

/// The times that earlier messages have used.
#[derive(Default)]
pub(super) struct Times {
    arrival: i64,
    /// Hashes of series, first field and time.
    recent: HashSet<u64>,
    collisions: Collisions,
    revisions: Revisions,
}

impl Times {
    /// Never the same twice, because rows of one series and time would merge.
    fn arrival(&mut self, now: i64) -> i64 {
        let is_taken = (0..MAX_CLOCK_LEAD).contains(&self.arrival.saturating_sub(now));
        self.arrival = if is_taken { self.arrival + 1 } else { now };
        self.arrival
    }

    fn is_repeated(&mut self, row: u64) -> bool {
        if self.recent.len() >= MAX_RECENT_ROWS {
            self.recent.clear();
        }
        !self.recent.insert(row)
    }
}

pub(super) struct Rows<'a> {
    pub topic: &'a str,
    pub stats: &'a BrokerStats,
    pub now: i64,
    /// Whether a later value is to replace one of the same series and time.
    pub replaces_same_time: bool,
    options: &'a IngressOptions,
    times: &'a mut Times,
    emit: Emit<'a>,
    bytes: usize,
    reject: Option<Reject>,
}

impl<'a> Rows<'a> {
    pub fn new(
        topic: &'a str,
        now: i64,
        options: &'a IngressOptions,
        times: &'a mut Times,
        stats: &'a BrokerStats,
        emit: Emit<'a>,
    ) -> Self {
        times.revisions.begin_message();
        Self {
            topic,
            stats,
            now,
            replaces_same_time: false,
            options,
            times,
            emit,
            bytes: 0,
            reject: None,
        }
    }

    /// Emits a row, at its arrival time unless it has one. Of tags with one name the first counts. An invalid row is noted for
    /// [`Self::finish`].
    ///
    /// # Errors
    /// The message has too many rows.
    pub fn put<'r>(
        &mut self,
        table: &str,
        tags: Vec<(&'r str, &'r str)>,
        fields: Fields<'r>,
        time: Option<i64>,
    ) -> Result<(), Reject> {
        self.put_at(table, tags, fields, RowTime { own: time, shift: 0, repeated: 0 })
    }

    /// As [`Self::put`], for a row that may be shifted.
    pub fn put_at<'r>(
        &mut self,
        table: &str,
        tags: Vec<(&'r str, &'r str)>,
        fields: Fields<'r>,
        time: RowTime,
    ) -> Result<(), Reject> {
        let first_field = fields.first().map(|(name, _)| name);
        let may_repeat = time.own.is_some() && !self.replaces_same_time;
        if may_repeat && self.times.is_repeated(hash((table, &tags, first_field, time))) {
            self.stats.warn(Count::SameTime, 1, || {
                format!(
                    "rows of `{}` repeat a series and its time, and only an event table (`--events {table}`) \
                     keeps them all; if they are of different devices, see --pattern and --tag-member",
                    self.topic
                )
            });
        }
        self.put_signals(table, tags, fields, time)
    }

    /// As [`Self::put_at`], but a repetition is not reported: gateways send unchanged signals again with their old times.
    pub fn put_signals<'r>(
        &mut self,
        table: &str,
        mut tags: Vec<(&'r str, &'r str)>,
        mut fields: Fields<'r>,
        mut time: RowTime,
    ) -> Result<(), Reject> {
        let of_tags = tags.iter().map(|(name, value)| name.len() + value.len() + OVERHEAD_BYTES);
        self.charge_bytes(of_tags.sum::<usize>() + table.len() + OVERHEAD_BYTES)?;
        self.charge(&fields)?;
        let repeated = fields.iter().rev().take(time.repeated);
        time.repeated = repeated.filter(|(name, _)| name.len() <= MAX_NAME_BYTES).count();
        for (name, _) in fields.extract_if(.., |(name, _)| name.len() > MAX_NAME_BYTES) {
            self.reject(name_too_long(&name));
        }
        if fields.is_empty() {
            return Ok(());
        }
        normalize_tags(&mut tags);
        let point = tags.iter().position(|(name, _)| *name == self.options.point_tag);
        let point = point.map_or(self.options.point.as_str(), |at| tags.remove(at).1);
        repair(&mut fields);
        let result = write_tags(tags).map_err(|error| unfit(&error)).and_then(|tags| {
            if tags.contains('\0') || point.contains('\0') {
                return Err(unfit(&"a tag has a NUL character"));
            }
            self.emit(table, RowRef { point: point.into(), tags: tags.into(), fields }, time)
        });
        result.unwrap_or_else(|reject| self.reject(reject));
        Ok(())
    }

    fn emit(&mut self, table: &str, mut row: RowRef<'_>, time: RowTime) -> Result<(), Reject> {
        let arrival = self.times.arrival(self.now);
        let shift = if time.own.is_none() || self.replaces_same_time { 0 } else { time.shift };
        let mut stamp = Stamp { time: time.own.unwrap_or(arrival), shift, repeated: 0, arrival };
        let mut new_fields = row.fields.len() - time.repeated;
        // A wider row travels in parts of one time, which its table joins again.
        let mut rest = row.fields.split_off(row.fields.len().min(MAX_COLUMNS)).into_iter();
        loop {
            // A row cannot be empty, so each part keeps a field.
            stamp.repeated = row.fields.len().saturating_sub(new_fields.max(1)) as u16;
            new_fields = new_fields.saturating_sub(row.fields.len());
            row.validate().map_err(|error| unfit(&error))?;
            (self.emit)(table, stamp, &row)?;
            row.fields = rest.by_ref().take(MAX_COLUMNS).collect();
            if row.fields.is_empty() {
                break;
            }
            stamp.arrival = self.times.arrival(self.now);
        }
        self.stats.add(Count::Rows, 1);
        self.stats.warn(Count::ShiftedRows, (shift > 0).into(), || {
            format!(
                "`{}` has different values for one series and time, which are kept 1 ns apart unless `{table}` is an \
                 event table: in --mapping, set `tags` if they are of different devices, or `same_time: replace` \
                 if they are corrections",
                self.topic
            )
        });
        Ok(())
    }

    /// Returns the shift of a row, and sets aside the fields that an ordinary table has already.
    pub fn place(&mut self, slot: u64, row: &mut OwnRow<'_>) -> u32 {
        if self.replaces_same_time {
            return 0;
        }
        self.times.revisions.place(slot, row, &mut self.times.collisions)
    }

    /// Reports a tag of the payload that replaces a different one of the topic.
    pub fn watch_tag(&self, table: &str, name: &str, value: &str, of_topic: &[(&str, &str)]) {
        let Some((_, replaced)) = of_topic.iter().find(|(other, _)| *other == name) else { return };
        if !value.is_empty() && value != *replaced {
            self.stats.advise(table, &format!("{{{name}}}"), || {
                format!(
                    "the tag `{name}` of `{}` is `{value:.100}` in the payload, which replaces the topic's \
                     `{replaced}`, so series may merge: rename one in the pattern, or with `tags` in --mapping",
                    self.topic
                )
});
        }
    }

    /// Reading a message and emitting its rows each have the whole limit.
    pub fn reset_charges(&mut self) {
        self.bytes = 0;
    }

    pub fn collisions(&mut self) -> &mut Collisions {
        &mut self.times.collisions
    }

    /// Counts fields towards the limit of the message.
    pub fn charge(&mut self, fields: &[Field<'_>]) -> Result<(), Reject> {
        let sizes = fields.iter().map(|(name, value)| match value {
            ScalarRef::Text(text) => OVERHEAD_BYTES + name.len() + text.len(),
            _ => OVERHEAD_BYTES + name.len(),
        });
        self.charge_bytes(sizes.sum())
    }

    pub fn charge_bytes(&mut self, bytes: usize) -> Result<(), Reject> {
        self.bytes += bytes;
        if self.bytes > MAX_MESSAGE_BYTES {
            let text =
                "its rows take more than 64 MiB, and the rest is left out: send fewer at once";
            return Err(Reject::new(Reason::TooLarge, text));
        }
        Ok(())
    }

    /// Notes that a part of the message has no row.
    pub fn reject(&mut self, reject: Reject) {
        self.reject.get_or_insert(reject);
    }

    /// What ended the message early, or else its first problem.
    pub fn finish(self, result: Result<(), Reject>) -> Option<Reject> {
        result.err().or(self.reject)
    }
}

/// Gives the tags of a series one form. Of tags with one name the first counts.
pub(super) fn normalize_tags(tags: &mut Vec<(&str, &str)>) {
    tags.retain(|(_, value)| !value.is_empty());
    tags.iter_mut().filter(|(name, _)| *name == "time").for_each(|tag| tag.0 = "time_");
    tags.sort_by_key(|(name, _)| *name);
    tags.dedup_by_key(|(name, _)| *name);
}

fn unfit(what: &dyn std::fmt::Display) -> Reject {
    Reject::new(Reason::Type, format!("it does not fit a row: {what}"))
}

pub(super) fn name_too_long(name: &str) -> Reject {
    Reject::new(Reason::Type, format!("a name has more than {MAX_NAME_BYTES} bytes: {name:.300}"))
}

/// Appends `_` to names that a recorder would reject, and replaces the NUL characters that CDR cannot carry.
fn repair(fields: &mut Fields<'_>) {
    for (name, value) in fields.iter_mut() {
        let value = if let ScalarRef::Text(text) = value { Some(text) } else { None };
        for text in value.into_iter().chain([name]).filter(|text| text.contains('\0')) {
            *text = text.replace('\0', "\u{fffd}").into();
        }
    }
    let is_reserved = |name: &str| ["", "time", ARRIVAL_FIELD].contains(&name);
    let is_valid = |(at, (name, _)): (usize, &(std::borrow::Cow<'_, str>, _))| {
        !is_reserved(name) && fields[..at].iter().all(|(other, _)| other != name)
    };
    // Comparing all pairs is faster for the usual few.
    if fields.len() <= 32 && fields.iter().enumerate().all(is_valid) {
        return;
    }
    let mut taken = HashSet::new();
    for (name, _) in fields {
        while is_reserved(name) || name.len() <= MAX_NAME_BYTES && !taken.insert(name.to_string()) {
            name.to_mut().push('_');
        }
    }
}
