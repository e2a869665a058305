//! Tells an alert whose series has recovered from one whose series has only gone quiet.
//!
//! A hot sensor that dies drops out of a rule's result just like one that cools down. Its alert
//! must not be sent as resolved, so it is *held*: it keeps firing.
//!
//! A [`Subject`] describes how the rule reads one table, and its [`Reporters`] say when each series
//! of that table last had a new row. A query's *window* is its condition on time. All times are
//! those of evaluations.

use crate::find::Finding;
use crate::reporting::{Reporter, Reporters};
use crate::subject::Subject;

/// What a result says about an alert whose condition it does not meet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Evidence {
    /// The alert has no row of its own.
    Absent,
    /// The alert's row lacks a value that the condition needs.
    Null,
    /// The alert's row has all the values, and they do not meet the condition.
    Healthy,
}

/// A firing alert whose condition was not met in this evaluation.
pub(crate) struct MissedAlert<'a> {
    pub finding: &'a Finding,
    /// The time of the first evaluation that has missed it.
    pub missed_at: i64,
    pub evidence: Evidence,
}

impl MissedAlert<'_> {
    /// Whether the alert's series in this table has gone quiet.
    pub fn is_held_by(&self, subject: &Subject, reporters: &Reporters) -> bool {
        match reporters.get(&subject.likely_series_of(&self.finding.labels)) {
            Some(reporter) => {
                reporter.stopped_at.is_some() || self.awaits_report(subject, reporter)
            }
            None => {
                self.evidence != Evidence::Healthy
                    && self.vanished_with_a_series(subject, reporters)
            }
        }
    }

    /// If the labels are computed or too few to name a series, the alert's series is taken to be
    /// one that fits them and has stopped just when the alert was first missed.
    fn vanished_with_a_series(&self, subject: &Subject, reporters: &Reporters) -> bool {
        let labels = subject.series_of(&self.finding.labels);
        let vanished = self.finding.met_at..=self.missed_at;
        reporters.stopped().any(|(series, reporter)| {
            labels.iter().all(|(name, value)| series.get(name) == Some(value))
                && reporter.stopped_at.is_some_and(|time| vanished.contains(&time))
        })
    }

    /// The series does not count as stopped yet, but it has not said that it is well either.
    fn awaits_report(&self, subject: &Subject, reporter: &Reporter) -> bool {
        // A count or sum over a window also falls when rows stop coming. Like a null, it shows
        // recovery only once the series has reported again.
        let falls_without_rows = subject.accumulates && subject.has_window;
        if self.evidence == Evidence::Null || falls_without_rows {
            return reporter.reported_at <= self.missed_at;
        }

        // The query may have a window in a place where the analysis of its text does not see it.
        let may_have_left_window = self.evidence == Evidence::Absent && !subject.has_window;
        may_have_left_window && reporter.has_rhythm() && reporter.reported_at < self.finding.met_at
    }
}
