//! What the intake knows of one local writer.
//!
//! Shared memory delivers samples before discovery has listed their writer, and ROS 2 tells a writer's node and type later still.
//! So a writer's first samples are held until its feed can be described, or for a few seconds at most.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use tidewire_bus::{EndpointInfo, now_ns};
use tidewire_idl::{KeyHash, Sample, TypeHandle};
use tidewire_memory::Charge;
use tidewire_qos::{Durability, History, Qos};
use tidewire_ros::Graph;

use crate::log::checkpoint::WriterProgress;

/// How long samples wait for the discovery of their writer. One that has come and gone quickly is never discovered.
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
    /// The index of the reader that requests what it offers.
    pub reader: Option<usize>,
    pub ty: Option<TypeHandle>,
    /// Its ROS 2 node.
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
    /// Samples with the index of the reader that has delivered them, and since when there are any.
    held: Vec<(usize, Sample)>,
    held_bytes: usize,
    charge: Charge,
    held_since: Option<Instant>,
    /// Whether its own reader has delivered a sample.
    has_own_sample: bool,
    /// The last sequence number that was taken from another reader before that.
    borrowed_until: u64,
}

/// Where a writer's samples go.
pub struct Assignment {
    pub inlet: usize,
    /// The samples up to here were in the log already when the writer was assigned.
    pub logged: Option<WriterProgress>,
    /// Whether it was away since, or something that describes it has changed.
    pub is_outdated: bool,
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

    /// A participant's name may be discovered after its writers, and a writer may change its lifespan while it lives.
    pub fn update(&mut self, listed: &EndpointInfo) {
        let Some(known) = &mut self.endpoint else { return };
        let is_renamed = self.node.is_none() && known.participant_name != listed.participant_name;
        if is_renamed || known.qos.lifespan != listed.qos.lifespan {
            known.participant_name = listed.participant_name.clone();
            known.qos.lifespan = listed.qos.lifespan;
            self.mark_outdated();
        }
    }

    /// Has it assigned again, since its feed or its listing may change.
    pub fn mark_outdated(&mut self) {
        if let Some(assignment) = &mut self.assignment {
            assignment.is_outdated = true;
        }
    }

    /// Whether its samples may come through shared memory.
    pub fn may_share_memory(&self) -> bool {
        self.endpoint.as_ref().is_none_or(|endpoint| endpoint.local || self.is_presumed)
    }

    /// Its collection point.
    pub fn point(&self) -> Option<&Arc<str>> {
        self.node.as_ref().or(self.endpoint.as_ref().map(|endpoint| &endpoint.participant_name))
    }

    pub fn hold(&mut self, reader: usize, sample: Sample) {
        // The payload may lie in memory that its writer needs back.
        let payload = Bytes::copy_from_slice(&sample.payload);
        self.held_bytes += payload.len();
        self.charge.set(self.held_bytes);
        self.held_since.get_or_insert_with(Instant::now);
        self.held.push((reader, Sample { payload, info: sample.info }));
    }

    pub fn has_held(&self) -> bool {
        !self.held.is_empty()
    }

    /// The source time of its first held sample.
    pub fn first_held_time(&self) -> Option<i64> {
        self.held.first().map(|(_, sample)| sample.info.source_time)
    }

    pub fn take_held(&mut self) -> Vec<(usize, Sample)> {
        self.held_bytes = 0;
        self.charge.set(0);
        self.held_since = None;
        std::mem::take(&mut self.held)
    }

    /// The last reader that has delivered a held sample, and that sample's point.
    pub fn last_held(&self) -> Option<(usize, &Arc<str>)> {
        let (reader, sample) = self.held.iter().max_by_key(|(reader, _)| *reader)?;
        Some((*reader, &sample.info.point))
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
        let Some(since) = self.held_since else { return false };
        let is_history =
            |(_, sample): &(usize, Sample)| sample.info.source_time < self.first_seen_ns;
        since.elapsed() > HISTORY_WINDOW || !self.held.first().is_some_and(is_history)
    }

    fn keeps_history(&self) -> bool {
        self.endpoint.as_ref().is_some_and(|it| it.qos.durability > Durability::Volatile)
    }

    /// What it offers. DDS does not announce the depth, but that is at least what the writer has served as history.
    pub fn offered(&self) -> Option<Qos> {
        let mut qos = self.endpoint.as_ref()?.qos.clone();
        let mut served: HashMap<KeyHash, u32> = HashMap::new();
        for (reader, Sample { info, .. }) in &self.held {
            if Some(*reader) == self.reader && info.source_time < self.first_seen_ns {
                *served.entry(info.key).or_default() += 1;
            }
        }
        if let History::KeepLast(depth) = &mut qos.history
            && self.keeps_history()
        {
            *depth = served.into_values().fold(*depth, u32::max);
        }
        Some(qos)
    }

    /// Whether a sample from one of the topic's readers is to be forwarded, and has not been before.
    ///
    /// A reader that requests less gets the writer's samples, too. They count only until the writer's own reader has matched.
    pub fn accepts(&mut self, reader: usize, sample: &Sample) -> bool {
        let sequence = sample.info.sequence;
        if Some(reader) == self.reader {
            self.has_own_sample = true;
            return sequence == 0 || sequence > self.borrowed_until;
        }
        // The own reader gets the history, with these samples in it.
        if self.has_own_sample || self.keeps_history() || sequence <= self.borrowed_until {
            return false;
        }
        self.borrowed_until = sequence;
        true
    }
}
