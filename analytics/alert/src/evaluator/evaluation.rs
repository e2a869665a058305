//! One evaluation of one rule: its alerts, its stopped series, and its failure.
//!
//! A *finding* is a row that meets the rule's condition. Its absence does not prove recovery: with
//! `WHERE celsius > 90`, a sensor that has cooled down and one that has died are both absent. So
//! for each table that the rule reads, its *subject*, a second query lists the series that still
//! report. A series that has *stopped* raises `NoData`, and its firing alerts are *held*: they keep
//! firing. A query's *window* is its condition on time.
//!
//! The evaluator calls [`Evaluation::query`] or [`Evaluation::find_anomalies`], and passes the
//! result to [`Evaluation::finish`].

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::tz::TimeZone;
use tidewire_text::duration::saturating_nanos;

use super::reading::{Listing, Reading};
use super::{RuleProgress, WatchedSeries};
use crate::alert::{Labels, NAME_LABEL, RULE_LABEL, SUMMARY, fingerprint, local_time};
use crate::alert_state::{ActiveAlerts, AlertOrigin, AlertTiming};
use crate::anomalies;
use crate::error::EvaluationError;
use crate::find::{
    Finding, MAX_ALERTS_PER_RULE, evidence, find, null_column, undefined_placeholder,
};
use crate::hold::{Evidence, MissedAlert};
use crate::notification::{AlertPlace, Notification};
use crate::recording::Recording;
use crate::reporting::Reporter;
use crate::result::ResultSet;
use crate::rules::{QueryLanguage, Rule};
use crate::subject::Subject;

/// The name of the alert that reports a series which has stopped.
const NO_DATA_ALERT: &str = "NoData";

/// The name of the alert that reports a rule which fails, or which may miss what it should find.
const FAILURE_ALERT: &str = "RuleError";

/// A rule that fails for this long raises an alert. A table may not exist until its first row.
const FAILURE_PENDING_PERIOD: Duration = Duration::from_secs(60);

/// The subjects whose series should keep reporting, by the query that lists those series.
pub(super) type WatchedSubjects = BTreeMap<String, Subject>;

/// The parts of the evaluator that one rule works on.
pub(super) struct Evaluation<'a> {
    pub rule: &'a Rule,
    pub now: i64,
    pub zone: &'a TimeZone,
    pub progress: &'a mut RuleProgress,
    /// The series that the rule has seen, by the query that lists them.
    pub watched: &'a mut WatchedSeries,
    pub series_changes: &'a mut u64,
    pub alerts: &'a mut ActiveAlerts,
    pub recording: &'a mut Recording,
    /// The alerts that fire or end are appended here.
    pub out: &'a mut Vec<Notification>,
}

impl Evaluation<'_> {
    /// The findings among the open anomalies.
    pub fn find_anomalies(&mut self, open: &ResultSet) -> Result<Vec<Finding>, EvaluationError> {
        // Anomalies have no series to watch, but the rule may have been a query before.
        self.forget_other_queries(&BTreeMap::new());
        let mut found = self.find(open)?;
        for finding in &mut found {
            finding.place = anomalies::place_of(finding);
        }
        Ok(found)
    }

    /// Runs the rule's query. Returns the findings of the held alerts, and then the new ones.
    pub fn query(
        &mut self,
        language: QueryLanguage,
        text: &str,
    ) -> Result<Vec<Finding>, EvaluationError> {
        let (reading, subjects) = self.read(language, text)?;
        let result = &reading.result;
        if !result.notes.is_empty() {
            self.warn_once("has a query with a note", &result.notes.join("; "));
        }
        self.progress.report.notes.clone_from(&result.notes);
        // This raises no `RuleError`, since a query may have a value only during a fault.
        if let Some(column) = null_column(self.rule, result) {
            let note = format!("`{column}` is NULL in every row; check the names in the query");
            self.warn_once("has no value to test", &note);
            self.progress.report.notes.push(note);
        }
        let mut found = self.find(result)?;

        self.forget_other_queries(&subjects);
        for (query, subject) in &subjects {
            self.update_reporters(query, subject, &reading.listings[query]);
        }
        self.report_stopped(&subjects);

        // This takes a pass over all rows, and is seldom needed.
        let rule = self.rule;
        let evidence = LazyCell::new(|| evidence(rule, result));
        let evidence_for =
            |labels: &Labels| evidence.get(labels).copied().unwrap_or(Evidence::Absent);
        let found_ahead = self.find_ahead(&reading, &subjects, &found, evidence_for)?;
        found.extend(found_ahead);
        let query = fingerprint(&Labels::from([("query".to_owned(), text.to_owned())]));
        for finding in &mut found {
            finding.met_at = self.now;
            finding.query = Some(query.clone());
            finding.place = self.place_of(finding, &subjects);
        }

        let sees_values = !found.is_empty() || has_values(result);
        self.set_warning(self.blindness(&reading, &subjects, sees_values));
        let mut held = self.held_alerts(&query, &subjects, &reading, &found, evidence_for);
        held.append(&mut found);
        Ok(held)
    }

    /// The findings of the series that have only rows from the future. A hot machine is worth an
    /// alert even if its clock is wrong.
    fn find_ahead(
        &mut self,
        reading: &Reading,
        subjects: &WatchedSubjects,
        found: &[Finding],
        evidence_for: impl Fn(&Labels) -> Evidence,
    ) -> Result<Vec<Finding>, EvaluationError> {
        let Some(with_future) = &reading.with_future else { return Ok(Vec::new()) };
        let met: BTreeSet<&Labels> = found.iter().map(|finding| &finding.labels).collect();
        let has_present_rows = |labels: &Labels| {
            let is_listed = |(query, subject): (&String, &Subject)| {
                reading.lists(query, &subject.series_of(labels))
            };
            met.contains(labels)
                || evidence_for(labels) == Evidence::Healthy
                || subjects.iter().any(is_listed)
        };
        let mut ahead = self.find(&with_future.result)?;
        ahead.retain(|finding| !has_present_rows(&finding.labels));
        Ok(ahead)
    }

    /// Of several tables, an alert's chart shows one that has its series, or else the first.
    fn subject_of<'s>(
        &'s self,
        finding: &Finding,
        subjects: &'s WatchedSubjects,
    ) -> Option<&'s Subject> {
        for (query, subject) in subjects {
            if self.watched[query].get(&subject.series_of(&finding.labels)).is_some() {
                return Some(subject);
            }
        }
        subjects.values().chain(self.progress.subjects.values()).next()
    }

    /// The machine and the chart that a finding's notification names.
    fn place_of(&self, finding: &Finding, subjects: &WatchedSubjects) -> AlertPlace {
        let Some(subject) = self.subject_of(finding, subjects) else {
            return finding.place.clone();
        };
        let mut place = subject.place_of(&subject.series_of(&finding.labels));

        // `finding.place` names the machine by the labels of its row.
        let row_says_more = place.machine.is_empty() || !subject.labels_name_series();
        if row_says_more && !finding.place.machine.is_empty() {
            place.machine.clone_from(&finding.place.machine);
        }
        place
    }

    /// The firing alerts that are not among `found`, although nothing says that their series have
    /// recovered. Those of the others that end without such a sign are marked as lost.
    fn held_alerts(
        &mut self,
        query: &str,
        subjects: &WatchedSubjects,
        reading: &Reading,
        found: &[Finding],
        evidence_for: impl Fn(&Labels) -> Evidence,
    ) -> Vec<Finding> {
        let origin = AlertOrigin::of(&self.rule.name);
        let met: BTreeSet<&Labels> = found.iter().map(|finding| &finding.labels).collect();
        let is_incomplete =
            reading.result.lacks.is_some() || self.unknown_series(reading).is_some();
        let new: Vec<&Finding> =
            found.iter().filter(|finding| !self.alerts.contains(&finding.labels)).collect();

        let (mut held, mut lost) = (Vec::new(), Vec::new());
        for finding in self.alerts.firing_of(&origin).filter(|alert| !met.contains(&alert.labels)) {
            let missed = MissedAlert {
                finding,
                missed_at: finding.missed_at.unwrap_or(self.now),
                evidence: evidence_for(&finding.labels),
            };
            let is_quiet = subjects
                .iter()
                .any(|(query, subject)| missed.is_held_by(subject, &self.watched[query]));
            if is_quiet || (is_incomplete && missed.evidence != Evidence::Healthy) {
                held.push(Finding { missed_at: Some(missed.missed_at), ..finding.clone() });
            } else if let Some(reason) = self.doubt(&missed, query, subjects, &new) {
                lost.push((finding.labels.clone(), reason));
            }
        }
        for (labels, reason) in lost {
            self.alerts.mark_lost(&labels, reason);
        }
        held
    }

    /// Why the end of an alert is no recovery, if it is none. `new` has the findings that begin an alert.
    fn doubt(
        &self,
        missed: &MissedAlert<'_>,
        query: &str,
        subjects: &WatchedSubjects,
        new: &[&Finding],
    ) -> Option<&'static str> {
        let finding = missed.finding;
        if missed.evidence == Evidence::Healthy {
            return None;
        }
        if finding.query.as_ref().is_some_and(|earlier| earlier != query) {
            return Some("Its rule was changed.");
        }
        if new.iter().any(|new| new.place == finding.place) {
            return Some("It goes on with other labels.");
        }
        // To a rule that watches no series, the absence of values is the end of the matter.
        if subjects.is_empty() {
            return None;
        }
        if missed.evidence == Evidence::Null {
            return Some("Its condition has no value to test any more.");
        }

        // Where only `when` tests the values, a series that has recovered still has its row. A result
        // without labels has no row of the series in any case.
        let shows_healthy_rows = |subject: &Subject| {
            subject.labels_name_series() && !subject.filters_signals && !subject.accumulates
        };
        let has_own_row = finding.labels.len() > self.rule.labels.len() + 1;
        let expects_row =
            self.rule.when.is_some() && has_own_row && subjects.values().all(shows_healthy_rows);
        expects_row.then_some("Its query no longer returns its row.")
    }

    fn find(&mut self, result: &ResultSet) -> Result<Vec<Finding>, EvaluationError> {
        let found = find(self.rule, result, |labels| self.alerts.is_firing(labels))?;
        if !found.is_empty()
            && let Some(name) = undefined_placeholder(self.rule, result)
        {
            self.warn_once(
                "has an undefined name in a template",
                &format!("`{{{name}}}`; available: {}", result.names()),
            );
        }
        Ok(found)
    }

    /// Forgets the series of other queries, which the rule had before it was changed.
    fn forget_other_queries(&mut self, subjects: &WatchedSubjects) {
        let mut stopped = Vec::new();
        let obsolete = self.watched.extract_if(.., |query, _| !subjects.contains_key(query));
        for (_, reporters) in obsolete {
            *self.series_changes += 1;
            stopped.extend(reporters.stopped().map(|(series, _)| series.clone()));
        }
        self.withdraw(&stopped, "Its rule was changed.");
    }

    /// Ends the alerts that report these stopped series, and those that are held for them.
    fn withdraw(&mut self, series: &[Labels], reason: &str) {
        let should_end = |origin: &AlertOrigin, finding: &Finding| {
            let is_held = finding.missed_at.is_some();
            origin.rule == self.rule.name
                && (origin.no_data || is_held)
                && series.iter().any(|series| may_be_about(finding, series))
        };
        self.alerts.withdraw(should_end, reason, self.now, self.out);
    }

    /// Notes which series of a subject still report.
    fn update_reporters(&mut self, query: &str, subject: &Subject, listing: &Listing) {
        let reporters = self.watched.entry(query.to_owned()).or_default();
        let reports = match listing {
            Ok(reports) => reports.clone(),
            Err(_) if self.recording.is_closing() => return,
            Err(why) => return self.warn_once("cannot tell whether its series still report", why),
        };

        let digest_before = reporters.digest();
        let given_up = reporters.update(reports, subject.has_window, self.now);
        let replaced = reporters.retire_replaced(|series| subject.machine_of(series));
        *self.series_changes += u64::from(reporters.digest() != digest_before);
        self.withdraw(&replaced, "Its machine now reports as another series.");
        self.withdraw(
            &given_up,
            "Its series has not reported for a week, and is no longer watched.",
        );
    }

    /// Raises `NoData` for each series that has stopped, and resolves it for those that are back.
    fn report_stopped(&mut self, subjects: &WatchedSubjects) {
        let mut findings = Vec::new();
        for (query, subject) in subjects {
            // One more than the limit is enough to show that it is exceeded.
            let stopped = self.watched[query].stopped().take(MAX_ALERTS_PER_RULE + 1);
            findings.extend(stopped.map(|(series, reporter)| {
                no_data(self.rule, subject, series, reporter, self.zone)
            }));
        }
        if findings.len() > MAX_ALERTS_PER_RULE {
            findings.truncate(MAX_ALERTS_PER_RULE);
            self.warn_once(
                "has more stopped series than it reports",
                &format!("the limit is {MAX_ALERTS_PER_RULE}"),
            );
        }

        // The alert fires only in a second evaluation, which gives writers time to come back after
        // the recorder's own restart.
        let timing =
            AlertTiming { pending_for: saturating_nanos(self.rule.every), keep_firing_for: 0 };
        let origin = AlertOrigin { no_data: true, ..AlertOrigin::of(&self.rule.name) };
        self.alerts.step(&origin, timing, findings, self.now, self.out);
    }

    /// Advances the rule's alerts by its findings, or reports its failure.
    pub fn finish(mut self, found: Result<Vec<Finding>, EvaluationError>) {
        match found {
            Ok(findings) => {
                let timing = AlertTiming {
                    pending_for: saturating_nanos(self.rule.pending_for),
                    keep_firing_for: saturating_nanos(self.rule.keep_firing_for),
                };
                let origin = AlertOrigin::of(&self.rule.name);
                self.alerts.step(&origin, timing, findings, self.now, self.out);
                self.report_failure(None);
            }
            // The rule's alerts keep firing, since their state is unknown.
            Err(error) => self.report_failure(Some(error.to_string())),
        }
    }

    fn set_warning(&mut self, warning: Option<String>) {
        if let (None, Some(why)) = (&self.progress.report.warning, &warning) {
            tracing::warn!("the alert {} cannot be relied on: {why}", self.rule.name);
        }
        self.progress.report.warning = warning;
    }

    /// Logs each change of the rule's error, and raises or resolves its `RuleError`.
    fn report_failure(&mut self, error: Option<String>) {
        let rule = self.rule;
        let report = &mut self.progress.report;
        let name = &rule.name;
        let failure =
            error.as_ref().map(|why| format!("the alert {name} cannot be evaluated: {why}"));
        if report.error != error {
            match &failure {
                Some(failure) => tracing::warn!("{failure}"),
                None => tracing::warn!("the alert {name} is being evaluated again"),
            }
        }
        report.error = error;
        if failure.is_some() {
            report.warning = None;
        }

        let warning = report.warning.as_ref();
        let summary =
            failure.or(warning.map(|why| format!("the alert {name} cannot be relied on: {why}")));
        let findings = match summary {
            Some(summary) => vec![about_rule(rule, FAILURE_ALERT, &Labels::new(), summary)],
            None => Vec::new(),
        };
        let origin = AlertOrigin { failure: true, ..AlertOrigin::of(&rule.name) };
        let timing = AlertTiming {
            pending_for: saturating_nanos(FAILURE_PENDING_PERIOD),
            keep_firing_for: 0,
        };
        self.alerts.step(&origin, timing, findings, self.now, self.out);
    }

    fn warn_once(&mut self, what: &'static str, details: &str) {
        if self.progress.warned.insert(what) {
            tracing::warn!("the alert {} {what}: {details}", self.rule.name);
        }
    }
}

/// Whether a result has a number. An aggregate of no rows is null, or a count of zero.
fn has_values(result: &ResultSet) -> bool {
    result.rows.iter().flatten().any(|value| value.as_f64().is_some_and(|number| number != 0.0))
}

/// Whether no label of the finding contradicts the series. A finding need not have all its labels.
fn may_be_about(finding: &Finding, series: &Labels) -> bool {
    series.iter().all(|(name, value)| finding.labels.get(name).is_none_or(|label| label == value))
}

/// An alert about a rule has that rule's labels, so that it is routed like the rule's own alerts.
fn about_rule(rule: &Rule, name: &str, series: &Labels, summary: String) -> Finding {
    let mut labels = rule.labels.clone();
    labels.extend(series.clone());
    labels.insert(RULE_LABEL.to_owned(), rule.name.clone());
    labels.insert(NAME_LABEL.to_owned(), name.to_owned());
    Finding { labels, annotations: [(SUMMARY.to_owned(), summary)].into(), ..Finding::default() }
}

fn no_data(
    rule: &Rule,
    subject: &Subject,
    series: &Labels,
    reporter: &Reporter,
    zone: &TimeZone,
) -> Finding {
    let place = subject.place_of(series);
    let signal = place.fields.first().map_or("rows", String::as_str);
    let latest = &reporter.latest_row;
    let latest = latest.parse().map_or_else(|_| latest.clone(), |time| local_time(time, zone));
    let summary =
        format!("{} has stopped reporting {signal}; its last row is from {latest}", place.name());
    Finding { place, ..about_rule(rule, NO_DATA_ALERT, series, summary) }
}
