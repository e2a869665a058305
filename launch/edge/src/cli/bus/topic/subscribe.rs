//! Opens a reader for a topic that has been discovered, with a QoS that matches its writers.
//!
//! The readers are *raw*: they deliver encoded payloads, so the type need not be known. If it is
//! known, the reader also tells the instances of a keyed topic apart.

use tidewire_bus::{BusError, Participant, RawReader, RawTopic, TopicInfo};
use tidewire_idl::TypeHandle;
use tidewire_qos::{Profile, Qos, Reliability};

pub fn open(
    participant: &Participant,
    info: &TopicInfo,
    ty: Option<&TypeHandle>,
    qos: &Qos,
) -> Result<RawReader, BusError> {
    let topic = raw_topic(info);
    match ty {
        Some(ty) => participant.raw_reader_of(&topic, ty, qos),
        None => participant.raw_reader(&topic, qos),
    }
}

pub fn raw_topic(info: &TopicInfo) -> RawTopic {
    RawTopic::new(&info.name, &info.type_name, info.keyed)
}

/// The QoS of the user's profile, or else one that matches the topic's writers.
pub fn reader_qos(info: &TopicInfo, profile: Option<&Profile>) -> Qos {
    match profile {
        Some(profile) => profile.reader_qos(&info.name),
        None => matching_qos(info),
    }
}

fn matching_qos(info: &TopicInfo) -> Qos {
    let mut qos = Qos::reliable();
    // A reader may ask for less than any of its writers offers.
    if info.writers.iter().any(|writer| writer.qos.reliability == Reliability::BestEffort) {
        qos.reliability = Reliability::BestEffort;
    }
    // With TRANSIENT or PERSISTENT, a durability service also sends the samples of former writers.
    qos.durability =
        info.writers.iter().map(|writer| writer.qos.durability).min().unwrap_or_default();
    if let Some(writer) = info.writers.first() {
        qos.partition = writer.qos.partition.clone();
        qos.ownership = writer.qos.ownership;
    }
    qos
}
