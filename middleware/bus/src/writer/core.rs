//! The core of typed and raw writers: sequence numbers, both transports, and history for late joiners.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_idl::{Encoding, Guid, InstanceState, KeyHash, Representation};
use tidewire_qos::Qos;
use tidewire_qos::policy::{Durability, LivelinessKind, Reliability};
use tidewire_shm::{Delivered, ReaderId, ShmError, ShmWriter, monotonic_ns};
use tidewire_transport::buffer::{self, LEAD};
use tidewire_transport::{
    Counter, DISPOSES, EndpointSpec, HISTORY, HISTORY_START, SampleMeta, now_ns,
};

use super::history::History;
use super::registered::{Instances, RegisteredKeys};
use crate::backend::DdsWriter;
use crate::deadline::DeadlineTracker;
use crate::durable;
use crate::error::{BusError, WriteError};
use crate::followers;
use crate::liveliness::Lease;
use crate::participant::{OwnEndpoint, OwnWriter, ParticipantCore};
use crate::status::EndpointStatuses;
use crate::support::{self, EndpointRole};

/// Payloads of at least this size are handed to DDS without a copy.
const MIN_ZERO_COPY_BYTES: usize = 4096;

pub(crate) struct WriterCore {
    pub spec: EndpointSpec,
    pub guid: Guid,
    pub participant: Arc<ParticipantCore>,
    pub(super) dds: Option<DdsWriter>,
    /// Whether samples must go over DDS: a remote reader is matched, or the writer is durable.
    wire: AtomicBool,
    /// Serialises match updates, so that an older result never overwrites a newer one.
    deciding: Mutex<()>,
    written: Counter,
    /// How many of the written changes reached no reader.
    unread: Counter,
    /// When the application first checked for the topic's [followers](crate::followers).
    pub first_follower_check: OnceLock<Instant>,
    /// In ns; `None` if infinite.
    lifespan: Option<i64>,
    encoding: Encoding,
    /// `None` if infinite.
    pub(super) lease: Option<Arc<Lease>>,
    /// `max_blocking_time`, or an hour.
    blocking_time: Duration,
    pub(super) state: Mutex<WriteState>,
    pub statuses: Box<EndpointStatuses>,
    pub(super) registered: RegisteredKeys,
    /// The known instances, if they are limited. Not in `state`, which a loan keeps locked.
    instances: Option<Mutex<Instances>>,
}

/// The state that a write locks.
pub(crate) struct WriteState {
    pub shm: Option<ShmWriter>,
    pub sequence: u64,
    /// Reused by every write: no allocation once it has grown to the type's size.
    pub buffer: Vec<u8>,
    /// The last key and its hash: most writers write one instance over and over.
    pub key: (Vec<u8>, KeyHash),
    history: Option<History>,
    pub(super) deadlines: Option<DeadlineTracker>,
    /// Whether a write must renew a deadline or a lease.
    timed: bool,
    served: Served,
    /// The last change failed, and reached no reader.
    unsent: bool,
}

/// The shared-memory readers that have received the history.
#[derive(Default)]
struct Served {
    readers: Vec<ReaderId>,
    /// The generation of the domain in which they were looked up.
    generation: Option<u64>,
    /// That generation as flags for live samples: see [`SampleMeta::looked`].
    looked: u32,
}

impl WriterCore {
    pub fn new(
        participant: &Arc<ParticipantCore>,
        spec: EndpointSpec,
    ) -> Result<Arc<Self>, BusError> {
        support::check(&spec.topic, &spec.qos, EndpointRole::Writer, participant.transports())?;
        Self::open(participant, spec)
    }

    /// Like [`new`](Self::new), for policies that are checked already.
    pub fn open(
        participant: &Arc<ParticipantCore>,
        spec: EndpointSpec,
    ) -> Result<Arc<Self>, BusError> {
        durable::check(participant, &spec, "a writer")?;
        if let (Some(shm), Some(ty)) = (&participant.shm, &spec.ty) {
            shm.announce_type(&spec.topic, ty)?;
        }
        let dds = match &participant.dds {
            Some(dds) => Some(dds.writer(&spec)?),
            None => None,
        };
        let guid = match &dds {
            Some(dds) => dds.guid(),
            None => participant.allocate_guid(&spec, EndpointRole::Writer),
        };
        let shm = match &participant.shm {
            Some(shm) => Some(shm.writer(&spec, guid)?),
            None => None,
        };
        let durable = spec.qos.durability > Durability::Volatile;
        let serves = durable && shm.is_some();
        let lease = Lease::new(spec.qos.liveliness).map(Arc::new);
        let manual = |lease: &Arc<Lease>| lease.kind != LivelinessKind::Automatic;
        let writer = Arc::new(Self {
            guid,
            participant: participant.clone(),
            wire: AtomicBool::new(durable && dds.is_some()),
            deciding: Mutex::default(),
            dds,
            written: Counter::default(),
            unread: Counter::default(),
            first_follower_check: OnceLock::new(),
            lifespan: spec.qos.lifespan.nanos().and_then(|nanos| i64::try_from(nanos).ok()),
            encoding: tidewire_transport::dds::encoding_for(&spec.qos),
            blocking_time: blocking_time(&spec.qos),
            state: Mutex::new(WriteState {
                history: serves.then(|| History::new(&spec.qos)),
                deadlines: DeadlineTracker::new(spec.qos.deadline),
                timed: !spec.qos.deadline.is_infinite() || lease.as_ref().is_some_and(manual),
                shm,
                sequence: 0,
                buffer: Vec::new(),
                key: Default::default(),
                served: Served::default(),
                unsent: false,
            }),
            statuses: EndpointStatuses::new(),
            registered: RegisteredKeys::default(),
            instances: Instances::new(&spec).map(Mutex::new),
            lease,
            spec,
        });
        let known = OwnWriter {
            guid: writer.guid,
            lifespan: writer.lifespan,
            strength: writer.spec.qos.ownership_strength,
        };
        participant.register(OwnEndpoint::Writer(Arc::downgrade(&writer), known));
        super::trim::register_for_trim(&writer);
        // A reader may have matched before the writer was registered.
        writer.rematch();
        writer.statuses.find_incompatible(participant, &writer.spec, EndpointRole::Writer);
        if serves {
            participant.start_serving_late_joiners()?;
        }
        if writer.is_timed() {
            participant.start_monitor()?;
        }
        if let Some(lease) = &writer.lease {
            participant.start_heartbeat(lease)?;
        }
        Ok(writer)
    }

    /// Decides again, after a discovery event, whether DDS must carry samples.
    pub fn rematch(&self) {
        if self.dds.is_some() {
            self.matched_over_dds();
            self.statuses.invalidate();
        }
        self.refresh_matches();
    }

    /// The readers that DDS has matched. If one is remote, this enables DDS sending at once: a
    /// caller that sees the match may rely on delivery before discovery has called
    /// [`rematch`](Self::rematch).
    pub(super) fn matched_over_dds(&self) -> Vec<Guid> {
        let Some(dds) = &self.dds else { return Vec::new() };
        let _alone = self.deciding.lock();
        let matched = dds.matched();
        let durable = self.spec.qos.durability > Durability::Volatile;
        let wire = durable || matched.iter().any(|r| !self.participant.is_local(&r.prefix()));
        self.wire.store(wire, Ordering::Release);
        matched
    }

    /// Sends one change on both transports. `payload` is the sample, or the serialised key.
    pub fn send(
        &self,
        state: &mut WriteState,
        change: InstanceState,
        key: KeyHash,
        source_time: i64,
        payload: &[u8],
    ) -> Result<(), WriteError> {
        let owned = || buffer::copied(payload);
        self.send_as(state, (change, key, source_time), payload, owned)
    }

    /// Sends the sample that follows the lead in `buffer` on both transports. If a copy would cost
    /// more than a new buffer, DDS gets the buffer itself and `another` allocates its replacement.
    pub fn send_buffer(
        &self,
        state: &mut WriteState,
        key: KeyHash,
        source_time: i64,
        mut buffer: Vec<u8>,
        another: impl FnOnce(usize) -> Vec<u8>,
    ) -> Result<(), WriteError> {
        let change = (InstanceState::Alive, key, source_time);
        let sent;
        if buffer.len() >= MIN_ZERO_COPY_BYTES && self.needs_wire() {
            let payload = buffer::freeze(buffer);
            sent = self.send_as(state, change, &payload, || payload.clone());
            buffer = another(payload.len());
        } else {
            let payload = &buffer[LEAD..];
            sent = self.send_as(state, change, payload, || buffer::copied(payload));
        }
        state.buffer = buffer;
        sent
    }

    /// Like [`send`](Self::send). DDS gets the payload itself, unless a history would then keep the larger buffer that it is part of.
    pub fn send_shared(
        &self,
        state: &mut WriteState,
        change: InstanceState,
        key: KeyHash,
        source_time: i64,
        payload: &Bytes,
    ) -> Result<(), WriteError> {
        if self.spec.qos.durability > Durability::Volatile {
            return self.send(state, change, key, source_time, payload);
        }
        self.send_as(state, (change, key, source_time), payload, || payload.clone())
    }

    fn send_as(
        &self,
        state: &mut WriteState,
        (change, key, source_time): (InstanceState, KeyHash, i64),
        payload: &[u8],
        owned: impl Fn() -> Bytes,
    ) -> Result<(), WriteError> {
        let admitted = self.admit(change, key)?;
        self.serve(state);
        let meta = self.next(state, change, key, source_time);
        let shared = match &mut state.shm {
            Some(shm) => shm.send(&meta, payload).map_err(|e| WriteError::shm(&self.spec.topic, e)),
            None => Ok(Default::default()),
        };
        let refused = state.shm.as_ref().is_some_and(ShmWriter::has_sent_nothing);
        state.unsent = refused && state.history.is_none() && !self.needs_wire();
        let wired = self.send_wire(&meta, &owned);
        if let Some(history) = &mut state.history {
            history.keep(meta, owned());
        }
        // A reader that joined during the send has dropped the sample. It gets it again with the history.
        self.serve(state);
        let reached = shared.as_ref().is_ok_and(|delivered| *delivered != Delivered::default());
        let sent = shared.map(drop).and(wired);
        self.admitted(change, key, admitted, &sent);
        sent?;
        self.count(reached);
        Ok(())
    }

    /// See [`RawWriter::take_back`](super::RawWriter::take_back).
    pub(super) fn take_back(&self) -> bool {
        let mut state = self.state.lock();
        let unsent = std::mem::take(&mut state.unsent);
        state.sequence -= u64::from(unsent);
        unsent
    }

    /// Checks `max_instances`. Returns whether the instance is new.
    #[inline]
    pub(super) fn admit(&self, change: InstanceState, key: KeyHash) -> Result<bool, WriteError> {
        let Some(instances) = &self.instances else { return Ok(false) };
        let mut instances = instances.lock();
        instances.admit(change, key).ok_or_else(|| WriteError::Instances {
            topic: self.spec.topic.clone(),
            limit: instances.limit,
        })
    }

    /// Updates the instance count with the result of an admitted change.
    #[inline]
    pub(super) fn admitted(
        &self,
        change: InstanceState,
        key: KeyHash,
        new: bool,
        sent: &Result<(), WriteError>,
    ) {
        let Some(instances) = &self.instances else { return };
        let leaves = match sent {
            Ok(()) => change == InstanceState::Unregistered,
            // Some reader has received it.
            Err(WriteError::Timeout { .. }) => false,
            Err(_) => new,
        };
        if leaves {
            instances.lock().leave(&key);
        }
    }

    #[inline]
    pub(super) fn next(
        &self,
        state: &mut WriteState,
        change: InstanceState,
        key: KeyHash,
        source_time: i64,
    ) -> SampleMeta {
        state.sequence += 1;
        if state.timed {
            self.renew(state, change, key);
        }
        SampleMeta {
            expires: self.lifespan.map_or(0, |nanos| source_time.saturating_add(nanos)),
            writer: self.guid,
            sequence: state.sequence,
            source_time,
            key,
            state: change,
            flags: state.served.looked
                | if change == InstanceState::Unregistered { self.unregister_flags() } else { 0 },
        }
    }

    fn unregister_flags(&self) -> u32 {
        let lifecycle = &self.spec.qos.writer_data_lifecycle;
        if lifecycle.autodispose_unregistered_instances { DISPOSES } else { 0 }
    }

    /// Renews the instance's deadline and the writer's lease.
    #[cold]
    fn renew(&self, state: &mut WriteState, change: InstanceState, key: KeyHash) {
        if let Some(deadlines) = &mut state.deadlines {
            let now = now_ns();
            match change {
                InstanceState::Alive => deadlines.renew(key, now, now),
                InstanceState::Disposed | InstanceState::Unregistered => deadlines.end(&key),
            }
        }
        if let Some(lease) = &self.lease {
            let now = monotonic_ns();
            self.renew_lease(lease, now);
            if let Some(shm) = &state.shm {
                shm.assert_alive(now);
            }
        }
    }

    /// Sends over DDS, if that is needed.
    pub(super) fn send_wire(
        &self,
        meta: &SampleMeta,
        payload: impl FnOnce() -> Bytes,
    ) -> Result<(), WriteError> {
        let Some(dds) = &self.dds else { return Ok(()) };
        if !self.needs_wire() {
            return Ok(());
        }
        let sent = match meta.state {
            InstanceState::Alive => dds.write(payload(), meta.key, meta.source_time).map(drop),
            InstanceState::Disposed => dds.dispose(payload(), meta.key, meta.source_time),
            InstanceState::Unregistered => {
                let lifecycle = &self.spec.qos.writer_data_lifecycle;
                let dispose = lifecycle.autodispose_unregistered_instances;
                dds.unregister(payload(), meta.key, meta.source_time, dispose)
            }
        };
        sent.map_err(|error| WriteError::dds(&self.spec.topic, error))
    }

    #[inline]
    pub(super) fn needs_wire(&self) -> bool {
        self.wire.load(Ordering::Acquire)
    }

    #[inline]
    pub(super) fn keeps_history(state: &WriteState) -> bool {
        state.history.is_some()
    }

    pub(super) fn keep(&self, state: &mut WriteState, meta: SampleMeta, payload: Bytes) {
        if let Some(history) = &mut state.history {
            history.keep(meta, payload);
        }
    }

    #[inline]
    pub(super) fn encoding(&self) -> Encoding {
        self.encoding
    }

    /// Whether a plain value's memory is its body.
    #[inline]
    pub(super) fn plain(&self) -> bool {
        self.encoding.representation == Representation::Xcdr1 && cfg!(target_endian = "little")
    }

    /// Counts a change, and whether it `reached` a local reader. `state` must be locked.
    #[inline]
    pub(super) fn count(&self, reached: bool) {
        self.written.step();
        if !reached && !self.needs_wire() && self.spec.qos.durability == Durability::Volatile {
            self.unread.step();
        }
    }

    /// Sends history to new shared-memory readers, even while the writer is idle.
    pub fn serve_late_joiners(&self) {
        // A write in progress serves them itself, and must not block the other writers.
        if self.spec.qos.durability > Durability::Volatile
            && let Some(mut state) = self.state.try_lock()
        {
            self.serve(&mut state);
        }
    }

    #[inline]
    pub(super) fn serve(&self, state: &mut WriteState) {
        if state.history.is_some() {
            self.serve_history(state);
        }
    }

    fn serve_history(&self, state: &mut WriteState) {
        let WriteState { shm: Some(shm), history: Some(history), served, .. } = state else {
            return;
        };
        // Read the generation first, so that a reader that joins meanwhile is found in a later one.
        let generation = shm.generation();
        if served.generation == Some(generation) {
            return;
        }
        let readers = shm.readers();
        // Readers that have had the history drop it by its sequence numbers.
        if readers.iter().any(|reader| !served.readers.contains(reader)) {
            let (now, start) = (now_ns(), Instant::now());
            let mut flags = HISTORY | HISTORY_START;
            for (meta, payload) in history.in_order().filter(|(meta, _)| !meta.is_expired(now)) {
                let meta = SampleMeta { flags: meta.flags | flags, ..meta };
                if let Err(error) = shm.send(&meta, &payload) {
                    // A stalled reader misses what the late joiner gets, and is waited for only
                    // once. If no reader got the sample, the next one starts the history.
                    let other = matches!(error, ShmError::WriteTimeout { .. });
                    if other && start.elapsed() <= 2 * self.blocking_time {
                        continue;
                    }
                    tracing::warn!(
                        topic = self.spec.topic, %error,
                        "a late joiner did not get the whole history"
                    );
                    break;
                }
                flags = HISTORY;
            }
        }
        let looked = SampleMeta::looked(generation);
        *served = Served { readers, generation: Some(generation), looked };
    }

    pub fn matched_readers(&self) -> usize {
        let shared = self.state.lock().shm.as_ref().map_or(0, ShmWriter::matched);
        let matched = self.matched_over_dds();
        let remote = matched.iter().filter(|reader| !self.participant.is_local(&reader.prefix()));
        shared + remote.count()
    }

    pub fn wait_for_readers(&self, count: usize, timeout: Duration) -> Result<(), BusError> {
        let is_matched = self.participant.wait_until(timeout, || {
            self.rematch();
            self.matched_readers() >= count
        });
        is_matched
            .then_some(())
            .ok_or_else(|| self.participant.not_found_error("reader", &self.spec.topic, timeout))
    }

    pub fn written(&self) -> u64 {
        self.written.get()
    }

    pub fn unread(&self) -> u64 {
        self.unread.get()
    }

    /// Waits until all [followers](crate::followers) read the topic.
    pub fn wait_for_followers(&self, timeout: Duration) -> bool {
        self.participant.wait_until(timeout, || followers::is_followed(self))
    }

    pub fn dds_data_written(&self) -> u64 {
        self.dds.as_ref().map_or(0, DdsWriter::written)
    }

    /// Waits until every matched remote RELIABLE reader has acknowledged everything.
    pub fn wait_for_acknowledgments(&self, timeout: Duration) -> bool {
        !self.needs_wire()
            || self.dds.as_ref().is_none_or(|dds| dds.wait_for_acknowledgments(timeout))
    }

    /// Waits until local RELIABLE readers have taken everything, and remote ones have acknowledged it.
    pub fn wait_until_taken(&self, timeout: Duration) -> bool {
        let start = Instant::now();
        let taken = match &mut self.state.lock().shm {
            Some(shm) => shm.wait_until_taken(timeout),
            None => true,
        };
        taken && self.wait_for_acknowledgments(timeout.saturating_sub(start.elapsed()))
    }
}

fn blocking_time(qos: &Qos) -> Duration {
    const MAX_BLOCKING_TIME: Duration = Duration::from_secs(3600);
    match qos.reliability {
        Reliability::Reliable { max_blocking_time } => {
            max_blocking_time.to_std().map_or(MAX_BLOCKING_TIME, |time| time.min(MAX_BLOCKING_TIME))
        }
        Reliability::BestEffort => Duration::ZERO,
    }
}
