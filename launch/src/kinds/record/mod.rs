//! The `record` kind: records topics of the bus, and may serve the recording over HTTP.
//!
//! `tidewire_capture` moves the samples into the store. This file starts and stops the parts around
//! it in the right order: the [`database`], the participant, the HTTP server and the recorder. A
//! member of a cluster sometimes has to reopen its recording, and then does all of that again.
//!
//! "Snapshots" here are those of [`snapshot`] mode, not those of Raft.

mod dashboard;
mod graph;
mod report;
mod services;
pub mod snapshot;

use std::path::PathBuf;
use std::str::FromStr;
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
use tidewire_qos::Profile;
use tidewire_store::store::disk_bytes;

use self::dashboard::RecorderBus;
use self::report::RecorderReporter;
use self::services::RecorderServices;
use self::snapshot::{SnapshotSignal, Snapshots};
use super::kind::{
    KindHooks, NodeKind, NodeRole, Placement, ResourceProfile, StopPhase, UrgentThread,
};
use super::params::{self, Declared};
use super::shared::cluster::ClusterParams;
use super::shared::database::{self, AfterClose, Database, DatabaseConfig};
use super::shared::http::{Access, HttpAddress, HttpServer};
use super::shared::retention::{RetentionParams, StoragePolicy};
use crate::base::{Counts, NodeSpec, Stop, bus};

pub static KIND: NodeKind = NodeKind {
    name: "record",
    summary: "Records topics",
    command: Some("record"),
    params: Params::keys,
    takes_types: true,
    check,
    run,
    stop_phase: StopPhase::Recorder,
    resources: ResourceProfile {
        min_memory: 128 << 20,
        tunes_waiting: true,
        ..ResourceProfile::new(Class::Record, UrgentThread::Named("tidewire-record"))
    },
    placement: Placement::Local,
    reads: &[TopicHint::ParamOr("topics", "*")],
    writes: &[],
    hooks: KindHooks {
        check_files: database::check_files,
        role: NodeRole::RecordsTopics,
        ..KindHooks::NONE
    },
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
        pub http: Option<HttpAddress> => optional(Text),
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

fn check(params: &Value) -> anyhow::Result<()> {
    let params: Params = params::from_json(params)?;
    params.check_values()?;
    params.check_combination()
}

impl Params {
    /// Checks each parameter by itself, and returns the policy that it has parsed on the way.
    fn check_values(&self) -> anyhow::Result<StoragePolicy> {
        self.replication.check()?;
        self.snapshots.options()?;
        // These options take several values, so they swallow a topic that follows them.
        let mut types = self.topic_types.iter().chain(&self.exclude_topic_types);
        if let Some(topic) = types.find(|name| name.starts_with('/')) {
            bail!("`{topic}` is a topic, not a type: name topics before the types");
        }
        Ok(self.retention.parse()?)
    }

    fn check_combination(&self) -> anyhow::Result<()> {
        if self.access.alerts.is_some() && self.http.is_none() {
            bail!(
                "the HTTP server evaluates `alerts`: give `http` an address, such as 127.0.0.1:8080"
            );
        }
        let is_clustered = !self.replication.is_alone();
        if is_clustered && self.durable {
            bail!(
                "the recorders of a cluster cannot serve late readers: run `tidewire record --durable` beside them, with another folder"
            );
        }
        if is_clustered && self.snapshots.are_enabled() {
            bail!(
                "the recorders of a cluster cannot buffer samples for snapshots: take snapshots with another recorder"
            );
        }
        if self.durable && self.snapshots.are_enabled() {
            bail!(
                "a durability service must write every sample: take snapshots with another recorder"
            );
        }
        Ok(())
    }

    fn database_config(&self, policy: StoragePolicy) -> DatabaseConfig<'_> {
        DatabaseConfig {
            dir: &self.dir,
            http: self.http.map(|address| (address, self.access.clone())),
            rules: self.rules.as_ref(),
            events: self.events.clone(),
            policy,
            replication: self.replication.clone(),
            commit_ms: self.commit_ms,
            records_topics: true,
        }
    }

    fn capture_options(&self) -> anyhow::Result<CaptureOptions> {
        Ok(CaptureOptions {
            topics: self.topics.clone(),
            exclude: self.exclude.clone(),
            snapshot: self.snapshots.options()?,
            filters: parse_each(&self.filters)?,
            max_hz: parse_each(&self.max_hz)?,
            use_sim_time: self.use_sim_time,
            durable: self.durable.then_some(DurableOptions { depth: self.durable_depth }),
        })
    }

    fn start_options(&self, profile: Option<Profile>, counts: &Counts) -> StartOptions {
        let mut options = StartOptions::default();
        options.profile = profile;
        options.never_block.clone_from(&self.never_block);
        options.topic_types.clone_from(&self.topic_types);
        options.exclude_topic_types.clone_from(&self.exclude_topic_types);
        options.pause = counts.pause().clone();
        options.snapshot_after = self.snapshots.after();
        options
    }

    fn drain_timeout(&self) -> Duration {
        self.drain_ms.map_or(DRAIN_TIMEOUT, Duration::from_millis)
    }
}

fn parse_each<T: FromStr<Err = String>>(texts: &[String]) -> anyhow::Result<Vec<T>> {
    texts.iter().map(|text| text.parse().map_err(anyhow::Error::msg)).collect()
}

/// How long a stopping recorder waits for samples in flight from sources that have ended. It is
/// well below the default `stop_timeout`, since other programs may keep writing.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(3);

fn run(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    let params: Params = params::parse(spec)?;
    loop {
        if record(spec, &params, stop, counts)? == AfterClose::Exit {
            return Ok(());
        }
    }
}

/// Opens the recording, records until there is a reason to stop, and closes it.
///
/// The parts are locals of this one function, so that an error drops them in the reverse order of
/// their start.
fn record(
    spec: &NodeSpec,
    params: &Params,
    stop: &Stop,
    counts: &Counts,
) -> anyhow::Result<AfterClose> {
    // All parameters are checked before the folder is created.
    let policy = params::validated(spec, params.check_values())?;
    let types = bus::registry(&spec.types)?;
    let profile = bus::profile(spec.qos.as_deref())?;
    params.check_combination()?;
    let capture = params::validated(spec, params.capture_options())?;

    let Database { listener, settings, store, cluster, background } =
        database::open(spec, params.database_config(policy))?;
    // Sequence numbers differ between transports, and all members must see the same ones.
    let join = if cluster.is_some() { bus::join_dds } else { bus::join };
    let participant = join(spec.domain, &spec.name, &spec.network, spec.qos.as_deref())?;

    // The server starts before the recorder, whose counters it finds here later.
    let recorder_stats: Arc<OnceLock<StatsHandle>> = Arc::default();
    let server = match listener {
        Some(listener) => {
            let bus = RecorderBus {
                participant: participant.clone(),
                name: spec.name.clone(),
                counts: counts.clone(),
                stats: recorder_stats.clone(),
                incident_qos: incident::qos(profile.as_ref(), incident::TOPIC),
                ros: Default::default(),
            };
            let metrics = report::metric_source(&recorder_stats, counts, &settings.rules);
            Some(listener.on_bus(&participant, bus).serve(&store, metrics)?)
        }
        None => None,
    };

    let takes_snapshots = capture.snapshot.is_some();
    let snapshot_signal = SnapshotSignal::default();
    if takes_snapshots {
        snapshot_signal.listen()?;
    }
    let start_options = params.start_options(profile, counts);
    let recorder =
        Recorder::start_with_options(&participant, store.clone(), capture, types, start_options)?;
    let mut services = if params.offers_services {
        Some(RecorderServices::offer(&participant, takes_snapshots)?)
    } else {
        None
    };
    recorder_stats.get_or_init(|| recorder.handle());

    let reporter = RecorderReporter {
        recorder: recorder.handle(),
        http: server.as_ref().map_or(Value::Null, HttpServer::details),
        guid_prefix: report::guid_prefix_for_launcher(&participant),
        rules: settings.rules.clone(),
        cluster: cluster.as_ref().map(Cluster::view),
    };
    reporter.provide_live(counts);

    let must_reopen = || cluster.as_ref().is_some_and(must_rejoin) || settings.are_outdated();
    let cluster_failure = || cluster.as_ref().and_then(Cluster::failure);
    stop.wait_or(|| {
        counts.pace(&store);
        if let Some(services) = &mut services {
            services.answer(&recorder, counts.pause());
        }
        snapshot_signal.pass_on(&recorder);
        recorder.has_ended() || must_reopen() || cluster_failure().is_some()
    });
    // A snapshot may have been requested just before the end.
    snapshot_signal.pass_on(&recorder);
    let failure = cluster_failure();
    let will_reopen = must_reopen() && !stop.is_set();

    // Whatever writes to the store ends before the cluster does, and the store ends last.
    if let Some(server) = server {
        server.inner.stop();
    }
    let drain_timeout = if will_reopen { Duration::ZERO } else { params.drain_timeout() };
    let stats = recorder.stop(drain_timeout)?;
    drop(services);
    drop(background);
    drop(cluster);
    reporter.provide_fixed(counts, stats.clone());

    let dir = store.dir().to_owned();
    if will_reopen {
        database::wait_until_unshared(&store, stop);
    }
    database::close(store)?;
    // The size is measured again, since the journal is empty by now.
    reporter.provide_fixed(counts, CaptureStats { bytes_on_disk: disk_bytes(&dir), ..stats });

    if let Some(why) = failure {
        bail!("{}: {why}", dir.display());
    }
    Ok(if will_reopen && !stop.is_set() { AfterClose::Reopen } else { AfterClose::Exit })
}

/// Whether another member has sent files that replace this recording, or has declared this recorder
/// dead.
fn must_rejoin(cluster: &Cluster) -> bool {
    cluster.is_replaced() || cluster.is_declared_dead()
}
