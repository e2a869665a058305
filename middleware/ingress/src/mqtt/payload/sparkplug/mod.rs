//! Converts messages of Sparkplug B (Sparkplug 3.0) to rows.
//!
//! An *edge node* publishes for itself and for the *devices* behind it. Each of them begins with a
//! *birth*, which declares its `metrics`, goes on with data that may be unreadable without that
//! birth, and ends with a *death*. The death of a node is usually its MQTT will, which the broker
//! publishes. The decoder keeps the births in `nodes`, and asks for a `rebirth` if it has missed
//! something.

mod metrics;
mod nodes;
mod proto;
mod rebirth;
#[cfg(test)]
mod tests;
mod topic;
mod unpack;

use std::time::Instant;

use tidewire_types::line::ScalarRef;

pub(super) use topic::PREFIX;

use super::rows::RowEmitter;
use crate::Reject;
use crate::mqtt::mapping::TopicMapping;
use crate::mqtt::stats::BrokerCounter;
use metrics::{DeclaredMetrics, emit_metrics};
use nodes::{DeathMatch, EdgeNodes, NodeMemory};
use proto::Payload;
use rebirth::RebirthReason;
use topic::{MessageKind, SparkplugTopic};
use unpack::unpack;

/// The field that a birth sets to true, and a death to false.
const ONLINE_FIELD: &str = "online";

pub(in crate::mqtt) struct SparkplugDecoder {
    nodes: EdgeNodes,
    memory: NodeMemory,
    may_request_rebirths: bool,
    /// The subscriptions that the messages come from.
    filters: Vec<String>,
    max_frame: usize,
    /// The topics on which a rebirth is to be requested.
    due_rebirths: Vec<String>,
}

impl SparkplugDecoder {
    pub(super) fn new(may_request_rebirths: bool, filters: &[String], max_frame: usize) -> Self {
        Self {
            nodes: EdgeNodes::default(),
            memory: NodeMemory::default(),
            may_request_rebirths,
            filters: filters.to_vec(),
            max_frame,
            due_rebirths: Vec::new(),
        }
    }

    /// Returns the topics and payloads from which [`Self::restore`] rebuilds this state.
    pub fn births(&self) -> impl Iterator<Item = (&str, &[u8])> {
        self.nodes.births()
    }

    /// Applies a birth or death from before a restart. Its errors were reported when it arrived.
    pub fn restore(&mut self, topic: &str, bytes: &[u8]) {
        if let Ok(Some(topic)) = SparkplugTopic::parse(topic)
            && let Ok(payload) = unpack(bytes, self.max_frame)
            && let Ok(node) = self.nodes.get_or_add(&topic, &self.filters, &mut self.memory)
        {
            let _ = node.update_births(&topic, bytes, &payload, &mut self.memory);
        }
    }

    /// Returns the topic and the payload of each rebirth request that is due. `now` is in ns since
    /// the Unix epoch.
    pub fn take_rebirth_requests(
        &mut self,
        now: i64,
    ) -> impl Iterator<Item = (String, Vec<u8>)> + '_ {
        self.due_rebirths.drain(..).map(move |topic| (topic, rebirth::encode_request(now)))
    }

    /// Emits the rows of a message, and returns whether it has changed the births.
    pub(super) fn decode(
        &mut self,
        bytes: &[u8],
        mapping: &TopicMapping,
        rows: &mut RowEmitter<'_>,
    ) -> Result<bool, Reject> {
        let topic = match SparkplugTopic::parse(rows.topic)? {
            Some(topic) if !bytes.is_empty() => topic,
            _ => {
                rows.stats.add(BrokerCounter::Ignored, 1);
                return Ok(false);
            }
        };

        let payload = unpack(bytes, self.max_frame)?;
        if topic.kind == MessageKind::Death && topic.is_about_node() {
            return self.handle_node_death(&topic, &payload, mapping, rows);
        }
        self.handle_live_message(&topic, bytes, &payload, mapping, rows)?;
        Ok(topic.kind != MessageKind::Data)
    }

    /// Handles what a living node sends: a birth, data, or the death of a device.
    fn handle_live_message(
        &mut self,
        topic: &SparkplugTopic<'_>,
        bytes: &[u8],
        payload: &Payload,
        mapping: &TopicMapping,
        rows: &mut RowEmitter<'_>,
    ) -> Result<(), Reject> {
        let node = self.nodes.get_or_add(topic, &self.filters, &mut self.memory)?;
        let is_in_order = node.follow_seq(topic, payload.seq, rows.stats);
        let was_presumed_dead = std::mem::take(&mut node.is_presumed_dead);

        // A birth is stored first, so that its own metrics are read with it. If that fails, they
        // are still emitted.
        let update_result = node.update_births(topic, bytes, payload, &mut self.memory);
        let declared = node.declared(topic.device);
        let unknown_metrics = emit_and_report(topic, payload, declared, mapping, rows);

        // Only data can lack a birth. If a birth is unreadable, another would be no better.
        let is_data = topic.kind == MessageKind::Data;
        let lacks_birth = is_data && (declared.is_none() || was_presumed_dead);
        let rebirth_reason = if is_data && unknown_metrics > 0 {
            Some(RebirthReason::Unreadable)
        } else if lacks_birth || !is_in_order {
            Some(RebirthReason::Missed)
        } else {
            None
        };
        if let Some(reason) = rebirth_reason
            && self.may_request_rebirths
            && topic.is_birth_in(&self.filters)
            && node.rebirth_schedule.try_request(reason, Instant::now())
        {
            self.due_rebirths.push(topic.command_topic());
        }

        let online_result = if is_data { Ok(()) } else { emit_online(topic, mapping, rows) };
        if let Err(reject) = update_result.and(online_result) {
            rows.reject(reject);
        }
        Ok(())
    }

    /// Marks an edge node and its devices as offline, unless the death is the late will of an
    /// earlier session. Returns whether their births have ended.
    fn handle_node_death(
        &mut self,
        topic: &SparkplugTopic<'_>,
        payload: &Payload,
        mapping: &TopicMapping,
        rows: &mut RowEmitter<'_>,
    ) -> Result<bool, Reject> {
        let node = self.nodes.get_or_add(topic, &self.filters, &mut self.memory)?;
        let death = node.match_death(payload);
        if death == DeathMatch::Stale {
            rows.stats.add(BrokerCounter::StaleDeaths, 1);
            return Ok(false);
        }
        node.is_presumed_dead = death == DeathMatch::Presumed;

        emit_online(topic, mapping, rows)?;
        for device in node.devices() {
            // The row of a device goes where a death of its own would.
            let text = format!("{PREFIX}{}/DDEATH/{}/{device}", topic.group, topic.node);
            emit_online(&SparkplugTopic { text: &text, device, ..*topic }, mapping, rows)?;
        }

        // A node that is only presumed dead keeps its births, in case its data goes on.
        if node.is_presumed_dead {
            return Ok(false);
        }
        node.update_births(topic, &[], payload, &mut self.memory)?;
        Ok(true)
    }
}

/// Emits the metrics of a message, and reports what is left out. Returns the number of metrics that
/// need a birth to be read.
fn emit_and_report(
    topic: &SparkplugTopic<'_>,
    payload: &Payload,
    declared: Option<&DeclaredMetrics>,
    mapping: &TopicMapping,
    rows: &mut RowEmitter<'_>,
) -> u64 {
    let (_, layout) = mapping.find(topic.text);
    match emit_metrics(payload, declared, &topic.route(mapping), &layout.quality, rows) {
        Ok(unknown_metrics) => {
            let topic = topic.text;
            rows.stats.add_and_warn(BrokerCounter::UnknownMetrics, unknown_metrics, || {
                format!(
                    "metrics of `{topic}` are left out until a birth tells their names and types"
                )
            });
            unknown_metrics
        }
        Err(reject) => {
            rows.reject(reject);
            0
        }
    }
}

/// Emits the [`ONLINE_FIELD`] of a birth or death. The row gets its arrival time, because the
/// timestamp of a will is that of its connection.
fn emit_online(
    topic: &SparkplugTopic<'_>,
    mapping: &TopicMapping,
    rows: &mut RowEmitter<'_>,
) -> Result<(), Reject> {
    let route = topic.route(mapping);
    let is_online = topic.kind == MessageKind::Birth;
    let fields = vec![(ONLINE_FIELD.into(), ScalarRef::Flag(is_online))];
    rows.put(&route.table, route.tags, fields, None)
}
