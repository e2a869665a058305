//! The encoding of samples, on disk and on the link. Each stores only what differs from the one before it (`docs/reference/file-formats.md`).

use bytes::{Buf, Bytes};
use tidewire_idl::{Guid, InstanceState, KeyHash, Sample, SampleInfo};

const WRITER: u8 = 4;
const KEY: u8 = 8;
const POINT: u8 = 16;

/// A decoding limit. No frame and no batch has half as many.
const MAX_ENTRIES: usize = 1 << 16;

/// What a sample may take in memory beside its payload, with its share of the indexes and of spare capacity.
const MEMORY_OVERHEAD_BYTES: usize = 400;

/// A sample with the number that its origin site gave it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    pub number: u64,
    pub sample: Sample,
}

impl Entry {
    /// Its approximate encoded size.
    pub fn size(&self) -> usize {
        self.sample.payload.len() + 12
    }
}

/// An entry with its position in a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored {
    pub index: u64,
    /// When it was appended, in ns since 1970.
    pub at: i64,
    pub entry: Entry,
}

impl Stored {
    /// What it counts against the limits of a log in memory.
    pub fn weight(&self) -> usize {
        self.entry.sample.payload.len() + MEMORY_OVERHEAD_BYTES
    }
}

pub fn put_varint(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number as u8 | 0x80);
        number >>= 7;
    }
    out.push(number as u8);
}

pub fn take_varint(bytes: &mut Bytes) -> Option<u64> {
    let mut number = 0;
    for shift in (0..64).step_by(7) {
        let byte = bytes.try_get_u8().ok()?;
        number |= u64::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return Some(number);
        }
    }
    None
}

pub fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_varint(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}

pub fn take_bytes(bytes: &mut Bytes) -> Option<Bytes> {
    let len = usize::try_from(take_varint(bytes)?).ok().filter(|len| *len <= bytes.len())?;
    Some(bytes.split_to(len))
}

/// The fields that are delta-encoded.
fn counts(number: u64, info: &SampleInfo) -> [u64; 4] {
    let delay = info.reception_time.wrapping_sub(info.source_time);
    [number, info.sequence, info.source_time as u64, delay as u64]
}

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
pub fn capacity_for(entries: &[Entry]) -> usize {
    const SPARE_BYTES: usize = 128;
    let size = |entry: &Entry| entry.size() + size_of::<KeyHash>() + 4;
    entries.iter().map(size).sum::<usize>() + SPARE_BYTES
}

pub fn put<'e>(out: &mut Vec<u8>, entries: impl IntoIterator<Item = &'e Entry>) {
    let first = zero_info();
    let (mut before, mut last) = (&first, [0; 4]);
    for Entry { number, sample: Sample { info, payload } } in entries {
        let flag = |differs: bool, flag: u8| if differs { flag } else { 0 };
        let flags = flag(info.writer != before.writer, WRITER)
            | flag(info.key != before.key, KEY)
            | flag(info.point != before.point, POINT);
        out.push(info.state as u8 | flags);
        let own = counts(*number, info);
        for (own, last) in own.into_iter().zip(last) {
            let step = own.wrapping_sub(last) as i64;
            put_varint(out, (step << 1 ^ step >> 63) as u64);
        }
        if flags & WRITER != 0 {
            out.extend(info.writer.0);
        }
        if flags & KEY != 0 {
            out.extend(info.key.0);
        }
        if flags & POINT != 0 {
            put_bytes(out, info.point.as_bytes());
        }
        put_bytes(out, payload);
        (before, last) = (info, own);
    }
}

/// Decodes what [`put`] wrote; `None` if the bytes are malformed.
pub fn take(mut bytes: Bytes) -> Option<Vec<Entry>> {
    let (mut all, mut info, mut counts) = (Vec::new(), zero_info(), [0_u64; 4]);
    while let Ok(flags) = bytes.try_get_u8() {
        (all.len() < MAX_ENTRIES).then_some(())?;
        info.state = InstanceState::from_u8(flags & !(WRITER | KEY | POINT))?;
        for count in &mut counts {
            let step = take_varint(&mut bytes)?;
            *count = count.wrapping_add(step >> 1 ^ (step & 1).wrapping_neg());
        }
        (info.sequence, info.source_time) = (counts[1], counts[2] as i64);
        info.reception_time = counts[2].wrapping_add(counts[3]) as i64;
        if flags & WRITER != 0 {
            bytes.try_copy_to_slice(&mut info.writer.0).ok()?;
        }
        if flags & KEY != 0 {
            bytes.try_copy_to_slice(&mut info.key.0).ok()?;
        }
        if flags & POINT != 0 {
            info.point = std::str::from_utf8(&take_bytes(&mut bytes)?).ok()?.into();
        }
        let sample = Sample { info: info.clone(), payload: take_bytes(&mut bytes)? };
        all.push(Entry { number: counts[0], sample });
    }
    Some(all)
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
        let entries = entries.map(|(number, sample)| Entry { number, sample });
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
