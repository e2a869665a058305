//! Received samples, and the traits through which a backend delivers them.
//!
//! A payload begins with an *encapsulation header*, whose first two bytes say how the rest is
//! encoded. Backends never decode the rest: they ask the reader's [`Sink`] for a sample's key.

use bytes::Bytes;
use tidewire_idl::{Encoding, Endian, Guid, InstanceState, KeyHash, Representation};
use tidewire_qos::{DataRepresentation, Qos};

use super::DdsWriteError;

/// Bytes of the encapsulation header: identifier and options (RTPS 2.5, 10.2).
pub const HEADER: usize = 4;

/// The data representation an encapsulation belongs to (DDS-XTypes 1.3, table 60).
pub fn representation_of(payload: &[u8]) -> Option<DataRepresentation> {
    match payload.get(..2)? {
        [0, 0..=3] => Some(DataRepresentation::Xcdr1),
        [0, 4] => Some(DataRepresentation::Xml),
        // RTPS 2.5 numbers the XCDR2 encapsulations otherwise than DDS-XTypes 1.3 does; both occur.
        [0, 6..=0x0b | 0x10..=0x15] => Some(DataRepresentation::Xcdr2),
        _ => None,
    }
}

/// The encoding that a writer's DATA_REPRESENTATION policy announces.
pub fn encoding_for(qos: &Qos) -> Encoding {
    let representation = match qos.representations().first() {
        Some(DataRepresentation::Xcdr2) => Representation::Xcdr2,
        _ => Representation::Xcdr1,
    };
    Encoding { representation, endian: Endian::Little }
}

/// One sample received over DDS.
#[derive(Clone, Debug)]
pub struct DdsSample {
    /// The writer that sent the sample.
    pub writer: Guid,
    /// RTPS sequence number of that writer.
    pub sequence: u64,
    /// The source time in ns since the Unix epoch; 0 if the writer sent none.
    pub source_time: i64,
    /// The key hash from [`Sink::key_of`].
    pub key: KeyHash,
    /// Data, dispose or unregister. RustDDS does not distinguish unregister from dispose.
    pub state: InstanceState,
    /// The bytes, including the encapsulation header. RustDDS zeroes the header's two option bytes.
    pub payload: Bytes,
}

/// The sample that a reply answers: its related sample identity in DDS-RPC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RequestId {
    /// The writer of the request.
    pub writer: Guid,
    /// The RTPS sequence number of the request.
    pub sequence: u64,
}

/// Receives samples, on a backend thread or a polling thread. It must not block.
pub trait Sink: Send + Sync {
    /// The instance of a data payload.
    fn key_of(&self, payload: &[u8]) -> KeyHash;
    /// The instance of a serialised key, as a dispose carries it.
    fn key_of_disposed(&self, key_payload: &[u8]) -> KeyHash;
    /// The serialised key of a data payload, as a dispose carries it; `None` if the type is not
    /// known.
    fn key_payload(&self, _payload: &[u8]) -> Option<Bytes> {
        None
    }
    /// Whether all samples of this writer would be dropped, so that the backend need not deliver
    /// them.
    fn ignores(&self, _writer: &Guid) -> bool {
        false
    }
    /// Takes one sample.
    fn deliver(&self, sample: DdsSample);
    /// Called after a batch of samples, to wake waiting threads.
    fn flush(&self);
    /// Whether one [`flush`](Self::flush) is enough for all samples of a datagram.
    fn takes_batches(&self) -> bool {
        false
    }
    /// Whether to acknowledge before a writer asks. That costs both sides a wake-up, and pays only
    /// for bulk traffic.
    fn acknowledges_early(&self) -> bool {
        false
    }
    /// The reader's gauge, if this writer of a delivered sample is to be slowed down now.
    fn pressure_on(&self, _writer: &Guid) -> Option<&std::sync::Arc<super::PressureGauge>> {
        None
    }
}

/// The threads that wait for samples, and fetch them from the backend when they are woken.
pub trait Waiters: Send + Sync {
    /// Wakes the waiting threads, each of which fetches the new samples before its wait returns.
    /// Returns false if there are none. It must not block or call the backend.
    #[doc(alias = "notify")]
    fn ring(&self) -> bool;
}

/// Rejects a payload whose encoding is not `announced`.
///
/// # Errors
/// [`DdsWriteError::Header`] without an encapsulation header, [`DdsWriteError::Representation`] if
/// the header names another representation.
pub fn check_payload(payload: &[u8], announced: DataRepresentation) -> Result<(), DdsWriteError> {
    if payload.len() < HEADER {
        return Err(DdsWriteError::Header(payload.len()));
    }
    let found = representation_of(payload);
    if found == Some(announced) {
        return Ok(());
    }

    let found = match found {
        Some(DataRepresentation::Xcdr1) => "XCDR1",
        Some(DataRepresentation::Xml) => "XML",
        Some(DataRepresentation::Xcdr2) => "XCDR2",
        None => "something that DDS-XTypes does not know",
    };
    Err(DdsWriteError::Representation { found, announced: announced.to_string() })
}
