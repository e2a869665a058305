//! A recording with an HTTP door as a node.

use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, bail};
use serde::Deserialize;
use serde_json::json;
use tidewire_cluster::Cluster;
use tidewire_graph::{KindSchema, ParamSpec, ParamType};
use tidewire_server::Figures;
use tidewire_store::store::disk_bytes;
use tidewire_store::{Scrub, Store};

use super::shared::cluster::{self, Meeting, Place};
use super::shared::http::{self, Held, Http, Meter, Access};
use super::shared::retention::{self, Ages, Room, Size};
use super::shared::rollup::{self, Rollups};
use super::shared::rules::{self, Watch};
use super::shared::settings::Settings;
use super::shared::tier::{self, Tier};
use crate::base::node::{Counts, Stop};
use crate::up::demand;
use crate::kinds;
use crate::base::{neighbour, output};
use crate::base::control::Report;
use crate::base::spec::NodeSpec;

/// The port of a server.
const USUAL: u16 = 8080;

/// Parameters of a `serve` node.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Params {
    /// Folder of the recording; under `tidewire up` it is chosen when left out.
    #[serde(default)]
    pub dir: PathBuf,
    /// Where to listen.
    #[serde(default)]
    pub http: Option<Http>,
    #[serde(default)]
    pub rules: Option<PathBuf>,
    #[serde(flatten)]
    pub access: Access,
    #[serde(default)]
    pub keep: Ages,
    #[serde(default)]
    pub max_size: Option<Size>,
    #[serde(default)]
    pub min_free: Option<Room>,
    #[serde(default)]
    pub rollup: Rollups,
    #[serde(default)]
    pub tier: Option<Tier>,
    /// Where other recorders reach it.
    #[serde(default)]
    pub cluster: Option<Place>,
    #[serde(default)]
    pub join: Vec<Place>,
    #[serde(default)]
    pub keep_log: Option<Size>,
    #[serde(default)]
    pub cluster_tls: bool,
}

/// Where it listens unless told. Recorders that join others may share a machine with them.
fn usual(joins: bool) -> Http {
    let place = |port: u16| SocketAddr::from(([127, 0, 0, 1], port));
    let is_free = |port: &u16| joins && TcpListener::bind(place(*port)).is_ok();
    Http(place((USUAL + 1..USUAL + 100).find(is_free).unwrap_or(USUAL)))
}

/// What a launch file may say of it.
pub fn schema() -> KindSchema {
    let optional = ParamSpec::optional;
    let own = [
        optional(
            "dir",
            ParamType::Path,
            "folder of the recording; chosen by `tidewire up` if left out",
        ),
        optional("http", ParamType::String, "where to listen; 127.0.0.1:8080 if left out"),
        rules::param(),
    ];
    KindSchema {
        name: "serve",
        help: "a recording that is written and asked over HTTP",
        params: own
            .into_iter()
            .chain(http::params())
            .chain(retention::params())
            .chain([rollup::param(), tier::param()])
            .chain(Meeting::params())
            .collect(),
        reads: vec![],
        writes: vec![],
    }
}

/// Serves until stopped.
pub fn run(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    let mut params: Params = kinds::params(spec)?;
    while serve(&mut params, spec, stop, counts)? {}
    Ok(())
}

/// How long programs wait for a recorder that starts in a cluster.
pub const CATCH_UP: Duration = Duration::from_secs(2);

/// Returns whether to begin again, since another recorder of the cluster has sent all it has, or other settings.
fn serve(
    params: &mut Params,
    spec: &NodeSpec,
    stop: &Stop,
    counts: &Counts,
) -> anyhow::Result<bool> {
    let Params { cluster, join, keep_log, cluster_tls, .. } = params.clone();
    let meeting = Meeting { cluster, join, keep_log, cluster_tls };
    let http = params.http.unwrap_or_else(|| usual(meeting.joins()));
    tier::check(params.tier.as_ref(), &params.dir, meeting.is_alone())?;
    let rules = Watch::load(params.rules.as_ref())?;
    let doorway = http::bind(http, params.access.clone(), spec.was_at)?;
    Cluster::prepare(&params.dir)?;
    let store = Store::open(&params.dir, demand::fit(meeting.store(), spec.resources.memory))
        .with_context(|| format!("cannot serve {}", params.dir.display()))?;
    let (keep, rollups) = (params.keep.clone(), params.rollup.clone());
    let settings =
        Settings::resolve(&params.dir, &meeting, keep, rollups, (params.rules.as_ref(), rules))?;
    let rules = settings.rules.clone();
    rules.guard(&store);
    let scrub = Scrub::start(&store).context("cannot start the scrub")?;
    let (store, dir) = (Arc::new(store), params.dir.clone());
    let cluster = meeting.begin(&store, doorway.url(), &settings)?;
    if let Some(cluster) = &cluster {
        cluster.catch_up(CATCH_UP);
    }
    let keep = retention::keep(settings.keep(), params.max_size, params.min_free);
    let rollups = settings.rollups.begin(&store, keep)?;
    let moving = tier::begin(params.tier.clone(), &store)?;
    let figures = {
        let (counts, rules) = (counts.clone(), rules.clone());
        Figures::new(move || [neighbour::figures(&counts.neighbours()), rules.figures()].concat())
    };
    let door = doorway.within(spec.resources.memory).open(&store, figures)?;
    // A port that was free is kept.
    params.http = Some(Http(door.server.address()));
    let report = {
        let (place, url, dir) = (door.details(), door.url.clone(), dir.clone());
        let view = cluster.as_ref().map(Cluster::view);
        move |held: &Held| {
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
                    "cluster": view.as_ref().map(cluster::told),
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
    door.server.stop();
    drop((rollups, moving, scrub));
    drop(cluster);
    let mut held = Held::of(&store);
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
