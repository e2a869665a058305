//! Encodes (seals) an open block into a header and compressed bytes.

use tidewire_table::stream::{put_numbers, put_octets};

use super::decode::{self, Decoded};
use super::header::{BlockHeader, Encoding, Stats};
use super::lag::ReceptionLag;
use super::large::{are_large, are_slow_to_compress, put_texts, put_texts_uncompressed};
use super::plan::{Columns, Plan, head_of};
use super::rows::OpenBlock;

/// Row kinds in a columnar block's first payload column.
pub const SPLIT: u8 = 0;
/// The payload is in the column of whole payloads.
pub const WHOLE: u8 = 1;

/// This is enough for the header of a picture or a point cloud, and far from the limits of decoding a block.
const MAX_BYTES_BESIDE_TEXTS: usize = 1024;

/// An encoded block.
#[derive(Clone, Debug)]
pub struct Sealed {
    pub header: BlockHeader,
    pub data: Vec<u8>,
    /// Whether it is uncompressed only for lack of time, and is to be encoded again.
    pub is_deferred: bool,
    pub lag: ReceptionLag,
}

impl Sealed {
    /// A block from a shard of format 1, which has no flags.
    pub fn of_shard(header: BlockHeader, data: Vec<u8>) -> Self {
        Self { header, data, is_deferred: false, lag: ReceptionLag::default() }
    }
}

/// Encodes rows; columnar where a plan is given, fits, and gives back the very same bytes.
pub fn encode(rows: &OpenBlock, plan: Option<&Plan>) -> Sealed {
    let sorted = rows.sorted();
    let rows = sorted.as_ref().unwrap_or(rows);
    if let Some(plan) = plan
        && let Some(sealed) = columnar(rows, plan)
    {
        return sealed;
    }
    let mut data = Vec::new();
    put_info(&mut data, rows);
    put_texts(&mut data, &rows.ends, rows.payloads());
    seal(rows, rows.payloads().len(), Encoding::Raw, data, Vec::new())
}

/// As [`encode`], but leaves large payloads uncompressed if that saves much time.
pub fn encode_or_defer(rows: &OpenBlock, plan: Option<&Plan>) -> Sealed {
    if are_slow_to_compress(rows.len(), rows.payloads()) {
        Sealed { is_deferred: true, ..encode_uncompressed(rows) }
    } else {
        encode(rows, plan)
    }
}

pub fn encode_uncompressed(rows: &OpenBlock) -> Sealed {
    let sorted = rows.sorted();
    let (rows, mut data) = (sorted.as_ref().unwrap_or(rows), Vec::new());
    put_info(&mut data, rows);
    put_texts_uncompressed(&mut data, &rows.ends, rows.payloads());
    seal(rows, rows.payloads().len(), Encoding::Raw, data, Vec::new())
}

pub(super) fn columnar(rows: &OpenBlock, plan: &Plan) -> Option<Sealed> {
    let n = rows.len();
    let mut columns = plan.columns();
    let mut kinds = Vec::with_capacity(n);
    let (mut head_ends, mut heads) = (Vec::new(), Vec::new());
    let (mut whole_ends, mut whole) = (Vec::new(), Vec::new());
    let mut covered = true;
    for i in 0..n {
        let payload = rows.payload(i);
        if rows.state[i] == 0 && plan.split(payload, &mut columns) {
            if i == 0 {
                columns.reserve_texts(n, rows.payloads().len());
            }
            kinds.push(SPLIT);
            heads.extend_from_slice(&head_of(payload));
            head_ends.push(heads.len() as u32);
        } else {
            covered &= rows.state[i] != 0;
            kinds.push(WHOLE);
            whole.extend_from_slice(payload);
            whole_ends.push(whole.len() as u32);
        }
    }
    if whole_ends.len() * 2 > n {
        return None;
    }
    let mut data = Vec::new();
    put_info(&mut data, rows);
    put_octets(&mut data, &kinds);
    put_texts(&mut data, &head_ends, &heads);
    put_texts(&mut data, &whole_ends, &whole);
    plan.write(&columns, &mut data, None);
    let stats = if covered { plan.stats(&columns) } else { Vec::new() };
    let sealed = seal(rows, rows.payloads().len(), Encoding::Columnar, data, stats);
    // What cannot be read back exactly is not allowed to replace what was received.
    let is_exact = if whole_ends.is_empty() && are_mostly_large_texts(rows, &columns) {
        joins_back(rows, plan, columns)
    } else {
        decode::rows(&sealed.header, &sealed.data, Some(plan)).is_ok_and(|back| same(rows, &back))
    };
    is_exact.then_some(sealed)
}

/// Whether the samples are like pictures: a few members beside bytes that are compressed just as in a raw block.
fn are_mostly_large_texts(rows: &OpenBlock, columns: &Columns) -> bool {
    let other_bytes = rows.payloads().len() - columns.text_bytes();
    are_large(rows.len(), rows.payloads()) && other_bytes <= MAX_BYTES_BESIDE_TEXTS * rows.len()
}

/// Whether the columns give the payloads back. Unlike decoding the block, this decompresses nothing.
fn joins_back(rows: &OpenBlock, plan: &Plan, columns: Columns) -> bool {
    let mut reader = plan.reader_of(columns);
    let mut joined = Vec::with_capacity(rows.payload(0).len());
    (0..rows.len()).map(|row| rows.payload(row)).all(|payload| {
        joined.clear();
        reader.join(head_of(payload), &mut joined).is_ok() && joined == payload
    })
}

fn same(rows: &OpenBlock, back: &Decoded) -> bool {
    rows.payloads() == back.payload && rows.ends == back.ends
}

pub(super) fn put_info(out: &mut Vec<u8>, rows: &OpenBlock) {
    put_timeline(out, rows);
    put_ids(out, rows.key.iter().map(|k| k.0));
    put_octets(out, &rows.state);
}

/// Writes when each sample was written and received, and by whom.
pub(super) fn put_timeline(out: &mut Vec<u8>, rows: &OpenBlock) {
    let delay: Vec<i64> =
        rows.source.iter().zip(&rows.reception).map(|(s, r)| r.wrapping_sub(*s)).collect();
    put_numbers(out, &rows.source);
    put_numbers(out, &delay);
    put_numbers(out, &rows.sequence);
    put_ids(out, rows.writer.iter().map(|w| w.0));
}

fn put_ids(out: &mut Vec<u8>, ids: impl Iterator<Item = [u8; 16]>) {
    let bytes: Vec<u8> = ids.flatten().collect();
    let ends: Vec<u32> = (1..=bytes.len() as u32 / 16).map(|i| i * 16).collect();
    put_texts(out, &ends, &bytes);
}

pub(super) fn seal(
    rows: &OpenBlock,
    payload: usize,
    encoding: Encoding,
    mut data: Vec<u8>,
    stats: Vec<Stats>,
) -> Sealed {
    // A compressor reserves space for the worst case, and no limit counts the excess.
    data.shrink_to_fit();
    let header = BlockHeader {
        count: rows.len() as u32,
        alive: rows.state.iter().filter(|&&s| s == 0).count() as u32,
        first_seq: rows.first_seq,
        last_seq: rows.last_seq,
        min_time: rows.source.first().copied().unwrap_or_default(),
        max_time: rows.source.last().copied().unwrap_or_default(),
        payload_bytes: payload as u64,
        data_len: data.len() as u32,
        data_crc: crc32fast::hash(&data),
        encoding,
        stats,
    };
    let received = rows.reception.iter().copied().max().unwrap_or(i64::MIN);
    let lag = ReceptionLag::between(header.max_time, received);
    Sealed { header, data, is_deferred: false, lag }
}
