//! Test payloads, and a sink that collects them. The tests of the Cyclone backend include this file
//! too.

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_idl::KeyHash;
use tidewire_qos::policy::DataRepresentation;
use tidewire_transport::dds::{DdsSample, Sink};

/// The encapsulation identifiers of plain little-endian data.
pub const XCDR1_LE: [u8; 2] = [0, 1];
pub const XCDR2_LE: [u8; 2] = [0, 7];

/// Encapsulation identifiers, each with the representation that a writer must announce for it.
pub const ENCAPSULATIONS: [([u8; 2], DataRepresentation); 7] = [
    // CDR_BE, CDR_LE and PL_CDR_LE.
    ([0, 0], DataRepresentation::Xcdr1),
    (XCDR1_LE, DataRepresentation::Xcdr1),
    ([0, 3], DataRepresentation::Xcdr1),
    // CDR2_BE, CDR2_LE, D_CDR2_LE and PL_CDR2_LE.
    ([0, 6], DataRepresentation::Xcdr2),
    (XCDR2_LE, DataRepresentation::Xcdr2),
    ([0, 9], DataRepresentation::Xcdr2),
    ([0, 11], DataRepresentation::Xcdr2),
];

/// Puts an encapsulation identifier and empty options before `body`.
pub fn payload(header: [u8; 2], body: &[u8]) -> Bytes {
    [&header[..], &[0, 0], body].concat().into()
}

/// Keeps every sample that a reader delivers.
#[derive(Default)]
pub struct CollectingSink(Mutex<Vec<DdsSample>>);

impl CollectingSink {
    pub fn len(&self) -> usize {
        self.0.lock().len()
    }

    pub fn samples(&self) -> Vec<DdsSample> {
        self.0.lock().clone()
    }
}

/// The key of a test payload is the first four bytes of its body.
pub fn payload_key(payload: &[u8]) -> KeyHash {
    let mut hash = KeyHash::default();
    if let Some(bytes) = payload.get(4..8) {
        hash.0[..4].copy_from_slice(bytes);
    }
    hash
}

impl Sink for CollectingSink {
    fn key_of(&self, payload: &[u8]) -> KeyHash {
        payload_key(payload)
    }
    fn key_of_disposed(&self, key_payload: &[u8]) -> KeyHash {
        payload_key(key_payload)
    }
    fn deliver(&self, sample: DdsSample) {
        self.0.lock().push(sample);
    }
    fn flush(&self) {}
}
