//! Judges each sample that reaches a reader by its header, and counts those that were lost.
//!
//! Readers share iceoryx2 services, so a sample may come from a writer that matches only another
//! reader. It may also be *early*: its writer has moved to a new publisher, and older samples may
//! still be queued in the previous one. *History* is what a writer resends for late joiners, and
//! all other samples are *live*.

use std::collections::{HashMap, HashSet};

use tidewire_idl::Guid;
use tidewire_qos::Qos;
use tidewire_transport::{EndpointSpec, Prefix, PruneThreshold, SequenceGaps};

use crate::domain::DomainContext;
use crate::history_gaps::HistoryGaps;
use crate::matching::{find_writer, writer_matches};
use crate::presence::Peers;
use crate::reorder::is_early;
use crate::wire::WireMeta;

/// What a reader does with a sample.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ArrivalVerdict {
    Deliver,
    /// The sample is early. Pass it to [`ArrivalTracker::record_live`] once its turn has come.
    Defer,
    Discard,
}

/// What one reader knows of the writers whose samples have arrived.
pub(super) struct ArrivalTracker {
    live_gaps: SequenceGaps,
    history_gaps: HistoryGaps,
    lost: u64,
    /// Whether each writer matches this reader.
    compatible: HashMap<Guid, bool>,
    /// The participants whose samples have arrived.
    sources: HashSet<Prefix>,
    /// The participant of the last sample. Samples arrive in runs, so this saves most look-ups.
    last_source: Option<Prefix>,
    prune_threshold: PruneThreshold,
}

impl ArrivalTracker {
    pub(super) fn new(spec: &EndpointSpec) -> Self {
        Self {
            live_gaps: SequenceGaps::default(),
            history_gaps: HistoryGaps::new(spec),
            lost: 0,
            compatible: HashMap::new(),
            sources: HashSet::new(),
            last_source: None,
            prune_threshold: PruneThreshold::default(),
        }
    }

    pub(super) fn lost(&self) -> u64 {
        self.lost
    }

    /// The last live sequence number of each writer.
    pub(super) fn live_gaps(&self) -> &SequenceGaps {
        &self.live_gaps
    }

    /// Judges a sample for a reader with the `requested` policies, and records it if it is to be
    /// delivered. `header` is `None` if it is invalid.
    #[inline(always)]
    pub(super) fn judge(
        &mut self,
        header: Option<&WireMeta>,
        context: &DomainContext,
        topic_hash: u128,
        requested: &Qos,
    ) -> ArrivalVerdict {
        let Some(header) = header else {
            self.lost += 1;
            return ArrivalVerdict::Discard;
        };
        // The usual case comes first: the next sample of the same writer.
        if header.is_live() && self.live_gaps.follows(Guid(header.writer), header.sequence) {
            return ArrivalVerdict::Deliver;
        }

        let meta = header.read();
        let is_compatible = *self.compatible.entry(meta.writer).or_insert_with(|| {
            if context.is_ignored(meta.writer.prefix()) {
                return false;
            }
            // A departed writer's policies are unknown, so its samples are accepted.
            writer_matches(&context.peers, topic_hash, meta.writer, requested).unwrap_or(true)
        });
        if !is_compatible {
            return ArrivalVerdict::Discard;
        }
        self.record_source(meta.writer.prefix(), &context.peers);

        if meta.is_history() {
            self.lost += self.history_gaps.observe_history(&self.live_gaps, &meta);
            return ArrivalVerdict::Deliver;
        }
        if is_early(header.publisher_start(), self.live_gaps.last(meta.writer)) {
            return ArrivalVerdict::Defer;
        }
        self.record_live(meta.writer, meta.sequence);
        ArrivalVerdict::Deliver
    }

    /// Records a live sample that is being delivered, and counts the gap before it as lost.
    #[inline]
    pub(super) fn record_live(&mut self, writer: Guid, sequence: u64) {
        self.lost += self.history_gaps.observe_live(&mut self.live_gaps, writer, sequence);
    }

    /// Makes a sample's participant count as local, even if it left before any scan found it.
    #[inline]
    fn record_source(&mut self, source: Prefix, peers: &Peers) {
        if self.last_source == Some(source) {
            return;
        }
        self.last_source = Some(source);
        if self.sources.insert(source) {
            peers.remember(&source);
        }
    }

    /// Forgets departed writers, if the tables have grown enough. The reader's queue must be empty,
    /// so that no sample of theirs can follow.
    pub(super) fn prune(&mut self, peers: &Peers, topic_hash: u128) {
        if !self.prune_threshold.is_exceeded(self.compatible.len()) {
            return;
        }
        self.compatible.retain(|writer, _| find_writer(peers, topic_hash, *writer).is_some());

        let remaining = &self.compatible;
        self.live_gaps.retain(|writer| remaining.contains_key(writer));
        self.history_gaps.retain(|writer| remaining.contains_key(writer));
        self.sources.retain(|source| remaining.keys().any(|writer| writer.prefix() == *source));
        self.prune_threshold.reset(remaining.len());
    }

    pub(super) fn largest_table_len(&self) -> usize {
        self.compatible.len().max(self.live_gaps.writers()).max(self.sources.len())
    }
}
