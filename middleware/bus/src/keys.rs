//! Extracts instance keys from serialised payloads, for a reader that may not know the type.
//!
//! A key has two forms. The *key hash* identifies an instance, and is all zero if it is unknown.
//! The *key payload* holds the serialised key members, as a dispose or unregister carries them.

use bytes::Bytes;
use tidewire_idl::{KeyHash, KeyReader, TypeDescriptor};

/// Reads the keys of one type. It finds none if the type is unknown or has no key.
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

    /// The key hash of a sample. It is zero for a malformed payload, whose error is reported later,
    /// when the sample is decoded.
    pub fn hash_of_sample(&self, payload: &[u8]) -> KeyHash {
        let Some(reader) = &self.0 else { return KeyHash::default() };
        reader.key_hash(payload).unwrap_or_default()
    }

    /// The key payload of a sample.
    pub fn key_payload_of(&self, payload: &[u8]) -> Option<Bytes> {
        let reader = self.0.as_ref()?;
        reader.key_payload(payload).ok().map(Bytes::from)
    }

    /// The key hash of a key payload. It is zero if that is malformed.
    pub fn hash_of_key(&self, key_payload: &[u8]) -> KeyHash {
        let Some(reader) = &self.0 else { return KeyHash::default() };
        reader.key_hash_of_key(key_payload).unwrap_or_default()
    }
}
