//! Plugs the alert service of `tidewire_alert` into the HTTP server of a recording, which knows it
//! only as the trait [`Alerting`].
//!
//! Each recorder of a cluster runs the service, but normally only one sends notifications: the
//! leader of the group that coordinates the shards. The others are on "standby".

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value, json};
use tidewire_alert::service::{AlertService, ServiceOptions, Silence};
use tidewire_alert::{Rules, RulesError};
use tidewire_bus::Participant;
use tidewire_cluster::View;
use tidewire_edge::kinds::kind::ParamMap;
use tidewire_graph::Problem;
use tidewire_query::Engine;
use tidewire_server::Metric;
use tidewire_server::alerting::{self, Alerting};
use tidewire_store::Store;
use tidewire_store::replication::shards::Shards;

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

        let shards = store.shards();
        let is_standby = move || {
            cluster.as_ref().is_some_and(follows_a_leader)
                || shards.as_deref().is_some_and(is_outside_coordinating_group)
        };

        let service = AlertService::start(ServiceOptions {
            file,
            dashboard: dashboard.to_owned(),
            dir: store.dir().to_owned(),
            open_engine: Box::new(open_engine),
            participant,
            is_standby: Box::new(is_standby),
        })?;
        Ok(Arc::new(ServerAlerts(service)))
    }
}

/// Without a leader every recorder sends, since two notifications are better than none.
fn follows_a_leader(cluster: &View) -> bool {
    let status = cluster.status();
    status.leader.is_some_and(|leader| leader != status.node)
}

fn is_outside_coordinating_group(shards: &(dyn Shards + 'static)) -> bool {
    match shards.map() {
        Ok(Some(map)) => shards.own_group() != Some(map.coordinator()),
        // The cluster has never had a second group.
        Ok(None) => false,
        // This recorder has no map yet, or its group was removed. Neither says that the
        // coordinating group has failed, so sending is left to that group.
        Err(_) => true,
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
                "Notifications that were refused, or that a full queue has dropped",
                dropped,
            ),
        ]
    }

    fn warnings(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for receiver in self.0.overview().receivers {
            if let Some(error) = receiver.error {
                warnings.push(format!("cannot deliver alerts to {}: {error}", receiver.to));
            }
        }
        warnings
    }

    fn stop(&self) {
        self.0.stop();
    }
}
