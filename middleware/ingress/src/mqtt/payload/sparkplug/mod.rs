//! Sparkplug B (Sparkplug 3.0): follows the births and deaths of edge nodes and their devices.

mod metrics;
mod proto;
mod rebirth;
#[cfg(test)]
mod tests;
mod unpack;

use std::collections::{BTreeMap, HashMap};
use std::time::Instant;

use prost::Message;
use tidewire_types::line::ScalarRef;

use super::rows::Rows;
use crate::mqtt::mapping::Mapping;
use crate::mqtt::pattern::{Route, covers, unshared};
use crate::mqtt::stats::Count;
use crate::{Reason, Reject};
use metrics::{Converter, Declared};
use proto::{Metric, Payload, Value, datatype};
use rebirth::{RebirthReason, RebirthSchedule};
use unpack::unpack;

/// The namespace of its topics.
pub(super) const PREFIX: &str = "spBv1.0/";

/// True from a birth on, and false from a death on.
const ONLINE_FIELD: &str = "online";

/// The memory for edge nodes and their births.
const MAX_STATE_BYTES: usize = 256 << 20;

/// What a node or birth takes beside its contents.
const OVERHEAD_BYTES: usize = 512;

/// `spBv1.0/GROUP/TYPE/NODE/DEVICE`.
#[derive(Clone, Copy)]
struct Topic<'a> {
    group: &'a str,
    kind: Kind,
    node: &'a str,
    /// Empty for the edge node itself.
    device: &'a str,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Birth,
    Data,
    Death,
}

impl<'a> Topic<'a> {
    /// `None` for commands, and for the state of a host application.
    fn parse(topic: &'a str) -> Result<Option<Self>, Reject> {
        let levels: Vec<_> = topic.strip_prefix(PREFIX).unwrap_or_default().split('/').collect();
        let (group, kind, node, device) = match levels[..] {
            ["STATE", _] | [_, "NCMD" | "DCMD", ..] => return Ok(None),
            [group, kind, node] => (group, kind.strip_prefix('N'), node, ""),
            [group, kind, node, device] if !device.is_empty() => {
                (group, kind.strip_prefix('D'), node, device)
            }
            _ => ("", None, "", ""),
        };
        let kind = match kind {
            Some("BIRTH") => Kind::Birth,
            Some("DATA") => Kind::Data,
            Some("DEATH") => Kind::Death,
            _ => {
                let text = "not a topic of Sparkplug B: spBv1.0/GROUP/TYPE/NODE[/DEVICE]";
                return Err(Reject::new(Reason::Topic, text));
            }
        };
        Ok(Some(Self { group, kind, node, device }))
    }

    /// The topic of commands to the edge node, which also identifies it.
    fn command(&self) -> String {
        format!("{PREFIX}{}/NCMD/{}", self.group, self.node)
    }

    /// Whether the filters select all messages that the edge node's `seq` counts. A shared subscription gets only some.
    fn is_whole_node_in(&self, filters: &[String]) -> bool {
        let Self { group, node, .. } = self;
        let kinds =
            [("NBIRTH", ""), ("NDATA", ""), ("DBIRTH", "/+"), ("DDATA", "/+"), ("DDEATH", "/+")];
        kinds.iter().all(|(kind, devices)| {
            let topics = format!("{PREFIX}{group}/{kind}/{node}{devices}");
            filters.iter().any(|filter| covers(filter, &topics))
        })
    }

    /// Whether the filters select the birth that belongs to this topic. Otherwise a rebirth is of no use.
    fn is_birth_in(&self, filters: &[String]) -> bool {
        let Self { group, node, device, .. } = self;
        let birth = match *device {
            "" => format!("{PREFIX}{group}/NBIRTH/{node}"),
            _ => format!("{PREFIX}{group}/DBIRTH/{node}/{device}"),
        };
        filters.iter().any(|filter| covers(unshared(filter), &birth))
    }

    /// `text` is this topic.
    fn route(&self, text: &'a str, mapping: &'a Mapping) -> Route<'a> {
        let (route, layout) = mapping.find(text);
        let needs_usual_tags = route.is_none() || layout.keeps_topic;
        let mut route = route.unwrap_or_default();
        if needs_usual_tags {
            route.tags.extend([("node", self.node), ("device", self.device)]);
        }
        if route.table.is_empty() {
            route.table = self.group.into();
        }
        route.or_first_level(text)
    }

    fn set_online(
        &self,
        is_online: bool,
        text: &str,
        mapping: &Mapping,
        rows: &mut Rows<'_>,
    ) -> Result<(), Reject> {
        // At its arrival time: a will has the timestamp of its connection.
        let Route { table, tags, .. } = self.route(text, mapping);
        rows.put(&table, tags, vec![(ONLINE_FIELD.into(), ScalarRef::Flag(is_online))], None)
    }
}

struct Birth {
    topic: String,
    payload: Vec<u8>,
    declared: Declared,
}

impl Birth {
    fn bytes(&self) -> usize {
        2 * self.topic.len() + self.payload.len() + self.declared.bytes + OVERHEAD_BYTES
    }
}

#[derive(Default)]
struct Node {
    /// By device; the node's own is first.
    births: BTreeMap<String, Birth>,
    bd_seq: Option<u64>,
    /// `None` until the first message since the start.
    next_seq: Option<u8>,
    /// Counted as dead, by a death that may not be of this session.
    is_presumed_dead: bool,
    /// Whether all its messages are subscribed to, so that a gap in `seq` means a loss.
    is_whole: bool,
    schedule: RebirthSchedule,
}

pub(in crate::mqtt) struct Sparkplug {
    /// By the topic of their commands.
    nodes: HashMap<String, Node>,
    bytes: usize,
    may_ask: bool,
    filters: Vec<String>,
    max_frame: usize,
    /// The topics on which a rebirth is to be requested.
    rebirths: Vec<String>,
}

impl Sparkplug {
    pub(super) fn new(may_ask: bool, filters: &[String], max_frame: usize) -> Self {
        Self {
            nodes: HashMap::new(),
            bytes: 0,
            may_ask,
            filters: filters.to_vec(),
            max_frame,
            rebirths: Vec::new(),
        }
    }

    /// The topics and payloads from which [`Self::restore`] rebuilds this state.
    pub fn births(&self) -> impl Iterator<Item = (&str, &[u8])> {
        let births = self.nodes.values().flat_map(|node| node.births.values());
        births.map(|birth| (birth.topic.as_str(), birth.payload.as_slice()))
    }

    /// Applies a birth or death from before a restart.
    pub fn restore(&mut self, text: &str, bytes: &[u8]) {
        if let (Ok(Some(topic)), Ok(payload)) = (Topic::parse(text), unpack(bytes, self.max_frame))
            && self.node(&topic).is_ok()
        {
            // It was reported when it arrived.
            drop(self.apply(&topic, text, bytes, &payload));
        }
    }

    /// The topics and payloads of the rebirth requests that are due at `now`, in ns since the Unix epoch.
    pub fn take_requests(&mut self, now: i64) -> impl Iterator<Item = (String, Vec<u8>)> + '_ {
        self.rebirths.drain(..).map(move |topic| {
            let timestamp = u64::try_from(now / 1_000_000).ok();
            let metric = Metric {
                name: Some("Node Control/Rebirth".into()),
                timestamp,
                datatype: datatype::BOOLEAN,
                value: Some(Value::Boolean(true)),
                ..Metric::default()
            };
            (
                topic,
                Payload { timestamp, metrics: vec![metric], ..Payload::default() }.encode_to_vec(),
            )
        })
    }

    /// Returns whether the message has changed the births.
    pub(super) fn decode(
        &mut self,
        bytes: &[u8],
        mapping: &Mapping,
        rows: &mut Rows<'_>,
    ) -> Result<bool, Reject> {
        let text = rows.topic;
        let Some(topic) = Topic::parse(text)?.filter(|_| !bytes.is_empty()) else {
            rows.stats.add(Count::Ignored, 1);
            return Ok(false);
        };
        let payload = unpack(bytes, self.max_frame)?;
        let node = self.node(&topic)?;
        if topic.kind == Kind::Death && topic.device.is_empty() {
            return self.node_death(&topic, &payload, mapping, rows);
        }
        let is_in_order = node.follow(&topic, payload.seq, rows);
        let has_returned = std::mem::take(&mut node.is_presumed_dead);
        let applied = self.apply(&topic, text, bytes, &payload);
        let node = self.nodes.entry(topic.command()).or_default();
        let declared = node.births.get(topic.device).map(|birth| &birth.declared);
        let is_known = topic.kind != Kind::Data || declared.is_some() && !has_returned;
        let (_, layout) = mapping.find(text);
        let route = topic.route(text, mapping);
        let unknown = Converter::convert(&payload, declared, &route, &layout.quality, rows);
        let unknown = unknown.unwrap_or_else(|reject| {
            rows.reject(reject);
            0
        });
        rows.stats.warn(Count::UnknownMetrics, unknown, || {
            format!("metrics of `{text}` are left out until a birth tells their names and types")
        });
        // Another birth would be no better than this one.
        let lacks_metrics = unknown > 0 && topic.kind == Kind::Data;
        let reason = if lacks_metrics { RebirthReason::Unreadable } else { RebirthReason::Missed };
        if (!is_in_order || !is_known || lacks_metrics)
            && self.may_ask
            && topic.is_birth_in(&self.filters)
            && node.schedule.asks(reason, Instant::now())
        {
            self.rebirths.push(topic.command());
        }
        let marked = match topic.kind {
            Kind::Data => Ok(()),
            kind => topic.set_online(kind == Kind::Birth, text, mapping, rows),
        };
        applied.and(marked).unwrap_or_else(|reject| rows.reject(reject));
        Ok(topic.kind != Kind::Data)
    }

    /// Marks an edge node and its devices as offline, unless the death is the late will of an earlier session.
    fn node_death(
        &mut self,
        topic: &Topic<'_>,
        payload: &Payload,
        mapping: &Mapping,
        rows: &mut Rows<'_>,
    ) -> Result<bool, Reject> {
        let node = self.node(topic)?;
        let lead =
            bd_seq(payload).zip(node.bd_seq).map(|(dead, born)| dead.wrapping_sub(born) % 256);
        // Some libraries count ahead before they announce a clean exit.
        if lead.is_some_and(|lead| lead > 1) {
            rows.stats.add(Count::StaleDeaths, 1);
            return Ok(false);
        }
        node.is_presumed_dead = lead == Some(1);
        let is_certain = !node.is_presumed_dead;
        let devices: Vec<_> = node.births.keys().filter(|it| !it.is_empty()).cloned().collect();
        topic.set_online(false, rows.topic, mapping, rows)?;
        for device in &devices {
            let text = format!("{PREFIX}{}/DDEATH/{}/{device}", topic.group, topic.node);
            Topic { device, ..*topic }.set_online(false, &text, mapping, rows)?;
        }
        if is_certain {
            self.apply(topic, rows.topic, &[], payload)?;
        }
        Ok(is_certain)
    }

    fn node(&mut self, topic: &Topic<'_>) -> Result<&mut Node, Reject> {
        let key = topic.command();
        if !self.nodes.contains_key(&key) {
            self.bytes = reserved(self.bytes, key.len() + OVERHEAD_BYTES)?;
        }
        Ok(self.nodes.entry(key).or_insert_with(|| Node {
            is_whole: topic.is_whole_node_in(&self.filters),
            ..Node::default()
        }))
    }

    /// Updates the births. Those of devices end with any birth or death of their edge node.
    fn apply(
        &mut self,
        topic: &Topic<'_>,
        text: &str,
        bytes: &[u8],
        payload: &Payload,
    ) -> Result<(), Reject> {
        if topic.kind == Kind::Data {
            return Ok(());
        }
        let node = self.nodes.entry(topic.command()).or_default();
        if topic.device.is_empty() {
            self.bytes -=
                std::mem::take(&mut node.births).values().map(Birth::bytes).sum::<usize>();
            node.bd_seq = bd_seq(payload).filter(|_| topic.kind == Kind::Birth);
        }
        self.bytes -= node.births.remove(topic.device).map_or(0, |birth| birth.bytes());
        if topic.kind == Kind::Birth {
            let declared = Declared::of(payload);
            let birth = Birth { topic: text.to_owned(), payload: bytes.to_vec(), declared };
            self.bytes = reserved(self.bytes, birth.bytes())?;
            node.births.insert(topic.device.to_owned(), birth);
        }
        Ok(())
    }
}

impl Node {
    /// Returns whether the message is known to be the next one.
    fn follow(&mut self, topic: &Topic<'_>, seq: Option<u64>, rows: &Rows<'_>) -> bool {
        let Some(seq) = seq.map(|seq| seq as u8) else { return true };
        let expected = self.next_seq.replace(seq.wrapping_add(1));
        if topic.kind == Kind::Birth && topic.device.is_empty() {
            return true;
        }
        if !self.is_whole {
            // Only data that begins without a birth shows that something was missed.
            return expected.is_some() || topic.kind != Kind::Data;
        }
        if let Some(expected) = expected.filter(|expected| *expected != seq) {
            rows.stats.warn(Count::SequenceGaps, 1, || {
                format!(
                    "`{}` has seq {seq} instead of {expected}: messages are missing",
                    rows.topic
                )
            });
        }
        expected == Some(seq)
    }
}

fn reserved(used: usize, more: usize) -> Result<usize, Reject> {
    let text = "the births of all edge nodes take more than 256 MiB: subscribe to fewer groups";
    let total = Some(used + more).filter(|total| *total <= MAX_STATE_BYTES);
    total.ok_or_else(|| Reject::new(Reason::TooLarge, text))
}

/// The number that pairs a birth with its death.
fn bd_seq(payload: &Payload) -> Option<u64> {
    let metric = payload.metrics.iter().find(|it| it.name.as_deref() == Some("bdSeq"))?;
    match metric.value {
        Some(Value::Long(number)) => Some(number),
        Some(Value::Int(number)) => Some(number.into()),
        _ => None,
    }
}
