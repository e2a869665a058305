//! The sending side of a topic.

mod channels;

use std::sync::Arc;
use std::time::Duration;

use tidewire_idl::Guid;
use tidewire_qos::Reliability;
use tidewire_transport::{EndpointSpec, Prefix, SampleMeta};

use crate::backpressure::Backpressure;
use crate::domain::Shared;
use crate::error::ShmError;
use crate::loan::{Heap, ShmLoan};
use crate::presence::{Channel, EndpointKind, EndpointQos, Entry, Names, SlotGuard};
use crate::publisher::{PublisherPort, Sent};
use crate::routes::{ReaderId, Route, Routes};
use crate::service;
use crate::wire::PAD;

/// A writer's shared-memory side. Without a local reader a write costs one load: memory and
/// services are created for the first reader.
///
/// ```
/// use tidewire_idl::Guid;
/// use tidewire_shm::{ShmDomain, ShmOptions};
/// use tidewire_transport::{EndpointSpec, SampleMeta};
///
/// # let root = tempfile::tempdir().unwrap();
/// # let options = ShmOptions { root: Some(root.path().join("shm")), ..ShmOptions::default() };
/// let domain = ShmDomain::join(7, [1; 12], "plant/pump1", &options)?;
/// let spec = EndpointSpec::new("plant/vibration", "tidewire::sensor::Vibration", true);
/// let mut writer = domain.writer(&spec, Guid([1; 16]))?;
/// let mut reader = domain.reader(&spec, Guid([2; 16]))?;
///
/// let meta = SampleMeta { writer: Guid([1; 16]), sequence: 1, ..SampleMeta::default() };
/// let mut loan = writer.loan(&meta, 8)?;
/// loan.copy_from_slice(&[0, 1, 0, 0, 42, 0, 0, 0]);
/// assert_eq!(loan.send()?.readers, 1);
///
/// let sample = reader.take()?.expect("just sent");
/// assert_eq!((sample.meta(), &sample[4..]), (meta, &[42, 0, 0, 0][..]));
/// # Ok::<(), tidewire_shm::ShmError>(())
/// ```
pub struct ShmWriter {
    spec: EndpointSpec,
    topic: u128,
    reliable: bool,
    backpressure: Backpressure,
    generation: u64,
    routes: Routes,
    ports: [Option<PublisherPort>; Channel::COUNT],
    /// Where the sample being filled is, and its length without the pad.
    place: Storage,
    len: usize,
    heap: Heap,
    /// Whether the last [`send`](Self::send) failed and reached no reader.
    unsent: bool,
    slot: Option<SlotGuard>,
    pub(crate) shared: Arc<Shared>,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Storage {
    #[default]
    Nowhere,
    PublisherPort(Channel),
    Heap,
}

/// The outcome of sending one sample.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Delivered {
    /// Readers on this host that got it.
    pub readers: usize,
    /// Local readers that missed it, because they vanished without notice or stalled readers hold
    /// all chunks.
    pub missed: usize,
}

impl ShmWriter {
    pub(crate) fn new(
        shared: Arc<Shared>,
        spec: &EndpointSpec,
        guid: Guid,
    ) -> Result<Self, ShmError> {
        let (reliable, limit) = match spec.qos.reliability {
            Reliability::Reliable { max_blocking_time } => {
                (true, max_blocking_time.to_std().unwrap_or(Duration::MAX))
            }
            Reliability::BestEffort => (false, Duration::ZERO),
        };
        let topic = service::topic_hash(spec);
        let kind = EndpointKind::Writer;
        let endpoint_qos = EndpointQos::new(guid, &spec.qos);
        let names = Names { topic: spec.topic.clone(), type_name: spec.type_name.clone() };
        let entry = Entry { kind, topic, attached: 0, buffer: 0, names, endpoint_qos };
        let slot = shared.own.register(entry)?;
        shared.control.bump();
        let mut writer = Self {
            spec: spec.clone(),
            topic,
            reliable,
            backpressure: Backpressure::new(limit, shared.janitor_waker()),
            generation: u64::MAX,
            routes: Routes::default(),
            ports: Default::default(),
            place: Storage::Nowhere,
            len: 0,
            heap: Heap::default(),
            unsent: false,
            slot: Some(slot),
            shared,
        };
        writer.refresh();
        writer.open_ports()?;
        Ok(writer)
    }

    /// Copies `payload` into shared memory and sends it.
    ///
    /// # Errors
    /// [`ShmError::WriteTimeout`] on a RELIABLE writer if a reader's queue stayed full for
    /// `max_blocking_time`; the other readers got the sample. [`ShmError::NoMemory`],
    /// [`ShmError::Limit`] or [`ShmError::Backend`] if it was not sent.
    pub fn send(&mut self, meta: &SampleMeta, payload: &[u8]) -> Result<Delivered, ShmError> {
        self.unsent = false;
        self.refresh();
        if self.routes.list.is_empty() {
            return Ok(Delivered::default());
        }
        if let Err(error) = self.reserve(payload.len()) {
            self.unsent = true;
            return Err(error);
        }
        self.reserved_mut().copy_from_slice(payload);
        self.commit(meta)
    }

    /// Whether the last [`send`](Self::send) failed and no reader got its sample: the number may be used again.
    pub fn has_sent_nothing(&self) -> bool {
        self.unsent
    }

    /// Loans `len` bytes to be filled with a payload, encapsulation header included, and sent without
    /// a copy. The CDR body, at offset 4, is 16-byte aligned. What the bytes hold before is
    /// unspecified: fill all of them. Without a reader on this host they are ordinary memory.
    ///
    /// # Errors
    /// As for [`send`](Self::send).
    pub fn loan(&mut self, meta: &SampleMeta, len: usize) -> Result<ShmLoan<'_>, ShmError> {
        self.reserve(len)?;
        Ok(ShmLoan::new(self, *meta))
    }

    /// As [`loan`](Self::loan), for callers that keep the writer themselves: fill
    /// [`reserved_mut`](Self::reserved_mut), then [`commit`](Self::commit). The next `reserve` or
    /// `send` takes it back.
    ///
    /// # Errors
    /// As for [`send`](Self::send).
    #[inline]
    pub fn reserve(&mut self, len: usize) -> Result<(), ShmError> {
        self.len = len;
        // The usual case: nothing has changed, and the chunk was loaned in advance.
        if self.generation == self.shared.control.generation()
            && let Some((channel, _)) = self.routes.channels.first().copied()
            && let Some(port) = &self.ports[channel.index()]
            && port.is_ready(len + PAD)
        {
            self.place = Storage::PublisherPort(channel);
            return Ok(());
        }
        self.reserve_anew(len)
    }

    fn reserve_anew(&mut self, len: usize) -> Result<(), ShmError> {
        self.place = Storage::Nowhere;
        self.refresh();
        let place = self.find_storage(len);
        match place {
            // The time spent filling it does not count as blocking.
            Ok(_) => self.backpressure.pause(),
            Err(_) => self.backpressure.reset(),
        }
        self.place = place?;
        Ok(())
    }

    fn find_storage(&mut self, len: usize) -> Result<Storage, ShmError> {
        Ok(match self.routes.channels.first().copied() {
            Some((channel, _)) if self.draft(channel)? => Storage::PublisherPort(channel),
            _ => {
                self.heap.reserve(len + PAD);
                Storage::Heap
            }
        })
    }

    /// The bytes last reserved; empty if there are none.
    pub fn reserved(&self) -> &[u8] {
        self.payload_in(self.place).unwrap_or_default()
    }

    fn payload_in(&self, storage: Storage) -> Option<&[u8]> {
        let bytes = match storage {
            Storage::PublisherPort(channel) => {
                self.ports[channel.index()].as_ref().map(PublisherPort::bytes)
            }
            Storage::Heap => Some(self.heap.bytes()),
            Storage::Nowhere => None,
        };
        bytes.and_then(|bytes| bytes.get(PAD..PAD + self.len))
    }

    /// The bytes last reserved, to be filled; empty if there are none.
    #[inline]
    pub fn reserved_mut(&mut self) -> &mut [u8] {
        let bytes = match self.place {
            Storage::PublisherPort(channel) => {
                self.ports[channel.index()].as_mut().map(PublisherPort::bytes_mut)
            }
            Storage::Heap => Some(self.heap.bytes_mut()),
            Storage::Nowhere => None,
        };
        bytes.and_then(|bytes| bytes.get_mut(PAD..PAD + self.len)).unwrap_or_default()
    }

    pub(crate) fn take_back(&mut self) {
        self.place = Storage::Nowhere;
        self.backpressure.reset();
    }

    pub(crate) fn reserved_shared(&self) -> bool {
        matches!(self.place, Storage::PublisherPort(_))
    }

    /// Sends the bytes of the last [`reserve`](Self::reserve), unless they were already sent.
    ///
    /// # Errors
    /// As for [`send`](Self::send).
    #[inline]
    pub fn commit(&mut self, meta: &SampleMeta) -> Result<Delivered, ShmError> {
        let from = std::mem::take(&mut self.place);
        // The usual case: one channel, and its readers have mapped the publisher.
        if let (&[(channel, expected)], Storage::PublisherPort(filled)) =
            (&*self.routes.channels, from)
            && channel == filled
            && let Some(port) = &mut self.ports[channel.index()]
            && (port.mapped || !channel.is_reliable())
        {
            let Sent { readers, timed_out, was_full } = port.send(meta)?;
            if was_full {
                self.backpressure.reset();
            }
            self.routes.wake();
            port.prepare(self.len + PAD);
            return match timed_out {
                0 => Ok(Delivered { readers, missed: expected.saturating_sub(readers) }),
                _ => {
                    self.unsent = timed_out >= expected;
                    Err(self.timeout(timed_out))
                }
            };
        }
        self.commit_all(from, meta)
    }

    /// Returns to the system the memory of large samples that all readers are done with. Later samples must
    /// fault it in again. It does nothing between [`reserve`](Self::reserve) and [`commit`](Self::commit).
    pub fn trim(&mut self) {
        if self.place == Storage::Nowhere {
            self.ports.iter_mut().flatten().for_each(PublisherPort::trim);
        }
    }

    /// Asserts MANUAL_BY_TOPIC liveliness (DDS 1.4, 2.2.3.11). `now` is from
    /// [`monotonic_ns`](crate::monotonic_ns).
    #[inline]
    pub fn assert_alive(&self, now: u64) {
        if let Some(slot) = &self.slot {
            slot.slot().assert(now);
        }
    }

    /// Changes whenever a participant or endpoint of the domain comes or goes on this host.
    pub fn generation(&self) -> u64 {
        self.shared.control.generation()
    }

    /// Readers on this host that a sample sent now would go to.
    pub fn matched(&self) -> usize {
        self.with_routes(Routes::readers)
    }

    /// The ids of those readers.
    pub fn readers(&self) -> Vec<ReaderId> {
        self.with_routes(|routes| routes.list.iter().flat_map(Route::readers).collect())
    }

    /// The participants of those readers.
    pub fn reader_participants(&self) -> Vec<Prefix> {
        self.with_routes(|routes| routes.list.iter().map(|r| r.prefix()).collect())
    }

    fn with_routes<R>(&self, look: impl FnOnce(&Routes) -> R) -> R {
        if self.generation == self.shared.control.generation() {
            look(&self.routes)
        } else {
            look(&Routes::find(&self.shared.peers, self.topic, &self.spec.qos))
        }
    }
}

impl Drop for ShmWriter {
    fn drop(&mut self) {
        if !self.routes.is_drained() {
            self.prompt_readers();
        }
        for port in self.ports.iter_mut().filter_map(Option::take) {
            self.shared.lingering.keep(port, self.routes.watch());
        }
        self.slot = None;
        self.shared.control.bump();
    }
}

impl std::fmt::Debug for ShmWriter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ShmWriter")
            .field("topic", &self.spec.topic)
            .field("readers", &self.routes.readers())
            .finish_non_exhaustive()
    }
}
