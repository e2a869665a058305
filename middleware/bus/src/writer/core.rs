//! The core that typed and raw writers share: its creation, its readers, and its late joiners.
//!
//! A writer has an endpoint on each transport of its participant. Readers on this host get their
//! samples through shared memory, and DDS carries data only if some reader may need it. A *change*
//! is a sample, a dispose or an unregister. The module `send` has the path that each one takes.
//!
//! A *durable* writer (above VOLATILE) resends its history to readers that join late. The DDS
//! backend does that for remote ones, and this module for those on shared memory.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tidewire_idl::{Encoding, Guid, KeyHash, Representation};
use tidewire_qos::Qos;
use tidewire_qos::policy::{Durability, LivelinessKind, Reliability};
use tidewire_shm::{ReaderId, ShmError, ShmWriter};
use tidewire_transport::{Counter, EndpointSpec, HISTORY, HISTORY_START, SampleMeta, now_ns};

use super::history::WriterHistory;
use super::registered::{InstanceLimit, RegisteredKeys};
use crate::backend::DdsWriter;
use crate::deadline::DeadlineTracker;
use crate::error::BusError;
use crate::liveliness::Lease;
use crate::origin::version_key;
use crate::participant::{OwnEndpoint, OwnWriter, ParticipantCore};
use crate::status::EndpointStatuses;
use crate::support::{self, EndpointRole};
use crate::{durable, followers};

pub(crate) struct WriterCore {
    pub spec: EndpointSpec,
    pub guid: Guid,
    pub participant: Arc<ParticipantCore>,
    pub(super) dds: Option<DdsWriter>,
    /// Whether samples must go over DDS: a remote reader is matched, or the writer is durable.
    needs_dds: AtomicBool,
    /// Serialises match updates, so that an older result never overwrites a newer one.
    match_lock: Mutex<()>,
    pub(super) written: Counter,
    /// How many of the written changes reached no reader.
    pub(super) unread: Counter,
    /// When the application first checked for the topic's [followers](crate::followers).
    pub first_follower_check: OnceLock<Instant>,
    /// The LIFESPAN in nanoseconds, or `None` if it is infinite.
    pub(super) lifespan: Option<i64>,
    encoding: Encoding,
    /// The LIVELINESS lease, or `None` if it is infinite.
    pub(super) lease: Option<Arc<Lease>>,
    /// The `max_blocking_time` of a RELIABLE writer, capped at an hour.
    blocking_time: Duration,
    pub(super) state: Mutex<WriteState>,
    pub statuses: Box<EndpointStatuses>,
    pub(super) registered: RegisteredKeys,
    /// The known instances, if they are limited. They are outside `state`, which a loan keeps
    /// locked.
    pub(super) instance_limit: Option<Mutex<InstanceLimit>>,
}

/// The state that a write locks.
pub(super) struct WriteState {
    pub shm: Option<ShmWriter>,
    /// The sequence number of the last change in shared memory. DDS has its own.
    pub sequence: u64,
    /// Every write encodes into this, so none allocates once it has grown to the type's size.
    pub buffer: Vec<u8>,
    /// The last serialised key. Most writers write one instance over and over, and reuse its hash.
    pub last_key: Vec<u8>,
    pub last_key_hash: KeyHash,
    /// Only a durable writer with shared memory has this history.
    pub history: Option<WriterHistory>,
    pub deadlines: Option<DeadlineTracker>,
    /// Whether a write must renew a deadline or a lease.
    pub renews_on_write: bool,
    pub served: ServedReaders,
    /// Whether the last change failed and reached no reader.
    pub last_was_unsent: bool,
}

impl WriteState {
    fn new(qos: &Qos, shm: Option<ShmWriter>, history: Option<WriterHistory>) -> Self {
        let has_manual_lease =
            qos.liveliness.kind != LivelinessKind::Automatic && !qos.liveliness.lease.is_infinite();
        Self {
            shm,
            sequence: 0,
            buffer: Vec::new(),
            last_key: Vec::new(),
            last_key_hash: KeyHash::default(),
            history,
            deadlines: DeadlineTracker::new(qos.deadline),
            renews_on_write: !qos.deadline.is_infinite() || has_manual_lease,
            served: ServedReaders::default(),
            last_was_unsent: false,
        }
    }
}

/// The shared-memory readers that have received the history.
#[derive(Default)]
pub(super) struct ServedReaders {
    readers: Vec<ReaderId>,
    /// The generation in which they were looked up. Shared memory starts a new one whenever an
    /// endpoint on this host comes or goes.
    generation: Option<u64>,
    /// That generation, encoded for the flags of live samples. It tells a new reader whether its
    /// history is still to come.
    pub live_flags: u32,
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
            if let Some(version) = version_key(&spec.topic, &spec.qos) {
                shm.announce_type(&version, ty)?;
            }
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
        let keeps_history = durable && shm.is_some();
        let history = keeps_history.then(|| WriterHistory::new(&spec.qos));
        let lease = Lease::new(spec.qos.liveliness).map(Arc::new);

        let writer = Arc::new(Self {
            guid,
            participant: participant.clone(),
            needs_dds: AtomicBool::new(durable && dds.is_some()),
            match_lock: Mutex::default(),
            dds,
            written: Counter::default(),
            unread: Counter::default(),
            first_follower_check: OnceLock::new(),
            lifespan: spec.qos.lifespan.nanos().and_then(|nanos| i64::try_from(nanos).ok()),
            encoding: tidewire_transport::dds::encoding_for(&spec.qos),
            blocking_time: blocking_time(&spec.qos),
            state: Mutex::new(WriteState::new(&spec.qos, shm, history)),
            statuses: EndpointStatuses::new(),
            registered: RegisteredKeys::default(),
            instance_limit: InstanceLimit::new(&spec).map(Mutex::new),
            lease,
            spec,
        });
        writer.register();

        if keeps_history {
            participant.start_serving_late_joiners()?;
        }
        if writer.has_deadline() {
            participant.start_monitor()?;
        }
        if let Some(lease) = &writer.lease {
            participant.start_heartbeat(lease)?;
        }
        Ok(writer)
    }

    /// Lets discovery events and background threads reach this writer.
    fn register(self: &Arc<Self>) {
        let summary = OwnWriter {
            guid: self.guid,
            lifespan: self.lifespan,
            strength: self.spec.qos.ownership_strength,
        };
        self.participant.register(OwnEndpoint::Writer(Arc::downgrade(self), summary));
        super::trim::register_for_trim(self);

        // A reader may have matched before the writer was registered.
        self.rematch();
        self.statuses.find_incompatible(&self.participant, &self.spec, EndpointRole::Writer);
    }

    #[inline]
    pub(super) fn is_durable(&self) -> bool {
        self.spec.qos.durability > Durability::Volatile
    }

    /// Decides again, after a discovery event, whether DDS must carry samples.
    pub fn rematch(&self) {
        if self.dds.is_some() {
            self.refresh_dds_matches();
            self.statuses.invalidate();
        }
        self.refresh_matches();
    }

    /// The readers that DDS has matched. If one is remote, this enables DDS sending at once: a
    /// caller that sees the match may rely on delivery before discovery has called
    /// [`rematch`](Self::rematch).
    pub(super) fn refresh_dds_matches(&self) -> Vec<Guid> {
        let Some(dds) = &self.dds else { return Vec::new() };
        let _guard = self.match_lock.lock();
        let matched = dds.matched();
        let needs_dds = self.is_durable()
            || matched.iter().any(|reader| !self.participant.is_local(&reader.prefix()));
        self.needs_dds.store(needs_dds, Ordering::Release);
        matched
    }

    #[inline]
    pub(super) fn needs_dds(&self) -> bool {
        self.needs_dds.load(Ordering::Acquire)
    }

    #[inline]
    pub(super) fn encoding(&self) -> Encoding {
        self.encoding
    }

    /// Whether the bytes of a plain value in memory are also its encoding.
    #[inline]
    pub(super) fn is_plain_encoding(&self) -> bool {
        self.encoding.representation == Representation::Xcdr1 && cfg!(target_endian = "little")
    }

    /// Sends history to new shared-memory readers, even while the writer is idle.
    /// Returns false if a write is in progress, which must not hold up the other writers.
    pub fn try_serve_late_joiners(&self) -> bool {
        if !self.is_durable() {
            return true;
        }
        let Some(mut state) = self.state.try_lock() else { return false };
        self.serve_new_readers(&mut state);
        true
    }

    /// Sends the history if a reader has joined. This check is inlined into every write.
    #[inline]
    pub(super) fn serve_new_readers(&self, state: &mut WriteState) {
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
        if readers.iter().any(|reader| !served.readers.contains(reader)) {
            self.resend_history(shm, history);
        }
        let live_flags = SampleMeta::looked(generation);
        *served = ServedReaders { readers, generation: Some(generation), live_flags };
    }

    /// Sends the history to all local readers. Those that have had it drop it by its sequence
    /// numbers.
    fn resend_history(&self, shm: &mut ShmWriter, history: &WriterHistory) {
        let now = now_ns();
        let start = Instant::now();
        let mut flags = HISTORY | HISTORY_START;
        for (meta, payload) in history.in_order().filter(|(meta, _)| !meta.is_expired(now)) {
            let meta = SampleMeta { flags: meta.flags | flags, ..meta };
            match shm.send(&meta, &payload) {
                Ok(_) => flags = HISTORY,
                // A stalled reader misses what the late joiner gets, and is waited for only once.
                // The flags stay: if no reader got the sample, the next one starts the history.
                Err(ShmError::WriteTimeout { .. }) if start.elapsed() <= 2 * self.blocking_time => {
                }
                Err(error) => {
                    tracing::warn!(
                        topic = self.spec.topic, %error,
                        "a late joiner did not get the whole history"
                    );
                    break;
                }
            }
        }
    }

    pub fn matched_readers(&self) -> usize {
        let local = self.state.lock().shm.as_ref().map_or(0, ShmWriter::matched);
        let matched = self.refresh_dds_matches();
        let remote = matched.iter().filter(|reader| !self.participant.is_local(&reader.prefix()));
        local + remote.count()
    }

    pub fn wait_for_readers(&self, count: usize, timeout: Duration) -> Result<(), BusError> {
        let is_matched = self.participant.wait_until(timeout, || {
            self.rematch();
            self.matched_readers() >= count
        });
        if !is_matched {
            return Err(self.participant.not_found_error("reader", &self.spec.topic, timeout));
        }
        Ok(())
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
        !self.needs_dds()
            || self.dds.as_ref().is_none_or(|dds| dds.wait_for_acknowledgments(timeout))
    }

    /// Waits until local RELIABLE readers have taken everything, and remote ones have acknowledged
    /// it.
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
