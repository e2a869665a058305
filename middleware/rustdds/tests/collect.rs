//! A sink that collects its samples.

use parking_lot::Mutex;
use tidewire_idl::KeyHash;
use tidewire_transport::dds::{DdsSample, Sink};

/// Key = first 4 bytes of the body.
#[derive(Default)]
pub struct Collect(pub Mutex<Vec<DdsSample>>);

pub fn key(payload: &[u8]) -> KeyHash {
    let mut hash = KeyHash::default();
    if let Some(bytes) = payload.get(4..8) {
        hash.0[..4].copy_from_slice(bytes);
    }
    hash
}

impl Sink for Collect {
    fn key_of(&self, payload: &[u8]) -> KeyHash {
        key(payload)
    }
    fn key_of_disposed(&self, key_payload: &[u8]) -> KeyHash {
        key(key_payload)
    }
    fn deliver(&self, sample: DdsSample) {
        self.0.lock().push(sample);
    }
    fn flush(&self) {}
}
