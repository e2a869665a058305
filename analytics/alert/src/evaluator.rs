//! Evaluates each rule when it is due.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use serde_json::Map;
use tidewire_query::{Engine, QueryError, Table};
use tidewire_store::replication::shards::Share;
use tidewire_text::duration::saturating_nanos;

use crate::alert::{Alert, Labels, NAME, SUMMARY};
use crate::alert_state::{ActiveAlerts, Origin, Timing};
use crate::find::{Finding, find, unknown};
use crate::result::ResultSet;
use crate::rules::{Language, Rule, RuleSource, Rules};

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
    recording: Recording,
    states: Vec<State>,
}

#[derive(Clone, Default)]
struct State {
    /// When the rule is due, ns since the Unix epoch.
    next: i64,
    /// The last rows of a topic of anomalies.
    rows: ResultSet,
    /// Why it cannot be evaluated.
    error: Option<String>,
    /// An unknown placeholder in its templates has been logged.
    warned: bool,
}

impl Evaluator {
    /// `dir` is the recording to query; it need not exist yet.
    pub fn new(rules: Arc<Rules>, dir: Option<&Path>) -> Self {
        let states = vec![State::default(); rules.rules.len()];
        Self { rules, alert_state: ActiveAlerts::default(), recording: Recording::new(dir), states }
    }

    /// Evaluates the rules that are due at `now`, and appends alerts that fire or resolve to `out`.
    /// Returns whether any rule was due.
    pub fn evaluate_due(&mut self, now: i64, out: &mut Vec<Alert>) -> bool {
        let mut any = false;
        for (at, rule) in self.rules.clone().rules.iter().enumerate() {
            if self.states[at].next > now {
                continue;
            }
            let (every, result) = match &rule.rule_source {
                RuleSource::Anomalies(_) => {
                    (ANOMALY_EVAL_INTERVAL, Ok(self.states[at].rows.clone()))
                }
                RuleSource::Query { language, text } => {
                    (rule.every, self.recording.execute(*language, text))
                }
            };
            self.states[at].next = now.saturating_add(saturating_nanos(every));
            self.step(at, rule, result, now, out);
            any = true;
        }
        any
    }

    /// Evaluates the rules on a topic with its open anomalies at `now`.
    pub fn found(&mut self, topic: &str, result: &ResultSet, now: i64, out: &mut Vec<Alert>) {
        for (at, rule) in self.rules.clone().rules.iter().enumerate() {
            if rule.topic() == Some(topic) {
                self.states[at].rows = result.clone();
                self.step(at, rule, Ok(result.clone()), now, out);
            }
        }
    }

    /// Each rule that cannot be evaluated, and why.
    pub fn failures(&self) -> impl Iterator<Item = (&str, &str)> {
        let states = self.rules.rules.iter().zip(&self.states);
        states.filter_map(|(rule, state)| Some((rule.name.as_str(), state.error.as_deref()?)))
    }

    fn step(
        &mut self,
        at: usize,
        rule: &Rule,
        result: Result<ResultSet, String>,
        now: i64,
        out: &mut Vec<Alert>,
    ) {
        let found = result.and_then(|result| {
            let found = find(rule, &result)?;
            let state = &mut self.states[at];
            if !found.is_empty()
                && !std::mem::replace(&mut state.warned, true)
                && let Some(name) = unknown(rule, &result)
            {
                let has = result.names();
                tracing::warn!(
                    "the alert {} has `{{{name}}}` in a template, which is undefined; available: {has}",
                    rule.name
                );
            }
            Ok(found)
        });
        let origin = |failure| Origin { rule: rule.name.clone(), failure };
        let (error, failure) = match found {
            Ok(found) => {
                let timing = Timing {
                    pending_for: saturating_nanos(rule.pending_for),
                    keep: saturating_nanos(rule.keep),
                };
                self.alert_state.step(&origin(false), timing, found, now, out);
                (None, Vec::new())
            }
            // The rule's alerts keep firing, since their state is unknown.
            Err(why) => (Some(why.clone()), vec![failure(rule, &why)]),
        };
        let timing = Timing { pending_for: saturating_nanos(FAILURE_PENDING_PERIOD), keep: 0 };
        self.alert_state.step(&origin(true), timing, failure, now, out);
        let before = std::mem::replace(&mut self.states[at].error, error.clone());
        match (before, error) {
            (before, Some(why)) if before.as_ref() != Some(&why) => {
                tracing::warn!("the alert {} cannot be evaluated: {why}", rule.name);
            }
            (Some(_), None) => tracing::warn!("the alert {} is being evaluated again", rule.name),
            _ => {}
        }
    }
}

/// The alert for a failing rule. It is routed like the rule's own alerts.
fn failure(rule: &Rule, why: &str) -> Finding {
    let mut labels = rule.labels.clone();
    labels.insert("rule".to_owned(), rule.name.clone());
    labels.insert(NAME.to_owned(), FAILURE_ALERT.to_owned());
    let summary = format!("the alert {} cannot be evaluated: {why}", rule.name);
    let annotations = Labels::from([(SUMMARY.to_owned(), summary)]);
    Finding { labels, annotations, values: Map::new() }
}

/// The recording that rules query.
pub(crate) struct Recording {
    dir: Option<PathBuf>,
    engine: Option<Engine>,
}

impl Recording {
    pub fn new(dir: Option<&Path>) -> Self {
        Self { dir: dir.map(Path::to_owned), engine: None }
    }

    /// Runs a query on the current data. An error is returned as one line.
    pub fn execute(&mut self, language: Language, query: &str) -> Result<ResultSet, String> {
        let table = self.table(language, query).map_err(|error| {
            let text = error.to_string();
            let lines: Vec<&str> = text.lines().map(str::trim).collect();
            lines.join("; ")
        })?;
        // Without the other groups, their alerts would resolve.
        if !table.damaged().is_empty()
            && let Some(lacks) = self.dir.as_deref().and_then(Share::lacks)
            && let Some(why) = table.damaged().iter().find(|part| part.contains(&lacks))
        {
            return Err(why.clone());
        }
        // A partial result is still worth an alert; `tidewire verify` reports the damage.
        table.damaged().iter().for_each(|part| tracing::debug!(query, part, "damaged"));
        Ok(ResultSet::from(&table))
    }

    fn table(&mut self, language: Language, query: &str) -> Result<Table, QueryError> {
        let engine = match &mut self.engine {
            Some(engine) => engine,
            none => none.insert(Engine::open(self.dir.as_deref().unwrap_or(Path::new("")))?),
        };
        match language {
            Language::Sql => engine.sql_past_damage(query),
            Language::InfluxQl => engine.influxql_past_damage(query),
        }
    }
}

#[cfg(test)]
mod tests {
    use tidewire_store::{Store, StoreOptions};

    use super::*;

    const SECOND: i64 = 1_000_000_000;

    fn states(alerts: &[Alert]) -> Vec<String> {
        alerts.iter().map(|alert| format!("{} {}", alert.rule(), alert.state())).collect()
    }

    #[test]
    fn a_rule_that_fails_for_long_is_an_alert_once() {
        let dir = tempfile::tempdir().unwrap();
        let text =
            "alerts: {hot: {query: SELECT * FROM nothing, every: 10s, labels: {team: plant}}}";
        let rules = Rules::parse("r.yaml", text).unwrap();
        let (mut evaluator, mut out) = (Evaluator::new(rules.into(), Some(dir.path())), Vec::new());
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
        let (mut evaluator, mut out) = (Evaluator::new(good.into(), Some(dir.path())), Vec::new());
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
