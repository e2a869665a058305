//! Makes the ROS 2 types of proxy writers known to programs on other hosts.
//!
//! A bridge publishes the samples of a writer at another site through a *proxy writer*. ROS 2 types
//! are not announced through DDS-XTypes, and the node that could describe one is at that other
//! site. So the bridge *offers* the type: it writes its description as JSON in a TRANSIENT_LOCAL
//! sample, on a topic that is named after the type's hash.

use std::collections::HashMap;
use std::collections::hash_map::Entry;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_idl::TypeDescriptor;
use tidewire_qos::{Durability, Qos};

use crate::participant::{Participant, RawTopic};
use crate::writer::RawWriter;

pub(crate) const TOPIC_PREFIX: &str = "_tidewire/types/";

/// The encapsulation header of little-endian CDR. The JSON follows it, padded with spaces.
const HEADER: [u8; 4] = [0, 1, 0, 0];

/// The types that a program offers until this is dropped: one writer for each, by topic name.
#[derive(Default)]
pub struct TypeOffers(Mutex<HashMap<String, RawWriter>>);

impl TypeOffers {
    /// Offers the type of a proxy writer that will have this QoS. A failure is logged, since the
    /// samples can do without.
    pub fn add(&self, participant: &Participant, ty: &TypeDescriptor, proxy_qos: &Qos) {
        let topic = offer_topic(&ty.name, proxy_qos);
        let mut writers = self.0.lock();
        let Entry::Vacant(entry) = writers.entry(topic.name.clone()) else { return };
        match offer(participant, &topic, ty) {
            Ok(writer) => {
                entry.insert(writer);
            }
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
    let writer = participant.raw_writer(topic, &offer_qos())?;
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
    let topic = offer_topic(type_name, proxy_qos);
    // An offer is made before its proxy, so discovery finds it first.
    let dds = participant.core.dds.as_ref()?;
    let is_offered = dds
        .with_discovered(|known| known.writers.values().any(|writer| writer.topic == topic.name));
    if !is_offered {
        return None;
    }

    let reader = participant.raw_reader(&topic, &offer_qos()).ok()?;
    let sample = reader.recv_timeout(timeout).ok()??;
    drop(reader);
    TypeDescriptor::from_json(sample.payload.get(HEADER.len()..)?)
}

/// The topic of a type's offer. The type's name stands in for a hash that the proxy lacks.
fn offer_topic(type_name: &str, proxy_qos: &Qos) -> RawTopic {
    let name = proxy_qos.ros_type_hash().unwrap_or(type_name).replace("::", "/");
    RawTopic::new(format!("{TOPIC_PREFIX}{name}"), "tidewire::TypeOffer", false)
}

fn offer_qos() -> Qos {
    Qos { durability: Durability::TransientLocal, ..Qos::reliable() }
}
