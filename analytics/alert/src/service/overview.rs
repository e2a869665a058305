//! The rules, alerts and receivers of a server, as `GET /api/v1/alerts` lists them.
//!
//! The worker thread builds this snapshot, so that a request never waits for a rule's query. The
//! names of the fields are the keys of the JSON.

use std::collections::{BTreeMap, HashMap};

use serde::Serialize;
use tidewire_bus::now_ns;

use super::RuleRefusal;
use crate::alert::Labels;
use crate::dispatch::Dispatcher;
use crate::notification::Notification;
use crate::rules::{Rule, RuleSource, Rules};
use crate::status::ReceiverStatus;

/// A rule that was saved through the server.
pub(super) struct SavedRule {
    pub text: String,
    /// Another recorder may have accepted a rule that this one cannot evaluate.
    pub parsed: Result<Rule, RuleRefusal>,
}

#[derive(Clone, Debug, Default, Serialize)]
pub struct Overview {
    pub rules: Vec<ListedRule>,
    /// The alerts that are pending or firing.
    pub alerts: Vec<ListedAlert>,
    /// The alerts that have fired or ended lately, the newest first.
    history: Vec<ListedAlert>,
    pub receivers: Vec<ListedReceiver>,
}

#[derive(Clone, Debug, Default, Serialize)]
pub struct ListedRule {
    pub name: String,
    /// The rule reads this query, or this topic of anomalies.
    source: String,
    when: Option<String>,
    /// The rule's YAML, if it was saved through the server and can be changed there.
    text: Option<String>,
    pub error: Option<String>,
    /// The warnings about the latest result of its query.
    notes: Vec<String>,
}

#[derive(Clone, Debug, Serialize)]
pub struct ListedAlert {
    rule: String,
    /// `pending`, `firing`, `resolved` or `withdrawn`.
    pub state: &'static str,
    machine: String,
    text: String,
    labels: Labels,
    /// When it took this state, in µs since the Unix epoch.
    since: i64,
    silenced: bool,
    /// The address of the alert's chart, relative to the dashboard.
    chart: String,
}

#[derive(Clone, Debug, Serialize)]
pub struct ListedReceiver {
    pub to: String,
    pub sent: u64,
    pub waiting: usize,
    pub dropped: u64,
    pub error: Option<String>,
}

impl Overview {
    pub(super) fn of(
        dispatcher: &Dispatcher,
        file: &Rules,
        saved: &BTreeMap<String, SavedRule>,
    ) -> Self {
        let failures: HashMap<&str, &str> = dispatcher.evaluator.failures().collect();
        let file_rules = file.rules.iter().map(|rule| ListedRule::of(rule, &failures));
        let saved_rules =
            saved.iter().map(|(name, rule)| ListedRule::of_saved(name, rule, &failures));
        let notes: HashMap<&str, &[String]> = dispatcher.evaluator.notes().collect();
        let mut rules: Vec<ListedRule> = file_rules.chain(saved_rules).collect();
        for rule in &mut rules {
            rule.notes = notes.get(&*rule.name).copied().unwrap_or_default().to_vec();
        }

        let active = &dispatcher.evaluator.alert_state;
        let firing = active.firing().map(|alert| ListedAlert::of(&alert, dispatcher));
        let pending = active
            .pending()
            .map(|alert| ListedAlert { state: "pending", ..ListedAlert::of(&alert, dispatcher) });

        let mut overview = Self {
            rules,
            alerts: firing.chain(pending).collect(),
            history: dispatcher
                .history
                .iter()
                .map(|alert| ListedAlert::of(alert, dispatcher))
                .collect(),
            receivers: Vec::new(),
        };
        overview.update_receivers(dispatcher);
        overview
    }

    /// Refreshes only the receivers, whose threads also make progress between evaluations.
    pub(super) fn update_receivers(&mut self, dispatcher: &Dispatcher) {
        let statuses = dispatcher.receivers.status().into_iter().zip(dispatcher.receivers.sent());
        let listed = statuses.map(|(ReceiverStatus { to, waiting, dropped, trouble }, sent)| {
            ListedReceiver { to, sent, waiting, dropped, error: trouble }
        });
        self.receivers = listed.collect();
    }
}

impl ListedRule {
    /// `failures` has the error of each rule that cannot be evaluated, by its name.
    fn of(rule: &Rule, failures: &HashMap<&str, &str>) -> Self {
        let (RuleSource::Query { text: source, .. } | RuleSource::Anomalies(source)) =
            &rule.rule_source;
        Self {
            name: rule.name.clone(),
            source: source.clone(),
            when: rule.when.clone(),
            text: None,
            error: failures.get(&*rule.name).map(|why| (*why).to_owned()),
            notes: Vec::new(),
        }
    }

    fn of_saved(name: &str, rule: &SavedRule, failures: &HashMap<&str, &str>) -> Self {
        let listed = match &rule.parsed {
            Ok(parsed) => Self::of(parsed, failures),
            Err(refusal) => {
                Self { name: name.to_owned(), error: Some(refusal.to_string()), ..Self::default() }
            }
        };
        Self { text: Some(rule.text.clone()), ..listed }
    }
}

impl ListedAlert {
    fn of(alert: &Notification, dispatcher: &Dispatcher) -> Self {
        Self {
            rule: alert.rule().to_owned(),
            state: if alert.withdrawn.is_some() { "withdrawn" } else { alert.state() },
            machine: alert.place.name().to_owned(),
            text: alert.withdrawn.as_deref().unwrap_or(alert.text()).to_owned(),
            labels: alert.labels.clone(),
            since: alert.ends.unwrap_or(alert.starts) / 1000,
            silenced: dispatcher.silencer.is_silenced(&alert.labels, now_ns()),
            chart: alert.chart_url(""),
        }
    }
}
