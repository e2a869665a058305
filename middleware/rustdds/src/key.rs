//! The key of an instance, in the form that RustDDS requires of keyed topics.
//!
//! RustDDS expects to compare, hash and serialise the typed key of a sample. This crate does not
//! know the types, and gets the key hash from its caller. So all those traits look at that hash
//! alone: two keys are equal even if only one of them has its serialised form.

use std::cmp::Ordering;
use std::hash::{Hash, Hasher};

use bytes::Bytes;
use rustdds::cdr_encoding_size::{CdrEncodingMaxSize, CdrEncodingSize};
use rustdds::dds::key::KeyHash as RustKeyHash;
use serde::{Serialize, Serializer};
use tidewire_idl::KeyHash;

/// An instance: its hash, and its serialised key where that was on the wire.
#[derive(Clone, Debug, Default)]
pub(crate) struct RawKey {
    pub hash: KeyHash,
    /// The serialised key with its encapsulation header, as a dispose carries it. It is empty when
    /// only the hash is known.
    pub payload: Bytes,
}

impl PartialEq for RawKey {
    fn eq(&self, other: &Self) -> bool {
        self.hash == other.hash
    }
}

impl Eq for RawKey {}

impl PartialOrd for RawKey {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for RawKey {
    fn cmp(&self, other: &Self) -> Ordering {
        self.hash.cmp(&other.hash)
    }
}

impl Hash for RawKey {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.hash.hash(state);
    }
}

/// `rustdds::Key` requires this. RustDDS serialises keys only to hash them, which `hash_key` below
/// replaces.
impl Serialize for RawKey {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.hash.0.serialize(serializer)
    }
}

impl CdrEncodingSize for RawKey {
    fn cdr_encoding_max_size() -> CdrEncodingMaxSize {
        CdrEncodingMaxSize::Bytes(size_of::<KeyHash>())
    }
}

impl rustdds::Key for RawKey {
    fn hash_key(&self, _force_md5: bool) -> RustKeyHash {
        RustKeyHash::from_pl_cdr_bytes(self.hash.0.to_vec()).unwrap_or_else(|_| RustKeyHash::zero())
    }
}
