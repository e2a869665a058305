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
use crate::followers;
use crate::participant::{Core, RawTopic};

pub(crate) use client::{HistoryClient, Progress};
pub use service::{AnswerError, DurabilityService, HistoryRequest};

/// A durability service announces itself with a writer on this topic, which carries no data.
const SERVICES: &str = "_tidewire/durability";

/// Prefix of the response topics. The GUID of the requesting reader follows.
const HISTORY: &str = "_tidewire/history/";

/// Whether a topic is internal to the bus's own protocols.
pub(crate) fn is_service_topic(topic: &str) -> bool {
    [SERVICES, crate::receipts::TOPIC].contains(&topic)
        || topic.starts_with(HISTORY)
        || topic.starts_with(crate::type_offers::TOPIC_PREFIX)
        || followers::is_marker(topic)
}

fn history_topic(reader: &Guid) -> RawTopic {
    let guid = hex(&reader.0);
    RawTopic::new(format!("{HISTORY}{guid}"), "tidewire::History", false)
}

fn requester_of(topic: &str) -> Option<Guid> {
    unhex(topic.strip_prefix(HISTORY)?)?.try_into().ok().map(Guid)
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
pub(crate) fn check(core: &Core, spec: &EndpointSpec, role: &'static str) -> Result<(), BusError> {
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

#[derive(Default)]
pub(crate) struct Services {
    /// Fast path: usually there is no service.
    any: AtomicBool,
    /// Their writers on [`SERVICES`].
    writers: RwLock<BTreeSet<Guid>>,
}

impl Services {
    pub fn note(&self, event: &DdsEvent) {
        match event {
            DdsEvent::WriterFound(writer) if writer.topic == SERVICES => self.add(writer.guid),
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
    pub fn present(&self, core: &Arc<Core>) -> BTreeSet<Prefix> {
        if !self.any() {
            return BTreeSet::new();
        }
        let known: BTreeSet<Prefix> = self.writers.read().iter().map(Guid::prefix).collect();
        known.into_iter().filter(|prefix| is_present(core, prefix)).collect()
    }
}

/// Whether a discovered participant is alive, as far as this host knows.
pub(crate) fn is_present(core: &Core, prefix: &Prefix) -> bool {
    match &core.shm {
        Some(shm) if shm.is_local(prefix) => shm.locals().iter().any(|l| l.prefix == *prefix),
        _ => true,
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
            requester_of(&format!("{HISTORY}{}", "+1".repeat(16))),
            None,
            "no sign is a digit"
        );
    }

    #[test]
    fn services_come_and_go() {
        let services = Services::default();
        let writer = |prefix: u8, topic: &str| {
            DdsEvent::WriterFound(tidewire_transport::dds::RemoteEndpoint {
                guid: Guid([prefix; 16]),
                topic: topic.into(),
                type_name: "T".into(),
                type_hash: None,
                qos: Qos::default_writer(),
            })
        };
        services.note(&writer(1, "plant/vibration"));
        assert!(!services.any());
        services.note(&writer(2, SERVICES));
        services.note(&writer(3, SERVICES));
        services.note(&DdsEvent::EndpointLost(Guid([2; 16])));
        assert!(services.any());
        services.note(&DdsEvent::ParticipantLost([3; 12]));
        assert!(!services.any());
    }
}
