//! Gives the rows of a file their arrival numbers in an event table, and recognises those that the
//! table already has.
//!
//! An event is identified by its *place* (series and time) and its *arrival number*. The events of
//! one place are *ties*. A row that is given the number of a stored event overwrites it, and a row
//! with any other number is added.
//!
//! Equal rows may be distinct events: two trades of the same price and size in one millisecond. So
//! rows count as known only if the file was imported before, if it replaces rows, or if a whole
//! *stretch* of it, from its first equal row to its last, is mostly in the table.

use std::collections::{HashMap, HashSet};
use std::ops::{ControlFlow, RangeInclusive};

use tidewire_store::{Piece, Rows, TableView, Want};
use tidewire_table::{Column, arrival};

use super::conflicts::{format_time, shared_series};
use super::fingerprint::RowHasher;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct EventPlace {
    series: u32,
    time: i64,
}

struct StoredEvent {
    arrival: i64,
    /// A hash of its values.
    fingerprint: u64,
    /// A row of the file has taken its number, so no other may.
    is_matched: bool,
}

/// The table's events at the places of a batch, each list in order of arrival.
type StoredTies = HashMap<EventPlace, Vec<StoredEvent>>;

/// How a batch's file relates to the table.
#[derive(Clone, Copy, Debug)]
pub struct BatchOrigin {
    /// New rows are numbered by their position in the batch, from this number on.
    pub first_arrival: i64,
    /// The file was imported before, with the same numbers.
    pub is_reimport: bool,
    /// The file's rows replace others of their place (`--replace`).
    pub replaces: bool,
}

#[derive(Debug, Default)]
pub struct MatchedBatch {
    /// The arrival number for each row.
    pub arrivals: Vec<i64>,
    /// Rows that the table has with the same values.
    pub equal: u64,
    /// Rows that replace one with other values, and a description of the first.
    pub changed: u64,
    pub first_change: Option<String>,
    /// A time at which a changed row could replace any of several.
    pub ambiguous_time: Option<i64>,
    changed_places: HashSet<EventPlace>,
}

/// The state of one file's import into one event table.
#[derive(Debug, Default)]
pub struct EventMatcher {
    hasher: RowHasher,
    /// The file repeats a part of the table. Once a batch has shown that, it holds for the rest.
    overlaps: bool,
    /// The matched events at the last time of each series, with their arrival numbers. The next
    /// batch may have more rows of that time, which must not match them again.
    carried_matches: HashSet<(EventPlace, i64)>,
    /// Rows that equal one of the table, but were kept as new.
    pub repeated: u64,
    /// How many of the table's rows at a place the file has neither repeated nor replaced.
    surplus: HashMap<EventPlace, usize>,
}

impl EventMatcher {
    /// The table's rows that have the series and time of a replacing row, and stay beside it.
    pub fn surplus(&self) -> u64 {
        self.surplus.values().sum::<usize>() as u64
    }

    /// Numbers the rows of a batch. `before` is the table without the file, and `reserve_arrival`
    /// returns an unused number.
    pub fn match_batch(
        &mut self,
        rows: &Rows,
        before: Option<&TableView>,
        times: &RangeInclusive<i64>,
        origin: BatchOrigin,
        reserve_arrival: &dyn Fn() -> i64,
    ) -> MatchedBatch {
        let places: Vec<EventPlace> =
            rows.places().map(|(series, time)| EventPlace { series, time }).collect();
        let arrivals = (origin.first_arrival..).take(places.len()).collect();
        let mut matched = MatchedBatch { arrivals, ..MatchedBatch::default() };

        let Some(before) = before else { return matched };
        let mut stored =
            self.read_ties(before, &shared_series(rows, before, times), times, &places);
        if stored.is_empty() {
            return matched;
        }

        let equal = self.find_equal_rows(rows, &places, &stored);
        self.overlaps |= origin.is_reimport || origin.replaces || equal.proves_overlap(&places);
        if !self.overlaps {
            self.repeated += equal.count as u64;
            return matched;
        }

        // Equal rows go first, so that no changed row takes their event.
        matched.number_equal_rows(&places, &equal, &mut stored);
        matched.number_other_rows(&places, &equal, &mut stored, origin, reserve_arrival);
        if origin.replaces {
            self.count_surplus(&stored, &mut matched);
        }
        self.carry_last_matches(&places, &stored);
        matched
    }

    fn read_ties(
        &self,
        before: &TableView,
        series: &[u32],
        times: &RangeInclusive<i64>,
        places: &[EventPlace],
    ) -> StoredTies {
        let mut stored = StoredTies::new();
        if series.is_empty() {
            return stored;
        }
        let wanted: HashSet<EventPlace> = places.iter().copied().collect();

        // This view shows the columns unconverted, as a batch has them, and the arrival numbers,
        // too.
        let view = TableView::columns(before.table().clone(), before.layers().to_vec());
        let columns: Vec<Column> = view
            .fields()
            .iter()
            .map(|field| Column { name: field.name.clone(), kind: field.kind })
            .collect();
        let columns: Vec<&Column> = columns.iter().collect();
        let arrival_column = columns.iter().position(|column| column.is_arrival());
        let every_field = Vec::from_iter(0..columns.len());
        let request = Want { times: times.clone(), ..Want::new(series, &every_field) };

        let mut collect_piece = |series: u32, piece: &Piece<'_>| {
            for (&time, row) in piece.times.iter().zip(piece.rows.clone()) {
                let place = EventPlace { series, time };
                if !wanted.contains(&place) {
                    continue;
                }
                let arrival = arrival(arrival_column.and_then(|column| piece.cells[column]), row);
                let fingerprint =
                    self.hasher.fingerprint(&columns, |column| piece.cells[column]?.get(row));
                let is_matched = self.carried_matches.contains(&(place, arrival));
                stored.entry(place).or_default().push(StoredEvent {
                    arrival,
                    fingerprint,
                    is_matched,
                });
            }
            ControlFlow::Continue(())
        };
        view.read_past_damage(&request, &mut collect_piece, &mut |_| {});
        stored
    }

    fn find_equal_rows(
        &self,
        rows: &Rows,
        places: &[EventPlace],
        stored: &StoredTies,
    ) -> EqualRows {
        // The lists are reversed, so that `pop` gives the earliest event.
        let mut unmatched: HashMap<(EventPlace, u64), Vec<usize>> = HashMap::new();
        for (place, ties) in stored {
            for (tie, event) in ties.iter().enumerate().rev() {
                if !event.is_matched {
                    unmatched.entry((*place, event.fingerprint)).or_default().push(tie);
                }
            }
        }

        let columns: Vec<&Column> = rows.columns().collect();
        let mut tie_indices = vec![None; places.len()];
        for (row, place) in places.iter().enumerate() {
            if stored.contains_key(place) {
                let fingerprint = self.hasher.fingerprint(&columns, |column| rows.get(column, row));
                tie_indices[row] = unmatched.get_mut(&(*place, fingerprint)).and_then(Vec::pop);
            }
        }
        EqualRows::new(tie_indices, places)
    }

    /// Counts the events that no row has matched. Beside a changed row they make it unclear which
    /// event that row was meant to replace.
    fn count_surplus(&mut self, stored: &StoredTies, matched: &mut MatchedBatch) {
        for (place, ties) in stored {
            let unmatched = ties.iter().filter(|event| !event.is_matched).count();
            if unmatched == 0 {
                // The previous batch may have left some that this one has matched.
                self.surplus.remove(place);
                continue;
            }
            self.surplus.insert(*place, unmatched);
            if matched.changed_places.contains(place) {
                matched.ambiguous_time.get_or_insert(place.time);
            }
        }
    }

    fn carry_last_matches(&mut self, places: &[EventPlace], stored: &StoredTies) {
        let last_times: HashMap<u32, i64> =
            places.iter().map(|place| (place.series, place.time)).collect();
        self.carried_matches.retain(|(place, _)| !last_times.contains_key(&place.series));
        for (series, time) in last_times {
            let place = EventPlace { series, time };
            let Some(ties) = stored.get(&place) else { continue };
            let matched = ties.iter().filter(|event| event.is_matched);
            self.carried_matches.extend(matched.map(|event| (place, event.arrival)));
        }
    }
}

/// The rows of a batch that have the place and the values of a stored event.
struct EqualRows {
    /// For each row of the batch, the index of such an event among its ties. None is used twice.
    tie_indices: Vec<Option<usize>>,
    count: usize,
    /// The times from the earliest equal row to the latest, if these differ.
    stretch: Option<RangeInclusive<i64>>,
}

impl EqualRows {
    fn new(tie_indices: Vec<Option<usize>>, places: &[EventPlace]) -> Self {
        let times = places
            .iter()
            .zip(&tie_indices)
            .filter(|(_, tie)| tie.is_some())
            .map(|(place, _)| place.time);
        let stretch = match (times.clone().min(), times.clone().max()) {
            (Some(first), Some(last)) if first < last => Some(first..=last),
            _ => None,
        };
        Self { count: times.count(), stretch, tie_indices }
    }

    /// Whether they are all rows of the batch, or most of those in their stretch.
    fn proves_overlap(&self, places: &[EventPlace]) -> bool {
        if self.count == places.len() {
            return true;
        }
        let Some(stretch) = &self.stretch else { return false };
        let rows_in_stretch = places.iter().filter(|place| stretch.contains(&place.time)).count();
        2 * self.count > rows_in_stretch
    }

    /// The ends of the stretch do not count: there the table may have other rows of the same time.
    fn surround(&self, time: i64) -> bool {
        self.stretch
            .as_ref()
            .is_some_and(|stretch| *stretch.start() < time && time < *stretch.end())
    }
}

impl MatchedBatch {
    fn number_equal_rows(
        &mut self,
        places: &[EventPlace],
        equal: &EqualRows,
        stored: &mut StoredTies,
    ) {
        for (row, place) in places.iter().enumerate() {
            if let Some(tie) = equal.tie_indices[row]
                && let Some(ties) = stored.get_mut(place)
            {
                self.take_number(row, &mut ties[tie]);
                self.equal += 1;
            }
        }
    }

    /// Decides for each remaining row whether it changes a stored event, or is a new one.
    fn number_other_rows(
        &mut self,
        places: &[EventPlace],
        equal: &EqualRows,
        stored: &mut StoredTies,
        origin: BatchOrigin,
        reserve_arrival: &dyn Fn() -> i64,
    ) {
        // The search for an unmatched tie resumes here, so that many ties do not make it quadratic.
        let mut cursors: HashMap<EventPlace, usize> = HashMap::new();
        for (row, place) in places.iter().enumerate() {
            if equal.tie_indices[row].is_some() {
                continue;
            }
            let Some(ties) = stored.get_mut(place) else { continue };

            let first_unmatched = cursors.entry(*place).or_default();
            *first_unmatched +=
                ties[*first_unmatched..].iter().take_while(|event| event.is_matched).count();
            let may_change_first = match ties.get(*first_unmatched) {
                None => false,
                Some(_) if origin.replaces => true,
                // An event without a number was imported before the table became an event table.
                Some(event) if origin.is_reimport => event.arrival == 0,
                Some(_) => equal.surround(place.time),
            };

            let same_number = ties.binary_search_by_key(&self.arrivals[row], |event| event.arrival);
            match same_number {
                Ok(tie) if !ties[tie].is_matched => self.change_event(row, *place, &mut ties[tie]),
                _ if may_change_first => {
                    self.change_event(row, *place, &mut ties[*first_unmatched])
                }
                // The row is new, but another one has taken the number of its position.
                Ok(_) => self.arrivals[row] = reserve_arrival(),
                Err(_) => {}
            }
        }
    }

    fn change_event(&mut self, row: usize, place: EventPlace, event: &mut StoredEvent) {
        self.take_number(row, event);
        self.changed += 1;
        self.changed_places.insert(place);
        if self.first_change.is_none() {
            self.first_change = Some(format!("a row at {} differs", format_time(place.time)));
        }
    }

    fn take_number(&mut self, row: usize, event: &mut StoredEvent) {
        self.arrivals[row] = event.arrival;
        event.is_matched = true;
    }
}
