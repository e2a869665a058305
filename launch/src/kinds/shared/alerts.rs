//! The alert rules that the HTTP server of a recording evaluates.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Value, json};
use tidewire_alert::service::{AlertService, ServiceOptions, Silence};
use tidewire_alert::{Rules, RulesError};
use tidewire_bus::Participant;
use tidewire_cluster::View;
use tidewire_graph::Problem;
use tidewire_query::Engine;
use tidewire_server::Metric;
use tidewire_server::alerting::{self, Alerting};
use tidewire_store::Store;
use tidewire_store::replication::shards::Shards;

use crate::kinds::kind::ParamMap;

/// What a server's alerting needs besides the store.
#[derive(Default)]
pub struct AlertSetup {
    pub file: Option<Rules>,
    pub participant: Option<Participant>,
    pub cluster: Option<View>,
}

impl AlertSetup {
    /// The rules' queries may take `memory` bytes.
    pub fn start(
        self,
        store: &Store,
        dashboard: &str,
        memory: usize,
    ) -> anyhow::Result<Arc<dyn Alerting>> {
        let Self { file, participant, cluster } = self;
        let dir = store.dir().to_owned();
        let replicator = store.replicator();
        let open_engine = move || {
            let engine = Engine::open_within(&dir, memory)?;
            Ok(match &replicator {
                Some(replicator) => engine.with_replicator(replicator.clone()),
                None => engine,
            })
        };
        let shards = store.shards();
        let is_standby = move || {
            cluster.as_ref().is_some_and(follows_a_leader)
                || shards.as_deref().is_some_and(is_in_a_later_group)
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

fn is_in_a_later_group(shards: &(dyn Shards + 'static)) -> bool {
    !shards
        .map()
        .is_ok_and(|map| map.is_none_or(|map| shards.own_group() == Some(map.coordinator())))
}

/// The errors in the file that a node's parameter `alerts` names.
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
        let silences = silences
            .into_iter()
            .map(|it| Silence { labels: it.labels, until: it.until.saturating_mul(1000) });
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
        let all = [
            ("alerts_firing", "Alerts that fire", firing as f64),
            ("alert_rules_failing", "Alert rules that cannot be evaluated", failing as f64),
            (
                "alert_messages_total",
                "Messages that receivers of alerts have accepted",
                receivers.iter().map(|it| it.sent as f64).sum(),
            ),
            (
                "alerts_waiting",
                "Notifications that wait for their receiver",
                receivers.iter().map(|it| it.waiting as f64).sum(),
            ),
            (
                "alerts_dropped_total",
                "Notifications that were refused, or that a full queue has dropped",
                receivers.iter().map(|it| it.dropped as f64).sum(),
            ),
        ];
        all.map(|(name, help, value)| Metric { name, help, labels: Vec::new(), value }).into()
    }

    fn warnings(&self) -> Vec<String> {
        let receivers = self.0.overview().receivers.into_iter();
        receivers
            .filter_map(|it| Some(format!("cannot deliver alerts to {}: {}", it.to, it.error?)))
            .collect()
    }

    fn stop(&self) {
        self.0.stop();
    }
}
