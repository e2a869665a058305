//! Bulk load: writes samples straight to files, without the journal. Their source, such as an imported file, must be repeatable.
//!
//! Blocks are encoded on all cores. A file counts once it is complete and listed, so what a crash takes back has to be loaded
//! again.

mod output;
mod workers;
mod writer;

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use tidewire_idl::Sample;

use crate::base::StoreError;
use crate::catalog::TopicId;
use crate::journal::record::{MAX_BODY, SAMPLE_FIXED, SampleHead};
use crate::samples::block::by_instance::{mixes_instances, suits_instances};
use crate::samples::{
    BLOCK_PERIOD_NS, BlockLimit, FramedSample, MAX_BLOCK_SAMPLES, OpenBlock, Plan,
};
use crate::store::Store;
use workers::{Job, Workers};

/// Reading one sample decompresses its whole frame, so a larger frame is kept only if it has a single sample.
const MAX_FRAME_BYTES: usize = 16 << 20;

/// A bulk load. Its samples are in the recording once [`Self::finish`] has returned, and some may be there earlier. It does not
/// block other writers, and feeds do not report its samples.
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
    /// Positions in `series`.
    known: HashMap<TopicId, HashMap<Arc<str>, usize>>,
    series: Vec<Series>,
    frame: Option<Frame>,
    workers: Workers,
}

#[derive(Debug)]
struct Series {
    id: u32,
    plan: Option<Arc<Plan>>,
    /// Open blocks, one for each period: nearly always one.
    open: Vec<OpenBlock>,
    /// Samples whose payloads lie in the frame.
    framed: Vec<FramedSample>,
}

#[derive(Debug)]
struct Frame {
    packed: Bytes,
    plain: Bytes,
}

impl Store {
    /// Begins a bulk load.
    pub fn load(&self) -> Result<Load<'_>, StoreError> {
        let workers = Workers::start(&self.shared)?;
        Ok(Load { store: self, known: HashMap::new(), series: Vec::new(), frame: None, workers })
    }
}

impl Load<'_> {
    /// Adds a sample, unless a [`WriteHook`](crate::WriteHook) rejects it. Blocks under backpressure.
    ///
    /// # Errors
    /// The disk fails. Everything that is not in the recording yet has to be loaded again.
    pub fn append(&mut self, topic: TopicId, sample: Sample) -> Result<(), StoreError> {
        let (size, max) = (sample.payload.len(), MAX_BODY - SAMPLE_FIXED);
        if size > max {
            return Err(StoreError::TooLarge { bytes: size, max });
        }
        if self.store.screen(topic, &sample)?.is_some() {
            return Ok(());
        }
        let info = sample.info;
        let at = self.series(topic, &info.point)?;
        // It gets a seq with its file.
        let head = SampleHead::of(&info, 0, self.series[at].id);
        match self.frame.as_ref().and_then(|frame| frame.place(&sample.payload)) {
            Some(place) => self.series[at].framed.push(FramedSample { head, place }),
            None => self.place(at, &head, &sample.payload)?,
        }
        Ok(())
    }

    /// Announces that the following payloads may be slices of `plain`, which `packed` holds as zstd frames. If they make up most of
    /// it, the frames are stored without recompression.
    pub fn enter(&mut self, packed: Bytes, plain: Bytes) -> Result<(), StoreError> {
        self.leave()?;
        self.frame = Some(Frame { packed, plain });
        Ok(())
    }

    /// Ends what [`Self::enter`] began.
    pub fn leave(&mut self) -> Result<(), StoreError> {
        let Some(frame) = self.frame.take() else { return Ok(()) };
        for at in 0..self.series.len() {
            let framed = std::mem::take(&mut self.series[at].framed);
            if framed.is_empty() {
                continue;
            }
            let plan = self.series[at].plan.as_deref();
            if !frame.is_of(&framed, self.store.shared.options.block_bytes)
                || plan.is_some_and(|plan| frame.mixes_instances(&framed, plan))
            {
                for FramedSample { head, place } in framed {
                    self.place(at, &head, &frame.plain[place.start as usize..place.end as usize])?;
                }
                continue;
            }
            // Samples stay in the order in which they came.
            for rows in std::mem::take(&mut self.series[at].open) {
                self.send(at, Job::Rows(rows))?;
            }
            let (packed, plain) = (frame.packed.clone(), frame.plain.clone());
            self.send(at, Job::Framed { framed, packed, plain })?;
        }
        Ok(())
    }

    /// Returns once all samples are in the recording, on disk.
    pub fn finish(mut self) -> Result<(), StoreError> {
        self.leave()?;
        for at in 0..self.series.len() {
            for rows in std::mem::take(&mut self.series[at].open) {
                self.send(at, Job::Rows(rows))?;
            }
        }
        self.workers.finish()
    }

    fn series(&mut self, topic: TopicId, point: &Arc<str>) -> Result<usize, StoreError> {
        if let Some(at) = self.known.get(&topic).and_then(|points| points.get(point)) {
            return Ok(*at);
        }
        let mut state = self.store.shared.state.lock();
        let own = state.topics.all().get(topic.0 as usize);
        let plan = own.ok_or(StoreError::UnknownTopicId(topic.0))?.plan.clone();
        let id = state.topics.series_at(topic, point)?;
        drop(state);
        self.known.entry(topic).or_default().insert(point.clone(), self.series.len());
        self.series.push(Series { id, plan, open: Vec::new(), framed: Vec::new() });
        Ok(self.series.len() - 1)
    }

    fn place(&mut self, at: usize, head: &SampleHead, payload: &[u8]) -> Result<(), StoreError> {
        let period = (head.source_time.div_euclid(BLOCK_PERIOD_NS), 0);
        let open = &mut self.series[at].open;
        let own = open.iter().position(|rows| rows.period == period).unwrap_or_else(|| {
            open.push(OpenBlock::new(head.series, period));
            open.len() - 1
        });
        let rows = &mut open[own];
        rows.push(head, payload);
        let shared = &self.store.shared;
        let block_bytes = shared.options.block_bytes;
        if rows.is_full(
            |rows| BlockLimit::ordinary(block_bytes).is_reached(rows),
            |rows| shared.state.lock().topics.grow(rows, block_bytes, suits_instances),
        ) {
            let rows = open.swap_remove(own);
            self.send(at, Job::Rows(rows))?;
        }
        Ok(())
    }

    fn send(&mut self, at: usize, job: Job) -> Result<(), StoreError> {
        let Series { id, plan, .. } = &self.series[at];
        self.workers.send(*id, plan.clone(), job)
    }
}

impl Frame {
    /// The position of a payload in the frame, if it is a slice of it.
    fn place(&self, payload: &Bytes) -> Option<std::ops::Range<u32>> {
        let start = (payload.as_ptr() as usize).checked_sub(self.plain.as_ptr() as usize)?;
        let end = start.checked_add(payload.len()).filter(|end| *end <= self.plain.len())?;
        Some(u32::try_from(start).ok()?..u32::try_from(end).ok()?)
    }

    /// Whether these samples, at least one, are worth ordering by instance. That takes larger blocks than a frame fills.
    fn mixes_instances(&self, framed: &[FramedSample], plan: &Plan) -> bool {
        let bytes: usize = framed.iter().map(|framed| framed.place.len()).sum();
        let hashes = framed.iter().map(|framed| &framed.head.key);
        let first = framed[0].place.start as usize..framed[0].place.end as usize;
        mixes_instances(plan, hashes, &self.plain[first], bytes / framed.len())
    }

    /// Whether to store the frame for these samples of one series: they make up most of it, and fill a block.
    fn is_of(&self, framed: &[FramedSample], enough: usize) -> bool {
        let bytes: usize = framed.iter().map(|framed| framed.place.len()).sum();
        let period = |framed: &FramedSample| framed.head.source_time.div_euclid(BLOCK_PERIOD_NS);
        bytes >= enough.min(self.plain.len())
            && bytes / 3 >= self.plain.len() / 4
            && (self.plain.len() <= MAX_FRAME_BYTES || framed.len() == 1)
            && framed.len() <= MAX_BLOCK_SAMPLES
            && self.packed.len() < bytes
            && framed.iter().all(|other| period(other) == period(&framed[0]))
    }
}
