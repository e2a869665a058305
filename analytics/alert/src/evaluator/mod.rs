//! Evaluates each rule when it is due.

mod evaluation;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tidewire_text::duration::saturating_nanos;

use crate::alert_state::{ActiveAlerts, Entry};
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
    /// By the name of their rule.
    pub watched: BTreeMap<String, Watched>,
    recording: Recording,
    /// Each rule has one entry, at its own index.
    progress: Vec<RuleProgress>,
    /// The open anomalies of each topic.
    anomalies: BTreeMap<String, ResultSet>,
}

/// The series of a rule, by the query that lists them.
pub(crate) type Watched = BTreeMap<String, Reporters>;

#[derive(Clone, Default)]
struct RuleProgress {
    /// When the rule is due, ns since the Unix epoch.
    next: i64,
    /// The latest subjects that could be determined, by the index of their outline and their table.
    subjects: BTreeMap<(usize, String), Subject>,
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
