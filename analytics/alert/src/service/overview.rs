//! The rules, alerts and receivers of a server, as `GET /api/v1/alerts` lists them.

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
    /// Those that are pending or firing.
    pub alerts: Vec<ListedAlert>,
    history: Vec<ListedAlert>,
    pub receivers: Vec<ListedReceiver>,
}

#[derive(Clone, Debug, Default, Serialize)]
pub struct ListedRule {
    pub name: String,
    /// The rule reads this query, or this topic of anomalies.
    source: String,
    when: Option<String>,
    /// Its YAML, if it was saved through the server and can be changed there.
    text: Option<String>,
    pub error: Option<String>,
}

#[derive(Clone, Debug, Serialize)]
pub struct ListedAlert {
    rule: String,
    pub state: &'static str,
    machine: String,
    text: String,
    labels: Labels,
    /// When it took this state, in µs since the Unix epoch.
    since: i64,
    silenced: bool,
    /// Relative to the dashboard.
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
        let mut rules: Vec<ListedRule> =
            file.rules.iter().map(|rule| ListedRule::of(rule, &failures)).collect();
        for (name, rule) in saved {
            let listed = match &rule.parsed {
                Ok(parsed) => ListedRule::of(parsed, &failures),
                Err(refusal) => ListedRule {
                    name: name.clone(),
                    error: Some(refusal.to_string()),
                    ..ListedRule::default()
                },
            };
            rules.push(ListedRule { text: Some(rule.text.clone()), ..listed });
        }
        let active = &dispatcher.evaluator.alert_state;
        let firing = active.firing().map(|it| ListedAlert::of(&it, dispatcher));
        let pending = active
            .pending()
            .map(|it| ListedAlert { state: "pending", ..ListedAlert::of(&it, dispatcher) });
        let mut overview = Self {
            rules,
            alerts: firing.chain(pending).collect(),
            history: dispatcher.history.iter().map(|it| ListedAlert::of(it, dispatcher)).collect(),
            receivers: Vec::new(),
        };
        overview.update_receivers(dispatcher);
        overview
    }

    pub(super) fn update_receivers(&mut self, dispatcher: &Dispatcher) {
        let all = dispatcher.receivers.status().into_iter().zip(dispatcher.receivers.sent());
        let listed = all.map(|(ReceiverStatus { to, waiting, dropped, trouble }, sent)| {
            ListedReceiver { to, sent, waiting, dropped, error: trouble }
        });
        self.receivers = listed.collect();
    }
}

impl ListedRule {
    fn of(rule: &Rule, failures: &HashMap<&str, &str>) -> Self {
        let (RuleSource::Query { text: source, .. } | RuleSource::Anomalies(source)) =
            &rule.rule_source;
        Self {
            name: rule.name.clone(),
            source: source.clone(),
            when: rule.when.clone(),
            text: None,
            error: failures.get(&*rule.name).map(|why| (*why).to_owned()),
        }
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
