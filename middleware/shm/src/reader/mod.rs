//! The receiving side of a topic.
//!
//! A reader is an iceoryx2 subscriber, plus a slot in its participant's presence file. Writers find
//! the reader by that slot, and see there how far it has come. They look again whenever the
//! domain's *generation*, a counter of changes, has risen.
//!
//! This file creates and closes the reader, and `receive` takes its samples.

mod arrivals;
mod receive;
mod subscribe;

use std::sync::Arc;

use tidewire_idl::Guid;
use tidewire_transport::EndpointSpec;

use crate::control::NO_GENERATION;
use crate::domain::DomainContext;
use crate::error::ShmError;
use crate::liveliness::WriterWatch;
use crate::matching::{
    are_writers_impatient, default_to_both_representations, find_writer, matching_writers,
};
use crate::presence::{EndpointKind, EndpointQos, SlotEntry, SlotGuard, TopicNames};
use crate::reorder::ReorderBuffer;
use crate::sample::{ShmSample, SubscriberPort};
use crate::service;
use arrivals::ArrivalTracker;
use subscribe::{Subscription, queue_policy, subscribe};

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
    topic_hash: u128,
    /// The writers whose samples have arrived, and what was lost of them.
    arrivals: ArrivalTracker,
    /// The samples that overtook earlier ones of their writer.
    reorder_buffer: ReorderBuffer,
    /// The generation from which writers can find this reader.
    joined_generation: u64,
    /// The generation up to which the reader has reported that it mapped the publishers.
    mapped_generation: u64,
    /// The generation in which the reader last reported that its queue was empty.
    drained_generation: u64,
    has_taken_since_drained: bool,
    /// This count wraps.
    empty_polls: u32,
    /// The slot is `None` only during the drop.
    slot: Option<SlotGuard>,
    port: Arc<SubscriberPort>,
}

impl ShmReader {
    pub(crate) fn new(
        context: Arc<DomainContext>,
        spec: &EndpointSpec,
        guid: Guid,
    ) -> Result<Self, ShmError> {
        let topic_hash = service::topic_hash(spec);
        let (reliable, queue_len) = queue_policy(spec);
        // Creating the subscriber maps the publishers that exist by now.
        let mapped_generation = context.control.generation();
        let Subscription { channel, factory, subscriber } =
            subscribe(&context, spec, reliable, queue_len)?;

        // The subscriber exists before writers discover it, so their samples arrive from then on.
        let mut spec = spec.clone();
        default_to_both_representations(&mut spec.qos);
        let entry = SlotEntry {
            kind: EndpointKind::Reader(channel),
            topic_hash,
            mapped_generation,
            queue_len: queue_len as u32,
            names: TopicNames { topic: spec.topic.clone(), type_name: spec.type_name.clone() },
            endpoint_qos: EndpointQos::new(guid, &spec.qos),
        };
        let slot = context.presence.register(entry)?;
        let joined_generation = context.control.announce_change();

        let arrivals = ArrivalTracker::new(&spec);
        let port = SubscriberPort::new(subscriber, factory, context);
        port.context().subscribers.add(&port);
        Ok(Self {
            spec,
            topic_hash,
            arrivals,
            reorder_buffer: ReorderBuffer::default(),
            joined_generation,
            mapped_generation,
            drained_generation: NO_GENERATION,
            has_taken_since_drained: false,
            empty_polls: 0,
            slot: Some(slot),
            port,
        })
    }

    /// Sets the DDS GUID of a reader that was created with a zero one. Until then
    /// [`readers_of`](crate::ShmDomain::readers_of) does not list it.
    pub fn identify(&self, guid: Guid) {
        if let Some(slot) = &self.slot {
            slot.slot().identify(guid);
            self.port.context().control.announce_change();
        }
    }

    /// Takes the next sample, in the order of each writer; `None` if there is none now.
    ///
    /// # Errors
    /// [`ShmError::TooManyBorrowed`] if this reader holds too many samples, [`ShmError::Backend`]
    /// if a writer's memory cannot be reached.
    pub fn take(&mut self) -> Result<Option<ShmSample>, ShmError> {
        match self.poll() {
            Ok(taken) => Ok(taken.map(|taken| taken.with_port(self.port.clone()))),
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
        Ok(self.poll()?.map(|taken| taken.with_port(port)))
    }

    /// Whether a sample is queued, even one that [`take`](Self::take) will skip.
    pub fn waits(&self) -> bool {
        !self.reorder_buffer.is_empty() || self.port.has_samples()
    }

    /// Samples dropped because this reader was too slow, counted by sequence gaps.
    pub fn lost(&self) -> u64 {
        self.arrivals.lost()
    }

    /// The domain generation from which writers find this reader. iceoryx2 knows it slightly
    /// earlier, so writers may send to it before they check for late joiners.
    pub fn joined(&self) -> u64 {
        self.joined_generation
    }

    /// Changes whenever a participant or endpoint of the domain comes or goes on this host.
    pub fn generation(&self) -> u64 {
        self.port.context().control.generation()
    }

    /// Whether this writer is on this host.
    pub fn is_there(&self, writer: Guid) -> bool {
        find_writer(&self.port.context().peers, self.topic_hash, writer).is_some()
    }

    /// Tracks the liveliness of the local writers that this reader matches.
    pub fn watch(&self) -> WriterWatch {
        WriterWatch::new(self.port.context(), self.topic_hash, self.spec.qos.clone())
    }

    /// Whether all its writers have a KEEP_LAST history and a finite `max_blocking_time`. Writers
    /// of release 0.1 do not announce that, and count as patient.
    pub fn has_only_impatient_writers(&self) -> bool {
        are_writers_impatient(&self.port.context().peers, self.topic_hash, &self.spec.qos)
    }

    /// Writers on this host that this reader matches.
    pub fn matched(&self) -> usize {
        matching_writers(&self.port.context().peers, self.topic_hash, &self.spec.qos).count()
    }
}

impl Drop for ShmReader {
    fn drop(&mut self) {
        // A sample returns its memory only if it is dropped with its port.
        for sample in self.reorder_buffer.drain() {
            drop(sample.with_port(&*self.port));
        }
        self.port.context().subscribers.remove(&self.port);

        // Writers unregister us before the subscriber is dropped.
        self.slot = None;
        self.port.context().control.announce_change();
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
            .field("lost", &self.arrivals.lost())
            .finish_non_exhaustive()
    }
}
