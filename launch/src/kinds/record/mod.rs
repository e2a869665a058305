//! The `record` kind: records topics of the bus.

mod dashboard;
mod graph;
mod services;
pub mod snapshot;

use std::path::PathBuf;
use std::str::FromStr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use anyhow::bail;
use serde::Deserialize;
use serde_json::Value;
use tidewire_capture::{
    CaptureOptions, CaptureStats, DurableOptions, Recorder, StartOptions, StatsHandle,
};
use tidewire_cluster::Cluster;
use tidewire_detect::incident;
use tidewire_graph::{Class, TopicHint};
use tidewire_server::{Metric, MetricSource};
use tidewire_store::store::disk_bytes;

use self::dashboard::RecorderBus;
use self::services::RecorderServices;
use self::snapshot::Snapshots;
use super::kind::{Hooks, Kind, Phase, Placement, Profile, Role, UrgentThread};
use super::params::{self, Declared};
use super::shared::cluster::{self, ClusterParams};
use super::shared::database::{self, Config, Database};
use super::shared::http::{self, Access, Http, HttpServer};
use super::shared::retention::{Policy, RetentionParams};
use crate::base::control::SOCKET_ENV;
use crate::base::{Counts, NodeSpec, Report, Stop, TopicReport, bus, neighbour};

pub static KIND: Kind = Kind {
    name: "record",
    summary: "Records topics",
    command: Some("record"),
    params: Params::keys,
    takes_types: true,
    check,
    run,
    stop_phase: Phase::Recorder,
    resources: Profile {
        min_memory: 128 << 20,
        tunes_waiting: true,
        ..Profile::new(Class::Record, UrgentThread::Named("tidewire-record"))
    },
    placement: Placement::Local,
    reads: &[TopicHint::ParamOr("topics", "*")],
    writes: &[],
    hooks: Hooks { check_files: database::check_files, role: Role::RecordsTopics, ..Hooks::NONE },
};

params::declare! {
    /// Parameters of a `record` node.
    #[derive(Default, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    pub struct Params {
        /// Topic names or patterns (`*`, `?`, `[ab]`) [default: all but rq/* and rr/*]
        pub topics: Vec<String> => optional(List(&Text)),
        /// Folder of the recording
        #[arg(short, long, short_alias = 'o', alias = "output", value_name = "DIR")]
        pub dir: PathBuf => optional(Path)
            .help("Folder of the recording [default: in the run's folder]"),
        /// Topic names or patterns not to record
        #[arg(long, value_name = "TOPIC")]
        pub exclude: Vec<String> => optional(List(&Text)),
        /// Record the topics of these types or patterns, beside those named: sensor_msgs/msg/Imu
        #[arg(long, num_args = 1.., value_name = "TYPE")]
        pub topic_types: Vec<String> => optional(List(&Text)),
        /// Types or patterns whose topics not to record
        #[arg(long, num_args = 1.., value_name = "TYPE")]
        pub exclude_topic_types: Vec<String> => optional(List(&Text)),
        /// Topics whose KEEP_ALL writers are not slowed down when the recorder is behind: it drops and counts their samples instead
        #[arg(long, value_name = "TOPIC")]
        pub never_block: Vec<String> => optional(List(&Text)),
        // The next three have no keys: `tidewire up` expects all written samples to be recorded.
        /// Record only the samples of a topic that match the expression (repeatable)
        #[arg(long = "filter", value_name = "TOPIC:=EXPR")]
        pub filters: Vec<String>,
        /// Record at most this many samples per second per writer and instance of a topic (repeatable)
        #[arg(long, value_name = "TOPIC:=HZ")]
        pub max_hz: Vec<String>,
        /// Record the time of ROS 2's /clock as reception time, starting with its first message
        #[arg(long, conflicts_with_all = ["snapshot_duration", "max_cache_size", "snapshot_on", "snapshot_after"])]
        pub use_sim_time: bool,
        /// Act as durability service for TRANSIENT and PERSISTENT topics
        #[arg(long)]
        pub durable: bool => optional(Bool),
        /// Samples per instance to serve, unless writers or QoS specify it
        #[arg(long, value_name = "N", requires = "durable", value_parser = clap::value_parser!(u32).range(1..))]
        pub durable_depth: Option<u32> => optional(Int),
        /// Also serve writes and queries over HTTP at this address: 127.0.0.1:8080
        #[arg(long, value_name = "ADDRESS")]
        pub http: Option<Http> => optional(Text),
        /// Validate and correct rows with the rules in this file
        #[arg(long, value_name = "FILE")]
        pub rules: Option<PathBuf> => optional(InputFile),
        /// Keep every row of these tables, also several of one series and time: trades, alarm* (repeatable)
        #[arg(long, value_name = "TABLES")]
        pub events: Vec<String> => optional(List(&Text)),
        /// Maximum delay of a group commit, ms
        #[arg(skip)]
        pub commit_ms: Option<u64> => optional(Int),
        /// How long a stopping recorder still accepts samples, ms [default: 3000]
        #[arg(skip)]
        pub drain_ms: Option<u64> => optional(Int),
        /// Offer the services of /rosbag2_recorder; `--ros` sets it
        #[arg(skip)]
        pub offers_services: bool,
        #[command(flatten)]
        #[serde(flatten)]
        pub access: Access => group(),
        #[command(flatten)]
        #[serde(flatten)]
        pub retention: RetentionParams => group(),
        #[command(flatten)]
        #[serde(flatten)]
        pub snapshots: Snapshots => group(),
        #[command(flatten)]
        #[serde(flatten)]
        pub replication: ClusterParams => group(),
    }
}

fn check(params: &Value) -> Result<(), String> {
    let params: Params = params::check(params)?;
    params.check()?;
    params.check_combination()
}

impl Params {
    fn check(&self) -> Result<Policy, String> {
        self.replication.check()?;
        self.snapshots.options()?;
        let mut types = self.topic_types.iter().chain(&self.exclude_topic_types);
        if let Some(topic) = types.find(|name| name.starts_with('/')) {
            return Err(format!("`{topic}` is a topic, not a type: name topics before the types"));
        }
        self.retention.parse().map_err(|(_, what)| what)
    }

    fn check_combination(&self) -> Result<(), String> {
        if self.access.alerts.is_some() && self.http.is_none() {
            return Err("the HTTP server evaluates `alerts`: give `http` an address, such as 127.0.0.1:8080".to_owned());
        }
        let takes_snapshots = self.snapshots.options()?.is_some();
        let wrong = match (self.replication.is_alone(), self.durable, takes_snapshots) {
            (false, true, _) => {
                "the recorders of a cluster cannot serve late readers: run `tidewire record --durable` beside them, with another folder"
            }
            (false, _, true) => {
                "the recorders of a cluster cannot buffer samples for snapshots: take snapshots with another recorder"
            }
            (_, true, true) => {
                "a durability service must write every sample: take snapshots with another recorder"
            }
            _ => return Ok(()),
        };
        Err(wrong.to_owned())
    }
}

fn parse_all<T: FromStr<Err = String>>(texts: &[String]) -> Result<Vec<T>, String> {
    texts.iter().map(|text| text.parse()).collect()
}

/// How long a stopping recorder waits for samples in flight from sources that have ended. It is well below the default `stop_timeout`,
/// since other programs may keep writing.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(3);

/// No sample is in flight for an hour: a larger value is not a latency.
const MAX_LATENCY_NS: i64 = 3_600_000_000_000;

fn run(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    let params: Params = params::parse(spec)?;
    while record(spec, params.clone(), stop, counts)? {}
    Ok(())
}

/// Returns whether to restart: another member has sent a snapshot or new settings, or the cluster has declared this recorder dead.
fn record(spec: &NodeSpec, params: Params, stop: &Stop, counts: &Counts) -> anyhow::Result<bool> {
    let policy = params::validated(spec, params.check())?;

    let types = bus::registry(&spec.types)?;
    let profile = bus::profile(spec.qos.as_deref())?;
    params.check_combination().map_err(anyhow::Error::msg)?;

    let snapshot = params::validated(spec, params.snapshots.options())?;
    let filters = params::validated(spec, parse_all(&params.filters))?;
    let max_hz = params::validated(spec, parse_all(&params.max_hz))?;
    let config = Config {
        dir: &params.dir,
        http: params.http.map(|http| (http, params.access)),
        rules: params.rules.as_ref(),
        events: params.events.clone(),
        policy,
        replication: params.replication,
        commit_ms: params.commit_ms,
        records_topics: true,
    };
    let Database { listener, settings, store, cluster, background } = database::open(spec, config)?;
    let rules = settings.rules.clone();
    let known: Arc<OnceLock<StatsHandle>> = Arc::default();
    let figures = {
        let (known, counts, rules) = (known.clone(), counts.clone(), rules.clone());
        MetricSource::new(move || {
            let mut all = known.get().map(|stats| figures(&stats.get())).unwrap_or_default();
            all.extend(neighbour::figures(&counts.neighbours()));
            all.extend(rules.figures());
            all.push(queued_bytes());
            all
        })
    };
    // Sequence numbers differ between transports, and all members must see the same ones.
    let join = if cluster.is_some() { bus::join_dds } else { bus::join };
    let participant = join(spec.domain, &spec.name, &spec.network, spec.qos.as_deref())?;
    let listener = listener.map(|listener| {
        listener.on_bus(
            &participant,
            RecorderBus {
                participant: participant.clone(),
                name: spec.name.clone(),
                counts: counts.clone(),
                stats: known.clone(),
                incident_qos: incident::qos(profile.as_ref(), incident::TOPIC),
                ros: Default::default(),
            },
        )
    });
    let server = listener.map(|listener| listener.open(&store, figures)).transpose()?;
    let http = server.as_ref().map_or(Value::Null, HttpServer::details);
    let capture = CaptureOptions {
        topics: params.topics,
        exclude: params.exclude,
        filters,
        max_hz,
        use_sim_time: params.use_sim_time,
        durable: params.durable.then_some(DurableOptions { depth: params.durable_depth }),
        snapshot,
    };
    let wanted = Arc::new(AtomicBool::new(false));
    let takes_snapshots = capture.snapshot.is_some();
    if takes_snapshots {
        signal_hook::flag::register(signal_hook::consts::SIGUSR1, wanted.clone())?;
    }
    let mut start_options = StartOptions::default();
    start_options.profile = profile;
    start_options.never_block = params.never_block;
    start_options.topic_types = params.topic_types;
    start_options.exclude_topic_types = params.exclude_topic_types;
    start_options.pause = counts.pause().clone();
    start_options.snapshot_after = params.snapshots.after();
    let recorder =
        Recorder::start_with_options(&participant, store.clone(), capture, types, start_options)?;
    let offer = || RecorderServices::offer(&participant, takes_snapshots);
    let mut services = params.offers_services.then(offer).transpose()?;
    let handle = recorder.handle();
    let _ = known.set(recorder.handle());
    drop(known);
    let view = cluster.as_ref().map(Cluster::view);
    let prefix = tidewire_bus::Guid::prefix_text(&participant.guid_prefix());
    // Sources on other hosts identify the recorder by this prefix.
    let prefix = std::env::var_os(SOCKET_ENV).map(|_| prefix);
    let pause_counts = recorder.handle();
    let details = move || {
        let mut details = http.clone();
        prefix.iter().for_each(|prefix| details["prefix"] = prefix.as_str().into());
        let rules = rules.details();
        if !rules.is_null() {
            details["rules"] = rules;
        }
        let skipped = pause_counts.skipped();
        if !skipped.is_empty() {
            details["skipped"] = serde_json::json!(skipped);
        }
        if let Some(view) = &view {
            details["cluster"] = cluster::describe(view).into();
        }
        details
    };
    counts.provide({
        let details = details.clone();
        move || report(&handle.get(), details())
    });
    let is_new = |cluster: &Cluster| cluster.is_replaced() || cluster.is_declared_dead();
    let is_new = || cluster.as_ref().is_some_and(is_new) || settings.are_outdated();
    let failure = || cluster.as_ref().and_then(Cluster::failure);
    stop.wait_or(|| {
        counts.pace(&store);
        if let Some(services) = &mut services {
            services.answer(&recorder, counts.pause());
        }
        if wanted.swap(false, Ordering::AcqRel) {
            recorder.snapshot();
        }
        recorder.has_ended() || is_new() || failure().is_some()
    });
    // A snapshot may have been requested just before the end.
    if wanted.swap(false, Ordering::AcqRel) {
        recorder.snapshot();
    }
    let failure = failure();
    let again = is_new() && !stop.is_set();
    if let Some(server) = server {
        server.inner.stop();
    }
    let drain = if again {
        Duration::ZERO
    } else {
        params.drain_ms.map_or(DRAIN_TIMEOUT, Duration::from_millis)
    };
    let stats = recorder.stop(drain)?;
    drop(services);
    drop(background);
    drop(cluster);
    let dir = store.dir().to_owned();
    let last = stats.clone();
    counts.provide({
        let details = details.clone();
        move || report(&last, details())
    });
    if again {
        database::wait_until_unshared(&store, stop);
    }
    http::close(store)?;
    // Without the journal, which is empty by now.
    let stats = CaptureStats { bytes_on_disk: disk_bytes(&dir), ..stats };
    counts.provide(move || report(&stats, details()));
    if let Some(why) = failure {
        bail!("{}: {why}", dir.display());
    }
    Ok(again && !stop.is_set())
}

fn queued_bytes() -> Metric {
    Metric {
        name: "queued_bytes",
        help: "Memory that holds samples on their way to the disk",
        labels: Vec::new(),
        value: tidewire_memory::used() as f64,
    }
}

/// The recorder's metrics for `/metrics`.
fn figures(stats: &CaptureStats) -> Vec<Metric> {
    let label = |name: &str, value: &str| (name.to_owned(), value.to_owned());
    let latency = stats.topics.iter().flat_map(|t| {
        let of = |quantile: &str, ns: Option<i64>| {
            ns.filter(|ns| *ns < MAX_LATENCY_NS).map(|ns| Metric {
                name: "topic_latency_seconds",
                help: "Time from writing a sample to its reception",
                labels: vec![label("topic", &t.topic), label("quantile", quantile)],
                value: ns as f64 / 1e9,
            })
        };
        [of("0.5", t.latency.p50_ns), of("0.99", t.latency.p99_ns)].into_iter().flatten()
    });
    let topics = stats.topics.iter().flat_map(|t| {
        let labels = vec![label("topic", &t.topic)];
        [
            ("topic_received_total", "Samples received from the bus", t.received as f64),
            ("topic_lost_total", "Samples lost on the bus", t.lost as f64),
            (
                "topic_lag_seconds",
                "Age of the oldest sample that is not on disk",
                t.lag_ns as f64 / 1e9,
            ),
        ]
        .map(|(name, help, value)| Metric { name, help, labels: labels.clone(), value })
    });
    topics.chain(latency).collect()
}

fn report(stats: &CaptureStats, mut details: Value) -> Report {
    if let Some(snapshot) = stats.snapshot {
        details["snapshot"] = serde_json::json!(snapshot);
    }
    let topics = stats.topics.iter().map(|t| {
        // Samples that carry another time than that of their writing have no latency.
        let us = |ns: Option<i64>| ns.filter(|ns| *ns < MAX_LATENCY_NS).map(|ns| ns as f64 / 1e3);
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
