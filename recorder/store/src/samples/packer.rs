//! Builds sample files, for holders that store volumes in another format.

use std::sync::Arc;

use tidewire_idl::Sample;

use super::block::encode::{Sealed, encode};
use super::block::lag::ReceptionLag;
use super::block::plan::Plan;
use super::block::rows::{MAX_BLOCK_SAMPLES, OpenBlock};
use super::file::image;
use crate::catalog::{Named, TopicMeta};
use crate::journal::record::SampleHead;

const BLOCK_BYTES: usize = 256 << 10;

/// Makes the bytes of a file that has samples of one topic, which is number 0 in it.
///
/// ```
/// use tidewire_idl::{Sample, SampleInfo};
/// use tidewire_store::TopicMeta;
/// use tidewire_store::volumes::SamplePacker;
///
/// let info = SampleInfo {
///     source_time: 1_000,
///     reception_time: 1_200,
///     writer: Default::default(),
///     sequence: 1,
///     key: Default::default(),
///     state: Default::default(),
///     point: "plant/pump1".into(),
/// };
/// let mut packer = SamplePacker::new(&TopicMeta::raw("temperature", "Temperature"), 1);
/// packer.push(&Sample { info, payload: vec![0, 1, 0, 0, 42].into() });
/// assert!(packer.finish().starts_with(b"TWSAMP"));
/// ```
#[derive(Debug)]
pub struct SamplePacker {
    name: String,
    plan: Option<Plan>,
    seq: u64,
    points: Vec<Arc<str>>,
    open: Option<OpenBlock>,
    blocks: Vec<(u32, Sealed)>,
    keeps_lag: bool,
}

impl SamplePacker {
    /// For samples that came up to a journal seq.
    pub fn new(topic: &TopicMeta, seq: u64) -> Self {
        Self {
            name: topic.name.clone(),
            plan: topic.descriptor.as_ref().and_then(Plan::new),
            seq,
            points: Vec::new(),
            open: None,
            blocks: Vec::new(),
            keeps_lag: false,
        }
    }

    /// Has the file tell retention when its samples were received. That is not the default, since a file has to be rebuilt with the
    /// very bytes that it had at first.
    #[doc(hidden)]
    #[must_use]
    pub fn with_reception_lag(self, keeps_lag: bool) -> Self {
        Self { keeps_lag, ..self }
    }

    /// Adds a sample. Those of one point are best added one after the other.
    pub fn push(&mut self, sample: &Sample) {
        let (info, payload) = (&sample.info, &sample.payload);
        let is_last =
            |points: &[Arc<str>], rows: &OpenBlock| *points[rows.series as usize] == *info.point;
        let fits = |rows: &&OpenBlock| {
            is_last(&self.points, rows)
                && rows.len() < MAX_BLOCK_SAMPLES
                && (rows.payload.is_empty() || rows.payload.len() + payload.len() <= BLOCK_BYTES)
        };
        if self.open.as_ref().is_none_or(|rows| !fits(&rows)) {
            self.seal();
            let known = self.points.iter().rposition(|point| **point == *info.point);
            let series = known.unwrap_or_else(|| {
                self.points.push(info.point.clone());
                self.points.len() - 1
            });
            self.open = Some(OpenBlock::new(series as u32, (0, 0)));
        }
        let Some(rows) = &mut self.open else { return };
        let head = SampleHead::of(info, self.seq, rows.series);
        rows.push(&head, payload);
    }

    fn seal(&mut self) {
        if let Some(rows) = self.open.take() {
            let mut sealed = encode(&rows, self.plan.as_ref());
            if !self.keeps_lag {
                sealed.lag = ReceptionLag::default();
            }
            self.blocks.push((rows.series, sealed));
        }
    }

    pub fn finish(mut self) -> Vec<u8> {
        self.seal();
        let named = |(id, point): (u32, &Arc<str>)| Named {
            id,
            topic: 0,
            name: self.name.clone(),
            point: point.to_string(),
        };
        let series = (0..).zip(&self.points).map(named).collect();
        let blocks = self.blocks.iter().map(|(series, sealed)| (*series, sealed)).collect();
        image(self.seq, Vec::new(), series, blocks).0
    }
}
