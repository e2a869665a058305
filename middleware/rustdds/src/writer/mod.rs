//! The public writer: sends serialised payloads as they are, on the caller's thread.
//!
//! A RELIABLE writer blocks while too many of its samples are unacknowledged. `backend` wraps the
//! writers of RustDDS, and `interop` has the waits around a first sample that other vendors'
//! readers need.

mod backend;
mod interop;

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use rustdds::dds::WriteError;
use rustdds::{GUID, SampleIdentity, WriteOptionsBuilder};
use tidewire_idl::{Guid, KeyHash};
use tidewire_qos::policy::DataRepresentation;
use tidewire_transport::dds::{DdsWriteError, RequestId, check_payload};
use tidewire_transport::{Counter, EndpointSpec, now_ns};

use crate::key::RawKey;
use crate::payload::RawData;
use crate::poll::{LingeringWriter, ReceiveCommand};
use crate::state::ParticipantState;
use crate::time::to_rtps;
pub(crate) use backend::RustDdsWriter;
use interop::InteropState;

/// How long a RELIABLE writer lingers after its last sample, since its readers' threads may be
/// waiting for a CPU.
const LINGER: Duration = Duration::from_millis(250);

/// A writer on the wire; dropping it leaves the topic.
pub struct DdsWriter {
    /// This is shared so that it can linger after the handle is dropped.
    backend: Arc<RustDdsWriter>,
    guid: Guid,
    topic: String,
    /// The encoding that the writer has announced, and that every payload must have.
    representation: DataRepresentation,
    is_reliable: bool,
    participant: Arc<ParticipantState>,
    written: Counter,
    /// When the last sample was written, in ns since the Unix epoch.
    last_write_ns: AtomicI64,
    interop: InteropState,
}

impl DdsWriter {
    pub(crate) fn new(
        backend: RustDdsWriter,
        guid: Guid,
        spec: &EndpointSpec,
        participant: Arc<ParticipantState>,
    ) -> Self {
        Self {
            backend: Arc::new(backend),
            guid,
            topic: spec.topic.clone(),
            representation: spec.qos.representations()[0],
            is_reliable: spec.qos.reliability.is_reliable(),
            participant,
            written: Counter::default(),
            last_write_ns: AtomicI64::new(0),
            interop: InteropState::new(&spec.qos),
        }
    }

    /// The GUID by which other participants know the writer.
    pub fn guid(&self) -> Guid {
        self.guid
    }

    /// The readers that are matched now.
    pub fn matched(&self) -> Vec<Guid> {
        self.participant.discovered.lock().matched(&self.guid)
    }

    /// Samples handed to RTPS so far, disposes included.
    pub fn written(&self) -> u64 {
        self.written.get()
    }

    /// Writes `payload`, header included, as written at `source_time` (ns since the Unix epoch),
    /// and returns its RTPS sequence number. Waits up to `max_blocking_time` if RELIABLE.
    pub fn write(
        &self,
        payload: Bytes,
        key: KeyHash,
        source_time: i64,
    ) -> Result<u64, DdsWriteError> {
        self.write_with(payload, key, source_time, None)
    }

    /// Like [`write`](Self::write) on a topic without a key, with the identity of a request as
    /// inline QoS.
    pub fn write_reply(
        &self,
        payload: Bytes,
        request: RequestId,
        source_time: i64,
    ) -> Result<u64, DdsWriteError> {
        let request = SampleIdentity {
            writer_guid: GUID::from_bytes(request.writer.0),
            sequence_number: (request.sequence as i64).into(),
        };
        self.write_with(payload, KeyHash::default(), source_time, Some(request))
    }

    fn write_with(
        &self,
        payload: Bytes,
        key: KeyHash,
        source_time: i64,
        request: Option<SampleIdentity>,
    ) -> Result<u64, DdsWriteError> {
        check_payload(&payload, self.representation)?;
        self.sync_cyclone_readers();
        if matches!(*self.backend, RustDdsWriter::Keyed(_)) {
            self.interop.note_written_instance(key);
        }

        let options = WriteOptionsBuilder::new()
            .source_timestamp(to_rtps(source_time))
            .related_sample_identity_opt(request)
            .build();
        let sequence =
            self.backend.write(RawData { payload, key }, options).map_err(to_write_error)?;
        self.after_write();
        Ok(sequence)
    }

    /// Disposes the instance whose serialised key, header included, is `key_payload`.
    pub fn dispose(
        &self,
        key_payload: Bytes,
        key: KeyHash,
        source_time: i64,
    ) -> Result<(), DdsWriteError> {
        check_payload(&key_payload, self.representation)?;
        let RustDdsWriter::Keyed(writer) = &*self.backend else {
            return Err(DdsWriteError::NoKey(self.topic.clone()));
        };
        self.warn_of_misread_dispose(key);

        let instance = RawKey { hash: key, payload: key_payload };
        writer.dispose(&instance, Some(to_rtps(source_time))).map_err(to_write_error)?;
        self.after_write();
        Ok(())
    }

    #[inline]
    fn after_write(&self) {
        self.written.add(1);
        self.last_write_ns.store(now_ns(), Ordering::Relaxed);
        self.await_first_ack();
    }

    /// Waits until every matched RELIABLE reader has acknowledged everything written. Returns
    /// whether that happened in time.
    pub fn wait_for_acknowledgments(&self, timeout: Duration) -> bool {
        self.backend.wait_for_acknowledgments(timeout)
    }
}

impl Drop for DdsWriter {
    /// Lets the writer linger on the receive thread if its last sample is recent. A RustDDS reader
    /// discards the untaken samples of a departed writer, even acknowledged ones.
    fn drop(&mut self) {
        let has_readers = !self.matched().is_empty();
        self.participant.discovered.lock().matches.remove(&self.guid);

        let idle_ns = now_ns().saturating_sub(self.last_write_ns.load(Ordering::Relaxed));
        let remaining = LINGER.saturating_sub(Duration::from_nanos(idle_ns.max(0) as u64));
        if has_readers && self.is_reliable && !remaining.is_zero() {
            let lingering = LingeringWriter {
                until: Instant::now() + remaining,
                _writer: self.backend.clone(),
            };
            self.participant.send(ReceiveCommand::Linger(lingering));
        }
    }
}

fn to_write_error(error: WriteError<()>) -> DdsWriteError {
    match error {
        WriteError::WouldBlock { .. } => DdsWriteError::Timeout,
        other => DdsWriteError::Backend(other.to_string()),
    }
}
