//! Encodes (seals) an open block into a header and compressed bytes.
//!
//! The bytes are a sequence of *streams*, which are encoded columns. A *raw* block has all payloads
//! in one stream. In a *columnar* block, the [`Plan`] of their type splits them into one stream per
//! field, which compresses better and can be read alone. A *text* is any string of bytes.

use tidewire_table::stream::{put_numbers, put_octets};

use super::decode;
use super::header::{BlockHeader, Encoding, Stats};
use super::lag::ReceptionLag;
use super::large::{are_large, are_slow_to_compress, put_texts, put_texts_uncompressed};
use super::layout::{ALIVE, ID_BYTES, SPLIT, TextColumn, WHOLE};
use super::plan::{Columns, Plan, head_of};
use super::rows::OpenBlock;

/// This is enough for the header of a picture or a point cloud, and far from the limits of decoding
/// a block.
const MAX_BYTES_BESIDE_TEXTS: usize = 1024;

/// An encoded block.
#[derive(Clone, Debug)]
pub struct Sealed {
    pub header: BlockHeader,
    pub data: Vec<u8>,
    /// Whether it is uncompressed only for lack of time, and is to be encoded again.
    pub is_deferred: bool,
    /// How much later than their source times the samples were received.
    pub lag: ReceptionLag,
}

impl Sealed {
    /// A block from an LMDB environment of format 1, which has no flags.
    pub fn of_v1_env(header: BlockHeader, data: Vec<u8>) -> Self {
        Self { header, data, is_deferred: false, lag: ReceptionLag::default() }
    }
}

/// Encodes rows in time order. The block is columnar if there is a plan that fits the payloads and
/// gives back the very same bytes.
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

/// Encodes rows like [`encode`], but leaves large payloads uncompressed if that saves much time.
pub fn encode_or_defer(rows: &OpenBlock, plan: Option<&Plan>) -> Sealed {
    if are_slow_to_compress(rows.len(), rows.payloads()) {
        Sealed { is_deferred: true, ..encode_uncompressed(rows) }
    } else {
        encode(rows, plan)
    }
}

/// Encodes a raw block whose payloads are only copied.
pub fn encode_uncompressed(rows: &OpenBlock) -> Sealed {
    let sorted = rows.sorted();
    let rows = sorted.as_ref().unwrap_or(rows);

    let mut data = Vec::new();
    put_info(&mut data, rows);
    put_texts_uncompressed(&mut data, &rows.ends, rows.payloads());
    seal(rows, rows.payloads().len(), Encoding::Raw, data, Vec::new())
}

/// Encodes rows as a columnar block, in the order that they have. Returns `None` if most payloads
/// cannot be split, or if they would not come back exactly.
pub(super) fn columnar(rows: &OpenBlock, plan: &Plan) -> Option<Sealed> {
    let SplitPayloads { kinds, heads, whole, columns, has_all_data } =
        SplitPayloads::of(rows, plan);
    if whole.ends.len() * 2 > rows.len() {
        return None;
    }

    let mut data = Vec::new();
    put_info(&mut data, rows);
    put_octets(&mut data, &kinds);
    put_texts(&mut data, &heads.ends, &heads.bytes);
    put_texts(&mut data, &whole.ends, &whole.bytes);
    plan.write(&columns, &mut data, None);
    // Queries use statistics in place of the samples, so partial ones would give wrong answers.
    let stats = if has_all_data { plan.stats(&columns) } else { Vec::new() };
    let sealed = seal(rows, rows.payloads().len(), Encoding::Columnar, data, stats);

    // What cannot be read back exactly is not allowed to replace what was received.
    let is_exact = if whole.ends.is_empty() && are_mostly_large_texts(rows, &columns) {
        joins_back(rows, plan, columns)
    } else {
        decodes_back(rows, plan, &sealed)
    };
    is_exact.then_some(sealed)
}

/// The payloads of a block, split into columns as far as possible.
struct SplitPayloads {
    /// Each row is [`SPLIT`] or [`WHOLE`].
    kinds: Vec<u8>,
    /// The encapsulation headers of the split payloads.
    heads: TextColumn,
    /// The payloads that were not split.
    whole: TextColumn,
    columns: Columns,
    /// Whether all data samples were split. Disposes and unregisters never are.
    has_all_data: bool,
}

impl SplitPayloads {
    fn of(rows: &OpenBlock, plan: &Plan) -> Self {
        let mut split = Self {
            kinds: Vec::with_capacity(rows.len()),
            heads: TextColumn::default(),
            whole: TextColumn::default(),
            columns: plan.columns(),
            has_all_data: true,
        };
        for row in 0..rows.len() {
            let payload = rows.payload(row);
            if rows.is_alive(row) && plan.split(payload, &mut split.columns) {
                if row == 0 {
                    split.columns.reserve_texts(rows.len(), rows.payloads().len());
                }
                split.kinds.push(SPLIT);
                split.heads.push(&head_of(payload));
            } else {
                split.has_all_data &= !rows.is_alive(row);
                split.kinds.push(WHOLE);
                split.whole.push(payload);
            }
        }
        split
    }
}

/// Whether the samples are like pictures: a few members beside bytes that are compressed just as in
/// a raw block.
fn are_mostly_large_texts(rows: &OpenBlock, columns: &Columns) -> bool {
    let other_bytes = rows.payloads().len() - columns.text_bytes();
    are_large(rows.len(), rows.payloads()) && other_bytes <= MAX_BYTES_BESIDE_TEXTS * rows.len()
}

/// Whether the columns give the payloads back. Unlike decoding the block, this decompresses
/// nothing.
fn joins_back(rows: &OpenBlock, plan: &Plan, columns: Columns) -> bool {
    let mut joiner = plan.joiner_of(columns);
    let mut joined = Vec::with_capacity(rows.payload(0).len());
    (0..rows.len()).map(|row| rows.payload(row)).all(|payload| {
        joined.clear();
        joiner.join(head_of(payload), &mut joined).is_ok() && joined == payload
    })
}

/// Whether decoding the block gives the payloads back.
fn decodes_back(rows: &OpenBlock, plan: &Plan, sealed: &Sealed) -> bool {
    let Ok(decoded) = decode::rows(&sealed.header, &sealed.data, Some(plan)) else { return false };
    rows.payloads() == decoded.payload && rows.ends == decoded.ends
}

/// Writes the streams with which raw and columnar blocks both begin: everything but the payloads.
pub(super) fn put_info(out: &mut Vec<u8>, rows: &OpenBlock) {
    put_timeline(out, rows);
    put_ids(out, rows.key.iter().map(|key| key.0));
    put_octets(out, &rows.state);
}

/// Writes when each sample was written and received, and by whom.
pub(super) fn put_timeline(out: &mut Vec<u8>, rows: &OpenBlock) {
    let times = rows.source.iter().zip(&rows.reception);
    let delay: Vec<i64> =
        times.map(|(source, reception)| reception.wrapping_sub(*source)).collect();
    put_numbers(out, &rows.source);
    put_numbers(out, &delay);
    put_numbers(out, &rows.sequence);
    put_ids(out, rows.writer.iter().map(|writer| writer.0));
}

fn put_ids(out: &mut Vec<u8>, ids: impl Iterator<Item = [u8; ID_BYTES]>) {
    let bytes: Vec<u8> = ids.flatten().collect();
    let ends: Vec<u32> = (1..=bytes.len() / ID_BYTES).map(|i| (i * ID_BYTES) as u32).collect();
    put_texts(out, &ends, &bytes);
}

/// Adds the header to the encoded `data` of some rows. It takes the time range from the first and
/// the last row.
pub(super) fn seal(
    rows: &OpenBlock,
    payload_bytes: usize,
    encoding: Encoding,
    mut data: Vec<u8>,
    stats: Vec<Stats>,
) -> Sealed {
    // A compressor reserves space for the worst case, and no limit counts the excess.
    data.shrink_to_fit();

    let header = BlockHeader {
        count: rows.len() as u32,
        alive: rows.state.iter().filter(|&&state| state == ALIVE).count() as u32,
        first_seq: rows.first_seq,
        last_seq: rows.last_seq,
        min_time: rows.source.first().copied().unwrap_or_default(),
        max_time: rows.source.last().copied().unwrap_or_default(),
        payload_bytes: payload_bytes as u64,
        data_len: data.len() as u32,
        data_crc: crc32fast::hash(&data),
        encoding,
        stats,
    };
    let received = rows.reception.iter().copied().max().unwrap_or(i64::MIN);
    let lag = ReceptionLag::between(header.max_time, received);
    Sealed { header, data, is_deferred: false, lag }
}
