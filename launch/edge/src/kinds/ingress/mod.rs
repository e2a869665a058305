//! The `ingress` kind: publishes samples that arrive on Unix sockets and UDP, and from MQTT
//! brokers.
//!
//! An endpoint takes either binary "frames" or "lines" of InfluxDB line protocol. With `server`,
//! the lines bypass the bus and go through a disk buffer to that server, the "upstream". [`Params`]
//! only declares the options and keys; [`IngressSettings::parse`] reads their values.

pub mod mqtt;
pub mod upstream;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use anyhow::bail;
use serde::{Serialize, Serializer};
use serde_json::{Value, json};
use tidewire_client::{Buffer, Status};
use tidewire_graph::{Class, TopicHint};
use tidewire_ingress::mqtt::{MqttOptions, PreviewRow};
use tidewire_ingress::{
    Endpoint, EndpointReport, Format, IngressOptions, IngressStats, LineSink, Outputs,
};

use self::mqtt::Mqtt;
use self::upstream::{Sending, Upstream};
use super::kind::{
    KindHooks, LaunchContext, NodeKind, ParamMap, Placement, ResourceProfile, StopPhase,
    UrgentThread,
};
use super::params::{self, Declared};
use crate::base::late_network::{self, Attempt};
use crate::base::{Counts, NodeSpec, Report, Stop, TopicReport, Usage, bus};

pub static KIND: NodeKind = NodeKind {
    name: "ingress",
    summary: "Publishes data from Unix sockets, UDP and MQTT brokers",
    command: Some("ingress"),
    params: Params::keys,
    takes_types: true,
    check: |params| IngressSettings::parse(params.clone()).map(drop),
    run,
    stop_phase: StopPhase::Source,
    resources: ResourceProfile::new(Class::Control, UrgentThread::Unknown),
    placement: Placement::Local,
    reads: &[],
    writes: &[TopicHint::ParamOr("allow", "*")],
    hooks: KindHooks { defaults, ..KindHooks::NONE },
};

params::declare! {
    /// Parameters of an `ingress` node.
    pub struct Params {
        /// Endpoint: unix:///PATH, line+udp://ADDRESS:PORT, mqtt://HOST/FILTER, … (repeatable)
        #[arg(long, required = true, value_name = "ENDPOINT")]
        pub listen: Vec<String> => required(List(&Text)),
        /// Names or patterns of writable topics [default: all but rq/* and rr/*]
        #[arg(long, num_args = 1.., value_name = "TOPIC")]
        pub allow: Vec<String> => optional(List(&Text)),
        /// Prefix of every topic name
        #[arg(long, default_value = "", hide_default_value = true, value_name = "TEXT")]
        pub prefix: String => optional(Text)
            .help("Prefix of topic names [default: the node's namespace]"),
        /// Collection point of lines that name none
        #[arg(long, default_value = "ingress")]
        pub point: String => optional(Text)
            .help("Collection point of lines [default: the node's full name]"),
        /// Maximum number of topics
        #[arg(long, default_value_t = 256, value_name = "N")]
        pub max_topics: usize => optional(Int),
        /// Maximum bytes of a frame, line or MQTT payload
        #[arg(long, default_value_t = 1 << 20, value_name = "BYTES", value_parser = frame_size)]
        pub max_frame: usize => optional(Int),
        /// Frames, lines or UDP datagrams per second and client; 0: no limit
        #[arg(long, default_value_t = 0.0, value_name = "N")]
        pub max_rate: f64 => optional(Float),
        /// Maximum clients per Unix socket
        #[arg(long, default_value_t = 64, value_name = "N", help_heading = "Unix sockets")]
        pub max_connections: usize => optional(Int),
        /// User id that may connect [default: this user's] (repeatable)
        #[arg(long = "uid", value_name = "ID", help_heading = "Unix sockets")]
        pub uids: Vec<u32> => optional(List(&Int)),
        /// Group id that may connect (repeatable)
        #[arg(long = "gid", value_name = "ID", help_heading = "Unix sockets")]
        pub gids: Vec<u32> => optional(List(&Int)),
        /// Octal mode of Unix sockets
        #[arg(long, default_value = "600", help_heading = "Unix sockets")]
        pub mode: String => optional(Text),
        /// IDL type (and topic) of a measurement [default: tidewire::line::Row] (repeatable)
        #[arg(long = "map", value_name = "MEASUREMENT=TYPE[@TOPIC]", help_heading = "Line protocol")]
        #[serde(serialize_with = "serialize_measurements")]
        pub measurements: Vec<String> => optional(Map(&Text))
            .help("TYPE or TYPE@TOPIC per measurement"),
        /// Tag that names the collection point
        #[arg(long, default_value = "point", value_name = "TAG", help_heading = "Line protocol")]
        pub point_tag: String => optional(Text),
        /// Unit of timestamps
        #[arg(long, value_enum, default_value_t = Precision::Ns, help_heading = "Line protocol")]
        pub precision: Precision => optional(params::choice::<Precision>()),
        /// Receive path of UDP datagrams
        #[arg(long, value_enum, default_value_t = ReceiveMethod::Auto, help_heading = "UDP")]
        pub rung: ReceiveMethod => optional(params::choice::<ReceiveMethod>()),
        /// Network interface for multicast and AF_XDP [default: the one with the address]
        #[arg(long, default_value = "", hide_default_value = true, value_name = "NAME", help_heading = "UDP")]
        pub udp_interface: String => optional(Text),
        /// Accepted UDP sender or network: 10.1.0.0/16 [default: all] (repeatable)
        #[arg(long = "source", value_name = "NETWORK", help_heading = "UDP")]
        pub sources: Vec<String> => optional(List(&Text)),
        /// Send lines to this server instead of the bus; requires a buffer
        #[arg(long, value_name = "URL", help_heading = "Store and forward")]
        pub server: Option<String> => optional(Text),
        #[command(flatten)]
        #[serde(flatten)]
        pub forwarding: Sending => group(),
        #[command(flatten)]
        #[serde(flatten)]
        pub mqtt: Mqtt => group(),
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Precision {
    Ns,
    Us,
    Ms,
    S,
}

impl From<Precision> for tidewire_client::Precision {
    fn from(unit: Precision) -> Self {
        match unit {
            Precision::Ns => Self::Ns,
            Precision::Us => Self::Us,
            Precision::Ms => Self::Ms,
            Precision::S => Self::S,
        }
    }
}

/// Receive paths of datagrams.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReceiveMethod {
    /// The fastest that works
    Auto,
    /// AF_XDP, program in the driver
    XdpNative,
    /// AF_XDP, program behind the driver
    XdpGeneric,
    /// recvmmsg, polled before sleeping
    BusyPoll,
    /// One recv per datagram
    Blocking,
}

/// Splits a value of `--map` into the measurement and its target.
pub fn mapping(text: &str) -> Option<(&str, &str)> {
    text.split_once('=').filter(|(name, target)| !name.is_empty() && !target.is_empty())
}

/// Turns the values of `--map` into the map that the key `measurements` takes.
fn serialize_measurements<S: Serializer>(texts: &[String], to: S) -> Result<S::Ok, S::Error> {
    to.collect_map(texts.iter().filter_map(|text| mapping(text)))
}

fn defaults(launch: &LaunchContext, params: &mut ParamMap) {
    launch.default_point(params);
    // Clients choose the topic names, so the namespace cannot be applied by remapping.
    let namespace = &launch.node.namespace;
    let prefix = if namespace.is_empty() { String::new() } else { format!("{namespace}/") };
    params.entry("prefix").or_insert(prefix.into());
}

/// A node's parameters, split by the part that uses them.
struct IngressSettings {
    options: IngressOptions,
    brokers: MqttOptions,
    upstream: Option<Upstream>,
}

impl IngressSettings {
    /// Reads and checks the parameters without listening.
    fn parse(mut params: Value) -> anyhow::Result<Self> {
        // MQTT comes first: if there is a broker, `buffer` and `ca_file` are meant for it.
        let brokers = mqtt::take(&mut params)?;
        let upstream = Upstream::take(&mut params)?;
        let options: IngressOptions = serde_json::from_value(params)?;

        brokers.check(&options)?;
        if let Some(upstream) = &upstream {
            upstream.check()?;
            if upstream.sending.buffer.is_none() {
                bail!("lines for a server need a folder in which they wait for it: give `buffer`");
            }
            if !options.measurements.is_empty() {
                bail!(
                    "lines for a server are forwarded as they are: leave out `measurements` (--map)"
                );
            }
        }
        Ok(Self { options, brokers, upstream })
    }
}

/// Parses the value of `--max-frame`.
pub fn frame_size(text: &str) -> Result<usize, Usage> {
    let bytes = tidewire_graph::parse_size(text).and_then(|bytes| bytes.try_into().ok());
    bytes.ok_or_else(|| Usage(format!("`{text}` is not a size: write 65536 or 1MiB")))
}

fn run(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    late_network::run(stop, counts, |attempt| run_once(spec, attempt, counts))
}

fn run_once(spec: &NodeSpec, attempt: &Attempt, counts: &Counts) -> anyhow::Result<()> {
    let IngressSettings { mut options, mut brokers, upstream } =
        IngressSettings::parse(spec.params.clone()).map_err(params::usage)?;
    mqtt::add_defaults(&mut brokers, spec)?;
    options.wait_for.extend(spec.wait_for.iter().cloned());
    let types = bus::registry(&spec.types)?;
    let profile = bus::profile(spec.qos.as_deref())?;

    let forwarder = match upstream {
        Some(upstream) => Some(Arc::new(LineForwarder::open(upstream, options.precision)?)),
        None => None,
    };
    let stats = Arc::new(IngressStats::default());
    counts.provide({
        let stats = stats.clone();
        let forwarder = forwarder.clone();
        move || report(&stats, forwarder.as_deref().map(LineForwarder::status))
    });

    // Only lines can be forwarded. Frames always go to the bus.
    let takes_frames = |endpoint: &Endpoint| endpoint.format == Format::Frames;
    let needs_bus = forwarder.is_none() || options.endpoints()?.iter().any(takes_frames);
    let participant = if needs_bus { Some(attempt.participant(|| spec.join())?) } else { None };
    let line_sink = forwarder
        .as_deref()
        .map(|forwarder| |line: &[u8]| upstream::push_line(&forwarder.buffer, line));
    let outputs = Outputs {
        bus: participant.as_ref(),
        lines: line_sink.as_ref().map(|sink| sink as LineSink<'_>),
    };

    let outcome = tidewire_ingress::run_with_mqtt(
        outputs,
        &options,
        &brokers,
        &types,
        profile.as_ref(),
        attempt.stop.flag(),
        &stats,
    );
    // The buffer is flushed after a failure too.
    if let Some(forwarder) = forwarder {
        forwarder.close(&stats, counts)?;
    }
    Ok(outcome?)
}

/// Passes the rows of live MQTT messages to `show`, in place of running the node.
pub fn dry_run(
    spec: &NodeSpec,
    stop: &Stop,
    counts: &Counts,
    show: &(dyn Fn(PreviewRow) + Sync),
) -> anyhow::Result<()> {
    let IngressSettings { options, mut brokers, .. } =
        IngressSettings::parse(spec.params.clone()).map_err(params::usage)?;
    // Parsing has moved the MQTT endpoints out of `listen`.
    if !options.listen.is_empty() {
        return Err(
            Usage("--dry-run is for MQTT: give --listen only mqtt:// endpoints".into()).into()
        );
    }
    mqtt::add_credentials(&mut brokers);
    let stats = Arc::new(IngressStats::default());
    counts.provide({
        let stats = stats.clone();
        move || report(&stats, None)
    });
    Ok(tidewire_ingress::mqtt::dry_run(&brokers, &options, stop.flag(), &stats, show)?)
}

/// Forwards lines to a server through a disk buffer.
struct LineForwarder {
    upstream: Upstream,
    buffer: Buffer,
}

impl LineForwarder {
    fn open(upstream: Upstream, precision: tidewire_ingress::Precision) -> anyhow::Result<Self> {
        let precision = match precision {
            tidewire_ingress::Precision::Ns => tidewire_client::Precision::Ns,
            tidewire_ingress::Precision::Us => tidewire_client::Precision::Us,
            tidewire_ingress::Precision::Ms => tidewire_client::Precision::Ms,
            tidewire_ingress::Precision::S => tidewire_client::Precision::S,
        };
        let dir = upstream.sending.buffer.clone().unwrap_or_default();
        Ok(Self { buffer: upstream.open(&dir, precision)?, upstream })
    }

    fn status(&self) -> (&Upstream, Status) {
        (&self.upstream, self.buffer.status())
    }

    /// Flushes the buffer for a short time, and reports the final counts.
    fn close(self: Arc<Self>, stats: &Arc<IngressStats>, counts: &Counts) -> anyhow::Result<()> {
        let upstream = self.upstream.clone();
        let report_status = |status: Status| {
            let stats = stats.clone();
            let upstream = upstream.clone();
            counts.provide(move || report(&stats, Some((&upstream, status.clone()))));
        };
        // This drops the reference to the buffer that `counts` holds, so that it can be closed.
        report_status(self.buffer.status());
        if let Ok(Self { buffer, .. }) = Arc::try_unwrap(self) {
            report_status(buffer.close(upstream::FLUSH_TIMEOUT)?);
        }
        Ok(())
    }
}

fn report(stats: &IngressStats, upstream: Option<(&Upstream, Status)>) -> Report {
    let topics = stats.counts().into_iter().map(|(topic, count)| {
        let written = count.written.load(Ordering::Relaxed);
        let refused = count.refused.load(Ordering::Relaxed);
        (topic, TopicReport { written, refused, unread: count.unread(), ..TopicReport::default() })
    });

    let endpoints = stats.endpoints();
    let mut notes: Vec<_> = endpoints.iter().filter_map(note).collect();
    let mut details = json!({ "endpoints": endpoints });
    let brokers = stats.brokers();
    if !brokers.is_empty() {
        notes.extend(brokers.iter().filter_map(mqtt::note));
        details["mqtt"] = json!(brokers);
    }
    if let Some((upstream, status)) = upstream {
        notes.insert(0, upstream.note(&status));
        details["server"] = upstream.details(&status);
    }

    Report {
        ready: stats.is_ready(),
        topics: topics.collect(),
        note: notes.join("; "),
        details,
        ..Report::default()
    }
}

/// The status line of an endpoint that has refused or dropped something.
pub fn note(endpoint: &EndpointReport) -> Option<String> {
    let refused: u64 = endpoint.rejected.values().sum();
    let lost = endpoint.dropped_by_kernel + endpoint.over_rate + endpoint.foreign;
    if refused + lost == 0 {
        return None;
    }
    let why = match endpoint.last_problem.as_str() {
        "" => String::new(),
        text => format!(" (last: {text})"),
    };
    Some(format!("{}: {refused} refused, {lost} dropped{why}", endpoint.endpoint))
}
