//! Fuzzes the binary protocol of the ingress. The input chooses frames and their damage, and the
//! target predicts what the ingress writes to the bus and replies to the client.

use std::collections::BTreeMap;
use std::ops::Range;

use tidewire_idl::{InstanceState, KeyHash};
use tidewire_ingress::frame::Frame;
use tidewire_ingress::fuzzing::Ingress;
use tidewire_ingress::{Format, Reason};

use super::outcome::Outcome;
use super::pieces;
use super::transports::Transport::{self, Datagrams, Packets, Stream};
use super::transports::{self, Output, REFUSED};
use crate::input::Input;
use crate::random::Dice;

// These are the fields of a frame that decide how a malformed one is rejected.
const LENGTH: Range<usize> = 0..4;
const MAGIC: Range<usize> = 4..7;
const ID: Range<usize> = 12..16;

/// The length, the magic and the version make bytes recognisable as a frame.
const PREFIX_BYTES: usize = 8;

const MAX_FRAMES: usize = 24;

/// A valid or malformed frame.
struct SentFrame {
    bytes: Vec<u8>,
    /// Whether its length field is correct, so that another frame can follow.
    is_delimited: bool,
}

/// Sends valid and malformed frames over one of the transports. Valid frames arrive byte for byte;
/// each malformed one is rejected without affecting the others.
pub fn run(data: &[u8]) {
    let mut input = Input::new(data);
    let max_bytes = 256 + input.below(2048);
    let ingress = transports::ingress(max_bytes);
    let transport = input.pick(&[Stream, Packets, Datagrams, Datagrams]);
    let packets = generate_packets(transport, max_bytes, &mut input);

    match transport {
        Stream => {
            let parts = transports::cut(&concatenate(&packets[0]), &mut input);
            let output = transports::connection(&ingress, Format::Frames, Stream, &parts);
            ExpectedFrames::of(&packets[0], max_bytes, Stream).assert_output(&output, Stream);
            pieces::check(Format::Frames, max_bytes, &parts);
        }
        Packets => {
            let parts: Vec<_> = packets.iter().map(|frames| concatenate(frames)).collect();
            let output = transports::connection(&ingress, Format::Frames, Packets, &parts);
            ExpectedFrames::of(packets.iter().flatten(), max_bytes, Packets)
                .assert_output(&output, Packets);
        }
        Datagrams => {
            for frames in &packets {
                check_datagram(&ingress, frames, max_bytes, &mut input);
            }
        }
    }
    pieces::check(Format::Frames, max_bytes, &transports::cut(data, &mut input));
}

fn check_datagram(
    ingress: &Ingress,
    frames: &[SentFrame],
    max_bytes: usize,
    input: &mut Input<'_>,
) {
    let expected = ExpectedFrames::of(frames, max_bytes, Datagrams);
    let (report, written) =
        transports::datagram(ingress, Format::Frames, &concatenate(frames), input);
    assert_eq!(written, expected.written);

    let mut rejected = BTreeMap::<_, u64>::new();
    for reason in expected.outcomes.iter().filter_map(Outcome::reason) {
        *rejected.entry(reason.name()).or_default() += 1;
    }
    assert_eq!(report.rejected, rejected);
}

fn concatenate(frames: &[SentFrame]) -> Vec<u8> {
    frames.iter().flat_map(|frame| &frame.bytes).copied().collect()
}

#[derive(Default)]
struct ExpectedFrames {
    outcomes: Vec<Outcome>,
    /// The frames that reach the bus.
    written: Vec<Vec<u8>>,
}

impl ExpectedFrames {
    fn of<'a>(
        frames: impl IntoIterator<Item = &'a SentFrame>,
        max_bytes: usize,
        transport: Transport,
    ) -> Self {
        let mut expected = Self::default();
        for frame in frames {
            let outcome = frame.outcome(max_bytes, transport);
            if matches!(outcome, Outcome::Written { .. }) {
                expected.written.push(frame.bytes.clone());
            }
            expected.outcomes.push(outcome);
        }
        expected
    }

    fn assert_output(&self, output: &Output, transport: Transport) {
        assert_eq!(output.written, self.written, "what was written");
        let replies: Vec<_> =
            self.outcomes.iter().filter_map(|outcome| outcome.reply(transport == Stream)).collect();
        assert_eq!(transports::replies(&output.replies), replies, "the replies to the client");
    }
}

impl SentFrame {
    fn outcome(&self, max_bytes: usize, transport: Transport) -> Outcome {
        let bytes = &self.bytes;
        let id = self.number(ID);
        let claimed_bytes = LENGTH.end + self.number(LENGTH) as usize;
        if bytes.get(MAGIC) == Some(b"TWI") && claimed_bytes > max_bytes {
            // The reply to an oversized frame needs its id.
            if self.is_delimited || (transport == Stream && bytes.len() >= ID.end) {
                return Outcome::Refused { id, reason: Reason::TooLarge };
            }
            if transport != Stream && bytes.len() >= PREFIX_BYTES {
                return Outcome::Lost(Reason::TooLarge);
            }
        }
        if !self.is_delimited {
            return Outcome::Lost(Reason::Malformed);
        }

        match Frame::decode(bytes) {
            Ok(frame) if frame.topic == REFUSED => {
                Outcome::Refused { id: frame.id, reason: Reason::Topic }
            }
            Ok(frame) => Outcome::Written { id: frame.id, answer: frame.answer },
            Err(reject) => Outcome::Refused { id, reason: reject.reason },
        }
    }

    /// Reads a field, or returns 0 if the frame is too short for it.
    fn number(&self, field: Range<usize>) -> u32 {
        let bytes = self.bytes.get(field).and_then(<[u8]>::first_chunk);
        bytes.copied().map_or(0, u32::from_le_bytes)
    }
}

/// Returns the frames of each packet or datagram. A stream counts as one packet.
fn generate_packets(
    transport: Transport,
    max_bytes: usize,
    input: &mut Input<'_>,
) -> Vec<Vec<SentFrame>> {
    let mut packets = vec![Vec::new()];
    for _ in 0..MAX_FRAMES {
        let frame = generate_frame(input, max_bytes);
        // Anything after such a frame would be parsed as part of it.
        let ends_packet = !frame.is_delimited;
        packets.last_mut().expect("one at least").push(frame);
        if !input.more() || (ends_packet && transport == Stream) {
            break;
        }
        if transport != Stream && (ends_packet || input.chance(2)) {
            packets.push(Vec::new());
        }
    }
    packets.retain(|frames| !frames.is_empty());
    packets
}

fn generate_frame(input: &mut Input<'_>, max_bytes: usize) -> SentFrame {
    let mut bytes = valid_frame(input, max_bytes);
    let is_delimited = match input.below(16) {
        // With a wrong magic, it is no frame at all.
        0 => {
            bytes[MAGIC.start + input.below(MAGIC.len())] ^= 1 << input.below(8);
            false
        }
        // Truncated: the stream or datagram ends here.
        1 => {
            bytes.truncate(1 + input.below(bytes.len() - 1));
            false
        }
        // A wrong length field: the following bytes would be parsed as part of this frame.
        2 => {
            let length = bytes.len() as u32 + 1 + input.below(5000) as u32;
            bytes[LENGTH].copy_from_slice(&length.to_le_bytes());
            false
        }
        // Correct length, corrupt content.
        3..6 => {
            for _ in 0..1 + input.below(4) {
                input.corrupt_byte(&mut bytes[MAGIC.end..]);
            }
            true
        }
        // The content is cut, and the length says so.
        6 => {
            bytes.truncate(PREFIX_BYTES + input.below(bytes.len() - PREFIX_BYTES));
            let length = (bytes.len() - LENGTH.end) as u32;
            bytes[LENGTH].copy_from_slice(&length.to_le_bytes());
            true
        }
        _ => true,
    };
    SentFrame { bytes, is_delimited }
}

/// A valid frame, which may exceed the size limit.
fn valid_frame(input: &mut Input<'_>, max_bytes: usize) -> Vec<u8> {
    let names = ["t", "plant/level", "ünï", REFUSED];
    let mut payload = input.bytes(64).to_vec();
    if input.chance(6) {
        // At the size limit, or slightly above it.
        payload.resize(max_bytes - 64 + input.below(64), input.next() as u8);
    }
    let keyed = input.chance(2);
    let frame = Frame {
        id: input.next() as u32,
        change: InstanceState::from_u8(input.below(3) as u8).unwrap_or_default(),
        keyed,
        answer: input.chance(2),
        source_time: input.next() as i64,
        topic: names[input.below(4)],
        type_name: ["m::T", "tidewire::sensor::Temperature"][input.below(2)],
        key: input.chance(2).then(|| KeyHash([input.next() as u8; 16])),
        payload: &payload,
    };
    let mut bytes = Vec::new();
    frame.encode(&mut bytes).expect("names and payload are short");
    assert_eq!(Frame::decode(&bytes).as_ref(), Ok(&frame));
    bytes
}
