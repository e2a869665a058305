//! Follows the rows that reach the recording without the bus, as over HTTP and gRPC.

use std::collections::{HashMap, HashSet};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use tidewire_idl::{KeyHash, Sample, TypeRegistry};
use tidewire_replay::{Selection, Source};
use tidewire_store::manifest::MANIFEST;

use crate::DetectError;
use crate::arrivals::MAX_CLOCK_SKEW_NS;
use crate::recording::{RecordedSamples, Recording};

/// It is well below the time for which a row may be under way before its absence counts.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// After a read it rests this many times as long, so that most of a core is left for detection.
const REST_FACTOR: u32 = 10;
/// A series is followed while its rows are at most this far behind the newest of its table.
const MAX_DELAY_NS: i64 = 300_000_000_000;
/// Most reads begin where the known series stand. This often, one goes back further and finds new series that are behind.
const SEARCH_INTERVAL: Duration = Duration::from_secs(10);

/// The recording, for all tails of a detector.
pub(super) struct TailedRecording<'a> {
    dir: PathBuf,
    types: &'a TypeRegistry,
    pub open: Option<Recording<'a>>,
    /// The tables that were there before the detector. `None` until the first look.
    earlier_tables: Option<HashSet<String>>,
    has_failed: bool,
    due: Instant,
}

impl<'a> TailedRecording<'a> {
    pub fn new(dir: PathBuf, types: &'a TypeRegistry) -> Self {
        Self {
            dir,
            types,
            open: None,
            earlier_tables: None,
            has_failed: false,
            due: Instant::now(),
        }
    }

    /// If it is time, catches up with the recorder and returns the tables.
    pub fn refresh(&mut self) -> Vec<Source> {
        let began = Instant::now();
        if began < self.due {
            return Vec::new();
        }
        let exists = self.dir.join(MANIFEST).exists();
        let tables = if exists { self.read_tables() } else { Ok(Vec::new()) };
        self.due = Instant::now() + POLL_INTERVAL.max(began.elapsed() * REST_FACTOR);
        match tables {
            Ok(tables) => {
                self.earlier_tables
                    .get_or_insert_with(|| tables.iter().map(Source::name).collect());
                self.has_failed = false;
                tables
            }
            Err(error) => {
                if !std::mem::replace(&mut self.has_failed, true) {
                    tracing::warn!(%error, "rows over HTTP are not watched until the recording can be read");
                }
                Vec::new()
            }
        }
    }

    fn read_tables(&mut self) -> Result<Vec<Source>, DetectError> {
        let recording = match self.open.take() {
            Some(recording) => recording,
            None => Recording::open(&self.dir, self.types)?,
        };
        self.open.insert(recording).refresh_tables()
    }

    /// A tail that begins after the rows that a table had before the detector.
    pub fn tail(&self, source: &Source, now: i64) -> TableTail {
        let is_earlier = self.earlier_tables.iter().any(|all| all.contains(&source.name()));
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
        source.last_row(&self.open.as_ref()?.reader)?.checked_add(1)
    }
}

pub(super) struct TableTail {
    source: Source,
    /// Earlier rows are history.
    start: i64,
    /// The time of the newest row that was read, but not one in the future.
    newest: i64,
    /// The time of the last delivered row of each series.
    series: HashMap<KeyHash, i64>,
    reading: Option<RecordedSamples>,
    /// When the last read began, on the arrival clock.
    read_at: i64,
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

    /// Begins to read the new rows of a recording that was just refreshed, unless it still reads or rests.
    pub fn begin(&mut self, recording: &Recording<'_>, now: i64) {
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

    /// Reads up to `max` rows. Returns their number, and the new ones of the series that are not `on_bus`.
    pub fn read(&mut self, max: usize, on_bus: &HashSet<KeyHash>) -> (usize, Vec<Sample>) {
        let Some(reading) = &mut self.reading else { return (0, Vec::new()) };
        let began = Instant::now();
        let rows: Vec<_> = reading.take(max).collect();
        let count = rows.len();
        if count < max {
            self.reading = None;
        }
        self.due += began.elapsed() * REST_FACTOR;
        self.search_due += began.elapsed() * REST_FACTOR;

        let mut new = Vec::new();
        // The recorder's scrub reports damage, which every read would meet again.
        for (_, sample) in rows.into_iter().flatten() {
            let time = sample.info.source_time;
            self.newest = self.newest.max(time.min(self.read_at));
            if on_bus.contains(&sample.info.key) {
                self.series.remove(&sample.info.key);
            } else if self.series.get(&sample.info.key).is_none_or(|last| time > *last) {
                self.series.insert(sample.info.key, time);
                new.push(sample);
            }
        }
        (count, new)
    }
}
