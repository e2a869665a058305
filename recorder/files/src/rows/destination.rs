//! One table that a file's rows go to: what it had before, and what the file adds or changes.
//!
//! The sink shows each batch to the [`DestinationTable`] before it writes it. A row is *known* if
//! the table had it before the import, perhaps with other values. In an *event table*, rows of
//! equal series and time do not overwrite each other, because each also has an *arrival number*.

use std::ops::{ControlFlow, RangeInclusive};

use tidewire_store::{Piece, Rows, Store, TableView, Want};

use super::conflicts::{BatchOverlap, ValueConflicts, shared_series};
use super::events::{BatchOrigin, EventMatcher};
use super::import_log::ImportEntry;
use super::placement::BatchPlacement;

const MINUTE_NS: i64 = 60_000_000_000;

pub struct DestinationTable {
    /// The table's contents before the import, unless it was empty.
    before: Option<TableView>,
    /// This file was imported into the table before.
    pub is_reimport: bool,
    /// This import has written rows to the table.
    pub is_written: bool,
    /// The time and the arrival number of the file's first row.
    pub first_time: i64,
    pub first_arrival: i64,
    /// The range of the file's times so far.
    pub times: RangeInclusive<i64>,

    pub conflicts: ValueConflicts,
    /// A time at which a changed event could replace any of several.
    pub ambiguous_time: Option<i64>,
    /// Where the file's batches went when it was last imported, and where they have gone now.
    pub earlier_placements: Vec<BatchPlacement>,
    pub placements: Vec<BatchPlacement>,
    /// This exists once rows have been added as events.
    event_matcher: Option<EventMatcher>,

    rows: u64,
    known_rows: u64,
    known_in_last_batch: u64,
    /// Rows that overwrite earlier ones of the file.
    overwriting_rows: u64,
}

pub struct RowTotals {
    pub new: u64,
    pub known: u64,
}

impl DestinationTable {
    pub fn new(
        before: Option<TableView>,
        earlier_import: Option<ImportEntry>,
        first_time: i64,
        first_arrival: i64,
    ) -> Self {
        Self {
            before,
            is_reimport: earlier_import.is_some(),
            is_written: false,
            first_time,
            first_arrival,
            times: first_time..=first_time,
            conflicts: ValueConflicts::default(),
            ambiguous_time: None,
            earlier_placements: earlier_import.map(|entry| entry.placements).unwrap_or_default(),
            placements: Vec::new(),
            event_matcher: None,
            rows: 0,
            known_rows: 0,
            known_in_last_batch: 0,
            overwriting_rows: 0,
        }
    }

    /// Prepares for reading the file again. `before` stays, so the rows of the first attempt do not
    /// count as known.
    pub fn restart(&mut self) {
        self.rows = 0;
        self.known_rows = 0;
        self.overwriting_rows = 0;
        self.event_matcher = None;
        self.conflicts = ValueConflicts::default();
        self.placements.clear();
    }

    /// Whether the rows continue a feed that was cut into files between events of one time. They
    /// then meet the table's rows only at a *seam*, their first or last time, and with other
    /// values.
    pub fn continues_feed(&self, rows: &Rows, times: &RangeInclusive<i64>) -> bool {
        let Some(before) = &self.before else { return false };
        let (first, last) = times.clone().into_inner();
        if self.is_reimport || self.known_rows > 0 || first == last {
            return false;
        }

        let first_is_seam = has_conflict_at(rows, before, first);
        let last_is_seam = has_conflict_at(rows, before, last);
        if !first_is_seam && !last_is_seam {
            return false;
        }
        // At a full minute it is rather the same reading, which one export has caught unfinished.
        if (first_is_seam && first % MINUTE_NS == 0) || (last_is_seam && last % MINUTE_NS == 0) {
            return false;
        }

        // Apart from the seams, the file must have rows and the table none.
        let rest = (first + i64::from(first_is_seam))..=(last - i64::from(last_is_seam));
        rows.places().any(|(_, time)| rest.contains(&time))
            && count_rows_of_series(before, &shared_series(rows, before, &rest), &rest) == 0
    }

    /// Whether the batch that was just added would stand beside the rows that other rules (the
    /// user's write hooks) have made of the same part of the file. Its placement must not be pushed
    /// yet.
    pub fn would_duplicate(
        &self,
        rows: &Rows,
        times: &RangeInclusive<i64>,
        has_rules: bool,
    ) -> bool {
        let Some(before) = &self.before else { return false };
        let batch_index = self.placements.len();
        let Some(earlier) = self.earlier_placements.get(batch_index) else { return false };
        if !has_rules && !earlier.has_rules {
            return false;
        }

        // Rules that only admit more rows, or fewer, move none.
        let has_moved = self.known_in_last_batch < earlier.rows.min(rows.places().len()) as u64;
        if !has_moved || earlier.is_prefix_of(rows) {
            return false;
        }
        // The user may have deleted the earlier rows.
        count_rows(before, times) > self.known_in_last_batch
    }

    /// Adds a batch for an ordinary table. Returns whether the table had all its rows with all
    /// their values. With `may_repeat`, rows of the batch may overwrite each other.
    pub fn add_rows(&mut self, rows: &Rows, times: &RangeInclusive<i64>, may_repeat: bool) -> bool {
        let overlap = match &self.before {
            Some(before) => self.conflicts.compare(rows, before, times),
            None => BatchOverlap::default(),
        };
        if may_repeat {
            self.overwriting_rows += rows.overwriting();
        }
        self.count_batch(rows, times, overlap.known);
        overlap.identical == rows.places().len() as u64
    }

    /// Adds a batch for an event table, and gives its rows their arrival numbers. Returns whether
    /// the batch need not be written.
    pub fn add_events(
        &mut self,
        rows: &mut Rows,
        times: &RangeInclusive<i64>,
        replaces: bool,
        store: &Store,
    ) -> bool {
        let origin = BatchOrigin {
            first_arrival: self.first_arrival.saturating_add_unsigned(self.rows),
            is_reimport: self.is_reimport,
            replaces,
        };
        let reserve_arrival = || store.reserve_arrivals(1);
        let matcher = self.event_matcher.get_or_insert_default();
        let matched =
            matcher.match_batch(rows, self.before.as_ref(), times, origin, &reserve_arrival);

        self.ambiguous_time = matched.ambiguous_time;
        self.conflicts.rows += matched.changed;
        if self.conflicts.first_difference.is_none() {
            self.conflicts.first_difference = matched.first_change;
        }
        self.count_batch(rows, times, matched.equal + matched.changed);
        rows.set_arrivals(matched.arrivals);

        // Only a write makes the table an event table.
        matched.equal == rows.places().len() as u64 && self.was_event_table()
    }

    fn was_event_table(&self) -> bool {
        self.before.as_ref().is_some_and(|before| before.arrival().is_some())
    }

    fn count_batch(&mut self, rows: &Rows, times: &RangeInclusive<i64>, known: u64) {
        self.rows += rows.places().len() as u64;
        self.known_rows += known;
        self.known_in_last_batch = known;
        self.times = *self.times.start().min(times.start())..=*self.times.end().max(times.end());
    }

    /// Counts by how much the table has grown, given its contents `after` the import. The file's
    /// own counts are only upper bounds, since several lines of line protocol may form one row.
    pub fn totals(&self, after: Option<&TableView>) -> RowTotals {
        let rows_before = self.before.as_ref().map_or(0, |view| count_rows(view, &self.times));
        let rows_after = after.map_or(0, |view| count_rows(view, &self.times));
        RowTotals {
            new: rows_after.saturating_sub(rows_before).min(self.rows),
            known: self.known_rows.min(rows_before),
        }
    }

    /// Returns what the user should know about the table, which they call `title`.
    pub fn notes(&self, title: &str, may_repeat: bool) -> Vec<String> {
        let mut notes = Vec::new();
        if self.event_matcher.is_some() && !self.was_event_table() {
            notes.push(format!(
                "`{title}` is now an event table: it keeps every row, also several of one series \
                 and time"
            ));
        }
        if !may_repeat
            && let Some(rows) =
                rows_that(self.conflicts.rows, "has another value", "have other values")
            && let Some(difference) = &self.conflicts.first_difference
        {
            notes.push(format!("{rows} than `{title}` had: {difference}"));
        }
        if let Some(matcher) = &self.event_matcher {
            if let Some(rows) = rows_that(matcher.repeated, "equals one", "equal ones") {
                notes.push(format!(
                    "{rows} that `{title}` had, in time and values: kept as further events"
                ));
            }
            if let Some(rows) = rows_that(matcher.surplus(), "stays", "stay") {
                notes.push(format!(
                    "{rows} in `{title}` beside those of the file with the same time: `--replace` \
                     removes no row"
                ));
            }
        }
        if let Some(rows) = rows_that(self.overwriting_rows, "overwrites", "overwrite") {
            notes.push(format!(
                "{rows} values of the same series and time in `{title}`: to keep every row, \
                 delete those of this file and import it with `--events`"
            ));
        }
        notes
    }
}

/// Begins a sentence about some rows, if there are any: `1 row stays`, `2 rows stay`.
fn rows_that(count: u64, singular: &str, plural: &str) -> Option<String> {
    match count {
        0 => None,
        1 => Some(format!("1 row {singular}")),
        _ => Some(format!("{count} rows {plural}")),
    }
}

fn has_conflict_at(rows: &Rows, table: &TableView, time: i64) -> bool {
    let mut conflicts = ValueConflicts::default();
    conflicts.compare(rows, table, &(time..=time));
    conflicts.rows > 0
}

/// Counts a table's rows in a time range, without overwritten ones.
fn count_rows(view: &TableView, times: &RangeInclusive<i64>) -> u64 {
    count_rows_of_series(view, &view.series_in(times), times)
}

fn count_rows_of_series(view: &TableView, series: &[u32], times: &RangeInclusive<i64>) -> u64 {
    let mut rows = 0;
    let request = Want { times: times.clone(), ..Want::new(series, &[]) };
    let mut count_piece = |_: u32, piece: &Piece<'_>| {
        rows += piece.rows.len() as u64;
        ControlFlow::Continue(())
    };
    view.read_past_damage(&request, &mut count_piece, &mut |_| {});
    rows
}
