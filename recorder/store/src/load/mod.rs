//! Samples out of something that can be asked for them again, such as a file: they need no journal.
//!
//! Blocks are encoded on all processors, and go into files as they are ready. A file counts once it is whole: what a crash takes
//! back has to be loaded again. `crew` shares the work out, `writer` makes the files.

mod output;
mod workers;
mod writer;

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use tidewire_idl::Sample;

use crate::catalog::TopicId;
use crate::journal::record::{MAX_BODY, SAMPLE_FIXED, SampleHead};
use crate::samples::block::framed::Held;
use crate::samples::block::plan::Plan;
use crate::samples::block::rows::{MAX_ROWS, Rows};
use crate::samples::buffer::STRETCH;
use crate::{Store, StoreError};
use workers::{Crew, Job};

/// Whoever reads one sample of a frame decompresses all of it: so much, or a single sample.
const FRAME: usize = 16 << 20;

/// Loads samples into a store. They are in the recording once [`Self::finish`] has returned; some may be there before. Others that
/// record into the store are not held up, and its followers do not hear of what is loaded.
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
    /// Places in `series`.
    known: HashMap<TopicId, HashMap<Arc<str>, usize>>,
    series: Vec<Series>,
    frame: Option<Frame>,
    crew: Crew,
}

#[derive(Debug)]
struct Series {
    id: u32,
    plan: Option<Arc<Plan>>,
    /// Open blocks, one for each stretch of time: nearly always one.
    open: Vec<Rows>,
    /// Samples whose payloads lie in the frame.
    held: Vec<Held>,
}

#[derive(Debug)]
struct Frame {
    packed: Bytes,
    plain: Bytes,
}

impl Store {
    /// Begins to load samples.
    ///
    /// # Errors
    /// No thread can be started.
    pub fn load(&self) -> Result<Load<'_>, StoreError> {
        let crew = Crew::start(&self.shared)?;
        Ok(Load { store: self, known: HashMap::new(), series: Vec::new(), frame: None, crew })
    }
}

impl Load<'_> {
    /// Takes a sample in, unless a [`Gate`](crate::Gate) stops it. Waits while too many are on their way.
    ///
    /// # Errors
    /// The disk refuses: then everything that is not in the recording yet has to be loaded again.
    pub fn append(&mut self, topic: TopicId, sample: Sample) -> Result<(), StoreError> {
        let (size, max) = (sample.payload.len(), MAX_BODY - SAMPLE_FIXED);
        if size > max {
            return Err(StoreError::TooLarge { bytes: size, max });
        }
        let mut told = None;
        let passes = self.store.inspect(topic, &sample, &mut told)?;
        if let Some(told) = told {
            self.store.shared.write(told)?;
            if !passes {
                return Ok(());
            }
        }
        let info = sample.info;
        let at = self.series(topic, &info.point)?;
        // It gets a seq with its file.
        let head = SampleHead::of(&info, 0, self.series[at].id);
        match self.frame.as_ref().and_then(|frame| frame.place(&sample.payload)) {
            Some(place) => self.series[at].held.push(Held { head, place }),
            None => self.place(at, &head, &sample.payload)?,
        }
        Ok(())
    }

    /// Payloads that come from now on may lie in `plain`, which `packed` holds as zstd frames. Where they are most of it, the frames
    /// are kept as they are.
    ///
    /// # Errors
    /// As [`Self::append`].
    pub fn enter(&mut self, packed: Bytes, plain: Bytes) -> Result<(), StoreError> {
        self.leave()?;
        self.frame = Some(Frame { packed, plain });
        Ok(())
    }

    /// No more payloads lie in the frames.
    ///
    /// # Errors
    /// As [`Self::append`].
    pub fn leave(&mut self) -> Result<(), StoreError> {
        let Some(frame) = self.frame.take() else { return Ok(()) };
        for at in 0..self.series.len() {
            let held = std::mem::take(&mut self.series[at].held);
            if held.is_empty() {
                continue;
            }
            if !frame.is_of(&held, self.store.shared.options.block_bytes) {
                for Held { head, place } in held {
                    self.place(at, &head, &frame.plain[place.start as usize..place.end as usize])?;
                }
                continue;
            }
            // Samples stay in the order in which they came.
            for rows in std::mem::take(&mut self.series[at].open) {
                self.send(at, Job::Rows(rows))?;
            }
            let (packed, plain) = (frame.packed.clone(), frame.plain.clone());
            self.send(at, Job::Framed { held, packed, plain })?;
        }
        Ok(())
    }

    /// Returns once all samples are in the recording, on disk.
    ///
    /// # Errors
    /// As [`Self::append`].
    pub fn finish(mut self) -> Result<(), StoreError> {
        self.leave()?;
        for at in 0..self.series.len() {
            for rows in std::mem::take(&mut self.series[at].open) {
                self.send(at, Job::Rows(rows))?;
            }
        }
        self.crew.finish()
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
        self.series.push(Series { id, plan, open: Vec::new(), held: Vec::new() });
        Ok(self.series.len() - 1)
    }

    /// Puts a sample into its open block.
    fn place(&mut self, at: usize, head: &SampleHead, payload: &[u8]) -> Result<(), StoreError> {
        let period = (head.source_time.div_euclid(STRETCH), 0);
        let open = &mut self.series[at].open;
        let own = open.iter().position(|rows| rows.period == period).unwrap_or_else(|| {
            open.push(Rows::new(head.series, period));
            open.len() - 1
        });
        let rows = &mut open[own];
        rows.push(head, payload);
        if rows.payload.len() >= self.store.shared.options.block_bytes || rows.len() >= MAX_ROWS {
            let rows = open.swap_remove(own);
            self.send(at, Job::Rows(rows))?;
        }
        Ok(())
    }

    fn send(&mut self, at: usize, job: Job) -> Result<(), StoreError> {
        let Series { id, plan, .. } = &self.series[at];
        self.crew.send(*id, plan.clone(), job)
    }
}

impl Frame {
    /// Where a payload lies, if it does.
    fn place(&self, payload: &Bytes) -> Option<std::ops::Range<u32>> {
        let start = (payload.as_ptr() as usize).checked_sub(self.plain.as_ptr() as usize)?;
        let end = start.checked_add(payload.len()).filter(|end| *end <= self.plain.len())?;
        Some(u32::try_from(start).ok()?..u32::try_from(end).ok()?)
    }

    /// Whether samples of one series are worth to keep it: they take most of it, and make a block.
    fn is_of(&self, held: &[Held], enough: usize) -> bool {
        let bytes: usize = held.iter().map(|held| held.place.len()).sum();
        let period = |held: &Held| held.head.source_time.div_euclid(STRETCH);
        bytes >= enough.min(self.plain.len())
            && bytes / 3 >= self.plain.len() / 4
            && (self.plain.len() <= FRAME || held.len() == 1)
            && held.len() <= MAX_ROWS
            && self.packed.len() < bytes
            && held.iter().all(|other| period(other) == period(&held[0]))
    }
}
