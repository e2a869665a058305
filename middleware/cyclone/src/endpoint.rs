//! What our readers and writers have in common: their Cyclone entities, and their registration with
//! the participant.
//!
//! An *entity* is Cyclone's handle of an object. While an [`Endpoint`] lives, the participant has
//! an [`EndpointRecord`] of it, by which the event thread *reviews* it: it reports changed matches.
//! Some endpoints have an *alias*, a second endpoint for earlier releases (see `alias`).

use std::sync::{Arc, Weak};

use cyclors::dds_entity_t;
use tidewire_idl::Guid;
use tidewire_transport::EndpointSpec;
use tidewire_transport::dds::DdsError;

use crate::alias::{Alias, TopicNaming};
use crate::endpoint_record::EndpointRecord;
use crate::listener::Listener;
use crate::participant::ParticipantEntity;
use crate::shared::EventMessage;
use crate::{callback, sys};

/// Whether an endpoint reads or writes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum EndpointRole {
    Reader,
    Writer,
}

impl EndpointRole {
    /// The word for this role in error messages.
    pub fn name(self) -> &'static str {
        match self {
            Self::Reader => "reader",
            Self::Writer => "writer",
        }
    }
}

/// A reader or writer of Cyclone's with its topic; both go when it is dropped.
pub(crate) struct Endpoint {
    pub entity: dds_entity_t,
    pub guid: Guid,
    pub owner: Arc<ParticipantEntity>,
    topic: dds_entity_t,
    listener: Listener,
}

impl Endpoint {
    /// Puts `entity`, just created on `topic` with `listener`, among our endpoints.
    pub fn new(
        owner: &Arc<ParticipantEntity>,
        entity: dds_entity_t,
        topic: dds_entity_t,
        listener: Listener,
        spec: &EndpointSpec,
        naming: TopicNaming,
        role: EndpointRole,
    ) -> Result<Self, DdsError> {
        let guid = sys::guid_of_entity(entity).unwrap_or_default();
        // The endpoint is built before the check, so that an error deletes the entities.
        let endpoint = Self { entity, guid, owner: owner.clone(), topic, listener };
        if guid == Guid::default() {
            return Err(creation_error(spec, role, "its GUID cannot be read".to_owned()));
        }

        let record = EndpointRecord::new(guid, role, spec, naming);
        let mut endpoints = owner.shared.endpoints.lock();
        endpoints.insert(entity, record);
        if let TopicNaming::AliasOf(original) = naming
            && let Some(original) = endpoints.get_mut(&original)
        {
            original.alias = Some(entity);
        }
        drop(endpoints);

        // Cyclone may have reported matches already, whose reviews found no record.
        owner.shared.post(EventMessage::Review(entity));
        Ok(endpoint)
    }

    /// Has the event thread open `alias` when a node needs it.
    pub fn offer_alias(&self, alias: Weak<dyn Alias>) {
        let shared = &self.owner.shared;
        if let Some(record) = shared.endpoints.lock().get_mut(&self.entity) {
            record.closed_alias = Some(alias);
        }
        shared.post(EventMessage::Review(self.entity));
    }

    /// Endpoints matched now.
    pub fn matched(&self) -> Vec<Guid> {
        self.owner.shared.discovered.lock().matched(&self.guid)
    }
}

impl Drop for Endpoint {
    fn drop(&mut self) {
        let shared = &self.owner.shared;
        shared.endpoints.lock().remove(&self.entity);
        shared.discovered.lock().matches.remove(&self.guid);

        // The deletion may run on another thread, and the listener and participant must outlast it.
        let entity = self.entity;
        let topic = self.topic;
        let listener = self.listener.take();
        let owner = self.owner.clone();
        callback::run_outside(move || {
            // SAFETY: handles that are gone give an error, which does not matter. Deleting waits
            // for calls that use the listener's argument.
            unsafe {
                cyclors::dds_delete(entity);
                cyclors::dds_delete(topic);
            }
            owner.shared.matches.forget(entity);
            drop(listener);
            drop(owner);
        });
    }
}

/// The error for a reader or writer that could not be created.
pub(crate) fn creation_error(spec: &EndpointSpec, role: EndpointRole, reason: String) -> DdsError {
    DdsError::Endpoint { role: role.name(), topic: spec.topic.clone(), reason }
}
