//! What the event thread knows of one of our endpoints, and how it finds the remote endpoints that
//! cannot match it.
//!
//! Cyclone DDS reports that an incompatible endpoint exists, but not which. So the record compares
//! its own policies with those in discovery.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Weak;

use cyclors::dds_entity_t;
use tidewire_idl::Guid;
use tidewire_qos::{Policy, Qos};
use tidewire_transport::EndpointSpec;
use tidewire_transport::dds::{DdsEvent, Discovered, RemoteEndpoint};

use crate::alias::{Alias, TopicNaming};
use crate::endpoint::EndpointRole;
use crate::qos::accepted_representations;

pub(crate) struct EndpointRecord {
    pub guid: Guid,
    pub role: EndpointRole,
    pub topic: String,
    pub type_name: String,
    pub qos: Qos,
    pub naming: TopicNaming,
    /// The second endpoint that earlier releases need on some topics, until it is opened.
    pub closed_alias: Option<Weak<dyn Alias>>,
    /// The entity of that alias, once it is open.
    pub alias: Option<dds_entity_t>,
    /// The remote endpoints that were reported as incompatible. Each is reported once.
    reported: BTreeSet<Guid>,
}

impl EndpointRecord {
    pub fn new(guid: Guid, role: EndpointRole, spec: &EndpointSpec, naming: TopicNaming) -> Self {
        let mut qos = spec.qos.clone();
        if role == EndpointRole::Reader {
            qos.data_representation = accepted_representations(&spec.qos);
        }
        Self {
            guid,
            role,
            topic: spec.topic.clone(),
            type_name: spec.type_name.clone(),
            qos,
            naming,
            closed_alias: None,
            alias: None,
            reported: BTreeSet::new(),
        }
    }

    /// The remote endpoints of the opposite role, on all topics.
    pub fn counterparts<'a>(&self, known: &'a Discovered) -> &'a BTreeMap<Guid, RemoteEndpoint> {
        match self.role {
            EndpointRole::Writer => &known.readers,
            EndpointRole::Reader => &known.writers,
        }
    }

    /// Returns an event for each remote endpoint with incompatible policies that was not reported
    /// yet.
    pub fn report_incompatible_qos(&mut self, known: &Discovered) -> Vec<DdsEvent> {
        let mut events = Vec::new();
        for remote in self.counterparts(known).values() {
            if self.has_incompatible_qos(remote) && !self.reported.contains(&remote.guid) {
                events.push(self.report_incompatible(remote));
            }
        }
        events
    }

    /// Marks `remote` as reported, and returns the event for it.
    pub fn report_incompatible(&mut self, remote: &RemoteEndpoint) -> DdsEvent {
        self.reported.insert(remote.guid);
        let (offered, requested) = self.offered_and_requested(&remote.qos);
        DdsEvent::Incompatible {
            local: self.guid,
            remote: remote.guid,
            offered: Box::new(offered.clone()),
            requested: Box::new(requested.clone()),
        }
    }

    /// The readers of a writer that were neither matched nor reported, although their names and
    /// policies fit. They may refuse its type.
    pub fn unexplained_readers(&self, known: &Discovered) -> Vec<RemoteEndpoint> {
        if self.role != EndpointRole::Writer {
            return Vec::new();
        }
        let matched = known.matches.get(&self.guid);
        let unexplained = known.readers.values().filter(|reader| {
            reader.topic == self.topic
                && !matched.is_some_and(|matched| matched.contains(&reader.guid))
                && !self.reported.contains(&reader.guid)
                && reader.type_name == self.type_name
                && reader.guid.is_keyed() == self.guid.is_keyed()
                && tidewire_qos::check(&self.qos, &reader.qos).is_empty()
        });
        unexplained.cloned().collect()
    }

    fn has_incompatible_qos(&self, remote: &RemoteEndpoint) -> bool {
        if remote.topic != self.topic || remote.type_name != self.type_name {
            return false;
        }
        let (offered, requested) = self.offered_and_requested(&remote.qos);
        let mismatches = tidewire_qos::check(offered, requested);
        // Different partitions do not count as incompatible QoS (DDS 1.4, 2.2.3.13).
        mismatches.iter().any(|mismatch| mismatch.policy != Policy::Partition)
    }

    /// The writer's policies, then the reader's.
    fn offered_and_requested<'a>(&'a self, remote: &'a Qos) -> (&'a Qos, &'a Qos) {
        match self.role {
            EndpointRole::Writer => (&self.qos, remote),
            EndpointRole::Reader => (remote, &self.qos),
        }
    }
}
