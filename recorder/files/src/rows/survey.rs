//! Guesses from the rows of a table which of its columns name machines, and so should be tags.
//!
//! The rows of several machines look disorderly as one series: they share their times, or their
//! values jump between the machines' levels. A column names machines if its title says so, or if
//! *dividing* the rows by its values removes that disorder. Throughout this file, `series` is a
//! slice with the number of each row's series.

use std::collections::HashMap;

use tidewire_csv::{Cell, Kind, LABELS, is_bookkeeping};

/// A column with more different values names no machines.
const MAX_NAMES: usize = 10_000;
/// Fewer consecutive numbers may be those of machines.
const MIN_SWEEP: u64 = 100;
/// On average a machine has at least so many rows.
const MIN_ROWS: usize = 5;
/// Rows share their times by design if one in so many does.
const SHARED_TIMES_ONE_IN: usize = 4;
/// The names of machines leave at most one in so many of the shared times.
const REMAINING_ONE_IN: usize = 10;
/// The levels of so many numeric columns are compared.
const MAX_MEASUREMENTS: usize = 8;
/// Rows are of different machines if their values move this many times less once they are apart.
const MIN_CALMING: f64 = 5.0;

/// A logger that writes whole seconds may number the rows within each in such a column.
const SUBSECOND_TITLES: [&str; 9] =
    ["ms", "msec", "millis", "millisecond", "milliseconds", "us", "ns", "sample", "index"];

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

/// A column of texts or of integers, which may name machines.
struct NameCandidate {
    column: usize,
    name: String,
    is_text: bool,
    /// The distinct values are numbered from 0.
    codes_by_value: HashMap<String, usize>,
    /// For each row, the number of its value.
    codes: Vec<usize>,
}

impl NameCandidate {
    /// Adds the cell of the next row. Returns whether the column may still name machines.
    fn push(&mut self, cell: &Cell) -> bool {
        let text = match cell {
            Cell::Text(text) => text.clone(),
            Cell::Number(number) if number.fract() == 0.0 => number.to_string(),
            _ => return false,
        };
        let next_code = self.codes_by_value.len();
        self.codes.push(*self.codes_by_value.entry(text).or_insert(next_code));
        self.codes_by_value.len() <= MAX_NAMES
    }

    /// Whether it counts through many numbers without a gap, as the angles of a scan do.
    fn is_sweep(&self) -> bool {
        let numbers = || self.codes_by_value.keys().filter_map(|text| text.parse::<i64>().ok());
        let span = numbers().min().zip(numbers().max()).map(|(low, high)| high.abs_diff(low));
        span.is_some_and(|span| span >= MIN_SWEEP && span < self.codes_by_value.len() as u64)
    }

    fn has_machine_title(&self) -> bool {
        let title = self.name.to_lowercase().replace(['_', '-', ' '], "");
        match title.strip_suffix("id").or_else(|| title.strip_suffix("name")) {
            Some(noun) => MACHINE_TITLES.contains(&noun),
            // A number in a column `sensor` is rather a measurement.
            None => self.is_text && MACHINE_TITLES.contains(&title.as_str()),
        }
    }

    /// Returns the series of each row, once the present series are divided by this column.
    fn divide(&self, series: &[usize]) -> Vec<usize> {
        let mut numbers = HashMap::new();
        let mut divided = Vec::with_capacity(series.len());
        for series_and_code in series.iter().zip(&self.codes) {
            let next_number = numbers.len();
            divided.push(*numbers.entry(series_and_code).or_insert(next_number));
        }
        divided
    }
}

/// A numeric column with its value in each row, which is NaN if it is missing.
struct MeasuredColumn {
    column: usize,
    values: Vec<f64>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct TimedRow {
    time: i64,
    index: usize,
}

/// How mixed up some series are.
struct SeriesDisorder {
    series_count: usize,
    /// The rows that have the time of the row before them in their series.
    shared_times: usize,
    /// For each measured column, the sum of its steps from row to row.
    step_sums: Vec<f64>,
}

impl SeriesDisorder {
    fn is_much_calmer_than(&self, before: &Self) -> bool {
        // A text that only spells out a number, such as a state, leaves no steps at all.
        let mut sums = before.step_sums.iter().zip(&self.step_sums);
        sums.any(|(before, after)| *after > 0.0 && *before > MIN_CALMING * after)
    }
}

/// A candidate that reduces the disorder. The least one is the best, by the order of the fields.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct UsefulDivision {
    is_numeric: bool,
    shared_times: usize,
    candidate: usize,
    /// The resulting series have levels of their own in some measured column.
    separates_levels: bool,
}

/// Takes the rows of a table, and then says which columns tell its machines apart.
pub struct Survey {
    /// These are sorted by time once all have been pushed.
    rows: Vec<TimedRow>,
    point_column: Option<usize>,
    candidates: Vec<NameCandidate>,
    measurements: Vec<MeasuredColumn>,
}

impl Survey {
    /// The `point_column` names machines for certain. Labels of anomalies, time stamps and sequence
    /// numbers never do.
    pub fn new<'a>(
        columns: impl Iterator<Item = (&'a str, Kind)>,
        point_column: Option<usize>,
    ) -> Self {
        let mut candidates = Vec::new();
        let mut measurements = Vec::new();
        for (column, (name, kind)) in columns.enumerate() {
            let title = name.to_lowercase();
            let is_excluded = LABELS.contains(&title.as_str())
                || SUBSECOND_TITLES.contains(&title.as_str())
                || is_bookkeeping(name);
            if !is_excluded {
                candidates.push(NameCandidate {
                    column,
                    name: name.to_owned(),
                    is_text: kind == Kind::Text,
                    codes_by_value: HashMap::new(),
                    codes: Vec::new(),
                });
            }
            if kind == Kind::Number && measurements.len() < MAX_MEASUREMENTS {
                measurements.push(MeasuredColumn { column, values: Vec::new() });
            }
        }
        Self { rows: Vec::new(), point_column, candidates, measurements }
    }

    pub fn push(&mut self, time: i64, cells: &[Cell]) {
        self.rows.push(TimedRow { time, index: self.rows.len() });
        self.candidates.retain_mut(|candidate| candidate.push(&cells[candidate.column]));
        for MeasuredColumn { column, values } in &mut self.measurements {
            values.push(if let Cell::Number(value) = cells[*column] { value } else { f64::NAN });
        }
    }

    /// Whether any column but the point column may still name machines.
    pub fn has_candidates(&self) -> bool {
        self.candidates.iter().any(|candidate| Some(candidate.column) != self.point_column)
    }

    /// Returns the columns that appear to tell machines apart, other than the point column. Those
    /// that are `known` to do so count even with one value.
    pub fn name_columns(mut self, known: &[String]) -> Vec<String> {
        self.rows.sort_unstable();
        let point =
            self.candidates.iter().find(|candidate| Some(candidate.column) == self.point_column);
        let mut series = match point {
            Some(point) => point.codes.clone(),
            None => vec![0; self.rows.len()],
        };
        let mut names = self.divide_by_titles(&mut series, known);
        names.extend(self.divide_by_values(series));
        names
    }

    /// Divides by the columns whose titles speak for them, and returns their names.
    fn divide_by_titles(&mut self, series: &mut Vec<usize>, known: &[String]) -> Vec<String> {
        let titled = self.candidates.extract_if(.., |candidate| {
            known.contains(&candidate.name) || candidate.has_machine_title()
        });
        let mut names = Vec::new();
        for candidate in titled {
            let divided = candidate.divide(series);
            if known.contains(&candidate.name) || series_count(&divided) > series_count(series) {
                *series = divided;
                names.push(candidate.name);
            }
        }
        names
    }

    /// Divides by the best column for as long as one helps. Returns their names, up to the last one
    /// after which the result was convincing.
    fn divide_by_values(&mut self, mut series: Vec<usize>) -> Vec<String> {
        let shared_at_first = self.disorder(&series).shared_times;
        let mut names = Vec::new();
        let mut convincing = 0;
        while let Some(best) = self.best_division(&series) {
            let candidate = self.candidates.remove(best.candidate);
            series = candidate.divide(&series);
            names.push(candidate.name);
            // Any column parts some rows by chance, such as the side of a trade.
            if best.separates_levels || REMAINING_ONE_IN * best.shared_times <= shared_at_first {
                convincing = names.len();
            }
        }
        names.truncate(convincing);
        names
    }

    /// Finds the candidate that brings the most order into these series.
    fn best_division(&self, series: &[usize]) -> Option<UsefulDivision> {
        let before = self.disorder(series);
        let most_rows_at_once =
            self.rows.chunk_by(|one, other| one.time == other.time).map(<[_]>::len).max()?;
        let shares_times = SHARED_TIMES_ONE_IN * before.shared_times >= self.rows.len();

        let mut useful = Vec::new();
        for (index, candidate) in self.candidates.iter().enumerate() {
            if !candidate.is_text && (!shares_times || candidate.is_sweep()) {
                continue;
            }
            let after = self.disorder(&candidate.divide(series));

            // A measurement may differ among the rows of a time too, so an integer has to tell all
            // of them apart. For a text, a quarter is enough.
            let max_shared_times = if candidate.is_text { before.shared_times * 3 / 4 } else { 0 };
            let separates_times = shares_times
                && after.shared_times <= max_shared_times
                && after.series_count <= 2 * most_rows_at_once;
            let separates_levels = candidate.is_text
                && after.is_much_calmer_than(&before)
                && (self.alternates(candidate) || self.runs_side_by_side(candidate));
            let has_enough_rows = MIN_ROWS * after.series_count <= self.rows.len();

            if (separates_times || separates_levels) && has_enough_rows {
                useful.push(UsefulDivision {
                    is_numeric: !candidate.is_text,
                    shared_times: after.shared_times,
                    candidate: index,
                    separates_levels,
                });
            }
        }
        useful.into_iter().min()
    }

    /// Whether a column changes from row to row, unlike the name of an operating mode.
    fn alternates(&self, candidate: &NameCandidate) -> bool {
        let codes = &candidate.codes;
        let changes =
            self.rows.windows(2).filter(|pair| codes[pair[0].index] != codes[pair[1].index]);
        MIN_ROWS * changes.count() >= self.rows.len()
    }

    /// Whether the values of a column have steady rates over the same time, as machines do whose
    /// rates differ. Modes take turns.
    fn runs_side_by_side(&self, candidate: &NameCandidate) -> bool {
        let mut times_by_code = vec![Vec::new(); candidate.codes_by_value.len()];
        for row in &self.rows {
            times_by_code[candidate.codes[row.index]].push(row.time);
        }
        let last_to_begin = times_by_code.iter().filter_map(|times| times.first()).max();
        let first_to_end = times_by_code.iter().filter_map(|times| times.last()).min();
        last_to_begin < first_to_end && times_by_code.iter().all(|times| has_steady_rate(times))
    }

    fn disorder(&self, series: &[usize]) -> SeriesDisorder {
        let series_count = series_count(series);
        let mut last_rows = vec![None; series_count];
        let mut shared_times = 0;
        let mut step_sums = vec![0.0; self.measurements.len()];
        for &row in &self.rows {
            let Some(previous) = last_rows[series[row.index]].replace(row) else { continue };
            shared_times += usize::from(row.time == previous.time);
            for (sum, MeasuredColumn { values, .. }) in step_sums.iter_mut().zip(&self.measurements)
            {
                // The step to a missing value is NaN, which `max` ignores.
                *sum += (values[row.index] - values[previous.index]).abs().max(0.0);
            }
        }
        SeriesDisorder { series_count, shared_times, step_sums }
    }
}

/// The series of rows are numbered from 0.
fn series_count(series: &[usize]) -> usize {
    series.iter().max().map_or(0, |highest| highest + 1)
}

/// Whether rows at the median interval would cover most of the time span, so that it has few gaps.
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
