//! What the bridge knows of one local writer.
//!
//! Shared memory delivers samples before discovery has listed their writer, and ROS 2 tells a
//! writer's node and type later still. So a writer's first samples are held until its feed can be
//! described, or for a few seconds at most.
//!
//! A topic may have several readers, and more than one can match a writer. The writer's *own
//! reader* is the one that requests just what the writer offers. Until that has matched, samples
//! are *borrowed* from the others.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use tidewire_bus::{EndpointInfo, now_ns};
use tidewire_idl::{KeyHash, Sample, SampleInfo, TypeHandle};
use tidewire_memory::Charge;
use tidewire_qos::{Durability, History, Qos};
use tidewire_ros::Graph;

use crate::log::checkpoint::WriterProgress;

/// How long samples wait for the discovery of their writer. One that has come and gone quickly is
/// never discovered.
const DISCOVERY_TIMEOUT: Duration = Duration::from_secs(2);

/// A writer sends its history in one go, so this long after the first sample its depth can be told.
const HISTORY_WINDOW: Duration = Duration::from_millis(50);

/// Beyond this many held bytes a writer waits for nothing more.
const MAX_HELD_BYTES: usize = 64 << 20;

pub struct LocalWriter {
    /// `None` until discovery has listed it.
    pub endpoint: Option<EndpointInfo>,
    /// Whether `endpoint` is taken from another writer, since this one was never discovered.
    pub is_presumed: bool,
    /// The index of the writer's own reader among those of its topic.
    pub reader: Option<usize>,
    pub ty: Option<TypeHandle>,
    /// The ROS 2 node that has the writer.
    pub node: Option<Arc<str>>,
    /// Whether its node or its type may still come.
    pub awaits_ros: bool,
    pub assignment: Option<Assignment>,
    /// Since when discovery does not list it any more.
    pub gone_since: Option<Instant>,
    /// Whether any reader has delivered a sample of it.
    pub has_delivered: bool,
    first_seen: Instant,
    /// The same in ns since 1970. Samples that were written earlier are history.
    first_seen_ns: i64,

    /// The samples that wait for an assignment.
    held: Vec<HeldSample>,
    held_bytes: usize,
    /// Counts `held_bytes` against the process's memory budget.
    charge: Charge,
    held_since: Option<Instant>,

    /// Whether its own reader has delivered a sample.
    has_own_sample: bool,
    /// The last sequence number that was taken from another reader before that.
    borrowed_until: u64,
}

/// Where a writer's samples go.
#[derive(Clone, Copy)]
pub struct Assignment {
    /// The index of the inlet, which leads into the writer's feed.
    pub inlet: usize,
    /// The samples up to here were in the log already when the writer was assigned.
    pub logged: Option<WriterProgress>,
    /// Whether the writer was away since, or something that describes it has changed.
    pub is_outdated: bool,
}

impl Assignment {
    /// Whether a sample is a repeat of one from before the assignment.
    pub fn was_logged(&self, info: &SampleInfo) -> bool {
        self.logged.is_some_and(|logged| logged.includes(info))
    }
}

pub struct HeldSample {
    /// The index of the reader that has delivered the sample.
    pub reader: usize,
    pub sample: Sample,
}

impl LocalWriter {
    pub fn new() -> Self {
        Self {
            endpoint: None,
            is_presumed: false,
            reader: None,
            ty: None,
            node: None,
            awaits_ros: false,
            assignment: None,
            gone_since: None,
            has_delivered: false,
            first_seen: Instant::now(),
            first_seen_ns: now_ns(),
            held: Vec::new(),
            held_bytes: 0,
            charge: Charge::default(),
            held_since: None,
            has_own_sample: false,
            borrowed_until: 0,
        }
    }

    /// The time since it was first seen.
    pub fn age(&self) -> Duration {
        self.first_seen.elapsed()
    }

    /// Takes over what discovery says now. A participant's name may be discovered after its
    /// writers, and a writer may change its lifespan while it lives.
    pub fn update(&mut self, listed: &EndpointInfo) {
        let Some(known) = &mut self.endpoint else { return };
        let is_renamed = self.node.is_none() && known.participant_name != listed.participant_name;
        if is_renamed || known.qos.lifespan != listed.qos.lifespan {
            known.participant_name = listed.participant_name.clone();
            known.qos.lifespan = listed.qos.lifespan;
            self.mark_outdated();
        }
    }

    /// Requests a new assignment, since the writer's feed or its listing may change.
    pub fn mark_outdated(&mut self) {
        if let Some(assignment) = &mut self.assignment {
            assignment.is_outdated = true;
        }
    }

    /// Whether the writer has no current assignment, and may still have samples to forward.
    pub fn needs_assignment(&self) -> bool {
        let is_alive = self.gone_since.is_none() || self.has_held();
        is_alive && self.assignment.is_none_or(|assignment| assignment.is_outdated)
    }

    /// Whether its samples may come through shared memory.
    pub fn may_share_memory(&self) -> bool {
        self.endpoint.as_ref().is_none_or(|endpoint| endpoint.local || self.is_presumed)
    }

    /// The writer's collection point, which is its node or else its participant.
    pub fn point(&self) -> Option<&Arc<str>> {
        self.node.as_ref().or(self.endpoint.as_ref().map(|endpoint| &endpoint.participant_name))
    }

    pub fn hold(&mut self, reader: usize, sample: Sample) {
        // The payload may lie in memory that its writer needs back.
        let payload = Bytes::copy_from_slice(&sample.payload);
        self.held_bytes += payload.len();
        self.charge.set(self.held_bytes);
        self.held_since.get_or_insert_with(Instant::now);
        self.held.push(HeldSample { reader, sample: Sample { payload, info: sample.info } });
    }

    pub fn has_held(&self) -> bool {
        !self.held.is_empty()
    }

    /// The source time of its first held sample.
    pub fn first_held_time(&self) -> Option<i64> {
        self.held.first().map(|held| held.sample.info.source_time)
    }

    pub fn take_held(&mut self) -> Vec<HeldSample> {
        self.held_bytes = 0;
        self.charge.set(0);
        self.held_since = None;
        std::mem::take(&mut self.held)
    }

    /// The newest reader that has delivered a held sample, and the point of its last one.
    pub fn last_held(&self) -> Option<(usize, &Arc<str>)> {
        let held = self.held.iter().max_by_key(|held| held.reader)?;
        Some((held.reader, &held.sample.info.point))
    }

    /// Whether enough is known to describe its feed, or waiting longer would do more harm.
    pub fn is_ready(&self) -> bool {
        if self.held_bytes > MAX_HELD_BYTES || !self.charge.has_room() {
            return true;
        }
        if self.endpoint.is_none() {
            return self.has_held() && self.age() > DISCOVERY_TIMEOUT;
        }
        if self.awaits_ros && self.age() < Graph::TIMEOUT {
            return false;
        }
        if !self.keeps_history() {
            return true;
        }

        // The depth of the history shows only once the writer has served that.
        let Some(since) = self.held_since else { return false };
        let is_serving_history = self.held.first().is_some_and(|held| self.is_history(held));
        since.elapsed() > HISTORY_WINDOW || !is_serving_history
    }

    fn is_history(&self, held: &HeldSample) -> bool {
        held.sample.info.source_time < self.first_seen_ns
    }

    fn keeps_history(&self) -> bool {
        self.endpoint
            .as_ref()
            .is_some_and(|endpoint| endpoint.qos.durability > Durability::Volatile)
    }

    /// The QoS that the writer offers. DDS does not announce the depth, but that is at least what
    /// the writer has served as history.
    pub fn offered(&self) -> Option<Qos> {
        let mut qos = self.endpoint.as_ref()?.qos.clone();
        let mut served: HashMap<KeyHash, u32> = HashMap::new();
        for held in &self.held {
            if Some(held.reader) == self.reader && self.is_history(held) {
                *served.entry(held.sample.info.key).or_default() += 1;
            }
        }

        if let History::KeepLast(depth) = &mut qos.history
            && self.keeps_history()
        {
            *depth = served.into_values().fold(*depth, u32::max);
        }
        Some(qos)
    }

    /// Notes a sample from one of the topic's readers. Returns whether it is to be forwarded, and
    /// has not been before.
    ///
    /// A reader that requests less gets the writer's samples, too. They count only until the
    /// writer's own reader has matched.
    pub fn admit(&mut self, reader: usize, sample: &Sample) -> bool {
        let sequence = sample.info.sequence;
        if Some(reader) == self.reader {
            self.has_own_sample = true;
            // A sample without a sequence number is never borrowed.
            return sequence == 0 || sequence > self.borrowed_until;
        }

        // Nothing is borrowed of a writer with a history, since its own reader gets that with these
        // samples in it.
        if self.has_own_sample || self.keeps_history() || sequence <= self.borrowed_until {
            return false;
        }
        self.borrowed_until = sequence;
        true
    }
}
