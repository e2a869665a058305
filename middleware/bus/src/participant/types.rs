//! The types that other participants announce: on this host through shared memory, else through DDS-XTypes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_idl::xtypes::{Relation, TypeHash, TypeObjects};
use tidewire_idl::{Guid, TypeDescriptor, TypeHandle, TypeRegistry};
use tidewire_qos::names::is_ros;

use super::{EndpointInfo, Participant, TopicInfo};
use crate::error::BusError;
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
        known.get(&topic.type_name).or_else(|| {
            let mut writers = topic.writers.iter().filter(|it| it.type_name == topic.type_name);
            writers.find_map(|writer| {
                self.writer_type(&topic.name, writer, timeout.saturating_sub(begun.elapsed()))
            })
        })
    }

    /// The type that one writer of `topic` announces. That of a Tidewire writer on this host is known at
    /// once. Others are asked for up to `timeout`, on Cyclone DDS only, unless they belong to ROS 2.
    pub fn writer_type(
        &self,
        topic: &str,
        writer: &EndpointInfo,
        timeout: Duration,
    ) -> Option<TypeHandle> {
        self.local_type(topic, writer).or_else(|| {
            if is_ros(topic, &writer.type_name) {
                // ROS 2 nodes do not respond, but a bridge offers the types of those that it stands for.
                let offered = type_offers::fetch(self, &writer.type_name, &writer.qos, timeout);
                return offered.map(Arc::new);
            }
            self.core.dds.as_ref()?.type_of(&writer.guid, timeout).ok().map(Arc::new)
        })
    }

    /// Whether a writer announces the type that a writer of `ty` would, so that the one can stand in for the other. `None` if that is
    /// unknown, or if `ty` is never announced.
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
        // A descriptor keeps less than a TypeObject, so even the one that is read from this writer may have another hash.
        if let Some(announced) = self.writer_type(topic, writer, timeout) {
            return Some(minimal_hash(&announced) == Some(hash));
        }
        // What a writer has announced is forgotten when it leaves.
        let is_visible = (writer.local || self.reads_types()) && self.is_there(&writer.guid);
        (is_visible || writer.type_hash.is_some()).then_some(false)
    }

    /// The type of `topic` as any endpoint announces it, writers first, for decoding unknown topics.
    /// Waits up to `timeout` for the description. The RustDDS backend knows only the types of Tidewire's
    /// writers on this host.
    ///
    /// # Errors
    /// [`BusError::Dds`] if no endpoint announces the type, or Tidewire cannot describe it;
    /// [`BusError::NobodyThere`] if no other participant is on the topic.
    pub fn discovered_type(&self, topic: &str, timeout: Duration) -> Result<TypeHandle, BusError> {
        let deadline = Instant::now() + timeout;
        if let Some(ty) = self.type_on_this_host(topic) {
            return Ok(ty);
        }
        let mut failed = self.core.not_found_error("other writer or reader", topic, timeout);
        let Some(dds) = &self.core.dds else { return Err(failed) };
        let others: Vec<Guid> = dds.with_discovered(|known| {
            let all = known.writers.values().chain(known.readers.values());
            all.filter(|endpoint| endpoint.topic == topic).map(|endpoint| endpoint.guid).collect()
        });
        for endpoint in others {
            match dds.type_of(&endpoint, deadline.saturating_duration_since(Instant::now())) {
                Ok(descriptor) => return Ok(Arc::new(descriptor)),
                Err(error) => failed = error.into(),
            }
        }
        Err(failed)
    }

    /// This asks shared memory itself. [`topics`](Self::topics) leaves out the writers of a participant that DDS has discovered, until
    /// DDS has discovered them, too.
    fn type_on_this_host(&self, topic: &str) -> Option<TypeHandle> {
        let shm = self.core.shm.as_ref()?;
        let mut writers = shm.endpoints();
        writers.retain(|endpoint| endpoint.writer && endpoint.topic == topic);
        // Where writers disagree, the topic has the type that discovery lists first.
        if let Some(info) =
            self.topics().iter().find(|it| it.name == topic && !it.writers.is_empty())
        {
            writers.retain(|writer| writer.type_name == info.type_name);
        }
        writers.sort_by_key(|writer| writer.guid);
        let announced = writers
            .iter()
            .find_map(|writer| shm.announced_type(&writer.guid.prefix(), topic, &writer.type_name));
        announced.map(Arc::new)
    }

    fn local_type(&self, topic: &str, writer: &EndpointInfo) -> Option<TypeHandle> {
        let shm = self.core.shm.as_ref()?;
        shm.announced_type(&writer.guid.prefix(), topic, &writer.type_name).map(Arc::new)
    }
}

fn minimal_hash(ty: &TypeDescriptor) -> Option<TypeHash> {
    TypeObjects::of(ty).ok().map(|objects| objects.hash(Relation::Minimal))
}
