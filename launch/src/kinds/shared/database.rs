//! Opens a recording for writing, with everything that runs beside it: the cluster, the background
//! tasks, and the socket of the HTTP server. `record` and `serve` both start and end this way.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use tidewire_cluster::Cluster;
use tidewire_edge::base::NodeSpec;
use tidewire_edge::kinds::kind::{LaunchContext, ParamMap};
use tidewire_edge::kinds::shared::access::{Access, HttpAddress};
use tidewire_edge::kinds::shared::cluster::ClusterParams;
use tidewire_edge::kinds::shared::retention::{Limits, MaxAges};
use tidewire_edge::kinds::shared::store;
use tidewire_graph::Problem;
use tidewire_query::ShardWorker;
use tidewire_query::rollup::BackgroundBuilder;
use tidewire_store::{Scrub, Store};
use tidewire_tiers::{Mover, TIERS};

use super::http::{self, HttpListener};
use super::import::ImportService;
use super::policy::StoragePolicy;
use super::rules::RowRules;
use super::settings::{OwnOptions, RecorderSettings};
use super::{cluster, tier};
use crate::recording::companions;

/// How long a starting member catches up with the leader before it serves clients.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

pub struct DatabaseConfig<'a> {
    pub dir: &'a Path,
    pub http: Option<(HttpAddress, Access)>,
    /// The file of rules that validate and correct rows.
    pub rules: Option<&'a PathBuf>,
    /// Patterns of the tables that keep every row, also several of one series and time.
    pub events: Vec<String>,
    pub policy: StoragePolicy,
    pub replication: ClusterParams,
    pub commit_ms: Option<u64>,
    /// Whether this is `record` rather than `serve`.
    pub records_topics: bool,
}

/// An open recording. IMPORTANT: drop `background` first, then `cluster`, then `store`.
pub struct Database {
    pub background: BackgroundTasks,
    pub cluster: Option<Cluster>,
    pub store: Arc<Store>,
    pub settings: RecorderSettings,
    /// The address is bound, but the caller has yet to serve it.
    pub listener: Option<HttpListener>,
}

/// Each of these runs until it is dropped.
pub struct BackgroundTasks {
    _imports: Option<ImportService>,
    _rollups: Option<BackgroundBuilder>,
    _tiering: Option<Mover>,
    _scrub: Scrub,
    /// Answers the queries of the recorders of a sharded cluster.
    _shard_worker: Option<ShardWorker>,
}

/// The errors in the files that a node's parameters name.
pub fn check_files(_: &LaunchContext, params: &ParamMap) -> Vec<Problem> {
    [super::rules::check_file(params), super::alerts::check_file(params)].concat()
}

pub fn open(spec: &NodeSpec, config: DatabaseConfig) -> anyhow::Result<Database> {
    let DatabaseConfig { dir, http, policy, replication, records_topics, .. } = config;

    // Whatever may be invalid is checked before the folder is created.
    let rules = RowRules::load(config.rules)?;
    let listener = match http {
        Some((address, access)) => Some(http::bind(address, access, spec.was_at)?),
        None => None,
    };
    if !records_topics && listener.as_ref().is_some_and(HttpListener::alerts_need_bus) {
        anyhow::bail!(
            "the alert rules read anomalies from the bus, which `serve` does not join: use `record --http`, or query the table `anomaly`"
        );
    }

    // This installs the files that another member may have sent, so it precedes the opening.
    Cluster::prepare_tiered(dir, TIERS)?;
    let verb = if records_topics { "record into" } else { "serve" };
    let store = store::open(dir, cluster::store_options(&replication), config.commit_ms)
        .with_context(|| format!("cannot {verb} {}", dir.display()))?;

    let own_options = OwnOptions {
        keep: policy.limits.keep.clone(),
        rollups: policy.rollups,
        rules_file: config.rules,
        rules,
        events: config.events,
    };
    let settings = RecorderSettings::resolve(dir, &replication, own_options)?;
    store.declare_events(settings.events.clone());
    settings.rules.guard(&store);
    let scrub = Scrub::start(&store).context("cannot start the scrub")?;
    let store = Arc::new(store);

    let url = listener.as_ref().map(HttpListener::url).unwrap_or_default();
    let cluster = cluster::start(&replication, &store, url, &settings, records_topics)?;
    let shard_worker = ShardWorker::start(&store);
    if let Some(cluster) = &cluster {
        tidewire_backup::serve_checkpoints_with(&store, companions());
        // A recorder of topics waits only if it has a retention, which may have changed meanwhile.
        if !records_topics || settings.keep() != MaxAges::default() {
            cluster.catch_up(CATCH_UP_TIMEOUT);
        }
    }

    // The ages are read again: if catching up has shown them to be outdated, they delete nothing.
    let retention = Limits { keep: settings.keep(), ..policy.limits }.into_retention();
    let background = BackgroundTasks {
        _imports: ImportService::start(&store, &settings.rules, config.rules),
        _rollups: settings.rollups.start(&store, retention)?,
        _tiering: tier::start(policy.tier, &store)?,
        _scrub: scrub,
        _shard_worker: shard_worker,
    };

    let view = cluster.as_ref().map(Cluster::view);
    let listener =
        listener.map(|listener| listener.in_cluster(view).with_units(settings.rules.clone()));
    Ok(Database { background, cluster, store, settings, listener })
}
