//! Readers: samples go to their sink on Cyclone's receive threads.

use std::sync::Arc;

use cyclors::dds_entity_t;
use tidewire_idl::Guid;
use tidewire_transport::EndpointSpec;
use tidewire_transport::dds::{DdsError, Sink};

use crate::alias::{AliasReader, Naming};
use crate::cache::Cache;
use crate::endpoint::{Endpoint, Listener};
use crate::participant::Owner;
use crate::sys::{DomainState, check};
use crate::{qos, request_reader, security, sertype};

/// A reader on the wire; dropping it leaves the topic.
pub struct DdsReader {
    endpoint: Endpoint,
    _alias: Option<Arc<AliasReader>>,
}

fn create(
    owner: &Owner,
    spec: &EndpointSpec,
    naming: Naming,
    listener: &Listener,
    sink: Arc<dyn Sink>,
) -> Result<(dds_entity_t, dds_entity_t), String> {
    let policies = naming.mark(qos::reader(&spec.qos)?)?;
    let (topic, ty) = sertype::topic(owner.entity, spec, &naming.topic(&spec.topic))?;
    // SAFETY: the type is of that topic.
    let domain = unsafe { DomainState::of(ty) };
    owner.shared.throttles.join(domain);
    let cache = Cache::make(sink, spec.keyed, naming, owner.shared.clone(), domain);
    // SAFETY: everything is valid; Cyclone owns the cache if the call succeeds, and keeps the listener's
    // argument, which lives as long as the endpoint.
    let created = unsafe {
        let created = check(cyclors::dds_create_reader_rhc(
            owner.entity,
            topic,
            policies.as_ptr(),
            listener.as_ptr(),
            cache,
        ));
        if created.is_err() {
            Cache::discard(cache);
            cyclors::dds_delete(topic);
        }
        created
    };
    let reader = created?;
    if spec.topic.starts_with(request_reader::TOPIC_PREFIX) {
        // SAFETY: it was just created with that cache.
        unsafe { request_reader::fetch_from_start(domain, reader, cache.cast()) };
    }
    Ok((reader, topic))
}

impl DdsReader {
    pub(crate) fn new(
        owner: &Arc<Owner>,
        spec: &EndpointSpec,
        sink: Arc<dyn Sink>,
    ) -> Result<Self, DdsError> {
        let Self { endpoint, .. } = Self::named(owner, spec, sink.clone(), Naming::Plain)?;
        Ok(Self { _alias: AliasReader::of(&endpoint, spec, sink), endpoint })
    }

    /// Creates the endpoint under one name, without an alias.
    pub(crate) fn named(
        owner: &Arc<Owner>,
        spec: &EndpointSpec,
        sink: Arc<dyn Sink>,
        naming: Naming,
    ) -> Result<Self, DdsError> {
        let listener = Listener::of_reader(&owner.shared);
        let (entity, topic) = security::capturing(|| create(owner, spec, naming, &listener, sink))
            .map_err(|refusal| security::refused(spec, false, &refusal))?;
        let endpoint = Endpoint::new(owner, entity, topic, listener, spec, naming, false)?;
        Ok(Self { endpoint, _alias: None })
    }

    /// Its GUID.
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

    /// Samples dropped because their writer announced another type: none, Cyclone does not match such
    /// writers.
    pub fn foreign(&self) -> u64 {
        0
    }
}
