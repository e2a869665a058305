//! TRANSIENT and PERSISTENT durability (DDS 1.4, 2.2.3.4): samples that outlive their writers.
//!
//! A [`DurabilityService`] stores them. A reader that requests such durability opens a second
//! reader on a topic named after its GUID, so the service learns of the request through discovery.
//! The service responds on that private topic and marks the end of the history. Until then the
//! reader withholds live samples: history comes first, and each sample once. See
//! `docs/decisions/0008-durability-service.md`.

mod client;
mod service;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::RwLock;
use tidewire_idl::Guid;
use tidewire_qos::policy::{Durability, History, Policy};
use tidewire_qos::{Duration, Qos, Reliability};
use tidewire_text::{hex, unhex};
use tidewire_transport::dds::DdsEvent;
use tidewire_transport::{EndpointSpec, Prefix};

use crate::error::BusError;
use crate::participant::{ParticipantCore, RawTopic};

pub(crate) use client::{HistoryClient, HistoryProgress};
pub use service::{AnswerError, DurabilityService, HistoryRequest};

/// A durability service announces itself with a writer on this topic, which carries no data.
const SERVICE_TOPIC: &str = "_tidewire/durability";

/// Prefix of the response topics. The GUID of the requesting reader follows.
const RESPONSE_TOPIC_PREFIX: &str = "_tidewire/history/";

/// Whether `topic` carries the announcements or the responses of durability services.
pub(crate) fn is_durability_topic(topic: &str) -> bool {
    topic == SERVICE_TOPIC || topic.starts_with(RESPONSE_TOPIC_PREFIX)
}

/// The private topic on which `reader` gets its history.
fn history_topic(reader: &Guid) -> RawTopic {
    let guid = hex(&reader.0);
    RawTopic::new(format!("{RESPONSE_TOPIC_PREFIX}{guid}"), "tidewire::History", false)
}

/// The reverse of [`history_topic`]. It is `None` for any other topic.
fn requester_of(topic: &str) -> Option<Guid> {
    let bytes = unhex(topic.strip_prefix(RESPONSE_TOPIC_PREFIX)?)?;
    Some(Guid(bytes.try_into().ok()?))
}

/// The QoS of responses: lossless, whichever side is created first.
fn history_qos() -> Qos {
    Qos {
        reliability: Reliability::Reliable { max_blocking_time: Duration::from_secs(10) },
        durability: Durability::TransientLocal,
        history: History::KeepAll,
        ..Qos::default_writer()
    }
}

/// Rejects endpoints that no service could serve: services and readers meet through DDS discovery.
pub(crate) fn check(
    core: &ParticipantCore,
    spec: &EndpointSpec,
    role: &'static str,
) -> Result<(), BusError> {
    if spec.qos.durability <= Durability::TransientLocal || core.dds.is_some() {
        return Ok(());
    }
    Err(BusError::Policy {
        policy: Policy::Durability,
        value: spec.qos.durability.to_string(),
        role,
        topic: spec.topic.clone(),
        remedy: "this participant has no DDS, by which a durability service is found: enable it, or \
                 use TRANSIENT_LOCAL",
    })
}

/// The durability services that a participant has discovered, or runs itself.
#[derive(Default)]
pub(crate) struct KnownServices {
    /// Whether `writers` has an entry. Usually there is no service, and this saves the lock.
    any: AtomicBool,
    /// The writers by which the services announce themselves on [`SERVICE_TOPIC`].
    writers: RwLock<BTreeSet<Guid>>,
}

impl KnownServices {
    pub fn on_discovery_event(&self, event: &DdsEvent) {
        match event {
            DdsEvent::WriterFound(writer) if writer.topic == SERVICE_TOPIC => self.add(writer.guid),
            DdsEvent::EndpointLost(guid) if self.any() => self.retain(|writer| writer != guid),
            DdsEvent::ParticipantLost(prefix) if self.any() => {
                self.retain(|writer| writer.prefix() != *prefix);
            }
            _ => {}
        }
    }

    pub fn any(&self) -> bool {
        self.any.load(Ordering::Acquire)
    }

    fn add(&self, writer: Guid) {
        self.writers.write().insert(writer);
        self.any.store(true, Ordering::Release);
    }

    fn retain(&self, keep: impl Fn(&Guid) -> bool) {
        let mut writers = self.writers.write();
        writers.retain(keep);
        self.any.store(!writers.is_empty(), Ordering::Release);
    }

    /// The live services. One that died on this host is excluded before its lease expires.
    pub fn alive(&self, core: &Arc<ParticipantCore>) -> BTreeSet<Prefix> {
        if !self.any() {
            return BTreeSet::new();
        }
        let known: BTreeSet<Prefix> = self.writers.read().iter().map(Guid::prefix).collect();
        known.into_iter().filter(|prefix| core.is_alive(prefix)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_topic_names_its_reader() {
        let reader = Guid([0xab; 16]);
        assert_eq!(requester_of(&history_topic(&reader).name), Some(reader));
        for other in ["plant/history", "_tidewire/history/", "_tidewire/history/zz", "\u{e9}"] {
            assert_eq!(requester_of(other), None, "{other}");
        }
        assert_eq!(
            requester_of(&format!("{RESPONSE_TOPIC_PREFIX}{}", "+1".repeat(16))),
            None,
            "no sign is a digit"
        );
    }

    #[test]
    fn services_come_and_go() {
        let services = KnownServices::default();
        let writer = |prefix: u8, topic: &str| {
            DdsEvent::WriterFound(tidewire_transport::dds::RemoteEndpoint {
                guid: Guid([prefix; 16]),
                topic: topic.into(),
                type_name: "T".into(),
                type_hash: None,
                qos: Qos::default_writer(),
            })
        };
        services.on_discovery_event(&writer(1, "plant/vibration"));
        assert!(!services.any());
        services.on_discovery_event(&writer(2, SERVICE_TOPIC));
        services.on_discovery_event(&writer(3, SERVICE_TOPIC));
        services.on_discovery_event(&DdsEvent::EndpointLost(Guid([2; 16])));
        assert!(services.any());
        services.on_discovery_event(&DdsEvent::ParticipantLost([3; 12]));
        assert!(!services.any());
    }
}
