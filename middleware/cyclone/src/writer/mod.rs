//! Writers, which put serialised payloads on the wire unchanged.
//!
//! A *change* is a sample, a dispose or an unregister. It is normally written on the calling
//! thread, which blocks while a RELIABLE writer's send window is full. A *listener*, which is
//! application code inside a callback from Cyclone DDS, must not block. Its changes go to a
//! *backlog* if they might, and another thread writes them.

mod backlog;
mod window;

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use cyclors::{
    DDS_RETCODE_TIMEOUT, DDSI_STATUSINFO_DISPOSE, DDSI_STATUSINFO_UNREGISTER, dds_entity_t,
    ddsi_sertype,
};
use parking_lot::Mutex;
use tidewire_idl::{Guid, KeyHash};
use tidewire_qos::{DataRepresentation, Durability};
use tidewire_transport::dds::{DdsError, DdsWriteError, RequestId, check_payload};
use tidewire_transport::{Counter, EndpointSpec, is_impatient};

use crate::alias::{AliasWriter, TopicNaming};
use crate::batch::Batch;
use crate::callback;
use crate::endpoint::{Endpoint, EndpointRole};
use crate::error::{CycloneError, check};
use crate::listener::Listener;
use crate::participant::ParticipantEntity;
use crate::serdata::{MAX_REPLY_BYTES, Serdata};
use crate::{burst, qos, security, sertype};
use backlog::Backlog;
pub(crate) use backlog::PendingChange;
pub(crate) use window::{SendWindow, WindowShare};

/// The latest RTPS time, in 2106 (RTPS 2.5, 9.3.2.1), in ns since the Unix epoch.
const MAX_TIME_NS: i64 = (u32::MAX as i64 - 1) * 1_000_000_000;

/// How often a wait for acknowledgments checks whether the backlog is written.
const BACKLOG_POLL_PERIOD: Duration = Duration::from_millis(1);

/// The entity name of a writer that would [rather lose samples than wait](is_impatient). Its
/// HISTORY cannot show that, since to Cyclone DDS all our writers have KEEP_ALL.
pub(crate) const IMPATIENT_NAME: &str = "tidewire:keep_last";

/// A writer on the wire; dropping it leaves the topic.
pub struct DdsWriter {
    core: Arc<WriterCore>,
    /// A second writer for readers of earlier releases, on a topic whose name they escape.
    alias: Option<Arc<AliasWriter>>,
}

/// The part of a writer that it shares with the thread that drains its backlog.
struct WriterCore {
    endpoint: Endpoint,
    /// The topic's type, which lives as long as the endpoint.
    ty: *const ddsi_sertype,
    topic: String,
    keyed: bool,
    /// Whether Cyclone must know one instance from another: for history and deadlines.
    tracks_instances: bool,
    /// The encoding that discovery has announced, and that every payload must have.
    announced: DataRepresentation,
    /// The sequence number of the last change. Cyclone DDS counts from 1 too, but hides its count.
    /// Writing under this lock keeps both equal.
    sequence: Mutex<u64>,
    written: Counter,
    /// Present if samples are batched.
    batch: Option<Arc<Batch>>,
    /// The bytes in flight, if RELIABLE.
    window: Option<Arc<SendWindow>>,
    backlog: Backlog,
}

// SAFETY: `ty` is only read, by Cyclone, which shares it between threads itself.
unsafe impl Send for WriterCore {}
// SAFETY: as above.
unsafe impl Sync for WriterCore {}

/// Cyclone's handles of a new writer and its topic, and the topic's type.
struct WriterEntities {
    writer: dds_entity_t,
    topic: dds_entity_t,
    ty: *const ddsi_sertype,
}

fn create_entities(
    owner: &ParticipantEntity,
    spec: &EndpointSpec,
    naming: TopicNaming,
    listener: &Listener,
) -> Result<WriterEntities, CycloneError> {
    let mut policies = qos::writer(&spec.qos)?;
    if spec.qos.reliability.is_reliable() && is_impatient(&spec.qos) {
        policies = policies.entity_name(IMPATIENT_NAME)?;
    }
    let policies = naming.mark(policies)?;

    let (topic, ty) = sertype::create_topic(owner.entity, spec, &naming.topic(&spec.topic))?;
    // SAFETY: everything is valid; the listener's argument lives as long as the endpoint.
    let created = unsafe {
        let created = check(cyclors::dds_create_writer(
            owner.entity,
            topic,
            policies.as_ptr(),
            listener.as_ptr(),
        ));
        if created.is_err() {
            cyclors::dds_delete(topic);
        }
        created
    };
    Ok(WriterEntities { writer: created?, topic, ty })
}

impl DdsWriter {
    pub(crate) fn new(
        owner: &Arc<ParticipantEntity>,
        spec: &EndpointSpec,
    ) -> Result<Self, DdsError> {
        let Self { core, .. } = Self::named(owner, spec, TopicNaming::Plain)?;
        let alias = AliasWriter::prepare(&core.endpoint, spec);
        Ok(Self { core, alias })
    }

    /// Creates the endpoint under one name, without an alias.
    pub(crate) fn named(
        owner: &Arc<ParticipantEntity>,
        spec: &EndpointSpec,
        naming: TopicNaming,
    ) -> Result<Self, DdsError> {
        let listener = Listener::for_writer(&owner.shared);
        let WriterEntities { writer: entity, topic, ty } =
            security::capturing(|| create_entities(owner, spec, naming, &listener)).map_err(
                |failed_call| security::endpoint_error(spec, EndpointRole::Writer, &failed_call),
            )?;
        owner.shared.anchor.pin_by_writer(entity);

        let qos = &spec.qos;
        let core = WriterCore {
            endpoint: Endpoint::new(
                owner,
                entity,
                topic,
                listener,
                spec,
                naming,
                EndpointRole::Writer,
            )?,
            ty,
            topic: spec.topic.clone(),
            keyed: spec.keyed,
            tracks_instances: qos.durability > Durability::Volatile || !qos.deadline.is_infinite(),
            announced: spec.qos.representations()[0],
            sequence: Mutex::new(0),
            written: Counter::default(),
            // SAFETY: `ty` is the type of the topic made above. The batch is closed before the
            // endpoint, which holds the domain, is dropped.
            batch: Batch::budget(qos).map(|budget| unsafe { Batch::new(entity, ty, budget) }),
            window: qos.reliability.is_reliable().then(Arc::default),
            backlog: Backlog::default(),
        };
        Ok(Self { core: Arc::new(core), alias: None })
    }

    /// The writer's GUID.
    pub fn guid(&self) -> Guid {
        self.core.endpoint.guid
    }

    /// Readers matched now.
    pub fn matched(&self) -> Vec<Guid> {
        self.core.endpoint.matched()
    }

    /// Samples handed to RTPS so far, disposes included.
    pub fn written(&self) -> u64 {
        self.core.written.get()
    }

    /// Writes `payload`, including its header, with `source_time` (ns since the Unix epoch), and
    /// returns its RTPS sequence number. A RELIABLE write blocks for up to `max_blocking_time`. In
    /// a listener it queues the sample instead, and returns 0. The payload is padded to a multiple
    /// of four bytes, as RTPS requires, and its header records the padding.
    pub fn write(
        &self,
        payload: Bytes,
        key: KeyHash,
        source_time: i64,
    ) -> Result<u64, DdsWriteError> {
        check_payload(&payload, self.core.announced)?;
        self.send(PendingChange { payload, key, status: 0, time: source_time, request: None })
    }

    /// Like [`write`](Self::write) on a topic without a key, with the identity of a request as
    /// inline QoS. The payload is limited to 1 KiB.
    pub fn write_reply(
        &self,
        payload: Bytes,
        request: RequestId,
        source_time: i64,
    ) -> Result<u64, DdsWriteError> {
        check_payload(&payload, self.core.announced)?;
        if payload.len() > MAX_REPLY_BYTES {
            let reason = format!("a reply is limited to {MAX_REPLY_BYTES} bytes");
            return Err(DdsWriteError::Backend(reason));
        }
        let key = KeyHash::default();
        self.send(PendingChange {
            payload,
            key,
            status: 0,
            time: source_time,
            request: Some(request),
        })
    }

    /// Disposes the instance whose serialised key, header included, is `key_payload`.
    pub fn dispose(
        &self,
        key_payload: Bytes,
        key: KeyHash,
        source_time: i64,
    ) -> Result<(), DdsWriteError> {
        self.end_instance(key_payload, key, DDSI_STATUSINFO_DISPOSE, source_time)
    }

    /// Unregisters the instance (DDS 1.4, 2.2.2.4.2.7), and disposes it too if `dispose`, as
    /// `autodispose_unregistered_instances` requires.
    pub fn unregister(
        &self,
        key_payload: Bytes,
        key: KeyHash,
        source_time: i64,
        dispose: bool,
    ) -> Result<(), DdsWriteError> {
        let status = if dispose { DDSI_STATUSINFO_DISPOSE } else { 0 };
        self.end_instance(key_payload, key, status | DDSI_STATUSINFO_UNREGISTER, source_time)
    }

    /// Asserts MANUAL liveliness (DDS 1.4, 2.2.3.11), as every write does.
    pub fn assert_liveliness(&self) -> Result<(), DdsWriteError> {
        if let Some(alias) = self.alias_writer() {
            alias.assert_liveliness()?;
        }
        // SAFETY: the writer is ours.
        check(unsafe { cyclors::dds_assert_liveliness(self.core.endpoint.entity) })
            .map_err(|error| DdsWriteError::Backend(error.to_string()))?;
        Ok(())
    }

    /// Waits until every matched RELIABLE reader has acknowledged everything written.
    pub fn wait_for_acknowledgments(&self, timeout: Duration) -> bool {
        let deadline = tidewire_transport::deadline_after(timeout);
        burst::flush_burst();
        if let Some(alias) = self.alias_writer()
            && !alias.wait_for_acknowledgments(timeout)
        {
            return false;
        }

        // Only what has left the backlog and the batch can be acknowledged.
        while !self.core.backlog.is_empty() {
            if Instant::now() >= deadline {
                return false;
            }
            std::thread::sleep(BACKLOG_POLL_PERIOD);
        }
        if let Some(batch) = &self.core.batch {
            batch.flush();
        }

        let nanos_left = deadline.saturating_duration_since(Instant::now()).as_nanos();
        let nanos_left = i64::try_from(nanos_left).unwrap_or(i64::MAX);
        // SAFETY: the writer is ours.
        unsafe { cyclors::dds_wait_for_acks(self.core.endpoint.entity, nanos_left) >= 0 }
    }

    /// Ends an instance. `status` has the bits for a dispose, an unregister or both.
    fn end_instance(
        &self,
        key_payload: Bytes,
        key: KeyHash,
        status: u32,
        source_time: i64,
    ) -> Result<(), DdsWriteError> {
        check_payload(&key_payload, self.core.announced)?;
        if !self.core.keyed {
            return Err(DdsWriteError::NoKey(self.core.topic.clone()));
        }
        let change =
            PendingChange { payload: key_payload, key, status, time: source_time, request: None };
        self.send(change).map(drop)
    }

    /// The alias's writer, if there is one and it is open.
    fn alias_writer(&self) -> Option<&Self> {
        self.alias.as_ref()?.writer()
    }

    /// Writes a change, and repeats it on the alias. Returns its sequence number, or 0 if it was
    /// queued.
    pub(crate) fn send(&self, change: PendingChange) -> Result<u64, DdsWriteError> {
        let Some(alias) = &self.alias else { return self.send_without_alias(change) };
        let sequence = self.send_without_alias(change.clone())?;
        alias.send(change);
        Ok(sequence)
    }

    fn send_without_alias(&self, change: PendingChange) -> Result<u64, DdsWriteError> {
        let core = &self.core;
        let shared = &core.endpoint.owner.shared;
        // Cyclone DDS deletes the writer when its participant's credentials expire.
        if shared.is_secured
            && let Some(reason) = shared.failure.get()
        {
            return Err(DdsWriteError::Backend(reason.clone()));
        }
        if callback::is_inside() {
            return self.send_from_callback(change);
        }

        let mut sequence = core.sequence.lock();
        // What listeners have written comes first.
        while let Some(pending) = core.backlog.oldest() {
            core.write(&mut sequence, pending)?;
            core.backlog.remove_oldest();
        }
        core.write(&mut sequence, change)
    }

    /// Writes from a callback, which must not block.
    fn send_from_callback(&self, change: PendingChange) -> Result<u64, DdsWriteError> {
        let core = &self.core;
        // The change is written at once only if it can neither block nor overtake a queued one.
        if let Some(mut sequence) = core.sequence.try_lock()
            && core.backlog.is_empty()
            && core.window.as_ref().is_none_or(|window| window.fits(change.payload.len()))
        {
            return core.write(&mut sequence, change);
        }

        core.backlog.push(change, || start_draining(core.clone()))?;
        // The sequence number of a queued change is not known yet.
        Ok(0)
    }
}

fn start_draining(core: Arc<WriterCore>) -> Result<(), DdsWriteError> {
    let thread = std::thread::Builder::new().name("tidewire-late".into());
    if let Err(error) = thread.spawn(move || drain_backlog(&core)) {
        let reason = format!("cannot start the thread for deferred writes: {error}");
        return Err(DdsWriteError::Backend(reason));
    }
    Ok(())
}

/// Writes the backlog until it is empty, on a thread of its own.
fn drain_backlog(core: &Arc<WriterCore>) {
    while !core.backlog.try_finish_draining() {
        let mut sequence = core.sequence.lock();
        let Some(pending) = core.backlog.oldest() else { continue };
        match core.write(&mut sequence, pending) {
            // The reader may recover, so retry while the writer exists.
            Err(DdsWriteError::Timeout) if Arc::strong_count(core) > 1 => continue,
            Err(error) => {
                tracing::warn!(topic = core.topic, %error, "a listener's sample was not written");
            }
            Ok(_) => {}
        }
        core.backlog.remove_oldest();
    }
}

impl WriterCore {
    /// Writes one change, blocking while the window is full. `sequence` is the locked counter.
    fn write(&self, sequence: &mut u64, mut change: PendingChange) -> Result<u64, DdsWriteError> {
        if !self.keyed {
            change.key = KeyHash::default();
        }
        change.time = change.time.clamp(0, MAX_TIME_NS);
        let next_sequence = *sequence + 1;
        let share =
            self.window.as_ref().map(|window| WindowShare::new(window, change.payload.len()));
        // SAFETY: the type lives as long as the writer, whose samples Cyclone drops before it; the
        // sample is handed over, whatever the result.
        let result = unsafe {
            let serdata =
                Serdata::for_writing(self.ty, change, self.tracks_instances, next_sequence, share);
            match &self.batch {
                Some(batch) => batch.write(serdata, &self.endpoint.owner.shared),
                None => burst::write(&self.endpoint.owner, self.endpoint.entity, self.ty, serdata),
            }
        };

        match result {
            0.. => {
                *sequence = next_sequence;
                self.written.add(1);
                Ok(next_sequence)
            }
            DDS_RETCODE_TIMEOUT => Err(DdsWriteError::Timeout),
            code => Err(DdsWriteError::Backend(CycloneError::Code(code).to_string())),
        }
    }
}

impl Drop for WriterCore {
    fn drop(&mut self) {
        burst::flush_burst();
        if let Some(batch) = &self.batch {
            batch.close();
        }
    }
}
