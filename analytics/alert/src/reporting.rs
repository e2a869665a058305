//! Remembers the series of a rule, and notices those that stop reporting.
//!
//! At each evaluation a query lists the time of each series' latest row. A series *reports* when
//! that time changes. If the query has a *window*, a condition on time, a series has *stopped* once
//! it is no longer listed. Without a window it stays listed, and has stopped once it is overdue.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};

use serde::{Deserialize, Serialize};

use crate::alert::Labels;

const MINUTE_NS: i64 = 60_000_000_000;

/// A series is given up after this long, so that machines that were retired do not pile up.
const FORGET_AFTER_NS: i64 = 7 * 24 * 60 * MINUTE_NS;

/// If a query has no window, a series has stopped after this many times its longest pause, and a
/// minute at least.
const OVERDUE_PAUSES: i64 = 5;

/// The longest pause says little until a series has reported this often.
const MIN_REPORTS: u64 = 3;

/// The series that a rule has seen, by their labels. The state file holds them as a list, because
/// the keys of a JSON object can only be strings.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(from = "Vec<(Labels, Reporter)>", into = "Vec<(Labels, Reporter)>")]
pub(crate) struct Reporters(BTreeMap<Labels, Reporter>);

/// One series. The times in ns are those of evaluations, so the sensor's clock does not matter.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Reporter {
    /// The time of its latest row, as the query has returned it.
    pub latest_row: String,
    /// When that row was first seen.
    pub reported_at: i64,
    /// When the series was first listed.
    #[serde(default)]
    listed_at: i64,
    /// How often the latest row has changed.
    reports: u64,
    longest_pause: i64,
    /// When the series was first seen to have stopped. `None` while it reports.
    pub stopped_at: Option<i64>,
    /// This process has seen a report. After a restart, the time since the saved one is no pause.
    #[serde(skip)]
    has_seen_report: bool,
}

impl From<Vec<(Labels, Reporter)>> for Reporters {
    fn from(reporters: Vec<(Labels, Reporter)>) -> Self {
        Self(reporters.into_iter().collect())
    }
}

impl From<Reporters> for Vec<(Labels, Reporter)> {
    fn from(reporters: Reporters) -> Self {
        reporters.0.into_iter().collect()
    }
}

impl Reporter {
    fn see(&mut self, latest_row: String, now: i64) {
        if self.latest_row == latest_row {
            return;
        }
        if self.has_seen_report {
            // An outage may be a slow series' habit, but one long outage must not hide all later
            // ones.
            let limit = if self.stopped_at.is_some() { self.timeout() } else { i64::MAX };
            self.longest_pause = self.longest_pause.max(limit.min(now - self.reported_at));
        }
        self.latest_row = latest_row;
        self.reported_at = now;
        self.reports += 1;
        self.has_seen_report = true;
    }

    /// The pause after which the series is overdue.
    fn timeout(&self) -> i64 {
        self.longest_pause.saturating_mul(OVERDUE_PAUSES).max(MINUTE_NS)
    }

    /// Whether the series has reported often enough for its pauses to be known.
    pub fn has_rhythm(&self) -> bool {
        self.reports >= MIN_REPORTS
    }

    fn is_overdue(&self, now: i64) -> bool {
        self.has_rhythm() && now - self.reported_at > self.timeout()
    }

    fn is_given_up(&self, now: i64) -> bool {
        self.stopped_at.is_some_and(|stopped_at| now - stopped_at > FORGET_AFTER_NS)
    }
}

impl Reporters {
    /// Takes the latest row of each series that has any. Returns the series that are given up.
    pub fn update(
        &mut self,
        reports: Vec<(Labels, String)>,
        has_window: bool,
        now: i64,
    ) -> Vec<Labels> {
        // Each listed series moves back from `absent`, which leaves those that are not listed.
        let mut absent = std::mem::take(&mut self.0);
        for (series, latest_row) in reports {
            let mut reporter = absent
                .remove(&series)
                .unwrap_or(Reporter { listed_at: now, ..Reporter::default() });
            reporter.see(latest_row, now);
            if !has_window && reporter.is_overdue(now) {
                reporter.stopped_at.get_or_insert(now);
            } else {
                reporter.stopped_at = None;
            }
            self.0.insert(series, reporter);
        }
        for (series, mut reporter) in absent {
            reporter.stopped_at.get_or_insert(now);
            self.0.insert(series, reporter);
        }

        let given_up = self.0.extract_if(.., |_, reporter| reporter.is_given_up(now));
        given_up.map(|(series, _)| series).collect()
    }

    /// Forgets the stopped series whose machine has gone on in a new one, such as after an update or
    /// a restart, and returns them. A series that had begun before is a machine of its own.
    pub fn retire_replaced(&mut self, machine_of: impl Fn(&Labels) -> Labels) -> Vec<Labels> {
        if self.stopped().next().is_none() {
            return Vec::new();
        }
        let mut newest_by_machine: BTreeMap<Labels, (i64, Labels)> = BTreeMap::new();
        for (series, reporter) in &self.0 {
            let listed = (reporter.listed_at, series.clone());
            let newest = newest_by_machine.entry(machine_of(series)).or_insert(listed.clone());
            *newest = listed.max(newest.clone());
        }

        let replaced = self.0.extract_if(.., |series, reporter| {
            let (listed_at, newest) = &newest_by_machine[&machine_of(series)];
            let has_successor = newest != series && *listed_at >= reporter.reported_at;
            reporter.stopped_at.is_some() && has_successor
        });
        replaced.map(|(series, _)| series).collect()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// A hash of what is worth saving. It stays the same while all series report as usual.
    pub fn digest(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        for (series, reporter) in &self.0 {
            let pace = reporter.has_rhythm().then(|| reporter.timeout().ilog2());
            (series, reporter.stopped_at, pace).hash(&mut hasher);
        }
        hasher.finish()
    }

    pub fn stopped(&self) -> impl Iterator<Item = (&Labels, &Reporter)> {
        self.0.iter().filter(|(_, reporter)| reporter.stopped_at.is_some())
    }

    pub fn get(&self, series: &Labels) -> Option<&Reporter> {
        self.0.get(series)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_series_is_replaced_only_by_one_that_begins_after_it() {
        let series = |host: &str, firmware: &str| {
            Labels::from([("host".into(), host.into()), ("firmware".into(), firmware.into())])
        };
        let host_of = |series: &Labels| Labels::from([("host".into(), series["host"].clone())]);
        let mut reporters = Reporters::default();
        let mut replaced_after = |minute: i64, listed: &[(&str, &str)]| {
            let reports = listed.iter().map(|(host, fw)| (series(host, fw), minute.to_string()));
            reporters.update(reports.collect(), true, minute * MINUTE_NS);
            reporters.retire_replaced(host_of)
        };

        assert_eq!(replaced_after(0, &[("a", "1"), ("b", "1"), ("b", "2")]), []);
        assert_eq!(replaced_after(1, &[("a", "1"), ("b", "1"), ("b", "2")]), []);
        assert_eq!(replaced_after(2, &[("a", "2"), ("b", "2")]), [series("a", "1")]);
        let stopped: Vec<_> = reporters.stopped().map(|(series, _)| series.clone()).collect();
        assert_eq!(stopped, [series("b", "1")]);
    }

    #[test]
    fn without_a_window_a_series_stops_after_five_of_its_pauses_and_is_given_up_after_a_week() {
        let mut reporters = Reporters::default();
        let mut stopped_and_given_up = |minute: i64, row: &str| {
            let given_up =
                reporters.update(vec![(Labels::new(), row.into())], false, minute * MINUTE_NS);
            (reporters.stopped().count(), given_up.len())
        };
        for (minute, row) in [(0, "a"), (9, "a"), (10, "b"), (20, "c"), (70, "c")] {
            assert_eq!(stopped_and_given_up(minute, row), (0, 0), "{minute}");
        }
        assert_eq!(stopped_and_given_up(71, "c"), (1, 0));
        assert_eq!(stopped_and_given_up(11_000, "c"), (0, 1));
        assert_eq!(stopped_and_given_up(12_000, "c"), (0, 0));
    }
}
