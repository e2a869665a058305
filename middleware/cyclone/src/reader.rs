//! Creates readers. A reader stores nothing: Cyclone's receive threads hand each sample through a
//! [`ForwardingCache`] to the caller's [`Sink`].

use std::sync::Arc;

use cyclors::dds_entity_t;
use tidewire_idl::Guid;
use tidewire_transport::EndpointSpec;
use tidewire_transport::dds::{DdsError, Sink};

use crate::alias::{AliasReader, TopicNaming};
use crate::cache::ForwardingCache;
use crate::endpoint::{Endpoint, EndpointRole};
use crate::error::{CycloneError, check};
use crate::listener::Listener;
use crate::participant::ParticipantEntity;
use crate::sys::DomainState;
use crate::{qos, request_reader, security, sertype};

/// A reader on the wire; dropping it leaves the topic.
pub struct DdsReader {
    endpoint: Endpoint,
    /// A second reader for writers of earlier releases, on a topic whose name they escape.
    _alias: Option<Arc<AliasReader>>,
}

/// Cyclone's handles of a new reader and its topic.
struct ReaderEntities {
    reader: dds_entity_t,
    topic: dds_entity_t,
}

fn create_entities(
    owner: &ParticipantEntity,
    spec: &EndpointSpec,
    naming: TopicNaming,
    listener: &Listener,
    sink: Arc<dyn Sink>,
) -> Result<ReaderEntities, CycloneError> {
    let policies = naming.mark(qos::reader(&spec.qos)?)?;
    let (topic, ty) = sertype::create_topic(owner.entity, spec, &naming.topic(&spec.topic))?;
    // SAFETY: the type is of that topic.
    let domain = unsafe { DomainState::of(ty) };
    owner.shared.throttles.join(domain);

    let cache = ForwardingCache::allocate(sink, spec.keyed, naming, owner.shared.clone(), domain);
    // SAFETY: everything is valid; Cyclone owns the cache if the call succeeds, and keeps the
    // listener's argument, which lives as long as the endpoint.
    let created = unsafe {
        let created = check(cyclors::dds_create_reader_rhc(
            owner.entity,
            topic,
            policies.as_ptr(),
            listener.as_ptr(),
            cache,
        ));
        if created.is_err() {
            ForwardingCache::discard(cache);
            cyclors::dds_delete(topic);
        }
        created
    };
    let reader = created?;

    // A ROS 2 service must also get the requests that overtook their writer's announcement.
    if spec.topic.starts_with(request_reader::TOPIC_PREFIX) {
        // SAFETY: it was just created with that cache.
        unsafe { request_reader::fetch_from_start(domain, reader, cache.cast()) };
    }
    Ok(ReaderEntities { reader, topic })
}

impl DdsReader {
    pub(crate) fn new(
        owner: &Arc<ParticipantEntity>,
        spec: &EndpointSpec,
        sink: Arc<dyn Sink>,
    ) -> Result<Self, DdsError> {
        let Self { endpoint, .. } = Self::named(owner, spec, sink.clone(), TopicNaming::Plain)?;
        let alias = AliasReader::prepare(&endpoint, spec, sink);
        Ok(Self { endpoint, _alias: alias })
    }

    /// Creates the endpoint under one name, without an alias.
    pub(crate) fn named(
        owner: &Arc<ParticipantEntity>,
        spec: &EndpointSpec,
        sink: Arc<dyn Sink>,
        naming: TopicNaming,
    ) -> Result<Self, DdsError> {
        let listener = Listener::for_reader(&owner.shared);
        let ReaderEntities { reader, topic } =
            security::capturing(|| create_entities(owner, spec, naming, &listener, sink)).map_err(
                |failed_call| security::endpoint_error(spec, EndpointRole::Reader, &failed_call),
            )?;
        let endpoint =
            Endpoint::new(owner, reader, topic, listener, spec, naming, EndpointRole::Reader)?;
        Ok(Self { endpoint, _alias: None })
    }

    /// The reader's GUID.
    pub fn guid(&self) -> Guid {
        self.endpoint.guid
    }

    /// Writers matched now.
    pub fn matched(&self) -> Vec<Guid> {
        self.endpoint.matched()
    }

    /// Does nothing: the receive thread delivers samples to the sink as they arrive.
    pub fn pump(&self) -> bool {
        true
    }

    /// Samples dropped because their writer announced another type: none, Cyclone does not match
    /// such writers.
    pub fn foreign(&self) -> u64 {
        0
    }
}
