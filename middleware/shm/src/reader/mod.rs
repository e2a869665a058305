//! The receiving side of a topic.

mod receive;
mod subscribe;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use tidewire_idl::Guid;
use tidewire_transport::{EndpointSpec, Prefix, PruneThreshold, SequenceGaps};

use crate::domain::Shared;
use crate::error::ShmError;
use crate::history_gaps::HistoryGaps;
use crate::liveliness::WriterWatch;
use crate::presence::{EndpointKind, EndpointQos, Entry, Names, SlotGuard};
use crate::reorder::ReorderBuffer;
use crate::routes::{count_writers, find_writer, read_both};
use crate::sample::{ShmSample, SubscriberPort};
use crate::service;
use subscribe::{queue, subscribe};

/// A reader's shared-memory side; see [`ShmWriter`](crate::ShmWriter) for both sides at work.
///
/// Take until there is nothing left, then [`wait`](crate::ShmDomain::wait):
///
/// ```
/// use std::time::Duration;
/// use tidewire_idl::Guid;
/// use tidewire_shm::{ShmDomain, ShmOptions};
/// use tidewire_transport::{EndpointSpec, SampleMeta};
///
/// # let root = tempfile::tempdir().unwrap();
/// # let options = ShmOptions { root: Some(root.path().join("shm")), ..ShmOptions::default() };
/// let domain = ShmDomain::join(7, [1; 12], "plant/recorder", &options)?;
/// let spec = EndpointSpec::new("plant/log", "tidewire::event::Log", true);
/// let mut reader = domain.reader(&spec, Guid([2; 16]))?;
/// # let mut writer = domain.writer(&spec, Guid([1; 16]))?;
/// # writer.send(&SampleMeta { sequence: 1, ..SampleMeta::default() }, b"\0\x01\0\0hello")?;
///
/// let mut payloads = Vec::new();
/// while payloads.is_empty() {
///     let seen = domain.epoch();
///     while let Some(sample) = reader.take()? {
///         payloads.push(sample.into_bytes());
///     }
///     if payloads.is_empty() {
///         domain.wait(seen, Duration::from_secs(1));
///     }
/// }
/// assert_eq!(&payloads[0][4..], b"hello");
/// # Ok::<(), tidewire_shm::ShmError>(())
/// ```
pub struct ShmReader {
    spec: EndpointSpec,
    topic: u128,
    gaps: SequenceGaps,
    order: ReorderBuffer,
    history_gaps: HistoryGaps,
    lost: u64,
    /// The participants whose samples have arrived.
    sources: HashSet<Prefix>,
    /// Whether each writer matches. An incompatible writer's samples still arrive if it matches
    /// another reader on the channel.
    compatible: HashMap<Guid, bool>,
    prune: PruneThreshold,
    /// The generation in which writers can find it.
    joined: u64,
    /// The last generation of publishers we mapped.
    attached: u64,
    /// The generation in which the reader last published that it was drained.
    settled: u64,
    /// Whether a sample was taken since then.
    took: bool,
    /// Counts empty polls, and wraps.
    idle: u32,
    /// The participant of the last sample, because samples arrive in runs.
    last_source: Option<Prefix>,
    slot: Option<SlotGuard>,
    port: Arc<SubscriberPort>,
}

impl ShmReader {
    pub(crate) fn new(
        shared: Arc<Shared>,
        spec: &EndpointSpec,
        guid: Guid,
    ) -> Result<Self, ShmError> {
        let topic = service::topic_hash(spec);
        let (reliable, buffer) = queue(spec);
        // Making the subscriber maps the publishers there are now.
        let attached = shared.control.generation();
        let (channel, factory, subscriber) = subscribe(&shared, spec, reliable, buffer)?;
        // The subscriber exists before writers discover it, so their samples arrive from then on.
        let kind = EndpointKind::Reader(channel);
        let mut spec = spec.clone();
        read_both(&mut spec.qos);
        let endpoint_qos = EndpointQos::new(guid, &spec.qos);
        let names = Names { topic: spec.topic.clone(), type_name: spec.type_name.clone() };
        let entry = Entry { kind, topic, attached, buffer: buffer as u32, names, endpoint_qos };
        let slot = shared.own.register(entry)?;
        let joined = shared.control.bump();
        let history_gaps = HistoryGaps::new(&spec);
        let port = SubscriberPort::new(subscriber, factory, shared);
        port.shared().subscribers.add(&port);
        Ok(Self {
            spec,
            topic,
            gaps: SequenceGaps::default(),
            order: ReorderBuffer::default(),
            history_gaps,
            lost: 0,
            sources: HashSet::new(),
            compatible: HashMap::new(),
            prune: PruneThreshold::default(),
            joined,
            attached,
            settled: u64::MAX,
            took: false,
            idle: 0,
            last_source: None,
            slot: Some(slot),
            port,
        })
    }

    /// Sets the DDS GUID of a reader that was created with a zero one. Until then
    /// [`readers_of`](crate::ShmDomain::readers_of) does not list it.
    pub fn identify(&self, guid: Guid) {
        if let Some(slot) = &self.slot {
            slot.slot().identify(guid);
            self.port.shared().control.bump();
        }
    }

    /// Takes the next sample, in the order of each writer; `None` if there is none now.
    ///
    /// # Errors
    /// [`ShmError::TooManyBorrowed`] if this reader holds too many samples, [`ShmError::Backend`] if
    /// a writer's memory cannot be reached.
    pub fn take(&mut self) -> Result<Option<ShmSample>, ShmError> {
        match self.next() {
            Ok(taken) => Ok(taken.map(|taken| taken.through(self.port.clone()))),
            Err(error) => Err(*error),
        }
    }

    /// This reader's subscriber port, for [`take_from`](Self::take_from).
    pub fn port(&self) -> Arc<SubscriberPort> {
        self.port.clone()
    }

    /// Like [`take`](Self::take), for callers that keep this reader's [`port`](Self::port). The
    /// sample borrows it, which saves a reference count.
    ///
    /// # Panics
    /// If the port belongs to another reader.
    ///
    /// # Errors
    /// As for [`take`](Self::take), but boxed to keep the result small.
    #[inline(always)]
    pub fn take_from<'inlet>(
        &mut self,
        port: &'inlet SubscriberPort,
    ) -> Result<Option<ShmSample<&'inlet SubscriberPort>>, Box<ShmError>> {
        assert!(std::ptr::eq(port, &*self.port), "not this reader's port");
        Ok(self.next()?.map(|taken| taken.through(port)))
    }

    /// Whether a sample is queued, even one that [`take`](Self::take) will skip.
    pub fn waits(&self) -> bool {
        !self.order.is_empty() || self.port.waits()
    }

    /// Samples dropped because this reader was too slow, counted by sequence gaps.
    pub fn lost(&self) -> u64 {
        self.lost
    }

    /// The domain generation from which writers find this reader. iceoryx2 knows it slightly
    /// earlier, so writers may send to it before they check for late joiners.
    pub fn joined(&self) -> u64 {
        self.joined
    }

    /// Changes whenever a participant or endpoint of the domain comes or goes on this host.
    pub fn generation(&self) -> u64 {
        self.port.shared().control.generation()
    }

    /// Whether this writer is on this host.
    pub fn is_there(&self, writer: Guid) -> bool {
        find_writer(&self.port.shared().peers, self.topic, writer).is_some()
    }

    /// Tracks the liveliness of the local writers that this reader matches.
    pub fn watch(&self) -> WriterWatch {
        WriterWatch::new(self.port.shared(), self.topic, self.spec.qos.clone())
    }

    /// Whether all its writers have a KEEP_LAST history and a finite `max_blocking_time`. Those of release 0.1 do not tell.
    pub fn has_only_impatient_writers(&self) -> bool {
        crate::routes::are_writers_impatient(&self.port.shared().peers, self.topic, &self.spec.qos)
    }

    /// Writers on this host that this reader matches.
    pub fn matched(&self) -> usize {
        count_writers(&self.port.shared().peers, self.topic, &self.spec.qos)
    }
}

impl Drop for ShmReader {
    fn drop(&mut self) {
        for sample in self.order.clear() {
            drop(sample.through(&*self.port));
        }
        self.port.shared().subscribers.remove(&self.port);
        // Writers unregister us before the subscriber is dropped.
        self.slot = None;
        self.port.shared().control.bump();
        if self.spec.qos.reliability.is_reliable() {
            self.port.outlive_reader();
        }
    }
}

impl std::fmt::Debug for ShmReader {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ShmReader")
            .field("topic", &self.spec.topic)
            .field("qos", &self.spec.qos)
            .field("lost", &self.lost)
            .finish_non_exhaustive()
    }
}
