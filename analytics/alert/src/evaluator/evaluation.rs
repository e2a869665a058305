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

use tidewire_text::duration::saturating_nanos;

use super::{RuleProgress, WatchedSeries};
use crate::alert::{Labels, NAME_LABEL, RULE_LABEL, SUMMARY};
use crate::alert_state::{ActiveAlerts, AlertOrigin, AlertTiming};
use crate::anomalies;
use crate::error::EvaluationError;
use crate::find::{Finding, MAX_ALERTS_PER_RULE, evidence, find, undefined_placeholder};
use crate::hold::{Evidence, MissedAlert};
use crate::notification::{AlertPlace, Notification};
use crate::recording::Recording;
use crate::reporting::Reporter;
use crate::result::ResultSet;
use crate::rules::{QueryLanguage, Rule};
use crate::subject::Subject;

/// The name of the alert that reports a series which has stopped.
const NO_DATA_ALERT: &str = "NoData";

/// The name of the alert that reports a failing rule.
const FAILURE_ALERT: &str = "RuleError";

/// A rule that fails for this long raises an alert. A table may not exist until its first row.
const FAILURE_PENDING_PERIOD: Duration = Duration::from_secs(60);

/// The subjects whose series should keep reporting, by the query that lists those series.
type WatchedSubjects = BTreeMap<String, Subject>;

/// The parts of the evaluator that one rule works on.
pub(super) struct Evaluation<'a> {
    pub rule: &'a Rule,
    pub now: i64,
    pub progress: &'a mut RuleProgress,
    /// The series that the rule has seen, by the query that lists them.
    pub watched: &'a mut WatchedSeries,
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
        let result = self.recording.execute(language, text)?;
        if !result.notes.is_empty() {
            self.warn_once("has a query with a note", &result.notes.join("; "));
        }
        self.progress.notes.clone_from(&result.notes);
        let mut found = self.find(&result)?;

        self.update_subjects(&result);
        let subjects = self.subjects_to_watch(language);
        self.forget_other_queries(&subjects);
        // IMPORTANT: these queries run after the rule's own. A series that has left its window by
        // then is missing here, too.
        for (query, subject) in &subjects {
            self.update_reporters(language, query, subject);
        }
        self.report_stopped(&subjects);

        for finding in &mut found {
            finding.met_at = self.now;
            finding.place = self.place_of(finding, &subjects);
        }
        let mut held = self.held_alerts(&subjects, &result, &found);
        held.append(&mut found);
        Ok(held)
    }

    /// Matches what the query reads with the current tables. A table that cannot be found now keeps
    /// its former subject.
    fn update_subjects(&mut self, result: &ResultSet) {
        for (index, written) in self.rule.outlines.iter().enumerate() {
            for outline in self.recording.expand(written) {
                if let Some(table) = self.recording.table(&outline.table) {
                    let subject = Subject::new(self.rule, &outline, &table, result);
                    self.progress.subjects.insert((index, outline.table), subject);
                }
            }
        }
    }

    fn subjects_to_watch(&self, language: QueryLanguage) -> WatchedSubjects {
        let subjects = self.progress.subjects.values();
        // Beside a table whose recent rows are read, one that is read whole holds names or limits.
        let has_window = subjects.clone().any(|subject| subject.has_window);
        let watched =
            subjects.filter(|subject| subject.expects_reports && subject.has_window == has_window);
        watched.map(|subject| (subject.reports_query(language), subject.clone())).collect()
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
    /// recovered.
    fn held_alerts(
        &self,
        subjects: &WatchedSubjects,
        result: &ResultSet,
        found: &[Finding],
    ) -> Vec<Finding> {
        let origin = AlertOrigin::of(&self.rule.name);
        let met: BTreeSet<&Labels> = found.iter().map(|finding| &finding.labels).collect();
        // This takes a pass over all rows, and is needed only if an alert was missed.
        let evidence = LazyCell::new(|| evidence(self.rule, result));

        let mut held = Vec::new();
        for finding in self.alerts.firing_of(&origin).filter(|alert| !met.contains(&alert.labels)) {
            let missed = MissedAlert {
                finding,
                missed_at: finding.missed_at.unwrap_or(self.now),
                evidence: evidence.get(&finding.labels).copied().unwrap_or(Evidence::Absent),
            };
            let is_held = subjects
                .iter()
                .any(|(query, subject)| missed.is_held_by(subject, &self.watched[query]));
            if is_held {
                held.push(Finding { missed_at: Some(missed.missed_at), ..finding.clone() });
            }
        }
        held
    }

    fn find(&mut self, result: &ResultSet) -> Result<Vec<Finding>, EvaluationError> {
        let found = find(self.rule, result)?;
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

    /// Runs the query that lists a subject's series, and notes which of them still report.
    fn update_reporters(&mut self, language: QueryLanguage, query: &str, subject: &Subject) {
        let reporters = self.watched.entry(query.to_owned()).or_default();
        let result = match self.recording.execute(language, query) {
            Ok(result) => result,
            Err(_) if self.recording.is_closing() => return,
            Err(error) => {
                self.warn_once("cannot tell whether its series still report", &error.to_string());
                return;
            }
        };

        let count_before = reporters.count();
        let given_up = reporters.update(subject.reports(&result), subject.has_window, self.now);
        let replaced = reporters.retire_replaced(|series| subject.machine_of(series));
        if reporters.count() != count_before || !replaced.is_empty() {
            // The state file holds the series too.
            self.alerts.changes += 1;
        }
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
            findings.extend(
                stopped.map(|(series, reporter)| no_data(self.rule, subject, series, reporter)),
            );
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

    /// Logs each change of the rule's error, and raises or resolves its `RuleError`.
    fn report_failure(&mut self, error: Option<String>) {
        let rule = self.rule;
        let summary =
            error.as_ref().map(|why| format!("the alert {} cannot be evaluated: {why}", rule.name));
        if self.progress.error != error {
            match &summary {
                Some(summary) => tracing::warn!("{summary}"),
                None => tracing::warn!("the alert {} is being evaluated again", rule.name),
            }
        }
        self.progress.error = error;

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

fn no_data(rule: &Rule, subject: &Subject, series: &Labels, reporter: &Reporter) -> Finding {
    let place = subject.place_of(series);
    let signal = place.fields.first().map_or("rows", String::as_str);
    let summary = format!(
        "{} has stopped reporting {signal}; its last row is from {}",
        place.name(),
        reporter.latest_row
    );
    Finding { place, ..about_rule(rule, NO_DATA_ALERT, series, summary) }
}
