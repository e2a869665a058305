//! Writers: payloads onto the wire as they are.

mod backlog;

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

use crate::alias::{AliasWriter, Naming};
use crate::batch::Batch;
use crate::callback;
use crate::endpoint::{Endpoint, Listener};
use crate::participant::Owner;
use crate::serdata::{MAX_REPLY_BYTES, Serdata};
use crate::sys::{check, reason};
use crate::{burst, qos, security, sertype};
use backlog::Backlog;
pub(crate) use backlog::{PendingChange, Share, Window};

/// The latest RTPS time, in 2106 (RTPS 2.5, 9.3.2.1), in ns since the Unix epoch.
const MAX_TIME: i64 = (u32::MAX as i64 - 1) * 1_000_000_000;

/// The entity name of a writer that [is impatient](is_impatient). To Cyclone DDS all our writers have KEEP_ALL.
pub(crate) const IMPATIENT_NAME: &str = "tidewire:keep_last";

/// A writer on the wire; dropping it leaves the topic.
pub struct DdsWriter {
    inner: Arc<Inner>,
    alias: Option<Arc<AliasWriter>>,
}

struct Inner {
    endpoint: Endpoint,
    /// The topic's, which lives as long as the endpoint.
    ty: *const ddsi_sertype,
    topic: String,
    keyed: bool,
    /// Whether Cyclone must know one instance from another: for history and deadlines.
    tracks_instances: bool,
    announced: DataRepresentation,
    /// The sequence number of the last change. Cyclone DDS counts from 1 too, but hides its count.
    /// Writing under this lock keeps both equal.
    sequence: Mutex<u64>,
    written: Counter,
    /// Present if samples are batched.
    batch: Option<Arc<Batch>>,
    /// The bytes in flight, if RELIABLE.
    window: Option<Arc<Window>>,
    backlog: Backlog,
}

// SAFETY: `ty` is only read, by Cyclone, which shares it between threads itself.
unsafe impl Send for Inner {}
// SAFETY: as above.
unsafe impl Sync for Inner {}

/// The entities of a writer and its topic, and the topic's type.
fn create(
    owner: &Owner,
    spec: &EndpointSpec,
    naming: Naming,
    listener: &Listener,
) -> Result<(dds_entity_t, dds_entity_t, *const ddsi_sertype), String> {
    let mut policies = qos::writer(&spec.qos)?;
    if spec.qos.reliability.is_reliable() && is_impatient(&spec.qos) {
        policies = policies.entity_name(IMPATIENT_NAME)?;
    }
    let policies = naming.mark(policies)?;
    let (topic, ty) = sertype::topic(owner.entity, spec, &naming.topic(&spec.topic))?;
    // SAFETY: everything is valid; the listener's argument lives as long as the endpoint.
    let created = unsafe {
        let (policies, calls) = (policies.as_ptr(), listener.as_ptr());
        let created = check(cyclors::dds_create_writer(owner.entity, topic, policies, calls));
        if created.is_err() {
            cyclors::dds_delete(topic);
        }
        created
    };
    Ok((created?, topic, ty))
}

impl DdsWriter {
    pub(crate) fn new(owner: &Arc<Owner>, spec: &EndpointSpec) -> Result<Self, DdsError> {
        let Self { inner, .. } = Self::named(owner, spec, Naming::Plain)?;
        Ok(Self { alias: AliasWriter::of(&inner.endpoint, spec), inner })
    }

    /// Creates the endpoint under one name, without an alias.
    pub(crate) fn named(
        owner: &Arc<Owner>,
        spec: &EndpointSpec,
        naming: Naming,
    ) -> Result<Self, DdsError> {
        let listener = Listener::of_writer(&owner.shared);
        let (entity, topic, ty) = security::capturing(|| create(owner, spec, naming, &listener))
            .map_err(|refusal| security::refused(spec, true, &refusal))?;
        owner.shared.anchor.of_writer(entity);
        let qos = &spec.qos;
        let inner = Inner {
            endpoint: Endpoint::new(owner, entity, topic, listener, spec, naming, true)?,
            ty,
            topic: spec.topic.clone(),
            keyed: spec.keyed,
            tracks_instances: qos.durability > Durability::Volatile || !qos.deadline.is_infinite(),
            announced: spec.qos.representations()[0],
            sequence: Mutex::new(0),
            written: Counter::default(),
            // SAFETY: of the topic made above; closed before the endpoint, which holds the domain, goes.
            batch: Batch::budget(qos).map(|budget| unsafe { Batch::new(entity, ty, budget) }),
            window: qos.reliability.is_reliable().then(Arc::default),
            backlog: Backlog::default(),
        };
        Ok(Self { inner: Arc::new(inner), alias: None })
    }

    /// Its GUID.
    pub fn guid(&self) -> Guid {
        self.inner.endpoint.guid
    }

    /// Readers matched now.
    pub fn matched(&self) -> Vec<Guid> {
        self.inner.endpoint.matched()
    }

    /// Samples handed to RTPS so far, disposes included.
    pub fn written(&self) -> u64 {
        self.inner.written.get()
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
        check_payload(&payload, self.inner.announced)?;
        self.send(PendingChange { payload, key, status: 0, time: source_time, request: None })
    }

    /// Like [`write`](Self::write) on a topic without a key, with the identity of a request as inline QoS. The payload is limited to 1 KiB.
    pub fn write_reply(
        &self,
        payload: Bytes,
        request: RequestId,
        source_time: i64,
    ) -> Result<u64, DdsWriteError> {
        check_payload(&payload, self.inner.announced)?;
        if payload.len() > MAX_REPLY_BYTES {
            let why = format!("a reply is limited to {MAX_REPLY_BYTES} bytes");
            return Err(DdsWriteError::Backend(why));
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
        self.retire(key_payload, key, DDSI_STATUSINFO_DISPOSE, source_time)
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
        self.retire(key_payload, key, status | DDSI_STATUSINFO_UNREGISTER, source_time)
    }

    /// Asserts MANUAL liveliness (DDS 1.4, 2.2.3.11), as every write does.
    pub fn assert_liveliness(&self) -> Result<(), DdsWriteError> {
        self.open_alias().map_or(Ok(()), Self::assert_liveliness)?;
        // SAFETY: the writer is ours.
        check(unsafe { cyclors::dds_assert_liveliness(self.inner.endpoint.entity) })
            .map(drop)
            .map_err(DdsWriteError::Backend)
    }

    /// Waits until every matched RELIABLE reader has acknowledged everything written.
    pub fn wait_for_acknowledgments(&self, timeout: Duration) -> bool {
        let until = Instant::now() + timeout;
        burst::flush_burst();
        if self.open_alias().is_some_and(|alias| !alias.wait_for_acknowledgments(timeout)) {
            return false;
        }
        while !self.inner.backlog.is_empty() {
            if Instant::now() >= until {
                return false;
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        if let Some(batch) = &self.inner.batch {
            batch.flush();
        }
        let left = until.saturating_duration_since(Instant::now()).as_nanos();
        let left = i64::try_from(left).unwrap_or(i64::MAX);
        // SAFETY: the writer is ours.
        unsafe { cyclors::dds_wait_for_acks(self.inner.endpoint.entity, left) >= 0 }
    }

    fn retire(
        &self,
        key_payload: Bytes,
        key: KeyHash,
        status: u32,
        source_time: i64,
    ) -> Result<(), DdsWriteError> {
        check_payload(&key_payload, self.inner.announced)?;
        if !self.inner.keyed {
            return Err(DdsWriteError::NoKey(self.inner.topic.clone()));
        }
        let change =
            PendingChange { payload: key_payload, key, status, time: source_time, request: None };
        self.send(change).map(drop)
    }

    fn open_alias(&self) -> Option<&Self> {
        self.alias.as_ref()?.writer()
    }

    pub(crate) fn send(&self, change: PendingChange) -> Result<u64, DdsWriteError> {
        let Some(alias) = &self.alias else { return self.send_own(change) };
        let sequence = self.send_own(change.clone())?;
        alias.send(change);
        Ok(sequence)
    }

    fn send_own(&self, change: PendingChange) -> Result<u64, DdsWriteError> {
        let inner = &self.inner;
        let shared = &inner.endpoint.owner.shared;
        if shared.secured
            && let Some(reason) = shared.failed.get()
        {
            return Err(DdsWriteError::Backend(reason.clone()));
        }
        if callback::is_inside() {
            return self.send_inside(change);
        }
        let mut sequence = inner.sequence.lock();
        // What listeners have written comes first.
        while let Some(pending) = inner.backlog.oldest() {
            inner.write(&mut sequence, pending)?;
            inner.backlog.written();
        }
        inner.write(&mut sequence, change)
    }

    /// Writes from a callback, which must not block.
    fn send_inside(&self, change: PendingChange) -> Result<u64, DdsWriteError> {
        let inner = &self.inner;
        let fits = |w: &Arc<Window>| w.fits(change.payload.len());
        if let Some(mut sequence) = inner.sequence.try_lock()
            && inner.backlog.is_empty()
            && inner.window.as_ref().is_none_or(fits)
        {
            return inner.write(&mut sequence, change);
        }
        match inner.backlog.push(change) {
            None => Err(DdsWriteError::Timeout),
            Some(first) => {
                if first {
                    let inner = inner.clone();
                    let thread = std::thread::Builder::new().name("tidewire-late".into());
                    thread.spawn(move || drain(&inner)).map_err(|error| {
                        DdsWriteError::Backend(format!(
                            "cannot start the thread for deferred writes: {error}"
                        ))
                    })?;
                }
                // Its number is not known yet.
                Ok(0)
            }
        }
    }
}

/// Writes what waits, until nothing does.
fn drain(inner: &Arc<Inner>) {
    while !inner.backlog.is_done() {
        let mut sequence = inner.sequence.lock();
        let Some(pending) = inner.backlog.oldest() else { continue };
        match inner.write(&mut sequence, pending) {
            // The reader may recover, so retry while the writer exists.
            Err(DdsWriteError::Timeout) if Arc::strong_count(inner) > 1 => continue,
            Err(error) => {
                tracing::warn!(topic = inner.topic, %error, "a listener's sample was not written");
            }
            Ok(_) => {}
        }
        inner.backlog.written();
    }
}

impl Inner {
    /// Writes one change, blocking while the window is full.
    fn write(&self, sequence: &mut u64, change: PendingChange) -> Result<u64, DdsWriteError> {
        let PendingChange { payload, key, status, time, request } = change;
        let key = if self.keyed { key } else { KeyHash::default() };
        let time = time.clamp(0, MAX_TIME);
        let next = *sequence + 1;
        let share = self.window.as_ref().map(|window| Share::new(window, payload.len()));
        // SAFETY: the type lives as long as the writer, whose samples Cyclone drops before it; the
        // sample is handed over, whatever the result.
        let result = unsafe {
            let key = (key, self.tracks_instances);
            let serdata = Serdata::write(self.ty, payload, key, status, time, next, share);
            if let Some(request) = request {
                Serdata::make_reply(serdata, request);
            }
            match &self.batch {
                Some(batch) => batch.write(serdata, &self.endpoint.owner.shared),
                None => burst::write(&self.endpoint.owner, self.endpoint.entity, self.ty, serdata),
            }
        };
        match result {
            0.. => {
                *sequence = next;
                self.written.add(1);
                Ok(next)
            }
            DDS_RETCODE_TIMEOUT => Err(DdsWriteError::Timeout),
            error => Err(DdsWriteError::Backend(reason(error))),
        }
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        burst::flush_burst();
        if let Some(batch) = &self.batch {
            batch.close();
        }
    }
}
