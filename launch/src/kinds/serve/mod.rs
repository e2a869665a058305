//! The `serve` kind: the time-series database, written and queried over HTTP. It does not join the
//! bus.
//!
//! This file starts and stops the parts in the right order: the [`database`], the HTTP server, and
//! the subscription to MQTT [`brokers`]. A member of a cluster sometimes has to reopen its
//! recording, and then does all of that again.

mod brokers;
mod report;

use std::net::{SocketAddr, TcpListener};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::{Context, bail};
use serde::Deserialize;
use tidewire_capture::upload::UploadImporter;
use tidewire_cluster::Cluster;
use tidewire_edge::base::{Counts, NodeSpec, Stop};
use tidewire_edge::kinds::ingress::mqtt::Mqtt;
use tidewire_edge::kinds::kind::{
    KindHooks, NodeKind, NodeRole, Placement, ResourceProfile, StopPhase, UrgentThread,
};
use tidewire_edge::kinds::params;
use tidewire_edge::kinds::params::Declared;
use tidewire_edge::kinds::shared::access::{Access, HttpAddress};
use tidewire_edge::kinds::shared::cluster::ClusterParams;
use tidewire_edge::kinds::shared::retention::RetentionParams;
use tidewire_edge::kinds::shared::store::{self, AfterClose};
use tidewire_graph::Class;
use tidewire_server::trouble::Monitored;
use tidewire_store::store::disk_bytes;

use self::brokers::{BrokerParams, Subscription};
use self::report::{ServerReporter, StoreStats};
use super::shared::cluster;
use super::shared::database::{self, Database, DatabaseConfig};
use super::shared::metrics::LaunchedNodes;
use super::shared::policy::StoragePolicy;

pub static KIND: NodeKind = NodeKind {
    name: tidewire_edge::kinds::SERVE,
    summary: "Runs the time-series database, written and queried over HTTP",
    command: Some("serve"),
    params: Params::keys,
    takes_types: false,
    check: |params| params::from_json::<Params>(params)?.check().map(drop),
    run,
    stop_phase: StopPhase::Recorder,
    resources: ResourceProfile {
        min_memory: 128 << 20,
        ..ResourceProfile::new(Class::Record, UrgentThread::Unknown)
    },
    placement: Placement::Local,
    reads: &[],
    writes: &[],
    hooks: KindHooks {
        check_files: database::check_files,
        role: NodeRole::StoresRows,
        ..KindHooks::NONE
    },
};

params::declare! {
    /// Parameters of a `serve` node.
    #[derive(Default, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Params {
        /// Folder of the recording, created if missing
        #[arg(short, long, value_name = "DIR", env = "TIDEWIRE_DATA_DIR")]
        pub dir: PathBuf => optional(Path)
            .help("Folder of the recording [default: in the run's folder]"),
        /// Listen address; port 0 picks a free one [default: 127.0.0.1:8080; when joining, the first free port from 8081]
        #[arg(long, value_name = "ADDRESS", env = "TIDEWIRE_BIND_ADDRESS")]
        pub http: Option<HttpAddress> => optional(Text),
        /// Validate and correct rows with the rules in this file
        #[arg(long, value_name = "FILE")]
        pub rules: Option<PathBuf> => optional(InputFile),
        /// Keep every row of these tables, also several of one series and time: trades, alarm* (repeatable)
        #[arg(long, value_name = "TABLES")]
        pub events: Vec<String> => optional(List(&Text)),
        #[command(flatten)]
        #[serde(flatten)]
        pub access: Access => group(),
        #[command(flatten)]
        #[serde(flatten)]
        pub retention: RetentionParams => group(),
        #[command(flatten)]
        #[serde(flatten)]
        pub replication: ClusterParams => group(),
        #[command(flatten)]
        #[serde(flatten)]
        pub brokers: BrokerParams => group(),
        #[command(flatten)]
        #[serde(flatten)]
        pub mqtt: Mqtt => group(),
    }
}

impl Params {
    /// Checks the parameters for MQTT. Returns `None` if they name no broker.
    pub fn subscription(&self) -> anyhow::Result<Option<Subscription>> {
        Subscription::new(&self.brokers, &self.mqtt, &self.dir)
    }

    /// Checks all parameters, and returns the policy that it has parsed on the way.
    fn check(&self) -> anyhow::Result<StoragePolicy> {
        cluster::check(&self.replication)?;
        self.subscription()?;
        Ok(StoragePolicy::parse(&self.retention)?)
    }

    fn database_config(&self, address: HttpAddress, policy: StoragePolicy) -> DatabaseConfig<'_> {
        DatabaseConfig {
            dir: &self.dir,
            http: Some((address, self.access.clone())),
            rules: self.rules.as_ref(),
            events: self.events.clone(),
            policy,
            replication: self.replication.clone(),
            commit_ms: None,
            records_topics: false,
        }
    }
}

const DEFAULT_PORT: u16 = 8080;

/// A joining server may share its machine with other members, so it takes the first of these ports
/// that is free.
const JOINER_PORTS: Range<u16> = DEFAULT_PORT + 1..DEFAULT_PORT + 100;

fn default_address(joins_cluster: bool) -> HttpAddress {
    let loopback = |port| SocketAddr::from(([127, 0, 0, 1], port));
    if joins_cluster {
        for address in JOINER_PORTS.map(loopback) {
            if TcpListener::bind(address).is_ok() {
                return HttpAddress(address);
            }
        }
    }
    HttpAddress(loopback(DEFAULT_PORT))
}

fn run(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    let mut params: Params = params::parse(spec)?;
    loop {
        if serve(&mut params, spec, stop, counts)? == AfterClose::Exit {
            return Ok(());
        }
    }
}

/// Opens the recording, serves it until there is a reason to stop, and closes it.
fn serve(
    params: &mut Params,
    spec: &NodeSpec,
    stop: &Stop,
    counts: &Counts,
) -> anyhow::Result<AfterClose> {
    let address = params.http.unwrap_or_else(|| default_address(params.replication.joins()));
    let subscription = params::validated(spec, params.subscription())?;
    let policy = params::validated(spec, params.check())?;

    let Database { listener, settings, store, cluster, background } =
        database::open(spec, params.database_config(address, policy))?;
    let mut parts: Vec<Arc<dyn Monitored>> =
        vec![Arc::new(LaunchedNodes(counts.clone())), Arc::new(settings.rules.clone())];
    if let Some(subscription) = &subscription {
        parts.push(Arc::new(subscription.clone()));
    }
    let server = listener.context("no address is bound")?.serve(&store, parts)?;
    // A reopened recording is served on the same port.
    params.http = Some(HttpAddress(server.inner.address()));

    let reporter = ServerReporter {
        dir: params.dir.clone(),
        url: server.url.clone(),
        http: server.details(),
        rules: settings.rules.clone(),
        cluster: cluster.as_ref().map(Cluster::view),
        subscription: subscription.clone(),
    };
    reporter.provide_live(counts, store.clone());
    let importer = UploadImporter::start(store.clone())?;

    // Another member may send files that replace this recording, or new settings.
    let must_reopen =
        || cluster.as_ref().is_some_and(Cluster::is_replaced) || settings.are_outdated();
    let cluster_failure = || cluster.as_ref().and_then(Cluster::failure);
    let poll = || {
        counts.pace(&store);
        if let Some(error) = importer.take_error() {
            tracing::warn!("cannot import what other sites have sent: {error}");
        }
        must_reopen() || cluster_failure().is_some()
    };
    let mqtt_outcome = match &subscription {
        Some(subscription) => subscription.run(&store, stop, poll),
        // Other members of a cluster wait while this one reopens.
        None if cluster.is_some() => {
            stop.wait_or(poll);
            Ok(())
        }
        None => {
            stop.rest_or(poll);
            Ok(())
        }
    };
    let failure = cluster_failure();
    let will_reopen = must_reopen() && !stop.is_set();

    // Whatever writes to the store ends before the cluster does, and the store ends last.
    server.inner.stop();
    drop(importer);
    drop(background);
    drop(cluster);
    let mut stats = StoreStats::of(&store);
    // This drops the live report's reference to the store.
    reporter.provide_fixed(counts, stats.clone());

    if will_reopen {
        store::wait_until_unshared(&store, stop);
    }
    store::close(store)?;
    stats.bytes_on_disk = disk_bytes(&params.dir);
    reporter.provide_fixed(counts, stats);

    if let Some(why) = failure {
        bail!("{}: {why}", params.dir.display());
    }
    mqtt_outcome?;
    Ok(if will_reopen && !stop.is_set() { AfterClose::Reopen } else { AfterClose::Exit })
}
