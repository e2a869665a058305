//! Notices series that may be one machine, because they take turns.
//!
//! Series that differ in one tag, or share only one, are *siblings*. If siblings never report at the same time, the tag
//! may be a state of one machine, such as its product. They may also be machines that have replaced
//! each other. The rows cannot tell which, so the user gets a note.

use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::sync::{Mutex, PoisonError};

use datafusion::common::ScalarValue;

use crate::sql::series::counter::NEIGHBOURS;
use crate::sql::series::notes;

/// A series has paused if it is silent for this many times the interval before.
const PAUSE_INTERVALS: i64 = 3;

/// Two intervals are the same pace if they differ by at most this share.
const PACE_TOLERANCE: f64 = 0.25;

/// The later rows of a series that pauses more often are not looked at.
const MAX_RUNS: usize = 64;

/// This bounds the memory. Of more series in a partition, none is compared.
const MAX_SERIES: usize = 10_000;

/// When one series has rows.
#[derive(Debug, Default)]
pub(super) struct Activity {
    /// The values of the columns that identify it.
    key: Vec<ScalarValue>,
    /// The stretches of time between its pauses.
    runs: Vec<RangeInclusive<i64>>,
    /// The time between its last two rows without a pause in between.
    pace: Option<i64>,
    /// How many intervals had the pace of the one before, and how many had not.
    steady_intervals: usize,
    unsteady_intervals: usize,
    rows_before_range: usize,
}

impl Activity {
    pub fn new(key: Vec<ScalarValue>) -> Self {
        Self { key, ..Self::default() }
    }

    /// Takes the next row. With `follows_summary`, a rollup has left out the rows before it.
    #[inline]
    pub fn add_row(&mut self, time: i64, range_start: i64, follows_summary: bool) {
        let is_full = self.runs.len() == MAX_RUNS;
        let Some(run) = self.runs.last_mut() else {
            self.rows_before_range = usize::from(time < range_start);
            self.runs.push(time..=time);
            return;
        };
        let interval = time.saturating_sub(*run.end());
        if interval == 0 {
            return;
        }
        self.rows_before_range += usize::from(time < range_start);

        if !follows_summary {
            match self.pace {
                Some(pace) if interval > pace.saturating_mul(PAUSE_INTERVALS) && !is_full => {
                    self.runs.push(time..=time);
                    return;
                }
                Some(pace) if is_same_pace(pace, interval) => self.steady_intervals += 1,
                Some(_) => self.unsteady_intervals += 1,
                None => {}
            }
            self.pace = Some(interval);
        }
        *run = *run.start()..=time;
    }

    /// The times in which it certainly reports. A series that reports only changes is silent while
    /// it runs, so only a steady one has pauses.
    fn active_times(&self) -> Vec<RangeInclusive<i64>> {
        match (self.runs.first(), self.runs.last()) {
            (Some(first), Some(last)) if self.steady_intervals <= self.unsteady_intervals => {
                let whole_time = *first.start()..=*last.end();
                vec![whole_time]
            }
            _ => self.runs.clone(),
        }
    }

    /// Whether this series may go on where `earlier` has stopped.
    fn may_follow(&self, earlier: &Self) -> bool {
        // A single row shows nothing: each machine reports its state once when it starts.
        let Some(earlier_pace) = earlier.pace else { return false };
        // A sweep reads only the last rows before its range. There may be older ones.
        let is_beginning_known = self.rows_before_range < NEIGHBOURS;
        is_beginning_known || self.pace.is_some_and(|pace| is_same_pace(pace, earlier_pace))
    }
}

fn is_same_pace(one: i64, other: i64) -> bool {
    one.abs_diff(other) as f64 <= PACE_TOLERANCE * one.max(other) as f64
}

/// Collects the series of all partitions of a sweep, and compares them after the last one.
#[derive(Debug)]
pub(in crate::sql::series) struct TurnWatch {
    table: String,
    /// The names of the columns that identify a machine.
    columns: Vec<String>,
    /// The positions of those that the statement does not use. Whoever groups or selects by a tag
    /// means its series to be apart.
    unused: Vec<usize>,
    by_partition: Mutex<HashMap<usize, Vec<Activity>>>,
}

impl TurnWatch {
    pub fn new(table: String, columns: Vec<String>, unused: Vec<usize>) -> Self {
        Self { table, columns, unused, by_partition: Mutex::default() }
    }

    pub(super) fn has_room(series: &[Activity]) -> bool {
        series.len() < MAX_SERIES
    }

    /// Takes the series of one of `partitions`. Returns the note, if any, once it has all.
    pub(super) fn finish(
        &self,
        partition: usize,
        partitions: usize,
        series: Vec<Activity>,
    ) -> Option<String> {
        let mut by_partition = self.by_partition.lock().unwrap_or_else(PoisonError::into_inner);
        by_partition.insert(partition, series);
        if by_partition.len() < partitions {
            return None;
        }
        let by_partition = std::mem::take(&mut *by_partition);
        if !by_partition.values().all(|series| Self::has_room(series)) {
            return None;
        }

        let series: Vec<Activity> = by_partition.into_values().flatten().collect();
        let earliest_turn = |choices: Vec<Vec<usize>>| {
            let turns = choices.into_iter().map(|tags| Some((first_turn(&series, &tags)?, tags)));
            turns.flatten().min()
        };
        let single_tags = self.unused.iter().map(|tag| vec![*tag]).collect();
        let (time, tags) =
            earliest_turn(single_tags).or_else(|| earliest_turn(self.tag_groups()))?;

        let names_where = |is_changing: bool| -> Vec<&str> {
            let positions = (0..self.columns.len()).filter(|at| tags.contains(at) == is_changing);
            positions.map(|at| self.columns[at].as_str()).collect()
        };
        Some(notes::turns(&self.table, &names_where(true), &names_where(false), time))
    }

    /// The tags that may change together, as an address and a host do: all unused ones but one.
    fn tag_groups(&self) -> Vec<Vec<usize>> {
        let without =
            |kept: usize| self.unused.iter().copied().filter(|tag| *tag != kept).collect();
        let groups = (0..self.columns.len()).map(without);
        groups.filter(|tags: &Vec<usize>| tags.len() > 1).collect()
    }
}

/// The first time at which a series stops for a sibling that differs in the columns at `tags`.
fn first_turn(series: &[Activity], tags: &[usize]) -> Option<i64> {
    let mut families: HashMap<Vec<&ScalarValue>, Vec<&Activity>> = HashMap::new();
    for one in series {
        let shared = one.key.iter().enumerate().filter(|(at, _)| !tags.contains(at));
        families.entry(shared.map(|(_, value)| value).collect()).or_default().push(one);
    }
    families.values().filter_map(|siblings| first_turn_among(siblings)).min()
}

/// `None` if any two of the siblings report at the same time.
fn first_turn_among(siblings: &[&Activity]) -> Option<i64> {
    let mut runs = Vec::new();
    for sibling in siblings {
        runs.extend(sibling.active_times().into_iter().map(|run| (run, *sibling)));
    }
    runs.sort_by_key(|(run, _)| (*run.start(), *run.end()));

    let mut first = None;
    for [(run, series), (next_run, next_series)] in runs.array_windows() {
        if next_run.start() < run.end() {
            return None;
        }
        if series.key != next_series.key && next_series.may_follow(series) {
            first.get_or_insert(*run.end());
        }
    }
    first
}
