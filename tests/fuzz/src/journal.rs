//! Fuzzes the scan of a *segment*, one file of the recorder's journal (its write-ahead log).
//!
//! A segment is a header and records. A record is a length, a checksum and a body.
//! `docs/development/file-formats.md` draws them.

use tidewire_store::fuzzing;

use crate::input::Input;
use crate::memory::bounded;
use crate::random::Dice;

// These kinds of records have more than the usual 16 fixed bytes.
const SAMPLE: u8 = 1;
const RESERVE: u8 = 5;

/// Scanning a segment of valid, truncated, corrupt and unknown records terminates and stays in
/// bounds.
pub fn run(data: &[u8]) {
    let mut input = Input::new(data);
    let mut bytes = header(input.next() >> 60, input.next() >> 60);
    let next_follows = input.chance(2).then(|| input.next() >> 56);
    while input.more() {
        bytes.extend(record(&mut input));
    }

    bounded(bytes.len(), || {
        let (_, end) = fuzzing::journal(&bytes, next_follows).expect("its header is right");
        assert!(end <= bytes.len() as u64, "the walk ends behind the segment");
    });
    bounded(data.len(), || fuzzing::journal(data, next_follows));
}

/// `follows` is the last sequence number that was durable when the segment was created.
fn header(first_seq: u64, follows: u64) -> Vec<u8> {
    let mut header = b"TWJRNL\r\n".to_vec();
    header.extend_from_slice(&[1, 0, 0, 0, 40, 0, 0, 0]); // the format, and the header's length
    header.extend_from_slice(&first_seq.to_le_bytes());
    header.extend_from_slice(&follows.to_le_bytes());
    header.extend_from_slice(&[0; 4]);
    header.extend_from_slice(&crc32fast::hash(&header).to_le_bytes());
    header
}

/// Generates a record, which is sometimes changed, cut, or followed by noise.
fn record(input: &mut Input<'_>) -> Vec<u8> {
    let body = body(input);
    let mut record = (body.len() as u32).to_le_bytes().to_vec();
    record.extend(crc32fast::hash(&body).to_le_bytes());
    record.extend(body);

    match input.below(8) {
        0 => input.corrupt_byte(&mut record),
        1 => record.truncate(record.len() - input.below(record.len())),
        2 => record.extend(input.bytes(64)),
        _ => {}
    }
    record
}

/// A record body, usually of a known kind and of the correct length.
fn body(input: &mut Input<'_>) -> Vec<u8> {
    let kind = input.below(7) as u8;
    let fixed_bytes = match kind {
        SAMPLE => 72,
        RESERVE => 24,
        _ => 16,
    };
    let mut body = vec![0; fixed_bytes];
    body[0] = kind;
    // In a sample, these are the instance's state, the series and the sequence number.
    body[1] = input.below(4) as u8;
    body[4] = input.below(4) as u8;
    body[8] = input.next() as u8;
    body.extend_from_slice(input.bytes(48));
    if input.chance(8) {
        body.truncate(input.below(body.len()));
    }
    body
}

pub fn seeds() -> Vec<Vec<u8>> {
    crate::input::noise_seeds().into_iter().chain([header(1, 0)]).collect()
}
