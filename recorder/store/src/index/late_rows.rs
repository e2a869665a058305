//! `late-rows.json`: when rows were received that were already old by their own times.
//!
//! A row has no reception time. So the recorder notes here, by the hour, which times of a table
//! have arrived late, and retention counts the age of all rows at those times from then. Each
//! inexactness keeps rows longer, never shorter. Samples whose reception times are simulated count
//! as rows of their topic, and so do those whose reception times are of another site.
//!
//! The file also lists the steps of the recorder's own clock. Until such a step, all tables and
//! topics have received their data later than the clock said.

use std::collections::BTreeMap;
use std::io;
use std::ops::RangeInclusive;
use std::path::Path;

use serde::{Deserialize, Serialize};
use tidewire_table::TableName;

use crate::base::{ClockStep, DAY, StoreError, json};
use crate::catalog::Table;

pub(crate) const FILE: &str = "late-rows.json";

/// Times are rounded outwards to this, so that a steady source changes the file only twice an hour.
const HOUR: i64 = DAY / 24;

/// Beyond this number the two most similar arrivals of a table are joined.
const MAX_ARRIVALS_PER_TABLE: usize = 32;

/// Beyond this number the oldest step of the clock is forgotten. A robot may have one at each boot.
const MAX_CLOCK_STEPS: usize = 512;

/// Rows with times from `first` to `last` were received no later than `received`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Arrival {
    first: i64,
    last: i64,
    received: i64,
    /// Files up to this journal seq have none of them. An unset clock shows the same times after
    /// each boot, which must not keep the older files for ever.
    #[serde(default)]
    after_seq: u64,
}

impl Arrival {
    /// The arrival of one row, widened to whole hours.
    fn around(time: i64, received: i64, after_seq: u64) -> Self {
        Self {
            first: time.saturating_sub(time.rem_euclid(HOUR)),
            last: end_of_hour(time),
            received: end_of_hour(received),
            after_seq,
        }
    }

    fn covers(&self, time: i64, received: i64, after_seq: u64) -> bool {
        (self.first..=self.last).contains(&time)
            && received <= self.received
            && after_seq >= self.after_seq
    }

    fn overlaps(&self, times: &RangeInclusive<i64>) -> bool {
        self.first <= *times.end() && self.last >= *times.start()
    }

    /// How inexact both would be if they were joined. The whole span counts: by the gap alone, a
    /// steady source would extend one arrival for ever, and its oldest rows would never expire.
    fn distance(&self, other: &Self) -> u64 {
        let span = self.last.max(other.last).abs_diff(self.first.min(other.first));
        span.saturating_add(self.received.abs_diff(other.received))
    }

    fn join(&mut self, other: Self) {
        self.first = self.first.min(other.first);
        self.last = self.last.max(other.last);
        self.received = self.received.max(other.received);
        self.after_seq = self.after_seq.min(other.after_seq);
    }
}

/// The last nanosecond of the hour that a time is in.
fn end_of_hour(time: i64) -> i64 {
    time.saturating_add(HOUR - 1 - time.rem_euclid(HOUR))
}

#[derive(Serialize, Deserialize)]
struct StoredTable {
    table: Table,
    arrivals: Vec<Arrival>,
}

/// The JSON of the file.
#[derive(Serialize, Deserialize)]
struct StoredFile {
    tables: Vec<StoredTable>,
    #[serde(default)]
    clock_steps: Vec<ClockStep>,
}

/// The late arrivals of all tables.
#[derive(Debug, Default)]
pub struct LateRows {
    tables: BTreeMap<TableName, Vec<Arrival>>,
    /// The oldest comes first.
    clock_steps: Vec<ClockStep>,
    /// Whether the file lacks some of them.
    pub is_unsaved: bool,
}

impl LateRows {
    /// Reads the late arrivals of a recording. Most have none. A damaged file is only logged, since
    /// the rows can do without it.
    pub fn read(dir: &Path) -> Result<Self, StoreError> {
        let path = dir.join(FILE);
        let bytes = match std::fs::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Self::default()),
            Err(error) => return Err(StoreError::io(&path, "read")(error)),
        };

        let file: StoredFile = match json::decode(&bytes) {
            Ok(file) => file,
            Err(what) => {
                tracing::warn!(
                    "{}: {what}; rows that arrived late expire by their own times",
                    path.display()
                );
                return Ok(Self::default());
            }
        };
        let tables =
            file.tables.into_iter().map(|stored| (stored.table.into(), stored.arrivals)).collect();
        Ok(Self { tables, clock_steps: file.clock_steps, is_unsaved: false })
    }

    /// The contents of the file. The caller writes it.
    pub fn encode(&self) -> Vec<u8> {
        let tables = self
            .tables
            .iter()
            .map(|(name, arrivals)| StoredTable { table: name.into(), arrivals: arrivals.clone() });
        json::encode(&StoredFile {
            tables: tables.collect(),
            clock_steps: self.clock_steps.clone(),
        })
    }

    /// Notes that rows with these times were received. Returns whether the arrivals have changed.
    pub fn add(&mut self, table: &TableName, times: &[i64], received: i64) -> bool {
        self.add_after(0, table, times, received)
    }

    /// Like [`Self::add`], for rows that will get journal seqs above `seq`.
    pub fn add_after(&mut self, seq: u64, table: &TableName, times: &[i64], received: i64) -> bool {
        let arrivals = self.tables.entry(table.clone()).or_default();
        let mut has_changed = false;
        for time in times {
            // The newest arrival is the last, and nearly always the one that covers a row.
            if !arrivals.iter().rev().any(|known| known.covers(*time, received, seq)) {
                arrivals.push(Arrival::around(*time, received, seq));
                has_changed = true;
                if arrivals.len() > MAX_ARRIVALS_PER_TABLE {
                    join_nearest(arrivals);
                }
            }
        }
        self.is_unsaved |= has_changed;
        has_changed
    }

    /// Notes a step of the recorder's clock, which has also dated the arrivals so far.
    pub fn add_clock_step(&mut self, step: ClockStep) {
        for arrival in self.tables.values_mut().flatten() {
            let hour = arrival.received.saturating_sub(HOUR)..=arrival.received;
            let corrected = step.correct(&hour, u64::MAX);
            arrival.received = arrival.received.max(corrected.unwrap_or(i64::MIN));
        }
        if self.clock_steps.len() >= MAX_CLOCK_STEPS {
            self.clock_steps.remove(0);
        }
        self.clock_steps.push(step);
        self.is_unsaved = true;
    }

    /// The latest true time of data with these dates in a file that ends at `seq`, if the
    /// recorder's clock was behind when it gave some of them.
    pub fn corrected(&self, dates: &RangeInclusive<i64>, seq: u64) -> Option<i64> {
        self.clock_steps.iter().filter_map(|step| step.correct(dates, seq)).max()
    }

    /// Gives the arrivals of a table to its new name too.
    pub fn copy(&mut self, from: &TableName, to: &TableName) {
        if let Some(arrivals) = self.tables.get(from).cloned() {
            self.tables.insert(to.clone(), arrivals);
            self.is_unsaved = true;
        }
    }

    /// The last reception of late rows of a table at some of these times, in a file that ends at
    /// `seq`.
    pub fn received(
        &self,
        table: &TableName,
        times: &RangeInclusive<i64>,
        seq: u64,
    ) -> Option<i64> {
        let earlier =
            self.tables.get(table)?.iter().filter(|arrival| arrival.after_seq < seq.max(1));
        let overlapping = earlier.filter(|arrival| arrival.overlaps(times));
        overlapping.map(|arrival| arrival.received).max()
    }

    /// Whether any table has late rows at some of these times.
    pub fn overlaps(&self, times: &RangeInclusive<i64>) -> bool {
        self.tables.values().flatten().any(|arrival| arrival.overlaps(times))
    }

    pub fn tables(&self) -> Vec<TableName> {
        self.tables.keys().cloned().collect()
    }

    /// Forgets what a table has received before a time.
    pub fn forget_before(&mut self, table: &TableName, time: i64) {
        let Some(arrivals) = self.tables.get_mut(table) else { return };
        arrivals.retain(|arrival| arrival.received >= time);
        if arrivals.is_empty() {
            self.tables.remove(table);
        }
    }
}

/// Replaces the two most similar arrivals with one that covers both, in the place of the later one.
fn join_nearest(arrivals: &mut Vec<Arrival>) {
    let pairs =
        (0..arrivals.len()).flat_map(|later| (0..later).map(move |earlier| (earlier, later)));
    let nearest =
        pairs.min_by_key(|(earlier, later)| arrivals[*earlier].distance(&arrivals[*later]));
    if let Some((earlier, later)) = nearest {
        let removed = arrivals[earlier];
        arrivals[later].join(removed);
        arrivals.remove(earlier);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_that_arrive_again_do_not_keep_older_files() {
        let topic = TableName::new("battery");
        let mut late = LateRows::default();
        late.add_after(10, &topic, &[5], 100 * DAY);
        late.add_after(20, &topic, &[5], 101 * DAY);
        let received = |seq| late.received(&topic, &(5..=5), seq).map(|time| time / DAY);
        assert_eq!([10, 20, 21].map(received), [None, Some(100), Some(101)]);
    }

    #[test]
    fn few_arrivals_cover_all_late_rows_and_none_between_two_sources() {
        let table = TableName::new("cpu");
        let mut late = LateRows::default();
        let now = 20_000 * DAY;
        for hours in (0..500).map(|hour| hour * HOUR) {
            let times = [hours, now - 100 * DAY + hours];
            assert!(late.add(&table, &times, now + hours));
            assert!(!late.add(&table, &times, now + hours + 1));
        }
        assert_eq!(late.tables[&table].len(), MAX_ARRIVALS_PER_TABLE);
        for hours in (0..500).map(|hour| hour * HOUR) {
            let received = late.received(&table, &(hours..=hours), 1).unwrap();
            assert!((now + hours..now + hours + 5 * DAY).contains(&received));
        }
        assert_eq!(late.received(&table, &(100 * DAY..=now - 101 * DAY), 1), None);
        late.forget_before(&table, now + 600 * HOUR);
        assert!(late.tables().is_empty());
    }
}
