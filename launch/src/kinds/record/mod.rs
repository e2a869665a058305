//! The recorder as a node.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::{Context, bail};
use serde::Deserialize;
use serde_json::Value;
use tidewire_capture::{
    CaptureOptions, CaptureStats, DurableOptions, Recorder, StatsHandle, TopicFilter,
};
use tidewire_cluster::Cluster;
use tidewire_server::{Figure, Figures};
use tidewire_store::store::disk_bytes;
use tidewire_store::{Scrub, Store};

use super::shared::cluster::{self, Meeting, Place};
use super::shared::http::{self, Door, Doorway, Http, Access};
use super::shared::retention::{self, Ages, Room, Size};
use super::shared::rollup::Rollups;
use super::shared::rules::Watch;
use super::shared::settings::Settings;
use super::record::snapshot::Snapshots;
use super::shared::tier::{self, Tier};
use crate::base::node::{Counts, Stop};
use crate::up::demand;
use crate::kinds;
use crate::base::{neighbour, bus};
use super::serve;
use crate::base::control::{Report, SOCKET_ENV, TopicReport};
use crate::base::spec::NodeSpec;

/// How long a stopping recorder waits for samples still on their way from sources that have ended. It is well below the
/// default `stop_timeout`, since other programs may go on writing.
const DRAIN: Duration = Duration::from_secs(3);

/// Nothing is under way for an hour.
const STRANGE_NS: i64 = 3_600_000_000_000;

/// Parameters of a `record` node.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Params {
    /// Folder of the recording; under `tidewire up` it is chosen when left out.
    pub dir: PathBuf,
    /// Names or patterns of topics; empty: all.
    pub topics: Vec<String>,
    /// Names or patterns not to record.
    pub exclude: Vec<String>,
    /// `topic:=expression`: which samples of a topic to record; not in launch files, whose books
    /// balance what was written with what was recorded.
    pub filters: Vec<TopicFilter>,
    /// `topic:=hz`: how many samples a second to record; not in launch files either.
    pub max_hz: Vec<tidewire_capture::RateLimit>,
    /// Record the time of ROS 2's `/clock` as reception time; only on the command line.
    pub use_sim_time: bool,
    /// Longest wait for a group commit, ms.
    pub commit_ms: Option<u64>,
    /// Be the durability service of TRANSIENT and PERSISTENT topics.
    pub durable: bool,
    /// Samples that it keeps of each instance where the writers do not say.
    pub durable_depth: Option<u32>,
    #[serde(flatten)]
    pub snapshots: Snapshots,
    /// When told to stop: take samples that still come for so long, ms. Short where sources go on.
    pub drain_ms: Option<u64>,
    /// Where the recording is also written and asked over HTTP.
    pub http: Option<Http>,
    /// What rows are checked and put right by.
    pub rules: Option<PathBuf>,
    #[serde(flatten)]
    pub access: Access,
    pub keep: Ages,
    pub max_size: Option<Size>,
    pub min_free: Option<Room>,
    pub rollup: Rollups,
    pub tier: Option<Tier>,
    /// Where other recorders reach it.
    pub cluster: Option<Place>,
    pub join: Vec<Place>,
    pub keep_log: Option<Size>,
    pub cluster_tls: bool,
}

/// Whether the parameters of a node go together.
pub fn check(params: &Value) -> Result<(), String> {
    fit(&serde_json::from_value(params.clone()).map_err(|error| error.to_string())?)
}

fn fit(params: &Params) -> Result<(), String> {
    let Params { cluster, join, keep_log, cluster_tls, .. } = params.clone();
    let is_alone = Meeting { cluster, join, keep_log, cluster_tls }.is_alone();
    let waits = params.snapshots.options().is_some();
    let wrong = match (is_alone, params.durable, waits) {
        (false, true, _) => {
            "the recorders of a cluster cannot serve late readers: run `tidewire record --durable` beside them, with another folder"
        }
        (false, _, true) => {
            "the recorders of a cluster cannot wait with what they record: take snapshots with another recorder"
        }
        (_, true, true) => {
            "who serves late readers has to write what it keeps: take snapshots with another recorder"
        }
        _ => return Ok(()),
    };
    Err(wrong.to_owned())
}

/// Records until stopped.
pub fn run(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    let params: Params = kinds::params(spec)?;
    while record(spec, params.clone(), stop, counts)? {}
    Ok(())
}

/// Returns whether to begin again, since another recorder of the cluster has sent all it has or other settings, or the bus was told that
/// this one is dead.
fn record(spec: &NodeSpec, params: Params, stop: &Stop, counts: &Counts) -> anyhow::Result<bool> {
    let Params { cluster, join, keep_log, cluster_tls, .. } = params.clone();
    let meeting = Meeting { cluster, join, keep_log, cluster_tls };
    let mut options = demand::fit(meeting.store(), spec.resources.memory);
    if let Some(ms) = params.commit_ms {
        options.commit_interval = Duration::from_millis(ms);
    }
    let types = bus::registry(&spec.types)?;
    let profile = bus::profile(spec.qos.as_deref())?;
    fit(&params).map_err(anyhow::Error::msg)?;
    tier::check(params.tier.as_ref(), &params.dir, meeting.is_alone())?;
    let rules = Watch::load(params.rules.as_ref())?;
    let snapshot = params.snapshots.options();
    let doorway =
        params.http.map(|http| http::bind(http, params.access, spec.was_at)).transpose()?;
    Cluster::prepare(&params.dir)?;
    let store = Store::open(&params.dir, options)
        .with_context(|| format!("cannot record into {}", params.dir.display()))?;
    let (keep, rollups) = (params.keep.clone(), params.rollup.clone());
    let settings =
        Settings::resolve(&params.dir, &meeting, keep, rollups, (params.rules.as_ref(), rules))?;
    let rules = settings.rules.clone();
    rules.guard(&store);
    let scrub = Scrub::start(&store).context("cannot start the scrub")?;
    let store = Arc::new(store);
    let url = doorway.as_ref().map(Doorway::url).unwrap_or_default();
    let cluster = meeting.begin(&store, url, &settings)?;
    if let Some(cluster) = cluster.as_ref().filter(|_| settings.keep() != Ages::default()) {
        // The retention may have changed while this recorder was away.
        cluster.catch_up(serve::CATCH_UP);
    }
    let keep = retention::keep(settings.keep(), params.max_size, params.min_free);
    let rollups = settings.rollups.begin(&store, keep)?;
    let moving = tier::begin(params.tier, &store)?;
    let known: Arc<OnceLock<StatsHandle>> = Arc::default();
    let figures = {
        let (known, counts, rules) = (known.clone(), counts.clone(), rules.clone());
        Figures::new(move || {
            let mut all = known.get().map(|books| figures(&books.get())).unwrap_or_default();
            all.extend(neighbour::figures(&counts.neighbours()));
            all.extend(rules.figures());
            all
        })
    };
    let door = doorway
        .map(|doorway| doorway.within(spec.resources.memory).open(&store, figures))
        .transpose()?;
    let http = door.as_ref().map_or(Value::Null, Door::details);
    // A writer numbers its samples anew for each transport, and all recorders have to call them the same.
    let join = if cluster.is_some() { bus::join_dds } else { bus::join };
    let participant = join(spec.domain, &spec.name, &spec.network, spec.qos.as_deref())?;
    let capture = CaptureOptions {
        topics: params.topics,
        exclude: params.exclude,
        filters: params.filters,
        max_hz: params.max_hz,
        use_sim_time: params.use_sim_time,
        durable: params.durable.then_some(DurableOptions { depth: params.durable_depth }),
        snapshot,
    };
    let wanted = Arc::new(AtomicBool::new(false));
    if capture.snapshot.is_some() {
        signal_hook::flag::register(signal_hook::consts::SIGUSR1, wanted.clone())?;
    }
    let recorder = Recorder::start_with(&participant, store.clone(), capture, types, profile)?;
    let handle = recorder.handle();
    let _ = known.set(recorder.handle());
    drop(known);
    let view = cluster.as_ref().map(Cluster::view);
    let prefix = tidewire_bus::Guid::prefix_text(&participant.guid_prefix());
    // By this sources on other hosts know it.
    let prefix = std::env::var_os(SOCKET_ENV).map(|_| prefix);
    let details = move || {
        let mut details = http.clone();
        prefix.iter().for_each(|prefix| details["prefix"] = prefix.as_str().into());
        let rules = rules.details();
        if !rules.is_null() {
            details["rules"] = rules;
        }
        if let Some(view) = &view {
            details["cluster"] = cluster::told(view).into();
        }
        details
    };
    counts.provide({
        let details = details.clone();
        move || report(&handle.get(), details())
    });
    let is_new = |cluster: &Cluster| cluster.is_replaced() || cluster.is_mourned();
    let is_new = || cluster.as_ref().is_some_and(is_new) || settings.are_outdated();
    let failure = || cluster.as_ref().and_then(Cluster::failure);
    stop.wait_or(|| {
        counts.pace(&store);
        if wanted.swap(false, Ordering::AcqRel) {
            recorder.snapshot();
        }
        recorder.has_ended() || is_new() || failure().is_some()
    });
    // It may have been asked for just before the end.
    if wanted.swap(false, Ordering::AcqRel) {
        recorder.snapshot();
    }
    let failure = failure();
    let again = is_new() && !stop.is_set();
    if let Some(door) = door {
        door.server.stop();
    }
    let drain =
        if again { Duration::ZERO } else { params.drain_ms.map_or(DRAIN, Duration::from_millis) };
    let books = recorder.stop(drain)?;
    drop((rollups, moving, scrub));
    drop(cluster);
    let dir = store.dir().to_owned();
    let told = books.clone();
    counts.provide({
        let details = details.clone();
        move || report(&told, details())
    });
    http::close(store)?;
    // Without the journal, which is empty by now.
    let books = CaptureStats { bytes_on_disk: disk_bytes(&dir), ..books };
    counts.provide(move || report(&books, details()));
    if let Some(why) = failure {
        bail!("{}: {why}", dir.display());
    }
    Ok(again)
}

/// What the recorder adds to the figures of its server.
fn figures(stats: &CaptureStats) -> Vec<Figure> {
    let label = |name: &str, value: &str| (name.to_owned(), value.to_owned());
    let latency = stats.topics.iter().flat_map(|t| {
        let of = |quantile: &str, ns: Option<i64>| {
            ns.filter(|ns| *ns < STRANGE_NS).map(|ns| Figure {
                name: "topic_latency_seconds",
                help: "From writing a sample to its reception",
                labels: vec![label("topic", &t.topic), label("quantile", quantile)],
                value: ns as f64 / 1e9,
            })
        };
        [of("0.5", t.latency.p50_ns), of("0.99", t.latency.p99_ns)].into_iter().flatten()
    });
    let topics = stats.topics.iter().flat_map(|t| {
        let labels = vec![label("topic", &t.topic)];
        [
            ("topic_received_total", "Samples that came over the bus", t.received as f64),
            ("topic_lost_total", "Samples that did not", t.lost as f64),
            (
                "topic_lag_seconds",
                "Age of the oldest sample that is not on disk",
                t.lag_ns as f64 / 1e9,
            ),
        ]
        .map(|(name, help, value)| Figure { name, help, labels: labels.clone(), value })
    });
    topics.chain(latency).collect()
}

fn report(stats: &CaptureStats, mut details: Value) -> Report {
    if let Some(snapshot) = stats.snapshot {
        details["snapshot"] = serde_json::json!(snapshot);
    }
    let topics = stats.topics.iter().map(|t| {
        // Samples that carry another time than that of their writing have no latency.
        let us = |ns: Option<i64>| ns.filter(|ns| *ns < STRANGE_NS).map(|ns| ns as f64 / 1e3);
        let count = TopicReport {
            received: t.received,
            lost: t.lost,
            filtered: t.filtered,
            refused: t.rejected,
            recorded: t.acknowledged,
            bytes: t.bytes,
            latency_us: us(t.latency.p50_ns).zip(us(t.latency.p99_ns)).map(|(a, b)| [a, b]),
            ..TopicReport::default()
        };
        (t.topic.clone(), count)
    });
    let lag_ns = stats.topics.iter().map(|t| t.lag_ns).max().unwrap_or(0);
    Report {
        ready: true,
        topics: topics.collect(),
        lag_ms: lag_ns as f64 / 1e6,
        bytes_on_disk: stats.bytes_on_disk,
        note: stats.refusing.clone().or_else(|| stats.problems.last().cloned()).unwrap_or_default(),
        details,
    }
}
