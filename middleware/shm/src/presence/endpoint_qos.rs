//! The policies that decide matching, and the lifespan, as a presence file stores them.

use std::sync::atomic::{AtomicU64, Ordering};

use tidewire_idl::Guid;
use tidewire_qos::policy::{
    AccessScope, DataRepresentation, DestinationOrder, Durability, LivelinessKind, Ownership,
    Reliability,
};
use tidewire_qos::{Duration, Qos};
use tidewire_transport::{Prefix, is_impatient};

use super::annex;

const WORDS: usize = 6;

/// The lifespan is stored in µs, in the bits that release 0.1 leaves 0. That stands for infinite, as does more than a year.
const LIFESPAN_BITS: u32 = 45;

/// What an endpoint offers or requests (DDS 1.4, 2.2.3, the policies with RxO = yes), its other
/// announced policies, and its entity id.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct EndpointQos {
    /// The last four bytes of its GUID.
    pub(crate) entity: [u8; 4],
    /// With the other policies at their defaults.
    pub(crate) qos: Qos,
    /// See [`is_impatient`]. Release 0.1 leaves its bit 0.
    pub(crate) is_impatient: bool,
}

impl EndpointQos {
    /// For a writer, only the representation that it uses counts.
    pub(crate) fn new(guid: Guid, qos: &Qos) -> Self {
        let [.., a, b, c, d] = guid.0;
        let is_impatient = is_impatient(qos);
        let Qos { reliability, durability, deadline, latency_budget, liveliness, .. } = qos.clone();
        let Qos { ownership, ownership_strength, destination_order, presentation, .. } =
            qos.clone();
        let Qos { partition, user_data, topic_data, group_data, .. } = qos.clone();
        let data_representation = qos.representations().to_vec();
        let qos = Qos {
            partition,
            user_data,
            topic_data,
            group_data,
            reliability,
            durability,
            deadline,
            latency_budget,
            lifespan: qos.lifespan,
            liveliness,
            ownership,
            ownership_strength,
            destination_order,
            presentation,
            data_representation,
            ..Qos::default()
        };
        Self { entity: [a, b, c, d], qos, is_impatient }
    }

    /// The endpoint's GUID, given its participant's `prefix`.
    pub(crate) fn guid(&self, prefix: Prefix) -> Guid {
        let mut guid = [0; 16];
        guid[..12].copy_from_slice(&prefix);
        guid[12..].copy_from_slice(&self.entity);
        Guid(guid)
    }

    fn encode(&self) -> [u64; WORDS] {
        let qos = &self.qos;
        let mut bits = Bits(0, 0);
        bits.put(1, u64::from(qos.reliability.is_reliable()));
        bits.put(2, qos.durability as u64);
        bits.put(1, u64::from(qos.destination_order == DestinationOrder::BySourceTimestamp));
        bits.put(2, qos.presentation.access_scope as u64);
        bits.put(1, u64::from(qos.presentation.coherent_access));
        bits.put(1, u64::from(qos.presentation.ordered_access));
        bits.put(1, u64::from(qos.ownership == Ownership::Exclusive));
        bits.put(2, qos.liveliness.kind as u64);
        // In order of preference, each stored as its id plus one.
        for at in 0..3 {
            let representation = qos.data_representation.get(at);
            bits.put(2, representation.map_or(0, |representation| *representation as u64 + 1));
        }
        bits.put(1, u64::from(annex::is_needed(qos)));
        let lifespan_us = qos.lifespan.nanos().map(|nanos| nanos.div_ceil(1000).max(1));
        bits.put(LIFESPAN_BITS, lifespan_us.filter(|us| *us < 1 << LIFESPAN_BITS).unwrap_or(0));
        bits.put(1, u64::from(self.is_impatient));
        let nanos = |duration: Duration| duration.nanos().unwrap_or(u64::MAX);
        let identity = u64::from(u32::from_le_bytes(self.entity)) << 32;
        let blocking = match qos.reliability {
            Reliability::Reliable { max_blocking_time } => max_blocking_time,
            Reliability::BestEffort => Duration::ZERO,
        };
        [
            bits.0,
            nanos(qos.deadline),
            nanos(qos.latency_budget),
            nanos(qos.liveliness.lease),
            nanos(blocking),
            identity | u64::from(qos.ownership_strength as u32),
        ]
    }

    /// Also returns whether the annex holds further policies.
    fn decode(words: [u64; WORDS]) -> (Self, bool) {
        let [bits, deadline, latency_budget, lease, blocking, identity] = words;
        let mut bits = Bits(bits, 0);
        let span = |nanos| match nanos {
            u64::MAX => Duration::INFINITE,
            nanos => Duration::from_nanos(nanos),
        };
        let mut qos = Qos::default();
        if bits.take(1) == 1 {
            qos.reliability = Reliability::Reliable { max_blocking_time: span(blocking) };
        }
        qos.durability = match bits.take(2) {
            0 => Durability::Volatile,
            1 => Durability::TransientLocal,
            2 => Durability::Transient,
            _ => Durability::Persistent,
        };
        if bits.take(1) == 1 {
            qos.destination_order = DestinationOrder::BySourceTimestamp;
        }
        qos.presentation.access_scope = match bits.take(2) {
            0 => AccessScope::Instance,
            1 => AccessScope::Topic,
            _ => AccessScope::Group,
        };
        qos.presentation.coherent_access = bits.take(1) == 1;
        qos.presentation.ordered_access = bits.take(1) == 1;
        if bits.take(1) == 1 {
            qos.ownership = Ownership::Exclusive;
        }
        qos.liveliness.kind = match bits.take(2) {
            0 => LivelinessKind::Automatic,
            1 => LivelinessKind::ManualByParticipant,
            _ => LivelinessKind::ManualByTopic,
        };
        qos.data_representation = (0..3)
            .filter_map(|_| match bits.take(2) {
                1 => Some(DataRepresentation::Xcdr1),
                2 => Some(DataRepresentation::Xml),
                3 => Some(DataRepresentation::Xcdr2),
                _ => None,
            })
            .collect();
        let annexed = bits.take(1) == 1;
        qos.lifespan = match bits.take(LIFESPAN_BITS) {
            0 => Duration::INFINITE,
            micros => Duration::from_micros(micros),
        };
        let is_impatient = bits.take(1) == 1;
        qos.deadline = span(deadline);
        qos.latency_budget = span(latency_budget);
        qos.liveliness.lease = span(lease);
        qos.ownership_strength = identity as u32 as i32;
        (Self { entity: ((identity >> 32) as u32).to_le_bytes(), qos, is_impatient }, annexed)
    }
}

/// Bit fields packed into a word, and the number of bits used.
struct Bits(u64, u32);

impl Bits {
    fn put(&mut self, width: u32, value: u64) {
        self.0 |= (value & ((1 << width) - 1)) << self.1;
        self.1 += width;
    }

    fn take(&mut self, width: u32) -> u64 {
        let value = (self.0 >> self.1) & ((1 << width) - 1);
        self.1 += width;
        value
    }
}

#[repr(C)]
#[derive(Default)]
pub(super) struct EndpointQosWords([AtomicU64; WORDS]);

impl EndpointQosWords {
    pub(super) fn store(&self, endpoint_qos: &EndpointQos) {
        for (word, value) in self.0.iter().zip(endpoint_qos.encode()) {
            word.store(value, Ordering::Relaxed);
        }
    }

    /// Sets the GUID of an endpoint that was created without one.
    pub(super) fn identify(&self, guid: Guid) {
        let [.., a, b, c, d] = guid.0;
        let [.., identity] = &self.0;
        let strength = identity.load(Ordering::Relaxed) & u64::from(u32::MAX);
        let entity = u64::from(u32::from_le_bytes([a, b, c, d])) << 32;
        identity.store(entity | strength, Ordering::Relaxed);
    }

    /// Everything but the annex, and whether the annex is needed.
    pub(super) fn load(&self) -> (EndpointQos, bool) {
        EndpointQos::decode(self.0.each_ref().map(|word| word.load(Ordering::Relaxed)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn terms_survive_shared_memory() {
        let mut unusual = Qos::reliable();
        unusual.durability = Durability::Persistent;
        unusual.deadline = Duration::from_millis(3);
        unusual.lifespan = Duration::from_millis(500);
        unusual.latency_budget = Duration::from_secs(5);
        unusual.liveliness.kind = LivelinessKind::ManualByTopic;
        unusual.liveliness.lease = Duration::from_millis(7);
        unusual.ownership = Ownership::Exclusive;
        unusual.ownership_strength = -9;
        unusual.destination_order = DestinationOrder::BySourceTimestamp;
        unusual.presentation.access_scope = AccessScope::Topic;
        unusual.presentation.ordered_access = true;
        unusual.data_representation = vec![DataRepresentation::Xcdr2, DataRepresentation::Xcdr1];
        for qos in [Qos::sensor_data(), Qos::event(), unusual] {
            let endpoint_qos =
                EndpointQos::new(Guid([7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 1, 2, 3, 4]), &qos);
            let words = EndpointQosWords::default();
            words.store(&endpoint_qos);
            let (found, annexed) = words.load();
            assert!(!annexed);
            assert_eq!((found.entity, found.encode()), ([1, 2, 3, 4], endpoint_qos.encode()));
            assert!(tidewire_qos::check(&found.qos, &endpoint_qos.qos).is_empty());
            assert!(tidewire_qos::check(&endpoint_qos.qos, &found.qos).is_empty());
            assert_eq!(found.qos.ownership_strength, qos.ownership_strength);
            assert_eq!(found.qos.reliability, qos.reliability);
            assert_eq!(found.qos.lifespan, qos.lifespan);
            words.identify(Guid([9; 16]));
            let (found, _) = words.load();
            assert_eq!(
                (found.entity, found.qos.ownership_strength),
                ([9; 4], qos.ownership_strength)
            );
        }
    }
}
