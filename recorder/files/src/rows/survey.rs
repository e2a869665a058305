//! Finds the columns that name machines from the rows of a table.

use std::collections::HashMap;

use tidewire_csv::{Cell, Kind};

/// A column with more different values names no machines.
const MAX_NAMES: usize = 10_000;
/// On average a machine has at least so many rows.
const MIN_ROWS: usize = 5;
/// Rows share their times by design if one in so many does.
const SHARED_TIMES_ONE_IN: usize = 4;
/// The levels of so many numeric columns are compared.
const MAX_COMPARED: usize = 8;
/// Rows are of different machines if their values move this many times less once they are apart.
const MIN_CALMING: f64 = 5.0;

/// A logger that writes whole seconds may number the rows within each in such a column.
const FRACTIONS: [&str; 9] =
    ["ms", "msec", "millis", "millisecond", "milliseconds", "us", "ns", "sample", "index"];
/// The names of machines leave at most one in so many of the shared times.
const LEFT_ONE_IN: usize = 10;

/// A column with such a title names machines, also with `id` or `name` after it.
const MACHINE_TITLES: [&str; 10] = [
    "machine",
    "device",
    "asset",
    "equipment",
    "host",
    "robot",
    "vehicle",
    "turbine",
    "sensor",
    "station",
];
/// The rows of a machine cover at least this share of the time from its first to its last.
const MIN_COVERED_SHARE: f64 = 0.8;

/// A column of texts or of integers.
struct Candidate {
    place: usize,
    name: String,
    is_text: bool,
    known: HashMap<String, usize>,
    /// For each row, the number of its value.
    codes: Vec<usize>,
}

impl Candidate {
    /// Returns whether it may still name machines.
    fn push(&mut self, cell: &Cell) -> bool {
        let text = match cell {
            Cell::Text(text) => text.clone(),
            Cell::Number(number) if number.fract() == 0.0 => number.to_string(),
            _ => return false,
        };
        let next = self.known.len();
        self.codes.push(*self.known.entry(text).or_insert(next));
        self.known.len() <= MAX_NAMES
    }

    /// Whether its title says that it names machines. A number in a column `sensor` is rather a measurement.
    fn has_machine_title(&self) -> bool {
        let title = self.name.to_lowercase().replace(['_', '-', ' '], "");
        let noun = title.strip_suffix("id").or_else(|| title.strip_suffix("name"));
        (self.is_text || noun.is_some()) && MACHINE_TITLES.contains(&noun.unwrap_or(&title))
    }

    /// The series of each row, once the present series are divided by this column.
    fn divide(&self, series: &[usize]) -> Vec<usize> {
        let mut known = HashMap::new();
        let divided = series.iter().zip(&self.codes).map(|pair| {
            let next = known.len();
            *known.entry(pair).or_insert(next)
        });
        divided.collect()
    }
}

/// Takes the rows of a table, and then says which columns tell its machines apart.
pub struct Survey {
    /// The time and the index of each row, in order of time.
    order: Vec<(i64, usize)>,
    point: Option<usize>,
    candidates: Vec<Candidate>,
    /// Some numeric columns, with their places.
    compared: Vec<(usize, Vec<f64>)>,
}

/// How mixed up some series are.
struct Disorder {
    series: usize,
    /// The rows that have the time of the row before them.
    shared_times: usize,
    /// For each compared column, the sum of its steps from row to row.
    steps: Vec<f64>,
}

impl Survey {
    /// `point` is the place of the column that names machines for certain. Only a column whose name `is_eligible` may be another.
    pub fn new<'a>(
        columns: impl Iterator<Item = (&'a str, Kind)>,
        point: Option<usize>,
        is_eligible: fn(&str) -> bool,
    ) -> Self {
        let mut survey =
            Self { order: Vec::new(), point, candidates: Vec::new(), compared: Vec::new() };
        for (place, (name, kind)) in columns.enumerate() {
            if is_eligible(name) && !FRACTIONS.contains(&&*name.to_lowercase()) {
                survey.candidates.push(Candidate {
                    place,
                    name: name.to_owned(),
                    is_text: kind == Kind::Text,
                    known: HashMap::new(),
                    codes: Vec::new(),
                });
            }
            if kind == Kind::Number && survey.compared.len() < MAX_COMPARED {
                survey.compared.push((place, Vec::new()));
            }
        }
        survey
    }

    pub fn push(&mut self, time: i64, cells: &[Cell]) {
        self.order.push((time, self.order.len()));
        self.candidates.retain_mut(|column| column.push(&cells[column.place]));
        for (place, values) in &mut self.compared {
            values.push(if let Cell::Number(value) = cells[*place] { value } else { f64::NAN });
        }
    }

    /// The columns that appear to tell machines apart, other than `point`. Those that are `known` to do so count even with one value.
    pub fn name_columns(mut self, known: &[String]) -> Vec<String> {
        self.order.sort_unstable();
        let point = self.candidates.iter().find(|column| Some(column.place) == self.point);
        let mut series =
            point.map_or_else(|| vec![0; self.order.len()], |point| point.codes.clone());
        let mut names = Vec::new();
        let is_named =
            |column: &mut Candidate| known.contains(&column.name) || column.has_machine_title();
        for column in self.candidates.extract_if(.., is_named) {
            let divided = column.divide(&series);
            if known.contains(&column.name) || series_count(&divided) > series_count(&series) {
                series = divided;
                names.push(column.name);
            }
        }
        let mut certain = names.len();
        let shared_times = self.disorder(&series).shared_times;
        while let Some((best, parts_levels)) = self.best_candidate(&series) {
            let column = self.candidates.remove(best);
            series = column.divide(&series);
            names.push(column.name);
            // Any column parts some rows by chance, such as the side of a trade.
            if parts_levels || LEFT_ONE_IN * self.disorder(&series).shared_times <= shared_times {
                certain = names.len();
            }
        }
        names.truncate(certain);
        names
    }

    /// The column that brings the most order into these series, and whether its values have levels of their own.
    fn best_candidate(&self, series: &[usize]) -> Option<(usize, bool)> {
        let before = self.disorder(series);
        let at_once = self.order.chunk_by(|one, other| one.0 == other.0).map(<[_]>::len).max()?;
        let shares_times = SHARED_TIMES_ONE_IN * before.shared_times >= series.len();
        let mut fitting = Vec::new();
        for (at, column) in
            self.candidates.iter().enumerate().filter(|(_, it)| it.is_text || shares_times)
        {
            let after = self.disorder(&column.divide(series));
            // A measurement may differ among the rows of a time too, so an integer has to tell all of them apart.
            let left = if column.is_text { before.shared_times * 3 / 4 } else { 0 };
            let parts_times =
                shares_times && after.shared_times <= left && after.series <= 2 * at_once;
            // A text that only spells out a number, such as a state, leaves no steps at all.
            let mut steps = before.steps.iter().zip(&after.steps);
            let parts_levels = column.is_text
                && steps.any(|(before, after)| *after > 0.0 && *before > MIN_CALMING * after)
                && (self.alternates(column) || self.runs_side_by_side(column));
            if (parts_times || parts_levels) && MIN_ROWS * after.series <= series.len() {
                fitting.push((!column.is_text, after.shared_times, at, parts_levels));
            }
        }
        fitting.into_iter().min().map(|(.., at, parts_levels)| (at, parts_levels))
    }

    /// Whether a column changes from row to row, unlike the name of an operating mode.
    fn alternates(&self, column: &Candidate) -> bool {
        let changes =
            self.order.windows(2).filter(|pair| column.codes[pair[0].1] != column.codes[pair[1].1]);
        MIN_ROWS * changes.count() >= self.order.len()
    }

    /// Whether the values of a column have steady rates over the same time, as machines do whose rates differ. Modes take turns.
    fn runs_side_by_side(&self, column: &Candidate) -> bool {
        let mut times = vec![Vec::new(); column.known.len()];
        for &(time, row) in &self.order {
            times[column.codes[row]].push(time);
        }
        let last_to_begin = times.iter().filter_map(|own| own.first()).max();
        let first_to_end = times.iter().filter_map(|own| own.last()).min();
        last_to_begin < first_to_end && times.iter().all(|own| has_steady_rate(own))
    }

    fn disorder(&self, series: &[usize]) -> Disorder {
        let mut last = vec![None; series_count(series)];
        let mut disorder =
            Disorder { series: last.len(), shared_times: 0, steps: vec![0.0; self.compared.len()] };
        for &(time, row) in &self.order {
            let Some((time_before, before)) = last[series[row]].replace((time, row)) else {
                continue;
            };
            disorder.shared_times += usize::from(time == time_before);
            for (sum, (_, values)) in disorder.steps.iter_mut().zip(&self.compared) {
                // The step to a missing value is NaN, which `max` ignores.
                *sum += (values[row] - values[before]).abs().max(0.0);
            }
        }
        disorder
    }
}

/// The series of rows are numbered from 0.
fn series_count(series: &[usize]) -> usize {
    series.iter().max().map_or(0, |highest| highest + 1)
}

fn has_steady_rate(times: &[i64]) -> bool {
    let mut intervals: Vec<f64> =
        times.windows(2).map(|pair| pair[1].abs_diff(pair[0]) as f64).collect();
    if intervals.len() < MIN_ROWS {
        return false;
    }
    intervals.sort_unstable_by(f64::total_cmp);
    let covered = intervals[intervals.len() / 2] * intervals.len() as f64;
    covered >= MIN_COVERED_SHARE * intervals.iter().sum::<f64>()
}
