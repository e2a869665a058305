//! The ROS 2 types of proxy writers, for programs on other hosts.
//!
//! ROS 2 types are not announced through DDS-XTypes, and the node that could describe one is at another site. So the program that has
//! the proxy offers the type as a TRANSIENT_LOCAL sample, on a topic that is named after the type's hash.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_idl::TypeDescriptor;
use tidewire_qos::{Durability, Qos};

use crate::participant::{Participant, RawTopic};
use crate::writer::RawWriter;

pub(crate) const TOPIC_PREFIX: &str = "_tidewire/types/";

/// Little-endian CDR. The JSON follows it, padded with spaces.
const HEADER: [u8; 4] = [0, 1, 0, 0];

/// The types that a program offers, until this is dropped.
#[derive(Default)]
pub struct TypeOffers(Mutex<HashMap<String, RawWriter>>);

impl TypeOffers {
    /// Offers the type of a proxy writer that will have this QoS. A failure is logged, since the samples can do without.
    pub fn add(&self, participant: &Participant, ty: &TypeDescriptor, proxy_qos: &Qos) {
        let topic = topic_of(&ty.name, proxy_qos);
        let mut writers = self.0.lock();
        let Entry::Vacant(entry) = writers.entry(topic.name.clone()) else { return };
        match offer(participant, &topic, ty) {
            Ok(writer) => _ = entry.insert(writer),
            Err(error) => tracing::warn!(%error, "other hosts do not get the type {}", ty.name),
        }
    }
}

fn offer(
    participant: &Participant,
    topic: &RawTopic,
    ty: &TypeDescriptor,
) -> Result<RawWriter, Box<dyn std::error::Error>> {
    let mut payload = [&HEADER, ty.to_json().as_bytes()].concat();
    payload.resize(payload.len().next_multiple_of(4), b' ');
    let writer = participant.raw_writer(topic, &qos())?;
    writer.write(&payload, crate::now_ns(), None)?;
    Ok(writer)
}

/// The type of a proxy writer with this QoS, if it is offered.
pub(crate) fn fetch(
    participant: &Participant,
    type_name: &str,
    proxy_qos: &Qos,
    timeout: Duration,
) -> Option<TypeDescriptor> {
    let topic = topic_of(type_name, proxy_qos);
    // An offer is made before its proxy, so discovery finds it first.
    let dds = participant.core.dds.as_ref()?;
    if !dds.with_discovered(|known| known.writers.values().any(|it| it.topic == topic.name)) {
        return None;
    }
    let sample = participant.raw_reader(&topic, &qos()).ok()?.recv_timeout(timeout).ok()??;
    TypeDescriptor::from_json(sample.payload.get(HEADER.len()..)?)
}

fn topic_of(type_name: &str, proxy_qos: &Qos) -> RawTopic {
    let name = proxy_qos.ros_type_hash().unwrap_or(type_name).replace("::", "/");
    RawTopic::new(format!("{TOPIC_PREFIX}{name}"), "tidewire::TypeOffer", false)
}

fn qos() -> Qos {
    Qos { durability: Durability::TransientLocal, ..Qos::reliable() }
}
