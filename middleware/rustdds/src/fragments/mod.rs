//! Reassembles fragmented samples in place of RustDDS, within a limit in bytes.
//!
//! RustDDS limits its reassembly buffers and its receive cache by count, so one camera costs
//! gigabytes. Each datagram therefore passes through here first. The payload of its fragments is
//! kept here, and RustDDS gets fragments of 8 bytes with the same numbers. It still orders,
//! acknowledges and requests them, and delivers a *placeholder* that identifies the real sample.
//! See `docs/decisions/0031-reassembly.md`.
//!
//! A sample is *held* from its first fragment until all local readers have exchanged their
//! placeholders for it. Then it is *released*. This file connects the parts: `interception` and
//! `datagram` bring the fragments, `writer` holds and limits the samples of one remote writer, and
//! `history` keeps released ones for later readers. A local reader is identified by its *token*.

mod datagram;
mod history;
mod interception;
mod sample;
#[cfg(test)]
mod tests;
mod wire;
mod writer;

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_idl::Guid;
use tidewire_transport::dds::DdsEvent;

use self::datagram::{FragmentSink, Replacement};
use self::history::DurableHistory;
pub(crate) use self::interception::Interception;
use self::sample::HeldSample;
use self::wire::Fragment;
use self::writer::{RemoteWriter, WriterAnnouncement};
use crate::cache::BURST_BYTES;

/// Identifies a sample in its placeholder.
type SampleId = u32;

/// The id in a placeholder that stands for no sample, since all readers are past it.
const NO_SAMPLE: SampleId = 0;

/// The encapsulation header of a placeholder, from the vendor-specific range. The sample's id
/// follows it.
pub(crate) const PLACEHOLDER: [u8; 4] = [0x80, b'T', 0, 0];

/// The size of the fragments that RustDDS gets. The first holds the header and the id, and the
/// others are ignored.
const PLACEHOLDER_FRAGMENT_BYTES: usize = PLACEHOLDER.len() + size_of::<SampleId>();

/// The fragmented samples of one participant.
#[derive(Default)]
pub(crate) struct Reassembler {
    state: Mutex<ReassemblyState>,
}

impl Reassembler {
    /// Rewrites a received datagram in place, and returns its new length.
    pub fn rewrite(&self, datagram: &mut [u8]) -> usize {
        datagram::rewrite(datagram, self)
    }

    /// Learns the topic and QoS of writers, and which of them are lost.
    pub fn on_discovery(&self, event: &DdsEvent) {
        let mut state = self.state.lock();
        match event {
            DdsEvent::WriterFound(found) => {
                let writer = state.writers.entry(found.guid).or_default();
                writer.announcement = Some(WriterAnnouncement::of(found));
            }
            DdsEvent::EndpointLost(guid) => {
                if let Some(writer) = state.writers.get_mut(guid) {
                    writer.mark_lost();
                }
            }
            DdsEvent::ParticipantLost(prefix) => {
                for (guid, writer) in &mut state.writers {
                    if guid.prefix() == *prefix {
                        writer.mark_lost();
                    }
                }
            }
            _ => {}
        }
    }

    /// Advances the timeouts. Call it once a second, after draining the readers.
    pub fn tick(&self) {
        let mut state = self.state.lock();
        for writer in state.writers.values_mut() {
            writer.tick();
        }
        state.forget_gone_writers();
        state.prune_index();
    }

    /// Registers a local reader.
    ///
    /// IMPORTANT: call this before RustDDS creates the reader, or its first samples may be freed
    /// before it takes them.
    pub fn register_reader(
        self: &Arc<Self>,
        token: usize,
        topic: &str,
        is_reliable: bool,
    ) -> RegisteredReader {
        let reader = LocalReader { is_reliable };
        self.state.lock().topics.entry(topic.to_owned()).or_default().readers.insert(token, reader);
        RegisteredReader { reassembler: self.clone(), token, topic: topic.to_owned() }
    }
}

impl FragmentSink for Reassembler {
    fn on_fragment(&self, fragment: &Fragment<'_>) -> Option<Replacement> {
        self.state.lock().add_fragment(fragment)
    }

    fn on_obsolete(&self, writer: Guid, sequences: Range<u64>) {
        if let Some(writer) = self.state.lock().writers.get_mut(&writer) {
            writer.mark_obsolete(sequences);
        }
    }
}

/// A local reader, for which samples are held until it has taken them or is dropped.
pub(crate) struct RegisteredReader {
    reassembler: Arc<Reassembler>,
    token: usize,
    topic: String,
}

impl RegisteredReader {
    /// The payload that the body of a placeholder stands for, unless it was evicted.
    pub fn take(&self, placeholder: &[u8]) -> Option<Bytes> {
        let id = SampleId::from_le_bytes(*placeholder.first_chunk()?);
        let mut state = self.reassembler.state.lock();
        if let Some(payload) = state.take_held(id, &self.topic, self.token) {
            return Some(payload);
        }
        state.topics.get(&self.topic)?.history.get(id)
    }
}

impl Drop for RegisteredReader {
    fn drop(&mut self) {
        if let Some(topic) = self.reassembler.state.lock().topics.get_mut(&self.topic) {
            topic.readers.remove(&self.token);
        }
    }
}

#[derive(Default)]
struct ReassemblyState {
    writers: HashMap<Guid, RemoteWriter>,
    topics: HashMap<String, LocalTopic>,
    /// Where each held sample is. An entry outlives its sample until the next tick.
    index: HashMap<SampleId, SampleLocation>,
    last_id: SampleId,
}

struct SampleLocation {
    writer: Guid,
    sequence: u64,
}

impl ReassemblyState {
    /// Returns what RustDDS gets for the fragment, or `None` if it gets nothing.
    fn add_fragment(&mut self, fragment: &Fragment<'_>) -> Option<Replacement> {
        let writer = self.writers.entry(fragment.writer).or_default();
        if let Some(id) = writer.id_of_released(fragment.sequence) {
            return writer.replace_repeated(id, fragment);
        }
        if writer.id_of_held(fragment.sequence).is_some() {
            return writer.insert(fragment);
        }

        // The fragment begins a new sample.
        let is_reliable = match &writer.announcement {
            Some(announcement) => {
                // Multicast also brings topics that have no reader here.
                let topic = self.topics.get(&announcement.topic)?;
                if topic.readers.is_empty() {
                    return None;
                }
                announcement.is_reliable && topic.readers.values().any(|reader| reader.is_reliable)
            }
            // Until discovery tells more, none of the writer's samples may be lost.
            None => true,
        };
        let id = self.last_id.checked_add(1).unwrap_or(NO_SAMPLE + 1);
        if !writer.admit(id, fragment, is_reliable) {
            return None;
        }

        self.last_id = id;
        self.index
            .insert(id, SampleLocation { writer: fragment.writer, sequence: fragment.sequence });
        writer.insert(fragment)
    }

    /// Gives a complete, held sample to a reader, and releases it if that was the last one.
    fn take_held(&mut self, id: SampleId, topic_name: &str, token: usize) -> Option<Bytes> {
        let topic = self.topics.get_mut(topic_name)?;
        let location = self.index.get(&id)?;
        let writer = self.writers.get_mut(&location.writer)?;
        if !writer.may_write(topic_name) {
            return None;
        }
        // The sample may have been evicted, and have begun again with another id.
        let sample = writer.sample_mut(location.sequence).filter(|sample| sample.id == id)?;
        let payload = sample.take(token)?;

        if !topic.readers_awaiting(sample).any(|reader| reader.is_reliable) {
            sample.is_evictable = true;
        }
        if topic.readers_awaiting(sample).next().is_none() {
            writer.release(location.sequence, id);
            if writer.may_be_durable() {
                topic.history.push(id, payload.clone());
            }
        }
        Some(payload)
    }

    /// Forgets the writers that are lost or were never discovered, except the latest that hold
    /// samples.
    ///
    /// A writer may return after an outage, and RustDDS does not request again what it has
    /// received. So the samples of those that went last are kept, within one limit for all.
    fn forget_gone_writers(&mut self) {
        let mut gone: Vec<_> = self.writers.iter().filter(|(_, writer)| writer.is_gone()).collect();
        gone.sort_unstable_by_key(|(guid, writer)| (writer.idle_ticks, writer.held_bytes, **guid));

        let mut total_bytes = 0;
        let mut forgotten = Vec::new();
        for (guid, writer) in gone {
            total_bytes += writer.held_bytes;
            if writer.held_bytes == 0 || total_bytes > BURST_BYTES {
                forgotten.push(*guid);
            }
        }

        for guid in forgotten {
            self.writers.remove(&guid);
        }
    }

    fn prune_index(&mut self) {
        self.index.retain(|id, location| {
            let writer = self.writers.get(&location.writer);
            writer.is_some_and(|writer| writer.id_of_held(location.sequence) == Some(*id))
        });
    }
}

/// A topic that has, or has had, a reader in this participant.
#[derive(Default)]
struct LocalTopic {
    /// The readers by their tokens.
    readers: BTreeMap<usize, LocalReader>,
    history: DurableHistory,
}

struct LocalReader {
    is_reliable: bool,
}

impl LocalTopic {
    /// The readers that have not taken a sample yet.
    fn readers_awaiting(&self, sample: &HeldSample) -> impl Iterator<Item = &LocalReader> {
        self.readers
            .iter()
            .filter(|(token, _)| !sample.is_taken_by(**token))
            .map(|(_, reader)| reader)
    }
}
