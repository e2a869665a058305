//! The message format in which a durability service sends a topic's history to a late reader.
//!
//! A message holds a batch of samples, and says whether it is the last.
//!
//! ```
//! use tidewire_transport::history::{Message, read};
//!
//! let (last, samples) = read(&Message::new().finish(true).into()).expect("our own");
//! assert!(last && samples.is_empty());
//! ```
//!
//! Sizes are in bytes, and numbers are little-endian:
//!
//! ```text
//! message: encapsulation 4 | version 1 | is last 1 | reserved 2 | sample count 4 | samples
//! sample:  writer 16 | key hash 16 | sequence number 8 | source time 8 | expiry 8 | state 1 |
//!          reserved 3 | payload length 4 | payload | zeros up to a multiple of four
//! ```

use bytes::Bytes;
use tidewire_idl::{Guid, InstanceState, KeyHash, Sample};

use crate::dds::DdsSample;

/// The header of little-endian CDR, since a message travels as the payload of a DDS sample.
const ENCAPSULATION: [u8; 4] = [0, 1, 0, 0];
const VERSION: u8 = 1;
const HEADER_BYTES: usize = 12;
const SAMPLE_HEADER_BYTES: usize = 64;
const SAMPLE_ALIGNMENT: usize = 4;

// Where the fields of the message header are.
const VERSION_OFFSET: usize = 4;
const IS_LAST_OFFSET: usize = 5;
const COUNT_RANGE: std::ops::Range<usize> = 8..12;

/// A message is full at this size. RustDDS keeps only 8,192 messages for a reader that is not
/// matched yet, so many samples share one.
const FULL_BYTES: usize = 60_000;

/// A history sample and its expiry time (0 for never).
pub type Kept = (DdsSample, i64);

/// A message under construction.
pub struct Message {
    bytes: Vec<u8>,
    count: u32,
}

impl Default for Message {
    fn default() -> Self {
        Self::new()
    }
}

impl Message {
    /// An empty message.
    pub fn new() -> Self {
        let mut bytes = ENCAPSULATION.to_vec();
        // `finish` fills in the rest of the header.
        bytes.extend_from_slice(&[VERSION, 0, 0, 0, 0, 0, 0, 0]);
        Self { bytes, count: 0 }
    }

    /// Adds a sample with its expiry time (ns since the Unix epoch, 0 for never).
    pub fn push(&mut self, sample: &Sample, expires: i64) {
        let info = &sample.info;
        let bytes = &mut self.bytes;
        bytes.extend_from_slice(&info.writer.0);
        bytes.extend_from_slice(&info.key.0);
        bytes.extend_from_slice(&info.sequence.to_le_bytes());
        bytes.extend_from_slice(&info.source_time.to_le_bytes());
        bytes.extend_from_slice(&expires.to_le_bytes());
        bytes.extend_from_slice(&[info.state as u8, 0, 0, 0]);
        // The bus carries no payload beyond `u32::MAX` bytes.
        bytes.extend_from_slice(&(sample.payload.len() as u32).to_le_bytes());
        bytes.extend_from_slice(&sample.payload);
        bytes.resize(bytes.len().next_multiple_of(SAMPLE_ALIGNMENT), 0);
        self.count += 1;
    }

    /// Whether the next sample is to go into another message.
    pub fn is_full(&self) -> bool {
        self.bytes.len() >= FULL_BYTES
    }

    /// The message, encapsulation header included; `last` if no more follow.
    pub fn finish(mut self, last: bool) -> Vec<u8> {
        self.bytes[IS_LAST_OFFSET] = u8::from(last);
        self.bytes[COUNT_RANGE].copy_from_slice(&self.count.to_le_bytes());
        self.bytes
    }
}

/// Returns whether the message is the last, and its samples. `None` if it is invalid.
pub fn read(message: &Bytes) -> Option<(bool, Vec<Kept>)> {
    let header = message.get(..HEADER_BYTES)?;
    if header[VERSION_OFFSET] != VERSION {
        return None;
    }
    let is_last = header[IS_LAST_OFFSET] != 0;
    let count = u32::from_le_bytes(header[COUNT_RANGE].try_into().ok()?) as usize;

    // The count comes from the network, so it alone must not decide how much memory is reserved.
    let mut samples = Vec::with_capacity(count.min(message.len() / SAMPLE_HEADER_BYTES));
    let mut offset = HEADER_BYTES;
    for _ in 0..count {
        let (sample, expires) = read_sample(message, offset)?;
        let end = offset + SAMPLE_HEADER_BYTES + sample.payload.len();
        offset = end.next_multiple_of(SAMPLE_ALIGNMENT);
        samples.push((sample, expires));
    }
    Some((is_last, samples))
}

/// Reads the sample at `offset`. The payload shares the message's memory.
fn read_sample(message: &Bytes, offset: usize) -> Option<Kept> {
    let payload_start = offset.checked_add(SAMPLE_HEADER_BYTES)?;
    let mut header = message.get(offset..payload_start)?;
    let writer = Guid(take_field(&mut header)?);
    let key = KeyHash(take_field(&mut header)?);
    let sequence = u64::from_le_bytes(take_field(&mut header)?);
    let source_time = i64::from_le_bytes(take_field(&mut header)?);
    let expires = i64::from_le_bytes(take_field(&mut header)?);
    let [state, _, _, _] = take_field(&mut header)?;
    let state = InstanceState::from_u8(state)?;
    let length = u32::from_le_bytes(take_field(&mut header)?) as usize;

    let payload_end = payload_start.checked_add(length)?;
    if payload_end > message.len() {
        return None;
    }
    let payload = message.slice(payload_start..payload_end);
    Some((DdsSample { writer, sequence, source_time, key, state, payload }, expires))
}

/// Removes the first `N` bytes from `header`, and returns them.
fn take_field<const N: usize>(header: &mut &[u8]) -> Option<[u8; N]> {
    let (field, rest) = header.split_first_chunk()?;
    *header = rest;
    Some(*field)
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidewire_idl::SampleInfo;

    fn sample(number: u8, length: usize) -> Sample {
        let info = SampleInfo {
            source_time: -i64::from(number),
            reception_time: 0,
            writer: Guid([number; 16]),
            sequence: u64::from(number),
            key: KeyHash([number + 1; 16]),
            state: InstanceState::Disposed,
            point: "p".into(),
        };
        Sample { info, payload: vec![number; length].into() }
    }

    fn message() -> Bytes {
        let mut message = Message::new();
        for (number, length) in [(1, 4), (2, 0), (3, 13)] {
            message.push(&sample(number, length), 70 + i64::from(number));
        }
        message.finish(true).into()
    }

    #[test]
    fn a_message_comes_back() {
        let (last, samples) = read(&message()).unwrap();
        assert!(last);
        let lengths: Vec<usize> = samples.iter().map(|(s, _)| s.payload.len()).collect();
        assert_eq!(lengths, [4, 0, 13]);
        let (found, expires) = &samples[2];
        let expected = sample(3, 13);
        assert_eq!((found.writer, found.key), (expected.info.writer, expected.info.key));
        assert_eq!((found.sequence, found.source_time, *expires), (3, -3, 73));
        assert_eq!((found.state, &found.payload), (InstanceState::Disposed, &expected.payload));
        assert_eq!(read(&Message::new().finish(false).into()).unwrap().1.len(), 0);
    }

    #[test]
    fn broken_messages_are_none() {
        let whole = message();
        // The padding at the end carries nothing.
        for length in 0..whole.len() - 3 {
            assert!(read(&whole.slice(..length)).is_none(), "cut to {length}");
        }
        for at in 0..whole.len() {
            for value in [0, 1, 0x7f, 0xff] {
                let mut bytes = whole.to_vec();
                bytes[at] = value;
                if let Some((_, samples)) = read(&bytes.into()) {
                    assert!(samples.len() <= 3);
                }
            }
        }
    }
}
