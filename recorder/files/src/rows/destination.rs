//! One table that a file's rows go to: what it had before, and what the file adds or changes.

use std::ops::{ControlFlow, RangeInclusive};

use tidewire_store::{Piece, Rows, Store, TableView, Want};

use super::conflicts::{Conflicts, series_of};
use super::events::{EventMatcher, Source};
use super::placement::Placement;

const MINUTE: i64 = 60_000_000_000;

pub struct Destination {
    /// The table's contents before the import.
    pub before: Option<TableView>,
    /// This file was imported into it before.
    pub is_known: bool,
    /// Rows of the file were written to it.
    pub is_written: bool,
    /// The time of the first row.
    pub first: i64,
    /// The arrival number of the first row.
    pub arrival: i64,
    pub conflicts: Conflicts,
    /// A time at which a changed event could replace any of several.
    pub ambiguous: Option<i64>,
    pub times: RangeInclusive<i64>,
    /// Where the file's batches went when it was last imported, and where they have gone now.
    pub earlier_placements: Vec<Placement>,
    pub placements: Vec<Placement>,
    /// How many rows of the last batch it already had.
    known_of_batch: u64,
    rows: u64,
    /// Rows that it already had.
    known: u64,
    /// Rows that overwrite earlier ones of the file.
    overwriting: u64,
    events: Option<EventMatcher>,
}

impl Destination {
    pub fn new(before: Option<TableView>, is_known: bool, first: i64, arrival: i64) -> Self {
        let (conflicts, times, events) = (Conflicts::default(), first..=first, None);
        Self {
            before,
            is_known,
            is_written: false,
            first,
            arrival,
            conflicts,
            ambiguous: None,
            times,
            earlier_placements: Vec::new(),
            placements: Vec::new(),
            known_of_batch: 0,
            rows: 0,
            known: 0,
            overwriting: 0,
            events,
        }
    }

    /// The file is read again from its beginning.
    pub fn restart(&mut self) {
        (self.rows, self.known, self.overwriting, self.events) = (0, 0, 0, None);
        self.conflicts = Conflicts::default();
        self.placements.clear();
    }

    /// Whether the rows continue a feed that was cut between events of one time: they meet the table's rows only at their
    /// first or last time, with other values.
    pub fn continues_feed(&self, rows: &Rows, times: &RangeInclusive<i64>) -> bool {
        let Some(before) = &self.before else { return false };
        let (first, last) = times.clone().into_inner();
        if self.is_known || self.known > 0 || first == last {
            return false;
        }
        let differs = |time: &i64| {
            let mut conflicts = Conflicts::default();
            conflicts.look(rows, before, &(*time..=*time));
            conflicts.rows > 0
        };
        let seams: Vec<i64> = [first, last].into_iter().filter(differs).collect();
        // At a full minute it is rather the same reading, which one export has caught unfinished.
        if seams.is_empty() || seams.iter().any(|time| time % MINUTE == 0) {
            return false;
        }
        let rest =
            first + i64::from(seams.contains(&first))..=last - i64::from(seams.contains(&last));
        rows.places().any(|(_, time)| rest.contains(&time))
            && count_of_series(before, &series_of(rows, before, &rest), &rest) == 0
    }

    /// Whether the rows that were just added would stand beside those that other rules have made of the same part of the file.
    pub fn would_double(&self, rows: &Rows, times: &RangeInclusive<i64>, has_rules: bool) -> bool {
        let Some(before) = &self.before else { return false };
        let Some(earlier) = self.earlier_placements.get(self.placements.len()) else {
            return false;
        };
        // Rules that only admit more rows, or fewer, move none.
        let has_moved = self.known_of_batch < earlier.rows.min(rows.places().len()) as u64;
        (has_rules || earlier.has_rules)
            && has_moved
            && !earlier.begins(rows)
            // The user may have deleted the earlier rows.
            && count(before, times) > self.known_of_batch
    }

    /// Takes rows that overwrite those of their series and time. Returns whether the table has them all, with all values.
    pub fn add(&mut self, rows: &Rows, times: &RangeInclusive<i64>, may_repeat: bool) -> bool {
        let (known, whole) =
            self.before.as_ref().map_or((0, 0), |it| self.conflicts.look(rows, it, times));
        self.overwriting += if may_repeat { rows.overwriting() } else { 0 };
        self.count(rows, times, known);
        whole == rows.places().len() as u64
    }

    /// The same for the rows of an event table, which get their arrival numbers.
    pub fn add_events(
        &mut self,
        rows: &mut Rows,
        times: &RangeInclusive<i64>,
        replaces: bool,
        store: &Store,
    ) -> bool {
        let source = Source {
            first: self.arrival.saturating_add_unsigned(self.rows),
            is_known: self.is_known,
            replaces,
        };
        let matcher = self.events.get_or_insert_default();
        let matched = matcher
            .number(rows, self.before.as_ref(), times, source, &|| store.reserve_arrivals(1));
        self.ambiguous = matched.ambiguous;
        self.conflicts.rows += matched.changed;
        self.conflicts.first = self.conflicts.first.take().or(matched.first_change);
        self.count(rows, times, matched.equal + matched.changed);
        rows.set_arrivals(matched.numbers);
        // Only a write makes the table an event table.
        matched.equal == rows.places().len() as u64 && self.was_events()
    }

    fn was_events(&self) -> bool {
        self.before.as_ref().is_some_and(|it| it.arrival().is_some())
    }

    fn count(&mut self, rows: &Rows, times: &RangeInclusive<i64>, known: u64) {
        self.rows += rows.places().len() as u64;
        self.known += known;
        self.known_of_batch = known;
        self.times = *self.times.start().min(times.start())..=*self.times.end().max(times.end());
    }

    /// The numbers of new and of known rows, given the table after the import.
    pub fn totals(&self, after: Option<&TableView>) -> (u64, u64) {
        let count = |view: Option<&TableView>| view.map_or(0, |view| count(view, &self.times));
        let there = count(self.before.as_ref());
        // Several lines of line protocol may form one row.
        (count(after).saturating_sub(there).min(self.rows), self.known.min(there))
    }

    /// What the user should know about the table.
    pub fn notes(&self, title: &str, may_repeat: bool) -> Vec<String> {
        let some = |count: u64, one: &str, many: &str| match count {
            0 => None,
            1 => Some(format!("1 row {one}")),
            _ => Some(format!("{count} rows {many}")),
        };
        let changed = some(self.conflicts.rows, "has another value", "have other values");
        let changed = changed.zip(self.conflicts.first.as_ref()).filter(|_| !may_repeat);
        let repeated =
            some(self.events.as_ref().map_or(0, |it| it.repeated), "equals one", "equal ones");
        let surplus = some(self.events.as_ref().map_or(0, EventMatcher::surplus), "stays", "stay");
        let notes = [
            (self.events.is_some() && !self.was_events()).then(|| {
                format!("`{title}` is now an event table: it keeps every row, also several of one series and time")
            }),
            changed.map(|(rows, first)| format!("{rows} than `{title}` had: {first}")),
            repeated.map(|rows| format!("{rows} that `{title}` had, in time and values: kept as further events")),
            surplus.map(|rows| format!("{rows} in `{title}` beside those of the file with the same time: `--replace` removes no row")),
            some(self.overwriting, "overwrites", "overwrite").map(|rows| {
                format!("{rows} values of the same series and time in `{title}`: to keep every row, delete those of this file and import it with `--events`")
            }),
        ];
        notes.into_iter().flatten().collect()
    }
}

/// Counts a table's rows in a time range, without overwritten ones.
fn count(view: &TableView, times: &RangeInclusive<i64>) -> u64 {
    count_of_series(view, &view.series_in(times), times)
}

fn count_of_series(view: &TableView, series: &[u32], times: &RangeInclusive<i64>) -> u64 {
    let mut rows = 0;
    let want = Want { times: times.clone(), ..Want::new(series, &[]) };
    let mut take = |_: u32, piece: &Piece<'_>| {
        rows += piece.rows.len() as u64;
        ControlFlow::Continue(())
    };
    view.read_past_damage(&want, &mut take, &mut |_| {});
    rows
}
