//! What a participant knows of its DDS domain: other participants, their endpoints, and matches.
//!
//! A backend reports each change as a [`DdsEvent`], and [`Discovered`] is the sum of those events.
//! An endpoint is a reader or a writer. *Local* endpoints belong to this participant.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tidewire_idl::Guid;
use tidewire_idl::xtypes::TypeHash;
use tidewire_qos::Qos;

use crate::Prefix;

/// A participant of the domain other than ours.
#[derive(Clone, Debug, PartialEq)]
pub struct RemoteParticipant {
    /// The 12 bytes with which the GUIDs of all its endpoints begin.
    pub prefix: Prefix,
    /// `entity_name` of its SPDP announcement, where its vendor sends one.
    pub name: Option<Arc<str>>,
    /// Vendor id (RTPS 2.5, 8.3.3.1): `[1, 0x10]` is Cyclone DDS, `[1, 0x12]` RustDDS.
    pub vendor: [u8; 2],
}

/// A discovered reader or writer.
#[derive(Clone, Debug, PartialEq)]
pub struct RemoteEndpoint {
    /// The endpoint's GUID, whose entity kind shows whether the topic is keyed.
    pub guid: Guid,
    /// Topic name.
    pub topic: String,
    /// Type name.
    pub type_name: String,
    /// The hash of its minimal TypeObject, where it announces one that we read.
    pub type_hash: Option<TypeHash>,
    /// The policies it announced. History and resource limits are never announced.
    pub qos: Qos,
}

/// One change of the discovery state.
#[derive(Clone, Debug)]
pub enum DdsEvent {
    /// A participant appeared or renewed itself.
    ParticipantFound(RemoteParticipant),
    /// A participant left or its lease ran out; its endpoints are gone too.
    ParticipantLost(Prefix),
    /// A writer appeared.
    WriterFound(RemoteEndpoint),
    /// A reader appeared.
    ReaderFound(RemoteEndpoint),
    /// A reader or writer is gone.
    EndpointLost(Guid),
    /// An endpoint of this participant has matched a remote one.
    Matched {
        /// This participant's endpoint.
        local: Guid,
        /// The other endpoint.
        remote: Guid,
    },
    /// Two endpoints are no longer matched, although both may still exist, because a partition
    /// changed. RustDDS does not report this.
    Unmatched {
        /// This participant's endpoint.
        local: Guid,
        /// The other endpoint.
        remote: Guid,
    },
    /// Two endpoints share a topic but cannot match. Either the policies are incompatible, or, if
    /// they are compatible, the reader refuses the type of our writer.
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
    /// A communication status of one of our endpoints has changed (DDS 1.4, 2.2.4.1). Cyclone only.
    Status {
        /// This participant's endpoint.
        local: Guid,
        /// What has changed.
        status: DdsStatus,
    },
}

/// A communication status (DDS 1.4, 2.2.4.1) that the backend itself has noticed; counts are
/// totals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DdsStatus {
    /// A reader's writers that are alive, and those that no longer assert it.
    LivelinessChanged {
        /// The writer whose state has changed, if it is matched still.
        writer: Option<Guid>,
        /// Whether that writer is alive; `None` if it has left.
        is_alive: Option<bool>,
        /// How many matched writers are alive now.
        alive: u32,
        /// How many matched writers are not alive now.
        not_alive: u32,
    },
    /// A writer did not assert its liveliness within its lease.
    LivelinessLost {
        /// Cumulative count.
        total: u32,
    },
    /// A writer did not write an instance within its deadline.
    OfferedDeadlineMissed {
        /// Cumulative count.
        total: u32,
    },
}

/// A snapshot of everything known of the domain.
#[derive(Clone, Debug, Default)]
pub struct Discovered {
    /// Other participants by prefix.
    pub participants: BTreeMap<Prefix, RemoteParticipant>,
    /// Writers of other participants.
    pub writers: BTreeMap<Guid, RemoteEndpoint>,
    /// Readers of other participants.
    pub readers: BTreeMap<Guid, RemoteEndpoint>,
    /// For each local endpoint, the endpoints that it has matched.
    pub matches: BTreeMap<Guid, BTreeSet<Guid>>,
}

impl Discovered {
    /// Applies `event`. Returns false if it changes nothing, since backends may repeat events.
    pub fn apply(&mut self, event: &DdsEvent) -> bool {
        match event {
            DdsEvent::ParticipantFound(participant) => {
                upsert(&mut self.participants, participant.prefix, participant)
            }
            DdsEvent::ParticipantLost(prefix) => self.remove_participant(prefix),
            DdsEvent::WriterFound(writer) => upsert(&mut self.writers, writer.guid, writer),
            DdsEvent::ReaderFound(reader) => upsert(&mut self.readers, reader.guid, reader),
            DdsEvent::EndpointLost(guid) => self.remove_endpoint(guid),
            DdsEvent::Matched { local, remote } => {
                // RustDDS matches keyed with unkeyed endpoints, but no sample goes between them.
                if local.is_keyed() != remote.is_keyed() {
                    return false;
                }
                self.matches.entry(*local).or_default().insert(*remote)
            }
            DdsEvent::Unmatched { local, remote } => {
                let Some(remotes) = self.matches.get_mut(local) else { return false };
                remotes.remove(remote)
            }
            DdsEvent::Incompatible { .. } | DdsEvent::Status { .. } => true,
        }
    }

    /// Removes a participant with its endpoints and their matches. Returns whether it was known.
    fn remove_participant(&mut self, prefix: &Prefix) -> bool {
        self.writers.retain(|guid, _| guid.prefix() != *prefix);
        self.readers.retain(|guid, _| guid.prefix() != *prefix);
        for remotes in self.matches.values_mut() {
            remotes.retain(|guid| guid.prefix() != *prefix);
        }
        self.participants.remove(prefix).is_some()
    }

    /// Removes an endpoint and its matches. Returns whether it was known or matched.
    fn remove_endpoint(&mut self, guid: &Guid) -> bool {
        let mut was_known = self.writers.remove(guid).is_some();
        was_known |= self.readers.remove(guid).is_some();
        for remotes in self.matches.values_mut() {
            was_known |= remotes.remove(guid);
        }
        was_known
    }

    /// Remote endpoints matched with our endpoint `local`.
    pub fn matched(&self, local: &Guid) -> Vec<Guid> {
        self.matches.get(local).map(|set| set.iter().copied().collect()).unwrap_or_default()
    }

    /// The type name writer `guid` announced.
    pub fn writer_type(&self, guid: &Guid) -> Option<&str> {
        self.writers.get(guid).map(|writer| writer.type_name.as_str())
    }

    /// Whether `topic` has instances, judging by the GUID of one of its writers, or else of a
    /// reader. `None` if no endpoint on it is known.
    pub fn keyed(&self, topic: &str) -> Option<bool> {
        let mut endpoints = self.writers.values().chain(self.readers.values());
        let endpoint = endpoints.find(|endpoint| endpoint.topic == topic)?;
        Some(endpoint.guid.is_keyed())
    }
}

/// Inserts or replaces an entry. Returns whether that changed the map.
fn upsert<K: Ord, V: Clone + PartialEq>(map: &mut BTreeMap<K, V>, key: K, value: &V) -> bool {
    let previous = map.insert(key, value.clone());
    previous.as_ref() != Some(value)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn guid(prefix: u8, kind: u8) -> Guid {
        let mut bytes = [prefix; 16];
        bytes[15] = kind;
        Guid(bytes)
    }

    #[test]
    fn a_lost_participant_takes_its_endpoints_and_matches_along() {
        let mut known = Discovered::default();
        let writer = RemoteEndpoint {
            guid: guid(7, 0x02),
            topic: "t".into(),
            type_name: "T".into(),
            type_hash: None,
            qos: Qos::default_writer(),
        };
        let local = guid(1, 0x07);
        assert!(known.apply(&DdsEvent::WriterFound(writer.clone())));
        assert!(!known.apply(&DdsEvent::WriterFound(writer.clone())));
        assert!(known.apply(&DdsEvent::Matched { local, remote: writer.guid }));
        assert_eq!(known.keyed("t"), Some(true));
        assert_eq!(known.matched(&local), [writer.guid]);
        known.apply(&DdsEvent::ParticipantLost([7; 12]));
        assert!(known.writers.is_empty() && known.matched(&local).is_empty());
    }

    #[test]
    fn keyed_and_unkeyed_do_not_match() {
        let mut known = Discovered::default();
        let (local, remote) = (guid(1, 0x04), guid(2, 0x02));
        assert!(!known.apply(&DdsEvent::Matched { local, remote }));
        assert!(known.matched(&local).is_empty());
    }
}
