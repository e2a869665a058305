//! Writers: payloads onto the wire as they are, with flow control.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;
use rustdds::{GUID, SampleIdentity, WriteOptionsBuilder, no_key, with_key};
use tidewire_idl::{Guid, KeyHash};
use tidewire_qos::Qos;
use tidewire_qos::policy::{DataRepresentation, Reliability};
use tidewire_transport::dds::{DdsWriteError, RequestId, check_payload};
use tidewire_transport::{Counter, now_ns};

use crate::inner::Inner;
use crate::key::RawKey;
use crate::payload::{RawAdapter, RawData};
use crate::poll::Command;
use crate::time::to_rtps;

/// Longest wait for a new reader's first acknowledgment.
const FIRST_ACK_TIMEOUT: Duration = Duration::from_millis(250);

/// The longest wait for Cyclone DDS to synchronise with a writer. RustDDS sends a first HEARTBEAT
/// within a second, and may have to repeat it.
const CYCLONE_SYNC_TIMEOUT: Duration = Duration::from_secs(3);

/// How long a RELIABLE writer lingers after its last sample, since its readers' threads may be
/// waiting for a CPU.
const LINGER: Duration = Duration::from_millis(250);

/// Vendor ids (RTPS 2.5, 9.3.1.3).
const FAST_DDS: [u8; 2] = [1, 0x0f];
const CYCLONE_DDS: [u8; 2] = [1, 0x10];

pub(crate) enum Port {
    Keyed(with_key::DataWriter<RawData, RawAdapter>),
    Unkeyed(no_key::DataWriter<RawData, RawAdapter>),
}

/// A writer on the wire; dropping it leaves the topic.
pub struct DdsWriter {
    pub(crate) port: Arc<Port>,
    pub(crate) guid: Guid,
    pub(crate) topic: String,
    pub(crate) announced: DataRepresentation,
    pub(crate) participant: Arc<Inner>,
    pub(crate) written: Counter,
    /// When the last sample was, ns since the Unix epoch.
    pub(crate) last: AtomicI64,
    pub(crate) handshake: Handshake,
}

/// Which readers have acknowledged a first sample; `None` if BEST_EFFORT.
pub(crate) struct Handshake {
    /// How long to wait for one that has not.
    pub ack_timeout: Option<Duration>,
    /// The participant's match count at the last check.
    epoch: AtomicU64,
    readers: Mutex<BTreeSet<Guid>>,
    /// How long to wait for readers on Cyclone DDS before the first sample.
    sync_timeout: Option<Duration>,
    /// Whether that is done.
    synced: AtomicBool,
    /// The instance of the last sample, and whether the dispose warning was logged.
    last: Mutex<(KeyHash, bool)>,
}

impl Handshake {
    pub fn new(qos: &Qos) -> Self {
        let at_most = |limit: Duration| match qos.reliability {
            Reliability::Reliable { max_blocking_time } => {
                Some(max_blocking_time.to_std().map_or(limit, |time| time.min(limit)))
            }
            Reliability::BestEffort => None,
        };
        Self {
            ack_timeout: at_most(FIRST_ACK_TIMEOUT),
            sync_timeout: at_most(CYCLONE_SYNC_TIMEOUT),
            epoch: AtomicU64::new(0),
            readers: Mutex::default(),
            synced: AtomicBool::new(false),
            last: Mutex::default(),
        }
    }
}

impl DdsWriter {
    /// Its GUID.
    pub fn guid(&self) -> Guid {
        self.guid
    }

    /// Readers matched now.
    pub fn matched(&self) -> Vec<Guid> {
        self.participant.discovered.lock().matched(&self.guid)
    }

    /// Samples handed to RTPS so far, disposes included.
    pub fn written(&self) -> u64 {
        self.written.get()
    }

    /// Writes `payload`, header included, as written at `source_time` (ns since the Unix epoch), and
    /// returns its RTPS sequence number. Waits up to `max_blocking_time` if RELIABLE.
    pub fn write(
        &self,
        payload: Bytes,
        key: KeyHash,
        source_time: i64,
    ) -> Result<u64, DdsWriteError> {
        self.write_with(payload, key, source_time, None)
    }

    /// Like [`write`](Self::write) on a topic without a key, with the identity of a request as inline QoS.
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
        check_payload(&payload, self.announced)?;
        self.sync_cyclone_readers();
        if matches!(*self.port, Port::Keyed(_)) {
            self.handshake.last.lock().0 = key;
        }
        let options = WriteOptionsBuilder::new()
            .source_timestamp(to_rtps(source_time))
            .related_sample_identity_opt(request)
            .build();
        let data = RawData { payload, key };
        let id = match &*self.port {
            Port::Keyed(writer) => writer.write_with_options(data, options),
            Port::Unkeyed(writer) => writer.write_with_options(data, options),
        }
        .map_err(|error| translate(error.forget_data()))?;
        self.written.add(1);
        self.last.store(now_ns(), Ordering::Relaxed);
        self.await_first_ack();
        Ok(i64::from(id.sequence_number) as u64)
    }

    /// Disposes the instance whose serialised key, header included, is `key_payload`.
    pub fn dispose(
        &self,
        key_payload: Bytes,
        key: KeyHash,
        source_time: i64,
    ) -> Result<(), DdsWriteError> {
        check_payload(&key_payload, self.announced)?;
        let Port::Keyed(writer) = &*self.port else {
            return Err(DdsWriteError::NoKey(self.topic.clone()));
        };
        self.warn_of_dispose(key);
        writer
            .dispose(&RawKey { hash: key, payload: key_payload }, Some(to_rtps(source_time)))
            .map_err(translate)?;
        self.written.add(1);
        self.last.store(now_ns(), Ordering::Relaxed);
        self.await_first_ack();
        Ok(())
    }

    /// Before the very first sample: waits until readers on Cyclone DDS have synchronised with this writer.
    ///
    /// They accept samples only after a first HEARTBEAT, and treat what it covers as history. RustDDS
    /// sends none before there is a sample, except one that may arrive before the reader knows the
    /// writer. So this writes a dummy sample addressed to no reader, for which all readers get a GAP.
    fn sync_cyclone_readers(&self) {
        let Some(ack_timeout) = self.handshake.sync_timeout else { return };
        if self.handshake.synced.load(Ordering::Acquire) {
            return;
        }
        if self.written.get() == 0 {
            if self.matched().is_empty() {
                return;
            }
            if self.handshake.synced.swap(true, Ordering::AcqRel) || !self.serves(CYCLONE_DDS) {
                return;
            }
            let options = WriteOptionsBuilder::new().to_single_reader(GUID::GUID_UNKNOWN).build();
            let data =
                RawData { payload: Bytes::from_static(&[0, 1, 0, 0]), key: KeyHash::default() };
            let written = match &*self.port {
                Port::Keyed(writer) => writer.write_with_options(data, options).is_ok(),
                Port::Unkeyed(writer) => writer.write_with_options(data, options).is_ok(),
            };
            if !written || !self.wait_for_acknowledgments(ack_timeout) {
                tracing::debug!(topic = self.topic, "a Cyclone DDS reader has not responded yet");
            }
        }
        self.handshake.synced.store(true, Ordering::Release);
    }

    /// Whether a matched reader is on this vendor's DDS.
    fn serves(&self, vendor: [u8; 2]) -> bool {
        let discovered = self.participant.discovered.lock();
        let of = |reader: &Guid| discovered.participants.get(&reader.prefix());
        discovered.matched(&self.guid).iter().filter_map(of).any(|them| them.vendor == vendor)
    }

    /// RustDDS sends the key of a dispose but no key hash, and Fast DDS 2.9 uses only the hash. It
    /// then disposes the instance that it received last.
    fn warn_of_dispose(&self, key: KeyHash) {
        let mut last = self.handshake.last.lock();
        if last.0 != key && !last.1 && self.serves(FAST_DDS) {
            last.1 = true;
            tracing::warn!(
                topic = self.topic,
                "a Fast DDS reader will take this dispose for one of the instance written last: \
                 write a sample of an instance right before its dispose"
            );
        }
    }

    /// After the first sample a new reader can get: waits until it has acknowledged it.
    ///
    /// RustDDS sends a HEARTBEAT when it matches a reader, often before the reader knows the
    /// writer, and then none until there is data. A VOLATILE Cyclone DDS reader skips everything up
    /// to the last number of its first HEARTBEAT as unwanted history. In a burst that number is far
    /// ahead; with one sample in flight it covers only that one.
    fn await_first_ack(&self) {
        let Some(ack_timeout) = self.handshake.ack_timeout else { return };
        let epoch = self.participant.matches.load(Ordering::Acquire);
        if self.handshake.epoch.swap(epoch, Ordering::AcqRel) == epoch {
            return;
        }
        let matched: BTreeSet<Guid> = self.matched().into_iter().collect();
        let mut readers = self.handshake.readers.lock();
        let is_new = !matched.is_subset(&readers);
        *readers = matched;
        drop(readers);
        if is_new && !self.wait_for_acknowledgments(ack_timeout) {
            tracing::debug!(
                topic = self.topic,
                "a new reader has not acknowledged its first sample"
            );
        }
    }

    /// Waits until every matched RELIABLE reader has acknowledged everything written.
    pub fn wait_for_acknowledgments(&self, timeout: Duration) -> bool {
        match &*self.port {
            Port::Keyed(writer) => writer.wait_for_acknowledgments(timeout),
            Port::Unkeyed(writer) => writer.wait_for_acknowledgments(timeout),
        }
        .unwrap_or(false)
    }
}

impl Drop for DdsWriter {
    /// Lingers if the last sample is recent. A RustDDS reader discards the untaken samples of a
    /// departed writer, even acknowledged ones.
    fn drop(&mut self) {
        let dequeued = !self.matched().is_empty();
        self.participant.discovered.lock().matches.remove(&self.guid);
        let age = now_ns().saturating_sub(self.last.load(Ordering::Relaxed));
        let left = LINGER.saturating_sub(Duration::from_nanos(age.max(0) as u64));
        if dequeued && self.handshake.ack_timeout.is_some() && !left.is_zero() {
            let due = Instant::now() + left;
            self.participant.command(Command::Retire(due, self.port.clone()));
        }
    }
}

fn translate(error: rustdds::dds::WriteError<()>) -> DdsWriteError {
    match error {
        rustdds::dds::WriteError::WouldBlock { .. } => DdsWriteError::Timeout,
        other => DdsWriteError::Backend(other.to_string()),
    }
}
