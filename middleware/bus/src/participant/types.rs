//! Finds the type of a topic from what other participants announce, so that no IDL is needed.
//!
//! There are three sources. Tidewire's writers on this host put their type into shared memory.
//! Cyclone DDS can ask any endpoint through DDS-XTypes. ROS 2 nodes do not answer that, but a
//! bridge offers the types of those that it stands for, on topics of their own.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_idl::xtypes::{Relation, TypeHash, TypeObjects};
use tidewire_idl::{Guid, TypeDescriptor, TypeHandle, TypeRegistry};
use tidewire_qos::names::is_ros;

use super::{EndpointInfo, Participant, TopicInfo};
use crate::error::BusError;
use crate::origin::version_key;
use crate::type_offers;

impl Participant {
    /// The type of a topic's samples: the one of that name in `known`, else the first that a
    /// [writer announces](Self::writer_type) within `timeout`.
    pub fn topic_type(
        &self,
        topic: &TopicInfo,
        known: &TypeRegistry,
        timeout: Duration,
    ) -> Option<TypeHandle> {
        let begun = Instant::now();
        if let Some(ty) = known.get(&topic.type_name) {
            return Some(ty);
        }
        let mut writers = topic.writers.iter().filter(|writer| writer.type_name == topic.type_name);
        writers.find_map(|writer| {
            let remaining = timeout.saturating_sub(begun.elapsed());
            self.writer_type(&topic.name, writer, remaining)
        })
    }

    /// The type that one writer of `topic` announces. That of a Tidewire writer on this host is
    /// known at once. Others are asked for up to `timeout`, on Cyclone DDS only, unless they belong
    /// to ROS 2.
    pub fn writer_type(
        &self,
        topic: &str,
        writer: &EndpointInfo,
        timeout: Duration,
    ) -> Option<TypeHandle> {
        if let Some(ty) = self.local_type(topic, writer) {
            return Some(ty);
        }
        let descriptor = if is_ros(topic, &writer.type_name) {
            type_offers::fetch(self, &writer.type_name, &writer.qos, timeout)?
        } else {
            let dds = self.core.dds.as_ref()?;
            dds.type_of(&writer.guid, timeout).ok()?
        };
        Some(Arc::new(descriptor))
    }

    /// Whether a writer announces the type that a writer of `ty` would, so that the one can stand
    /// in for the other. `None` if that is unknown, or if `ty` is never announced.
    #[doc(hidden)]
    pub fn announces_type(
        &self,
        topic: &str,
        writer: &EndpointInfo,
        ty: &TypeDescriptor,
        timeout: Duration,
    ) -> Option<bool> {
        if writer.own || is_ros(topic, &writer.type_name) {
            return None;
        }
        let hash = minimal_hash(ty)?;
        if writer.type_hash == Some(hash) {
            return Some(true);
        }
        // A descriptor keeps less than a TypeObject, so even the one that is read from this writer
        // may have another hash.
        if let Some(announced) = self.writer_type(topic, writer, timeout) {
            return Some(minimal_hash(&announced) == Some(hash));
        }

        // No type was found. That means "no" only if the writer has another hash, or if its type
        // would have been seen. What a writer has announced is forgotten when it leaves.
        let is_visible = (writer.local || self.reads_types()) && self.is_there(&writer.guid);
        if is_visible || writer.type_hash.is_some() { Some(false) } else { None }
    }

    /// The type of `topic` as any endpoint announces it, writers first, for decoding unknown
    /// topics. Waits up to `timeout` for the description. The RustDDS backend knows only the types
    /// of Tidewire's writers on this host.
    ///
    /// # Errors
    /// [`BusError::Dds`] if no endpoint announces the type, or Tidewire cannot describe it;
    /// [`BusError::NobodyThere`] if no other participant is on the topic.
    pub fn discovered_type(&self, topic: &str, timeout: Duration) -> Result<TypeHandle, BusError> {
        let deadline = tidewire_transport::deadline_after(timeout);
        if let Some(ty) = self.type_on_this_host(topic) {
            return Ok(ty);
        }
        let mut last_error = self.core.not_found_error("other writer or reader", topic, timeout);
        let Some(dds) = &self.core.dds else { return Err(last_error) };
        let others: Vec<Guid> = dds.with_discovered(|known| {
            let endpoints = known.writers.values().chain(known.readers.values());
            endpoints
                .filter(|endpoint| endpoint.topic == topic)
                .map(|endpoint| endpoint.guid)
                .collect()
        });
        for endpoint in others {
            match dds.type_of(&endpoint, deadline.saturating_duration_since(Instant::now())) {
                Ok(descriptor) => return Ok(Arc::new(descriptor)),
                Err(error) => last_error = error.into(),
            }
        }
        Err(last_error)
    }

    /// The type that a writer of `topic` has put into shared memory. The writers are not taken from
    /// [`topics`](Self::topics): once DDS has discovered a participant, that lists only those of
    /// its writers that DDS has discovered, too.
    fn type_on_this_host(&self, topic: &str) -> Option<TypeHandle> {
        let shm = self.core.shm.as_ref()?;
        let mut writers = shm.endpoints();
        writers.retain(|endpoint| endpoint.writer && endpoint.topic == topic);
        // Where writers disagree, the topic has the type that discovery lists first.
        let topics = self.topics();
        let listed = topics.iter().find(|info| info.name == topic && !info.writers.is_empty());
        if let Some(listed) = listed {
            writers.retain(|writer| writer.type_name == listed.type_name);
        }
        writers.sort_by_key(|writer| writer.guid);
        let announced = writers
            .iter()
            .find_map(|writer| shm.announced_type(&writer.guid.prefix(), topic, &writer.type_name));
        announced.map(Arc::new)
    }

    fn local_type(&self, topic: &str, writer: &EndpointInfo) -> Option<TypeHandle> {
        let shm = self.core.shm.as_ref()?;
        let find = |key: &str| shm.announced_type(&writer.guid.prefix(), key, &writer.type_name);
        let own_version = version_key(topic, &writer.qos).and_then(|key| find(&key));
        own_version.or_else(|| find(topic)).map(Arc::new)
    }
}

/// The hash by which DDS-XTypes identifies a type when it matches endpoints.
fn minimal_hash(ty: &TypeDescriptor) -> Option<TypeHash> {
    TypeObjects::of(ty).ok().map(|objects| objects.hash(Relation::Minimal))
}
