//! The policies that decide matching, and the lifespan, as a presence file stores them.
//!
//! Each endpoint has six words in its slot of that file. Other releases read them, so neither their
//! order nor that of the bit fields may change:
//!
//! | word | contents |
//! |---|---|
//! | 0 | bit fields, in the order of [`EndpointQos::encode_bit_fields`] |
//! | 1 to 4 | deadline, latency budget, liveliness lease and `max_blocking_time`, in ns |
//! | 5 | the identity: entity id in the high half, ownership strength in the low half |
//!
//! Policies of variable length are stored apart, in the slot's *annex*.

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

/// There is room for each data representation: XCDR1, XML and XCDR2.
const MAX_REPRESENTATIONS: usize = 3;

/// The lifespan is stored in µs, in bits that release 0.1 leaves 0. So 0 stands for infinite. A
/// lifespan that does not fit, which is more than a year, counts as infinite too.
const LIFESPAN_BITS: u32 = 45;

/// What an endpoint offers or requests (DDS 1.4, 2.2.3, the policies with RxO = yes), its other
/// announced policies, and its entity id.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct EndpointQos {
    /// The last four bytes of its GUID.
    pub(crate) entity: [u8; 4],
    /// The announced policies. All others have their defaults.
    pub(crate) qos: Qos,
    /// Whether a writer would rather lose samples than wait. Release 0.1 leaves this bit 0.
    pub(crate) is_impatient: bool,
}

impl EndpointQos {
    /// Selects the policies of `qos` that are announced.
    pub(crate) fn new(guid: Guid, qos: &Qos) -> Self {
        let announced = Qos {
            partition: qos.partition.clone(),
            user_data: qos.user_data.clone(),
            topic_data: qos.topic_data.clone(),
            group_data: qos.group_data.clone(),
            reliability: qos.reliability,
            durability: qos.durability,
            deadline: qos.deadline,
            latency_budget: qos.latency_budget,
            lifespan: qos.lifespan,
            liveliness: qos.liveliness,
            ownership: qos.ownership,
            ownership_strength: qos.ownership_strength,
            destination_order: qos.destination_order,
            presentation: qos.presentation,
            // For a writer, only the first counts: the one that it uses.
            data_representation: qos.representations().to_vec(),
            ..Qos::default()
        };
        Self { entity: entity_id(guid), qos: announced, is_impatient: is_impatient(qos) }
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
        let blocking = match qos.reliability {
            Reliability::Reliable { max_blocking_time } => max_blocking_time,
            Reliability::BestEffort => Duration::ZERO,
        };
        [
            self.encode_bit_fields(),
            encode_duration(qos.deadline),
            encode_duration(qos.latency_budget),
            encode_duration(qos.liveliness.lease),
            encode_duration(blocking),
            encode_identity(self.entity, qos.ownership_strength),
        ]
    }

    /// Packs the first word. [`decode`](Self::decode) takes the fields in the same order.
    fn encode_bit_fields(&self) -> u64 {
        let qos = &self.qos;
        let mut bits = BitCursor::new(0);
        bits.put_flag(qos.reliability.is_reliable());
        bits.put(2, qos.durability as u64);
        bits.put_flag(qos.destination_order == DestinationOrder::BySourceTimestamp);
        bits.put(2, qos.presentation.access_scope as u64);
        bits.put_flag(qos.presentation.coherent_access);
        bits.put_flag(qos.presentation.ordered_access);
        bits.put_flag(qos.ownership == Ownership::Exclusive);
        bits.put(2, qos.liveliness.kind as u64);
        // Representations come in order of preference. Each is its id plus one, and 0 is none.
        for index in 0..MAX_REPRESENTATIONS {
            let representation = qos.data_representation.get(index);
            bits.put(2, representation.map_or(0, |representation| *representation as u64 + 1));
        }
        bits.put_flag(annex::is_needed(qos));
        bits.put(LIFESPAN_BITS, encode_lifespan(qos.lifespan));
        bits.put_flag(self.is_impatient);
        bits.word
    }

    /// Returns the policies, and whether the annex holds further policies.
    fn decode(words: [u64; WORDS]) -> (Self, bool) {
        let [bits, deadline, latency_budget, lease, blocking, identity] = words;
        let mut bits = BitCursor::new(bits);
        let mut qos = Qos::default();

        if bits.take_flag() {
            qos.reliability =
                Reliability::Reliable { max_blocking_time: decode_duration(blocking) };
        }
        qos.durability = match bits.take(2) {
            0 => Durability::Volatile,
            1 => Durability::TransientLocal,
            2 => Durability::Transient,
            _ => Durability::Persistent,
        };
        if bits.take_flag() {
            qos.destination_order = DestinationOrder::BySourceTimestamp;
        }
        qos.presentation.access_scope = match bits.take(2) {
            0 => AccessScope::Instance,
            1 => AccessScope::Topic,
            _ => AccessScope::Group,
        };
        qos.presentation.coherent_access = bits.take_flag();
        qos.presentation.ordered_access = bits.take_flag();
        if bits.take_flag() {
            qos.ownership = Ownership::Exclusive;
        }
        qos.liveliness.kind = match bits.take(2) {
            0 => LivelinessKind::Automatic,
            1 => LivelinessKind::ManualByParticipant,
            _ => LivelinessKind::ManualByTopic,
        };
        qos.data_representation = take_representations(&mut bits);
        let needs_annex = bits.take_flag();
        qos.lifespan = match bits.take(LIFESPAN_BITS) {
            0 => Duration::INFINITE,
            micros => Duration::from_micros(micros),
        };
        let is_impatient = bits.take_flag();

        qos.deadline = decode_duration(deadline);
        qos.latency_budget = decode_duration(latency_budget);
        qos.liveliness.lease = decode_duration(lease);
        let (entity, ownership_strength) = decode_identity(identity);
        qos.ownership_strength = ownership_strength;
        (Self { entity, qos, is_impatient }, needs_annex)
    }
}

/// The last four bytes of a GUID, which tell the endpoints of a participant apart.
fn entity_id(guid: Guid) -> [u8; 4] {
    let [.., a, b, c, d] = guid.0;
    [a, b, c, d]
}

fn encode_identity(entity: [u8; 4], ownership_strength: i32) -> u64 {
    (u64::from(u32::from_le_bytes(entity)) << 32) | u64::from(ownership_strength as u32)
}

fn decode_identity(word: u64) -> ([u8; 4], i32) {
    let entity = ((word >> 32) as u32).to_le_bytes();
    let ownership_strength = word as u32 as i32;
    (entity, ownership_strength)
}

fn encode_duration(duration: Duration) -> u64 {
    duration.nanos().unwrap_or(u64::MAX)
}

fn decode_duration(word: u64) -> Duration {
    match word {
        u64::MAX => Duration::INFINITE,
        nanos => Duration::from_nanos(nanos),
    }
}

fn encode_lifespan(lifespan: Duration) -> u64 {
    let Some(nanos) = lifespan.nanos() else { return 0 };
    // A short lifespan must not become 0, which means infinite.
    let micros = nanos.div_ceil(1000).max(1);
    if micros < 1 << LIFESPAN_BITS { micros } else { 0 }
}

fn take_representations(bits: &mut BitCursor) -> Vec<DataRepresentation> {
    let mut representations = Vec::new();
    for _ in 0..MAX_REPRESENTATIONS {
        match bits.take(2) {
            1 => representations.push(DataRepresentation::Xcdr1),
            2 => representations.push(DataRepresentation::Xml),
            3 => representations.push(DataRepresentation::Xcdr2),
            _ => {}
        }
    }
    representations
}

/// Writes or reads the bit fields of a word, from the lowest bit on.
struct BitCursor {
    word: u64,
    position: u32,
}

impl BitCursor {
    fn new(word: u64) -> Self {
        Self { word, position: 0 }
    }

    fn put(&mut self, width: u32, value: u64) {
        let mask = (1 << width) - 1;
        self.word |= (value & mask) << self.position;
        self.position += width;
    }

    fn put_flag(&mut self, flag: bool) {
        self.put(1, flag.into());
    }

    fn take(&mut self, width: u32) -> u64 {
        let mask = (1 << width) - 1;
        let value = (self.word >> self.position) & mask;
        self.position += width;
        value
    }

    fn take_flag(&mut self) -> bool {
        self.take(1) == 1
    }
}

/// An encoded [`EndpointQos`] in shared memory.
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
        let [.., identity] = &self.0;
        let (_, ownership_strength) = decode_identity(identity.load(Ordering::Relaxed));
        identity.store(encode_identity(entity_id(guid), ownership_strength), Ordering::Relaxed);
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
            let (found, needs_annex) = words.load();
            assert!(!needs_annex);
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
