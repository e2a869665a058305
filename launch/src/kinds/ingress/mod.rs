//! The ingress as a node.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use serde_json::{Value, json};
use tidewire_client::{Buffer, Status};
use tidewire_graph::{KindSchema, ParamSpec, ParamType, TopicHint};
use tidewire_ingress::{
    EndpointReport, Format, IngressOptions, IngressStats, LineSink, Outputs, Precision,
};

use super::ingress::upstream::{self, Upstream};
use crate::base::node::{Counts, Stop};
use crate::base::bus;
use crate::base::error::Usage;
use crate::base::control::{Report, TopicReport};
use crate::base::spec::NodeSpec;

/// What a launch file may say of an ingress.
pub fn schema() -> KindSchema {
    use ParamType::{Choice, Float, InputFile, Int, List, Map, String as Text};
    const STRINGS: ParamType = List(&Text);
    let optional = ParamSpec::optional;
    KindSchema {
        name: "ingress",
        help: "samples from Unix sockets and UDP: CDR frames, line protocol",
        params: vec![
            ParamSpec::required("listen", STRINGS, "unix:///PATH, line+udp://ADDRESS:PORT, ..."),
            optional("point", Text, "collection point of lines; the node's full name if left out"),
            optional("allow", STRINGS, "topics that may be written: names or patterns"),
            optional("prefix", Text, "put before topic names; the node's namespace if left out"),
            optional("types", List(&InputFile), "folders with IDL of the topics' types"),
            optional("max_topics", Int, "most topics"),
            optional("max_frame", Int, "longest frame or line, bytes"),
            optional(
                "max_rate",
                Float,
                "frames a second per client, datagrams for UDP; 0: no limit",
            ),
            optional("max_connections", Int, "most clients of a Unix socket"),
            optional("uids", List(&Int), "users that may connect; our own if left out"),
            optional("gids", List(&Int), "groups that may connect"),
            optional("mode", Text, "mode of Unix sockets, octal"),
            optional(
                "measurements",
                Map(&Text),
                "line protocol: measurement to TYPE or TYPE@TOPIC",
            ),
            optional("point_tag", Text, "line protocol: the tag that names the collection point"),
            optional(
                "precision",
                Choice(&["ns", "us", "ms", "s"]),
                "line protocol: unit of timestamps",
            ),
            optional(
                "rung",
                Choice(&["auto", "xdp-native", "xdp-generic", "busy-poll", "blocking"]),
                "UDP: which way datagrams take",
            ),
            optional("udp_interface", Text, "UDP: network interface"),
            optional("sources", STRINGS, "UDP: senders that are heard, such as 10.1.0.0/16"),
        ]
        .into_iter()
        .chain(upstream::params())
        .collect(),
        reads: vec![],
        writes: vec![TopicHint::ParamOr("allow", "*")],
    }
}

/// Checks parameters without listening.
pub fn check(params: &Value) -> Result<(), String> {
    read(params.clone()).map(drop)
}

/// What the parameters say: of the ingress, and of the server that gets its lines. Whom to wait for comes from
/// the node itself.
fn read(mut params: Value) -> Result<(IngressOptions, Option<Upstream>), String> {
    let upstream = Upstream::take(&mut params)?;
    let options: IngressOptions = serde_json::from_value(params).map_err(|e| e.to_string())?;
    options.check().map_err(|error| error.to_string())?;
    if let Some(upstream) = &upstream {
        upstream.check()?;
        if upstream.buffer.is_none() {
            let what = "lines for a server need a folder in which they wait for it: give `buffer`";
            return Err(what.into());
        }
        if !options.measurements.is_empty() {
            let what = "lines for a server go on as they are: leave out `measurements` (--map)";
            return Err(what.into());
        }
    }
    Ok((options, upstream))
}

/// Listens until stopped.
pub fn run(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    let (mut options, upstream) = read(spec.params.clone()).map_err(Usage)?;
    options.wait_for.extend(spec.wait_for.iter().cloned());
    let types = bus::registry(&spec.types)?;
    let profile = bus::profile(spec.qos.as_deref())?;
    let outward =
        upstream.map(|upstream| Outward::open(upstream, options.precision)).transpose()?;
    let outward = outward.map(Arc::new);
    let stats = Arc::new(IngressStats::default());
    counts.provide({
        let (stats, outward) = (stats.clone(), outward.clone());
        move || report(&stats, outward.as_ref().map(|to| (&to.upstream, to.buffer.status())))
    });
    let frames = options.endpoints()?.iter().any(|endpoint| endpoint.format == Format::Frames);
    let join = || bus::join(spec.domain, &spec.name, &spec.network, spec.qos.as_deref());
    let participant = (frames || outward.is_none()).then(join).transpose()?;
    let sink = outward.as_deref().map(|to| |line: &[u8]| upstream::hand_over(&to.buffer, line));
    let lines = sink.as_ref().map(|sink| sink as LineSink<'_>);
    let to = Outputs { bus: participant.as_ref(), lines };
    let ended = tidewire_ingress::run(to, &options, &types, profile.as_ref(), stop.flag(), &stats);
    if let Some(outward) = outward {
        outward.close(&stats, counts)?;
    }
    Ok(ended?)
}

/// The way to a server.
struct Outward {
    upstream: Upstream,
    buffer: Buffer,
}

impl Outward {
    fn open(upstream: Upstream, precision: Precision) -> anyhow::Result<Self> {
        let precision = match precision {
            Precision::Ns => tidewire_client::Precision::Ns,
            Precision::Us => tidewire_client::Precision::Us,
            Precision::Ms => tidewire_client::Precision::Ms,
            Precision::S => tidewire_client::Precision::S,
        };
        let dir = upstream.buffer.clone().unwrap_or_default();
        Ok(Self { buffer: upstream.open(&dir, precision)?, upstream })
    }

    /// Sends what it can in a short time, and leaves the counts.
    fn close(self: Arc<Self>, stats: &Arc<IngressStats>, counts: &Counts) -> anyhow::Result<()> {
        let upstream = self.upstream.clone();
        let tell = |status: Status| {
            let (stats, upstream) = (stats.clone(), upstream.clone());
            counts.provide(move || report(&stats, Some((&upstream, status.clone()))));
        };
        // The counts let go of the buffer.
        tell(self.buffer.status());
        if let Ok(Self { buffer, .. }) = Arc::try_unwrap(self) {
            tell(buffer.close(upstream::FAREWELL)?);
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

/// What a person should know of an endpoint, if anything.
fn note(endpoint: &EndpointReport) -> Option<String> {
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
