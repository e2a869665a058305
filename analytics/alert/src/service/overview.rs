//! The rules, alerts and receivers of a server, as `GET /api/v1/alerts` lists them.
//!
//! The worker thread builds this snapshot, so that a request never waits for a rule's query. The
//! names of the fields are the keys of the JSON.

use std::collections::BTreeMap;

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
    pub history: Vec<ListedAlert>,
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
    /// Why the rule may miss what it is meant to find, although it is evaluated.
    pub warning: Option<String>,
    /// The warnings about the latest result of its query.
    notes: Vec<String>,
}

#[derive(Clone, Debug, Serialize)]
pub struct ListedAlert {
    pub rule: String,
    /// `pending`, `firing`, `resolved` or `withdrawn`.
    pub state: &'static str,
    pub machine: String,
    pub text: String,
    pub labels: Labels,
    /// When it took this state, in µs since the Unix epoch.
    pub since: i64,
    pub silenced: bool,
    /// The `match` of every receiver leaves it out.
    pub unmatched: bool,
    /// The address of the alert's chart, relative to the dashboard.
    pub chart: String,
    /// When it began, in µs since the Unix epoch.
    #[serde(skip)]
    pub starts: i64,
    #[serde(skip)]
    pub table: String,
    #[serde(skip)]
    pub fields: Vec<String>,
    #[serde(skip)]
    pub tags: Labels,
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
        let file_rules = file.rules.iter().map(ListedRule::of);
        let saved_rules = saved.iter().map(|(name, rule)| ListedRule::of_saved(name, rule));
        let rules = file_rules.chain(saved_rules).collect();

        let active = &dispatcher.evaluator.alert_state;
        let firing = active.firing().chain(dispatcher.own_alerts.firing());
        let firing = firing.map(|alert| ListedAlert::of(&alert, dispatcher));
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
        overview.update_troubles(dispatcher);
        overview
    }

    /// Refreshes what also changes between evaluations: the receivers, whose threads make progress,
    /// and the rules that the leader has not taken over in time.
    pub(super) fn update_troubles(&mut self, dispatcher: &Dispatcher) {
        let mut reports = dispatcher.rule_reports();
        for rule in &mut self.rules {
            if let Some(report) = reports.remove(&rule.name) {
                rule.error = report.error;
                rule.warning = report.warning;
                rule.notes = report.notes;
            }
        }

        let statuses = dispatcher.receiver_statuses().into_iter().zip(dispatcher.receivers.sent());
        let listed = statuses.map(|(ReceiverStatus { to, waiting, dropped, trouble }, sent)| {
            ListedReceiver { to, sent, waiting, dropped, error: trouble }
        });
        self.receivers = listed.collect();
    }
}

impl ListedRule {
    fn of(rule: &Rule) -> Self {
        let (RuleSource::Query { text: source, .. } | RuleSource::Anomalies(source)) =
            &rule.rule_source;
        Self {
            name: rule.name.clone(),
            source: source.clone(),
            when: rule.when.clone(),
            ..Self::default()
        }
    }

    fn of_saved(name: &str, rule: &SavedRule) -> Self {
        let listed = match &rule.parsed {
            Ok(parsed) => Self::of(parsed),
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
            unmatched: dispatcher.receivers.leave_out(&alert.labels),
            chart: alert.chart_url(""),
            starts: alert.starts / 1000,
            table: alert.place.table.clone(),
            fields: alert.place.fields.clone(),
            tags: alert.place.tags.clone(),
        }
    }
}
