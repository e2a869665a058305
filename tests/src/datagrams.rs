//! Malformed RTPS datagrams, for the tests that a participant survives them.

use rand::rngs::StdRng;
use rand::{Rng, RngCore, SeedableRng};

/// An endless stream of malformed RTPS datagrams, reproducible from its seed.
///
/// They range from noise to messages that are valid up to their last field. Every length, count and
/// offset of an RTPS 2.5 message (9.4) is wrong in some of them. They claim to come from a few fake
/// participants, and name only loopback addresses.
pub struct Datagrams {
    rng: StdRng,
    fragments: bool,
    /// A real participant that fragments claim to come from.
    prefix_of_peer: Option<[u8; 12]>,
}

/// Entity ids of RTPS 2.5, table 9.2: SPDP and both SEDP writers, and their readers.
const BUILTIN: [([u8; 4], [u8; 4]); 3] = [
    ([0x00, 0x01, 0x00, 0xc2], [0x00, 0x01, 0x00, 0xc7]),
    ([0x00, 0x00, 0x03, 0xc2], [0x00, 0x00, 0x03, 0xc7]),
    ([0x00, 0x00, 0x04, 0xc2], [0x00, 0x00, 0x04, 0xc7]),
];

// Submessage ids of RTPS 2.5, 9.4.5.1.
const PAD: u8 = 0x01;
const ACKNACK: u8 = 0x06;
const HEARTBEAT: u8 = 0x07;
const GAP: u8 = 0x08;
const INFO_TS: u8 = 0x09;
const INFO_SRC: u8 = 0x0c;
const INFO_REPLY_IP4: u8 = 0x0d;
const INFO_DST: u8 = 0x0e;
const INFO_REPLY: u8 = 0x0f;
const NACK_FRAG: u8 = 0x12;
const HEARTBEAT_FRAG: u8 = 0x13;
const DATA: u8 = 0x15;
const DATA_FRAG: u8 = 0x16;

/// Every submessage id but [`DATA_FRAG`].
const KINDS: [u8; 12] = [
    PAD,
    ACKNACK,
    HEARTBEAT,
    GAP,
    INFO_TS,
    INFO_SRC,
    INFO_REPLY_IP4,
    INFO_DST,
    INFO_REPLY,
    NACK_FRAG,
    HEARTBEAT_FRAG,
    DATA,
];

const LITTLE_ENDIAN_FLAG: u8 = 1;

/// The encapsulation header of a little-endian parameter list, and the parameter that ends one.
const PL_CDR_LE: [u8; 4] = [0x00, 0x03, 0x00, 0x00];
const SENTINEL: [u8; 4] = [1, 0, 0, 0];

/// Where the header of a message has the GUID prefix of its sender.
const GUID_PREFIX: std::ops::Range<usize> = 8..20;

impl Datagrams {
    /// Generates everything but fragments.
    pub fn new(seed: u64) -> Self {
        Self { rng: StdRng::seed_from_u64(seed), fragments: false, prefix_of_peer: None }
    }

    /// Fragments of samples that claim to be up to 4 GiB long, small ones among them.
    pub fn fragments(seed: u64) -> Self {
        Self { fragments: true, ..Self::new(seed) }
    }

    /// Half of the fragments claim to come from `prefix`.
    pub fn with_guid_prefix(self, prefix: [u8; 12]) -> Self {
        Self { prefix_of_peer: Some(prefix), ..self }
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.rng.random_range(0..choices.len())]
    }

    fn noise(&mut self, max_len: usize) -> Vec<u8> {
        let mut bytes = vec![0; self.rng.random_range(0..=max_len)];
        self.rng.fill_bytes(&mut bytes);
        bytes
    }

    /// Zero, one, all ones, or anything.
    fn edge_number(&mut self) -> u32 {
        match self.rng.random_range(0..6) {
            0 => 0,
            1 => 1,
            2 => u32::MAX,
            3 => i32::MAX as u32,
            4 => 1 << 31,
            _ => self.rng.random(),
        }
    }

    fn edge_numbers(&mut self, count: usize) -> Vec<u8> {
        (0..count).flat_map(|_| self.edge_number().to_le_bytes()).collect()
    }

    /// A valid header: the version, a vendor, and the GUID prefix of one of 16 fake participants.
    fn header(&mut self) -> Vec<u8> {
        let mut message = b"RTPS\x02\x04\x01\x12".to_vec();
        message.extend_from_slice(b"nobody here");
        message.push(self.rng.random_range(0..16));
        message
    }

    /// A submessage, sometimes with a wrong length.
    fn submessage(&mut self, id: u8, flags: u8, body: &[u8]) -> Vec<u8> {
        let length = match self.rng.random_range(0..8) {
            0 => self.rng.random(),
            1 => u16::MAX,
            _ => body.len() as u16,
        };
        let mut out = vec![id, flags | LITTLE_ENDIAN_FLAG];
        out.extend_from_slice(&length.to_le_bytes());
        out.extend_from_slice(body);
        out
    }

    /// Parameters of a participant or an endpoint, some longer than what follows.
    fn parameters(&mut self) -> Vec<u8> {
        let mut list = PL_CDR_LE.to_vec();
        // These parameter ids are standard ones, but for the last, which is vendor-specific.
        let ids = [
            0x15u16, 0x16, 0x50, 0x58, 0x02, 0x62, 0x2c, 0x59, 0x05, 0x07, 0x5a, 0x1a, 0x1d, 0x23,
            0x29, 0x40, 0x41, 0x70, 0x71, 0x73, 0x75, 0x8007,
        ];
        for _ in 0..self.rng.random_range(1..12) {
            let id = self.pick(&ids);
            let value = match self.rng.random_range(0..3) {
                0 => self.noise(40),
                // A string or a sequence that claims more than there is.
                1 => [self.edge_numbers(1), b"text".to_vec()].concat(),
                _ => self.edge_numbers(4),
            };
            let length = match self.rng.random_range(0..6) {
                0 => self.rng.random(),
                1 => u16::MAX,
                _ => value.len() as u16,
            };
            list.extend_from_slice(&id.to_le_bytes());
            list.extend_from_slice(&length.to_le_bytes());
            list.extend_from_slice(&value);
        }

        if self.rng.random() {
            list.extend_from_slice(&SENTINEL);
        }
        list
    }

    /// DATA of a builtin endpoint.
    fn discovery_submessage(&mut self) -> Vec<u8> {
        let (writer, reader) = self.pick(&BUILTIN);
        let octets_to_inline_qos =
            if self.rng.random_range(0..4) == 0 { self.rng.random() } else { 16u16 };
        let mut body = vec![0, 0];
        body.extend_from_slice(&octets_to_inline_qos.to_le_bytes());
        body.extend_from_slice(&reader);
        body.extend_from_slice(&writer);
        // The two halves of the sequence number.
        body.extend_from_slice(&self.edge_numbers(2));
        body.extend_from_slice(&self.parameters());

        let cut = self.rng.random_range(0..=body.len());
        if self.rng.random_range(0..3) == 0 {
            body.truncate(cut);
        }
        // The flags announce data, data with inline QoS, a key, or both data and a key.
        let flags = self.pick(&[0x04, 0x06, 0x08, 0x0c]);
        self.submessage(DATA, flags, &body)
    }

    /// HEARTBEAT, ACKNACK, GAP and their fragments with extreme numbers and bitmaps.
    fn reliability_submessage(&mut self) -> Vec<u8> {
        let (writer, reader) = self.pick(&BUILTIN);
        let id = self.pick(&[ACKNACK, HEARTBEAT, GAP, NACK_FRAG, HEARTBEAT_FRAG]);
        let words = self.rng.random_range(0..16);
        let body = [reader.to_vec(), writer.to_vec(), self.edge_numbers(words)].concat();
        self.submessage(id, 0, &body)
    }

    /// DATA_FRAG in which any number may be wrong.
    fn wrong_fragment(&mut self) -> Vec<u8> {
        let (writer, reader) = self.pick(&BUILTIN);
        // No extra flags, and the right offset of the inline QoS.
        let mut body = vec![0, 0, 28, 0];
        body.extend_from_slice(&reader);
        body.extend_from_slice(&writer);
        // Five words hold the sequence number, the position of the fragment, and the sizes.
        body.extend_from_slice(&self.edge_numbers(5));
        body.extend_from_slice(&self.noise(200));
        self.submessage(DATA_FRAG, 0, &body)
    }

    /// DATA_FRAG that is valid except for its declared sample size: the first 1 KiB of 4 KiB or
    /// more, or of 256 MiB or more.
    fn fragment(&mut self) -> Vec<u8> {
        const FRAGMENT_BYTES: u16 = 1024;
        let (writer, reader) = self.pick(&BUILTIN);
        // A sequence number that no writer of this test reaches.
        let sequence = self.rng.random_range(1 << 20..1 << 24);
        let size = match self.rng.random_range(0..3) {
            0 => self.rng.random_range(4 << 10..64 << 10),
            1 => 1 << 28,
            _ => self.rng.random_range(1 << 28..=u32::MAX),
        };
        let is_little_endian: bool = self.rng.random();
        let short = |n: u16| if is_little_endian { n.to_le_bytes() } else { n.to_be_bytes() };
        let long = |n: u32| if is_little_endian { n.to_le_bytes() } else { n.to_be_bytes() };

        // The header with the length of the body, no extra flags, and the offset of the inline QoS.
        let mut out = vec![DATA_FRAG, u8::from(is_little_endian)];
        out.extend_from_slice(&short(32 + FRAGMENT_BYTES));
        out.extend_from_slice(&[0, 0]);
        out.extend_from_slice(&short(28));
        out.extend_from_slice(&reader);
        out.extend_from_slice(&writer);
        let first = 1;
        out.extend_from_slice(&[long(0), long(sequence), long(first)].concat());
        // The submessage holds one fragment.
        out.extend_from_slice(&[short(1), short(FRAGMENT_BYTES)].concat());
        out.extend_from_slice(&long(size));
        out.resize(out.len() + usize::from(FRAGMENT_BYTES), 0);
        out
    }

    /// A message of fragments. Those that claim to come from a real participant are valid except
    /// for the size, which could cost up to 256 MiB if the receiver trusted it.
    fn fragment_message(&mut self) -> Vec<u8> {
        let mut message = self.header();
        let prefix_of_peer = if self.prefix_of_peer.is_some() && self.rng.random() {
            self.prefix_of_peer
        } else {
            None
        };
        match prefix_of_peer {
            Some(prefix) => message[GUID_PREFIX].copy_from_slice(&prefix),
            None if self.rng.random() => self.rng.fill_bytes(&mut message[GUID_PREFIX]),
            None => {}
        }

        for _ in 0..self.rng.random_range(1..4) {
            let is_well_formed = prefix_of_peer.is_some() || self.rng.random();
            let part = if is_well_formed { self.fragment() } else { self.wrong_fragment() };
            message.extend_from_slice(&part);
        }
        message
    }

    fn noisy_submessage(&mut self) -> Vec<u8> {
        let id = self.pick(&KINDS);
        let flags = self.rng.random();
        let body = self.noise(120);
        self.submessage(id, flags, &body)
    }
}

impl Iterator for Datagrams {
    type Item = Vec<u8>;

    fn next(&mut self) -> Option<Vec<u8>> {
        if self.rng.random_range(0..10) == 0 {
            return Some(self.noise(1400));
        }
        if self.fragments {
            return Some(self.fragment_message());
        }

        let mut message = self.header();
        for _ in 0..self.rng.random_range(1..4) {
            let part = match self.rng.random_range(0..8) {
                0 => self.noise(60),
                1 => self.noisy_submessage(),
                2 => self.reliability_submessage(),
                _ => self.discovery_submessage(),
            };
            message.extend_from_slice(&part);
        }

        if self.rng.random_range(0..6) == 0 {
            let cut = self.rng.random_range(0..message.len());
            message.truncate(cut);
        }
        Some(message)
    }
}

/// The ports of a domain (RTPS 2.5, 9.6.1.1): discovery and user multicast, then discovery and user
/// unicast of the first `participants`.
pub fn rtps_ports(domain: u16, participants: u16) -> Vec<u16> {
    let base = 7400 + 250 * domain;
    let unicast = (0..participants).flat_map(|id| [base + 10 + 2 * id, base + 11 + 2 * id]);
    [base, base + 1].into_iter().chain(unicast).collect()
}
