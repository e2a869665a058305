//! The last step for every format of payload: makes the rows of one message valid, gives them a
//! time, and emits them.
//!
//! An invalid row is noted and left out, and the rest of its message goes on. Only the limit on
//! memory ends a message early. Rows are *charged* against that limit, because a small message can
//! expand to huge rows.

use std::collections::HashSet;

use tidewire_line::MAX_COLUMNS;
use tidewire_types::line::{RowRef, ScalarRef, write_tags};

use super::collisions::Collisions;
use super::hashing::hash;
use super::repair::{normalize_tags, repair_fields};
use super::revisions::{OwnRow, Revisions};
use super::{Field, Fields};
use crate::mqtt::buffer::RowStamp;
use crate::mqtt::stats::{BrokerCounter, BrokerStats};
use crate::{IngressOptions, Reason, Reject};

/// What the rows of one message may take. Tags and shared members are repeated in each.
const MAX_MESSAGE_BYTES: usize = 64 << 20;

/// `tidewire::line::Cell` bounds the name of a field.
pub(super) const MAX_NAME_BYTES: usize = 255;

/// What a row, and each field, takes beside its texts.
const OVERHEAD_BYTES: usize = 32;

/// The series and times of this many rows are remembered. Then all are forgotten at once.
const MAX_RECENT_ROWS: usize = 1 << 16;

/// A clock that is further behind the last arrival time has been set back.
const MAX_CLOCK_LEAD_NANOS: i64 = 1_000_000_000;

/// Receives each finished row, with its table and its times.
pub(in crate::mqtt) type EmitRow<'a> =
    &'a mut dyn FnMut(&str, RowStamp, &RowRef<'_>) -> Result<(), Reject>;

/// The time that a message gives a row.
#[derive(Clone, Copy, Hash)]
pub(super) struct RowTime {
    /// The time in the message, in ns since the Unix epoch. Without one, the row gets its arrival
    /// time.
    pub stated: Option<i64>,
    /// The nanoseconds that keep it apart from other rows of its series and time.
    pub shift: u32,
    /// This many of its last fields are in one of those rows already.
    pub repeated: usize,
}

/// The times that earlier messages have used.
#[derive(Default)]
pub(super) struct TimeHistory {
    last_arrival: i64,
    /// The hashes of the series, first field and time of recent rows. They only serve a warning.
    recent_rows: HashSet<u64>,
    collisions: Collisions,
    revisions: Revisions,
}

impl TimeHistory {
    /// Returns `now`, or 1 ns after the last arrival if the clock has not passed that. Rows of one
    /// series would merge if they got the same time.
    fn next_arrival(&mut self, now: i64) -> i64 {
        let lead = self.last_arrival.saturating_sub(now);
        let is_now_used = (0..MAX_CLOCK_LEAD_NANOS).contains(&lead);
        self.last_arrival = if is_now_used { self.last_arrival + 1 } else { now };
        self.last_arrival
    }

    /// Remembers a row, and returns whether it repeats a recent one.
    fn note_row(&mut self, row_hash: u64) -> bool {
        if self.recent_rows.len() >= MAX_RECENT_ROWS {
            self.recent_rows.clear();
        }
        !self.recent_rows.insert(row_hash)
    }
}

/// Takes the rows of one message.
pub(super) struct RowEmitter<'a> {
    pub topic: &'a str,
    pub stats: &'a BrokerStats,
    /// When the message has arrived, in ns since the Unix epoch.
    pub now: i64,
    /// Whether a later value is to replace one of the same series and time.
    pub replaces_same_time: bool,
    options: &'a IngressOptions,
    times: &'a mut TimeHistory,
    emit: EmitRow<'a>,
    charged_bytes: usize,
    first_reject: Option<Reject>,
}

impl<'a> RowEmitter<'a> {
    pub fn new(
        topic: &'a str,
        now: i64,
        options: &'a IngressOptions,
        times: &'a mut TimeHistory,
        stats: &'a BrokerStats,
        emit: EmitRow<'a>,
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
            charged_bytes: 0,
            first_reject: None,
        }
    }

    /// Emits a row without a shift, and warns if it repeats a series and time. Otherwise this works
    /// like [`Self::put_at`].
    pub fn put<'r>(
        &mut self,
        table: &str,
        tags: Vec<(&'r str, &'r str)>,
        fields: Fields<'r>,
        time: Option<i64>,
    ) -> Result<(), Reject> {
        let time = RowTime { stated: time, shift: 0, repeated: 0 };
        self.warn_if_repeated(table, &tags, &fields, time);
        self.put_at(table, tags, fields, time)
    }

    /// Counts a row that an ordinary table will merge with a recent one, unless the mapping asks
    /// for just that.
    pub fn warn_if_repeated(
        &mut self,
        table: &str,
        tags: &[(&str, &str)],
        fields: &[Field<'_>],
        time: RowTime,
    ) {
        if time.stated.is_none() || self.replaces_same_time {
            return;
        }

        let first_field = fields.first().map(|(name, _)| name);
        let is_repeated = self.times.note_row(hash((table, tags, first_field, time)));
        if is_repeated {
            self.stats.add_and_warn(BrokerCounter::SameTime, 1, || {
                format!(
                    "rows of `{}` repeat a series and its time, and only an event table (`--events {table}`) \
                     keeps them all; if they are of different devices, see --pattern and --tag-member",
                    self.topic
                )
            });
        }
    }

    /// Emits a row. Among tags with one name the first counts. An invalid row is noted for
    /// [`Self::finish`].
    ///
    /// # Errors
    /// The message has too many rows.
    pub fn put_at<'r>(
        &mut self,
        table: &str,
        tags: Vec<(&'r str, &'r str)>,
        mut fields: Fields<'r>,
        mut time: RowTime,
    ) -> Result<(), Reject> {
        let tag_bytes: usize =
            tags.iter().map(|(name, value)| name.len() + value.len() + OVERHEAD_BYTES).sum();
        self.charge_bytes(tag_bytes + table.len() + OVERHEAD_BYTES)?;
        self.charge(&fields)?;

        self.remove_overlong_fields(&mut fields, &mut time);
        if fields.is_empty() {
            return Ok(());
        }

        let row = build_row(tags, fields, self.options);
        if let Err(reject) = row.and_then(|row| self.emit_row(table, row, time)) {
            self.reject(reject);
        }
        Ok(())
    }

    fn remove_overlong_fields(&mut self, fields: &mut Fields<'_>, time: &mut RowTime) {
        // Some of the repeated fields at the end may go too, so those that stay are counted again.
        let repeated = fields.iter().rev().take(time.repeated);
        time.repeated = repeated.filter(|(name, _)| name.len() <= MAX_NAME_BYTES).count();

        for (name, _) in fields.extract_if(.., |(name, _)| name.len() > MAX_NAME_BYTES) {
            self.reject(name_too_long(&name));
        }
    }

    fn emit_row(&mut self, table: &str, row: RowRef<'_>, time: RowTime) -> Result<(), Reject> {
        let arrival = self.times.next_arrival(self.now);
        let shift = if time.stated.is_none() || self.replaces_same_time { 0 } else { time.shift };
        let stamp = RowStamp { time: time.stated.unwrap_or(arrival), shift, repeated: 0, arrival };
        self.emit_in_parts(table, row, stamp, time.repeated)?;

        self.stats.add(BrokerCounter::Rows, 1);
        if shift > 0 {
            self.stats.add_and_warn(BrokerCounter::ShiftedRows, 1, || {
                format!(
                    "`{}` has different values for one series and time, which are kept 1 ns apart unless `{table}` is an \
                     event table: in --mapping, set `tags` if they are of different devices, or `same_time: replace` \
                     if they are corrections",
                    self.topic
                )
            });
        }
        Ok(())
    }

    /// A row with more than [`MAX_COLUMNS`] fields travels in parts of one time, which its table
    /// joins again. Each part is stamped with its share of the `repeated` last fields.
    fn emit_in_parts(
        &mut self,
        table: &str,
        mut row: RowRef<'_>,
        mut stamp: RowStamp,
        repeated: usize,
    ) -> Result<(), Reject> {
        let mut new_fields_left = row.fields.len() - repeated;
        let first_part_length = row.fields.len().min(MAX_COLUMNS);
        let mut later_fields = row.fields.split_off(first_part_length).into_iter();
        loop {
            // A row cannot be empty, so each part keeps a field even if all are repeated.
            stamp.repeated = row.fields.len().saturating_sub(new_fields_left.max(1)) as u16;
            new_fields_left = new_fields_left.saturating_sub(row.fields.len());
            row.validate().map_err(|error| does_not_fit(&error))?;
            (self.emit)(table, stamp, &row)?;

            row.fields = later_fields.by_ref().take(MAX_COLUMNS).collect();
            if row.fields.is_empty() {
                return Ok(());
            }
            stamp.arrival = self.times.next_arrival(self.now);
        }
    }

    /// Returns the shift of a row within its `slot`, the hash of its series and time. It also sets
    /// aside the fields that an ordinary table has already.
    pub fn place(&mut self, slot: u64, row: &mut OwnRow<'_>) -> u32 {
        if self.replaces_same_time {
            return 0;
        }
        self.times.revisions.place(slot, row, &mut self.times.collisions)
    }

    /// Reports a tag of the payload that replaces a different one of the topic.
    pub fn report_replaced_tag(
        &self,
        table: &str,
        name: &str,
        value: &str,
        topic_tags: &[(&str, &str)],
    ) {
        let Some((_, replaced)) = topic_tags.iter().find(|(other, _)| *other == name) else {
            return;
        };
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

    /// Starts the count anew, so that reading a message and emitting its rows each have the whole
    /// limit.
    pub fn reset_charges(&mut self) {
        self.charged_bytes = 0;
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
        self.charged_bytes += bytes;
        if self.charged_bytes > MAX_MESSAGE_BYTES {
            let text =
                "its rows take more than 64 MiB, and the rest is left out: send fewer at once";
            return Err(Reject::new(Reason::TooLarge, text));
        }
        Ok(())
    }

    /// Notes that a part of the message has no row.
    pub fn reject(&mut self, reject: Reject) {
        self.first_reject.get_or_insert(reject);
    }

    /// Returns the problem to report: the error that has ended the message early, or else the first
    /// that was noted.
    pub fn finish(self, fatal: Option<Reject>) -> Option<Reject> {
        fatal.or(self.first_reject)
    }
}

/// Puts tags and fields into the form of the bus, where the collection point (the machine, robot or
/// gateway) stands apart from the other tags.
fn build_row<'r>(
    mut tags: Vec<(&'r str, &'r str)>,
    mut fields: Fields<'r>,
    options: &'r IngressOptions,
) -> Result<RowRef<'r>, Reject> {
    normalize_tags(&mut tags);
    repair_fields(&mut fields);

    let point = match tags.iter().position(|(name, _)| *name == options.point_tag) {
        Some(index) => tags.remove(index).1,
        None => options.point.as_str(),
    };
    let tags = write_tags(tags).map_err(|error| does_not_fit(&error))?;
    if tags.contains('\0') || point.contains('\0') {
        return Err(does_not_fit(&"a tag has a NUL character"));
    }
    Ok(RowRef { point: point.into(), tags: tags.into(), fields })
}

fn does_not_fit(what: &dyn std::fmt::Display) -> Reject {
    Reject::new(Reason::Type, format!("it does not fit a row: {what}"))
}

pub(super) fn name_too_long(name: &str) -> Reject {
    Reject::new(Reason::Type, format!("a name has more than {MAX_NAME_BYTES} bytes: {name:.300}"))
}
