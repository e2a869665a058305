//! Reads the samples that a live subscription has missed from the recording.
//!
//! A *gap* is the time between two samples of a writer in which others are missing. The recorder
//! may not have stored those yet, so the recording is queried in several *attempts*, each from
//! where the last one ended. After a restart of the detector, the gap is its whole *downtime*, for
//! all writers, and one attempt is made.
//!
//! The work is done in small portions, so that the detector's other inputs are served meanwhile.
//! `now` is on the host's clock, and the times of gaps are source times.

use std::collections::HashMap;
use std::ops::Range;
use std::path::PathBuf;

use tidewire_idl::{Guid, Sample, SampleInfo, TypeHandle, TypeRegistry, TypeSupport};
use tidewire_replay::{Selection, Source};
use tidewire_types::line::Row;

use super::cursor::{InputItem, MissedSamples, WriterCursor};
use crate::DetectError;
use crate::arrivals::{Delivery, Loss, Route};
use crate::recording::{RecordedSamples, Recording};

/// The gaps are given up after this many attempts without a new sample, at this interval.
const MAX_ATTEMPTS: u32 = 30;
const ATTEMPT_INTERVAL_NS: i64 = 100_000_000;

/// After a failure, the recording is not tried for this long. If it is unused as long, it is
/// closed.
const BACKOFF_NS: i64 = 30_000_000_000;

/// The missing samples of one writer, and how far they have been read.
#[derive(Clone, Copy, Debug)]
pub(super) struct WriterGap {
    /// The cursor's `recorded_until` covers only the attempts before the current one.
    cursor: WriterCursor,
    /// Times of the last sample before the gap, and of the first one after it.
    start: i64,
    end: i64,
    /// The time of the last sample read.
    reached: Option<i64>,
    /// The recording has a sample after the end, so it will get no more within the gap.
    is_passed: bool,
}

impl WriterGap {
    pub fn new(cursor: WriterCursor, end: i64) -> Self {
        Self { cursor, start: cursor.time, end, reached: None, is_passed: false }
    }

    fn is_complete(&self) -> bool {
        self.is_passed || self.reached.is_some_and(|reached| reached >= self.end)
    }

    /// Up to which time the recording has been read, in this attempt or before.
    fn read_until(&self) -> Option<i64> {
        self.reached.or(self.cursor.recorded_until)
    }

    /// How many samples the recording lacks too before this one. `Some(0)` is an unknown number.
    fn loss_before(&self, info: &SampleInfo, is_table: bool) -> Option<u64> {
        if !is_table {
            return self.cursor.gap_before(info);
        }
        // Rows have no sequence numbers. They count as complete if the row before the gap was
        // found.
        if self.read_until().is_some() { None } else { Some(0) }
    }
}

/// Fills the gaps of one topic from the recording.
pub(super) struct GapFiller<'a> {
    dir: PathBuf,
    types: &'a TypeRegistry,
    topic: String,
    ty: TypeHandle,
    /// The recording is open only while it is needed.
    recording: Option<Recording<'a>>,
    catch_up: Option<CatchUp>,
    /// When the recording was last used, and whether that failed.
    last_used: i64,
    has_failed: bool,
}

impl<'a> GapFiller<'a> {
    pub fn new(dir: PathBuf, types: &'a TypeRegistry, topic: &str, ty: &TypeHandle) -> Self {
        Self {
            dir,
            types,
            topic: topic.to_owned(),
            ty: ty.clone(),
            recording: None,
            catch_up: None,
            last_used: i64::MIN,
            has_failed: false,
        }
    }

    /// Whether the topic carries lines of line protocol, which are recorded as a table.
    pub fn has_lines(&self) -> bool {
        self.ty.name == Row::TYPE_NAME
    }

    pub fn is_reading(&self) -> bool {
        self.catch_up.is_some()
    }

    /// Whether it may be asked to fill gaps.
    pub fn is_available(&self, now: i64) -> bool {
        !self.has_failed || now.saturating_sub(self.last_used) >= BACKOFF_NS
    }

    /// Releases the files of a recording that is no longer needed.
    pub fn close_if_idle(&mut self, now: i64) {
        if !self.is_reading() && now.saturating_sub(self.last_used) >= BACKOFF_NS {
            self.recording = None;
        }
    }

    /// Begins to read these gaps. With a `downtime`, it also reads all other writers in that time,
    /// and does not wait for the recorder.
    pub fn begin(
        &mut self,
        gaps: HashMap<Guid, WriterGap>,
        downtime: Option<Range<i64>>,
        now: i64,
    ) {
        match self.find_source() {
            Ok(source) => self.catch_up = Some(CatchUp::new(source, gaps, downtime, now)),
            Err(error) => {
                tracing::warn!(topic = self.topic, %error, "missed samples cannot be read from the recording");
                self.recording = None;
                self.last_used = now;
                // A failure at the detector's start does not keep it from trying at the next gap.
                self.has_failed = downtime.is_none();
            }
        }
    }

    fn find_source(&mut self) -> Result<Source, DetectError> {
        let recording = Recording::get_or_open(&mut self.recording, &self.dir, self.types)?;
        let source = recording.find(&self.topic, Some(&self.ty.name))?.clone();
        recording.read_as(&source.name(), self.ty.clone());
        Ok(source)
    }

    /// Reads up to `max` samples, and returns their number. When the gaps are filled or given up,
    /// it moves the subscription's `cursors` past what was read.
    pub fn read(
        &mut self,
        max: usize,
        now: i64,
        cursors: &mut HashMap<Guid, WriterCursor>,
        missed: &mut MissedSamples,
        deliver: &mut dyn FnMut(InputItem<'_>),
    ) -> usize {
        let Some(catch_up) = &mut self.catch_up else { return 0 };
        let Some(recording) = &mut self.recording else { return 0 };
        let mut samples = match catch_up.unread.take() {
            Some(samples) => samples,
            None if now < catch_up.next_attempt => return 0,
            None => match catch_up.begin_attempt(recording) {
                Ok(samples) => samples,
                Err(error) => {
                    self.give_up(now, cursors, &error.to_string());
                    return 0;
                }
            },
        };

        let mut read = 0;
        for item in samples.by_ref().take(max) {
            read += 1;
            match item {
                Ok((_, sample)) => catch_up.offer(&sample, now, missed, deliver),
                Err(error) => recording.damage.report(&error),
            }
        }

        if read == max && catch_up.wants_later_samples() {
            catch_up.unread = Some(samples);
        } else if !catch_up.needs_another_attempt() {
            self.finish(now, cursors);
        } else if catch_up.fruitless_attempts >= MAX_ATTEMPTS {
            self.give_up(now, cursors, "its recorder is behind, or does not record them");
        } else {
            catch_up.fruitless_attempts += 1;
            catch_up.next_attempt = now + ATTEMPT_INTERVAL_NS;
        }
        read
    }

    fn finish(&mut self, now: i64, cursors: &mut HashMap<Guid, WriterCursor>) {
        if let Some(catch_up) = self.catch_up.take() {
            catch_up.move_cursors(cursors);
        }
        self.last_used = now;
        self.has_failed = false;
    }

    fn give_up(&mut self, now: i64, cursors: &mut HashMap<Guid, WriterCursor>, error: &str) {
        self.finish(now, cursors);
        tracing::warn!(
            topic = self.topic,
            error,
            "missed samples cannot be read from the recording"
        );
        self.has_failed = true;
        self.recording = None;
    }
}

/// The reading of one set of gaps.
struct CatchUp {
    source: Source,
    is_table: bool,
    /// The gaps by writer. Rows of a table have no writer, so one gap with the default GUID stands
    /// for all.
    gaps: HashMap<Guid, WriterGap>,
    /// The writers on the bus whose gaps these are.
    writers: Vec<Guid>,
    downtime: Option<Range<i64>>,
    /// The rest of the current attempt's samples.
    unread: Option<RecordedSamples>,
    /// The attempts since the last new sample.
    fruitless_attempts: u32,
    next_attempt: i64,
}

impl CatchUp {
    fn new(
        source: Source,
        mut gaps: HashMap<Guid, WriterGap>,
        downtime: Option<Range<i64>>,
        now: i64,
    ) -> Self {
        let is_table = matches!(source, Source::Table(_));
        let writers = gaps.keys().copied().collect();
        if is_table && let Some(gap) = merge_gaps(&gaps, downtime.is_some()) {
            gaps = HashMap::from([(Guid::default(), gap)]);
        }
        Self {
            source,
            is_table,
            gaps,
            writers,
            downtime,
            unread: None,
            fruitless_attempts: 0,
            next_attempt: now,
        }
    }

    fn wants_later_samples(&self) -> bool {
        self.downtime.is_some() || self.gaps.values().any(|gap| !gap.is_passed)
    }

    fn needs_another_attempt(&self) -> bool {
        self.downtime.is_none() && self.gaps.values().any(|gap| !gap.is_complete())
    }

    /// Queries the recording as it is now, from where the gaps have been read to.
    fn begin_attempt(
        &mut self,
        recording: &mut Recording<'_>,
    ) -> Result<RecordedSamples, DetectError> {
        recording.reader.refresh()?;
        for gap in self.gaps.values_mut() {
            gap.cursor.recorded_until = gap.read_until();
        }

        let incomplete = self.gaps.values().filter(|gap| !gap.is_complete());
        let (start, end) = match &self.downtime {
            Some(downtime) => (Some(downtime.start), Some(downtime.end)),
            None => (incomplete.map(|gap| gap.cursor.time).min(), None),
        };
        let selection = Selection { sources: vec![self.source.clone()], points: None, start, end };
        recording.samples(&selection)
    }

    /// Delivers a recorded sample if it is in a gap, and no earlier attempt has delivered it.
    fn offer(
        &mut self,
        sample: &Sample,
        now: i64,
        missed: &mut MissedSamples,
        deliver: &mut dyn FnMut(InputItem<'_>),
    ) {
        let info = &sample.info;
        let time = info.source_time;
        if let Some(downtime) = &self.downtime {
            self.gaps
                .entry(info.writer)
                .or_insert_with(|| WriterGap::new(WriterCursor::UNKNOWN, downtime.end));
        }
        let Some(gap) = self.gaps.get_mut(&info.writer) else { return };
        gap.is_passed |= time > gap.end;
        if time < gap.start || gap.is_passed || gap.cursor.was_read_from_recording(info) {
            return;
        }

        // The samples at the start were delivered before, and the detector drops them as
        // duplicates. They only show that nothing is missing, also where the recorder has other
        // sequence numbers because it uses another transport.
        if time > gap.start {
            if let Some(lost) = gap.loss_before(info, self.is_table) {
                missed.lost += lost;
                deliver(InputItem::Loss(Loss { next: info, now }));
            }
            missed.recovered += 1;
        }

        gap.cursor.advance(info);
        gap.reached = Some(time);
        self.fruitless_attempts = 0;
        deliver(InputItem::Sample(sample, Delivery { now, route: Route::CatchUp }));
    }

    fn move_cursors(&self, cursors: &mut HashMap<Guid, WriterCursor>) {
        for (writer, gap) in &self.gaps {
            let Some(time) = gap.reached else { continue };
            let moved =
                WriterCursor { sequence: gap.cursor.sequence, time, recorded_until: Some(time) };
            if self.is_table {
                // The one gap moves all writers, and tells nothing of their sequence numbers.
                for writer in &self.writers {
                    let cursor = cursors.entry(*writer).or_insert(WriterCursor::UNKNOWN);
                    *cursor = WriterCursor { sequence: cursor.sequence, ..moved };
                }
            } else {
                cursors.insert(*writer, moved);
            }
        }
    }
}

/// One gap for the rows of all writers, or `None` if there are no gaps. After a restart it begins
/// where the detector stopped.
fn merge_gaps(gaps: &HashMap<Guid, WriterGap>, is_restart: bool) -> Option<WriterGap> {
    let starts = gaps.values().map(|gap| gap.start);
    let start = if is_restart { starts.max()? } else { starts.min()? };
    let end = gaps.values().map(|gap| gap.end).max()?;

    // The row at the start may itself have come from the recording.
    let recorded = gaps.values().filter_map(|gap| gap.cursor.recorded_until);
    let recorded_until = recorded.filter(|until| *until >= start).max();
    Some(WriterGap::new(WriterCursor { sequence: 0, time: start, recorded_until }, end))
}
