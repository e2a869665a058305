//! Plugs the alert service of `tidewire_alert` into the HTTP server of a recording, which knows it
//! only as the trait [`Alerting`].

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value, json};
use tidewire_alert::service::{AlertService, ListedAlert, ServiceOptions, Silence};
use tidewire_alert::{Pauses, Rules, RulesError};
use tidewire_bus::Participant;
use tidewire_cluster::View;
use tidewire_edge::kinds::kind::ParamMap;
use tidewire_graph::Problem;
use tidewire_query::Engine;
use tidewire_server::Metric;
use tidewire_server::alerting::{self, Alerting};
use tidewire_server::trouble::{Monitored, Trouble, TroubleKind};
use tidewire_store::Store;

use crate::recording::WHOLE_RECORDING;

/// What a server's alerting needs besides the store.
#[derive(Default)]
pub struct AlertSetup {
    /// The rules and receivers of `--alerts`.
    pub file: Option<Rules>,
    pub participant: Option<Participant>,
    pub cluster: Option<View>,
}

impl AlertSetup {
    /// Starts to evaluate the rules. Notifications link to the URL `dashboard`, and the rules'
    /// queries may take `memory` bytes.
    pub fn start(
        self,
        store: &Store,
        dashboard: &str,
        memory: usize,
    ) -> anyhow::Result<Arc<dyn Alerting>> {
        let Self { file, participant, cluster } = self;
        let dir = store.dir().to_owned();
        let replication = store.replication();
        let open_engine = move || {
            let engine = Engine::open_with(&dir, WHOLE_RECORDING.with_memory(memory))?;
            Ok(match &replication {
                Some(replication) => engine.with_replication(replication.clone()),
                None => engine,
            })
        };

        let service = AlertService::start(ServiceOptions {
            file,
            dashboard: dashboard.to_owned(),
            dir: store.dir().to_owned(),
            open_engine: Box::new(open_engine),
            participant,
            cluster,
            pauses: Pauses::default(),
        })?;
        Ok(Arc::new(ServerAlerts(service)))
    }
}

/// The errors in the file that a node's parameter `alerts` names. A file that cannot be read has
/// none here: that is reported when the node starts.
pub fn check_file(params: &ParamMap) -> Vec<Problem> {
    match params.get("alerts").and_then(Value::as_str).map(Rules::load) {
        Some(Err(RulesError::Invalid { problems })) => problems,
        _ => Vec::new(),
    }
}

struct ServerAlerts(AlertService);

impl Alerting for ServerAlerts {
    fn check(&self, name: &str, yaml: &str) -> Result<(), Box<dyn std::error::Error>> {
        Ok(self.0.check(name, yaml)?)
    }

    fn configure(&self, rules: BTreeMap<String, String>, silences: Vec<alerting::Silence>) {
        // The server counts in µs, and the service in ns.
        let silences = silences.into_iter().map(|silence| Silence {
            labels: silence.labels,
            until: silence.until.saturating_mul(1000),
        });
        self.0.configure(rules, silences.collect());
    }

    fn overview(&self) -> Value {
        json!(self.0.overview())
    }

    fn send_test(&self) {
        self.0.send_test();
    }

    fn spans(&self) -> Value {
        let overview = self.0.overview();
        let firing = overview.alerts.iter().filter(|alert| alert.state == "firing");
        let ended = overview.history.iter().filter(|alert| alert.state != "firing");
        let spans = firing.chain(ended).filter(|alert| !alert.table.is_empty()).map(|alert| {
            json!({
                "rule": alert.rule,
                "machine": alert.machine,
                "text": alert.text,
                "table": alert.table,
                "fields": alert.fields,
                "tags": alert.tags,
                "chart": alert.chart,
                "from": alert.starts,
                "to": (alert.state != "firing").then_some(alert.since),
            })
        });
        spans.collect()
    }

    fn stop(&self) {
        self.0.stop();
    }
}

impl Monitored for ServerAlerts {
    fn metrics(&self) -> Vec<Metric> {
        let overview = self.0.overview();
        let firing = overview.alerts.iter().filter(|alert| alert.state == "firing").count();
        let failing = overview.rules.iter().filter(|rule| rule.error.is_some()).count();
        let receivers = &overview.receivers;
        let sent = receivers.iter().map(|receiver| receiver.sent as f64).sum();
        let waiting = receivers.iter().map(|receiver| receiver.waiting as f64).sum();
        let dropped = receivers.iter().map(|receiver| receiver.dropped as f64).sum();

        let metric = |name, help, value| Metric { name, help, labels: Vec::new(), value };
        vec![
            metric("alerts_firing", "Alerts that fire", firing as f64),
            metric("alert_rules_failing", "Alert rules that cannot be evaluated", failing as f64),
            metric("alert_messages_total", "Messages that receivers of alerts have accepted", sent),
            metric("alerts_waiting", "Notifications that wait for their receiver", waiting),
            metric(
                "alerts_dropped_total",
                "Outdated notifications that a full queue has dropped",
                dropped,
            ),
        ]
    }

    fn troubles(&self) -> Vec<Trouble> {
        let overview = self.0.overview();
        let mut troubles = Vec::new();
        for rule in overview.rules {
            let name = rule.name;
            let failure = rule.error.map(|why| format!("the alert rule {name} fails: {why}"));
            let warning =
                rule.warning.map(|why| format!("the alert rule {name} cannot be relied on: {why}"));
            troubles.extend(
                failure.or(warning).map(|text| Trouble::new(TroubleKind::FailingRule, text)),
            );
        }
        for receiver in overview.receivers {
            let text = receiver
                .error
                .map(|why| format!("cannot deliver alerts to {}: {why}", receiver.to));
            troubles.extend(text.map(|text| Trouble::new(TroubleKind::Undeliverable, text)));
        }
        for alert in overview.alerts.iter().filter(|alert| alert.state == "firing") {
            troubles.push(Trouble::new(TroubleKind::FiringAlert, describe_firing(alert)));
        }
        troubles
    }
}

fn describe_firing(alert: &ListedAlert) -> String {
    let mut text = format!("the alert {}", alert.rule);
    // `NoData` and `RuleError` are about a rule.
    if let Some(rule) = alert.labels.get("rule") {
        text += &format!(" of {rule}");
    }
    text += " is firing";
    if !alert.machine.is_empty() {
        text += &format!(" for {}", alert.machine);
    }
    if alert.silenced {
        text += ", silenced";
    } else if alert.unmatched {
        text += ", and no receiver's `match` covers it";
    }
    format!("{text}: {}", alert.text)
}
