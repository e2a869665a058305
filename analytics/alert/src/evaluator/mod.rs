//! Evaluates each rule when it is due.
//!
//! A rule with a query runs at its interval. A rule on anomalies runs whenever they change, and on
//! a timer. This file keeps the schedule and what the rules remember, and `evaluation` does the
//! work. Methods append the alerts that fire or end to `out`. Times are in ns since the Unix epoch.

mod evaluation;
mod reading;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use jiff::tz::TimeZone;
use serde::{Deserialize, Serialize};
use tidewire_text::duration::saturating_nanos;

use crate::alert_state::{ActiveAlert, ActiveAlerts};
use crate::anomalies::AnomalyNews;
use crate::error::EvaluationError;
use crate::find::{Finding, find};
use crate::notification::Notification;
use crate::recording::Recording;
use crate::reporting::Reporters;
use crate::result::ResultSet;
use crate::rules::{Rule, RuleSource, Rules};
use crate::subject::Subject;
use evaluation::Evaluation;

/// How often rules on anomalies are re-evaluated, so that their timers advance.
const ANOMALY_EVAL_INTERVAL: Duration = Duration::from_millis(250);

/// The rules, their active alerts and their schedule.
pub(crate) struct Evaluator {
    pub rules: Arc<Rules>,
    pub alert_state: ActiveAlerts,
    /// The series that each rule has seen, by its name. They show when a series stops reporting.
    pub watched: BTreeMap<String, WatchedSeries>,
    /// This is incremented whenever `watched` has changed in a way that is worth saving.
    pub series_changes: u64,
    recording: Recording,
    /// The zone of the times in texts.
    zone: TimeZone,
    /// Each rule has one entry, at its own index.
    progress: Vec<RuleProgress>,
    /// The open anomalies of each topic.
    anomalies: BTreeMap<String, ResultSet>,
}

/// The series of a rule, by the query that lists them.
pub(crate) type WatchedSeries = BTreeMap<String, Reporters>;

/// What a rule remembers between evaluations, until it is changed or the process ends.
#[derive(Clone, Default)]
struct RuleProgress {
    /// When the rule is due, ns since the Unix epoch.
    due_at: i64,
    /// What the rule watches in each table, as last determined. The key is an index into the rule's
    /// `outlines`, and the table's name.
    subjects: BTreeMap<(usize, String), Subject>,
    report: RuleReport,
    /// The warnings that have been logged, so that each is logged once.
    warned: BTreeSet<&'static str>,
}

/// How the latest evaluation of a rule has gone.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct RuleReport {
    /// Why the rule cannot be evaluated.
    pub error: Option<String>,
    /// Why the rule may miss what it is meant to find.
    pub warning: Option<String>,
    /// The notes of its query's result.
    pub notes: Vec<String>,
}

impl Evaluator {
    pub fn new(rules: Arc<Rules>, recording: Recording) -> Self {
        Self {
            progress: vec![RuleProgress::default(); rules.rules.len()],
            zone: rules.send.zone(),
            rules,
            alert_state: ActiveAlerts::default(),
            watched: BTreeMap::new(),
            series_changes: 0,
            recording,
            anomalies: BTreeMap::new(),
        }
    }

    /// Replaces all alerts and series by saved ones. Each rule is then due.
    pub fn restore(
        &mut self,
        alerts: Vec<ActiveAlert>,
        watched: BTreeMap<String, WatchedSeries>,
        now: i64,
    ) {
        self.alert_state.restore(alerts, now);
        self.watched = watched;
        self.progress.fill(RuleProgress::default());
    }

    /// Withdraws the alerts of the rules that no longer exist, and forgets their series.
    pub fn forget_removed_rules(&mut self, now: i64, out: &mut Vec<Notification>) {
        let names: BTreeSet<&str> = self.rules.names().collect();
        let reason = "Its rule was removed.";
        self.alert_state.withdraw(|origin, _| !names.contains(&*origin.rule), reason, now, out);
        let removed = self.watched.extract_if(.., |name, _| !names.contains(name.as_str()));
        self.series_changes += removed.count() as u64;
    }

    /// Replaces the rules. Those that are new or changed are due at once. The others keep their
    /// schedule.
    pub fn set_rules(&mut self, rules: Arc<Rules>) {
        let progress = rules.rules.iter().map(|rule| {
            let unchanged = self.rules.rules.iter().position(|known| known == rule);
            unchanged.map(|index| self.progress[index].clone()).unwrap_or_default()
        });
        self.progress = progress.collect();
        self.anomalies
            .retain(|topic, _| rules.rules.iter().any(|rule| rule.topic() == Some(topic)));
        self.rules = rules;
    }

    /// Evaluates the rules that are due at `now`, and appends alerts that fire or resolve to `out`.
    /// Returns whether any rule was due.
    pub fn evaluate_due(&mut self, now: i64, out: &mut Vec<Notification>) -> bool {
        let mut has_evaluated = false;
        for (index, rule) in self.rules.clone().rules.iter().enumerate() {
            let interval = if rule.topic().is_some() { ANOMALY_EVAL_INTERVAL } else { rule.every };
            let interval_ns = saturating_nanos(interval);

            // A wait of more than the interval means that the clock was set back.
            let wait = self.progress[index].due_at - now;
            let is_waiting = (1..=interval_ns).contains(&wait);
            if !is_waiting {
                self.progress[index].due_at = now.saturating_add(interval_ns);
                self.evaluate(index, rule, now, out);
                has_evaluated = true;
            }
        }
        has_evaluated
    }

    /// Evaluates the rules on a topic with each state of its open anomalies.
    pub fn evaluate_topic(
        &mut self,
        topic: &str,
        news: AnomalyNews,
        now: i64,
        out: &mut Vec<Notification>,
    ) {
        let rules = self.rules.clone();
        let on_topic =
            || rules.rules.iter().enumerate().filter(|(_, rule)| rule.topic() == Some(topic));
        let mut states = news.states.into_iter().peekable();
        while let Some(open) = states.next() {
            self.set_anomalies(topic, open);
            for (index, rule) in on_topic() {
                // The orphans have left the last state.
                if states.peek().is_none() {
                    self.mark_orphans(rule, &news.orphans);
                }
                self.evaluate(index, rule, now, out);
            }
        }
    }

    pub fn set_anomalies(&mut self, topic: &str, open: ResultSet) {
        self.anomalies.insert(topic.to_owned(), open);
    }

    fn mark_orphans(&mut self, rule: &Rule, orphans: &ResultSet) {
        for finding in find(rule, orphans, |_| false).unwrap_or_default() {
            self.alert_state.mark_lost(&finding.labels, "Its detector has left the bus.");
        }
    }

    /// The reminders that are due.
    pub fn reminders(&mut self, now: i64) -> Vec<Notification> {
        let mut reminders = Vec::new();
        for rule in &self.rules.rules {
            if let Some(interval) = rule.remind_every {
                reminders.extend(self.alert_state.remind(
                    &rule.name,
                    saturating_nanos(interval),
                    now,
                ));
            }
        }
        reminders
    }

    /// The report of each rule, by its name.
    pub fn reports(&self) -> BTreeMap<String, RuleReport> {
        let rules = self.rules.rules.iter().zip(&self.progress);
        rules.map(|(rule, progress)| (rule.name.clone(), progress.report.clone())).collect()
    }

    /// What the rule at this index finds now. Its alerts stay as they are.
    pub fn findings(&mut self, index: usize, now: i64) -> Result<Vec<Finding>, EvaluationError> {
        let rules = self.rules.clone();
        let mut ignored = Vec::new();
        self.begin(index, &rules.rules[index], now, &mut ignored).1
    }

    fn begin<'a>(
        &'a mut self,
        index: usize,
        rule: &'a Rule,
        now: i64,
        out: &'a mut Vec<Notification>,
    ) -> (Evaluation<'a>, Result<Vec<Finding>, EvaluationError>) {
        let mut evaluation = Evaluation {
            rule,
            now,
            zone: &self.zone,
            progress: &mut self.progress[index],
            watched: self.watched.entry(rule.name.clone()).or_default(),
            series_changes: &mut self.series_changes,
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
        (evaluation, found)
    }

    fn evaluate(&mut self, index: usize, rule: &Rule, now: i64, out: &mut Vec<Notification>) {
        let (evaluation, found) = self.begin(index, rule, now, out);
        // A query that the server's stop has cut short is no failure of its rule.
        if !evaluation.recording.is_closing() {
            evaluation.finish(found);
        }
    }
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
        assert!(
            evaluator.reports()["hot"]
                .error
                .as_ref()
                .unwrap()
                .contains("no topic or table \"nothing\"")
        );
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
        assert_eq!(evaluator.reports()["hot"], RuleReport::default());
    }
}
