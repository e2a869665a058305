//! The `ingress` kind: publishes samples that arrive on Unix sockets and UDP, and from MQTT brokers.

pub mod mqtt;
pub mod upstream;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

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
use super::kind::{Hooks, Kind, Launch, ParamMap, Phase, Placement, Profile, UrgentThread};
use super::params::{self, Declared};
use crate::base::{Counts, NodeSpec, Report, Stop, TopicReport, Usage, bus};

pub static KIND: Kind = Kind {
    name: "ingress",
    summary: "Publishes data from Unix sockets, UDP and MQTT brokers",
    command: Some("ingress"),
    params: Params::keys,
    takes_types: true,
    check,
    run,
    stop_phase: Phase::Source,
    resources: Profile::new(Class::Control, UrgentThread::Unknown),
    placement: Placement::Local,
    reads: &[],
    writes: &[TopicHint::ParamOr("allow", "*")],
    hooks: Hooks { defaults, ..Hooks::NONE },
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
        #[serde(serialize_with = "measurements")]
        pub measurements: Vec<String> => optional(Map(&Text))
            .help("TYPE or TYPE@TOPIC per measurement"),
        /// Tag that names the collection point
        #[arg(long, default_value = "point", value_name = "TAG", help_heading = "Line protocol")]
        pub point_tag: String => optional(Text),
        /// Unit of timestamps
        #[arg(long, value_enum, default_value_t = Precision::Ns, help_heading = "Line protocol")]
        pub precision: Precision => optional(params::choice::<Precision>()),
        /// Receive path of UDP datagrams
        #[arg(long, value_enum, default_value_t = Rung::Auto, help_heading = "UDP")]
        pub rung: Rung => optional(params::choice::<Rung>()),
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
pub enum Rung {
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

fn measurements<S: Serializer>(texts: &[String], to: S) -> Result<S::Ok, S::Error> {
    to.collect_map(texts.iter().filter_map(|text| mapping(text)))
}

fn defaults(launch: &Launch, params: &mut ParamMap) {
    launch.default_point(params);
    // Clients choose the topic names, so the namespace cannot be applied by remapping.
    let namespace = &launch.node.namespace;
    let prefix = if namespace.is_empty() { String::new() } else { format!("{namespace}/") };
    params.entry("prefix").or_insert(prefix.into());
}

/// Checks parameters without listening.
fn check(params: &Value) -> Result<(), String> {
    read(params.clone()).map(drop)
}

/// Splits the parameters into those of the ingress, of its brokers, and of the server that receives its lines.
fn read(mut params: Value) -> Result<(IngressOptions, MqttOptions, Option<Upstream>), String> {
    let brokers = mqtt::take(&mut params)?;
    let upstream = Upstream::take(&mut params)?;
    let options: IngressOptions = serde_json::from_value(params).map_err(|e| e.to_string())?;
    brokers.check(&options).map_err(|error| error.to_string())?;
    if let Some(upstream) = &upstream {
        upstream.check()?;
        if upstream.sending.buffer.is_none() {
            let what = "lines for a server need a folder in which they wait for it: give `buffer`";
            return Err(what.into());
        }
        if !options.measurements.is_empty() {
            let what =
                "lines for a server are forwarded as they are: leave out `measurements` (--map)";
            return Err(what.into());
        }
    }
    Ok((options, brokers, upstream))
}

pub fn frame_size(text: &str) -> Result<usize, String> {
    let bytes = tidewire_graph::parse_size(text).and_then(|bytes| bytes.try_into().ok());
    bytes.ok_or_else(|| format!("`{text}` is not a size: write 65536 or 1MiB"))
}

fn run(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    let (mut options, mut brokers, upstream) = read(spec.params.clone()).map_err(Usage)?;
    mqtt::complete(&mut brokers, spec)?;
    options.wait_for.extend(spec.wait_for.iter().cloned());
    let types = bus::registry(&spec.types)?;
    let profile = bus::profile(spec.qos.as_deref())?;
    let forwarder =
        upstream.map(|upstream| Forwarder::open(upstream, options.precision)).transpose()?;
    let forwarder = forwarder.map(Arc::new);
    let stats = Arc::new(IngressStats::default());
    counts.provide({
        let (stats, forwarder) = (stats.clone(), forwarder.clone());
        move || report(&stats, forwarder.as_ref().map(|to| (&to.upstream, to.buffer.status())))
    });
    let is_frames = |endpoint: &Endpoint| endpoint.format == Format::Frames;
    let needs_bus = forwarder.is_none() || options.endpoints()?.iter().any(is_frames);
    let join = || spec.join();
    let participant = needs_bus.then(join).transpose()?;
    let sink = forwarder.as_deref().map(|to| |line: &[u8]| upstream::push_line(&to.buffer, line));
    let lines = sink.as_ref().map(|sink| sink as LineSink<'_>);
    let to = Outputs { bus: participant.as_ref(), lines };
    let (profile, stop) = (profile.as_ref(), stop.flag());
    let ended =
        tidewire_ingress::run_with_mqtt(to, &options, &brokers, &types, profile, stop, &stats);
    if let Some(forwarder) = forwarder {
        forwarder.close(&stats, counts)?;
    }
    Ok(ended?)
}

/// Passes the rows of live MQTT messages to `show`, in place of running the node.
pub fn dry_run(
    spec: &NodeSpec,
    stop: &Stop,
    counts: &Counts,
    show: &(dyn Fn(PreviewRow) + Sync),
) -> anyhow::Result<()> {
    let (options, mut brokers, _) = read(spec.params.clone()).map_err(Usage)?;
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
struct Forwarder {
    upstream: Upstream,
    buffer: Buffer,
}

impl Forwarder {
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

    /// Flushes the buffer for a short time, and publishes the final counts.
    fn close(self: Arc<Self>, stats: &Arc<IngressStats>, counts: &Counts) -> anyhow::Result<()> {
        let upstream = self.upstream.clone();
        let publish = |status: Status| {
            let (stats, upstream) = (stats.clone(), upstream.clone());
            counts.provide(move || report(&stats, Some((&upstream, status.clone()))));
        };
        // This drops the reference to the buffer that `counts` holds.
        publish(self.buffer.status());
        if let Ok(Self { buffer, .. }) = Arc::try_unwrap(self) {
            publish(buffer.close(upstream::FLUSH_TIMEOUT)?);
        }
        Ok(())
    }
}

fn report(stats: &IngressStats, upstream: Option<(&Upstream, Status)>) -> Report {
    let topics = stats.counts().into_iter().map(|(topic, count)| {
        let read = |count: &AtomicU64| count.load(Ordering::Relaxed);
        let (written, refused) = (read(&count.written), read(&count.refused));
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
