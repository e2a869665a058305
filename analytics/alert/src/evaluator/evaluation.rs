//! One evaluation of one rule: its alerts, its stopped series, and its failure.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tidewire_text::duration::saturating_nanos;

use super::{RuleProgress, Watched};
use crate::alert::{Labels, NAME, RULE, SUMMARY};
use crate::alert_state::{ActiveAlerts, Origin, Timing};
use crate::anomalies;
use crate::find::{Finding, MAX_ALERTS_PER_RULE, evidence, find, unknown};
use crate::hold::{Evidence, MissedAlert};
use crate::notification::{Notification, Place};
use crate::recording::Recording;
use crate::reporting::Reporter;
use crate::result::ResultSet;
use crate::rules::{Language, Rule};
use crate::subject::Subject;

/// The name of the alert that reports a series which has stopped.
const NO_DATA_ALERT: &str = "NoData";

/// The name of the alert that reports a failing rule.
const FAILURE_ALERT: &str = "RuleError";

/// A rule that fails for this long raises an alert. A table may not exist until its first row.
const FAILURE_PENDING_PERIOD: Duration = Duration::from_secs(60);

/// By the query that lists their series.
type WatchedSubjects = BTreeMap<String, Subject>;

pub(super) struct Evaluation<'a> {
    pub rule: &'a Rule,
    pub now: i64,
    pub progress: &'a mut RuleProgress,
    pub watched: &'a mut Watched,
    pub alerts: &'a mut ActiveAlerts,
    pub recording: &'a mut Recording,
    pub out: &'a mut Vec<Notification>,
}

impl Evaluation<'_> {
    pub fn find_anomalies(&mut self, open: &ResultSet) -> Result<Vec<Finding>, String> {
        self.keep_watching(&BTreeMap::new());
        let mut found = self.find(open)?;
        for finding in &mut found {
            finding.place = anomalies::place_of(finding);
        }
        Ok(found)
    }

    pub fn query(&mut self, language: Language, text: &str) -> Result<Vec<Finding>, String> {
        let result = self.recording.execute(language, text)?;
        let mut found = self.find(&result)?;
        self.update_subjects(&result);
        let subjects = self.subjects_to_watch(language);
        self.keep_watching(&subjects);
        // IMPORTANT: after the rule's own query. A series that has left its window by then is missing here, too.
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

    fn update_subjects(&mut self, result: &ResultSet) {
        for (at, typed) in self.rule.outlines.iter().enumerate() {
            for outline in self.recording.expand(typed) {
                if let Some(table) = self.recording.table(&outline.table) {
                    let subject = Subject::new(self.rule, &outline, &table, result);
                    self.progress.subjects.insert((at, outline.table), subject);
                }
            }
        }
    }

    fn subjects_to_watch(&self, language: Language) -> WatchedSubjects {
        let all = self.progress.subjects.values();
        // Beside a table whose recent rows are read, one that is read whole holds names or limits.
        let has_window = all.clone().any(|it| it.has_window);
        let watched = all.filter(|it| it.expects_reports && it.has_window == has_window);
        watched.map(|it| (it.reports_query(language), it.clone())).collect()
    }

    /// Of several tables, the chart shows one that has the alert's series.
    fn place_of(&self, finding: &Finding, subjects: &WatchedSubjects) -> Place {
        let with_series = subjects.iter().find_map(|(query, subject)| {
            self.watched[query].get(&subject.series_of(&finding.labels)).map(|_| subject)
        });
        let subject =
            with_series.or(subjects.values().next()).or(self.progress.subjects.values().next());
        let Some(subject) = subject else { return finding.place.clone() };
        let mut place = subject.place_of(&subject.series_of(&finding.labels));
        let row_says_more = place.machine.is_empty() || !subject.labels_name_series();
        if row_says_more && !finding.place.machine.is_empty() {
            place.machine.clone_from(&finding.place.machine);
        }
        place
    }

    /// The firing alerts that are not among `found`, although nothing says that their series have recovered.
    fn held_alerts(
        &self,
        subjects: &WatchedSubjects,
        result: &ResultSet,
        found: &[Finding],
    ) -> Vec<Finding> {
        let origin = Origin::of(&self.rule.name);
        let met: BTreeSet<&Labels> = found.iter().map(|it| &it.labels).collect();
        let evidence = LazyCell::new(|| evidence(self.rule, result));
        let mut held = Vec::new();
        for finding in self.alerts.firing_of(&origin).filter(|it| !met.contains(&it.labels)) {
            let missed = MissedAlert {
                finding,
                missed_at: finding.missed_at.unwrap_or(self.now),
                evidence: evidence.get(&finding.labels).copied().unwrap_or(Evidence::Absent),
            };
            if subjects
                .iter()
                .any(|(query, subject)| missed.is_held_by(subject, &self.watched[query]))
            {
                held.push(Finding { missed_at: Some(missed.missed_at), ..finding.clone() });
            }
        }
        held
    }

    fn find(&mut self, result: &ResultSet) -> Result<Vec<Finding>, String> {
        let found = find(self.rule, result)?;
        if !found.is_empty()
            && let Some(name) = unknown(self.rule, result)
        {
            self.warn_once(
                "has an undefined name in a template",
                &format!("`{{{name}}}`; available: {}", result.names()),
            );
        }
        Ok(found)
    }

    /// Forgets the series of other queries, which the rule had before it was changed.
    fn keep_watching(&mut self, subjects: &WatchedSubjects) {
        let mut stopped = Vec::new();
        for (_, reporters) in self.watched.extract_if(.., |query, _| !subjects.contains_key(query))
        {
            stopped.extend(reporters.stopped().map(|(series, _)| series.clone()));
        }
        self.withdraw(&stopped, "Its rule was changed.");
    }

    /// Ends the alerts that report these stopped series, and those that are held for them.
    fn withdraw(&mut self, series: &[Labels], reason: &str) {
        let is_meant = |origin: &Origin, finding: &Finding| {
            let may_be_of = |series: &Labels| {
                series
                    .iter()
                    .all(|(name, value)| finding.labels.get(name).is_none_or(|own| own == value))
            };
            origin.rule == self.rule.name
                && (origin.no_data || finding.missed_at.is_some())
                && series.iter().any(may_be_of)
        };
        self.alerts.withdraw(is_meant, reason, self.now, self.out);
    }

    fn update_reporters(&mut self, language: Language, query: &str, subject: &Subject) {
        let reporters = self.watched.entry(query.to_owned()).or_default();
        let result = match self.recording.execute(language, query) {
            Ok(result) => result,
            Err(_) if self.recording.is_closing() => return,
            Err(why) => return self.warn_once("cannot tell whether its series still report", &why),
        };
        let count_before = reporters.count();
        let given_up = reporters.update(subject.reports(&result), subject.has_window, self.now);
        self.alerts.changes += u64::from(reporters.count() != count_before);
        self.withdraw(
            &given_up,
            "Its series has not reported for a week, and is no longer watched.",
        );
    }

    fn report_stopped(&mut self, subjects: &WatchedSubjects) {
        let mut findings = Vec::new();
        for (query, subject) in subjects {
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
        // It takes a second evaluation, which gives writers time to come back after the recorder's own restart.
        let timing = Timing { pending_for: saturating_nanos(self.rule.every), keep: 0 };
        let origin = Origin { no_data: true, ..Origin::of(&self.rule.name) };
        self.alerts.step(&origin, timing, findings, self.now, self.out);
    }

    pub fn finish(self, found: Result<Vec<Finding>, String>) {
        let Self { rule, now, progress, alerts, out, .. } = self;
        let origin = Origin::of(&rule.name);
        let timing = Timing {
            pending_for: saturating_nanos(rule.pending_for),
            keep: saturating_nanos(rule.keep),
        };
        // After an error the rule's alerts keep firing, since their state is unknown.
        let error = found.map(|found| alerts.step(&origin, timing, found, now, out)).err();

        let summary =
            error.as_ref().map(|why| format!("the alert {} cannot be evaluated: {why}", rule.name));
        if progress.error != error {
            match &summary {
                Some(summary) => tracing::warn!("{summary}"),
                None => tracing::warn!("the alert {} is being evaluated again", rule.name),
            }
        }
        progress.error = error;
        let failure =
            summary.map(|summary| about_rule(rule, FAILURE_ALERT, &Labels::new(), summary));
        let timing = Timing { pending_for: saturating_nanos(FAILURE_PENDING_PERIOD), keep: 0 };
        alerts.step(&Origin { failure: true, ..origin }, timing, Vec::from_iter(failure), now, out);
    }

    fn warn_once(&mut self, what: &'static str, details: &str) {
        if self.progress.warned.insert(what) {
            tracing::warn!("the alert {} {what}: {details}", self.rule.name);
        }
    }
}

/// An alert about a rule has that rule's labels, so that it is routed like the rule's own alerts.
fn about_rule(rule: &Rule, name: &str, series: &Labels, summary: String) -> Finding {
    let mut labels = rule.labels.clone();
    labels.extend(series.clone());
    labels.insert(RULE.to_owned(), rule.name.clone());
    labels.insert(NAME.to_owned(), name.to_owned());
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
