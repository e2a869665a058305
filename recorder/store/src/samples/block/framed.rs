//! Blocks whose payloads were imported as zstd frames, which are stored without recompression.

use std::ops::Range;

use bytes::Bytes;
use tidewire_table::stream::{Frame, Streams, put_excerpts, put_octets, put_texts};

use super::decode;
use super::encode::{SPLIT, Sealed, encode, put_info, seal};
use super::header::Encoding;
use super::plan::{Plan, head_of};
use super::rows::OpenBlock;
use crate::journal::record::SampleHead;

/// Capacity for the streams besides the frames.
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
    /// By (source time, arrival).
    framed: Vec<FramedSample>,
    packed: Bytes,
    plain: Bytes,
}

#[derive(Debug)]
pub struct Encoded {
    pub blocks: Vec<Sealed>,
    pub has_excerpts: bool,
}

impl Framed {
    pub fn new(mut framed: Vec<FramedSample>, packed: Bytes, plain: Bytes) -> Self {
        framed.sort_by_key(|framed| framed.head.source_time);
        Self { framed, packed, plain }
    }

    /// Keeps the frames as they are, unless columns are better: where payloads have many values and no large text, such as a
    /// picture. Those become blocks with `enough` bytes each.
    pub fn encode(&self, plan: Option<&Plan>, enough: usize) -> Encoded {
        let first = self.payloads().next().unwrap_or_default();
        let widest = match plan.and_then(|plan| Some((plan, plan.widest(first)?))) {
            Some((_, None)) => {
                let blocks = self.columns(plan, enough);
                return Encoded { blocks, has_excerpts: false };
            }
            Some((plan, Some(widest))) => Some((plan, widest)),
            None => None,
        };
        let mut rows = OpenBlock::new(0, (0, 0));
        self.framed.iter().for_each(|framed| rows.push(&framed.head, &[]));
        let sealed = widest.and_then(|(plan, widest)| self.columnar(&rows, plan, widest));
        let sealed = sealed.unwrap_or_else(|| {
            let mut data = Vec::with_capacity(self.packed.len() + EXTRA_BYTES);
            put_info(&mut data, &rows);
            let places: Vec<_> = self.framed.iter().map(|framed| framed.place.clone()).collect();
            put_excerpts(&mut data, &places, self.frame());
            seal(&rows, self.bytes(), Encoding::Raw, data, Vec::new())
        });
        Encoded { blocks: vec![sealed], has_excerpts: true }
    }

    fn columns(&self, plan: Option<&Plan>, enough: usize) -> Vec<Sealed> {
        let (mut blocks, mut rows) = (Vec::new(), OpenBlock::new(0, (0, 0)));
        for (framed, payload) in self.framed.iter().zip(self.payloads()) {
            if rows.payload.len() >= enough {
                blocks.push(encode(&rows, plan));
                rows.reset(0, (0, 0));
            }
            rows.push(&framed.head, payload);
        }
        blocks.push(encode(&rows, plan));
        blocks
    }

    /// One text of each payload stays in its frame.
    fn columnar(&self, rows: &OpenBlock, plan: &Plan, widest: usize) -> Option<Sealed> {
        if rows.state.iter().any(|state| *state != 0) {
            return None;
        }
        let mut columns = plan.columns();
        let (mut ends, mut heads) = (Vec::new(), Vec::new());
        let mut texts = Vec::new();
        for (payload, FramedSample { place, .. }) in self.payloads().zip(&self.framed) {
            let own = plan.split_but(Some(widest), payload, &mut columns)?;
            let place =
                |own: Range<usize>| own.start as u32 + place.start..own.end as u32 + place.start;
            texts.extend(own.into_iter().map(place));
            heads.extend_from_slice(&head_of(payload));
            ends.push(heads.len() as u32);
        }
        let mut data = Vec::with_capacity(self.packed.len() + EXTRA_BYTES);
        put_info(&mut data, rows);
        put_octets(&mut data, &vec![SPLIT; rows.len()]);
        put_texts(&mut data, &ends, &heads);
        put_texts(&mut data, &[], &[]);
        let excerpts = |out: &mut Vec<u8>| put_excerpts(out, &texts, self.frame());
        plan.write(&columns, &mut data, Some((widest, &excerpts)));
        let stats = plan.stats(&columns);
        let sealed = seal(rows, self.bytes(), Encoding::Columnar, data, stats);
        // As for other blocks, but what the frame holds is known: the payloads came from there.
        let streams = Streams::new(&sealed.data, rows.len(), sealed.header.payload_bytes);
        let back =
            decode::rows_of(&sealed.header, streams.knowing(&self.plain), Some(plan)).ok()?;
        let mut at = 0;
        let same = self.payloads().all(|payload| {
            let own = back.payload.get(at..at + payload.len());
            at += payload.len();
            own == Some(payload)
        });
        same.then_some(sealed)
    }

    fn payloads(&self) -> impl Iterator<Item = &[u8]> {
        let payload =
            |framed: &FramedSample| framed.place.start as usize..framed.place.end as usize;
        self.framed.iter().map(move |framed| &self.plain[payload(framed)])
    }

    fn frame(&self) -> Frame<'_> {
        Frame { packed: &self.packed, plain: &self.plain }
    }

    fn bytes(&self) -> usize {
        self.payloads().map(<[u8]>::len).sum()
    }
}
