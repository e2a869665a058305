//! Follows the rows that reach the recording without the bus, as over HTTP and gRPC.
//!
//! Nothing announces such rows, so a live detector polls for them. [`TailedRecording`] keeps up
//! with the recorder, and a [`TableTail`] for each watched table reads its newest rows. Series may
//! lag behind each other, so the reads overlap, and each series remembers its last delivered row.

use std::collections::{HashMap, HashSet};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use tidewire_idl::{KeyHash, Sample, TypeRegistry};
use tidewire_replay::{Selection, Source};
use tidewire_store::manifest::MANIFEST;

use crate::DetectError;
use crate::arrivals::MAX_CLOCK_SKEW_NS;
use crate::recording::{RecordedSamples, Recording};

/// The shortest time between two looks at the recording. It is well below the time for which a row
/// may be under way before its absence counts.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// After a read comes a rest that is this many times as long, so that most of a core is left for
/// detection.
const REST_FACTOR: u32 = 10;
/// A series is followed while its rows are at most this far behind the newest of its table.
const MAX_DELAY_NS: i64 = 300_000_000_000;
/// Most reads begin where the known series stand. This often, one goes back further and finds new
/// series that are behind.
const SEARCH_INTERVAL: Duration = Duration::from_secs(10);

/// The recording, for all tails of a detector.
pub(super) struct TailedRecording<'a> {
    dir: PathBuf,
    types: &'a TypeRegistry,
    recording: Option<Recording<'a>>,
    /// The tables that were there before the detector. `None` until the first look.
    earlier_tables: Option<HashSet<String>>,
    /// The last refresh has failed, and the user has been warned.
    has_failed: bool,
    /// The earliest time of the next refresh.
    due: Instant,
}

impl<'a> TailedRecording<'a> {
    pub fn new(dir: PathBuf, types: &'a TypeRegistry) -> Self {
        Self {
            dir,
            types,
            recording: None,
            earlier_tables: None,
            has_failed: false,
            due: Instant::now(),
        }
    }

    /// If it is time, catches up with the recorder and returns the tables. Otherwise returns none.
    pub fn refresh(&mut self) -> Vec<Source> {
        let began = Instant::now();
        if began < self.due {
            return Vec::new();
        }

        // The recorder may start after the detector.
        let exists = self.dir.join(MANIFEST).exists();
        let tables = if exists { self.read_tables() } else { Ok(Vec::new()) };
        self.due = Instant::now() + POLL_INTERVAL.max(began.elapsed() * REST_FACTOR);

        match tables {
            Ok(tables) => {
                if self.earlier_tables.is_none() {
                    self.earlier_tables = Some(tables.iter().map(Source::name).collect());
                }
                self.has_failed = false;
                tables
            }
            Err(error) => {
                if !self.has_failed {
                    self.has_failed = true;
                    tracing::warn!(%error, "rows over HTTP are not watched until the recording can be read");
                }
                Vec::new()
            }
        }
    }

    fn read_tables(&mut self) -> Result<Vec<Source>, DetectError> {
        Recording::get_or_open(&mut self.recording, &self.dir, self.types)?.refresh_tables()
    }

    /// Lets the tail of a table begin to read what the last refresh has brought. Creates it first
    /// if there is none.
    pub fn follow(&self, source: &Source, tail: &mut Option<TableTail>, now: i64) {
        let tail = tail.get_or_insert_with(|| self.new_tail(source, now));
        if let Some(recording) = &self.recording {
            tail.begin(recording, now);
        }
    }

    /// A tail that begins after the rows that a table had before the detector.
    fn new_tail(&self, source: &Source, now: i64) -> TableTail {
        let is_earlier =
            self.earlier_tables.as_ref().is_some_and(|tables| tables.contains(&source.name()));
        let start = if is_earlier { self.end_of(source).unwrap_or(now).min(now) } else { i64::MIN };
        TableTail {
            source: source.clone(),
            start,
            newest: start,
            series: HashMap::new(),
            reading: None,
            read_at: now,
            due: Instant::now(),
            search_due: Instant::now(),
        }
    }

    /// The time after the last row of a table.
    fn end_of(&self, source: &Source) -> Option<i64> {
        let recording = self.recording.as_ref()?;
        source.last_row(&recording.reader)?.checked_add(1)
    }
}

/// The result of one [`TableTail::read`].
#[derive(Default)]
pub(super) struct TailBatch {
    /// This includes the rows that were delivered before.
    pub rows_read: usize,
    pub new_rows: Vec<Sample>,
}

/// How far one table has been followed.
pub(super) struct TableTail {
    source: Source,
    /// Rows before this time were there before the detector, and are not delivered.
    start: i64,
    /// The time of the newest row that was read, but not one in the future.
    newest: i64,
    /// The time of the last delivered row of each series.
    series: HashMap<KeyHash, i64>,
    /// The rest of the rows of the current read.
    reading: Option<RecordedSamples>,
    /// When the last read began, on the arrival clock.
    read_at: i64,
    /// The earliest time of the next read, and of the next one that searches for new series.
    due: Instant,
    search_due: Instant,
}

impl TableTail {
    /// Whether any series comes this way.
    pub fn has_series(&self) -> bool {
        !self.series.is_empty()
    }

    /// Whether it has delivered all that the recording had a moment before `now`.
    pub fn is_current(&self, now: i64) -> bool {
        self.reading.is_none()
            && now.saturating_sub(self.read_at) <= 2 * POLL_INTERVAL.as_nanos() as i64
    }

    /// Begins to read the new rows of a recording that was just refreshed, unless it still reads or
    /// rests.
    fn begin(&mut self, recording: &Recording<'_>, now: i64) {
        let began = Instant::now();
        if self.reading.is_some() || began < self.due {
            return;
        }

        let horizon = self.newest.saturating_sub(MAX_DELAY_NS).max(self.start);
        let followed = self.series.values().copied().filter(|last| *last >= horizon);
        let mut start = followed.fold(self.newest, i64::min);
        if began >= self.search_due {
            start = horizon;
            self.search_due = began + SEARCH_INTERVAL;
        }

        let end = Some(now.saturating_add(MAX_CLOCK_SKEW_NS));
        let selection =
            Selection { sources: vec![self.source.clone()], points: None, start: Some(start), end };
        match recording.samples(&selection) {
            Ok(samples) => {
                self.reading = Some(samples);
                self.read_at = now;
                self.due = began;
            }
            Err(error) => {
                tracing::warn!(table = self.source.name(), %error, "its new rows cannot be read");
                self.due = began + SEARCH_INTERVAL;
            }
        }
    }

    /// Reads up to `max` rows, and picks the new ones of the series that are not `on_bus`.
    pub fn read(&mut self, max: usize, on_bus: &HashSet<KeyHash>) -> TailBatch {
        let Some(reading) = &mut self.reading else { return TailBatch::default() };
        let began = Instant::now();
        let rows: Vec<_> = reading.take(max).collect();
        let rows_read = rows.len();
        if rows_read < max {
            self.reading = None;
        }
        self.due += began.elapsed() * REST_FACTOR;
        self.search_due += began.elapsed() * REST_FACTOR;

        let mut new_rows = Vec::new();
        // Damage is skipped silently, since every read would meet it again. The recorder's scrub
        // reports it.
        for (_, sample) in rows.into_iter().flatten() {
            let time = sample.info.source_time;
            self.newest = self.newest.max(time.min(self.read_at));
            if on_bus.contains(&sample.info.key) {
                self.series.remove(&sample.info.key);
            } else if self.series.get(&sample.info.key).is_none_or(|last| time > *last) {
                self.series.insert(sample.info.key, time);
                new_rows.push(sample);
            }
        }
        TailBatch { rows_read, new_rows }
    }
}
