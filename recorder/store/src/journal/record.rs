//! Encodes and decodes the records of the journal and the catalog.
//!
//! A record is a prefix with the length and the CRC-32 of its body, and then the body. The first
//! byte of the body is its kind, and the modules `*_field` have the offsets of the rest. Numbers
//! are little-endian. A *seq* is the sequence number of a sample or a batch of rows in the journal.

use tidewire_idl::{Guid, InstanceState, KeyHash, SampleInfo};

/// The size of a record's prefix.
pub const PREFIX: usize = 8;
/// The size of a sample's body before its payload.
pub const SAMPLE_FIXED: usize = 72;
/// The size of a mark's body. No body is smaller.
pub const MARK_BODY: usize = 16;
/// The size of the body of a catalog entry or of rows, before its variable part.
const ENTRY_FIXED: usize = 16;
/// The largest body that a record may have. A larger length is damage.
pub const MAX_BODY: usize = 256 << 20;

const KIND_SAMPLE: u8 = 1;
const KIND_MARK: u8 = 2;
const KIND_TOPIC: u8 = 3;
const KIND_SERIES: u8 = 4;
const KIND_RESERVE: u8 = 5;
const KIND_ROWS: u8 = 6;

/// Offsets in the prefix.
mod prefix_field {
    pub const LENGTH: usize = 0;
    pub const CRC: usize = 4;
}

/// Offsets in the body of a sample.
mod sample_field {
    pub const STATE: usize = 1;
    pub const SERIES: usize = 4;
    pub const SEQ: usize = 8;
    pub const SOURCE_TIME: usize = 16;
    pub const RECEPTION_TIME: usize = 24;
    pub const SEQUENCE: usize = 32;
    pub const WRITER: usize = 40;
    pub const KEY: usize = 56;
}

/// Offsets in the body of a batch of rows.
mod rows_field {
    pub const COUNT: usize = 4;
    pub const SEQ: usize = 8;
}

/// Offsets in the body of a mark.
mod mark_field {
    pub const DURABLE: usize = 8;
}

/// Offsets in the body of a catalog entry.
mod entry_field {
    pub const ID: usize = 4;
    pub const TOPIC: usize = 8;
}

/// Everything that is stored of a sample except its payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SampleHead {
    /// Position in the journal, from 1.
    pub seq: u64,
    /// The catalog's id for the sample's topic and collection point.
    pub series: u32,
    pub source_time: i64,
    pub reception_time: i64,
    /// The writer's own sequence number.
    pub sequence: u64,
    pub writer: Guid,
    pub key: KeyHash,
    pub state: InstanceState,
}

impl SampleHead {
    pub fn of(info: &SampleInfo, seq: u64, series: u32) -> Self {
        Self {
            seq,
            series,
            source_time: info.source_time,
            reception_time: info.reception_time,
            sequence: info.sequence,
            writer: info.writer,
            key: info.key,
            state: info.state,
        }
    }
}

/// A decoded record, which borrows from the bytes that were read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Record<'a> {
    Sample {
        head: SampleHead,
        payload: &'a [u8],
    },
    /// A batch of rows: see `tidewire_table::wire`.
    Rows {
        seq: u64,
        batch: &'a [u8],
    },
    /// A mark begins the first group commit after a sync. All seqs up to `durable` were on disk then.
    Mark {
        durable: u64,
    },
    /// Catalog: topic `id` is this JSON.
    Topic {
        id: u32,
        json: &'a [u8],
    },
    /// Catalog: series `id` is `point` of topic `topic`.
    Series {
        id: u32,
        topic: u32,
        point: &'a str,
    },
    /// Catalog: no seq up to this one is assigned after the next opening.
    Reserve {
        through: u64,
    },
}

impl Record<'_> {
    /// The record's position in the journal. Only samples and rows have one.
    pub fn seq(&self) -> Option<u64> {
        match self {
            Self::Sample { head, .. } => Some(head.seq),
            Self::Rows { seq, .. } => Some(*seq),
            _ => None,
        }
    }
}

/// Appends a sample record; `head` and `payload` become one body.
pub fn put_sample(out: &mut Vec<u8>, head: &SampleHead, payload: &[u8]) {
    let start = out.len();
    put_unchecked_sample(out, head, payload);
    write_prefix(&mut out[start..]);
}

/// Appends a sample record, but leaves its checksum to [`add_sample_checksums`].
pub fn put_unchecked_sample(out: &mut Vec<u8>, head: &SampleHead, payload: &[u8]) {
    let mut fixed = [0u8; PREFIX + SAMPLE_FIXED];
    let body_len = (SAMPLE_FIXED + payload.len()) as u32;
    put_at(&mut fixed, prefix_field::LENGTH, body_len.to_le_bytes());

    let body = &mut fixed[PREFIX..];
    body[0] = KIND_SAMPLE;
    body[sample_field::STATE] = head.state as u8;
    put_at(body, sample_field::SERIES, head.series.to_le_bytes());
    put_at(body, sample_field::SEQ, head.seq.to_le_bytes());
    put_at(body, sample_field::SOURCE_TIME, head.source_time.to_le_bytes());
    put_at(body, sample_field::RECEPTION_TIME, head.reception_time.to_le_bytes());
    put_at(body, sample_field::SEQUENCE, head.sequence.to_le_bytes());
    put_at(body, sample_field::WRITER, head.writer.0);
    put_at(body, sample_field::KEY, head.key.0);

    out.extend_from_slice(&fixed);
    out.extend_from_slice(payload);
}

/// Computes the checksum of each sample in `records`, which must consist of whole records.
pub fn add_sample_checksums(mut records: &mut [u8]) {
    while !records.is_empty() {
        let body_len = u32_at(records, prefix_field::LENGTH) as usize;
        let (record, rest) = records.split_at_mut(PREFIX + body_len);
        if record[PREFIX] == KIND_SAMPLE {
            write_prefix(record);
        }
        records = rest;
    }
}

/// The size of a rows record with a batch of this size.
pub fn rows_len(batch_bytes: usize) -> usize {
    PREFIX + ENTRY_FIXED + batch_bytes
}

/// The checksum of a batch for [`rows_head`]. A writer computes it before it takes the engine's
/// lock, under which it gets the seq.
pub fn batch_crc(batch: &[u8]) -> crc32fast::Hasher {
    let mut crc = crc32fast::Hasher::new();
    crc.update(batch);
    crc
}

/// The part of a rows record that precedes its batch.
pub fn rows_head(
    seq: u64,
    batch_bytes: usize,
    rows: usize,
    batch_crc: &crc32fast::Hasher,
) -> [u8; PREFIX + ENTRY_FIXED] {
    let mut head = [0; PREFIX + ENTRY_FIXED];
    let body = &mut head[PREFIX..];
    body[0] = KIND_ROWS;
    put_at(body, rows_field::COUNT, (rows as u32).to_le_bytes());
    put_at(body, rows_field::SEQ, seq.to_le_bytes());

    let mut crc = crc32fast::Hasher::new();
    crc.update(body);
    crc.combine(batch_crc);

    let body_len = (ENTRY_FIXED + batch_bytes) as u32;
    put_at(&mut head, prefix_field::LENGTH, body_len.to_le_bytes());
    put_at(&mut head, prefix_field::CRC, crc.finalize().to_le_bytes());
    head
}

/// The size of a sample record with a payload of this size.
pub fn sample_len(payload_bytes: usize) -> usize {
    PREFIX + SAMPLE_FIXED + payload_bytes
}

/// Encodes a [`Record::Mark`].
pub fn mark(durable: u64) -> [u8; PREFIX + MARK_BODY] {
    let mut record = [0u8; PREFIX + MARK_BODY];
    let body = &mut record[PREFIX..];
    body[0] = KIND_MARK;
    put_at(body, mark_field::DURABLE, durable.to_le_bytes());
    write_prefix(&mut record);
    record
}

pub fn put_topic(out: &mut Vec<u8>, id: u32, json: &[u8]) {
    put_entry(out, KIND_TOPIC, id, 0, json);
}

pub fn put_series(out: &mut Vec<u8>, id: u32, topic: u32, point: &str) {
    put_entry(out, KIND_SERIES, id, topic, point.as_bytes());
}

pub fn put_reserve(out: &mut Vec<u8>, through: u64) {
    put_entry(out, KIND_RESERVE, 0, 0, &through.to_le_bytes());
}

/// Appends a catalog entry. A kind that has no `id` or no `topic` stores 0 there.
fn put_entry(out: &mut Vec<u8>, kind: u8, id: u32, topic: u32, tail: &[u8]) {
    let mut fixed = [0u8; PREFIX + ENTRY_FIXED];
    let body = &mut fixed[PREFIX..];
    body[0] = kind;
    put_at(body, entry_field::ID, id.to_le_bytes());
    put_at(body, entry_field::TOPIC, topic.to_le_bytes());

    let start = out.len();
    out.extend_from_slice(&fixed);
    out.extend_from_slice(tail);
    write_prefix(&mut out[start..]);
}

/// Fills in the length and the checksum of a record whose body is complete.
fn write_prefix(record: &mut [u8]) {
    let (prefix, body) = record.split_at_mut(PREFIX);
    put_at(prefix, prefix_field::LENGTH, (body.len() as u32).to_le_bytes());
    put_at(prefix, prefix_field::CRC, crc32fast::hash(body).to_le_bytes());
}

/// The result of reading at an offset.
#[derive(Debug, PartialEq, Eq)]
pub enum Step<'a> {
    /// A valid record, and the offset at which it ends.
    Record(Record<'a>, usize),
    /// The buffer has no more bytes.
    End,
    /// The buffer ends inside what may be a record.
    Cut,
    /// No record: its length, checksum or kind is wrong.
    Bad,
}

/// Reads the record that begins at `offset`.
pub fn step(buffer: &[u8], offset: usize) -> Step<'_> {
    let rest = &buffer[offset.min(buffer.len())..];
    if rest.is_empty() {
        return Step::End;
    }
    if rest.len() < PREFIX {
        return Step::Cut;
    }

    let len = u32_at(rest, prefix_field::LENGTH) as usize;
    if !(MARK_BODY..=MAX_BODY).contains(&len) {
        return Step::Bad;
    }
    if rest.len() < PREFIX + len {
        return Step::Cut;
    }

    let body = &rest[PREFIX..PREFIX + len];
    if crc32fast::hash(body) != u32_at(rest, prefix_field::CRC) {
        return Step::Bad;
    }
    match decode(body) {
        Some(record) => Step::Record(record, offset + PREFIX + len),
        None => Step::Bad,
    }
}

/// Decodes a body of at least [`MARK_BODY`] bytes, which covers the fixed part of an entry too.
fn decode(body: &[u8]) -> Option<Record<'_>> {
    match body[0] {
        KIND_SAMPLE if body.len() >= SAMPLE_FIXED => Some(Record::Sample {
            head: SampleHead {
                state: InstanceState::from_u8(body[sample_field::STATE])?,
                series: u32_at(body, sample_field::SERIES),
                seq: u64_at(body, sample_field::SEQ),
                source_time: u64_at(body, sample_field::SOURCE_TIME) as i64,
                reception_time: u64_at(body, sample_field::RECEPTION_TIME) as i64,
                sequence: u64_at(body, sample_field::SEQUENCE),
                writer: Guid(array_at(body, sample_field::WRITER)),
                key: KeyHash(array_at(body, sample_field::KEY)),
            },
            payload: &body[SAMPLE_FIXED..],
        }),
        KIND_ROWS if body.len() > ENTRY_FIXED => {
            Some(Record::Rows { seq: u64_at(body, rows_field::SEQ), batch: &body[ENTRY_FIXED..] })
        }
        KIND_MARK if body.len() == MARK_BODY => {
            Some(Record::Mark { durable: u64_at(body, mark_field::DURABLE) })
        }
        KIND_TOPIC => {
            Some(Record::Topic { id: u32_at(body, entry_field::ID), json: &body[ENTRY_FIXED..] })
        }
        KIND_SERIES => Some(Record::Series {
            id: u32_at(body, entry_field::ID),
            topic: u32_at(body, entry_field::TOPIC),
            point: std::str::from_utf8(&body[ENTRY_FIXED..]).ok()?,
        }),
        KIND_RESERVE if body.len() == ENTRY_FIXED + size_of::<u64>() => {
            Some(Record::Reserve { through: u64_at(body, ENTRY_FIXED) })
        }
        _ => None,
    }
}

/// Offset of the next valid record after `from`, if the buffer holds one.
///
/// Cheap tests (length in range, known kind, zero reserved bytes) come before the checksum, so a
/// search over megabytes of payload computes few of them.
pub fn resync(buffer: &[u8], from: usize) -> Option<usize> {
    // From here on, not even the smallest record fits.
    let end = buffer.len().saturating_sub(PREFIX + MARK_BODY - 1);
    (from + 1..end).find(|&offset| {
        let body = &buffer[offset + PREFIX..];
        matches!(body[0], KIND_SAMPLE..=KIND_ROWS)
            && body[2] == 0
            && body[3] == 0
            && u32_at(buffer, offset + prefix_field::LENGTH) as usize <= body.len()
            && matches!(step(buffer, offset), Step::Record(..))
    })
}

pub fn u32_at(bytes: &[u8], offset: usize) -> u32 {
    u32::from_le_bytes(array_at(bytes, offset))
}

pub fn u64_at(bytes: &[u8], offset: usize) -> u64 {
    u64::from_le_bytes(array_at(bytes, offset))
}

/// Reads a field of a fixed size. Panics if `bytes` is too short.
pub fn array_at<const N: usize>(bytes: &[u8], offset: usize) -> [u8; N] {
    bytes[offset..offset + N].try_into().expect("a slice of N bytes")
}

/// Overwrites a field of a fixed size. Panics if `bytes` is too short.
#[inline]
pub fn put_at<const N: usize>(bytes: &mut [u8], offset: usize, value: [u8; N]) {
    bytes[offset..offset + N].copy_from_slice(&value);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn head(seq: u64) -> SampleHead {
        SampleHead {
            seq,
            series: 7,
            source_time: -5,
            reception_time: 6,
            sequence: 9,
            writer: Guid([1; 16]),
            key: KeyHash([2; 16]),
            state: InstanceState::Disposed,
        }
    }

    #[test]
    fn records_round_trip() {
        let mut out = mark(41).to_vec();
        put_sample(&mut out, &head(42), b"payload");
        put_topic(&mut out, 3, b"{}");
        put_series(&mut out, 4, 3, "plant/p\u{e9}");
        put_reserve(&mut out, 5);
        let rows = b"a batch";
        out.extend_from_slice(&rows_head(43, rows.len(), 9, &batch_crc(rows)));
        out.extend_from_slice(rows);
        let mut at = 0;
        let mut seen = Vec::new();
        while let Step::Record(record, next) = step(&out, at) {
            seen.push(record);
            at = next;
        }
        assert_eq!(step(&out, at), Step::End);
        assert_eq!(
            seen,
            [
                Record::Mark { durable: 41 },
                Record::Sample { head: head(42), payload: b"payload" },
                Record::Topic { id: 3, json: b"{}" },
                Record::Series { id: 4, topic: 3, point: "plant/p\u{e9}" },
                Record::Reserve { through: 5 },
                Record::Rows { seq: 43, batch: b"a batch" },
            ]
        );
    }

    #[test]
    fn every_cut_and_every_flipped_byte_is_seen() {
        let mut out = Vec::new();
        put_sample(&mut out, &head(1), b"0123456789");
        for len in 1..out.len() {
            assert_eq!(step(&out[..len], 0), Step::Cut, "cut at {len}");
        }
        for i in 0..out.len() {
            let mut bad = out.clone();
            bad[i] ^= 0x40;
            assert!(matches!(step(&bad, 0), Step::Bad | Step::Cut), "flipped byte {i}");
        }
        assert_eq!(step(&[0; 64], 0), Step::Bad);
    }

    #[test]
    fn resync_finds_the_next_record() {
        let mut out = Vec::new();
        put_sample(&mut out, &head(1), b"0123456789");
        let second = out.len();
        put_sample(&mut out, &head(2), b"abc");
        out[3] ^= 0xff;
        assert_eq!(resync(&out, 0), Some(second));
        assert_eq!(resync(&out, second), None);
    }
}
