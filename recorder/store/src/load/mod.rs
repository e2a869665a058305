//! Bulk load: writes samples straight to files, without the journal. Their source, such as an
//! imported file, must be repeatable.
//!
//! Blocks are encoded on all cores. A file counts once it is complete and listed, so what a crash
//! takes back has to be loaded again.
//!
//! This file collects samples into blocks, `workers` encodes those, and `writer` puts them into
//! files. If the source is compressed already, its zstd *frames* may be stored as they are.

mod frame;
mod output;
mod workers;
mod writer;

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use tidewire_idl::Sample;

use crate::base::StoreError;
use crate::catalog::TopicId;
use crate::engine::check_sample_size;
use crate::journal::record::SampleHead;
use crate::samples::block::by_instance::suits_instances;
use crate::samples::{BLOCK_PERIOD_NS, BlockLimit, FramedSample, OpenBlock, Plan};
use crate::store::Store;
use frame::SourceFrame;
use workers::{EncodeJob, LoadWorkers};

/// A bulk load. Its samples are in the recording once [`Self::finish`] has returned, and some may
/// be there earlier. It does not block other writers, and feeds do not report its samples.
///
/// ```
/// use tidewire_idl::{Sample, SampleInfo};
/// use tidewire_store::{Store, StoreReader, TopicMeta};
///
/// let dir = tempfile::tempdir()?;
/// let store = Store::open(dir.path(), Default::default())?;
/// let topic = store.register_topic(&TopicMeta::raw("temperature", "Temperature"))?;
/// let mut load = store.load()?;
/// for sequence in 1..=1000 {
///     let info = SampleInfo { source_time: sequence as i64, reception_time: 0, writer: Default::default(), sequence,
///         key: Default::default(), state: Default::default(), point: "north".into() };
///     load.append(topic, Sample { info, payload: vec![0, 1, 0, 0, 42].into() })?;
/// }
/// load.finish()?;
/// assert_eq!(StoreReader::open(dir.path())?.topics()[0].samples, 1000);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct Load<'a> {
    store: &'a Store,
    /// The index in `series`, by topic and collection point.
    series_indices: HashMap<TopicId, HashMap<Arc<str>, usize>>,
    series: Vec<LoadedSeries>,
    /// The frame between [`Self::enter`] and [`Self::leave`].
    frame: Option<SourceFrame>,
    workers: LoadWorkers,
}

/// The samples of one topic from one collection point that have not gone to the workers yet.
#[derive(Debug)]
struct LoadedSeries {
    id: u32,
    plan: Option<Arc<Plan>>,
    /// Open blocks, one for each period: nearly always one.
    open: Vec<OpenBlock>,
    /// Samples whose payloads lie in the frame.
    framed: Vec<FramedSample>,
}

impl Store {
    /// Begins a bulk load.
    pub fn load(&self) -> Result<Load<'_>, StoreError> {
        let workers = LoadWorkers::start(&self.shared)?;
        Ok(Load {
            store: self,
            series_indices: HashMap::new(),
            series: Vec::new(),
            frame: None,
            workers,
        })
    }
}

impl Load<'_> {
    /// Adds a sample, unless a [`WriteHook`](crate::WriteHook) rejects it. Blocks under
    /// backpressure.
    ///
    /// # Errors
    /// The disk fails. Everything that is not in the recording yet has to be loaded again.
    pub fn append(&mut self, topic: TopicId, sample: Sample) -> Result<(), StoreError> {
        check_sample_size(&sample)?;
        let is_rejected = self.store.screen(topic, &sample)?.is_some();
        if is_rejected {
            return Ok(());
        }

        let index = self.series_index(topic, &sample.info.point)?;
        // The sample gets its seq only when its file is completed.
        let head = SampleHead::of(&sample.info, 0, self.series[index].id);
        match self.frame.as_ref().and_then(|frame| frame.locate(&sample.payload)) {
            Some(place) => self.series[index].framed.push(FramedSample { head, place }),
            None => self.copy_into_block(index, &head, &sample.payload)?,
        }
        Ok(())
    }

    /// Announces that the following payloads may be slices of `plain`, which `packed` holds as zstd
    /// frames. If they make up most of it, the frames are stored without recompression.
    pub fn enter(&mut self, packed: Bytes, plain: Bytes) -> Result<(), StoreError> {
        self.leave()?;
        self.frame = Some(SourceFrame { packed, plain });
        Ok(())
    }

    /// Ends what [`Self::enter`] began.
    pub fn leave(&mut self) -> Result<(), StoreError> {
        let Some(frame) = self.frame.take() else { return Ok(()) };
        for index in 0..self.series.len() {
            let framed = std::mem::take(&mut self.series[index].framed);
            if framed.is_empty() {
                continue;
            }

            let plan = self.series[index].plan.as_deref();
            if frame.is_worth_keeping(&framed, plan, self.store.shared.options.block_bytes) {
                // The open blocks go first, so that samples stay in the order in which they came.
                self.send_open_blocks(index)?;
                let SourceFrame { packed, plain } = frame.clone();
                self.send(index, EncodeJob::Framed { framed, packed, plain })?;
            } else {
                for sample in &framed {
                    self.copy_into_block(index, &sample.head, frame.payload(sample))?;
                }
            }
        }
        Ok(())
    }

    /// Returns once all samples are in the recording, on disk.
    pub fn finish(mut self) -> Result<(), StoreError> {
        self.leave()?;
        for index in 0..self.series.len() {
            self.send_open_blocks(index)?;
        }
        self.workers.finish()
    }

    /// Finds a series in `self.series`, or adds it.
    fn series_index(&mut self, topic: TopicId, point: &Arc<str>) -> Result<usize, StoreError> {
        if let Some(index) = self.series_indices.get(&topic).and_then(|points| points.get(point)) {
            return Ok(*index);
        }

        let mut state = self.store.shared.state.lock();
        let registered = state.topics.all().get(topic.0 as usize);
        let plan = registered.ok_or(StoreError::UnknownTopicId(topic.0))?.plan.clone();
        let id = state.topics.series_at(topic, point)?;
        drop(state);

        self.series_indices.entry(topic).or_default().insert(point.clone(), self.series.len());
        self.series.push(LoadedSeries { id, plan, open: Vec::new(), framed: Vec::new() });
        Ok(self.series.len() - 1)
    }

    /// Adds a sample to an open block of the series at `index`, and sends the block off once it is
    /// full.
    fn copy_into_block(
        &mut self,
        index: usize,
        head: &SampleHead,
        payload: &[u8],
    ) -> Result<(), StoreError> {
        // Loaded samples get new seqs, so no existing volume has them.
        let volume = 0;
        let period = (head.source_time.div_euclid(BLOCK_PERIOD_NS), volume);
        let open = &mut self.series[index].open;
        let position = open.iter().position(|block| block.period == period).unwrap_or(open.len());
        if position == open.len() {
            open.push(OpenBlock::new(head.series, period));
        }
        let block = &mut open[position];
        block.push(head, payload);

        let shared = &self.store.shared;
        let block_bytes = shared.options.block_bytes;
        let is_full = block.is_full(
            |block| BlockLimit::ordinary(block_bytes).is_reached(block),
            |block| shared.state.lock().topics.grow(block, block_bytes, suits_instances),
        );
        if is_full {
            let block = open.swap_remove(position);
            self.send(index, EncodeJob::Block(block))?;
        }
        Ok(())
    }

    fn send_open_blocks(&mut self, index: usize) -> Result<(), StoreError> {
        for block in std::mem::take(&mut self.series[index].open) {
            self.send(index, EncodeJob::Block(block))?;
        }
        Ok(())
    }

    fn send(&mut self, index: usize, job: EncodeJob) -> Result<(), StoreError> {
        let LoadedSeries { id, plan, .. } = &self.series[index];
        self.workers.send(*id, plan.clone(), job)
    }
}
