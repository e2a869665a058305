//! A writer's registered instances (`register_instance`, DDS 1.4, 2.2.2.4.2.5) and its instance
//! limit.

use std::collections::{HashMap, HashSet};

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_idl::{InstanceState, KeyHash};
use tidewire_transport::EndpointSpec;

/// The serialised keys of the instances that the application has registered, by their handle (the
/// key hash). Those that a write registers implicitly are left out, to save a look-up per write.
#[derive(Default)]
pub(crate) struct RegisteredKeys(Mutex<HashMap<KeyHash, Bytes>>);

impl RegisteredKeys {
    pub fn add(&self, handle: KeyHash, key: Vec<u8>) {
        self.0.lock().entry(handle).or_insert_with(|| key.into());
    }

    pub fn remove(&self, handle: &KeyHash) {
        self.0.lock().remove(handle);
    }

    pub fn key(&self, handle: &KeyHash) -> Option<Bytes> {
        self.0.lock().get(handle).cloned()
    }
}

/// Enforces RESOURCE_LIMITS `max_instances` on a writer (DDS 1.4, 2.2.3.19).
pub(crate) struct InstanceLimit {
    pub limit: usize,
    known: HashSet<KeyHash>,
}

impl InstanceLimit {
    /// `None` if there is no limit, or the topic has no key.
    pub fn new(spec: &EndpointSpec) -> Option<Self> {
        if !spec.keyed {
            return None;
        }
        let limit = spec.qos.resource_limits.max_instances?;
        Some(Self { limit: limit as usize, known: HashSet::new() })
    }

    /// Adds the change's instance and returns whether it is new. `None` if it would exceed the
    /// limit.
    pub fn admit(&mut self, change: InstanceState, key: KeyHash) -> Option<bool> {
        if change == InstanceState::Unregistered || self.known.contains(&key) {
            return Some(false);
        }
        if self.known.len() >= self.limit {
            return None;
        }
        self.known.insert(key);
        Some(true)
    }

    /// Frees the place of an instance for another one.
    pub fn release(&mut self, key: &KeyHash) {
        self.known.remove(key);
    }
}
