//! The `record` kind of the full program, whose recording may be served over HTTP, replicated,
//! downsampled and tiered. [`tidewire_edge::kinds::record`] has the parameters, and runs the node.

mod dashboard;
mod graph;
mod metrics;

use std::sync::Arc;

use serde_json::Value;
use tidewire_cluster::Cluster;
use tidewire_detect::incident;
use tidewire_edge::base::{NodeSpec, Usage};
use tidewire_edge::kinds::kind::NodeKind;
use tidewire_edge::kinds::record::{self, Details, Params, RecorderView};
use tidewire_server::trouble::Monitored;
use tidewire_store::Store;

use self::dashboard::RecorderBus;
use super::shared::cluster;
use super::shared::database::{self, Database, DatabaseConfig};
use super::shared::http::HttpServer;
use super::shared::metrics::LaunchedNodes;
use super::shared::policy::StoragePolicy;

pub static KIND: NodeKind = {
    let mut kind = record::kind::<ServedDatabase>();
    kind.hooks.check_files = database::check_files;
    kind
};

/// Reports invalid values of the options that only the full program has as wrong usage.
pub fn check_options(params: &Params) -> Result<(), Usage> {
    StoragePolicy::check_options(&params.retention)?;
    cluster::check_options(&params.replication)
}

/// IMPORTANT: the server writes to the database, so it is dropped first.
struct ServedDatabase {
    server: Option<HttpServer>,
    database: Database,
}

impl record::Database for ServedDatabase {
    fn check(params: &Params) -> anyhow::Result<()> {
        cluster::check(&params.replication)?;
        StoragePolicy::parse(&params.retention)?;
        Ok(())
    }

    fn open(spec: &NodeSpec, params: &Params) -> anyhow::Result<Self> {
        let config = DatabaseConfig {
            dir: &params.dir,
            http: params.http.map(|address| (address, params.access.clone())),
            rules: params.rules.as_ref(),
            events: params.events.clone(),
            policy: StoragePolicy::parse(&params.retention)?,
            replication: params.replication.clone(),
            commit_ms: params.commit_ms,
            records_topics: true,
        };
        Ok(Self { server: None, database: database::open(spec, config)? })
    }

    fn store(&self) -> &Arc<Store> {
        &self.database.store
    }

    fn serve(&mut self, recorder: &RecorderView) -> anyhow::Result<()> {
        let Some(listener) = self.database.listener.take() else { return Ok(()) };
        let bus = RecorderBus {
            participant: recorder.participant.clone().into(),
            name: recorder.name.to_owned(),
            counts: recorder.counts.clone(),
            stats: recorder.stats.clone(),
            incident_qos: incident::qos(recorder.profile, incident::TOPIC),
            ros: Default::default(),
        };
        let parts: Vec<Arc<dyn Monitored>> = vec![
            Arc::new(metrics::RecordedTopics(recorder.stats.clone())),
            Arc::new(LaunchedNodes(recorder.counts.clone())),
            Arc::new(self.database.settings.rules.clone()),
        ];
        let listener = listener.on_bus(recorder.participant, bus);
        self.server = Some(listener.serve(&self.database.store, parts)?);
        Ok(())
    }

    fn details(&self) -> Details {
        let http = self.server.as_ref().map_or(Value::Null, HttpServer::details);
        let rules = self.database.settings.rules.clone();
        let view = self.database.cluster.as_ref().map(Cluster::view);
        Arc::new(move || {
            // Assigning a key turns null into an object.
            let mut details = http.clone();
            let rule_counts = rules.details();
            if !rule_counts.is_null() {
                details["rules"] = rule_counts;
            }
            if let Some(view) = &view {
                details["cluster"] = cluster::describe(view).into();
            }
            details
        })
    }

    fn must_reopen(&self) -> bool {
        let Database { cluster, settings, .. } = &self.database;
        cluster.as_ref().is_some_and(must_rejoin) || settings.are_outdated()
    }

    fn failure(&self) -> Option<String> {
        self.database.cluster.as_ref()?.failure()
    }

    fn stop_serving(&mut self) {
        if let Some(server) = self.server.take() {
            server.inner.stop();
        }
    }

    fn into_store(self) -> Arc<Store> {
        let Database { background, cluster, store, .. } = self.database;
        drop(background);
        drop(cluster);
        store
    }
}

/// Whether another member has sent files that replace this recording, or has declared this recorder
/// dead.
fn must_rejoin(cluster: &Cluster) -> bool {
    cluster.is_replaced() || cluster.is_declared_dead()
}
