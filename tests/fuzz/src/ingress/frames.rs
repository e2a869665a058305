//! The binary frame protocol.

use tidewire_idl::{InstanceState, KeyHash};
use tidewire_ingress::frame::Frame;
use tidewire_ingress::{Format, Reason};

use super::outcome::{Outcome, Reply};
use super::transports::{self, REFUSED};
use super::{pieces, transports::Output};
use crate::input::Input;
use crate::random::Dice;

/// A valid or malformed frame.
struct Part {
    bytes: Vec<u8>,
    /// Whether its length field is correct, so that another frame can follow.
    whole: bool,
}

/// Sends valid and malformed frames over a Unix stream socket (split anywhere), in packets and in datagrams. Valid frames arrive
/// byte for byte; each malformed one is rejected without affecting the others.
pub fn run(data: &[u8]) {
    let mut input = Input::new(data);
    let max = 256 + input.below(2048);
    let ingress = transports::ingress(max);
    let transport = input.below(4);
    let mut packets = vec![Vec::new()];
    for _ in 0..24 {
        let part = part(&mut input, max);
        // Anything after it in the same stream or datagram would be parsed as part of it.
        let ends = !part.whole;
        packets.last_mut().expect("one at least").push(part);
        if !input.more() || (ends && transport == 0) {
            break;
        }
        if transport > 0 && (ends || input.chance(2)) {
            packets.push(Vec::new());
        }
    }
    packets.retain(|parts| !parts.is_empty());
    let sent: Vec<Vec<u8>> = packets.iter().map(|parts| bytes(parts)).collect();
    if transport == 0 {
        let (outcomes, frames) = outcomes(&packets[0], max, true);
        let parts = transports::cut(&sent[0], &mut input);
        let output = transports::connection(&ingress, Format::Frames, false, &parts);
        assert_output(
            &output,
            &frames,
            outcomes.iter().filter_map(|outcome| outcome.reply(true)).collect(),
        );
        pieces::check(Format::Frames, max, &parts);
    } else if transport == 1 {
        let expected: Vec<_> = packets.iter().map(|parts| outcomes(parts, max, false)).collect();
        let output = transports::connection(&ingress, Format::Frames, true, &sent);
        let frames: Vec<_> = expected.iter().flat_map(|(_, frames)| frames.clone()).collect();
        let outcomes = expected.iter().flat_map(|(outcomes, _)| outcomes);
        assert_output(
            &output,
            &frames,
            outcomes.filter_map(|outcome| outcome.reply(false)).collect(),
        );
    } else {
        for (parts, sent) in packets.iter().zip(&sent) {
            let (outcomes, frames) = outcomes(parts, max, false);
            let (report, written) =
                transports::datagram(&ingress, Format::Frames, sent, &mut input);
            assert_eq!(written, frames);
            let refused = outcomes.iter().filter_map(Outcome::reason);
            let mut counts = std::collections::BTreeMap::<_, u64>::new();
            refused.for_each(|reason| *counts.entry(reason.name()).or_default() += 1);
            assert_eq!(report.rejected, counts);
        }
    }
    pieces::check(Format::Frames, max, &transports::cut(data, &mut input));
}

fn bytes(parts: &[Part]) -> Vec<u8> {
    parts.iter().flat_map(|part| &part.bytes).copied().collect()
}

fn assert_output(output: &Output, frames: &[Vec<u8>], replies: Vec<Reply>) {
    assert_eq!(output.written, frames, "what was written");
    assert_eq!(transports::replies(&output.replies), replies, "the replies to the client");
}

/// The expected outcome of each part, up to the first that breaks the framing, and the frames to be written.
fn outcomes(parts: &[Part], max: usize, stream: bool) -> (Vec<Outcome>, Vec<Vec<u8>>) {
    let (mut outcomes, mut frames) = (Vec::new(), Vec::new());
    for Part { bytes, whole } in parts {
        let id = bytes.get(12..16).map_or(0, |b| u32::from_le_bytes([b[0], b[1], b[2], b[3]]));
        let long = bytes.get(4..7) == Some(b"TWI") && claimed(bytes) > max;
        // The reply to an oversized frame needs its id.
        let outcome = match (whole, long) {
            (true, true) => Outcome::Refused { id, reason: Reason::TooLarge },
            (true, false) => match Frame::decode(bytes) {
                Ok(frame) if frame.topic == REFUSED => {
                    Outcome::Refused { id: frame.id, reason: Reason::Topic }
                }
                Ok(frame) => {
                    frames.push(bytes.clone());
                    Outcome::Written { id: frame.id, answer: frame.answer }
                }
                Err(reject) => Outcome::Refused { id, reason: reject.reason },
            },
            (false, true) if stream && bytes.len() >= 16 => {
                Outcome::Refused { id, reason: Reason::TooLarge }
            }
            (false, true) if !stream && bytes.len() >= 8 => Outcome::Lost(Reason::TooLarge),
            (false, _) => Outcome::Lost(Reason::Malformed),
        };
        outcomes.push(outcome);
        if !whole {
            break;
        }
    }
    (outcomes, frames)
}

fn claimed(bytes: &[u8]) -> usize {
    bytes.first_chunk().map_or(0, |length| u32::from_le_bytes(*length) as usize + 4)
}

fn part(input: &mut Input<'_>, max: usize) -> Part {
    let mut bytes = frame(input, max);
    let whole = match input.below(16) {
        // No frame at all.
        0 => {
            bytes[4 + input.below(3)] ^= 1 << input.below(8);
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
            bytes[..4].copy_from_slice(&length.to_le_bytes());
            false
        }
        // Correct length, corrupt content.
        3..6 => {
            for _ in 0..1 + input.below(4) {
                let at = 7 + input.below(bytes.len() - 7);
                bytes[at] = input.next() as u8;
            }
            true
        }
        6 => {
            bytes.truncate(8 + input.below(bytes.len() - 8));
            let length = bytes.len() as u32 - 4;
            bytes[..4].copy_from_slice(&length.to_le_bytes());
            true
        }
        _ => true,
    };
    Part { bytes, whole }
}

/// A valid frame, which may exceed the size limit.
fn frame(input: &mut Input<'_>, max: usize) -> Vec<u8> {
    let names = ["t", "plant/level", "ünï", REFUSED];
    let mut payload = input.bytes(64).to_vec();
    if input.chance(6) {
        // At the size limit, or slightly above it.
        payload.resize(max - 64 + input.below(64), input.next() as u8);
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
