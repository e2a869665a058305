//! Extracts instance keys from payloads of a known type.

use bytes::Bytes;
use tidewire_idl::{KeyHash, KeyReader, TypeDescriptor};

/// A key reader; empty if the type is unknown or has no key.
pub(crate) struct KeyExtractor(Option<KeyReader>);

impl KeyExtractor {
    pub fn new(ty: Option<&TypeDescriptor>) -> Self {
        Self(ty.and_then(KeyReader::new))
    }

    /// Whether instances can be distinguished.
    pub fn knows_key(&self) -> bool {
        self.0.is_some()
    }

    pub fn reader(&self) -> Option<KeyReader> {
        self.0.clone()
    }

    /// The key hash of a sample. A malformed payload has none; decoding it reports the error later.
    pub fn hash_of_sample(&self, payload: &[u8]) -> KeyHash {
        self.0.as_ref().and_then(|keys| keys.key_hash(payload).ok()).unwrap_or_default()
    }

    pub fn key_payload_of(&self, payload: &[u8]) -> Option<Bytes> {
        self.0.as_ref()?.key_payload(payload).ok().map(Bytes::from)
    }

    pub fn hash_of_key(&self, key_payload: &[u8]) -> KeyHash {
        self.0.as_ref().and_then(|keys| keys.key_hash_of_key(key_payload).ok()).unwrap_or_default()
    }
}
