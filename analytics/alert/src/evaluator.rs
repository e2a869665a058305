//! Evaluates each rule when it is due.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidewire_text::duration::saturating_nanos;

use crate::alert::{Labels, NAME, RULE, SUMMARY};
use crate::alert_state::{ActiveAlerts, Entry, Origin, Timing};
use crate::anomalies;
use crate::find::{Finding, MAX_ALERTS_PER_RULE, find, unknown};
use crate::notification::Notification;
use crate::recording::Recording;
use crate::reporting::{Reporter, Reporters};
use crate::result::ResultSet;
use crate::rules::{Language, Rule, RuleSource, Rules};
use crate::subject::Subject;

/// The name of the alert that reports a series which has stopped.
const NO_DATA_ALERT: &str = "NoData";

/// The name of the alert that reports a failing rule.
const FAILURE_ALERT: &str = "RuleError";

/// A rule that fails for this long raises an alert. A table may not exist until its first row.
const FAILURE_PENDING_PERIOD: Duration = Duration::from_secs(60);

/// How often rules on anomalies are re-evaluated, so that their timers advance.
const ANOMALY_EVAL_INTERVAL: Duration = Duration::from_millis(250);

/// The rules, their active alerts and their schedule.
pub(crate) struct Evaluator {
    pub rules: Arc<Rules>,
    pub alert_state: ActiveAlerts,
    /// By the name of their rule.
    pub watched: BTreeMap<String, Watched>,
    recording: Recording,
    /// In the order of the rules.
    progress: Vec<RuleProgress>,
    /// The open anomalies of each topic.
    anomalies: BTreeMap<String, ResultSet>,
}

/// The series that a query has returned.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Watched {
    query: String,
    reporters: Reporters,
}

#[derive(Clone, Default)]
struct RuleProgress {
    /// When the rule is due, ns since the Unix epoch.
    next: i64,
    /// The latest one that could be determined.
    subject: Option<Subject>,
    /// Why it cannot be evaluated.
    error: Option<String>,
    /// The warnings that have been logged, so that each is logged once.
    warned: BTreeSet<&'static str>,
}

impl Evaluator {
    pub fn new(rules: Arc<Rules>, recording: Recording) -> Self {
        Self {
            progress: vec![RuleProgress::default(); rules.rules.len()],
            rules,
            alert_state: ActiveAlerts::default(),
            watched: BTreeMap::new(),
            recording,
            anomalies: BTreeMap::new(),
        }
    }

    /// Takes over alerts and series, as far as their rules still exist.
    pub fn restore(
        &mut self,
        alerts: Vec<Entry>,
        watched: BTreeMap<String, Watched>,
        now: i64,
        out: &mut Vec<Notification>,
    ) {
        let names: BTreeSet<&str> = self.rules.names().collect();
        self.alert_state.restore(alerts, |name| names.contains(name), now, out);
        self.watched.extend(watched);
        self.watched.retain(|name, _| names.contains(name.as_str()));
    }

    /// Rules that are new or changed are due at once. The others keep their schedule.
    pub fn set_rules(&mut self, rules: Arc<Rules>, now: i64, out: &mut Vec<Notification>) {
        let progress = rules.rules.iter().map(|rule| {
            let unchanged = self.rules.rules.iter().position(|known| known == rule);
            unchanged.map(|at| self.progress[at].clone()).unwrap_or_default()
        });
        self.progress = progress.collect();
        self.anomalies
            .retain(|topic, _| rules.rules.iter().any(|rule| rule.topic() == Some(topic)));
        self.rules = rules;
        self.restore(Vec::new(), BTreeMap::new(), now, out);
    }

    /// Evaluates the rules that are due at `now`, and appends alerts that fire or resolve to `out`.
    /// Returns whether any rule was due.
    pub fn evaluate_due(&mut self, now: i64, out: &mut Vec<Notification>) -> bool {
        let mut any = false;
        for (at, rule) in self.rules.clone().rules.iter().enumerate() {
            let every = saturating_nanos(if rule.topic().is_some() {
                ANOMALY_EVAL_INTERVAL
            } else {
                rule.every
            });
            // A longer wait means that the clock was set back.
            let is_waiting = (1..=every).contains(&(self.progress[at].next - now));
            if !is_waiting {
                self.progress[at].next = now.saturating_add(every);
                self.evaluate(at, rule, now, out);
                any = true;
            }
        }
        any
    }

    /// Evaluates the rules on a topic with its open anomalies at `now`.
    pub fn found(&mut self, topic: &str, open: &ResultSet, now: i64, out: &mut Vec<Notification>) {
        self.anomalies.insert(topic.to_owned(), open.clone());
        for (at, rule) in self.rules.clone().rules.iter().enumerate() {
            if rule.topic() == Some(topic) {
                self.evaluate(at, rule, now, out);
            }
        }
    }

    /// Each rule that cannot be evaluated, and why.
    pub fn failures(&self) -> impl Iterator<Item = (&str, &str)> {
        let all = self.rules.rules.iter().zip(&self.progress);
        all.filter_map(|(rule, progress)| Some((rule.name.as_str(), progress.error.as_deref()?)))
    }

    fn evaluate(&mut self, at: usize, rule: &Rule, now: i64, out: &mut Vec<Notification>) {
        let mut evaluation = Evaluation {
            rule,
            now,
            progress: &mut self.progress[at],
            watched: self.watched.entry(rule.name.clone()).or_default(),
            alerts: &mut self.alert_state,
            recording: &mut self.recording,
            out,
        };
        let found = match &rule.rule_source {
            RuleSource::Anomalies(topic) => {
                evaluation.find_anomalies(self.anomalies.entry(topic.clone()).or_default())
            }
            RuleSource::Query { language, text } => evaluation.query(*language, text),
        };
        evaluation.finish(found);
    }
}

/// One evaluation of one rule.
struct Evaluation<'a> {
    rule: &'a Rule,
    now: i64,
    progress: &'a mut RuleProgress,
    watched: &'a mut Watched,
    alerts: &'a mut ActiveAlerts,
    recording: &'a mut Recording,
    out: &'a mut Vec<Notification>,
}

impl Evaluation<'_> {
    fn find_anomalies(&mut self, open: &ResultSet) -> Result<Vec<Finding>, String> {
        self.watch(String::new());
        let mut found = self.find(open)?;
        for finding in &mut found {
            finding.place = anomalies::place_of(finding);
        }
        Ok(found)
    }

    fn query(&mut self, language: Language, text: &str) -> Result<Vec<Finding>, String> {
        let result = self.recording.execute(language, text)?;
        let mut found = self.find(&result)?;
        if let Some(outline) = &self.rule.outline
            && let Some(table) = self.recording.table(&outline.table)
        {
            self.progress.subject = Some(Subject::new(self.rule, outline, &table, &result));
        }
        let subject = self.progress.subject.clone().unwrap_or_default();
        for finding in &mut found {
            let of_row = std::mem::replace(&mut finding.place, subject.place_of(&finding.labels));
            if finding.place.machine.is_empty() {
                finding.place.machine = of_row.machine;
            }
        }
        if !subject.expects_reports {
            self.watch(String::new());
            return Ok(found);
        }
        // IMPORTANT: after the rule's own query. A series that has left its window by then is missing here, too.
        self.update_reporters(&subject, language);
        self.report_stopped(&subject);

        // Nothing says that a series has recovered if it has stopped, so its alerts keep firing.
        let origin = Origin::of(&self.rule.name);
        let held = self
            .alerts
            .firing_of(&origin)
            .filter(|it| self.watched.reporters.has_stopped(&subject.series_of(&it.labels)));
        Ok(held.cloned().chain(found).collect())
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

    /// Forgets the series of another query, which the rule had before it was changed.
    fn watch(&mut self, query: String) {
        if self.watched.query == query {
            return;
        }
        let Watched { reporters, .. } =
            std::mem::replace(self.watched, Watched { query, ..Watched::default() });
        let stopped: Vec<Labels> = reporters.stopped().map(|(series, _)| series.clone()).collect();
        self.withdraw(&stopped, "Its rule was changed.");
    }

    fn withdraw(&mut self, series: &[Labels], reason: &str) {
        let is_meant = |origin: &Origin, labels: &Labels| {
            let is_of = |series: &Labels| {
                series.iter().all(|(name, value)| labels.get(name) == Some(value))
            };
            origin.rule == self.rule.name && series.iter().any(is_of)
        };
        self.alerts.withdraw(is_meant, reason, self.now, self.out);
    }

    fn update_reporters(&mut self, subject: &Subject, language: Language) {
        self.watch(subject.reports_query(language));
        let result = match self.recording.execute(language, &self.watched.query) {
            Ok(result) => result,
            Err(why) => return self.warn_once("cannot tell whether its series still report", &why),
        };
        let reporters = &mut self.watched.reporters;
        let count_before = reporters.count();
        let given_up = reporters.update(subject.reports(&result), subject.has_window, self.now);
        self.alerts.changes += u64::from(reporters.count() != count_before);
        self.withdraw(
            &given_up,
            "Its series has not reported for a week, and is no longer watched.",
        );
    }

    fn report_stopped(&mut self, subject: &Subject) {
        if self.watched.reporters.stopped().count() > MAX_ALERTS_PER_RULE {
            self.warn_once(
                "has more stopped series than it reports",
                &format!("the limit is {MAX_ALERTS_PER_RULE}"),
            );
        }
        let stopped = self.watched.reporters.stopped().take(MAX_ALERTS_PER_RULE);
        let findings = stopped
            .map(|(series, reporter)| no_data(self.rule, subject, series, reporter))
            .collect();
        // It takes a second evaluation, which gives writers time to come back after the recorder's own restart.
        let timing = Timing { pending_for: saturating_nanos(self.rule.every), keep: 0 };
        let origin = Origin { no_data: true, ..Origin::of(&self.rule.name) };
        self.alerts.step(&origin, timing, findings, self.now, self.out);
    }

    fn finish(self, found: Result<Vec<Finding>, String>) {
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

#[cfg(test)]
mod tests {
    use tidewire_store::{Store, StoreOptions};

    use super::*;

    const SECOND: i64 = 1_000_000_000;

    fn states(alerts: &[Notification]) -> Vec<String> {
        alerts.iter().map(|alert| format!("{} {}", alert.rule(), alert.state())).collect()
    }

    #[test]
    fn a_rule_that_fails_for_long_is_an_alert_once() {
        let dir = tempfile::tempdir().unwrap();
        let text =
            "alerts: {hot: {query: SELECT * FROM nothing, every: 10s, labels: {team: plant}}}";
        let rules = Rules::parse("r.yaml", text).unwrap();
        let (mut evaluator, mut out) =
            (Evaluator::new(rules.into(), Recording::new(Some(dir.path()))), Vec::new());
        // There is no recording yet, and then none with that table.
        assert!(evaluator.evaluate_due(0, &mut out));
        assert!(!evaluator.evaluate_due(9 * SECOND, &mut out), "it is not due");
        Store::open(dir.path(), StoreOptions::default()).unwrap().close().unwrap();
        for second in [10, 20, 30, 40, 50] {
            evaluator.evaluate_due(second * SECOND, &mut out);
        }
        assert!(out.is_empty(), "{out:?}");
        assert!(evaluator.failures().next().unwrap().1.contains("no topic or table \"nothing\""));
        for second in [60, 70, 80] {
            evaluator.evaluate_due(second * SECOND, &mut out);
        }
        assert_eq!(states(&out), ["RuleError firing"]);
        assert_eq!((&*out[0].labels["rule"], &*out[0].labels["team"]), ("hot", "plant"));
        assert!(out[0].text().contains("hot cannot be evaluated: no topic"), "{}", out[0].text());
    }

    #[test]
    fn alerts_keep_firing_while_their_rule_fails() {
        let dir = tempfile::tempdir().unwrap();
        Store::open(dir.path(), StoreOptions::default()).unwrap().close().unwrap();
        let rule = |query| format!("alerts: {{hot: {{query: \"{query}\", every: 1s}}}}");
        let good = Rules::parse("r.yaml", &rule("SELECT 'p1' AS point")).unwrap();
        let bad = Rules::parse("r.yaml", &rule("SELECT * FROM nothing")).unwrap();
        let none = Rules::parse("r.yaml", &rule("SELECT 'p1' AS point WHERE FALSE")).unwrap();
        let (mut evaluator, mut out) =
            (Evaluator::new(good.into(), Recording::new(Some(dir.path()))), Vec::new());
        evaluator.evaluate_due(SECOND, &mut out);
        assert_eq!(states(&out), ["hot firing"]);
        evaluator.rules = bad.into();
        evaluator.evaluate_due(2 * SECOND, &mut out);
        assert_eq!((out.len(), evaluator.alert_state.counts()), (1, (1, 1)));
        evaluator.rules = none.into();
        evaluator.evaluate_due(3 * SECOND, &mut out);
        assert_eq!(states(&out), ["hot firing", "hot resolved"]);
        assert_eq!(evaluator.failures().count(), 0);
    }
}
