//! What is remembered of each Sparkplug edge node, within a limit on memory.
//!
//! Above all these are the *births* of the node and its devices: the messages that declare their
//! metrics, and that hold until a *death*. Two numbers wrap at 256. `seq` counts the messages of a
//! node, and `bdSeq` its sessions, which pairs a birth with its death.

use std::collections::{BTreeMap, HashMap};

use tidewire_memory::Share;

use super::metrics::DeclaredMetrics;
use super::proto::{Payload, Value};
use super::rebirth::RebirthSchedule;
use super::topic::{MessageKind, SparkplugTopic};
use crate::mqtt::stats::{BrokerCounter, BrokerStats};
use crate::{Reason, Reject};

/// Publishers choose how many nodes and births there are, so their memory is limited.
const STATE_MEMORY: Share = Share::one_in(4).at_most(256 << 20);

/// An estimate of what a node or birth takes beside its contents.
const OVERHEAD_BYTES: usize = 512;

struct Birth {
    /// The message as it has arrived, for the snapshots in the buffer.
    topic: String,
    payload: Vec<u8>,
    declared: DeclaredMetrics,
}

impl Birth {
    fn estimated_bytes(&self) -> usize {
        2 * self.topic.len() + self.payload.len() + self.declared.bytes + OVERHEAD_BYTES
    }
}

/// How the death of a node relates to its last birth.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum DeathMatch {
    /// The two have the same `bdSeq`, or one of them has none.
    Certain,
    /// The death has the next `bdSeq`. Some libraries count ahead before they announce a clean
    /// exit.
    Presumed,
    /// The death is the late will of an earlier session.
    Stale,
}

#[derive(Default)]
pub(super) struct EdgeNode {
    /// The births by device. The node's own has the empty name and so comes first, as it must when
    /// they are restored.
    births: BTreeMap<String, Birth>,
    bd_seq: Option<u64>,
    /// This is `None` until the first numbered message since the start.
    next_seq: Option<u8>,
    /// Whether all its messages are subscribed to, so that a gap in `seq` means a loss.
    is_fully_subscribed: bool,
    /// Whether it was marked as offline by a death that may not be of this session.
    pub is_presumed_dead: bool,
    pub rebirth_schedule: RebirthSchedule,
}

impl EdgeNode {
    /// Returns what the birth of a device has declared. The empty name stands for the node itself.
    pub fn declared(&self, device: &str) -> Option<&DeclaredMetrics> {
        self.births.get(device).map(|birth| &birth.declared)
    }

    pub fn devices(&self) -> impl Iterator<Item = &str> {
        self.births.keys().map(String::as_str).filter(|device| !device.is_empty())
    }

    pub fn match_death(&self, death: &Payload) -> DeathMatch {
        let (Some(at_death), Some(at_birth)) = (bd_seq(death), self.bd_seq) else {
            return DeathMatch::Certain;
        };
        match at_death.wrapping_sub(at_birth) % 256 {
            0 => DeathMatch::Certain,
            1 => DeathMatch::Presumed,
            _ => DeathMatch::Stale,
        }
    }

    /// Notes the `seq` of a message. Returns false if messages before it may have been missed.
    pub fn follow_seq(
        &mut self,
        topic: &SparkplugTopic<'_>,
        seq: Option<u64>,
        stats: &BrokerStats,
    ) -> bool {
        let Some(seq) = seq.map(|seq| seq as u8) else { return true };
        let expected = self.next_seq.replace(seq.wrapping_add(1));

        // The birth of a node begins the count anew.
        if topic.kind == MessageKind::Birth && topic.is_about_node() {
            return true;
        }
        if !self.is_fully_subscribed {
            // Gaps are normal here. Only data that begins without a birth shows that something was
            // missed.
            return expected.is_some() || topic.kind != MessageKind::Data;
        }

        let Some(expected) = expected else { return false };
        if seq != expected {
            stats.add_and_warn(BrokerCounter::SequenceGaps, 1, || {
                format!(
                    "`{}` has seq {seq} instead of {expected}: messages are missing",
                    topic.text
                )
            });
        }
        seq == expected
    }

    /// Applies a birth or death, and ignores data. `payload` is the decoded form of `bytes`.
    ///
    /// # Errors
    /// There is no memory left for a birth. The one that it replaces is forgotten all the same.
    pub fn update_births(
        &mut self,
        topic: &SparkplugTopic<'_>,
        bytes: &[u8],
        payload: &Payload,
        memory: &mut NodeMemory,
    ) -> Result<(), Reject> {
        let is_birth = match topic.kind {
            MessageKind::Data => return Ok(()),
            MessageKind::Birth => true,
            MessageKind::Death => false,
        };

        if topic.is_about_node() {
            // The births of devices end with any birth or death of their node.
            for birth in std::mem::take(&mut self.births).values() {
                memory.release(birth.estimated_bytes());
            }
            self.bd_seq = if is_birth { bd_seq(payload) } else { None };
        } else if let Some(birth) = self.births.remove(topic.device) {
            memory.release(birth.estimated_bytes());
        }

        if is_birth {
            let declared = DeclaredMetrics::from_birth(payload);
            let birth = Birth { topic: topic.text.to_owned(), payload: bytes.to_vec(), declared };
            memory.reserve(birth.estimated_bytes())?;
            self.births.insert(topic.device.to_owned(), birth);
        }
        Ok(())
    }
}

/// All edge nodes that have sent a message.
#[derive(Default)]
pub(super) struct EdgeNodes {
    by_command_topic: HashMap<String, EdgeNode>,
}

impl EdgeNodes {
    /// Returns the node of a topic. `filters` are the subscriptions that messages come from.
    pub fn get_or_add(
        &mut self,
        topic: &SparkplugTopic<'_>,
        filters: &[String],
        memory: &mut NodeMemory,
    ) -> Result<&mut EdgeNode, Reject> {
        let key = topic.command_topic();
        if !self.by_command_topic.contains_key(&key) {
            memory.reserve(key.len() + OVERHEAD_BYTES)?;
        }
        Ok(self.by_command_topic.entry(key).or_insert_with(|| EdgeNode {
            is_fully_subscribed: topic.is_whole_node_in(filters),
            ..EdgeNode::default()
        }))
    }

    /// Returns the topic and the payload of each birth that still holds.
    pub fn births(&self) -> impl Iterator<Item = (&str, &[u8])> {
        let births = self.by_command_topic.values().flat_map(|node| node.births.values());
        births.map(|birth| (birth.topic.as_str(), birth.payload.as_slice()))
    }
}

/// Counts the memory of all nodes and births towards [`STATE_MEMORY`].
#[derive(Default)]
pub(super) struct NodeMemory {
    used_bytes: usize,
}

impl NodeMemory {
    fn reserve(&mut self, bytes: usize) -> Result<(), Reject> {
        if self.used_bytes + bytes > STATE_MEMORY.bytes() {
            let text =
                "the births of all edge nodes take too much memory: subscribe to fewer groups";
            return Err(Reject::new(Reason::TooLarge, text));
        }
        self.used_bytes += bytes;
        Ok(())
    }

    fn release(&mut self, bytes: usize) {
        self.used_bytes -= bytes;
    }
}

fn bd_seq(payload: &Payload) -> Option<u64> {
    match payload.value_of("bdSeq")? {
        Value::Long(number) => Some(*number),
        Value::Int(number) => Some((*number).into()),
        _ => None,
    }
}
