//! Decodes a block of samples, either whole or only its times or writers.
//!
//! A block is a sequence of *streams*, which are encoded columns: the [`Timeline`], the key hashes,
//! the instance states and the payloads. The payloads of a *columnar* block are split into one
//! stream per field, and the [`Plan`] of their type joins them again. Blocks that are ordered by
//! instance are passed on to [`by_instance`].

use std::sync::Arc;

use bytes::Bytes;
use tidewire_idl::{Guid, InstanceState, KeyHash, Sample, SampleInfo};
use tidewire_table::stream::{DecodeError, Streams};

use super::by_instance::{self, is_by_instance};
use super::header::{BlockHeader, Encoding};
use super::layout::{ENCAPSULATION_BYTES, ID_BYTES, SPLIT, STREAM_HEAD_BYTES, WHOLE, text_range};
use super::plan::Plan;
use super::rows::MAX_BLOCK_SAMPLES;
use crate::journal::record::array_at;

/// No more than this is reserved for payloads on the word of a header, which may be damaged.
const MAX_RESERVED_BYTES: u64 = 1 << 20;

/// The block itself may be intact, so a repair has to tell this error from the others.
pub const MISSING_TYPE: DecodeError = "the block is columnar but its topic has no type";

/// The samples of a block by source time and arrival, with one array per field.
#[derive(Debug)]
pub struct Decoded {
    /// The source times, in ns since the Unix epoch.
    pub source: Vec<i64>,
    pub reception: Vec<i64>,
    /// The writers' sequence numbers.
    pub sequence: Vec<u64>,
    /// The writers' GUIDs, with [`ID_BYTES`] for each sample.
    pub writer: Vec<u8>,
    /// The key hashes, with [`ID_BYTES`] for each sample.
    pub key: Vec<u8>,
    /// Each byte is an [`InstanceState`].
    pub state: Vec<u8>,
    /// The end of each payload in `payload`.
    pub ends: Vec<u32>,
    pub payload: Vec<u8>,
}

/// The first four streams of a block. The fields are those of [`Decoded`].
#[derive(Debug)]
pub struct Timeline {
    pub source: Vec<i64>,
    pub reception: Vec<i64>,
    pub sequence: Vec<u64>,
    pub writer: Vec<u8>,
}

impl Timeline {
    /// Decodes the part of a block by instance that has only these streams.
    pub fn of_part(header: &BlockHeader, data: &[u8]) -> Result<Self, DecodeError> {
        Self::read(&mut open(header, data)?, header.count as usize)
    }

    fn read(streams: &mut Streams<'_>, count: usize) -> Result<Self, DecodeError> {
        let source = streams.numbers(count)?;
        let reception = read_receptions(streams, &source)?;
        let sequence = streams.numbers(count)?;
        let writer = read_ids(streams, count)?;
        Ok(Self { source, reception, sequence, writer })
    }

    pub fn writer_guid(&self, row: usize) -> Guid {
        Guid(array_at(&self.writer, row * ID_BYTES))
    }
}

/// Reads the reception times, which are stored as delays after the source times.
fn read_receptions(streams: &mut Streams<'_>, source: &[i64]) -> Result<Vec<i64>, DecodeError> {
    let mut times: Vec<i64> = streams.numbers(source.len())?;
    for (time, source_time) in times.iter_mut().zip(source) {
        *time = time.wrapping_add(*source_time);
    }
    Ok(times)
}

/// Checks a block's data against its header, and returns a reader of its streams.
pub fn open<'a>(header: &BlockHeader, data: &'a [u8]) -> Result<Streams<'a>, DecodeError> {
    if data.len() != header.data_len as usize {
        return Err("the block's length does not match its index entry");
    }
    if crc32fast::hash(data) != header.data_crc {
        return Err("the block's checksum is wrong");
    }
    let count = header.count as usize;
    if count > MAX_BLOCK_SAMPLES {
        return Err("the block has more rows than blocks can have");
    }
    Ok(Streams::new(data, count, header.payload_bytes))
}

/// Opens a block of either order, for a reader of no more than the [`Timeline`].
fn open_timeline<'a>(header: &BlockHeader, data: &'a [u8]) -> Result<Streams<'a>, DecodeError> {
    if !is_by_instance(data) {
        return open(header, data);
    }
    let (header, data) = by_instance::decode::timeline(header, data)?;
    open(&header, data)
}

/// Decodes only the source times.
pub fn times(header: &BlockHeader, data: &[u8]) -> Result<Vec<i64>, DecodeError> {
    open_timeline(header, data)?.numbers(header.count as usize)
}

/// How many bytes at the beginning of a block are sure to have its source and reception times,
/// unless it is ordered by instance.
pub fn times_len(header: &BlockHeader) -> usize {
    let uncompressed_stream = STREAM_HEAD_BYTES + size_of::<i64>() * header.count as usize;
    (header.data_len as usize).min(2 * uncompressed_stream)
}

/// Decodes the reception times from a block, or from its first [`times_len`] bytes. The checksum is
/// of the whole block, so only a whole one is checked.
pub fn receptions(header: &BlockHeader, data: &[u8]) -> Result<Vec<i64>, DecodeError> {
    let count = (header.count as usize).min(MAX_BLOCK_SAMPLES);
    let mut streams = if data.len() < header.data_len as usize {
        Streams::new(data, count, header.payload_bytes)
    } else {
        open_timeline(header, data)?
    };
    let source = streams.numbers(count)?;
    read_receptions(&mut streams, &source)
}

/// Decodes only the writers and their sequence numbers.
pub fn writers(header: &BlockHeader, data: &[u8]) -> Result<Vec<(Guid, u64)>, DecodeError> {
    let count = header.count as usize;
    let timeline = Timeline::read(&mut open_timeline(header, data)?, count)?;
    Ok((0..count).map(|row| (timeline.writer_guid(row), timeline.sequence[row])).collect())
}

/// Decodes all samples. Only a columnar block needs the plan.
pub fn rows(
    header: &BlockHeader,
    data: &[u8],
    plan: Option<&Plan>,
) -> Result<Decoded, DecodeError> {
    if is_by_instance(data) {
        return by_instance::decode::rows(header, data, plan);
    }
    rows_of(header, open(header, data)?, plan)
}

/// Decodes all samples from the opened streams of a block in time order, or of one part of a block
/// by instance.
pub fn rows_of(
    header: &BlockHeader,
    mut streams: Streams<'_>,
    plan: Option<&Plan>,
) -> Result<Decoded, DecodeError> {
    let count = header.count as usize;
    let Timeline { source, reception, sequence, writer } = Timeline::read(&mut streams, count)?;
    let key = read_ids(&mut streams, count)?;
    let state = streams.octets(count)?;
    if state.iter().any(|&state| InstanceState::from_u8(state).is_none()) {
        return Err("an instance state is out of range");
    }

    let (ends, payload) = match header.encoding {
        Encoding::Raw => streams.texts(count)?,
        Encoding::Columnar => {
            let plan = plan.ok_or(MISSING_TYPE)?;
            join_payloads(header, &mut streams, plan)?
        }
    };

    if !streams.is_empty() {
        return Err("the block has bytes after its last column");
    }
    if payload.len() as u64 != header.payload_bytes {
        return Err("the size of the payloads does not match the index entry");
    }
    Ok(Decoded { source, reception, sequence, writer, key, state, ends, payload })
}

/// Reads a stream of GUIDs or key hashes.
fn read_ids(streams: &mut Streams<'_>, count: usize) -> Result<Vec<u8>, DecodeError> {
    let (ends, bytes) = streams.texts(count)?;
    if !all_have_length(&ends, ID_BYTES) {
        return Err("an identifier is not 16 bytes");
    }
    Ok(bytes)
}

/// Whether the byte strings that end at these offsets all have one length.
fn all_have_length(ends: &[u32], length: usize) -> bool {
    ends.iter().zip(1..).all(|(&end, number)| end == number * length as u32)
}

/// Restores the payloads of a columnar block. Returns the end of each, and their bytes.
fn join_payloads(
    header: &BlockHeader,
    streams: &mut Streams<'_>,
    plan: &Plan,
) -> Result<(Vec<u32>, Vec<u8>), DecodeError> {
    let kinds = streams.octets(header.count as usize)?;
    let split_count = kinds.iter().filter(|&&kind| kind == SPLIT).count();
    let (head_ends, heads) = streams.texts(split_count)?;
    if !all_have_length(&head_ends, ENCAPSULATION_BYTES) {
        return Err("an encapsulation header is not 4 bytes");
    }
    let (whole_ends, whole) = streams.texts(kinds.len() - split_count)?;
    let mut joiner = plan.read(streams, split_count)?;

    // The kind of each row says whether it takes the next split payload or the next whole one.
    let mut ends = Vec::with_capacity(kinds.len());
    let mut payload = Vec::with_capacity(header.payload_bytes.min(MAX_RESERVED_BYTES) as usize);
    let mut heads = heads.as_chunks::<ENCAPSULATION_BYTES>().0.iter();
    let mut whole_ends = whole_ends.iter();
    let mut whole_start = 0;
    for kind in kinds {
        match kind {
            SPLIT => {
                let head = array_at(heads.next().ok_or("a header is missing")?, 0);
                joiner.join(head, &mut payload)?;
            }
            WHOLE => {
                let end = *whole_ends.next().ok_or("a payload is missing")? as usize;
                payload.extend_from_slice(&whole[whole_start..end]);
                whole_start = end;
            }
            _ => return Err("a row kind is out of range"),
        }
        ends.push(payload.len() as u32);
    }
    Ok((ends, payload))
}

impl Decoded {
    pub fn len(&self) -> usize {
        self.source.len()
    }

    pub fn key_hash(&self, row: usize) -> &[u8] {
        &self.key[row * ID_BYTES..][..ID_BYTES]
    }

    pub fn payload(&self, row: usize) -> &[u8] {
        &self.payload[text_range(&self.ends, row)]
    }

    /// Turns the rows into samples of a collection point. Their payloads share one buffer.
    pub fn into_samples(self, point: &Arc<str>) -> Vec<Sample> {
        let payload = Bytes::from(self.payload);
        (0..self.ends.len())
            .map(|row| Sample {
                info: SampleInfo {
                    source_time: self.source[row],
                    reception_time: self.reception[row],
                    writer: Guid(array_at(&self.writer, row * ID_BYTES)),
                    sequence: self.sequence[row],
                    key: KeyHash(array_at(&self.key, row * ID_BYTES)),
                    state: InstanceState::from_u8(self.state[row]).unwrap_or_default(),
                    point: point.clone(),
                },
                payload: payload.slice(text_range(&self.ends, row)),
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::journal::record::SampleHead;
    use crate::samples::block::encode::{encode, encode_uncompressed};
    use crate::samples::block::rows::{NO_PERIOD, OpenBlock};

    /// A block of one sample of these bytes.
    fn block(payload: &[u8]) -> (BlockHeader, Vec<u8>) {
        let mut rows = OpenBlock::new(0, NO_PERIOD);
        let head = SampleHead {
            seq: 1,
            series: 0,
            source_time: 1,
            reception_time: 2,
            sequence: 1,
            writer: Guid::default(),
            key: KeyHash::default(),
            state: InstanceState::Alive,
        };
        rows.push(&head, payload);
        let plain = encode_uncompressed(&rows);
        assert_eq!(read(&plain.header, &plain.data).unwrap().payload, payload);
        let sealed = encode(&rows, None);
        (sealed.header, sealed.data)
    }

    fn read(header: &BlockHeader, data: &[u8]) -> Result<Decoded, DecodeError> {
        let header = BlockHeader {
            data_len: data.len() as u32,
            data_crc: crc32fast::hash(data),
            ..header.clone()
        };
        rows(&header, data, None)
    }

    #[test]
    fn counts_that_no_block_has_cost_nothing() {
        let (header, data) = block(b"payload");
        assert!(read(&header, &data).is_ok());
        // Every column of one row is a constant, which stands for any number of rows.
        let many = BlockHeader { count: u32::MAX, ..header.clone() };
        assert!(read(&many, &data).is_err_and(|why| why.contains("more rows")));
        // A constant payload a thousand times over.
        let (long, wide) = block(&[7; 256]);
        let many = BlockHeader { count: MAX_BLOCK_SAMPLES as u32, ..long };
        assert!(read(&many, &wide).is_err_and(|why| why.contains("longer than")));
    }

    #[test]
    fn a_compressed_column_says_how_long_it_is_before_it_costs_memory() {
        let (header, data) = block(b"payload");
        // The last column is the payload: in its place one of 64 MiB of zeros.
        let zeros = zstd::bulk::compress(&vec![0; 64 << 20], 1).unwrap();
        let mut lens = vec![0, 4, 0, 0, 0];
        lens.extend_from_slice(&(64u32 << 20).to_le_bytes());
        let inner = [&lens[..], &[2], &(zeros.len() as u32).to_le_bytes(), &zeros].concat();
        let cut = data.len() - 5 - b"payload".len();
        let bomb = [&data[..cut], &[3], &(inner.len() as u32).to_le_bytes()[..], &inner].concat();
        assert!(read(&header, &bomb).is_err_and(|why| why.contains("longer than")));
    }
}
