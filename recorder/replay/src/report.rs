//! The progress and the summary of a replay.

use std::time::{Duration, Instant};

use serde::Serialize;
use tidewire_capture::latency::Histogram;

/// The minimum time between two calls of the progress callback.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize)]
pub struct Progress {
    /// Recorded time played since the start, in ns.
    pub position_ns: i64,
    /// Recorded time to play, in ns.
    pub duration_ns: i64,
    /// The same position as a recorded time, in ns since the Unix epoch.
    pub time_ns: i64,
    /// The speed relative to the recording.
    pub rate: f64,
    pub paused: bool,
    /// Samples written so far, all rounds.
    pub samples: u64,
    /// Samples per second over the last report's time.
    pub samples_per_s: f64,
    /// Which round of a loop, from 1.
    pub round: u64,
}

/// What a replay did.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Summary {
    /// Per topic, in the recording's order.
    pub topics: Vec<TopicSummary>,
    pub samples: u64,
    pub rounds: u64,
    /// Wall time from the first sample to the last acknowledgement, in ns.
    pub elapsed_ns: u64,
    /// The longest delay of a sample after its due time, in ns.
    pub late_ns: u64,
    /// The median delay of a sample after its due time, in µs. `None` if none had a due time, as with an infinite rate.
    pub timing_us_p50: Option<f64>,
    /// The 99th percentile of that delay.
    pub timing_us_p99: Option<f64>,
    pub timing_us_max: Option<f64>,
    /// Whether every RELIABLE reader has acknowledged everything.
    pub acknowledged: bool,
    /// Damaged parts of the recording that were left out; a warning named each.
    pub damaged: u64,
}

impl Summary {
    /// Adds the timing percentiles.
    pub(crate) fn timed(self, late: &Histogram) -> Self {
        let us = |ns: Option<i64>| ns.map(|ns| ns as f64 / 1e3);
        Self {
            late_ns: late.max().unwrap_or(0).unsigned_abs(),
            timing_us_p50: us(late.quantile(0.5)),
            timing_us_p99: us(late.quantile(0.99)),
            timing_us_max: us(late.max()),
            ..self
        }
    }
}

/// One topic of a [`Summary`].
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct TopicSummary {
    /// The recorded name.
    pub recorded: String,
    /// The name it was written under.
    pub topic: String,
    /// Samples written, disposes included.
    pub samples: u64,
    /// Payload bytes written.
    pub bytes: u64,
    /// Recorded disposes that lack their key, and rows that cannot be encoded as samples.
    pub skipped: u64,
    /// Readers at the end.
    pub readers: usize,
}

/// The progress callback with its clock.
pub(crate) struct Report<'a> {
    callback: &'a mut dyn FnMut(Progress),
    pub(crate) now: Progress,
    last: Instant,
    last_samples: u64,
}

impl<'a> Report<'a> {
    pub(crate) fn new(callback: &'a mut dyn FnMut(Progress), duration_ns: i64) -> Self {
        let now = Progress { duration_ns, ..Progress::default() };
        Self { callback, now, last: Instant::now(), last_samples: 0 }
    }

    pub(crate) fn is_due(&self, now: Instant) -> bool {
        now >= self.last + PROGRESS_INTERVAL
    }

    pub(crate) fn send(&mut self) {
        let written = (self.now.samples - self.last_samples) as f64;
        self.now.samples_per_s = written / self.last.elapsed().as_secs_f64().max(1e-9);
        self.last = Instant::now();
        self.last_samples = self.now.samples;
        (self.callback)(self.now);
    }
}
