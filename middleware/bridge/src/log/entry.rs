//! The entries of a log, and their encoding on disk and on the link.
//!
//! An entry stores only what differs from the one before it (`docs/development/file-formats.md`):
//!
//! ```text
//! | state and flags: u8 | four deltas: zigzag varints | writer? | key? | point? | payload |
//! ```

use bytes::{Buf, Bytes};
use tidewire_idl::{Guid, InstanceState, KeyHash, Sample, SampleInfo};

use super::varint::{put_bytes, put_varint, take_bytes, take_varint};

// These flags say which fields differ from the previous entry, and so are stored. The two bits
// below them hold the instance state.
const HAS_WRITER: u8 = 4;
const HAS_KEY: u8 = 8;
const HAS_POINT: u8 = 16;

/// A rough size of an entry's flags, deltas and payload length.
const ENCODED_OVERHEAD_BYTES: usize = 12;

/// More entries than this in one buffer count as malformed. No frame and no batch has half as many.
const MAX_ENTRIES: usize = 1 << 16;

/// What a sample may take in memory beside its payload, with its share of the indexes and of spare
/// capacity.
const MEMORY_OVERHEAD_BYTES: usize = 400;

/// A sample with the number that its origin site gave it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEntry {
    pub number: u64,
    pub sample: Sample,
}

impl LogEntry {
    /// The approximate encoded size.
    pub fn size(&self) -> usize {
        self.sample.payload.len() + ENCODED_OVERHEAD_BYTES
    }
}

/// An entry with its position in a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredEntry {
    pub index: u64,
    /// When it was appended, in ns since 1970.
    pub appended_at: i64,
    pub entry: LogEntry,
}

impl StoredEntry {
    /// The bytes that the entry counts against the limits of a log in memory.
    pub fn weight(&self) -> usize {
        self.entry.sample.payload.len() + MEMORY_OVERHEAD_BYTES
    }
}

/// The fields that are delta-encoded.
fn delta_fields(number: u64, info: &SampleInfo) -> [u64; 4] {
    let delay = info.reception_time.wrapping_sub(info.source_time);
    [number, info.sequence, info.source_time as u64, delay as u64]
}

/// Maps 0, -1, 1, -2… to 0, 1, 2, 3…, so that a small delta of either sign makes a short varint.
fn zigzag(delta: i64) -> u64 {
    ((delta << 1) ^ (delta >> 63)) as u64
}

fn unzigzag(encoded: u64) -> i64 {
    ((encoded >> 1) ^ (encoded & 1).wrapping_neg()) as i64
}

/// What the first entry of a buffer is compared with.
fn zero_info() -> SampleInfo {
    SampleInfo {
        source_time: 0,
        reception_time: 0,
        writer: Guid::default(),
        sequence: 0,
        key: KeyHash::default(),
        state: InstanceState::Alive,
        point: "".into(),
    }
}

/// The bytes that [`put`] rarely exceeds, with some to spare for a header.
pub fn capacity_for(entries: &[LogEntry]) -> usize {
    const SPARE_BYTES: usize = 128;
    let size = |entry: &LogEntry| entry.size() + size_of::<KeyHash>() + 4;
    entries.iter().map(size).sum::<usize>() + SPARE_BYTES
}

/// Appends the encoding of entries to `out`.
pub fn put<'e>(out: &mut Vec<u8>, entries: impl IntoIterator<Item = &'e LogEntry>) {
    let initial_info = zero_info();
    let mut previous_info = &initial_info;
    let mut previous_fields = [0; 4];
    for LogEntry { number, sample: Sample { info, payload } } in entries {
        let flag_if = |differs: bool, flag: u8| if differs { flag } else { 0 };
        let flags = flag_if(info.writer != previous_info.writer, HAS_WRITER)
            | flag_if(info.key != previous_info.key, HAS_KEY)
            | flag_if(info.point != previous_info.point, HAS_POINT);
        out.push(info.state as u8 | flags);

        let fields = delta_fields(*number, info);
        for (field, previous) in fields.into_iter().zip(previous_fields) {
            put_varint(out, zigzag(field.wrapping_sub(previous) as i64));
        }

        if flags & HAS_WRITER != 0 {
            out.extend(info.writer.0);
        }
        if flags & HAS_KEY != 0 {
            out.extend(info.key.0);
        }
        if flags & HAS_POINT != 0 {
            put_bytes(out, info.point.as_bytes());
        }
        put_bytes(out, payload);

        previous_info = info;
        previous_fields = fields;
    }
}

/// Decodes what [`put`] wrote; `None` if the bytes are malformed.
pub fn take(mut bytes: Bytes) -> Option<Vec<LogEntry>> {
    let mut entries = Vec::new();
    // These two carry over from each entry to the next.
    let mut info = zero_info();
    let mut fields = [0_u64; 4];
    while let Ok(flags) = bytes.try_get_u8() {
        if entries.len() >= MAX_ENTRIES {
            return None;
        }
        info.state = InstanceState::from_u8(flags & !(HAS_WRITER | HAS_KEY | HAS_POINT))?;

        for field in &mut fields {
            let delta = unzigzag(take_varint(&mut bytes)?);
            *field = field.wrapping_add_signed(delta);
        }
        let [number, sequence, source_time, delay] = fields;
        info.sequence = sequence;
        info.source_time = source_time as i64;
        info.reception_time = source_time.wrapping_add(delay) as i64;

        if flags & HAS_WRITER != 0 {
            bytes.try_copy_to_slice(&mut info.writer.0).ok()?;
        }
        if flags & HAS_KEY != 0 {
            bytes.try_copy_to_slice(&mut info.key.0).ok()?;
        }
        if flags & HAS_POINT != 0 {
            info.point = std::str::from_utf8(&take_bytes(&mut bytes)?).ok()?.into();
        }
        let sample = Sample { info: info.clone(), payload: take_bytes(&mut bytes)? };
        entries.push(LogEntry { number, sample });
    }
    Some(entries)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::sample;

    #[test]
    fn entries_come_back_and_no_part_of_one_does() {
        let mut odd = sample(7, 300);
        odd.info = SampleInfo {
            source_time: i64::MIN,
            reception_time: i64::MAX,
            sequence: u64::MAX,
            writer: Guid([9; 16]),
            state: InstanceState::Unregistered,
            point: "Öl".into(),
            ..odd.info
        };
        let entries = [(5, sample(1, 4)), (u64::MAX, odd), (0, sample(0, 0)), (1, sample(0, 64))];
        let entries = entries.map(|(number, sample)| LogEntry { number, sample });
        let mut bytes = Vec::new();
        put(&mut bytes, &entries);
        let bytes = Bytes::from(bytes);
        assert_eq!(take(bytes.clone()).unwrap(), entries);
        for len in 0..bytes.len() {
            let some = take(bytes.slice(..len)).unwrap_or_default();
            assert!(entries.starts_with(&some) && some.len() < entries.len(), "{len}");
        }
    }
}
