//! Blocks whose payloads were imported as zstd frames, which are stored without recompression.
//!
//! An MCAP file has its messages in compressed chunks. A block can keep those frames, and refer to
//! *excerpts* of their content: either to whole payloads, or, if the [`Plan`] of their type splits
//! them into columns, to the one byte string that takes most of each, such as a picture's pixels.

use std::ops::Range;

use bytes::Bytes;
use tidewire_table::stream::{Frame, Streams, put_excerpts, put_octets, put_texts};

use super::decode;
use super::encode::{Sealed, encode, put_info, seal};
use super::header::Encoding;
use super::layout::{ALIVE, SPLIT, TextColumn};
use super::plan::{ColumnOverride, Plan, head_of};
use super::rows::{NO_PERIOD, OpenBlock};
use crate::journal::record::SampleHead;

/// A block reserves this much for its other columns, so that the frames are not copied again.
const EXTRA_BYTES: usize = 64 << 10;

/// A sample without its payload, and the payload's position in the decompressed frames.
#[derive(Clone, Debug)]
pub struct FramedSample {
    pub head: SampleHead,
    pub place: Range<u32>,
}

/// Samples of one series whose payloads are in zstd frames.
#[derive(Debug)]
pub struct Framed {
    /// The samples by source time and arrival.
    samples: Vec<FramedSample>,
    /// The frames.
    packed: Bytes,
    /// The decompressed content of the frames.
    plain: Bytes,
}

/// The blocks that were made of some imported samples.
#[derive(Debug)]
pub struct Encoded {
    pub blocks: Vec<Sealed>,
    /// Whether a block refers to excerpts, which needs a newer format version.
    pub has_excerpts: bool,
}

impl Framed {
    pub fn new(mut samples: Vec<FramedSample>, packed: Bytes, plain: Bytes) -> Self {
        samples.sort_by_key(|sample| sample.head.source_time);
        Self { samples, packed, plain }
    }

    /// Encodes one block that keeps the frames as they are, unless the first payload has many
    /// values and no large byte string. Columns are better for such payloads, so they become
    /// ordinary blocks of `block_bytes`.
    pub fn encode(&self, plan: Option<&Plan>, block_bytes: usize) -> Encoded {
        let first = self.payloads().next().unwrap_or_default();
        let mut columnar = None;
        if let Some(plan) = plan
            && let Some(columns) = plan.split_one(first)
        {
            let Some(widest) = columns.text_column_larger_than(first.len() / 2) else {
                return Encoded { blocks: self.recompress(plan, block_bytes), has_excerpts: false };
            };
            columnar = self.columnar_block(plan, widest);
        }

        let block = columnar.unwrap_or_else(|| self.raw_block());
        Encoded { blocks: vec![block], has_excerpts: true }
    }

    /// Encodes ordinary blocks, without the frames.
    fn recompress(&self, plan: &Plan, block_bytes: usize) -> Vec<Sealed> {
        let mut blocks = Vec::new();
        let mut rows = OpenBlock::new(0, NO_PERIOD);
        for (sample, payload) in self.samples.iter().zip(self.payloads()) {
            if rows.payload.len() >= block_bytes {
                blocks.push(encode(&rows, Some(plan)));
                rows.reset(0, NO_PERIOD);
            }
            rows.push(&sample.head, payload);
        }
        blocks.push(encode(&rows, Some(plan)));
        blocks
    }

    /// Encodes a block whose whole payloads are excerpts.
    fn raw_block(&self) -> Sealed {
        let rows = self.rows_without_payloads();
        let excerpts: Vec<_> = self.samples.iter().map(|sample| sample.place.clone()).collect();

        let mut data = Vec::with_capacity(self.packed.len() + EXTRA_BYTES);
        put_info(&mut data, &rows);
        put_excerpts(&mut data, &excerpts, self.frame());
        seal(&rows, self.payload_bytes(), Encoding::Raw, data, Vec::new())
    }

    /// Encodes a columnar block in which the values of one column are excerpts. Returns `None`
    /// unless every payload can be split and comes back exactly.
    fn columnar_block(&self, plan: &Plan, excerpt_column: usize) -> Option<Sealed> {
        let rows = self.rows_without_payloads();
        if rows.state.iter().any(|state| *state != ALIVE) {
            return None;
        }

        let mut columns = plan.columns();
        let mut heads = TextColumn::default();
        let mut excerpts = Vec::new();
        for (sample, payload) in self.samples.iter().zip(self.payloads()) {
            let offset = sample.place.start;
            for range in plan.split_except(Some(excerpt_column), payload, &mut columns)? {
                excerpts.push(offset + range.start as u32..offset + range.end as u32);
            }
            heads.push(&head_of(payload));
        }

        let mut data = Vec::with_capacity(self.packed.len() + EXTRA_BYTES);
        put_info(&mut data, &rows);
        put_octets(&mut data, &vec![SPLIT; rows.len()]);
        put_texts(&mut data, &heads.ends, &heads.bytes);
        // The column of whole payloads is empty.
        put_texts(&mut data, &[], &[]);
        let write = &|out: &mut Vec<u8>| put_excerpts(out, &excerpts, self.frame());
        plan.write(&columns, &mut data, Some(ColumnOverride { column: excerpt_column, write }));

        let stats = plan.stats(&columns);
        let sealed = seal(&rows, self.payload_bytes(), Encoding::Columnar, data, stats);
        self.decodes_back(&sealed, plan).then_some(sealed)
    }

    /// Whether decoding the block gives the payloads back. The frames are not decompressed for it,
    /// since the payloads came from there.
    fn decodes_back(&self, sealed: &Sealed, plan: &Plan) -> bool {
        let streams = Streams::new(&sealed.data, self.samples.len(), sealed.header.payload_bytes)
            .knowing(&self.plain);
        let Ok(decoded) = decode::rows_of(&sealed.header, streams, Some(plan)) else {
            return false;
        };

        let mut rest = &decoded.payload[..];
        for payload in self.payloads() {
            let Some(after) = rest.strip_prefix(payload) else { return false };
            rest = after;
        }
        true
    }

    fn rows_without_payloads(&self) -> OpenBlock {
        let mut rows = OpenBlock::new(0, NO_PERIOD);
        for sample in &self.samples {
            rows.push(&sample.head, &[]);
        }
        rows
    }

    fn payloads(&self) -> impl Iterator<Item = &[u8]> {
        let places = self.samples.iter().map(|sample| &sample.place);
        places.map(|place| &self.plain[place.start as usize..place.end as usize])
    }

    fn frame(&self) -> Frame<'_> {
        Frame { packed: &self.packed, plain: &self.plain }
    }

    fn payload_bytes(&self) -> usize {
        self.payloads().map(<[u8]>::len).sum()
    }
}
