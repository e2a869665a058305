//! What the application sees of discovery: listings of participants and topics, and events.
//!
//! A listing merges three sources: the participant's own endpoints, DDS discovery, and shared
//! memory. Events come from DDS only.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidewire_idl::Guid;
use tidewire_idl::xtypes::TypeHash;
use tidewire_qos::Qos;
use tidewire_shm::LocalEndpoint;
use tidewire_transport::dds::{DdsEvent, RemoteEndpoint};
use tidewire_transport::{EndpointSpec, Prefix};

use super::core::ParticipantCore;
use crate::support::EndpointRole;
use crate::{durable, followers, receipts, type_offers};

/// A reader or writer of a topic.
#[derive(Clone, Debug, PartialEq)]
pub struct EndpointInfo {
    /// The endpoint's GUID.
    pub guid: Guid,
    /// The name of the endpoint's type.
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
    /// The endpoint's policies. DDS does not announce history and resource limits, so other
    /// participants' endpoints show the defaults for those.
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
    /// The writers, sorted by GUID.
    pub writers: Vec<EndpointInfo>,
    /// The readers, sorted by GUID.
    pub readers: Vec<EndpointInfo>,
}

/// A participant in the domain.
#[derive(Clone, Debug, PartialEq)]
pub struct ParticipantInfo {
    /// The prefix that the GUIDs of the participant's endpoints share.
    pub prefix: Prefix,
    /// The participant's name, or eight hex digits where it has none.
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

fn dds_endpoint(core: &ParticipantCore, endpoint: &RemoteEndpoint) -> EndpointInfo {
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

/// RustDDS does not announce USER_DATA, so the origin of a writer on this host is taken from shared
/// memory.
fn dds_writer(core: &ParticipantCore, endpoint: &RemoteEndpoint) -> EndpointInfo {
    let mut writer = dds_endpoint(core, endpoint);
    if writer.local
        && writer.qos.user_data.is_empty()
        && let Some(known) = core.origin(&writer.guid)
    {
        known.origin.announce(&mut writer.qos);
    }
    writer
}

/// An endpoint discovered through shared memory.
fn shm_endpoint(core: &ParticipantCore, endpoint: &LocalEndpoint) -> EndpointInfo {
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

fn own_endpoint(core: &ParticipantCore, spec: &EndpointSpec, guid: Guid) -> EndpointInfo {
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

/// Groups endpoints by the name of their topic.
#[derive(Default)]
struct TopicListing(BTreeMap<String, TopicInfo>);

impl TopicListing {
    fn add(&mut self, name: &str, role: EndpointRole, endpoint: EndpointInfo) {
        if is_protocol_topic(name) {
            return;
        }
        let topic = self.0.entry(name.to_owned()).or_insert_with(|| TopicInfo {
            name: name.to_owned(),
            type_name: endpoint.type_name.clone(),
            keyed: endpoint.guid.is_keyed(),
            writers: Vec::new(),
            readers: Vec::new(),
        });
        match role {
            EndpointRole::Reader => topic.readers.push(endpoint),
            EndpointRole::Writer => {
                // The first writer decides the topic's type, even if a reader came before it.
                if topic.writers.is_empty() {
                    topic.type_name.clone_from(&endpoint.type_name);
                    topic.keyed = endpoint.guid.is_keyed();
                }
                topic.writers.push(endpoint);
            }
        }
    }

    fn into_sorted(self) -> Vec<TopicInfo> {
        let mut topics: Vec<TopicInfo> = self.0.into_values().collect();
        for topic in &mut topics {
            topic.writers.sort_by_key(|endpoint| endpoint.guid);
            topic.readers.sort_by_key(|endpoint| endpoint.guid);
        }
        topics
    }
}

/// Every topic that has an endpoint in the domain, sorted by name.
pub(crate) fn topics(core: &ParticipantCore) -> Vec<TopicInfo> {
    let mut listing = TopicListing::default();
    for writer in core.writers().iter() {
        let endpoint = own_endpoint(core, &writer.spec, writer.guid);
        listing.add(&writer.spec.topic, EndpointRole::Writer, endpoint);
    }
    for reader in core.readers().iter() {
        let endpoint = own_endpoint(core, &reader.spec, reader.guid());
        listing.add(&reader.spec.topic, EndpointRole::Reader, endpoint);
    }
    let mut listed_participants = BTreeSet::from([core.prefix]);

    if let Some(dds) = &core.dds {
        let known = dds.discovered();
        listed_participants.extend(known.participants.keys());
        let is_other = |endpoint: &&RemoteEndpoint| endpoint.guid.prefix() != core.prefix;
        for writer in known.writers.values().filter(is_other) {
            listing.add(&writer.topic, EndpointRole::Writer, dds_writer(core, writer));
        }
        for reader in known.readers.values().filter(is_other) {
            listing.add(&reader.topic, EndpointRole::Reader, dds_endpoint(core, reader));
        }
    }

    // DDS discovery has more detail. Shared memory adds the participants that have no DDS.
    if let Some(shm) = &core.shm {
        for endpoint in &shm.endpoints() {
            if listed_participants.contains(&endpoint.guid.prefix()) {
                continue;
            }
            let role = if endpoint.writer { EndpointRole::Writer } else { EndpointRole::Reader };
            listing.add(&endpoint.topic, role, shm_endpoint(core, endpoint));
        }
    }
    listing.into_sorted()
}

/// Every participant in the domain, including this one, sorted by prefix.
pub(crate) fn participants(core: &ParticipantCore) -> Vec<ParticipantInfo> {
    let mut vendors = BTreeMap::new();
    if let Some(dds) = &core.dds {
        dds.with_discovered(|known| {
            for participant in known.participants.values() {
                vendors.insert(participant.prefix, participant.vendor);
            }
        });
    }
    let mut prefixes: BTreeSet<Prefix> = vendors.keys().copied().collect();
    prefixes.insert(core.prefix);
    if let Some(shm) = &core.shm {
        prefixes.extend(shm.locals().into_iter().map(|local| local.prefix));
    }
    prefixes
        .into_iter()
        .map(|prefix| participant_info(core, prefix, vendors.get(&prefix).copied()))
        .collect()
}

fn participant_info(
    core: &ParticipantCore,
    prefix: Prefix,
    vendor: Option<[u8; 2]>,
) -> ParticipantInfo {
    ParticipantInfo {
        prefix,
        name: core.participant_name(&prefix),
        local: core.is_local(&prefix),
        own: prefix == core.prefix,
        vendor,
    }
}

/// Converts a backend event for the application. Returns `None` if it is not to be reported.
pub(crate) fn to_event(core: &ParticipantCore, event: &DdsEvent) -> Option<Event> {
    if is_hidden(core, event) {
        return None;
    }
    Some(match event {
        DdsEvent::ParticipantFound(found) => {
            Event::ParticipantFound(participant_info(core, found.prefix, Some(found.vendor)))
        }
        DdsEvent::ParticipantLost(prefix) => Event::ParticipantLost(*prefix),
        DdsEvent::WriterFound(endpoint) => Event::WriterFound {
            topic: endpoint.topic.clone(),
            writer: dds_endpoint(core, endpoint),
        },
        DdsEvent::ReaderFound(endpoint) => Event::ReaderFound {
            topic: endpoint.topic.clone(),
            reader: dds_endpoint(core, endpoint),
        },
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

/// Whether the event announces this participant, one of its endpoints, or one of a protocol topic.
fn is_hidden(core: &ParticipantCore, event: &DdsEvent) -> bool {
    match event {
        DdsEvent::ParticipantFound(found) => found.prefix == core.prefix,
        DdsEvent::WriterFound(endpoint) | DdsEvent::ReaderFound(endpoint) => {
            endpoint.guid.prefix() == core.prefix || is_protocol_topic(&endpoint.topic)
        }
        _ => false,
    }
}
