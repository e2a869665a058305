//! Generates RTPS 2.5 messages (8.3, 9.4) in which any field may be invalid.
//!
//! They come from a few *fake participants*, which announce themselves and their endpoints, and
//! then use them. Each field is usually right, so that a message gets deep into the receiver.

use crate::input::Input;
use crate::random::Dice;

use super::ids::flag::{HAS_DATA, HAS_KEY, HAS_QOS, LITTLE_ENDIAN};
use super::ids::pid;
use super::ids::submessage::{
    ACKNACK, DATA, DATA_FRAG, GAP, HEARTBEAT, HEARTBEAT_FRAG, INFO_DST, INFO_TS, NACK_FRAG, PAD,
};
use super::subject::Addressee;

/// Builtin writers and their readers (RTPS 2.5, table 9.2): SPDP, SEDP publications and
/// subscriptions, participant messages.
const BUILTIN: [([u8; 4], [u8; 4]); 4] = [
    ([0x00, 0x01, 0x00, 0xc2], [0x00, 0x01, 0x00, 0xc7]),
    ([0x00, 0x00, 0x03, 0xc2], [0x00, 0x00, 0x03, 0xc7]),
    ([0x00, 0x00, 0x04, 0xc2], [0x00, 0x00, 0x04, 0xc7]),
    ([0x00, 0x02, 0x00, 0xc2], [0x00, 0x02, 0x00, 0xc7]),
];
/// The user endpoints of the fake participant: an unkeyed writer and an unkeyed reader.
const WRITER: [u8; 4] = [0, 0, 1, 0x03];
const READER: [u8; 4] = [0, 0, 1, 0x04];

const PARTICIPANT: [u8; 4] = [0, 0, 1, 0xc1];

// DATA and DATA_FRAG begin with unused flags, and the distance to their inline QoS.
const DATA_START: [u8; 4] = [0, 0, 16, 0];
const DATA_FRAG_START: [u8; 4] = [0, 0, 28, 0];

/// This encapsulation is a parameter list in little endian.
const PL_CDR_LE: u8 = 3;

/// What a discovery message is about. The discriminant is an index into [`BUILTIN`].
#[derive(Clone, Copy, PartialEq)]
enum Entity {
    Participant,
    Writer,
    Reader,
}

/// Builds one message.
struct MessageBuilder<'m, 'i> {
    input: &'m mut Input<'i>,
    addressee: &'m Addressee,
    prefix: [u8; 12],
}

/// Generates one message, or sometimes mere noise.
pub fn datagram(input: &mut Input<'_>, addressee: &Addressee) -> Vec<u8> {
    if input.chance(24) {
        return input.bytes(400).to_vec();
    }
    let mut prefix = *b"nobody here?";
    prefix[11] = input.below(4) as u8;
    if input.chance(24) {
        prefix = addressee.prefix;
    }
    let mut out = b"RTPS\x02\x04\x01\x12".to_vec();
    out.extend_from_slice(&prefix);
    let mut message = MessageBuilder { input, addressee, prefix };
    for _ in 0..1 + message.input.below(5) {
        out.extend(message.submessage());
    }
    if input.chance(16) {
        out.truncate(out.len() - input.below(out.len()));
    }
    out
}

impl MessageBuilder<'_, '_> {
    fn submessage(&mut self) -> Vec<u8> {
        match self.input.below(12) {
            0 => self.with_header(INFO_DST, 0, &self.addressee.prefix.clone()),
            1 => {
                let time = [self.number().to_le_bytes(), self.number().to_le_bytes()].concat();
                self.with_header(INFO_TS, 0, &time)
            }
            2 => {
                let id = self.input.next() as u8;
                let noise = self.input.bytes(80).to_vec();
                // A fragment's declared size causes an allocation, so fragments are generated
                // separately below.
                self.with_header(
                    if matches!(id, DATA_FRAG | HEARTBEAT_FRAG) { PAD } else { id },
                    0,
                    &noise,
                )
            }
            3 | 4 => self.announcement(Entity::Participant),
            5 => self.announcement(Entity::Writer),
            6 => self.announcement(Entity::Reader),
            7 => self.user_data(),
            8 => self.heartbeat(),
            9 => self.acknack(),
            10 => self.gap(),
            _ => self.fragment(),
        }
    }

    /// Completes a submessage, sometimes with a wrong length or wrong flags.
    fn with_header(&mut self, id: u8, flags: u8, body: &[u8]) -> Vec<u8> {
        let length =
            if self.input.chance(24) { self.input.next() as u16 } else { body.len() as u16 };
        let flags = if self.input.chance(24) { self.input.next() as u8 } else { flags };
        let mut out = vec![id, flags | LITTLE_ENDIAN];
        out.extend_from_slice(&length.to_le_bytes());
        out.extend_from_slice(body);
        out
    }

    /// Usually a small number, otherwise a boundary value.
    fn number(&mut self) -> u32 {
        match self.input.below(12) {
            0 => 0,
            1 => u32::MAX,
            2 => i32::MAX as u32,
            3 => 1 << 31,
            4 => self.input.next() as u32,
            n => n as u32 - 4,
        }
    }

    fn sequence(&mut self) -> Vec<u8> {
        let high = if self.input.chance(10) { self.number() } else { 0 };
        [high.to_le_bytes(), self.number().to_le_bytes()].concat()
    }

    /// A short or reversed range. Long ranges are a known fault.
    fn range(&mut self) -> Vec<u8> {
        let high = if self.input.chance(10) { self.number() } else { 0 };
        let first = self.number();
        let last = first.saturating_add(self.input.below(300) as u32);
        let ends = if self.input.chance(10) { [last, first] } else { [first, last] };
        ends.iter().flat_map(|low| [high.to_le_bytes(), low.to_le_bytes()].concat()).collect()
    }

    /// Reader and writer of one pair, builtin or user.
    fn entity_ids(&mut self) -> Vec<u8> {
        let (writer, reader) = match self.input.below(5) {
            4 => (WRITER, *self.addressee.reader.0.last_chunk::<4>().unwrap_or(&READER)),
            n => BUILTIN[n],
        };
        let reader = if self.input.chance(6) { [0; 4] } else { reader };
        [reader, writer].concat()
    }

    /// Generates the DATA that announces a participant, a writer or a reader that does not exist.
    fn announcement(&mut self, entity: Entity) -> Vec<u8> {
        let (writer, reader) = BUILTIN[entity as usize];
        let mut body = DATA_START.to_vec();
        body.extend_from_slice(&[reader, writer].concat());
        body.extend_from_slice(&self.sequence());
        let mut flags = HAS_DATA;
        if self.input.chance(6) {
            // Inline QoS: key hash and status, a dispose perhaps.
            let mut qos = Vec::new();
            let guid = self.guid(entity);
            self.parameter(&mut qos, pid::KEY_HASH, &guid);
            let status = [0, 0, 0, self.input.below(4) as u8];
            self.parameter(&mut qos, pid::STATUS_INFO, &status);
            self.parameter(&mut qos, pid::SENTINEL, &[]);
            body.extend_from_slice(&qos);
            flags = HAS_QOS | self.input.pick(&[HAS_DATA, HAS_KEY, 0]);
        }

        let encapsulation =
            if self.input.chance(16) { self.input.below(12) as u8 } else { PL_CDR_LE };
        body.extend_from_slice(&[0, encapsulation, 0, 0]);
        let list =
            if entity == Entity::Participant { self.participant() } else { self.endpoint(entity) };
        body.extend_from_slice(&list);
        self.with_header(DATA, flags, &body)
    }

    fn guid(&mut self, entity: Entity) -> Vec<u8> {
        let id = match entity {
            Entity::Participant => PARTICIPANT,
            Entity::Writer => WRITER,
            Entity::Reader => READER,
        };
        let mut guid = [&self.prefix[..], &id].concat();
        if self.input.chance(24) {
            guid[self.input.below(16)] = self.input.next() as u8;
        }
        guid
    }

    /// A parameter whose id and length may be wrong.
    fn parameter(&mut self, list: &mut Vec<u8>, mut id: u16, value: &[u8]) {
        // The receiver sends to the addresses that it learns, so their bytes are not changed.
        let is_locator = pid::is_locator(id);
        let mut value = value.to_vec();
        let mut length = value.len() as u16;
        match self.input.below(48) {
            0 => return,
            1 => length = self.input.next() as u16,
            2 if !is_locator => id = self.input.below(0x80) as u16 & !0x30,
            3 if !is_locator && !value.is_empty() => self.input.corrupt_byte(&mut value),
            4 if !is_locator => {
                value = self.input.bytes(40).to_vec();
                length = value.len() as u16;
            }
            5 => {
                value.truncate(self.input.below(value.len() + 1));
                length = value.len() as u16;
            }
            _ => {}
        }
        list.extend_from_slice(&id.to_le_bytes());
        list.extend_from_slice(&length.to_le_bytes());
        list.extend_from_slice(&value);
    }

    fn text(&mut self, list: &mut Vec<u8>, id: u16, text: &str) {
        let mut value = (text.len() as u32 + 1).to_le_bytes().to_vec();
        value.extend_from_slice(text.as_bytes());
        value.resize((value.len() + 1).next_multiple_of(4), 0);
        self.parameter(list, id, &value);
    }

    /// SPDP (RTPS 2.5, 8.5.3), with a locator that nothing listens on.
    fn participant(&mut self) -> Vec<u8> {
        let mut list = Vec::new();
        let guid = self.guid(Entity::Participant);
        let locator = [&[1, 0, 0, 0, 9, 0, 0, 0][..], &[0; 12], &[127, 0, 0, 1]].concat();
        let lease = [self.number().to_le_bytes(), [0; 4]].concat();
        self.parameter(&mut list, pid::PROTOCOL_VERSION, &[2, 4, 0, 0]);
        self.parameter(&mut list, pid::VENDOR_ID, &[1, 0x0f, 0, 0]);
        self.parameter(&mut list, pid::PARTICIPANT_GUID, &guid);
        for id in [pid::DEFAULT_UNICAST_LOCATOR, pid::METATRAFFIC_UNICAST_LOCATOR] {
            self.parameter(&mut list, id, &locator);
        }
        self.parameter(&mut list, pid::LEASE_DURATION, &lease);
        self.parameter(&mut list, pid::BUILTIN_ENDPOINT_SET, &[0x3f, 0x0c, 0, 0]);
        self.text(&mut list, pid::ENTITY_NAME, "nobody");
        self.parameter(&mut list, pid::SENTINEL, &[]);
        list
    }

    /// SEDP (RTPS 2.5, 8.5.4): a writer or reader of the topic the participant reads.
    fn endpoint(&mut self, entity: Entity) -> Vec<u8> {
        let mut list = Vec::new();
        let guid = self.guid(entity);
        let kind = [self.input.below(4) as u8, 0, 0, 0];
        self.parameter(&mut list, pid::ENDPOINT_GUID, &guid);
        self.text(&mut list, pid::TOPIC_NAME, "fuzz");
        self.text(&mut list, pid::TYPE_NAME, "Fuzz");

        let blocking_seconds = self.number().to_le_bytes();
        let blocking_fraction = self.number().to_le_bytes();
        let reliable = [[1 + kind[0] % 2, 0, 0, 0], blocking_seconds, blocking_fraction].concat();
        self.parameter(&mut list, pid::RELIABILITY, &reliable);
        for id in [pid::DURABILITY, pid::OWNERSHIP, pid::DESTINATION_ORDER] {
            if self.input.chance(2) {
                self.parameter(&mut list, id, &kind);
            }
        }
        for (id, words) in [
            (pid::HISTORY, 2),
            (pid::RESOURCE_LIMITS, 3),
            (pid::DEADLINE, 2),
            (pid::LIVELINESS, 3),
            (pid::PRESENTATION, 2),
            (pid::LIFESPAN, 2),
            (pid::PARTITION, 3),
            (pid::DATA_REPRESENTATION, 2),
        ] {
            if self.input.chance(3) {
                let value: Vec<u8> = (0..words).flat_map(|_| self.number().to_le_bytes()).collect();
                self.parameter(&mut list, id, &value);
            }
        }
        self.parameter(&mut list, pid::SENTINEL, &[]);
        list
    }

    /// DATA of the fake participant's user writer.
    fn user_data(&mut self) -> Vec<u8> {
        let reader = *self.addressee.reader.0.last_chunk::<4>().unwrap_or(&READER);
        let mut body = DATA_START.to_vec();
        body.extend_from_slice(&[reader, WRITER].concat());
        body.extend_from_slice(&self.sequence());
        body.extend_from_slice(&[0, self.input.below(12) as u8, 0, self.input.below(4) as u8]);
        body.extend_from_slice(self.input.bytes(64));
        let flags = self.input.pick(&[HAS_DATA, HAS_DATA, HAS_KEY, HAS_DATA | HAS_KEY, 0]);
        self.with_header(DATA, flags, &body)
    }

    fn heartbeat(&mut self) -> Vec<u8> {
        let body = [self.entity_ids(), self.range(), self.number().to_le_bytes().to_vec()];
        let flags = self.input.below(8) as u8;
        self.with_header(HEARTBEAT, flags, &body.concat())
    }

    /// A set of sequence or fragment numbers: base, count, bits.
    fn bits(&mut self) -> Vec<u8> {
        let count = if self.input.chance(6) { self.number() } else { self.input.below(257) as u32 };
        let words = if self.input.chance(8) {
            self.input.below(10)
        } else {
            count.div_ceil(32).min(8) as usize
        };
        let mut out = count.to_le_bytes().to_vec();
        for _ in 0..words {
            out.extend_from_slice(&(self.input.next() as u32).to_le_bytes());
        }
        out
    }

    fn acknack(&mut self) -> Vec<u8> {
        let mut body = self.entity_ids();
        body.extend_from_slice(&self.sequence());
        let fragments = self.input.chance(3);
        if fragments {
            // High numbers are a known fault; the socket filter drops 0 and the highest.
            let base = match self.input.below(16) {
                0 => [0, 1 << 24, u32::MAX][self.input.below(3)],
                _ => 1 + self.input.below(5000) as u32,
            };
            body.extend_from_slice(&base.to_le_bytes());
        }
        body.extend_from_slice(&self.bits());
        body.extend_from_slice(&self.number().to_le_bytes());
        let flags = self.input.below(4) as u8;
        self.with_header(if fragments { NACK_FRAG } else { ACKNACK }, flags, &body)
    }

    fn gap(&mut self) -> Vec<u8> {
        let body = [self.entity_ids(), self.range(), self.bits()].concat();
        self.with_header(GAP, 0, &body)
    }

    /// DATA_FRAG or HEARTBEAT_FRAG of a sample of at most 64 KiB. Larger ones are a known fault.
    fn fragment(&mut self) -> Vec<u8> {
        let mut body = self.entity_ids();
        body.extend_from_slice(&self.sequence());
        body.extend_from_slice(&self.number().to_le_bytes());
        if self.input.chance(4) {
            body.extend_from_slice(&self.number().to_le_bytes());
            return self.with_header(HEARTBEAT_FRAG, 0, &body);
        }

        let count = self.input.below(4) as u16;
        let size = self.input.next() as u16 >> self.input.below(16);
        body.extend_from_slice(&[count.to_le_bytes(), size.to_le_bytes()].concat());
        body.extend_from_slice(&(self.number() & 0xffff).to_le_bytes());
        body.extend_from_slice(self.input.bytes(300));
        let body = [&DATA_FRAG_START[..], &body].concat();
        let flags = [0, 4, 2][self.input.below(3)];
        self.with_header(DATA_FRAG, flags, &body)
    }
}
