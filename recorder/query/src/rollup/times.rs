//! The times of a window's rows. After these have expired, they distinguish a late row from a
//! duplicate.
//!
//! A rollup stores them with each window, as a few *runs* of evenly spaced times. Irregular times
//! do not fit into a few runs, so the set may also contain times that had no row. It never lacks
//! one that had: a late row may be taken for a duplicate, but no row is counted twice.

use std::fmt;

use super::choice::gcd;

/// Beyond this, runs are joined. They then also cover times without a row.
const MAX_RUNS: usize = 8;

/// Among uneven times, a gap is a hole if it is more than this many times as long as the usual one.
const HOLE_FACTOR: i64 = 2;

/// Runs of evenly spaced times, in ns from the start of the window. Of uneven times it keeps the
/// longest holes, which late rows fill.
#[derive(Clone, Debug, Default)]
pub(super) struct RowTimes {
    runs: Vec<TimeRun>,
    /// A time that follows the last one within this many ns joins its run. It is 0 while the runs
    /// are exact.
    longest_joined: i64,
}

#[derive(Clone, Copy, Debug)]
struct TimeRun {
    first: i64,
    last: i64,
    /// The distance between the times, or 0 if the run has only one.
    step: i64,
}

impl TimeRun {
    /// Extends the run over a later one, with the longest step that has the times of both.
    fn join(&mut self, later: Self) {
        if self.step != 1 {
            self.step = gcd(gcd(self.step, later.step), later.first - self.first);
        }
        self.last = self.last.max(later.last);
    }

    fn parse(text: &str) -> Option<Self> {
        let mut parts = text.split(':');
        let mut next_number = || parts.next()?.parse().ok().filter(|number: &i64| *number >= 0);
        Some(Self { first: next_number()?, last: next_number()?, step: next_number()? })
    }
}

impl RowTimes {
    /// Reads `first:last:step` of each run, with spaces between them.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let runs = text.split(' ').map(TimeRun::parse).collect::<Option<_>>()?;
        Some(Self { runs, longest_joined: 0 })
    }

    pub(super) fn contains(&self, time: i64) -> bool {
        self.runs.iter().any(|run| {
            (run.first..=run.last).contains(&time) && (time - run.first) % run.step.max(1) == 0
        })
    }

    /// The first and the last time.
    pub(super) fn ends(&self) -> Option<(i64, i64)> {
        let first = self.runs.iter().map(|run| run.first).min()?;
        let last = self.runs.iter().map(|run| run.last).max()?;
        Some((first, last))
    }

    /// Appends ascending times, in a window that begins at `start`.
    pub(super) fn extend(&mut self, start: i64, times: &[i64]) {
        for time in times {
            self.push(time - start);
        }
    }

    fn push(&mut self, time: i64) {
        let single = TimeRun { first: time, last: time, step: 0 };
        match self.runs.last_mut() {
            Some(run) if run.step == time - run.last => run.last = time,
            Some(run) if run.step == 0 || time - run.last <= self.longest_joined => {
                run.join(single)
            }
            _ => {
                self.runs.push(single);
                if self.runs.len() > MAX_RUNS {
                    self.join_uneven();
                }
            }
        }
    }

    /// Adds the times of another set, and closes the shortest gaps until the runs are few enough.
    pub(super) fn merge(&mut self, other: &Self) {
        self.runs.extend(&other.runs);
        self.runs.sort_by_key(|run| run.first);
        while self.runs.len() > MAX_RUNS {
            self.join_gaps(self.gaps().min().unwrap_or_default());
        }
    }

    fn gaps(&self) -> impl Iterator<Item = i64> {
        self.runs.windows(2).map(|pair| pair[1].first - pair[0].last)
    }

    /// Makes room for more runs. The first time, the shortest gap is taken for the usual one, and
    /// all gaps that are no holes are closed. Later only the shortest ones are.
    fn join_uneven(&mut self) {
        let shortest = self.gaps().min().unwrap_or_default();
        let is_first_time = self.longest_joined == 0;
        self.longest_joined =
            if is_first_time { shortest.saturating_mul(HOLE_FACTOR) } else { shortest };
        self.join_gaps(self.longest_joined);
    }

    /// Joins all neighbouring runs that are at most `longest` apart.
    fn join_gaps(&mut self, longest: i64) {
        self.runs.dedup_by(|later, run| {
            let is_near = later.first - run.last <= longest;
            if is_near {
                run.join(*later);
            }
            is_near
        });
    }
}

impl fmt::Display for RowTimes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let runs =
            self.runs.iter().map(|TimeRun { first, last, step }| format!("{first}:{last}:{step}"));
        f.write_str(&runs.collect::<Vec<_>>().join(" "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn few_runs_are_exact_and_many_keep_every_time() {
        let of = |all: &[i64]| {
            let mut times = RowTimes::default();
            all.iter().for_each(|time| times.push(*time));
            RowTimes::parse(&times.to_string()).unwrap()
        };
        let few = [0, 10, 20, 25, 40, 41];
        assert!((0..50).all(|time| of(&few).contains(time) == few.contains(&time)));
        let many: Vec<i64> = (0..100).map(|at| at * at * 2).collect();
        assert!(many.iter().all(|time| of(&many).contains(*time)) && !of(&many).contains(3));
    }
}
