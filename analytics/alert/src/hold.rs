//! Tells an alert whose series has recovered from one whose series has only gone quiet. The latter is held: it keeps firing.

use crate::find::Finding;
use crate::reporting::{Reporter, Reporters};
use crate::subject::Subject;

/// What a result says about an alert whose condition it does not meet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Evidence {
    /// It has no row of its own.
    Absent,
    /// Its row lacks a value that the condition needs.
    Null,
    Healthy,
}

/// A firing alert whose condition was not met in this evaluation.
pub(crate) struct MissedAlert<'a> {
    pub finding: &'a Finding,
    /// The first evaluation that has missed it.
    pub missed_at: i64,
    pub evidence: Evidence,
}

impl MissedAlert<'_> {
    pub fn is_held_by(&self, subject: &Subject, reporters: &Reporters) -> bool {
        if let Some(own) = reporters.get(&subject.likely_series_of(&self.finding.labels)) {
            return own.stopped_at.is_some() || self.awaits_report(subject, own);
        }
        let labels = subject.series_of(&self.finding.labels);
        // The labels are computed or too few, so the series of the alert is one that has vanished together with it.
        let vanished = self.finding.met_at..=self.missed_at;
        self.evidence != Evidence::Healthy
            && reporters.stopped().any(|(series, reporter)| {
                labels.iter().all(|(name, value)| series.get(name) == Some(value))
                    && reporter.stopped_at.is_some_and(|at| vanished.contains(&at))
            })
    }

    /// The series does not count as stopped yet, but it has not said that it is well either.
    fn awaits_report(&self, subject: &Subject, reporter: &Reporter) -> bool {
        if self.evidence == Evidence::Null || subject.accumulates && subject.has_window {
            return reporter.reported_at <= self.missed_at;
        }
        // The query may have a window in a place where the outline does not see it.
        let may_have_left_window = self.evidence == Evidence::Absent && !subject.has_window;
        may_have_left_window && reporter.has_rhythm() && reporter.reported_at < self.finding.met_at
    }
}
