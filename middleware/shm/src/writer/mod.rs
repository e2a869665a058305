//! The sending side of a topic.
//!
//! A write has three steps: reserve memory, fill it, and commit it. The memory is a *chunk* of an
//! iceoryx2 publisher, or heap memory if there is no reader or no free chunk. Readers are grouped
//! into *channels*, each with a publisher of its own.
//!
//! This file has the fast path: no reader has come or gone, and all are on one channel. The other
//! cases are in `channels`.

mod channels;

use std::sync::Arc;
use std::time::Duration;

use tidewire_idl::Guid;
use tidewire_qos::Reliability;
use tidewire_transport::{EndpointSpec, Prefix, SampleMeta};

use crate::aligned::AlignedBuffer;
use crate::backpressure::Backpressure;
use crate::control::NO_GENERATION;
use crate::domain::DomainContext;
use crate::error::ShmError;
use crate::loan::ShmLoan;
use crate::presence::{Channel, EndpointKind, EndpointQos, SlotEntry, SlotGuard, TopicNames};
use crate::publisher::{PublisherPort, SendOutcome};
use crate::routes::{ActiveChannel, ReaderId, Route, Routes};
use crate::service;
use crate::wire::PAD_BYTES;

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
    topic_hash: u128,
    is_reliable: bool,
    backpressure: Backpressure,
    /// The value of the domain's change counter for which `routes` is current.
    generation: u64,
    /// The matching readers on this host.
    routes: Routes,
    /// The publishers, by the index of their channel.
    ports: [Option<PublisherPort>; Channel::COUNT],
    /// Where the reserved sample is.
    storage: SampleStorage,
    /// The length of the reserved payload. In memory, [`PAD_BYTES`] come before it.
    reserved_len: usize,
    heap: AlignedBuffer,
    /// Whether the last [`send`](Self::send) failed and reached no reader.
    has_sent_nothing: bool,
    /// The entry in the presence file by which readers find this writer. It is `None` only during
    /// the drop.
    slot: Option<SlotGuard>,
    pub(crate) context: Arc<DomainContext>,
}

/// Where a sample is between `reserve` and `commit`.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum SampleStorage {
    /// No sample is reserved.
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
        context: Arc<DomainContext>,
        spec: &EndpointSpec,
        guid: Guid,
    ) -> Result<Self, ShmError> {
        let blocking_limit = match spec.qos.reliability {
            Reliability::Reliable { max_blocking_time } => {
                max_blocking_time.to_std().unwrap_or(Duration::MAX)
            }
            Reliability::BestEffort => Duration::ZERO,
        };

        let topic_hash = service::topic_hash(spec);
        let entry = SlotEntry {
            kind: EndpointKind::Writer,
            topic_hash,
            mapped_generation: 0,
            queue_len: 0,
            names: TopicNames { topic: spec.topic.clone(), type_name: spec.type_name.clone() },
            endpoint_qos: EndpointQos::new(guid, &spec.qos),
        };
        let slot = context.presence.register(entry)?;
        context.control.announce_change();

        let mut writer = Self {
            spec: spec.clone(),
            topic_hash,
            is_reliable: spec.qos.reliability.is_reliable(),
            backpressure: Backpressure::new(blocking_limit, context.janitor_waker()),
            generation: NO_GENERATION,
            routes: Routes::default(),
            ports: Default::default(),
            storage: SampleStorage::Nowhere,
            reserved_len: 0,
            heap: AlignedBuffer::default(),
            has_sent_nothing: false,
            slot: Some(slot),
            context,
        };
        writer.refresh_routes();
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
        self.has_sent_nothing = false;
        self.refresh_routes();
        if self.routes.list.is_empty() {
            return Ok(Delivered::default());
        }

        if let Err(error) = self.reserve(payload.len()) {
            self.has_sent_nothing = true;
            return Err(error);
        }
        self.reserved_mut().copy_from_slice(payload);
        self.commit(meta)
    }

    /// Whether the last [`send`](Self::send) failed and no reader got its sample, so that its
    /// sequence number may be used again.
    pub fn has_sent_nothing(&self) -> bool {
        self.has_sent_nothing
    }

    /// Loans `len` bytes to be filled with a payload, encapsulation header included, and sent
    /// without a copy. The CDR body, at offset 4, is 16-byte aligned. What the bytes hold before is
    /// unspecified: fill all of them. Without a reader on this host they are ordinary memory.
    ///
    /// # Errors
    /// As for [`send`](Self::send).
    pub fn loan(&mut self, meta: &SampleMeta, len: usize) -> Result<ShmLoan<'_>, ShmError> {
        self.reserve(len)?;
        Ok(ShmLoan::new(self, *meta))
    }

    /// Reserves `len` bytes like [`loan`](Self::loan), for callers that keep the writer themselves:
    /// fill [`reserved_mut`](Self::reserved_mut), then [`commit`](Self::commit). The next `reserve`
    /// or `send` cancels the reservation.
    ///
    /// # Errors
    /// As for [`send`](Self::send).
    #[inline]
    pub fn reserve(&mut self, len: usize) -> Result<(), ShmError> {
        self.reserved_len = len;
        // The usual case: nothing has changed, and the chunk was loaned in advance.
        if self.generation == self.context.control.generation()
            && let Some(&ActiveChannel { channel, .. }) = self.routes.channels.first()
            && let Some(port) = &self.ports[channel.index()]
            && port.has_draft_of(len + PAD_BYTES)
        {
            self.storage = SampleStorage::PublisherPort(channel);
            return Ok(());
        }
        self.reserve_slow(len)
    }

    /// Reserves memory when no chunk of the right length was loaned in advance.
    fn reserve_slow(&mut self, len: usize) -> Result<(), ShmError> {
        self.storage = SampleStorage::Nowhere;
        self.refresh_routes();
        let storage = self.find_storage(len);
        match storage {
            // The time spent filling it does not count as blocking.
            Ok(_) => self.backpressure.pause(),
            Err(_) => self.backpressure.reset(),
        }
        self.storage = storage?;
        Ok(())
    }

    /// Loans a chunk on the first channel, and falls back to the heap.
    fn find_storage(&mut self, len: usize) -> Result<SampleStorage, ShmError> {
        if let Some(&ActiveChannel { channel, .. }) = self.routes.channels.first()
            && self.loan_chunk(channel)?
        {
            return Ok(SampleStorage::PublisherPort(channel));
        }
        self.heap.reserve(len + PAD_BYTES);
        Ok(SampleStorage::Heap)
    }

    /// The bytes last reserved; empty if there are none.
    pub fn reserved(&self) -> &[u8] {
        self.payload_in(self.storage).unwrap_or_default()
    }

    fn payload_in(&self, storage: SampleStorage) -> Option<&[u8]> {
        let bytes = match storage {
            SampleStorage::PublisherPort(channel) => {
                self.ports[channel.index()].as_ref().map(PublisherPort::bytes)
            }
            SampleStorage::Heap => Some(self.heap.bytes()),
            SampleStorage::Nowhere => None,
        };
        bytes.and_then(|bytes| bytes.get(PAD_BYTES..PAD_BYTES + self.reserved_len))
    }

    /// The bytes last reserved, to be filled; empty if there are none.
    #[inline]
    pub fn reserved_mut(&mut self) -> &mut [u8] {
        let bytes = match self.storage {
            SampleStorage::PublisherPort(channel) => {
                self.ports[channel.index()].as_mut().map(PublisherPort::bytes_mut)
            }
            SampleStorage::Heap => Some(self.heap.bytes_mut()),
            SampleStorage::Nowhere => None,
        };
        bytes
            .and_then(|bytes| bytes.get_mut(PAD_BYTES..PAD_BYTES + self.reserved_len))
            .unwrap_or_default()
    }

    pub(crate) fn cancel_reservation(&mut self) {
        self.storage = SampleStorage::Nowhere;
        self.backpressure.reset();
    }

    pub(crate) fn is_reserved_in_shared_memory(&self) -> bool {
        matches!(self.storage, SampleStorage::PublisherPort(_))
    }

    /// Sends the bytes of the last [`reserve`](Self::reserve), unless they were already sent.
    ///
    /// # Errors
    /// As for [`send`](Self::send).
    #[inline]
    pub fn commit(&mut self, meta: &SampleMeta) -> Result<Delivered, ShmError> {
        let source = std::mem::take(&mut self.storage);
        // The usual case: one channel, and its readers have mapped the publisher.
        if let [ActiveChannel { channel, readers: expected }] = self.routes.channels[..]
            && source == SampleStorage::PublisherPort(channel)
            && let Some(port) = &mut self.ports[channel.index()]
            && (port.is_mapped || !channel.is_reliable())
        {
            let outcome = port.send(meta);
            self.backpressure.reset();
            let SendOutcome { readers, timed_out } = outcome?;
            self.routes.wake();
            port.loan_in_advance(self.reserved_len + PAD_BYTES);

            if timed_out > 0 {
                self.has_sent_nothing = timed_out >= expected;
                return Err(self.timeout_error(timed_out));
            }
            return Ok(Delivered { readers, missed: expected.saturating_sub(readers) });
        }
        self.commit_on_all_channels(source, meta)
    }

    /// Returns to the system the memory of large samples that all readers are done with. Later
    /// samples must fault it in again. It does nothing between [`reserve`](Self::reserve) and
    /// [`commit`](Self::commit).
    pub fn trim(&mut self) {
        if self.storage == SampleStorage::Nowhere {
            self.ports.iter_mut().flatten().for_each(PublisherPort::trim);
        }
    }

    /// Asserts MANUAL_BY_TOPIC liveliness (DDS 1.4, 2.2.3.11). `now` is from
    /// [`monotonic_ns`](crate::monotonic_ns).
    #[inline]
    pub fn assert_alive(&self, now: u64) {
        if let Some(slot) = &self.slot {
            slot.slot().assert_alive(now);
        }
    }

    /// Changes whenever a participant or endpoint of the domain comes or goes on this host.
    pub fn generation(&self) -> u64 {
        self.context.control.generation()
    }

    /// Readers on this host that a sample sent now would go to.
    pub fn matched(&self) -> usize {
        self.with_routes(Routes::reader_count)
    }

    /// The ids of the [matched](Self::matched) readers.
    pub fn readers(&self) -> Vec<ReaderId> {
        self.with_routes(|routes| routes.list.iter().flat_map(Route::readers).collect())
    }

    /// The participants of the [matched](Self::matched) readers.
    pub fn reader_participants(&self) -> Vec<Prefix> {
        self.with_routes(|routes| routes.list.iter().map(Route::prefix).collect())
    }

    /// Calls `inspect` with the current routes. Without `&mut self`, stale ones cannot be updated,
    /// so they are looked up for this call alone.
    fn with_routes<R>(&self, inspect: impl FnOnce(&Routes) -> R) -> R {
        if self.generation == self.context.control.generation() {
            inspect(&self.routes)
        } else {
            inspect(&Routes::find(&self.context.peers, self.topic_hash, &self.spec.qos))
        }
    }
}

impl Drop for ShmWriter {
    fn drop(&mut self) {
        if !self.routes.is_drained() {
            self.prompt_readers();
        }
        // A publisher's memory goes with it, so each lingers until its samples are taken.
        for port in self.ports.iter_mut().filter_map(Option::take) {
            self.context.lingering.keep(port, self.routes.clone());
        }

        // The slot must be free before peers are told to look again.
        self.slot = None;
        self.context.control.announce_change();
    }
}

impl std::fmt::Debug for ShmWriter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ShmWriter")
            .field("topic", &self.spec.topic)
            .field("readers", &self.routes.reader_count())
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{ShmDomain, ShmOptions, ShmReader};

    const PAYLOAD: [u8; 8] = [0, 1, 0, 0, 42, 0, 0, 0];

    fn meta(sequence: u64) -> SampleMeta {
        SampleMeta { writer: Guid([1; 16]), sequence, ..SampleMeta::default() }
    }

    /// A RELIABLE writer, and a reader that has taken its first three samples.
    fn matched_pair(root: &std::path::Path) -> (ShmDomain, ShmWriter, ShmReader) {
        let options = ShmOptions { root: Some(root.join("shm")), ..ShmOptions::default() };
        let domain = ShmDomain::join(7, [1; 12], "plant/pump1", &options).unwrap();
        let mut spec = EndpointSpec::new("counts", "Count", false);
        let max_blocking_time = tidewire_qos::Duration::from_millis(300);
        spec.qos.reliability = Reliability::Reliable { max_blocking_time };
        let mut writer = domain.writer(&spec, Guid([1; 16])).unwrap();
        let mut reader = domain.reader(&spec, Guid([2; 16])).unwrap();

        // Once the reader has mapped the publisher, writes take the fast path.
        for sequence in 1..=3 {
            writer.send(&meta(sequence), &PAYLOAD).unwrap();
            assert!(reader.take().unwrap().is_some());
        }
        (domain, writer, reader)
    }

    #[test]
    fn a_reader_that_stops_before_it_reports_its_mapping_is_counted_once() {
        let root = tempfile::tempdir().unwrap();
        let (_domain, mut writer, _reader) = matched_pair(root.path());
        let first_missed =
            (4..).find(|&sequence| writer.send(&meta(sequence), &PAYLOAD).is_err()).unwrap();

        // To the writer, it now looks as if the reader's report had never come.
        for port in writer.ports.iter_mut().flatten() {
            port.is_mapped = false;
            port.generation = u64::MAX;
        }
        let error = writer.send(&meta(first_missed + 1), &PAYLOAD).unwrap_err();
        assert!(matches!(error, ShmError::WriteTimeout { readers: 1, .. }), "{error}");
    }

    #[test]
    fn a_wait_for_memory_does_not_shorten_the_blocking_time_of_the_next_write() {
        let root = tempfile::tempdir().unwrap();
        let (_domain, mut writer, _reader) = matched_pair(root.path());

        // This write uses up its time as a wait for a chunk does, and finds no queue full.
        while !writer.backpressure.has_timed_out() {
            std::thread::sleep(Duration::from_millis(10));
        }
        writer.send(&meta(4), &PAYLOAD).unwrap();
        assert!(!writer.backpressure.has_timed_out());
    }
}
