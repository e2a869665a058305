//! The `serve` kind: the time-series database, written and queried over HTTP.

use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use serde::Deserialize;
use serde_json::json;
use tidewire_cluster::Cluster;
use tidewire_graph::Class;
use tidewire_server::Figures;
use tidewire_store::store::disk_bytes;
use tidewire_store::{Scrub, Store};

use super::shared::cluster::{self, ClusterParams};
use super::shared::http::{self, Access, Http, Meter, StoreStats};
use super::shared::retention::{self, Policy, Retention};
use super::shared::rules::{self, RowRules};
use super::shared::settings::Settings;
use super::shared::{memory_limit, tier};
use crate::base::control::Report;
use crate::base::counts::Counts;
use crate::base::spec::NodeSpec;
use crate::base::stop::Stop;
use crate::base::{neighbour, output};
use crate::kinds::kind::{Hooks, Kind, Phase, Placement, Profile, Role, UrgentThread};
use crate::kinds::params::{self, Declared};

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
    hooks: Hooks { check_files: rules::check_file, role: Role::StoresRows, ..Hooks::NONE },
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
        #[command(flatten)]
        #[serde(flatten)]
        pub access: Access => group(),
        #[command(flatten)]
        #[serde(flatten)]
        pub retention: Retention => group(),
        #[command(flatten)]
        #[serde(flatten)]
        pub replication: ClusterParams => group(),
    }
}

impl Params {
    fn check(&self) -> Result<Policy, String> {
        self.replication.log_size()?;
        self.retention.parse().map_err(|(_, what)| what)
    }
}

/// The port of a server.
const DEFAULT_PORT: u16 = 8080;

/// Where it listens unless told. Recorders that join others may share a machine with them.
fn default_address(joins: bool) -> Http {
    let place = |port: u16| SocketAddr::from(([127, 0, 0, 1], port));
    let is_free = |port: &u16| joins && TcpListener::bind(place(*port)).is_ok();
    Http(place((DEFAULT_PORT + 1..DEFAULT_PORT + 100).find(is_free).unwrap_or(DEFAULT_PORT)))
}

/// Serves until stopped.
fn run(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    let mut params: Params = params::parse(spec)?;
    while serve(&mut params, spec, stop, counts)? {}
    Ok(())
}

/// Returns whether to begin again, since another recorder of the cluster has sent all it has, or other settings.
fn serve(
    params: &mut Params,
    spec: &NodeSpec,
    stop: &Stop,
    counts: &Counts,
) -> anyhow::Result<bool> {
    let policy = params::validated(spec, params.check())?;
    let replication = params.replication.clone();
    let http = params.http.unwrap_or_else(|| default_address(replication.joins()));
    tier::check(policy.tier.as_ref(), &params.dir, replication.is_alone())?;
    let rules = RowRules::load(params.rules.as_ref())?;
    let listener = http::bind(http, params.access.clone(), spec.was_at)?;
    Cluster::prepare(&params.dir)?;
    let store =
        Store::open(&params.dir, memory_limit::fit(replication.store(), spec.resources.memory))
            .with_context(|| format!("cannot serve {}", params.dir.display()))?;
    let (keep, rollups) = (policy.keep, policy.rollups);
    let settings = Settings::resolve(
        &params.dir,
        &replication,
        keep,
        rollups,
        (params.rules.as_ref(), rules),
    )?;
    let rules = settings.rules.clone();
    rules.guard(&store);
    let scrub = Scrub::start(&store).context("cannot start the scrub")?;
    let (store, dir) = (Arc::new(store), params.dir.clone());
    let cluster = replication.start(&store, listener.url(), &settings)?;
    if let Some(cluster) = &cluster {
        cluster.catch_up(cluster::CATCH_UP_TIMEOUT);
    }
    let keep = retention::keep(settings.keep(), policy.max_size, policy.min_free);
    let rollups = settings.rollups.start(&store, keep)?;
    let moving = tier::start(policy.tier, &store)?;
    let figures = {
        let (counts, rules) = (counts.clone(), rules.clone());
        Figures::new(move || [neighbour::figures(&counts.neighbours()), rules.figures()].concat())
    };
    let server = listener.within(spec.resources.memory).open(&store, figures)?;
    // A port that was free is kept.
    params.http = Some(Http(server.inner.address()));
    let report = {
        let (place, url, dir) = (server.details(), server.url.clone(), dir.clone());
        let view = cluster.as_ref().map(Cluster::view);
        move |held: &StoreStats| {
            let rows = output::number(held.rows, "row");
            let note = match &held.refusing {
                Some(why) => why.clone(),
                None => format!("{rows} in {}, {url}", dir.display()),
            };
            Report {
                ready: true,
                bytes_on_disk: held.bytes_on_disk,
                note,
                details: json!({
                    "http": place["http"],
                    "url": place["url"],
                    "hint": place["hint"],
                    "tables": held.tables,
                    "rows": held.rows,
                    "rows_per_s": held.rate,
                    "refusing": held.refusing,
                    "rules": rules.details(),
                    "cluster": view.as_ref().map(cluster::describe),
                }),
                ..Report::default()
            }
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
    stop.wait_or(|| {
        counts.pace(&store);
        is_replaced() || failure().is_some()
    });
    let failure = failure();
    let again = is_replaced() && !stop.is_set();
    server.inner.stop();
    drop((rollups, moving, scrub));
    drop(cluster);
    let mut held = StoreStats::of(&store);
    // The meter lets go of the store.
    counts.provide({
        let (report, held) = (report.clone(), held.clone());
        move || report(&held)
    });
    // Somebody may be counting its rows right now.
    for _ in 0..100 {
        if again && Arc::strong_count(&store) > 1 {
            std::thread::sleep(Duration::from_millis(20));
        }
    }
    http::close(store)?;
    held.bytes_on_disk = disk_bytes(&dir);
    counts.provide(move || report(&held));
    if let Some(why) = failure {
        bail!("{}: {why}", dir.display());
    }
    Ok(again)
}
