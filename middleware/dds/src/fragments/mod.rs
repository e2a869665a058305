//! Reassembles fragmented samples in place of RustDDS, within a limit in bytes.
//!
//! RustDDS limits its reassembly buffers and its receive cache by count, so one camera costs gigabytes. Each datagram
//! therefore passes through here first. The payload of its fragments is kept here, and RustDDS gets fragments of 8 bytes with
//! the same numbers. It still orders, acknowledges and requests them, and delivers a *placeholder* that identifies the real
//! sample. See `docs/decisions/0031-reassembly.md`.

mod datagram;
mod history;
mod sample;
#[cfg(test)]
mod tests;
mod writer;

use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::{Mutex, RwLock};
use tidewire_idl::Guid;
use tidewire_transport::dds::DdsEvent;

pub(crate) use self::datagram::PLACEHOLDER;
use self::datagram::{Fragment, Receiver, Replacement};
use self::history::History;
use self::writer::{Announcement, Writer};
use crate::cache::BURST_BYTES;
use crate::health::Threads;

/// Identifies a sample in its placeholder.
type SampleId = u32;

/// The id in a placeholder that stands for no sample, since all readers are past it.
const RELEASED: SampleId = 0;

/// The fragmented samples of one participant.
#[derive(Default)]
pub(crate) struct Fragments(Mutex<State>);

#[derive(Default)]
struct State {
    writers: HashMap<Guid, Writer>,
    topics: HashMap<String, Topic>,
    /// The writer and sequence number of each sample. [`Fragments::tick`] removes stale entries.
    index: HashMap<SampleId, (Guid, u64)>,
    last_id: SampleId,
}

#[derive(Default)]
struct Topic {
    /// Whether each local reader is RELIABLE, by its token.
    readers: BTreeMap<usize, bool>,
    history: History,
}

impl Fragments {
    /// Rewrites a received datagram in place, and returns its new length.
    pub fn rewrite(&self, datagram: &mut [u8]) -> usize {
        datagram::rewrite(datagram, &mut &self.0)
    }

    /// Learns the topic and QoS of writers.
    pub fn follow(&self, event: &DdsEvent) {
        let writers = &mut self.0.lock().writers;
        match event {
            DdsEvent::WriterFound(found) => {
                writers.entry(found.guid).or_default().announcement = Some(Announcement::of(found));
            }
            DdsEvent::EndpointLost(guid) => {
                writers.get_mut(guid).into_iter().for_each(Writer::lose)
            }
            DdsEvent::ParticipantLost(prefix) => {
                let lost = writers.iter_mut().filter(|(guid, _)| guid.prefix() == *prefix);
                lost.for_each(|(_, writer)| writer.lose());
            }
            _ => {}
        }
    }

    /// Advances the timeouts. Call it once a second, after draining the readers.
    pub fn tick(&self) {
        let State { writers, index, .. } = &mut *self.0.lock();
        writers.values_mut().for_each(Writer::tick);
        // A writer may return after an outage, and RustDDS does not request again what it has received. So the samples of those
        // that went last are kept, within one limit.
        let gone = writers.iter().filter(|(_, writer)| writer.is_gone());
        let mut gone: Vec<_> = gone.map(|(guid, it)| (it.idle_ticks, it.bytes, *guid)).collect();
        gone.sort_unstable();
        let mut kept = 0;
        for (_, bytes, guid) in gone {
            kept += bytes;
            if bytes == 0 || kept > BURST_BYTES {
                writers.remove(&guid);
            }
        }
        index.retain(|id, (guid, sequence)| {
            writers.get(guid).is_some_and(|writer| writer.id_of(*sequence) == Some(*id))
        });
    }

    /// Registers a reader. IMPORTANT: before RustDDS creates it, or its first samples may be freed before it takes them.
    pub fn reader(self: &Arc<Self>, token: usize, topic: &str, reliable: bool) -> Reader {
        self.0.lock().topics.entry(topic.to_owned()).or_default().readers.insert(token, reliable);
        Reader { fragments: self.clone(), token, topic: topic.to_owned() }
    }
}

impl Receiver for &Mutex<State> {
    fn fragment(&mut self, fragment: &Fragment<'_>) -> Option<Replacement> {
        let State { writers, topics, index, last_id } = &mut *self.lock();
        let writer = writers.entry(fragment.writer).or_default();
        if let Some(id) = writer.id_of_released(fragment.sequence) {
            return writer.repeat(id, fragment);
        }
        if writer.id_of(fragment.sequence).is_none() {
            let reliable = match &writer.announcement {
                Some(announcement) => {
                    // Multicast also brings topics that have no reader here.
                    let topic = topics.get(&announcement.topic);
                    let readers = &topic.filter(|topic| !topic.readers.is_empty())?.readers;
                    announcement.reliable && readers.values().any(|reliable| *reliable)
                }
                None => true,
            };
            let id = last_id.checked_add(1).unwrap_or(RELEASED + 1);
            writer.admit(id, fragment, reliable)?;
            *last_id = id;
            index.insert(id, (fragment.writer, fragment.sequence));
        }
        writer.insert(fragment)
    }

    fn obsolete(&mut self, writer: Guid, sequences: Range<u64>) {
        if let Some(writer) = self.lock().writers.get_mut(&writer) {
            writer.mark_obsolete(sequences);
        }
    }
}

/// A local reader, for which samples are kept until it has taken them or is dropped.
pub(crate) struct Reader {
    fragments: Arc<Fragments>,
    token: usize,
    topic: String,
}

impl Reader {
    /// The payload that the body of a placeholder stands for, unless it was evicted.
    pub fn take(&self, placeholder: &[u8]) -> Option<Bytes> {
        let id = SampleId::from_le_bytes(*placeholder.first_chunk()?);
        let State { writers, topics, index, .. } = &mut *self.fragments.0.lock();
        let Topic { readers, history } = topics.get_mut(&self.topic)?;
        let held = index.get(&id).and_then(|(guid, sequence)| {
            let writer = writers.get_mut(guid).filter(|writer| writer.may_write(&self.topic))?;
            let sample = writer.sample(*sequence).filter(|sample| sample.id == id)?;
            let payload = sample.take(self.token)?;
            sample.evictable |=
                readers.iter().all(|(token, reliable)| !reliable || sample.is_taken_by(*token));
            if readers.keys().all(|token| sample.is_taken_by(*token)) {
                writer.release(*sequence, id);
                if writer.may_be_durable() {
                    history.push(id, payload.clone());
                }
            }
            Some(payload)
        });
        held.or_else(|| history.get(id))
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        if let Some(topic) = self.fragments.0.lock().topics.get_mut(&self.topic) {
            topic.readers.remove(&self.token);
        }
    }
}

/// The participant that each RustDDS thread receives for, by kernel thread id.
static RECEIVERS: RwLock<BTreeMap<u32, Arc<Fragments>>> = RwLock::new(BTreeMap::new());

/// While it lives, the datagrams that a participant's threads receive are rewritten.
pub(crate) struct Interception(Vec<u32>);

impl Interception {
    pub fn new(threads: &Threads, fragments: &Arc<Fragments>) -> Self {
        RECEIVERS.write().extend(threads.ids().map(|id| (id, fragments.clone())));
        Self(threads.ids().collect())
    }

    /// The participant that a thread receives for.
    #[cfg_attr(not(all(target_os = "linux", target_env = "gnu")), allow(dead_code))]
    pub fn of_thread(id: u32) -> Option<Arc<Fragments>> {
        RECEIVERS.read().get(&id).cloned()
    }
}

impl Drop for Interception {
    fn drop(&mut self) {
        RECEIVERS.write().retain(|id, _| !self.0.contains(id));
    }
}
