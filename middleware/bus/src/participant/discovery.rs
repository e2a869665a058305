//! Discovery results: participants, topics, endpoints and incompatible QoS.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidewire_idl::Guid;
use tidewire_idl::xtypes::TypeHash;
use tidewire_qos::Qos;
use tidewire_shm::LocalEndpoint;
use tidewire_transport::dds::{DdsEvent, RemoteEndpoint};
use tidewire_transport::{EndpointSpec, Prefix};

use super::core::ParticipantCore;
use crate::{durable, followers, receipts, type_offers};

/// A reader or writer of a topic.
#[derive(Clone, Debug, PartialEq)]
pub struct EndpointInfo {
    /// Its GUID.
    pub guid: Guid,
    /// Its type name.
    pub type_name: String,
    /// The hash of its minimal TypeObject (DDS-XTypes 1.3, 7.3.4.2). Only the Cyclone backend has
    /// it, for remote endpoints that announce it.
    pub type_hash: Option<TypeHash>,
    /// Name of its participant, or eight hex digits where it has none.
    pub participant_name: Arc<str>,
    /// Whether it is reached through shared memory.
    pub local: bool,
    /// Whether it belongs to this participant.
    pub own: bool,
    /// Its policies. DDS does not announce history and resource limits, so other participants'
    /// endpoints show the defaults for those.
    pub qos: Qos,
}

/// A topic and its endpoints.
#[derive(Clone, Debug, PartialEq)]
pub struct TopicInfo {
    /// Topic name.
    pub name: String,
    /// The type name, from a writer if there is one.
    pub type_name: String,
    /// Whether the type has a key, according to a writer if there is one.
    pub keyed: bool,
    /// Writers by GUID.
    pub writers: Vec<EndpointInfo>,
    /// Readers by GUID.
    pub readers: Vec<EndpointInfo>,
}

/// A participant in the domain.
#[derive(Clone, Debug, PartialEq)]
pub struct ParticipantInfo {
    /// Its GUID prefix.
    pub prefix: Prefix,
    /// Its name, or eight hex digits where it has none.
    pub name: Arc<str>,
    /// Whether it shares memory with this participant.
    pub local: bool,
    /// Whether it is this participant.
    pub own: bool,
    /// RTPS vendor id; `None` if only shared memory knows it.
    pub vendor: Option<[u8; 2]>,
}

/// A discovery event.
#[derive(Clone, Debug)]
pub enum Event {
    /// A participant joined.
    ParticipantFound(ParticipantInfo),
    /// A participant left, or its lease expired.
    ParticipantLost(Prefix),
    /// A writer was discovered.
    WriterFound {
        /// The topic.
        topic: String,
        /// The writer.
        writer: EndpointInfo,
    },
    /// A reader was discovered.
    ReaderFound {
        /// The topic.
        topic: String,
        /// The reader.
        reader: EndpointInfo,
    },
    /// A reader or writer is gone.
    EndpointLost(Guid),
    /// An endpoint of this participant has matched a remote one.
    Matched {
        /// This participant's endpoint.
        local: Guid,
        /// The other endpoint.
        remote: Guid,
    },
    /// Two endpoints share a topic, but their policies are incompatible.
    /// `tidewire_qos::check(offered, requested)` lists the mismatches.
    Incompatible {
        /// This participant's endpoint.
        local: Guid,
        /// The other endpoint.
        remote: Guid,
        /// What the writer offers.
        offered: Box<Qos>,
        /// What the reader requests.
        requested: Box<Qos>,
    },
}

/// Whether `topic` belongs to one of the bus's own protocols, which listings and events leave out.
fn is_protocol_topic(topic: &str) -> bool {
    durable::is_durability_topic(topic)
        || topic == receipts::TOPIC
        || topic.starts_with(type_offers::TOPIC_PREFIX)
        || followers::is_marker(topic)
}

fn remote(core: &ParticipantCore, endpoint: &RemoteEndpoint) -> EndpointInfo {
    let prefix = endpoint.guid.prefix();
    EndpointInfo {
        guid: endpoint.guid,
        type_name: endpoint.type_name.clone(),
        type_hash: endpoint.type_hash,
        participant_name: core.participant_name(&prefix),
        local: core.is_local(&prefix),
        own: false,
        qos: endpoint.qos.clone(),
    }
}

/// RustDDS does not announce USER_DATA, so the origin of a writer on this host is taken from shared memory.
fn remote_writer(core: &ParticipantCore, endpoint: &RemoteEndpoint) -> EndpointInfo {
    let mut writer = remote(core, endpoint);
    if writer.local
        && writer.qos.user_data.is_empty()
        && let Some(known) = core.origin(&writer.guid)
    {
        known.origin.announce(&mut writer.qos);
    }
    writer
}

/// An endpoint discovered through shared memory.
fn local(core: &ParticipantCore, endpoint: &LocalEndpoint) -> EndpointInfo {
    EndpointInfo {
        guid: endpoint.guid,
        type_name: endpoint.type_name.clone(),
        type_hash: None,
        participant_name: core.participant_name(&endpoint.guid.prefix()),
        local: true,
        own: false,
        qos: endpoint.qos.clone(),
    }
}

fn own(core: &ParticipantCore, spec: &EndpointSpec, guid: Guid) -> EndpointInfo {
    EndpointInfo {
        guid,
        type_name: spec.type_name.clone(),
        type_hash: None,
        participant_name: core.name.clone(),
        local: core.shm.is_some(),
        own: true,
        qos: spec.qos.clone(),
    }
}

pub(crate) fn topics(core: &ParticipantCore) -> Vec<TopicInfo> {
    let mut topics: BTreeMap<String, TopicInfo> = BTreeMap::new();
    let mut put = |name: &str, endpoint: EndpointInfo, writer: bool| {
        if is_protocol_topic(name) {
            return;
        }
        let topic = topics.entry(name.to_owned()).or_insert_with(|| TopicInfo {
            name: name.to_owned(),
            type_name: endpoint.type_name.clone(),
            keyed: endpoint.guid.is_keyed(),
            writers: Vec::new(),
            readers: Vec::new(),
        });
        if writer && topic.writers.is_empty() {
            topic.type_name.clone_from(&endpoint.type_name);
            topic.keyed = endpoint.guid.is_keyed();
        }
        let list = if writer { &mut topic.writers } else { &mut topic.readers };
        list.push(endpoint);
    };
    for writer in core.writers().iter() {
        put(&writer.spec.topic, own(core, &writer.spec, writer.guid), true);
    }
    for reader in core.readers().iter() {
        put(&reader.spec.topic, own(core, &reader.spec, reader.guid()), false);
    }
    // DDS discovery has more detail. Shared memory adds the participants that have no DDS.
    let mut listed: BTreeSet<Prefix> = BTreeSet::from([core.prefix]);
    if let Some(dds) = &core.dds {
        let known = dds.discovered();
        let others = |endpoint: &&RemoteEndpoint| endpoint.guid.prefix() != core.prefix;
        listed.extend(known.participants.keys());
        for writer in known.writers.values().filter(others) {
            put(&writer.topic, remote_writer(core, writer), true);
        }
        for reader in known.readers.values().filter(others) {
            put(&reader.topic, remote(core, reader), false);
        }
    }
    if let Some(shm) = &core.shm {
        for endpoint in shm.endpoints().iter().filter(|e| !listed.contains(&e.guid.prefix())) {
            put(&endpoint.topic, local(core, endpoint), endpoint.writer);
        }
    }
    let mut topics: Vec<TopicInfo> = topics.into_values().collect();
    for topic in &mut topics {
        topic.writers.sort_by_key(|endpoint| endpoint.guid);
        topic.readers.sort_by_key(|endpoint| endpoint.guid);
    }
    topics
}

pub(crate) fn participants(core: &ParticipantCore) -> Vec<ParticipantInfo> {
    let vendors: BTreeMap<Prefix, [u8; 2]> = core
        .dds
        .as_ref()
        .map(|dds| {
            dds.with_discovered(|k| k.participants.values().map(|p| (p.prefix, p.vendor)).collect())
        })
        .unwrap_or_default();
    let mut prefixes: BTreeSet<Prefix> = vendors.keys().copied().collect();
    prefixes.insert(core.prefix);
    if let Some(shm) = &core.shm {
        prefixes.extend(shm.locals().into_iter().map(|local| local.prefix));
    }
    prefixes
        .into_iter()
        .map(|prefix| participant(core, prefix, vendors.get(&prefix).copied()))
        .collect()
}

fn participant(core: &ParticipantCore, prefix: Prefix, vendor: Option<[u8; 2]>) -> ParticipantInfo {
    ParticipantInfo {
        prefix,
        name: core.participant_name(&prefix),
        local: core.is_local(&prefix),
        own: prefix == core.prefix,
        vendor,
    }
}

/// Converts a backend event. `None` for events about this participant itself.
pub(crate) fn to_event(core: &ParticipantCore, event: &DdsEvent) -> Option<Event> {
    let ours = |prefix: Prefix| prefix == core.prefix;
    Some(match event {
        DdsEvent::ParticipantFound(p) if ours(p.prefix) => return None,
        DdsEvent::WriterFound(e) | DdsEvent::ReaderFound(e) if ours(e.guid.prefix()) => {
            return None;
        }
        DdsEvent::WriterFound(e) | DdsEvent::ReaderFound(e) if is_protocol_topic(&e.topic) => {
            return None;
        }
        DdsEvent::ParticipantFound(p) => {
            Event::ParticipantFound(participant(core, p.prefix, Some(p.vendor)))
        }
        DdsEvent::ParticipantLost(prefix) => Event::ParticipantLost(*prefix),
        DdsEvent::WriterFound(endpoint) => {
            Event::WriterFound { topic: endpoint.topic.clone(), writer: remote(core, endpoint) }
        }
        DdsEvent::ReaderFound(endpoint) => {
            Event::ReaderFound { topic: endpoint.topic.clone(), reader: remote(core, endpoint) }
        }
        DdsEvent::EndpointLost(guid) => Event::EndpointLost(*guid),
        DdsEvent::Unmatched { .. } | DdsEvent::Status { .. } => return None,
        DdsEvent::Matched { local, remote } => Event::Matched { local: *local, remote: *remote },
        DdsEvent::Incompatible { local, remote, offered, requested } => Event::Incompatible {
            local: *local,
            remote: *remote,
            offered: offered.clone(),
            requested: requested.clone(),
        },
    })
}
