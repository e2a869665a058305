//! Builds a sample file in memory, outside of any store.
//!
//! A tier keeps old samples in another format, such as Parquet. It converts them back with this, so
//! that a reader sees an ordinary file.

use std::sync::Arc;

use tidewire_idl::Sample;

use super::block::encode::{Sealed, encode};
use super::block::lag::ReceptionLag;
use super::block::plan::Plan;
use super::block::rows::{MAX_BLOCK_SAMPLES, NO_PERIOD, OpenBlock};
use super::file::image;
use crate::catalog::{Named, TopicMeta};
use crate::journal::record::SampleHead;

/// The payload bytes of a block. It is no option, since the same samples have to give the same
/// file.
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
    /// The collection points. The position of each is the id of its series in the file.
    points: Vec<Arc<str>>,
    open: Option<OpenBlock>,
    blocks: Vec<(u32, Sealed)>,
    keeps_lag: bool,
}

impl SamplePacker {
    /// Starts a file. `seq` is the sequence number of the last journal record that may be in it.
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

    /// Has the file tell retention when its samples were received. That is not the default, since a
    /// file has to be rebuilt with the very bytes that it had at first.
    #[doc(hidden)]
    #[must_use]
    pub fn with_reception_lag(self, keeps_lag: bool) -> Self {
        Self { keeps_lag, ..self }
    }

    /// Adds a sample. Those of one point are best added one after the other.
    pub fn push(&mut self, sample: &Sample) {
        if !self.fits_open_block(sample) {
            self.seal();
            let series = self.series_of(&sample.info.point);
            self.open = Some(OpenBlock::new(series, NO_PERIOD));
        }

        let Some(rows) = &mut self.open else { return };
        let head = SampleHead::of(&sample.info, self.seq, rows.series);
        rows.push(&head, &sample.payload);
    }

    fn fits_open_block(&self, sample: &Sample) -> bool {
        let Some(rows) = &self.open else { return false };
        let is_same_series = *self.points[rows.series as usize] == *sample.info.point;
        let has_room =
            rows.payload.is_empty() || rows.payload.len() + sample.payload.len() <= BLOCK_BYTES;
        is_same_series && has_room && rows.len() < MAX_BLOCK_SAMPLES
    }

    /// The series id of a collection point, which is assigned on first use.
    fn series_of(&mut self, point: &Arc<str>) -> u32 {
        if let Some(position) = self.points.iter().rposition(|known| known == point) {
            return position as u32;
        }
        self.points.push(point.clone());
        (self.points.len() - 1) as u32
    }

    /// Encodes the open block, if there is one.
    fn seal(&mut self) {
        if let Some(rows) = self.open.take() {
            let mut sealed = encode(&rows, self.plan.as_ref());
            if !self.keeps_lag {
                sealed.lag = ReceptionLag::default();
            }
            self.blocks.push((rows.series, sealed));
        }
    }

    /// Returns the bytes of the file.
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
        let (bytes, _times) = image(self.seq, Vec::new(), series, blocks);
        bytes
    }
}
