//! Opens a recording for writing, with everything that runs beside it. `record` and `serve` both start this way.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::Context;
use tidewire_cluster::Cluster;
use tidewire_graph::Problem;
use tidewire_query::ShardWorker;
use tidewire_query::rollup::BackgroundBuilder;
use tidewire_store::{Scrub, Store};
use tidewire_tiers::Mover;

use super::cluster::ClusterParams;
use super::http::{self, Access, Http, HttpListener};
use super::import::ImportService;
use super::retention::{self, MaxAges, Policy};
use super::rules::RowRules;
use super::settings::Settings;
use super::{memory_limit, tier};
use crate::base::{NodeSpec, Stop};
use crate::kinds::kind::{Launch, ParamMap};

/// How long a starting member catches up with the leader before it serves clients.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);

/// A wait for the last users of a store is logged after this time.
const USUAL_RELEASE_TIME: Duration = Duration::from_secs(2);

/// One entry of the Raft log, such as a large DELETE, can take long. After it, the attempt to open the recording again fails.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(120);

pub struct Config<'a> {
    pub dir: &'a Path,
    pub http: Option<(Http, Access)>,
    pub rules: Option<&'a PathBuf>,
    /// Patterns of event tables.
    pub events: Vec<String>,
    pub policy: Policy,
    pub replication: ClusterParams,
    pub commit_ms: Option<u64>,
    /// Whether it records topics. Then it catches up with its cluster only if it has a retention, which may have changed meanwhile.
    pub records_topics: bool,
}

/// Drop `background` first, then `cluster`, then `store`.
pub struct Database {
    /// Imports, rollups, tiering, scrubbing and the queries of other groups, which run until they are dropped.
    pub background: (
        Option<ImportService>,
        Option<BackgroundBuilder>,
        Option<Mover>,
        Scrub,
        Option<ShardWorker>,
    ),
    pub cluster: Option<Cluster>,
    pub store: Arc<Store>,
    pub settings: Settings,
    pub listener: Option<HttpListener>,
}

/// The errors in the files that a node's parameters name.
pub fn check_files(_: &Launch, params: &ParamMap) -> Vec<Problem> {
    [super::rules::check_file(params), super::alerts::check_file(params)].concat()
}

pub fn open(spec: &NodeSpec, config: Config) -> anyhow::Result<Database> {
    let Config { dir, http, policy, replication, records_topics, .. } = config;
    // Whatever may be invalid is checked before the folder is created.
    let rules = (config.rules, RowRules::load(config.rules)?);
    let listener = http.map(|(http, access)| http::bind(http, access, spec.was_at)).transpose()?;
    if !records_topics && listener.as_ref().is_some_and(HttpListener::alerts_need_bus) {
        anyhow::bail!(
            "the alert rules read anomalies from the bus, which `serve` does not join: use `record --http`, or query the table `anomaly`"
        );
    }
    Cluster::prepare(dir)?;
    let mut options = memory_limit::fit(replication.store(), spec.resources.memory);
    options.commit_interval =
        config.commit_ms.map_or(options.commit_interval, Duration::from_millis);
    let verb = if records_topics { "record into" } else { "serve" };
    let store =
        Store::open(dir, options).with_context(|| format!("cannot {verb} {}", dir.display()))?;
    let settings =
        Settings::resolve(dir, &replication, policy.keep, policy.rollups, rules, config.events)?;
    store.declare_events(settings.events.clone());
    settings.rules.guard(&store);
    let scrub = Scrub::start(&store).context("cannot start the scrub")?;
    let store = Arc::new(store);
    let url = listener.as_ref().map(HttpListener::url).unwrap_or_default();
    let cluster = replication.start(&store, url, &settings, records_topics)?;
    let worker = ShardWorker::start(&store);
    if cluster.is_some() {
        tidewire_backup::serve_checkpoints(&store);
    }
    if let Some(cluster) = &cluster
        && (!records_topics || settings.keep() != MaxAges::default())
    {
        cluster.catch_up(CATCH_UP_TIMEOUT);
    }
    let keep = retention::keep(settings.keep(), policy.max_size, policy.min_free);
    let imports = ImportService::start(&store, &settings.rules, config.rules);
    let background = (
        imports,
        settings.rollups.start(&store, keep)?,
        tier::start(policy.tier, &store)?,
        scrub,
        worker,
    );
    let view = cluster.as_ref().map(Cluster::view);
    let listener = listener.map(|listener| {
        listener.within(spec.resources.memory).in_group(view).with_units(settings.rules.clone())
    });
    Ok(Database { background, cluster, store, settings, listener })
}

/// Waits for work that has outlived its server or cluster. While that holds the store, the recording cannot be opened again.
pub fn wait_until_unshared(store: &Arc<Store>, stop: &Stop) {
    let began = Instant::now();
    let is_unshared = || Arc::strong_count(store) == 1;
    stop.wait_or(|| is_unshared() || began.elapsed() > USUAL_RELEASE_TIME);
    if !is_unshared() {
        tracing::warn!("the recording is opened again once the work that still uses it has ended");
        stop.wait_or(|| is_unshared() || began.elapsed() > RELEASE_TIMEOUT);
    }
}
