//! The `record` kind: records topics of the bus, and may serve the recording over HTTP.
//!
//! `tidewire_capture` moves the samples into the store. This file starts and stops the parts around
//! it in the right order: the [`Database`], the participant, the HTTP server and the recorder. A
//! member of a cluster sometimes has to reopen its recording, and then does all of that again.
//!
//! "Snapshots" here are those of [`snapshot`] mode, not those of Raft.

mod database;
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
use tidewire_graph::{Class, TopicHint};
use tidewire_qos::Profile;
use tidewire_store::store::disk_bytes;

use self::database::StoreAlone;
pub use self::database::{Database, Details, RecorderView};
use self::report::RecorderReporter;
pub use self::report::plausible;
use self::services::RecorderServices;
use self::snapshot::{SnapshotSignal, Snapshots};
use super::kind::{
    KindHooks, NodeKind, NodeRole, Placement, ResourceProfile, StopPhase, UrgentThread,
};
use super::params::{self, Declared, ParamKey};
use super::shared::access::{Access, HttpAddress};
use super::shared::cluster::ClusterParams;
use super::shared::retention::RetentionParams;
use super::shared::store::{self, AfterClose};
use crate::base::{Counts, NodeSpec, Stop, bus, edition};

pub static KIND: NodeKind = kind::<StoreAlone>();

/// The kind for a program whose recorders write into a `D`.
pub const fn kind<D: Database>() -> NodeKind {
    NodeKind {
        name: "record",
        summary: "Records topics",
        command: Some("record"),
        params: Params::keys,
        takes_types: true,
        check: check::<D>,
        run: run::<D>,
        stop_phase: StopPhase::Recorder,
        resources: ResourceProfile {
            min_memory: 128 << 20,
            tunes_waiting: true,
            ..ResourceProfile::new(Class::Record, UrgentThread::Named("tidewire-record"))
        },
        placement: Placement::Local,
        reads: &[TopicHint::ParamOr("topics", "*")],
        writes: &[],
        hooks: KindHooks { role: NodeRole::RecordsTopics, ..KindHooks::NONE },
    }
}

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

fn check<D: Database>(params: &Value) -> anyhow::Result<()> {
    let params: Params = params::from_json(params)?;
    params.check_values::<D>()?;
    params.check_combination()
}

impl Params {
    /// The keys that only the full program acts on.
    pub fn full_only_keys() -> Vec<ParamKey> {
        let mut keys = Self::keys();
        keys.retain(|key| {
            matches!(key.group, Some("access" | "replication"))
                || matches!(key.spec.name, "http" | "rules" | "rollup" | "tier")
        });
        keys
    }

    /// Fails if the user has set one of [`Self::full_only_keys`].
    pub(super) fn refuse_full_only_keys(&self) -> anyhow::Result<()> {
        let values = self.to_params()?;
        match Self::full_only_keys().iter().find(|key| key.is_changed(&values)) {
            Some(key) => bail!(edition::lacks(&format!("the parameter `{}`", key.spec.name))),
            None => Ok(()),
        }
    }

    /// Checks each parameter by itself.
    fn check_values<D: Database>(&self) -> anyhow::Result<()> {
        D::check(self)?;
        self.snapshots.options()?;
        self.snapshots.bytes_per_day()?;
        // These options take several values, so they swallow a topic that follows them.
        let mut types = self.topic_types.iter().chain(&self.exclude_topic_types);
        if let Some(topic) = types.find(|name| name.starts_with('/')) {
            bail!("`{topic}` is a topic, not a type: name topics before the types");
        }
        self.retention.limits()?;
        Ok(())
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
        if is_clustered && self.snapshots.leave_samples_out() {
            bail!(
                "the recorders of a cluster cannot buffer samples for snapshots: take snapshots with another recorder"
            );
        }
        if self.durable && self.snapshots.leave_samples_out() {
            bail!(
                "a durability service must write every sample: take snapshots with another recorder"
            );
        }
        Ok(())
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

    fn start_options(
        &self,
        profile: Option<Profile>,
        counts: &Counts,
    ) -> anyhow::Result<StartOptions> {
        let mut options = StartOptions::default();
        options.profile = profile;
        options.never_block.clone_from(&self.never_block);
        options.topic_types.clone_from(&self.topic_types);
        options.exclude_topic_types.clone_from(&self.exclude_topic_types);
        options.pause = counts.pause().clone();
        options.snapshot_after = self.snapshots.after();
        options.max_bytes_per_day = self.snapshots.bytes_per_day()?;
        Ok(options)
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

fn run<D: Database>(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    let params: Params = params::parse(spec)?;
    loop {
        if record::<D>(spec, &params, stop, counts)? == AfterClose::Exit {
            return Ok(());
        }
    }
}

/// Opens the recording, records until there is a reason to stop, and closes it.
///
/// The parts are locals of this one function, so that an error drops them in the reverse order of
/// their start.
fn record<D: Database>(
    spec: &NodeSpec,
    params: &Params,
    stop: &Stop,
    counts: &Counts,
) -> anyhow::Result<AfterClose> {
    // All parameters are checked before the folder is created.
    params::validated(spec, params.check_values::<D>())?;
    let types = bus::registry(&spec.types)?;
    let profile = bus::profile(spec.qos.as_deref())?;
    params.check_combination()?;
    let capture = params::validated(spec, params.capture_options())?;

    let mut database = D::open(spec, params)?;
    // Sequence numbers differ between transports, and all members must see the same ones.
    let join = if params.replication.is_alone() { bus::join } else { bus::join_dds };
    let participant = join(spec.domain, &spec.name, &spec.network, spec.qos.as_deref())?;

    // The server starts before the recorder, whose counters it finds here later.
    let recorder_stats: Arc<OnceLock<StatsHandle>> = Arc::default();
    database.serve(&RecorderView {
        name: &spec.name,
        participant: &participant,
        profile: profile.as_ref(),
        counts,
        stats: &recorder_stats,
    })?;

    let takes_snapshots = params.snapshots.leave_samples_out();
    let snapshot_signal = SnapshotSignal::default();
    if takes_snapshots {
        snapshot_signal.listen(stop)?;
    }
    let start_options = params.start_options(profile, counts)?;
    let store = database.store().clone();
    let recorder =
        Recorder::start_with_options(&participant, store, capture, types, start_options)?;
    let services = if params.offers_services {
        let pause = counts.pause().clone();
        Some(RecorderServices::offer(&participant, takes_snapshots, recorder.handle(), pause)?)
    } else {
        None
    };
    recorder_stats.get_or_init(|| recorder.handle());

    let reporter = RecorderReporter {
        recorder: recorder.handle(),
        guid_prefix: report::guid_prefix_for_launcher(&participant),
        database: database.details(),
    };
    reporter.provide_live(counts);

    let poll = || {
        counts.pace(database.store());
        snapshot_signal.pass_on(&recorder);
        recorder.has_ended() || database.must_reopen() || database.failure().is_some()
    };
    // Other members of a cluster wait while this one reopens.
    if params.replication.is_alone() {
        stop.rest_or(poll);
    } else {
        stop.wait_or(poll);
    }
    // A snapshot may have been requested just before the end.
    snapshot_signal.pass_on(&recorder);
    let failure = database.failure();
    let will_reopen = database.must_reopen() && !stop.is_set();

    // Whatever writes to the store ends before the cluster does, and the store ends last.
    database.stop_serving();
    let drain_timeout = if will_reopen { Duration::ZERO } else { params.drain_timeout() };
    // A snapshot that was promised after the recorder's end would never be written.
    drop(services);
    let stats = recorder.stop(drain_timeout)?;
    let store = database.into_store();
    reporter.provide_fixed(counts, stats.clone());

    let dir = store.dir().to_owned();
    if will_reopen {
        store::wait_until_unshared(&store, stop);
    }
    store::close(store)?;
    // The size is measured again, since the journal is empty by now.
    reporter.provide_fixed(counts, CaptureStats { bytes_on_disk: disk_bytes(&dir), ..stats });

    if let Some(why) = failure {
        bail!("{}: {why}", dir.display());
    }
    Ok(if will_reopen && !stop.is_set() { AfterClose::Reopen } else { AfterClose::Exit })
}
