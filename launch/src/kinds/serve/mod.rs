//! The `serve` kind: the time-series database, written and queried over HTTP.

mod brokers;

use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;

use anyhow::{Context, bail};
use serde::Deserialize;
use serde_json::json;
use tidewire_cluster::Cluster;
use tidewire_graph::Class;
use tidewire_server::MetricSource;
use tidewire_store::store::disk_bytes;

use self::brokers::{BrokerParams, Subscription};
use super::ingress::mqtt::Mqtt;
use super::kind::{Hooks, Kind, Phase, Placement, Profile, Role, UrgentThread};
use super::params::{self, Declared};
use super::shared::cluster::{self, ClusterParams};
use super::shared::database::{self, Config, Database};
use super::shared::http::{self, Access, Http, Meter, StoreStats};
use super::shared::retention::{Policy, RetentionParams};
use crate::base::{Counts, NodeSpec, Report, Stop, neighbour, output};

pub static KIND: Kind = Kind {
    name: "serve",
    summary: "Runs the time-series database, written and queried over HTTP",
    command: Some("serve"),
    params: Params::keys,
    takes_types: false,
    check: |params| params::check::<Params>(params)?.check().map(drop),
    run,
    stop_phase: Phase::Recorder,
    resources: Profile {
        min_memory: 128 << 20,
        ..Profile::new(Class::Record, UrgentThread::Unknown)
    },
    placement: Placement::Local,
    reads: &[],
    writes: &[],
    hooks: Hooks { check_files: database::check_files, role: Role::StoresRows, ..Hooks::NONE },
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
        pub http: Option<Http> => optional(Text),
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
    pub fn subscription(&self) -> Result<Option<Subscription>, String> {
        Subscription::new(&self.brokers, &self.mqtt, &self.dir)
    }

    fn check(&self) -> Result<Policy, String> {
        self.replication.check()?;
        self.subscription()?;
        self.retention.parse().map_err(|(_, what)| what)
    }
}

const DEFAULT_PORT: u16 = 8080;

/// The default listen address. A joining recorder may share its machine with other members.
fn default_address(joins: bool) -> Http {
    let place = |port: u16| SocketAddr::from(([127, 0, 0, 1], port));
    let is_free = |port: &u16| joins && TcpListener::bind(place(*port)).is_ok();
    Http(place((DEFAULT_PORT + 1..DEFAULT_PORT + 100).find(is_free).unwrap_or(DEFAULT_PORT)))
}

fn run(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    let mut params: Params = params::parse(spec)?;
    while serve(&mut params, spec, stop, counts)? {}
    Ok(())
}

/// Returns whether to restart, because another member has sent a snapshot or new settings.
fn serve(
    params: &mut Params,
    spec: &NodeSpec,
    stop: &Stop,
    counts: &Counts,
) -> anyhow::Result<bool> {
    let http = params.http.unwrap_or_else(|| default_address(params.replication.joins()));
    let subscription = params::validated(spec, params.subscription())?;
    let config = Config {
        dir: &params.dir,
        http: Some((http, params.access.clone())),
        rules: params.rules.as_ref(),
        events: params.events.clone(),
        policy: params::validated(spec, params.check())?,
        replication: params.replication.clone(),
        commit_ms: None,
        records_topics: false,
    };
    let Database { listener, settings, store, cluster, background } = database::open(spec, config)?;
    let (rules, dir) = (settings.rules.clone(), params.dir.clone());
    let figures = {
        let (counts, rules) = (counts.clone(), rules.clone());
        let subscription = subscription.clone();
        MetricSource::new(move || {
            let of_brokers = subscription.as_ref().map(Subscription::metrics).unwrap_or_default();
            [neighbour::figures(&counts.neighbours()), rules.figures(), of_brokers].concat()
        })
    };
    let server = listener.context("no address is bound")?.open(&store, figures)?;
    // A restart reuses the port.
    params.http = Some(Http(server.inner.address()));
    let report = {
        let (place, url, dir) = (server.details(), server.url.clone(), dir.clone());
        let view = cluster.as_ref().map(Cluster::view);
        let subscription = subscription.clone();
        move |held: &StoreStats| {
            let rows = output::number(held.rows, "row");
            let note = match &held.refusing {
                Some(why) => why.clone(),
                None => format!("{rows} in {}, {url}", dir.display()),
            };
            let mut report = Report {
                ready: true,
                bytes_on_disk: held.bytes_on_disk,
                note,
                details: json!({
                    "http": place["http"],
                    "url": place["url"],
                    "hint": place["hint"],
                    "topics": held.topics,
                    "tables": held.tables,
                    "rows": held.rows,
                    "rows_per_s": held.rate,
                    "refusing": held.refusing,
                    "rules": rules.details(),
                    "cluster": view.as_ref().map(cluster::describe),
                }),
                ..Report::default()
            };
            if let Some(subscription) = &subscription {
                subscription.add_to(&mut report);
            }
            report
        }
    };
    let meter = Meter::new(store.clone());
    counts.provide({
        let report = report.clone();
        move || report(&meter.get())
    });
    let is_replaced =
        || cluster.as_ref().is_some_and(Cluster::is_replaced) || settings.are_outdated();
    let failure = || cluster.as_ref().and_then(Cluster::failure);
    let is_done = || {
        counts.pace(&store);
        is_replaced() || failure().is_some()
    };
    let subscribed = match &subscription {
        Some(subscription) => subscription.run(&store, stop, is_done),
        None => {
            stop.wait_or(is_done);
            Ok(())
        }
    };
    let failure = failure();
    let again = is_replaced() && !stop.is_set();
    server.inner.stop();
    drop(background);
    drop(cluster);
    let mut held = StoreStats::of(&store);
    // This drops the meter's reference to the store.
    counts.provide({
        let (report, held) = (report.clone(), held.clone());
        move || report(&held)
    });
    if again {
        database::wait_until_unshared(&store, stop);
    }
    http::close(store)?;
    held.bytes_on_disk = disk_bytes(&dir);
    counts.provide(move || report(&held));
    if let Some(why) = failure {
        bail!("{}: {why}", dir.display());
    }
    subscribed?;
    Ok(again && !stop.is_set())
}
