//! Reads the samples that a subscription has missed from the recording.

use std::collections::HashMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use tidewire_idl::{Guid, Sample, SampleInfo, TypeRegistry, TypeSupport};
use tidewire_replay::{Selection, Source};
use tidewire_types::line::Row;

use crate::DetectError;
use crate::arrivals::{Delivery, Loss, Route};
use crate::recording::{RecordedSamples, Recording};

/// The recorder may not have the samples yet: they are looked for this often, at this interval.
const MAX_ATTEMPTS: u32 = 30;
const ATTEMPT_INTERVAL_NS: i64 = 100_000_000;

/// After a failure, the recording is not tried for this long. Unused as long, it is closed.
const BACKOFF_NS: i64 = 30_000_000_000;

/// What a subscription delivers, in order.
pub(super) enum Item<'a> {
    Sample(&'a Sample, Delivery),
    Loss(Loss<'a>),
}

/// The last delivered sample of a writer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Cursor {
    /// 0 if unknown.
    pub sequence: u64,
    pub time: i64,
    /// Samples up to this time were read from the recording.
    pub recorded_until: Option<i64>,
}

impl Cursor {
    /// The cursor of a writer that has not been seen.
    pub const UNKNOWN: Self = Self { sequence: 0, time: i64::MIN, recorded_until: None };

    /// Whether samples are missing before this one, and how many: 0 if that is unknown.
    pub fn missing(&self, info: &SampleInfo) -> Option<u64> {
        let is_next = info.sequence == 0 || info.sequence == self.sequence.wrapping_add(1);
        let count =
            if self.sequence == 0 { 0 } else { info.sequence.saturating_sub(self.sequence) };
        (!is_next && !self.is_recorded(info)).then_some(count.saturating_sub(1))
    }

    fn is_recorded(&self, info: &SampleInfo) -> bool {
        self.recorded_until.is_some_and(|until| info.source_time <= until)
    }

    pub fn advance(&mut self, info: &SampleInfo) {
        self.time = info.source_time;
        if info.sequence != 0 {
            self.sequence = info.sequence;
        }
    }
}

/// Counts of samples.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Counts {
    /// Neither received nor read from the recording.
    pub lost: u64,
    /// Read from the recording.
    pub recovered: u64,
}

/// The samples to read of one writer.
#[derive(Clone, Copy, Debug)]
pub(super) struct Range {
    /// `recorded_until` is that of the attempts before the current one.
    cursor: Cursor,
    /// Times of the last sample before the gap, and of the first one after it.
    start: i64,
    end: i64,
    /// The time of the last sample read.
    reached: Option<i64>,
    /// The recording has a later sample.
    is_passed: bool,
}

impl Range {
    pub fn new(cursor: Cursor, end: i64) -> Self {
        Self { cursor, start: cursor.time, end, reached: None, is_passed: false }
    }

    fn is_complete(&self) -> bool {
        self.is_passed || self.reached.is_some_and(|reached| reached >= self.end)
    }
}

/// The recording of one topic.
pub(super) struct Archive<'a> {
    dir: PathBuf,
    types: &'a TypeRegistry,
    topic: String,
    type_name: String,
    open: Option<Recording<'a>>,
    reading: Option<Reading>,
    /// When it was last read, and whether that left a gap.
    used: (i64, bool),
}

struct Reading {
    /// Rows of a table have no writer: one range, of the default GUID, stands for all.
    ranges: HashMap<Guid, Range>,
    is_table: bool,
    /// After a restart all writers are read, from the first of these times to the second.
    restart: Option<(i64, i64)>,
    writers: Vec<Guid>,
    source: Source,
    timeline: Option<RecordedSamples>,
    /// Attempts without a new sample, and the time of the next.
    attempts: (u32, i64),
}

impl<'a> Archive<'a> {
    pub fn new(dir: PathBuf, types: &'a TypeRegistry, topic: &str, type_name: &str) -> Self {
        let (topic, type_name) = (topic.to_owned(), type_name.to_owned());
        Self { dir, types, topic, type_name, open: None, reading: None, used: (i64::MIN, false) }
    }

    pub fn has_lines(&self) -> bool {
        self.type_name == Row::TYPE_NAME
    }

    pub fn is_reading(&self) -> bool {
        self.reading.is_some()
    }

    /// Whether it may be asked to fill gaps.
    pub fn is_available(&self, now: i64) -> bool {
        let (used, has_failed) = self.used;
        !has_failed || now.saturating_sub(used) >= BACKOFF_NS
    }

    /// Releases the files of a recording that is no longer needed.
    pub fn close_if_idle(&mut self, now: i64) {
        if !self.is_reading() && now.saturating_sub(self.used.0) >= BACKOFF_NS {
            self.open = None;
        }
    }

    /// Begins to read these ranges. With `restart`, it also reads all other writers between the two
    /// times, and does not wait for the recorder.
    pub fn begin(&mut self, ranges: HashMap<Guid, Range>, restart: Option<(i64, i64)>, now: i64) {
        let source = match self.find() {
            Ok(source) => source,
            Err(error) => {
                tracing::warn!(topic = self.topic, %error, "missed samples cannot be read from the recording");
                (self.open, self.used) = (None, (now, restart.is_none()));
                return;
            }
        };
        let (is_table, writers) =
            (matches!(source, Source::Table(_)), ranges.keys().copied().collect());
        let ranges = if is_table { table_range(&ranges, restart.is_some()) } else { ranges };
        let (timeline, attempts) = (None, (0, now));
        self.reading =
            Some(Reading { ranges, is_table, restart, writers, source, timeline, attempts });
    }

    fn find(&mut self) -> Result<Source, DetectError> {
        let recording = match self.open.take() {
            Some(recording) => recording,
            None => Recording::open(&self.dir, self.types)?,
        };
        self.open.insert(recording).find(&self.topic, Some(&self.type_name)).cloned()
    }

    /// Reads up to `max` samples, and returns their number. At the end it moves the `cursors`.
    pub fn read(
        &mut self,
        max: usize,
        now: i64,
        cursors: &mut HashMap<Guid, Cursor>,
        counts: &mut Counts,
        deliver: &mut dyn FnMut(Item<'_>),
    ) -> usize {
        let (Some(reading), Some(recording)) = (&mut self.reading, &mut self.open) else {
            return 0;
        };
        if reading.timeline.is_none() && now < reading.attempts.1 {
            return 0;
        }
        let mut timeline =
            match reading.timeline.take().map_or_else(|| reading.query(recording), Ok) {
                Ok(timeline) => timeline,
                Err(error) => {
                    self.end(now, cursors, Some(&error.to_string()));
                    return 0;
                }
            };
        let mut read = 0;
        for item in timeline.by_ref().take(max) {
            read += 1;
            match item {
                Ok((_, sample)) => reading.take(&sample, now, counts, deliver),
                Err(error) => recording.damage.report(&error),
            }
        }
        if read == max
            && (reading.restart.is_some() || !reading.ranges.values().all(|it| it.is_passed))
        {
            reading.timeline = Some(timeline);
        } else if reading.restart.is_some() || reading.ranges.values().all(Range::is_complete) {
            self.end(now, cursors, None);
        } else if reading.attempts.0 >= MAX_ATTEMPTS {
            self.end(now, cursors, Some("its recorder is behind, or does not record them"));
        } else {
            reading.attempts = (reading.attempts.0 + 1, now + ATTEMPT_INTERVAL_NS);
        }
        read
    }

    fn end(&mut self, now: i64, cursors: &mut HashMap<Guid, Cursor>, failure: Option<&str>) {
        let Some(Reading { ranges, is_table, writers, .. }) = self.reading.take() else { return };
        for (writer, Range { cursor, reached, .. }) in ranges {
            let Some(reached) = reached else { continue };
            for writer in if is_table { &writers[..] } else { std::slice::from_ref(&writer) } {
                let own = cursors.entry(*writer).or_insert(Cursor::UNKNOWN);
                let sequence = if is_table { own.sequence } else { cursor.sequence };
                *own = Cursor { sequence, time: reached, recorded_until: Some(reached) };
            }
        }
        self.used = (now, failure.is_some());
        if let Some(error) = failure {
            tracing::warn!(
                topic = self.topic,
                error,
                "missed samples cannot be read from the recording"
            );
            self.open = None;
        }
    }
}

/// One range for the rows of all writers. After a restart it begins where the detector stopped.
fn table_range(ranges: &HashMap<Guid, Range>, is_restart: bool) -> HashMap<Guid, Range> {
    let starts = ranges.values().map(|range| range.start);
    let start = if is_restart { starts.max() } else { starts.min() };
    let both = start.zip(ranges.values().map(|range| range.end).max());
    // The row at the start may itself have come from the recording.
    let recorded = ranges.values().filter_map(|range| range.cursor.recorded_until).max();
    let recorded_until = recorded.filter(|until| Some(*until) >= start);
    let range =
        both.map(|(time, end)| Range::new(Cursor { sequence: 0, time, recorded_until }, end));
    range.map(|range| (Guid::default(), range)).into_iter().collect()
}

impl Reading {
    /// Reads the recording as it is now, from where the ranges have got to.
    fn query(&mut self, recording: &mut Recording<'_>) -> Result<RecordedSamples, DetectError> {
        recording.reader.refresh()?;
        for range in self.ranges.values_mut() {
            range.cursor.recorded_until = range.reached.or(range.cursor.recorded_until);
        }
        let open = self.ranges.values().filter(|range| !range.is_complete());
        let (start, end) = match self.restart {
            Some((start, end)) => (Some(start), Some(end)),
            None => (open.map(|range| range.cursor.time).min(), None),
        };
        let selection = Selection { sources: vec![self.source.clone()], points: None, start, end };
        recording.samples(&selection)
    }

    fn take(
        &mut self,
        sample: &Sample,
        now: i64,
        counts: &mut Counts,
        deliver: &mut dyn FnMut(Item<'_>),
    ) {
        let (info, time) = (&sample.info, sample.info.source_time);
        if let Some((_, end)) = self.restart {
            self.ranges.entry(info.writer).or_insert_with(|| Range::new(Cursor::UNKNOWN, end));
        }
        let Some(range) = self.ranges.get_mut(&info.writer) else { return };
        range.is_passed |= time > range.end;
        if time < range.start || range.is_passed || range.cursor.is_recorded(info) {
            return;
        }
        // The samples at the start were delivered before. They only show that nothing is missing,
        // also where the recorder has other sequence numbers because it uses another transport.
        if time > range.start {
            let missing = match self.is_table {
                true => range.reached.or(range.cursor.recorded_until).is_none().then_some(0),
                false => range.cursor.missing(info),
            };
            if let Some(missing) = missing {
                counts.lost += missing;
                deliver(Item::Loss(Loss { next: info, now }));
            }
            counts.recovered += 1;
        }
        range.cursor.advance(info);
        (range.reached, self.attempts.0) = (Some(time), 0);
        deliver(Item::Sample(sample, Delivery { now, route: Route::CatchUp }));
    }
}
